//! The rules of a guarded turn, in a real repository.

use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_ipc::scalars::Str;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::rules::{GuardRefusalReason, check_tool_call};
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
        check_tool_call(
            &ToolCall { tool: Str::new(tool).unwrap(), input },
            Some("workdir"),
            Some(cwd),
            Some(&self.root),
        )
    }

    /// Asserts that a line runs only with the person's approval, at once or after a hint.
    #[track_caller]
    fn assert_needs_person(&self, cwd: &Path, line: &str) {
        let verdict = self.judge_in(cwd, "Bash", json!({"command": line}));
        let reasons = [GuardRefusalReason::NeedsApproval, GuardRefusalReason::UnlistedRead];
        assert!(verdict.is_err_and(|reason| reasons.contains(&reason)), "{line:?}: {verdict:?}");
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
        git grep -n 'x*' -- src '*.py' ':!docs'
        git grep -3 "x$" src '*.py' "src/**/?.rs"
        git --no-pager log --oneline -5 --stat -- a
        git branch --show-current; git rev-parse --abbrev-ref HEAD
        cat a 2>/dev/null | grep -C3 x 2>&1; ls 2> /dev/null
        git status -sb; git ls-files '*.md' | head"#,
        Ok(()),
    );
}

#[test]
fn commands_that_write_run_or_read_anything_else_need_approval() {
    let repository = GuardRepoFixture::new();
    let lines = r#"cat .env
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
        git show HEAD:a
        git grep x a --
        git grep -e x refs/stash -- a
        git grep x ':/WIP*'
        git grep x 'stash^{/.*}'
        git grep x '*-g1234abc'
        git log stash
        git log a --
        git branch new
        git -C . -C src status
        grep -3 x a
        cat a | grep -3 x
        cat a | grep -n3 x
        grep -C 3 .env a
        head a -n 5
        sed -n '1p;1e id' a
        cat a 2>/dev/null.txt
        cat a 12>/dev/null
        cat a 2>&1x
        cat "a$"$HOME"#;

    for line in lines.lines() {
        repository.assert_needs_person(&repository.root, line.trim());
    }
}

#[test]
fn a_second_line_or_a_tab_needs_approval() {
    let repository = GuardRepoFixture::new();

    for line in ["cat a\nid", "cat\ta", "cat a\rid", "echo '\n'"] {
        repository.assert_needs_person(&repository.root, line);
    }
}

#[test]
fn a_line_of_reading_programs_gets_a_hint_and_any_other_asks_at_once() {
    let repository = GuardRepoFixture::new();

    repository.assert_lines(
        r"git ls-files | sort
        cat MISSING.md 2>/dev/null || true
        grep -rn '->' .
        rg x
        rg x src
        rg --files
        cat .e*
        cat .en?
        ls -R
        cd src && cat a
        find . -name '*.py' | xargs wc -l
        for f in a; do cat $f; done
        git --no-pager show HEAD:a",
        Err(GuardRefusalReason::UnlistedRead),
    );
    repository.assert_lines(
        "make\ncat a > b\ncat a | sh\nrm *.o\ncd src && make\nsed -i 1d a\ngit push\nls | xargs rm",
        Err(GuardRefusalReason::NeedsApproval),
    );
}

#[test]
fn git_is_free_only_at_the_worktrees_root() {
    let repository = GuardRepoFixture::new();
    let root = &repository.root;

    for command in ["status", "ls-files", "grep x a", "log", "branch --show-current"] {
        for folder in ["src", ".git", "inner", "away", "away/.."] {
            repository.assert_needs_person(&root.join(folder), &format!("git {command}"));
            repository.assert_needs_person(root, &format!("git -C {folder} {command}"));
        }
        for folder in [root.as_path(), Path::new("..")] {
            let input = json!({"command": format!("git -C {} {command}", folder.display())});
            assert_eq!(repository.judge_in(&root.join("src"), "Bash", input), Ok(()), "{command}");
        }
    }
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
            Err(GuardRefusalReason::UnlistedRead),
        ),
        (
            "bash",
            json!({"command": "git grep x", "workdir": "inner"}),
            Err(GuardRefusalReason::UnlistedRead),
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
            Err(GuardRefusalReason::Files),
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
        ("SendMessage", json!({}), Err(GuardRefusalReason::StartsTurn)),
        ("collaborationsend_message", json!({}), Err(GuardRefusalReason::StartsTurn)),
        ("Skill", json!({}), Err(GuardRefusalReason::StartsTurn)),
        ("Read", json!({"file_path": "missing"}), Err(GuardRefusalReason::UnlistedRead)),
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
        check_tool_call(&call, None, Some(&repository.root), None),
        Err(GuardRefusalReason::NeedsApproval)
    );
}

#[test]
fn an_unjudged_call_is_harmless_only_if_it_cannot_have_looked_into_a_private_file() {
    let repo = GuardRepoFixture::new();
    let is_harmless = |tool: &str, input: Value, response: &str| {
        let call = json!({"tool_use_id": "t", "tool_name": tool, "tool_input": input, "tool_response": response});
        let batch = json!({"tool_calls": [call]}).to_string().replace("SURROGATE", r"\ud800");
        crate::input::batch::parse(batch.as_bytes())[0].is_harmless(
            None,
            Some(&repo.root),
            Some(&repo.root),
        )
    };
    let refused = "<tool_use_error>No.</tool_use_error>";

    for tool in ["Edit", "NotebookEdit", "FutureTool"] {
        for path in ["a", "alias", "src/b c", "src", "missing.txt", "app/[id].tsx"] {
            assert!(is_harmless(tool, json!({"file_path": path}), refused), "{path}");
        }
        for path in [
            ".env",
            " .env",
            r".e\nv",
            "secret",
            "~/a",
            "away/x",
            "away/../a",
            "x/../.env",
            "inner/a",
            ".git/config",
        ] {
            assert!(!is_harmless(tool, json!({"file_path": path}), refused), "{path}");
        }
        assert!(!is_harmless(tool, json!({"file_path": "a", "files": [".env"]}), refused));
        assert!(!is_harmless(tool, json!({"file_path": "a", "old_string": "SURROGATE"}), refused));
        assert!(!is_harmless(tool, json!({"file_path": "a"}), "It ran."));
    }
    assert!(is_harmless("Read", json!({"file_path": "/missing.exe"}), refused));
    assert!(is_harmless("Read", json!({"file_path": "a"}), "It ran."));
    assert!(!is_harmless("Read", json!({"file_path": ".env"}), "It ran."));
}
