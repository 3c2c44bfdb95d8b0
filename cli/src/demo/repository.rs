//! The demo's git repository, and the scripts that stand in for Claude Code and Codex.
//! Spec: §11

use std::io;
use std::process::Command;

use messaging_runtime::program;

use super::shell::DemoShell;

// The scripts use only the shell's own commands, because their `PATH` has no others.
const TESTS: &str = "\
if [ -f fee.txt ] && read -r fee <fee.txt && [ $fee -lt 0 ]; then echo 'FAIL: the fee is negative'; exit 1; fi
echo 'All tests pass.'
";

const CLAUDE: &str = r#"#!/bin/sh
while read -r _; do :; done
echo 20 >tax.txt
echo '{"type":"result","subtype":"success","result":"Added the tax."}'
"#;

/// Its first run makes a mistake, and its second fixes that.
const CODEX: &str = r#"#!/bin/sh
while read -r _; do :; done
if [ -f fee.txt ]; then fee=5 report='Fixed the sign.'; else fee=-5 report='Added the fee.'; fi
echo "$fee" >fee.txt
echo '{"type":"thread.started","thread_id":"demo"}'
echo '{"type":"item.completed","item":{"id":"1","type":"agent_message","text":"'"$report"'"}}'
echo '{"type":"turn.completed"}'
"#;

const SCRIPTS: [(&str, &str); 2] = [("claude", CLAUDE), ("codex", CODEX)];

const GIT_SETTINGS: &str = "[user]\nname = Alice\nemail = alice@example.com\n";

/// Creates the repository and the scripts.
///
/// Errors: why the demo can start no workers here.
pub(super) fn create(shell: &DemoShell<'_>) -> Result<(), &'static str> {
    if cfg!(windows) {
        return Err("the demo's workers are Unix shell scripts");
    }
    if std::env::join_paths([shell.programs()]).is_err() {
        return Err("the temporary folder's path has a colon");
    }
    write_files(shell).map_err(|_| "the temporary folder cannot be written")?;

    let is_created = shell.link_programs()
        && shell.git(&["init", "--initial-branch=main"])
        && shell.git(&["config", "messaging.check", "sh test.sh"])
        && shell.git(&["add", "."])
        && shell.git(&["commit", "--message=Add the tests"]);
    if !is_created {
        return Err("git is not installed, or does not work");
    }

    let scripts = SCRIPTS.map(|(name, _)| shell.programs().join(name));
    let can_run = Command::new("/bin/chmod").arg("+x").args(&scripts).output().is_ok()
        && scripts.iter().all(|script| program::is_executable(script));
    if can_run { Ok(()) } else { Err("the temporary folder does not allow programs") }
}

fn write_files(shell: &DemoShell<'_>) -> io::Result<()> {
    std::fs::write(shell.home().join(".gitconfig"), GIT_SETTINGS)?;
    std::fs::create_dir(shell.project())?;
    std::fs::write(shell.project().join("test.sh"), TESTS)?;

    std::fs::create_dir(shell.programs())?;
    SCRIPTS
        .iter()
        .try_for_each(|(name, script)| std::fs::write(shell.programs().join(name), script))
}
