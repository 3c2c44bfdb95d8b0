//! Splits a patch into the files that the page shows.

use messaging_actions::patch_whitespace::reveal_whitespace;
use serde::Serialize;

/// The changes to one file.
#[derive(Debug, Default, Serialize)]
pub(super) struct WebFileDiff {
    name: String,
    /// What git says besides the lines, such as a new mode.
    notes: Vec<String>,
    /// The lines of the hunks, each with its sign.
    lines: Vec<String>,
}

pub(super) fn split_by_file(patch: &str) -> Vec<WebFileDiff> {
    let mut files = Vec::new();
    for line in reveal_whitespace(patch).split_terminator('\n') {
        if let Some(paths) = line.strip_prefix("diff --git ") {
            files.push(WebFileDiff { name: name(paths).to_owned(), ..WebFileDiff::default() });
            continue;
        }

        let Some(file) = files.last_mut() else { continue };
        if line.starts_with("@@") || !file.lines.is_empty() {
            file.lines.push(line.to_owned());
        } else if let Some(name) = line.strip_prefix("rename to ") {
            name.clone_into(&mut file.name);
        } else if !["index ", "--- ", "+++ ", "similarity "]
            .iter()
            .any(|prefix| line.starts_with(prefix))
        {
            file.notes.push(line.replace("file mode 100644", "file"));
        }
    }
    files
}

/// Returns `NAME` for `a/NAME b/NAME`. Quoted names stay as git wrote them.
fn name(paths: &str) -> &str {
    let new_path = paths.get(paths.len() / 2..).and_then(|half| half.strip_prefix(" b/"));
    new_path.unwrap_or(paths)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_removed_tab_differs_from_an_added_space() {
        let files = super::split_by_file("diff --git a/x b/x\n@@ -1 +1 @@\n-\tcc\n+ cc\n");
        assert_eq!(files[0].lines[1..], ["-→   cc", "+·cc"]);
    }

    #[test]
    fn a_files_lines_cannot_pose_as_headers() {
        let lines = ["@@ -1 +1,2 @@", "--- a", "+++ b\r", "+diff --git a/c b/c"];
        let head = "diff --git a/x b/y b/x b/y\nnew mode 100755\n--- a/x b/y\n+++ b/x b/y\n";
        let files = super::split_by_file(&format!("{head}{}\n", lines.join("\n")));
        let expected =
            serde_json::json!([{"name": "x b/y", "notes": ["new mode 100755"], "lines": lines}]);
        assert_eq!(serde_json::json!(files), expected);
    }
}
