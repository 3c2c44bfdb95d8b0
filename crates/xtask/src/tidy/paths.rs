//! Checks that the files and modules which the Markdown pages name in code spans exist.

use pulldown_cmark::{Event, Parser};

use crate::tree::TextFile;

/// The starts of paths that mean this repository on any page. Other paths may be in a user's home or project.
const OWN_PREFIXES: [&str; 9] = [
    ".ci/",
    "cli/src/",
    "crates/",
    "daemon/src/",
    "deploy/",
    "docs/",
    "mcp/src/",
    "relay/src/",
    "spec-vectors/",
];
/// The pages that also name a module by the end of its path, as in `core/envelope`.
const CODE_PAGES: [&str; 3] = ["CONTRIBUTING.md", "docs/decisions/", "docs/implementers/"];

pub(super) fn check(files: &[TextFile], faults: &mut Vec<String>) {
    let known: Vec<_> = files.iter().map(|file| module_path(&file.path)).collect();
    let exists = |path: &str| {
        let wanted = module_path(path);
        known.iter().any(|file| file.contains(&wanted))
    };
    let is_folder = |name: &str| {
        files.iter().any(|file| file.path.rsplit('/').skip(1).any(|folder| folder == name))
    };

    for page in files.iter().filter(|file| file.path.ends_with(".md")) {
        let names_modules = CODE_PAGES.iter().any(|start| page.path.starts_with(start));
        let is_ours = |word: &str| match word.split_once('/') {
            Some((first, _)) => {
                OWN_PREFIXES.iter().any(|start| word.starts_with(start))
                    || (names_modules && is_module_name(word) && is_folder(first))
            }
            None => word.starts_with("test_") && word.ends_with(".py"),
        };

        for event in Parser::new(&page.text) {
            let Event::Code(code) = event else { continue };
            for word in code.split(' ').filter(|word| is_ours(word)) {
                if fixed_part(word).is_some_and(|path| !exists(path)) {
                    faults.push(format!("{}: `{word}` does not exist", page.path));
                }
            }
        }
    }
}

/// Rules out words such as `scp/1` and `tau/tau.db`.
fn is_module_name(word: &str) -> bool {
    word.trim_end_matches(".rs").chars().all(|c| c.is_ascii_lowercase() || "/-_".contains(c))
}

/// Drops `src` and `.rs`, and puts a slash at each end, so that only whole names match.
fn module_path(path: &str) -> String {
    format!("/{}/", path.trim_end_matches(".rs").trim_end_matches('/')).replace("/src/", "/")
}

/// Returns a path, or its folders before a pattern or a placeholder.
fn fixed_part(path: &str) -> Option<&str> {
    match path.find(['*', '{', '<']).or(path.find("NAME")) {
        Some(at) => path[..at].rsplit_once('/').map(|(folders, _)| folders),
        None => Some(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_faults(page: &str, code: &str) -> usize {
        let files = [page, "crates/core/src/seal/open.rs", "crates/lab/tests/test_open.py"]
            .map(|path| TextFile { path: path.into(), text: format!("See `{code}`.") });
        let mut faults = Vec::new();
        check(&files, &mut faults);
        faults.len()
    }

    #[test]
    fn path_is_reported_in_each_form_once_it_is_stale() {
        for code in [
            "crates/core/src/seal/open.rs",
            "cat crates/core/src/seal/*.rs",
            "crates/core/src/seal/NAME.rs",
            "core/seal",
            "seal/open",
            "test_open.py",
        ] {
            let stale = code.replace("/seal", "/sea").replace("open", "ope");
            assert_eq!(count_faults("CONTRIBUTING.md", code), 0, "{code}");
            assert_eq!(count_faults("CONTRIBUTING.md", &stale), 1, "{stale}");
        }
    }

    #[test]
    fn users_page_may_name_the_users_own_paths() {
        assert_eq!(count_faults("README.md", "core/main.c bob/shop crates/gone"), 1);
    }
}
