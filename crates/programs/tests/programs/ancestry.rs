//! The command line where the process table cannot be read: `/proc` is hidden in a mount namespace.
//! Spec: §8.2 "Two sockets"

use std::io::Write as _;
use std::process::Command;

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;

use crate::run::{clean, messaging, ran};
use crate::terminal::typed;

/// Runs `messaging` with an empty `/proc`.
fn without_proc(home: &std::path::Path, args: &[&str]) -> Command {
    let mut command = clean("unshare".as_ref());
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.args(["--mount", "sh", "-c", "mount -t tmpfs none /proc && exec \"$@\"", "sh"]);
    command.arg(messaging()).arg("--home").arg(home).args(args);
    command
}

#[test]
fn without_a_process_table_a_terminal_does_not_make_a_person() {
    let daemon = FakeDaemon::start(|_, _| Step::Refuse(Refusal::code(Code::NotFound)));
    let command = |args: &[&str]| without_proc(daemon.home(), args);
    if !command(&["--version"]).output().is_ok_and(|output| output.status.success()) {
        let _ = writeln!(std::io::stderr(), "skipped: this user may not create a mount namespace");
        return;
    }
    let migrate = ["identity", "migrate", "--to=file", "--yes"];
    let mut unproven = command(&migrate);
    unproven.env_remove("MESSAGING_AS_PERSON");
    let mut agents = command(&migrate);
    agents.env("CODEX_THREAD_ID", "1");
    for (screen, status) in [typed(unproven, "[y/N]", "\n"), typed(agents, "", "")] {
        assert!(screen.contains("Only the person can") && status == Some(5), "{screen}");
    }
    assert!(!typed(command(&migrate), "", "").0.contains("Only the person can"));

    let home = messaging_client::testing::private_home();
    let doctor = ran(&mut without_proc(home.path(), &["doctor"]));
    assert!(doctor.stdout.contains("warn  ancestry: ancestry_unreadable: "), "{doctor:?}");
    assert!(!crate::run::on(home.path(), &["doctor"]).stdout.contains("ancestry"));
}
