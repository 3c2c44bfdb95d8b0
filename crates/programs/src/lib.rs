//! A multi-call executable: the name it is invoked by selects one of five programs.
//! Spec: §8.10, §8.1
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A link or copy named `messaging`, `messagingd`, `messaging-relay`, `messaging-audit` or `messaging-mcp`
//! (case-insensitive, with or without `.exe`) runs that program. Under another name, the first
//! argument may select the program. Otherwise it runs the program it was built as. `messagingd cli
//! …` runs the command line.
#![forbid(unsafe_code)]

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;

use messaging_cli::SiblingProgramsFn;
use messaging_runtime::log::{JsonLogger, LogSeverity, diagnostics};
use messaging_runtime::{exit_with_parent, fatal, program};

/// One of the programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MultiCallProgram {
    /// `messaging`, the command line.
    CommandLine,
    /// `messagingd`, the daemon.
    Daemon,
    /// `messaging-relay`, the relay.
    Relay,
    /// `messaging-mcp`, the MCP server.
    Mcp,
    /// `messaging-audit`, the auditor of a key directory.
    Audit,
}

impl MultiCallProgram {
    /// Returns the program with this name, if any.
    fn from_name(name: &OsStr) -> Option<Self> {
        let name = Path::new(name).file_name()?.to_str()?.to_ascii_lowercase();
        match name.strip_suffix(".exe").unwrap_or(&name) {
            "messaging" => Some(Self::CommandLine),
            "messagingd" => Some(Self::Daemon),
            "messaging-relay" => Some(Self::Relay),
            "messaging-mcp" => Some(Self::Mcp),
            "messaging-audit" => Some(Self::Audit),
            _ => None,
        }
    }
}

/// Runs the program that the arguments name, or `built_as` if they name none. `args` begins with
/// the program's name.
///
/// No entry point is generic, because each caller would compile the whole program again.
pub fn main(built_as: MultiCallProgram, args: Vec<OsString>) -> ExitCode {
    program::run(args, |args| dispatch(built_as, args))
}

fn dispatch(built_as: MultiCallProgram, args: Vec<OsString>) -> ExitCode {
    if let Some(status) = messaging_cli::run_if_keeper(&args) {
        return status;
    }
    let (program, args) = select_program(built_as, args);
    match program {
        MultiCallProgram::CommandLine
            if args.get(1).is_some_and(|word| word == messaging_tunnel::CHILD_ARGUMENT) =>
        {
            messaging_tunnel::run_child()
        }
        MultiCallProgram::CommandLine => {
            let log =
                JsonLogger::stderr(diagnostics::requested_level().unwrap_or(LogSeverity::Error));
            log.install();
            fatal::exit_on_panic(log, "cli.fatal");
            messaging_cli::main(args, SIBLINGS)
        }
        MultiCallProgram::Daemon => {
            exit_with_parent::parent_if_asked();
            messaging_daemon::run_as_program(args)
        }
        MultiCallProgram::Relay => {
            exit_with_parent::parent_if_asked();
            messaging_relay::main(args)
        }
        MultiCallProgram::Mcp => messaging_mcp::main(args),
        MultiCallProgram::Audit => messaging_audit::main(args),
    }
}

/// Returns the selected program and its arguments.
fn select_program(
    built_as: MultiCallProgram,
    mut args: Vec<OsString>,
) -> (MultiCallProgram, Vec<OsString>) {
    let program_by_name = args.first().and_then(|name| MultiCallProgram::from_name(name));
    let first_argument = args.get(1).cloned();
    match (program_by_name, first_argument) {
        (Some(MultiCallProgram::Daemon), Some(word)) if word == "cli" => {
            args.remove(1);
            (MultiCallProgram::CommandLine, args)
        }
        (Some(program), _) => (program, args),
        (None, Some(word)) if MultiCallProgram::from_name(&word).is_some() => {
            args.remove(0);
            select_program(built_as, args)
        }
        (None, Some(word)) if built_as == MultiCallProgram::Daemon && word == "cli" => {
            args.remove(1);
            (MultiCallProgram::CommandLine, args)
        }
        (None, _) => (built_as, args),
    }
}

/// The command lines of the other programs, for the manual pages.
const SIBLINGS: SiblingProgramsFn = || {
    vec![
        ("8", messaging_daemon::command()),
        ("8", messaging_relay::command()),
        ("1", messaging_mcp::command()),
    ]
};

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(built_as: MultiCallProgram, line: &str, program: MultiCallProgram, rest: &str) {
        let args = line.split(' ').map(OsString::from).collect();
        let (chosen, args) = select_program(built_as, args);
        let args: Vec<String> = args.iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
        assert_eq!((chosen, args.join(" ").as_str()), (program, rest), "{line}");
    }

    #[test]
    fn executable_name_selects_the_program() {
        use MultiCallProgram::*;
        for built_as in [CommandLine, Daemon] {
            check(built_as, "messaging status", CommandLine, "messaging status");
            check(
                built_as,
                "/usr/bin/messaging daemon start",
                CommandLine,
                "/usr/bin/messaging daemon start",
            );
            check(built_as, "MESSAGING.EXE status", CommandLine, "MESSAGING.EXE status");
            check(built_as, "/x/messagingd --home /h", Daemon, "/x/messagingd --home /h");
            check(built_as, "messagingd cli status", CommandLine, "messagingd status");
            check(built_as, "messaging-relay --version", Relay, "messaging-relay --version");
            check(built_as, "messaging-mcp", Mcp, "messaging-mcp");
            check(built_as, "messaging-audit verify x", Audit, "messaging-audit verify x");
        }
    }

    #[test]
    fn first_argument_selects_the_program_under_an_unknown_name() {
        use MultiCallProgram::*;
        check(Daemon, "msg messaging-relay --db x", Relay, "messaging-relay --db x");
        check(Daemon, "msg messagingd cli status", CommandLine, "messagingd status");
        check(Daemon, "msg cli status", CommandLine, "msg status");
        check(CommandLine, "msg status", CommandLine, "msg status");
        check(Daemon, "msg --home /h", Daemon, "msg --home /h");
        check(Daemon, "", Daemon, "");
        check(CommandLine, "messaging cli", CommandLine, "messaging cli");
    }
}
