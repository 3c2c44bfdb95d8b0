//! Checks that the documented commands compile no dependency that the tests have compiled already.

use std::collections::BTreeSet;

use crate::tree;

/// The packages that CONTRIBUTING builds alone.
const PACKAGES: [&str; 5] = ["cli", "daemon-engine", "programs", "testkit", "xtask"];
const ALL_EDGES: &str = "--edges=normal,dev,build";
/// Leaves out what only macros and build scripts use.
const LINKED_EDGES: &str = "--edges=normal,dev,no-proc-macro";

/// Returns a fault for each dependency that a package alone builds with other features than the workspace.
pub(super) fn check() -> Result<BTreeSet<String>, Vec<String>> {
    let workspace = list_features("--workspace", ALL_EDGES)?;
    let workspace_linked = list_features("--workspace", LINKED_EDGES)?;

    let mut faults = BTreeSet::new();
    for package in PACKAGES {
        let selection = format!("--package=messaging-{package}");
        let alone = list_features(&selection, ALL_EDGES)?;
        let linked = list_features(&selection, LINKED_EDGES)?;
        faults.extend(find_unshared(&workspace_linked, &alone, &linked));
        faults.extend(find_differences(&workspace, &alone));
    }
    Ok(faults)
}

/// Returns a line `NAME VERSION|FEATURES` for each dependency. The target is fixed, so that every system gets the same answer.
fn list_features(selection: &str, edges: &str) -> Result<String, Vec<String>> {
    let target = "--target=x86_64-unknown-linux-gnu";
    let listing = tree::run_cargo(&[
        "tree",
        selection,
        edges,
        target,
        "--color=never",
        "--prefix=none",
        "--format={p}|{f}",
    ])?;
    Ok(listing.replace(" (*)", ""))
}

/// Names the crates that the workspace links, and a package uses only for macros. Cargo compiles those apart, with every macro.
fn find_unshared(workspace_linked: &str, alone: &str, alone_linked: &str) -> Vec<String> {
    let has = |listing: &str, line: &str| listing.lines().any(|other| other == line);
    alone
        .lines()
        .filter(|line| has(workspace_linked, line) && !has(alone_linked, line))
        .filter_map(|line| line.split_once('|'))
        .map(|(package, _)| {
            format!("{package} is compiled twice: list it in crates/dev-features/Cargo.toml")
        })
        .collect()
}

fn find_differences(workspace: &str, alone: &str) -> Vec<String> {
    let built: BTreeSet<_> = workspace.lines().filter_map(|line| line.split_once('|')).collect();
    let rebuilt: BTreeSet<_> = alone
        .lines()
        .filter_map(|line| line.split_once('|'))
        .filter(|dependency| !built.contains(dependency))
        .map(|(package, _)| package)
        .filter(|package| {
            !package.starts_with(super::PREFIX) || package.starts_with("messaging-core ")
        })
        .collect();

    built
        .iter()
        .filter(|(package, _)| rebuilt.contains(package))
        .map(|(package, features)| {
            format!(
                "{package} is compiled twice: list it in crates/dev-features/Cargo.toml with the \
                 features {features}"
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linked_crate_that_a_package_uses_only_for_macros_is_named() {
        let alone = "quote v1|std\nsyn v2|full\n";
        assert_eq!(
            find_unshared("quote v1|std\n", alone, ""),
            ["quote v1 is compiled twice: list it in crates/dev-features/Cargo.toml"]
        );
        assert!(find_unshared("quote v1|std\n", alone, "quote v1|std\n").is_empty());
    }

    #[test]
    fn dependency_with_fewer_features_is_named_with_all_of_them() {
        let workspace = "libc v0.2.1|std\n\nserde v1.0.0|rc,std\nmessaging-relay v0.4.0|dev\n";
        let alone = "libc v0.2.1|std\nserde v1.0.0|std\nmessaging-relay v0.4.0|\n";
        assert_eq!(
            find_differences(workspace, alone),
            ["serde v1.0.0 is compiled twice: list it in crates/dev-features/Cargo.toml with the \
              features rc,std"]
        );
        assert!(find_differences(workspace, workspace).is_empty());
    }
}
