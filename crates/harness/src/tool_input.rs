//! Reads a harness's tool call: its command or path, and the hash by which a later event names it.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use messaging_core::secrets;
use messaging_ipc::methods::activity::{Detail, Digest, ToolName};
use messaging_runtime::files::destination;
use serde::Deserialize;
use serde_json::{Value, json};

/// A tool call in a hook's event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolCall {
    /// The tool.
    pub tool: ToolName,
    /// Its input, which the model wrote.
    pub input: Value,
}

impl ToolCall {
    /// Returns the start of the call's command or path. The text is redacted before it is
    /// shortened, because a truncated credential would not be recognised.
    pub fn detail(&self) -> Option<Detail> {
        let full_detail = ToolInput::of(&self.input).detail();
        Detail::cut(&secrets::redact(messaging_core::json::utf16_cut(&full_detail, 16_384)))
    }

    /// Lists the files that the input names through a symbolic link, with the links resolved.
    pub(crate) fn symlink_targets(&self, cwd: &Path) -> BTreeSet<PathBuf> {
        let mut resolved_paths = BTreeSet::new();
        for (name, value) in self.input.as_object().into_iter().flatten() {
            // Read each member alone, so that a second or malformed one cannot hide a path.
            let field_input = ToolInput::of(&json!({name: value}));
            for file in field_input.files() {
                let literal_path = cwd.join(file);
                let normalized_path = without_dots(&literal_path);
                // The system resolves `..` after a link, but a harness may remove it first.
                let destinations = [destination(&literal_path), destination(&normalized_path)];
                resolved_paths.extend(
                    destinations.into_iter().filter(|path| without_dots(path) != normalized_path),
                );
            }
        }
        resolved_paths
    }

    /// Hashes its tool and input, without the `description` that Codex adds only to a permission prompt.
    pub(crate) fn digest(&self) -> Option<Digest> {
        let mut input = self.input.clone();
        input.as_object_mut().map(|members| members.remove("description"));
        input.sort_all_objects();
        Digest::parse(&crate::session_file::short_hash(format!("{} {input}", self.tool.as_str()))?)
            .ok()
    }
}

/// Removes each `..` with the part before it.
pub(crate) fn without_dots(path: &Path) -> PathBuf {
    let mut normalized_path = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            normalized_path.pop();
        } else {
            normalized_path.push(part);
        }
    }
    normalized_path
}

/// The input members that identify a call's target, covering the names used by all harnesses.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ToolInput {
    #[serde(alias = "patchText")]
    command: Option<String>,
    #[serde(alias = "filePath", alias = "filepath", alias = "fileName", alias = "notebook_path")]
    file_path: Option<String>,
    path: Option<String>,
    /// The files of an ACP call with several diffs.
    #[serde(rename = "diffPaths")]
    diff_paths: Vec<String>,
    #[serde(alias = "dir_path", alias = "directory")]
    workdir: Option<String>,
    url: Option<String>,
    pattern: Option<String>,
}

impl ToolInput {
    /// Reads any tool's input. Input of an unexpected shape gives an empty value.
    pub fn of(input: &Value) -> Self {
        Self::deserialize(input).unwrap_or_default()
    }

    /// Lists the files that a patch names, or returns `None` if the input is not a patch.
    fn patched_files(&self) -> Option<Vec<&str>> {
        const HEADERS: [&str; 4] =
            ["*** Add File: ", "*** Update File: ", "*** Delete File: ", "*** Move to: "];
        let lines = self.command.as_ref()?.trim_start().strip_prefix("*** Begin Patch")?.lines();
        Some(
            lines
                .filter_map(|line| HEADERS.iter().find_map(|header| line.strip_prefix(header)))
                .map(str::trim)
                .collect(),
        )
    }

    /// Lists the files that an editing tool names.
    pub(crate) fn files(&self) -> Vec<&str> {
        let path = self.file_path.as_deref().or(self.path.as_deref());
        let named_paths = path.into_iter().chain(self.diff_paths.iter().map(String::as_str));
        self.patched_files().unwrap_or_else(|| named_paths.collect())
    }

    /// Returns a shell tool's command line.
    pub(crate) fn command(&self) -> &str {
        self.command.as_deref().unwrap_or_default()
    }

    /// Returns the folder in which the shell line starts, relative to the conversation's folder.
    pub(crate) fn folder(&self) -> &str {
        self.workdir.as_deref().unwrap_or_default()
    }

    /// Returns the command, paths, URL or pattern.
    pub fn detail(self) -> String {
        let patched_paths = self.patched_files().map(|paths| paths.join(" "));
        patched_paths
            .or(self.command)
            .or(self.file_path)
            .or(self.url)
            .or(self.pattern)
            .or(self.path)
            .unwrap_or_else(|| self.diff_paths.join(" "))
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn a_path_through_any_kind_of_link_is_resolved() {
        let folder = tempfile::tempdir().unwrap();
        let root = destination(folder.path());
        let cwd = root.join("work");
        std::fs::create_dir_all(root.join("away/deep")).unwrap();
        std::fs::create_dir(&cwd).unwrap();
        std::fs::write(root.join("away/old"), "").unwrap();
        for (link, target) in [
            ("file", "../away/old"),
            ("dangling", "../away/new"),
            ("chain", "dangling"),
            ("folder", "../away/deep"),
            ("cycle", "cycle"),
        ] {
            std::os::unix::fs::symlink(target, cwd.join(link)).unwrap();
        }

        let patch = "*** Begin Patch\n*** Add File: plain\n*** Update File: file\n*** End Patch";
        for (input, expected) in [
            (json!({"file_path": "plain"}), None),
            (json!({"file_path": "missing/../plain"}), None),
            (json!({"file_path": "cycle"}), None),
            (json!({"file_path": cwd.join("file")}), Some("away/old")),
            (json!({"filePath": "dangling"}), Some("away/new")),
            (json!({"path": "chain"}), Some("away/new")),
            (json!({"path": "folder/a/b"}), Some("away/deep/a/b")),
            (json!({"path": "folder/../new"}), Some("away/new")),
            (json!({"path": "missing/../file"}), Some("away/old")),
            (json!({"filePath": "plain", "filepath": "file", "url": 1}), Some("away/old")),
            (json!({"command": patch}), Some("away/old")),
        ] {
            let call = ToolCall { tool: ToolName::new("Write").unwrap(), input };
            let expected: BTreeSet<_> = expected.map(|path| root.join(path)).into_iter().collect();
            assert_eq!(call.symlink_targets(&cwd), expected, "{}", call.input);
        }
    }
}
