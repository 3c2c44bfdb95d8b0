//! The command line where the process table cannot be read: `/proc` is hidden in a mount namespace.
//! Spec: §8.2 "Two sockets"

use std::io::Write as _;
use std::process::Command;

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;

use crate::run::{clean, messaging, ran};
use crate::terminal::{calls, typed};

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
    for act in [&["identity", "rotate-enc"][..], &["inbox"], &["identity", "migrate", "--to=file"]]
    {
        for (yes, as_person) in [(false, false), (true, false), (false, true), (true, true)] {
            let mut command = command(act);
            command.args(yes.then_some("--yes"));
            command.envs(as_person.then_some(("MESSAGING_AS_PERSON", "1")));
            let (screen, status) = typed(command, "", "");
            let refused = screen.contains("process table cannot be read") && status == Some(5);
            assert_eq!(refused, !(yes && as_person), "{act:?}: {screen}");
        }
    }
    assert_eq!((calls(&daemon, "identity.rotateEnc"), calls(&daemon, "session.register")), (1, 1));

    let home = messaging_client::testing::private_home();
    let doctor = ran(&mut without_proc(home.path(), &["doctor"]));
    assert!(doctor.stdout.contains("warn  ancestry: ancestry_unreadable: "), "{doctor:?}");
    assert!(!crate::run::on(home.path(), &["doctor"]).stdout.contains("ancestry"));
}
