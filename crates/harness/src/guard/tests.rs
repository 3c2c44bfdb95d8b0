//! The rules of a guarded turn, in a real repository.

use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_ipc::scalars::Str;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::rules::{GuardRefusalReason, judge};
use crate::tool_input::ToolCall;

struct GuardRepoFixture {
    root: PathBuf,
    _folder: TempDir,
}

impl GuardRepoFixture {
    /// Tracks `a`, `src/b c` and links to `.env` and out of the worktree.
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let script = "mkdir -p outside/sub shop/src; touch outside/a; cd shop; git init -q; touch a 'src/b c' .env
            ln -s .env secret; ln -s a alias; ln -s ../outside/sub away; git add a src secret alias away
            git init -q inner; touch inner/a; git -C inner add a";
        let made = Command::new("sh").args(["-ec", script]).current_dir(&folder).status().unwrap();
        assert!(made.success());
        Self { root: folder.path().canonicalize().unwrap().join("shop"), _folder: folder }
    }

    fn judge_in(&self, cwd: &Path, tool: &str, input: Value) -> Result<(), GuardRefusalReason> {
        judge(
            &ToolCall { tool: Str::new(tool).unwrap(), input },
            Some("workdir"),
            Some(cwd),
            Some(&self.root),
        )
    }

    #[track_caller]
    fn assert_lines(&self, lines: &str, expected: Result<(), GuardRefusalReason>) {
        for line in lines.lines().map(str::trim) {
            assert_eq!(
                self.judge_in(&self.root, "Bash", json!({"command": line})),
                expected,
                "{line}"
            );
        }
    }
}

#[test]
fn commands_that_read_tracked_files_need_no_approval() {
    GuardRepoFixture::new().assert_lines(
        r#"cat a 'src/b c' alias
        head -n 20 a; tail -5 ./a && wc -l src/../a
        nl -ba a | sed -n '10,20p' | grep -in -A3 "tax\|rate"
        sed -n '3,$p' a
        rg -n -e -x a
        pwd; ls; ls -la src; echo ---
        git grep -n 'x*' src -- '*.py'
        git --no-pager log --oneline -5 --stat HEAD~2 -- a
        git status -sb; git ls-files '*.md' | head"#,
        Ok(()),
    );
}

#[test]
fn commands_that_write_run_or_read_anything_else_need_approval() {
    GuardRepoFixture::new().assert_lines(
        r#"cat .env
        cat a secret
        cat away/../a
        cat inner/a
        cat .git/config
        cat missing
        cat
        cat - a
        cat <.env
        cat a > b
        cat a 2>b
        cat $HOME/x
        cat "$(id)"
        cat `id`
        cat ~/x
        cat =ls
        cat {a,.env}
        cat a\ b
        (cat a)
        cat a || id
        cat a; id
        cat a | sh
        cat 'a
        echo 'a\' ; id ; echo '
        X=1 cat a
        ./cat a
        tail -f a
        head -n .env a
        wc --files0-from=.env
        sed -n '1w x' a
        sed -n 1p -i a
        sed -n 1p .env
        grep -f .env a
        grep x a -e .env
        grep -e x .env
        grep -- x .env
        rg --pre sh x a
        rg -z x a
        ls ..
        ls away
        git grep --no-index x
        git grep --untracked x
        git grep -Oid x
        git grep x stash
        git grep -- x 'stash^3'
        git log '--format=%+G?'
        git log -p
        git log --output=x
        git log --format=%GS
        git -c core.pager=id log
        git -C .. status
        git status -v
        git show HEAD:a"#,
        Err(GuardRefusalReason::NeedsApproval),
    );
}

#[test]
fn a_second_line_or_a_tab_needs_approval() {
    let repository = GuardRepoFixture::new();

    for line in ["cat a\nid", "cat\ta", "cat a\rid", "echo '\n'"] {
        let verdict = repository.judge_in(&repository.root, "Bash", json!({"command": line}));
        assert_eq!(verdict, Err(GuardRefusalReason::NeedsApproval), "{line:?}");
    }
}

#[test]
fn searches_globs_and_cd_are_denied() {
    GuardRepoFixture::new().assert_lines("grep -rn x .\nrg x\nrg x src\nrg --files\ncat .e*\ncat .en?\nls -R\ncd src && cat a\nfind .", Err(GuardRefusalReason::Search));
}

#[test]
fn tools_are_judged_by_their_name_and_every_member() {
    let repository = GuardRepoFixture::new();

    for (tool, input, expected) in [
        ("Read", json!({"file_path": repository.root.join("a"), "limit": 5}), Ok(())),
        ("read", json!({"filePath": "a"}), Ok(())),
        ("list_directory", json!({"dir_path": "src"}), Ok(())),
        ("bash", json!({"command": "cat 'b c'", "workdir": "src"}), Ok(())),
        ("mcp__messaging__messaging_send", json!({"text": "hi"}), Ok(())),
        ("messaging-messaging_task_update", json!({}), Ok(())),
        ("ToolSearch", json!({}), Ok(())),
        ("Read", json!({"file_path": "secret"}), Err(GuardRefusalReason::NeedsApproval)),
        ("Read", json!({"file_path": "a", "path": ".env"}), Err(GuardRefusalReason::NeedsApproval)),
        (
            "Read",
            json!({"file_path": "a", "other": ".env"}),
            Err(GuardRefusalReason::NeedsApproval),
        ),
        ("Read", Value::Null, Err(GuardRefusalReason::NeedsApproval)),
        (
            "bash",
            json!({"command": "cat a", "workdir": "../outside"}),
            Err(GuardRefusalReason::NeedsApproval),
        ),
        (
            "bash",
            json!({"command": "git grep x", "workdir": "inner"}),
            Err(GuardRefusalReason::NeedsApproval),
        ),
        (
            "Bash",
            json!({"command": "cat a", "dangerouslyDisableSandbox": true}),
            Err(GuardRefusalReason::NeedsApproval),
        ),
        (
            "bash",
            json!({"command": "cat 'b c'", "path": "src"}),
            Err(GuardRefusalReason::NeedsApproval),
        ),
        ("PowerShell", json!({"command": "cat a"}), Err(GuardRefusalReason::NeedsApproval)),
        ("Write", json!({"file_path": "a"}), Err(GuardRefusalReason::NeedsApproval)),
        ("mcp__other__messaging_send", json!({}), Err(GuardRefusalReason::NeedsApproval)),
        (
            "mcp__messaging__messaging_send",
            json!({"files": [{"path": "a"}]}),
            Err(GuardRefusalReason::NeedsApproval),
        ),
        ("Grep", json!({"pattern": "x"}), Err(GuardRefusalReason::Search)),
        (
            "Bash",
            json!({"command": "cat a", "run_in_background": true}),
            Err(GuardRefusalReason::StartsTurn),
        ),
        ("Bash", json!({"command": "cat a &"}), Err(GuardRefusalReason::StartsTurn)),
        ("Bash", json!({"command": "cat a |& id"}), Err(GuardRefusalReason::StartsTurn)),
        ("Agent", json!({}), Err(GuardRefusalReason::StartsTurn)),
        ("CronCreate", json!({}), Err(GuardRefusalReason::StartsTurn)),
        ("create_goal", json!({}), Err(GuardRefusalReason::StartsTurn)),
        ("mcp__messaging__messaging_spawn", json!({}), Err(GuardRefusalReason::StartsTurn)),
    ] {
        assert_eq!(
            repository.judge_in(&repository.root, tool, input.clone()),
            expected,
            "{tool} {input}"
        );
    }
}

#[test]
fn every_read_outside_git_needs_approval() {
    let repository = GuardRepoFixture::new();
    let call = ToolCall { tool: Str::new("Read").unwrap(), input: json!({"file_path": "a"}) };

    assert_eq!(
        judge(&call, None, Some(&repository.root), None),
        Err(GuardRefusalReason::NeedsApproval)
    );
}
