//! Checks the manifests against `arrows.toml`, which lists the allowed dependencies (arrows)
//! between crates.

mod features;
mod rust_version;

use crate::{XtaskResult, tree};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

const PREFIX: &str = "messaging-";

/// The content of `arrows.toml`. Crates are named like their folders, without `messaging-`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CrateDependencyRules {
    /// Each crate's dependencies within the workspace. The list is exact: an unused entry is an
    /// error.
    arrows: BTreeMap<String, BTreeSet<String>>,
    /// Additional dependencies allowed only for tests and benches.
    #[serde(default)]
    tests: BTreeMap<String, BTreeSet<String>>,
    /// For each crate whose third-party dependencies are restricted, the complete list of them.
    outside: BTreeMap<String, BTreeSet<String>>,
    /// Third-party crates that only the named crates may use, tests included.
    reserved: BTreeMap<String, BTreeSet<String>>,
}

/// The dependencies in one manifest.
#[derive(Default)]
struct CrateDependencies {
    inside: BTreeSet<String>,
    outside: BTreeSet<String>,
    test_inside: BTreeSet<String>,
    test_outside: BTreeSet<String>,
}

/// Runs the comparison over this workspace.
pub(crate) fn check() -> XtaskResult {
    let rules = std::fs::read_to_string(tree::root().join("crates/xtask/arrows.toml"))
        .map_err(|error| vec![format!("crates/xtask/arrows.toml: {error}")])?;
    let rules: CrateDependencyRules = toml::from_str(&rules)
        .map_err(|error| vec![format!("crates/xtask/arrows.toml: {error}")])?;
    let manifests = manifests()?;
    let mut faults = Vec::new();
    compare(&rules, &manifests, &mut faults);
    order(&rules, &mut faults);
    faults.extend(features::check()?);
    faults.extend(rust_version::check()?);
    if faults.is_empty() {
        let arrows: usize = manifests.values().map(|manifest| manifest.inside.len()).sum();
        Ok(format!("{} crates, {arrows} arrows, all as listed", manifests.len()))
    } else {
        Err(faults)
    }
}

fn manifests() -> Result<BTreeMap<String, CrateDependencies>, Vec<String>> {
    let output = tree::run_cargo(&["metadata", "--format-version", "1", "--no-deps"])?;
    let metadata: serde_json::Value =
        serde_json::from_str(&output).map_err(|error| vec![format!("cargo metadata: {error}")])?;
    Ok(read_metadata(&metadata))
}

fn read_metadata(metadata: &serde_json::Value) -> BTreeMap<String, CrateDependencies> {
    let list = |value: &serde_json::Value| value.as_array().cloned().unwrap_or_default();
    let mut manifests = BTreeMap::new();
    for package in list(&metadata["packages"]) {
        let mut manifest = CrateDependencies::default();
        for dependency in list(&package["dependencies"]) {
            let name = dependency["name"].as_str().unwrap_or_default();
            // An optional dependency is not in a default build, so it counts as a test dependency.
            let test = dependency["kind"].as_str() == Some("dev")
                || dependency["optional"].as_bool() == Some(true);
            let (set, name) = match (name.strip_prefix(PREFIX), test) {
                (Some(ours), false) => (&mut manifest.inside, ours),
                (Some(ours), true) => (&mut manifest.test_inside, ours),
                (None, false) => (&mut manifest.outside, name),
                (None, true) => (&mut manifest.test_outside, name),
            };
            set.insert(name.to_owned());
        }
        let name = package["name"].as_str().unwrap_or_default();
        manifests.insert(name.strip_prefix(PREFIX).unwrap_or(name).to_owned(), manifest);
    }
    manifests
}

fn compare(
    rules: &CrateDependencyRules,
    manifests: &BTreeMap<String, CrateDependencies>,
    faults: &mut Vec<String>,
) {
    let none = BTreeSet::new();
    for name in rules.arrows.keys().filter(|name| !manifests.contains_key(*name)) {
        faults.push(format!("arrows.toml: there is no crate {name}"));
    }
    for (name, manifest) in manifests {
        let Some(allowed) = rules.arrows.get(name) else {
            faults.push(format!("{name}: not in arrows.toml"));
            continue;
        };
        for to in manifest.inside.difference(allowed) {
            faults.push(format!("{name} -> {to}: this arrow is not in arrows.toml"));
        }
        for to in allowed.difference(&manifest.inside) {
            faults.push(format!("{name} -> {to}: listed in arrows.toml, but not drawn any more"));
        }
        let for_tests = rules.tests.get(name).unwrap_or(&none);
        for to in &manifest.test_inside {
            if to != "dev-features" && !allowed.contains(to) && !for_tests.contains(to) {
                faults.push(format!("{name} -> {to} (tests): this arrow is not in arrows.toml"));
            }
        }
        if let Some(listed) = rules.outside.get(name) {
            for to in manifest.outside.difference(listed) {
                faults.push(format!("{name} -> {to}: {name} is kept pure and does not list it"));
            }
            for to in listed.difference(&manifest.outside) {
                faults
                    .push(format!("{name} -> {to}: listed in arrows.toml, but not used any more"));
            }
        }
        for to in manifest.outside.union(&manifest.test_outside) {
            if rules.reserved.get(to).is_some_and(|who| !who.contains(name)) {
                faults.push(format!("{name} -> {to}: {to} is reserved for others"));
            }
        }
    }
}

/// Checks that the listed dependencies have no cycle.
fn order(rules: &CrateDependencyRules, faults: &mut Vec<String>) {
    let mut placed: BTreeSet<&str> = BTreeSet::new();
    let mut left: Vec<&String> = rules.arrows.keys().collect();
    while !left.is_empty() {
        let before = left.len();
        left.retain(|name| {
            let ready = rules
                .arrows
                .get(*name)
                .is_none_or(|to| to.iter().all(|to| placed.contains(to.as_str())));
            if ready {
                placed.insert(name);
            }
            !ready
        });
        if left.len() == before {
            let names: Vec<&str> = left.iter().map(|name| name.as_str()).collect();
            return faults
                .push(format!("arrows.toml: these go round in a circle: {}", names.join(", ")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const RULES: &str = r#"
        [arrows]
        core = []
        wire = ["core"]
        [tests]
        wire = ["testkit"]
        [outside]
        core = ["serde"]
        [reserved]
        tokio = ["relay"]
    "#;

    fn faults(packages: serde_json::Value) -> Vec<String> {
        let rules: CrateDependencyRules = toml::from_str(RULES).expect("the rules parse");
        let mut faults = Vec::new();
        compare(&rules, &read_metadata(&json!({ "packages": packages })), &mut faults);
        order(&rules, &mut faults);
        faults
    }

    fn package(name: &str, dependencies: &[(&str, Option<&str>)]) -> serde_json::Value {
        let list: Vec<_> =
            dependencies.iter().map(|(name, kind)| json!({ "name": name, "kind": kind })).collect();
        json!({ "name": name, "dependencies": list })
    }

    #[test]
    fn listed_crate_dependencies_pass() {
        let found = faults(json!([
            package("messaging-core", &[("serde", None), ("proptest", Some("dev"))]),
            package(
                "messaging-wire",
                &[("messaging-core", None), ("messaging-testkit", Some("dev"))]
            ),
        ]));
        assert_eq!(found, Vec::<String>::new());
    }

    #[test]
    fn every_unlisted_or_stale_crate_dependency_is_reported() {
        let found = faults(json!([
            package(
                "messaging-core",
                &[
                    ("serde", None),
                    ("rand", None),
                    ("tokio", Some("dev")),
                    ("messaging-wire", None)
                ],
            ),
            package("messaging-wire", &[]),
            package("messaging-new", &[]),
        ]));
        assert_eq!(
            found,
            [
                "core -> wire: this arrow is not in arrows.toml",
                "core -> rand: core is kept pure and does not list it",
                "core -> tokio: tokio is reserved for others",
                "new: not in arrows.toml",
                "wire -> core: listed in arrows.toml, but not drawn any more",
            ]
        );
    }

    #[test]
    fn dependency_cycle_is_reported() {
        let rules: CrateDependencyRules =
            toml::from_str("[arrows]\na = [\"b\"]\nb = [\"a\"]\nc = []\n[outside]\n[reserved]\n")
                .expect("the rules parse");
        let mut faults = Vec::new();
        order(&rules, &mut faults);
        assert_eq!(faults, ["arrows.toml: these go round in a circle: a, b"]);
    }
}
