//! Runs the tests that write a page or a snapshot.

use crate::tree::{self, TextFile};

/// The texts by which a file's tests are known to write something.
const MARKERS: [&str; 2] = [concat!("var_os(\"UPDATE", "_DOCS\")"), concat!("_snap", "shot!(")];

pub(super) fn rewrite(files: &[TextFile]) -> Result<(), Vec<String>> {
    let mut cargo = tree::cargo_command();
    cargo.args([
        "test",
        "--quiet",
        "--workspace",
        "--exclude=messaging",
        "--tests",
        "--no-fail-fast",
        "--",
    ]);
    cargo.args(files.iter().filter_map(test_filter));

    let status = cargo.env("UPDATE_DOCS", "1").env("INSTA_UPDATE", "always").status();
    if status.map_err(|error| vec![format!("cannot run cargo: {error}")])?.success() {
        Ok(())
    } else {
        Err(vec!["a test that writes a page or a snapshot failed: see above".to_owned()])
    }
}

/// Returns the module path that selects a file's tests, if one of them writes something.
fn test_filter(file: &TextFile) -> Option<String> {
    let path = file.path.strip_suffix(".rs")?;
    if !MARKERS.iter().any(|marker| file.text.contains(marker)) {
        return None;
    }

    let (_, module) =
        path.split_once("/src/").or_else(|| path.split_once("/tests/")?.1.split_once('/'))?;
    Some(format!("{}::", module.replace('/', "::")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_that_writes_a_page_or_a_snapshot_has_a_filter() {
        let mut filters = Vec::new();
        for file in tree::text_files().unwrap() {
            if file.path.ends_with(".rs") && MARKERS.iter().any(|marker| file.text.contains(marker))
            {
                filters.push(test_filter(&file).expect(&file.path));
            }
        }
        assert!(filters.contains(&"tests::screenshot::".to_owned()), "{filters:?}");
    }
}
