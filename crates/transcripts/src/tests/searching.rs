//! Which conversation a line leads to, in real repositories.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_share::ShareError;
use messaging_share::ShareHarness::{self, ClaudeCode, Codex};
use messaging_worktree::repository::Repository;
use serde_json::{Value, json};

use super::{claude, claude_call, codex, codex_call, codex_item, to_lines, with};
use crate::{
    ConversationQuery, FoundConversations, LineRange, MatchBasis, QuestionWords, SettingsFolder,
    TranscriptCatalog, blame, find_conversations,
};

const LINE: &str = "return fetch_price(item, cached=False)";
const COMMIT_HOUR: u8 = 15;

/// A repository `shop`, whose last commit has `LINE` in another format, and a short line.
struct Computer {
    home: PathBuf,
    _folder: tempfile::TempDir,
}

fn git(folder: &Path, line: &str) {
    let mut command = Command::new("git");
    command
        .current_dir(folder)
        .env("GIT_CONFIG_GLOBAL", "/dev/null")
        .env("GIT_COMMITTER_DATE", time(COMMIT_HOUR));
    let output = command
        .args(["-c", "user.name=Bob", "-c", "user.email=bob@example.org"])
        .args(line.split(' '))
        .output()
        .unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
}

fn time(hour: u8) -> String {
    format!("2026-12-12T{hour}:00:00Z")
}

/// Returns each way in which an agent writes `LINE`.
fn edits() -> Vec<(ShareHarness, Vec<Value>)> {
    let mut part_of_line = claude_call(
        "Edit",
        json!({"file_path": "price.py", "old_string": "True", "new_string": "False"}),
        "",
        false,
    );
    part_of_line[1]["toolUseResult"] =
        json!({"filePath": "price.py", "structuredPatch": [{"lines": [format!("+{LINE}")]}]});
    let shell = format!("cat > price.py <<END\n{LINE}\nEND");
    vec![
        (
            ClaudeCode,
            claude_call("Write", json!({"file_path": "price.py", "content": LINE}), "", false),
        ),
        (ClaudeCode, part_of_line),
        (ClaudeCode, claude_call("Bash", json!({"command": shell}), "", false)),
        (
            Codex,
            vec![codex_item(
                json!({"type": "FileChange", "status": "completed", "changes": {"price.py": {"unified_diff": format!("+{LINE}")}}}),
            )],
        ),
        (
            Codex,
            vec![codex_item(json!({"type": "CommandExecution", "command": ["sh", "-c", shell]}))],
        ),
        (
            Codex,
            codex_call(
                "apply_patch",
                &format!("*** Update File: price.py\n+{LINE}"),
                "Success. Updated",
            ),
        ),
    ]
}

impl Computer {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let home = messaging_runtime::files::real(folder.path()).unwrap();
        for name in ["shop", "other"] {
            git(&home, &format!("init {name}"));
            git(&home.join(name), &format!("commit --allow-empty -m {name}"));
        }
        fs::write(
            home.join("shop/price.py"),
            "\treturn fetch_price( item, cached = False )\r\nx = 1\n",
        )
        .unwrap();
        git(&home, "-C shop add .");
        git(&home, "-C shop commit -m Change");
        Self { home, _folder: folder }
    }

    /// Saves a conversation. One whose name starts with `agent-` is a subagent of `right`.
    fn save(
        &self,
        name: &str,
        folder: &str,
        hour: u8,
        (harness, records): &(ShareHarness, Vec<Value>),
    ) {
        let cwd = self.home.join(folder);
        let source = name
            .starts_with("agent-")
            .then(|| json!({"subagent": {"thread_spawn": {"parent_thread_id": "right"}}}));
        let prompt = format!("Refunds fail in {name}.");
        let (place, start) = match harness {
            ClaudeCode => (
                "projects",
                vec![json!({"cwd": cwd, "sessionId": "right"}), claude("user", json!(prompt))],
            ),
            Codex => (
                "archived_sessions",
                vec![
                    codex("session_meta", json!({"cwd": cwd, "id": name, "source": source})),
                    codex("event_msg", json!({"type": "user_message", "message": prompt})),
                ],
            ),
        };

        let records: Vec<_> = start
            .iter()
            .chain(records)
            .map(|record| with(record.clone(), "timestamp", json!(time(hour))))
            .collect();
        fs::create_dir_all(self.home.join(place)).unwrap();
        fs::write(self.home.join(format!("{place}/{name}.jsonl")), to_lines(&records)).unwrap();
    }

    fn search(&self, checkout: &str, place: &str) -> Result<FoundConversations, ShareError> {
        let repository = Repository::containing(&self.home.join(checkout))?;
        let change = blame(&repository, &LineRange::parse(place).unwrap())?.change;
        let folders =
            [ClaudeCode, Codex].map(|harness| SettingsFolder { harness, path: self.home.clone() });
        let query =
            ConversationQuery { change, words: QuestionWords::of("Why the refund?"), window: None };
        find_conversations(&TranscriptCatalog::read(&folders), &repository, &query)
    }

    fn why(&self, place: &str) -> Vec<(String, MatchBasis)> {
        self.search("shop", place)
            .unwrap()
            .conversations
            .into_iter()
            .map(|found| (found.saved.id, found.basis))
            .collect()
    }
}

#[test]
fn the_last_writer_before_the_commit_wins_in_any_checkout_of_the_repository() {
    for edit in edits() {
        let computer = Computer::new();
        git(&computer.home, "clone shop clone");
        git(&computer.home, "-C shop worktree add ../worktree");
        computer.save("earlier", "shop", 10, &edit);
        computer.save("later", "shop", COMMIT_HOUR + 1, &edit);
        computer.save("elsewhere", "other", 14, &edit);
        computer.save(
            "rejected",
            "shop",
            14,
            &(
                ClaudeCode,
                claude_call(
                    "Write",
                    json!({"file_path": "price.py", "content": LINE}),
                    "No.",
                    true,
                ),
            ),
        );
        computer.save("gone", "deleted", 14, &edit);
        for (number, (tool, input, output)) in [
            ("Bash", json!({"command": format!("grep '{LINE}' price.py > hits")}), ""),
            (
                "Bash",
                json!({"command": format!("cd no && echo '{LINE}' > price.py")}),
                "Exit code 1",
            ),
        ]
        .into_iter()
        .chain(
            ["tests/price.py", "test_price.py", "price.pyi", "../price.py"].into_iter().flat_map(
                |path| {
                    [
                        ("Bash", json!({"command": format!("echo '{LINE}' > {path}")}), ""),
                        (
                            "Bash",
                            json!({"command": format!("cat > {path} <<END\n{LINE}\nEND")}),
                            "",
                        ),
                        ("Write", json!({"file_path": path, "content": LINE}), ""),
                    ]
                },
            ),
        )
        .enumerate()
        {
            computer.save(
                &number.to_string(),
                "shop",
                14,
                &(ClaudeCode, claude_call(tool, input, output, !output.is_empty())),
            );
        }

        for folder in ["shop", "clone", "worktree", "shop/worktrees/deleted"] {
            computer.save("right", folder, 12, &edit);
            assert_eq!(
                computer.why("price.py:1"),
                [("right".to_owned(), MatchBasis::Line)],
                "{folder} {edit:?}"
            );
            assert_eq!(
                computer.why("price.py:2"),
                [("right".to_owned(), MatchBasis::Commit)],
                "{folder} {edit:?}"
            );
        }
    }
}

#[test]
fn a_subagents_edit_leads_to_the_persons_words() {
    for edit in edits() {
        let computer = Computer::new();
        computer.save("right", "shop", 11, &(edit.0, Vec::new()));
        computer.save("agent-1", "shop", 12, &edit);

        let found = computer.search("shop", "price.py:1").unwrap().conversations.remove(0);
        assert_eq!(found.basis, MatchBasis::Line);
        assert_eq!(
            found.dialogue.passage_text(&QuestionWords::default(), "Bob"),
            "Bob: Refunds fail in right.\n"
        );
    }
}

#[test]
fn words_alone_are_a_guess_within_the_repository() {
    let computer = Computer::new();
    for folder in ["other", "deleted"] {
        computer.save(folder, folder, 12, &(Codex, Vec::new()));
    }
    assert_eq!(computer.why("price.py:1"), []);

    computer.save("right", "shop", 12, &(Codex, Vec::new()));
    assert_eq!(computer.why("price.py:1"), [("right".to_owned(), MatchBasis::Words)]);
}

#[test]
fn an_uncommitted_line_is_found_whether_or_not_its_file_is_tracked() {
    let computer = Computer::new();
    computer.save("right", "deleted", COMMIT_HOUR + 1, &edits()[0]);
    for undo in ["reset --soft HEAD~", "reset"] {
        git(&computer.home.join("shop"), undo);
        assert_eq!(computer.why("price.py:1"), [("right".to_owned(), MatchBasis::Line)], "{undo}");
    }
}

#[test]
fn a_bad_place_gets_its_cause() {
    let computer = Computer::new();
    git(&computer.home, "clone --no-local --depth=1 shop shallow");
    for (checkout, place, cause) in [
        ("shop", "price.py:3", "from 1 to 2"),
        ("shop", "price.py:0", "from 1 to 2"),
        ("shop", "price.py:2-1", "from 1 to 2"),
        ("shop", ".git:1", "expected a file"),
        ("shop", "missing.py:1", "missing.py"),
        ("shallow", "price.py:1", "--unshallow"),
    ] {
        let error = computer.search(checkout, place).unwrap_err().to_string();
        assert!(error.contains(cause), "{place}: {error}");
    }
}

#[cfg(unix)]
#[test]
fn a_search_runs_no_program_of_the_repository_and_opens_no_special_file() {
    let computer = Computer::new();
    let shop = computer.home.join("shop");
    computer.save("right", "shop", 12, &edits()[0]);
    assert!(
        Command::new("mkfifo")
            .arg(computer.home.join("projects/pipe.jsonl"))
            .status()
            .unwrap()
            .success()
    );
    std::os::unix::fs::symlink("/dev/zero", computer.home.join("projects/link.jsonl")).unwrap();
    fs::write(shop.join(".gitattributes"), "* filter=a=b diff=x").unwrap();
    git(&shop, "config blame.ignoreRevsFile missing");
    for key in
        ["filter.a=b.clean", "diff.x.textconv", "diff.x.command", "diff.external", "core.fsmonitor"]
    {
        git(&shop, &format!("config {key} >ran;cat"));
    }

    let found = computer.search("shop", "price.py:2").unwrap();
    assert_eq!((found.conversations[0].basis, found.unreadable.len()), (MatchBasis::Commit, 2));
    assert!(!shop.join("ran").exists());
    git(&shop, "blame --no-ignore-revs-file price.py");
    assert!(shop.join("ran").exists());
}
