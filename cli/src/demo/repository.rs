//! The demo's git repository, and the scripts that stand in for Claude Code and Codex.
//! Spec: §11

use std::io;
use std::process::Command;

use messaging_runtime::files::IoResultExt as _;
use messaging_runtime::program;

use super::shell::DemoShell;

pub(super) const FILE: &str = "price.py";
const CODE: &str = "price = fetch_price(item)\n";

// The scripts use only the shell's own commands, because their `PATH` has no others.
const TESTS: &str = "\
if [ -f fee.txt ] && read -r fee <fee.txt && [ $fee -lt 0 ]; then echo 'FAIL: the fee is negative'; exit 1; fi
echo 'All tests pass.'
";

/// The start of both scripts. The worker `fee` makes a mistake in its first run, and then fixes it.
const WORK: &str = r#"#!/bin/sh
while read -r _; do :; done
worktree=${PWD##*/}
file=${worktree%-*}.txt
if [ -f "$file" ]; then run=later; else run=first; fi
case $file,$run in
tax.txt,first) echo 20 >"$file"; report='Added the tax.' ;;
fee.txt,first) echo -5 >"$file"; report='Added the fee.' ;;
fee.txt,later) echo 5 >"$file"; report='Fixed the sign.' ;;
*) echo 'A script wrote this.' >>"$file"; report='Added a line. (This is a scripted worker.)' ;;
esac
"#;

/// A script that stands in for a harness.
pub(super) struct HarnessScript {
    command: &'static str,
    /// The lines that print `$report` in the harness's format.
    report: &'static str,
}

pub(super) const CLAUDE: HarnessScript = HarnessScript {
    command: "claude",
    report: r#"echo '{"type":"result","subtype":"success","result":"'"$report"'"}'
"#,
};

pub(super) const CODEX: HarnessScript = HarnessScript {
    command: "codex",
    report: r#"echo '{"type":"thread.started","thread_id":"'"$worktree"'"}'
echo '{"type":"item.completed","item":{"id":"1","type":"agent_message","text":"'"$report"'"}}'
echo '{"type":"turn.completed"}'
"#,
};

/// The arguments with which git names the repository's check.
pub(super) const SET_CHECK: [&str; 3] = ["config", "messaging.check", "sh test.sh"];

const GIT_SETTINGS: &str = "[user]\nname = Alice\nemail = alice@example.com\n";

/// Creates the repository, its remote and the scripts.
///
/// Errors: why the demo can start no workers here.
pub(super) fn create(shell: &DemoShell<'_>, scripts: &[HarnessScript]) -> Result<(), String> {
    if cfg!(windows) {
        return Err("the demo's workers are Unix shell scripts".into());
    }
    if std::env::join_paths([shell.bin_dir()]).is_err() {
        return Err("the temporary folder's path has a colon".into());
    }
    write_files(shell, scripts)
        .with_path("write in", shell.home())
        .map_err(|error| error.to_string())?;

    commit_and_clone(shell).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => "git is not installed".to_owned(),
        _ => format!("git does not work ({error})"),
    })?;

    let scripts: Vec<_> =
        scripts.iter().map(|script| shell.bin_dir().join(script.command)).collect();
    let can_run = Command::new("/bin/chmod").arg("+x").args(&scripts).output().is_ok()
        && scripts.iter().all(|script| program::is_executable(script));
    if can_run { Ok(()) } else { Err("the temporary folder does not allow programs".into()) }
}

fn commit_and_clone(shell: &DemoShell<'_>) -> std::io::Result<()> {
    shell.link_programs()?;
    shell.run_git(&["init", "--initial-branch=main"])?;
    shell.run_git(&SET_CHECK)?;
    shell.run_git(&["add", "."])?;
    shell.run_git(&["commit", "--message=Add the tests"])?;

    let origin = shell.home().join("origin.git");
    shell.run_git(&["clone", "--bare", ".", "../origin.git"])?;
    shell.run_git(&["remote", "add", "--fetch", "origin", &origin.to_string_lossy()])
}

fn write_files(shell: &DemoShell<'_>, scripts: &[HarnessScript]) -> io::Result<()> {
    std::fs::write(shell.home().join(".gitconfig"), GIT_SETTINGS)?;
    std::fs::create_dir(shell.project_dir())?;
    std::fs::write(shell.project_dir().join("test.sh"), TESTS)?;

    std::fs::write(shell.project_dir().join(FILE), CODE)?;
    std::fs::create_dir(shell.bin_dir())?;
    for script in scripts {
        std::fs::write(shell.bin_dir().join(script.command), [WORK, script.report].concat())?;
    }
    Ok(())
}
