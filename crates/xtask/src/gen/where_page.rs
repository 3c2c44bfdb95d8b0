//! `docs/implementers/where.md`: which module implements which section of the specification.

use super::GeneratedFile;
use super::spec::{self, SpecSectionNumber};
use crate::tree::TextFile;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

const HEAD: &str = "\
<!-- Written by `cargo xtask gen` from the `Spec:` lines of the modules. Edit those. -->

# Where is it?

The modules that implement each section of the [protocol](../protocol/README.md).
";

/// Generates the page. A section that should have code but has none is reported as a fault.
pub(super) fn page(files: &[TextFile], faults: &mut Vec<String>) -> GeneratedFile {
    let modules = modules(files);
    let mut text = HEAD.to_owned();
    text.push_str("\n| Section | What | Modules |\n|---|---|---|\n");
    for listed in spec::all_sections() {
        let places = match modules.get(&listed.section) {
            Some(places) => links(places),
            None if listed.is_heading() => String::new(),
            None => {
                faults.push(format!("{}: no module names it in its Spec line", listed.section));
                "none yet".to_owned()
            }
        };
        let _ = writeln!(text, "| {} | {} | {places} |", listed.section, listed.title);
    }
    GeneratedFile { path: "docs/implementers/where.md".to_owned(), text }
}

fn modules(files: &[TextFile]) -> BTreeMap<SpecSectionNumber, BTreeSet<String>> {
    let mut modules: BTreeMap<SpecSectionNumber, BTreeSet<String>> = BTreeMap::new();
    for file in files.iter().filter(|file| file.path.ends_with(".rs")) {
        for section in
            spec::tokens(&file.text).iter().filter_map(|token| SpecSectionNumber::parse(token))
        {
            modules.entry(section).or_default().insert(file.path.clone());
        }
    }
    modules
}

fn links(paths: &BTreeSet<String>) -> String {
    let links: Vec<String> =
        paths.iter().map(|path| format!("[{}](../../{path})", short(path))).collect();
    links.join(", ")
}

/// Shortens a path for display: `crates/core/src/roster.rs` becomes `core/roster`, and a crate's
/// root becomes `core`.
fn short(path: &str) -> String {
    let path = path.trim_start_matches("crates/").trim_end_matches(".rs").replace("/src/", "/");
    path.trim_end_matches("/lib").trim_end_matches("/mod").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn module_paths_on_the_page_are_shortened() {
        assert_eq!(short("crates/core/src/roster.rs"), "core/roster");
        assert_eq!(short("crates/core/src/lib.rs"), "core");
        assert_eq!(short("relay/src/http.rs"), "relay/http");
        assert_eq!(short("crates/ipc/tests/methods.rs"), "ipc/tests/methods");
    }

    #[test]
    fn a_section_without_a_module_is_named_and_a_mere_heading_is_not() {
        let mut faults = Vec::new();
        page(&[], &mut faults);
        assert!(faults.iter().any(|fault| fault.starts_with("§4:")));
        assert!(faults.iter().any(|fault| fault.starts_with("§15.5:")));
        assert!(!faults.iter().any(|fault| fault.starts_with("§15:")));
    }
}
