//! Records one change of one line in each way that an agent can make it.

use messaging_harness::table::ShareHarness::{self, ClaudeCode, Codex};
use messaging_runtime::program::quoted;
use serde_json::{Value, json};

use super::{claude_call, codex_call, codex_item};

pub(super) const TOOLS: [EditTool; 12] = [
    EditTool::Edit,
    EditTool::EditWithoutPatch,
    EditTool::ObservedScript,
    EditTool::Sed,
    EditTool::Perl,
    EditTool::Python,
    EditTool::Node,
    EditTool::GitApply,
    EditTool::FileChange,
    EditTool::ApplyPatch,
    EditTool::SedInOwnFolder,
    EditTool::PatchInShell,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EditTool {
    Edit,
    /// A subagent's record has only the call, which may be for a part of a line.
    EditWithoutPatch,
    /// A command that names no file, and whose changes Claude Code lists.
    ObservedScript,
    Sed,
    Perl,
    Python,
    Node,
    GitApply,
    FileChange,
    ApplyPatch,
    SedInOwnFolder,
    PatchInShell,
}

/// A new line between its neighbours, which may replace an old one.
pub(super) struct LineEdit<'a> {
    pub(super) path: &'a str,
    pub(super) before: &'a [String],
    pub(super) old: Option<&'a str>,
    pub(super) new: &'a str,
    pub(super) after: &'a [String],
}

impl EditTool {
    /// Whether its record has the line's neighbours, and the whole line.
    pub(super) const fn has_patch(self) -> bool {
        !matches!(
            self,
            Self::EditWithoutPatch
                | Self::Sed
                | Self::Perl
                | Self::Python
                | Self::Node
                | Self::SedInOwnFolder
        )
    }

    pub(super) fn record(self, edit: &LineEdit<'_>) -> (ShareHarness, Vec<Value>) {
        let path = edit.path;
        let (old, new) = edit.parts();
        let bash = |command: String| {
            (ClaudeCode, claude_call("Bash", json!({"command": command}), "", false))
        };
        let execution = |command: String, cwd| {
            (
                Codex,
                vec![codex_item(
                    json!({"type": "CommandExecution", "command": ["sh", "-lc", command], "cwd": cwd, "exit_code": 0}),
                )],
            )
        };
        let hunks = json!([{"lines": edit.patch_lines()}]);
        let patch = edit.patch_lines().join("\n");
        let codex_patch =
            format!("*** Begin Patch\n*** Update File: {path}\n@@\n{patch}\n*** End Patch");
        let quote = |text: &str| json!(text).to_string();

        match self {
            Self::Edit | Self::EditWithoutPatch => {
                let mut records = claude_call(
                    "Edit",
                    json!({"file_path": path, "old_string": old, "new_string": new}),
                    "",
                    false,
                );
                if self == Self::Edit {
                    records[1]["toolUseResult"] =
                        json!({"filePath": path, "structuredPatch": hunks});
                }
                (ClaudeCode, records)
            }
            Self::ObservedScript => {
                let (_, mut records) = bash("./migrate.sh".to_owned());
                records[1]["toolUseResult"] =
                    json!({"bashEditDiff": {"files": [{"filePath": path, "hunks": hunks}]}});
                (ClaudeCode, records)
            }
            Self::Sed => bash(format!("sed -i '' {} {path} && pytest", quoted(&edit.sed_script()))),
            Self::Perl if edit.old.is_some() => {
                bash(format!("perl -pi -e {} {path}", quoted(&edit.sed_script())))
            }
            Self::Perl => bash(format!("cat >>{path} <<'END'\n{}\nEND", edit.new)),
            Self::Python => bash(format!(
                "python3 - <<'END'\n# It's simple.\npath = '{path}'\nold = {}\nnew = {}\ntext = open(path).read()\nopen(path, 'w').write(text.replace(old, new))\nEND",
                quote(&old),
                quote(&new)
            )),
            Self::Node => bash(format!(
                "node <<'END'\nfs.writeFileSync('{path}', fs.readFileSync('{path}', 'utf8').replace({}, {}))\nEND",
                quote(&old),
                quote(&new)
            )),
            Self::GitApply => bash(format!(
                "git apply <<'END'\ndiff --git a/{path} b/{path}\n--- a/{path}\n+++ b/{path}\n@@ -1 +1 @@\n{patch}\nEND"
            )),
            Self::FileChange => {
                let changes = json!({path: {"type": "update", "unified_diff": format!("@@ -1 +1 @@\n{patch}")}});
                (
                    Codex,
                    vec![codex_item(
                        json!({"type": "FileChange", "status": "completed", "changes": changes}),
                    )],
                )
            }
            Self::ApplyPatch => {
                (Codex, codex_call("apply_patch", &codex_patch, "Success. Updated"))
            }
            Self::SedInOwnFolder => {
                let (folder, name) = path.rsplit_once('/').unwrap_or((".", path));
                execution(format!("sed -i {} {name}", quoted(&edit.sed_script())), folder)
            }
            Self::PatchInShell => {
                execution(format!("apply_patch <<'END'\n{codex_patch}\nEND"), ".")
            }
        }
    }
}

impl LineEdit<'_> {
    fn patch_lines(&self) -> Vec<String> {
        let before = self.before.iter().rev().take(3).rev().map(|line| format!(" {line}"));
        let changed =
            self.old.map(|old| format!("-{old}")).into_iter().chain([format!("+{}", self.new)]);
        before
            .chain(changed)
            .chain(self.after.iter().take(3).map(|line| format!(" {line}")))
            .collect()
    }

    /// Returns the old and the new text of a replacement: the last word of a changed line, or a neighbour with and without a new one.
    fn parts(&self) -> (String, String) {
        let last_word = |line: &str| line.rsplit(' ').next().unwrap().to_owned();
        match (self.old, self.before.last()) {
            (Some(old), _) => (last_word(old), last_word(self.new)),
            (None, Some(before)) => (before.clone(), format!("{before}\n{}", self.new)),
            (None, None) => (String::new(), self.new.to_owned()),
        }
    }

    fn sed_script(&self) -> String {
        let (old, new) = self.parts();
        match self.old {
            Some(_) => format!("s/{}/{new}/", old.replace(')', "[)]")),
            None => format!("{}a\\\n{}", self.before.len(), self.new),
        }
    }
}
