//! Checks a crate's modules against its file in the folder `layers`: no module may use one from a higher layer.
//!
//! It reads `crate::…` paths, paths through imported modules, and `engine.<field>`. Tests are exempt.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::tree::is_test;
use crate::tree::{TextFile, shipped_part};

const RULES_FOLDER: &str = "crates/xtask/layers/";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ModuleLayerRules {
    /// The layers, lowest first.
    layer: Vec<ModuleLayer>,
    /// Maps each reason for an exception to the items that lower layers may use for that reason.
    exceptions: BTreeMap<String, Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ModuleLayer {
    /// Module paths. The longest match decides a module's layer.
    modules: Vec<String>,
    /// The fields of `DaemonEngine` that the layer owns.
    #[serde(default)]
    fields: Vec<String>,
}

impl ModuleLayerRules {
    /// Returns the layer of a path or of `engine.<field>`.
    fn rank(&self, item: &str) -> Option<usize> {
        let mut layers = self.layer.iter().enumerate();
        if let Some(field) = item.strip_prefix("engine.") {
            return layers.position(|(_, layer)| layer.fields.iter().any(|own| own == field));
        }
        layers
            .flat_map(|(rank, layer)| layer.modules.iter().map(move |module| (module, rank)))
            .filter(|(module, _)| is_within(item, module))
            .max_by_key(|(module, _)| module.len())
            .map(|(_, rank)| rank)
    }
}

/// Checks each crate that has a file of rules.
pub(super) fn check(files: &[TextFile], faults: &mut Vec<String>) {
    for file in files {
        let name = file.path.strip_prefix(RULES_FOLDER).and_then(|name| name.strip_suffix(".toml"));
        if let Some(name) = name {
            check_crate(file, &format!("crates/{name}/src/"), files, faults);
        }
    }
}

/// Reports upward references, modules and fields in no layer, unused exceptions, and rules for modules that are gone.
fn check_crate(rules_file: &TextFile, sources: &str, files: &[TextFile], faults: &mut Vec<String>) {
    let rules_path = &rules_file.path;
    let rules: ModuleLayerRules = match toml::from_str(&rules_file.text) {
        Ok(rules) => rules,
        Err(error) => return faults.push(format!("{rules_path}: {error}")),
    };
    for module in rules.layer.iter().flat_map(|layer| &layer.modules) {
        let path = format!("{sources}{}.rs", module.replace("::", "/"));
        if files.iter().all(|file| file.path != path) {
            faults.push(format!("{rules_path}: there is no module `{module}`"));
        }
    }

    let allowed: Vec<&String> = rules.exceptions.values().flatten().collect();
    let mut unused: BTreeSet<&String> = allowed.iter().copied().collect();
    for file in files.iter().filter(|file| !is_test(&file.path)) {
        let path = &file.path;
        let module = path.strip_prefix(sources).and_then(|rest| rest.strip_suffix(".rs"));
        let Some(module) = module else { continue };
        let Some(own) = rules.rank(&module.replace('/', "::")) else {
            faults.push(format!("{path}: add this module to a layer in {rules_path}"));
            continue;
        };
        for item in references(shipped_part(&file.text)) {
            // Every layer may name the engine's type.
            if item == "engine::DaemonEngine" || rules.rank(&item).is_some_and(|rank| rank <= own) {
                continue;
            }
            match allowed.iter().find(|allowed| is_within(&item, allowed)) {
                Some(exception) => _ = unused.remove(exception),
                None => faults.push(format!("{path}: `{item}` is not in layer {own} or below")),
            }
        }
    }
    faults
        .extend(unused.iter().map(|item| format!("{rules_path}: nothing needs `{item}` any more")));
}

fn is_within(item: &str, parent: &str) -> bool {
    item.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

/// Lists the items of this crate, and the engine's fields, that a source file uses.
pub(super) fn references(text: &str) -> BTreeSet<String> {
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = code.collect::<Vec<_>>().join("\n");
    let mut parts = code.split("use crate::");
    let mut body = parts.next().unwrap_or_default().to_owned();
    let mut imports = Vec::new();
    for (tree, rest) in parts.filter_map(|part| part.split_once(';')) {
        flatten("", tree, &mut imports);
        body.push_str(rest);
    }
    // Joins the chains that rustfmt breaks before a dot.
    let body = body.split_whitespace().collect::<Vec<_>>().join(" ").replace(" .", ".");
    let mut found: BTreeSet<String> = after(&body, "crate::").map(|(path, _)| path).collect();
    let fields = after(&body, "engine.").filter(|(_, is_call)| !is_call);
    found.extend(fields.map(|(field, _)| format!("engine.{field}")));
    for (path, name) in imports {
        let prefix = format!("{name}::");
        let mut inner = after(&body, &prefix).peekable();
        if inner.peek().is_none() {
            found.insert(path.clone());
        }
        found.extend(inner.map(|(item, _)| format!("{path}::{item}")));
    }
    found
}

/// Yields each path that follows the whole word `prefix`, and whether it is called.
fn after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = (String, bool)> + 'a {
    let in_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    code.match_indices(prefix).filter_map(move |(at, _)| {
        let before = &code[..at];
        let rest = &code[at + prefix.len()..];
        let (path, tail) = rest.split_at(rest.find(|c| !in_path(c)).unwrap_or(rest.len()));
        (!before.ends_with(in_path) && !path.is_empty())
            .then(|| (path.trim_end_matches(':').to_owned(), tail.starts_with('(')))
    })
}

/// Adds each import of a `use` tree as its path and its local name.
fn flatten(parent: &str, tree: &str, imports: &mut Vec<(String, String)>) {
    let tree = tree.trim();
    if let Some((head, list)) = tree.strip_suffix('}').and_then(|open| open.split_once('{')) {
        let mut depth = 0;
        let items = list.split(|c| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            c == ',' && depth == 0
        });
        for item in items {
            flatten(&format!("{parent}{head}"), item, imports);
        }
    } else if !tree.is_empty() {
        let (path, alias) = tree.split_once(" as ").map_or((tree, None), |(p, a)| (p, Some(a)));
        let path = format!("{parent}{path}").trim_end_matches("::self").to_owned();
        let name = alias.or(path.rsplit("::").next()).unwrap_or_default().to_owned();
        imports.push((path, name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(module: &str, code: &str, exceptions: &str) -> Vec<String> {
        let rules = format!(
            "[[layer]]\nmodules = ['low']\nfields = ['ours']\n\
             [[layer]]\nmodules = ['high', 'low::lifted']\nfields = ['theirs']\n\
             [exceptions]\nreason = [{exceptions}]\n"
        );
        let source = |module, code: &str| TextFile {
            path: format!("crates/a/src/{module}.rs"),
            text: code.to_owned(),
        };
        let mut files = Vec::from(["low", "high", "low/lifted"].map(|module| source(module, "")));
        files.push(source(module, code));
        files.push(TextFile { path: format!("{RULES_FOLDER}a.toml"), text: rules });
        let mut faults = Vec::new();
        check(&files, &mut faults);
        faults
    }

    #[test]
    fn every_way_of_naming_a_higher_layer_is_a_fault() {
        for code in [
            "use crate::high::Thing;",
            "use crate::{low::a, high::{self as h}};\nfn f() { h::go(); }",
            "use crate::low;\nfn f() { low::lifted::go(); }",
            "fn f() { crate::high::go(); }",
            "fn f() { engine\n    .theirs\n    .go(); }",
            "fn f() { engine.unlisted.go(); }",
        ] {
            assert_eq!(faults("low/x", code, "").len(), 1, "{code}");
        }
    }

    #[test]
    fn downward_references_comments_and_methods_pass() {
        let code = "//! See crate::high.\nuse crate::engine::DaemonEngine;\n\
                    fn f() { engine.ours.go(); engine.method(); }";
        assert_eq!(faults("low/x", code, ""), [""; 0]);
        assert_eq!(faults("low/lifted", "use crate::high::Thing;", ""), [""; 0]);
    }

    #[test]
    fn a_layer_names_only_modules_that_exist() {
        let text = "[[layer]]\nmodules = ['gone']\n[exceptions]".to_owned();
        let mut faults = Vec::new();
        check(&[TextFile { path: format!("{RULES_FOLDER}a.toml"), text }], &mut faults);
        assert_eq!(faults, ["crates/xtask/layers/a.toml: there is no module `gone`"]);
    }

    #[test]
    fn an_exception_covers_one_item_and_must_be_needed() {
        let code = "use crate::high;\nfn f() { high::go(); }";
        assert_eq!(faults("low", code, "'high::go'"), [""; 0]);
        assert_eq!(faults("low", code, "'high::g'").len(), 2);
        assert!(faults("stray", "", "")[0].contains("add this module"));
    }
}
