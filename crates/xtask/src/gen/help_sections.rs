//! Inserts the servers' `--help` output into their doc pages, between two markers.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::GeneratedFile;
use crate::tree;

/// The pages that embed help. Each marker names a program, optionally with one of its commands.
const PAGES: [&str; 5] = [
    "docs/operators/sign-in.md",
    "docs/operators/relay.md",
    "docs/reference/daemon.md",
    "docs/operators/audit.md",
    "docs/operators/load.md",
];

pub(super) fn pages(faults: &mut Vec<String>) -> Vec<GeneratedFile> {
    let mut pages = Vec::new();
    let programs = match build() {
        Ok(programs) => programs,
        Err(fault) => {
            faults.push(fault);
            return pages;
        }
    };
    for path in PAGES {
        let mut text = std::fs::read_to_string(tree::root().join(path)).unwrap_or_default();
        let shown: Vec<String> = marks(&text).map(str::to_owned).collect();
        if shown.is_empty() {
            faults.push(format!("{path}: the marks around a program's help are missing"));
        }
        for command in shown {
            match help(&programs, &command).and_then(|help| insert(&text, &command, &help)) {
                Ok(filled) => text = filled,
                Err(fault) => faults.push(format!("{path}: {fault}")),
            }
        }
        pages.push(GeneratedFile { path: path.to_owned(), text });
    }
    pages
}

/// Lists the commands whose help a page shows.
fn marks(page: &str) -> impl Iterator<Item = &str> {
    page.lines().filter_map(|line| line.strip_prefix("<!-- help: ")?.strip_suffix(" -->"))
}

/// Builds the whole workspace as the tests do, because building one program would recompile the
/// libraries with its own features. Returns the programs' folder, which also holds this program.
fn build() -> Result<PathBuf, String> {
    let built = tree::cargo_command()
        .args(["build", "--quiet", "--workspace", "--exclude", "messaging", "--bins", "--tests"])
        .status()
        .map_err(|error| format!("cargo: {error}"))?;
    let here = std::env::current_exe().map_err(|error| format!("this program: {error}"))?;
    match here.parent() {
        Some(folder) if built.success() => Ok(folder.to_owned()),
        _ => Err("the programs do not build".to_owned()),
    }
}

fn help(programs: &Path, command: &str) -> Result<String, String> {
    let (program, words) = command.split_once(' ').unwrap_or((command, ""));
    let output = Command::new(programs.join(program))
        .args(words.split_whitespace())
        .arg("--help")
        .output()
        .map_err(|error| format!("{program}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{command} --help failed"));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    Ok(lines.join("\n").trim().to_owned())
}

/// Inserts the help between its markers.
fn insert(page: &str, program: &str, help: &str) -> Result<String, String> {
    let begin = format!("<!-- help: {program} -->\n");
    let missing = || format!("the marks around the help of {program} are missing");
    let (before, rest) = page.split_once(&begin).ok_or_else(missing)?;
    let (_, after) = rest.split_once("<!-- end -->").ok_or_else(missing)?;
    Ok(format!("{before}{begin}\n```text\n{help}\n```\n\n<!-- end -->{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_text_appears_once_between_its_markers() {
        let page = "a\n<!-- help: x -->\nold\n<!-- end -->\nb\n";
        let once = insert(page, "x", "new").unwrap();
        assert_eq!(once, "a\n<!-- help: x -->\n\n```text\nnew\n```\n\n<!-- end -->\nb\n");
        assert_eq!(insert(&once, "x", "new").unwrap(), once);
        assert!(insert(page, "y", "new").is_err());
        assert_eq!(marks(&once).collect::<Vec<_>>(), ["x"]);
    }
}
