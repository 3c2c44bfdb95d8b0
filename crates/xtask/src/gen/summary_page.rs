//! `docs/SUMMARY.md`: the book's table of contents, in the order of `docs/README.md`.

use super::GeneratedFile;
use crate::tree::TextFile;
use std::collections::BTreeMap;
use std::fmt::Write as _;

const HEAD: &str = "\
<!-- Written by `cargo xtask gen` from `docs/README.md`. -->

# Summary

[Introduction](README.md)
";

/// Lists each page that is linked from the first column of a table in `docs/README.md`, and below
/// it the pages in its folder. Any page that is not listed this way is reported as a fault.
pub(super) fn page(files: &[TextFile], faults: &mut Vec<String>) -> GeneratedFile {
    let in_docs = files
        .iter()
        .filter_map(|file| Some((file.path.strip_prefix("docs/")?, file.text.as_str())));
    let mut pages: BTreeMap<&str, &str> =
        in_docs.filter(|(path, _)| path.ends_with(".md")).collect();
    pages.remove("SUMMARY.md");
    let mut text = HEAD.to_owned();
    for line in pages.remove("README.md").unwrap_or_default().lines() {
        if let Some(part) = line.strip_prefix("## ") {
            let _ = writeln!(text, "\n# {part}\n");
        }
        let first_column = line.split('|').nth(1).unwrap_or_default();
        for (path, _) in first_column.split("](").skip(1).filter_map(|rest| rest.split_once(')')) {
            let outside = files.iter().find(|file| path.strip_prefix("../") == Some(&file.path));
            let Some(page) = pages.remove(path).or(outside.map(|file| file.text.as_str())) else {
                continue;
            };
            let _ = writeln!(text, "- [{}]({path})", title(page));
            let folder =
                format!("{}/", path.trim_end_matches("/README.md").trim_end_matches(".md"));
            for (child, page) in pages.iter().filter(|(child, _)| child.starts_with(&folder)) {
                let _ = writeln!(text, "  - [{}]({child})", title(page));
            }
            pages.retain(|child, _| !child.starts_with(&folder));
        }
    }
    faults.extend(pages.keys().map(|path| format!("docs/{path}: add it to docs/README.md")));
    GeneratedFile { path: "docs/SUMMARY.md".to_owned(), text }
}

fn title(page: &str) -> &str {
    page.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or_default()
}
