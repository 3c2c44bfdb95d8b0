//! Writes the files that are generated from the code, or reports which are out of date.

mod codes_page;
mod events_page;
mod help_sections;
mod methods_page;
mod schemas;
mod settings_page;
pub(crate) mod spec;
mod test_output;
mod where_page;

use std::path::Path;

use crate::{XtaskResult, tree};

/// A generated file: its path from the repository's root, and its expected content.
struct GeneratedFile {
    path: String,
    text: String,
}

/// Folders that contain only generated files. Any other file in them is removed.
const OWNED: [&str; 1] = ["spec-vectors/schemas"];

/// Generates all files from the current code. Problems with their inputs are added to `faults`.
fn pages(faults: &mut Vec<String>) -> Result<Vec<GeneratedFile>, Vec<String>> {
    let files = tree::text_files()?;
    let mut pages = vec![
        where_page::page(&files, faults),
        codes_page::page(),
        methods_page::page(),
        events_page::page(),
        settings_page::page(),
    ];
    pages.extend(help_sections::pages(faults));
    pages.extend(schemas::pages());
    Ok(pages)
}

/// Writes the changed files, and removes those that are no longer generated.
pub(crate) fn write() -> XtaskResult {
    let root = tree::root();
    let mut faults = Vec::new();
    let pages = pages(&mut faults)?;
    let mut written = 0;
    for page in &pages {
        let path = root.join(&page.path);
        if std::fs::read_to_string(&path).is_ok_and(|held| held == page.text) {
            continue;
        }
        let made = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        match made.and_then(|()| std::fs::write(&path, &page.text)) {
            Ok(()) => written += 1,
            Err(error) => faults.push(format!("{}: {error}", page.path)),
        }
    }
    for path in stale(&root, &pages) {
        if let Err(error) = std::fs::remove_file(root.join(&path)) {
            faults.push(format!("{path}: {error}"));
        }
    }
    if faults.is_empty() {
        Ok(format!("{} files, {written} of them new", pages.len()))
    } else {
        Err(faults)
    }
}

/// Does the same as [`write()`], and also rewrites the pages and snapshots that tests compare.
pub(crate) fn write_all() -> XtaskResult {
    let summary = write()?;
    test_output::rewrite(&tree::text_files()?)?;
    Ok(format!("{summary}; the tests wrote their pages and snapshots"))
}

/// Reports out-of-date files without writing them.
pub(crate) fn check() -> XtaskResult {
    let root = tree::root();
    let mut faults = Vec::new();
    let pages = pages(&mut faults)?;
    for page in &pages {
        if std::fs::read_to_string(root.join(&page.path)).map_or(true, |held| held != page.text) {
            faults.push(format!("{}: out of date; run `cargo xtask gen`", page.path));
        }
    }
    faults.extend(
        stale(&root, &pages)
            .into_iter()
            .map(|path| format!("{path}: no generator makes this file")),
    );
    if faults.is_empty() {
        Ok(format!("{} files are up to date", pages.len()))
    } else {
        Err(faults)
    }
}

/// Lists the files in the owned folders that are no longer generated.
fn stale(root: &Path, pages: &[GeneratedFile]) -> Vec<String> {
    let mut left = Vec::new();
    let mut folders: Vec<String> = OWNED.iter().map(|folder| (*folder).to_owned()).collect();
    while let Some(folder) = folders.pop() {
        let Ok(entries) = std::fs::read_dir(root.join(&folder)) else { continue };
        for entry in entries.flatten() {
            let path = format!("{folder}/{}", entry.file_name().to_string_lossy());
            if entry.path().is_dir() {
                folders.push(path);
            } else if pages.iter().all(|page| page.path != path) {
                left.push(path);
            }
        }
    }
    left.sort();
    left
}
