//! Reads the repository's files for the checks.

use std::path::{Path, PathBuf};
use std::process::Command;

/// One text file: its path from the repository's root, with `/` between the parts, and its text.
pub(crate) struct TextFile {
    pub(crate) path: String,
    pub(crate) text: String,
}

/// Returns the repository's root folder.
pub(crate) fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).unwrap_or(here).to_path_buf()
}

/// Returns a command that runs Cargo in the repository's root.
pub(crate) fn cargo_command() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // `cargo run` describes this package in variables, and a build script that watches one would run again.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo.current_dir(root());
    cargo
}

/// Runs Cargo, and returns its output.
pub(crate) fn run_cargo(args: &[&str]) -> Result<String, Vec<String>> {
    let output = cargo_command().args(args).output();
    let output = output.map_err(|error| vec![format!("cannot run cargo: {error}")])?;
    if !output.status.success() {
        return Err(vec![String::from_utf8_lossy(&output.stderr).into_owned()]);
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Reads every UTF-8 file of the repository, sorted by path. Skips build output and version
/// control.
pub(crate) fn text_files() -> Result<Vec<TextFile>, Vec<String>> {
    let root = root();
    let mut files = Vec::new();
    let mut faults = Vec::new();
    walk(&root, &root, &mut files, &mut faults);
    if !faults.is_empty() {
        return Err(faults);
    }
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

fn walk(root: &Path, folder: &Path, files: &mut Vec<TextFile>, faults: &mut Vec<String>) {
    let entries = match std::fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) => return faults.push(format!("{}: {error}", relative(root, folder))),
    };
    for entry in entries.flatten() {
        let path = entry.path();
        let name = entry.file_name();
        let Ok(kind) = entry.file_type() else {
            continue;
        };
        if kind.is_dir() {
            if name != "target" && name != ".git" && name != "node_modules" {
                walk(root, &path, files, faults);
            }
        } else if kind.is_file() && name != ".git" {
            // Skip a file that was deleted meanwhile or is not text.
            if let Ok(text) = std::fs::read_to_string(&path) {
                files.push(TextFile { path: relative(root, &path), text });
            }
        }
    }
}

fn relative(root: &Path, path: &Path) -> String {
    let parts: Vec<String> = path
        .strip_prefix(root)
        .unwrap_or(path)
        .components()
        .map(|part| part.as_os_str().to_string_lossy().into_owned())
        .collect();
    parts.join("/")
}

/// Returns the shipped part of a Rust file: everything before its trailing test module.
pub(crate) fn shipped_part(text: &str) -> &str {
    let mut at = 0;
    while let Some(found) = text.get(at..).and_then(|rest| rest.find("#[cfg(test)]")) {
        let start = at + found;
        let after = text.get(start + "#[cfg(test)]".len()..).unwrap_or("").trim_start();
        let line_start = start == 0 || text.get(..start).is_some_and(|head| head.ends_with('\n'));
        if line_start && after.starts_with("mod ") && !after.starts_with("mod tests;") {
            return text.get(..start).unwrap_or(text);
        }
        at = start + 1;
    }
    text
}

pub(crate) fn is_test(path: &str) -> bool {
    path.contains("/tests/") || path.ends_with("tests.rs")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_test_module_does_not_ship() {
        let text = "//! x\nfn a() {}\n\n#[cfg(test)]\nmod tests {\n    fn b() {}\n}\n";
        assert_eq!(shipped_part(text), "//! x\nfn a() {}\n\n");
        let inline = "//! x\n#[cfg(test)]\nfn only_in_tests() {}\nfn b() {}\n";
        assert_eq!(shipped_part(inline), inline);
    }

    #[test]
    fn the_root_holds_the_workspace() {
        assert!(root().join("Cargo.lock").is_file());
    }
}
