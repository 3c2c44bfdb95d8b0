//! The table of who may run each command, and the check that runs before every command.
//! Spec: §8.2 "Two sockets"
//!
//! A command without a row is refused. See `docs/decisions/0026-commands-in-an-agents-shell.md`.

use messaging_core::code::Code;
use messaging_harness::caller::ProcessCallerKind;
use messaging_ipc::error::AGENTS_SHELL;
use messaging_ipc::methods::Method;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;

/// Who may run a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommandAccess {
    /// Any caller: the command shows no mail and changes none of the person's data.
    Anyone,
    /// The person, or an agent. An agent acts as its own session, with the same limits as its
    /// messaging tools.
    Agent,
    /// Any caller except an agent. [`check_call_access`] also checks each call to the daemon.
    Person,
    /// Only a caller that is detected as the person, or that explicitly claims to be. These
    /// commands act without the daemon, so it cannot check them.
    Confirmed,
}

const TABLE: &[(CommandAccess, &[&str])] = &[
    (
        CommandAccess::Anyone,
        &[
            "completions",
            "config path",
            "daemon start",
            "daemon status",
            "demo",
            "doctor",
            "help",
            "hook",
            "man",
            "offer serve",
            "share answer",
            "share draft",
            "share files",
            "version",
            "web serve",
        ],
    ),
    (
        CommandAccess::Agent,
        &[
            "agents note",
            "agents peek",
            "ask",
            "check",
            "contact",
            "contact list",
            "contact request",
            "diff",
            "discard",
            "group",
            "group add",
            "group list",
            "group remove",
            "handoff",
            "identity show",
            "inbox",
            "log",
            "merge",
            "pr",
            "read",
            "reply",
            "send",
            "sent",
            "spawn",
            "stop",
            "task cancel",
            "task list",
            "task reply",
            "task send",
            "task show",
            "task wait",
            "wait",
            "whoami",
            "why",
            "workers",
            "workers allow",
            "workers clean",
            "workers diff",
            "workers list",
            "workers logs",
            "workers merge",
            "workers show",
            "workers stop",
            "workers wait",
        ],
    ),
    (
        CommandAccess::Person,
        &[
            "agents",
            "agents describe",
            "agents files",
            "agents list",
            "agents read",
            "allow",
            "api",
            "approve",
            "away",
            "channel create",
            "channel invite",
            "channel leave",
            "channel list",
            "channel remove",
            "channel rename",
            "channel repair",
            "channel show",
            "chat",
            "config check",
            "config get",
            "contact card",
            "daemon install",
            "daemon logs",
            "daemon repair",
            "daemon restart",
            "daemon stop",
            "daemon uninstall",
            "delete",
            "deny",
            "device add",
            "device approver add",
            "device approver list",
            "device approver remove",
            "device bind",
            "device confirm",
            "device history add",
            "device history list",
            "device history remove",
            "device list",
            "device remove",
            "device status",
            "dm",
            "erase",
            "export",
            "grant block",
            "grant clear",
            "grant discoverable",
            "grant list",
            "grant mute",
            "grant review",
            "grant set",
            "grant trust",
            "grant unblock",
            "grant untrust",
            "identity rotate-enc",
            "link",
            "login",
            "login cancel",
            "login status",
            "mail search",
            "mailbox list",
            "mailbox remove",
            "notices",
            "notices ack",
            "notices list",
            "notices watch",
            "offer list",
            "people search",
            "people show",
            "replace",
            "request accept",
            "request always",
            "request block",
            "request decline",
            "request list",
            "request once",
            "request show",
            "scp serve",
            "scp status",
            "search",
            "setup",
            "share list",
            "snapshot",
            "status",
            "tau contacts",
            "tau hub",
            "tau log",
            "tau spine",
            "tau status",
            "team add",
            "team cancel",
            "team card",
            "team claim",
            "team create",
            "team host",
            "team invite",
            "team join",
            "team list",
            "team pair",
            "team prepare",
            "team rekey",
            "team remove",
            "team revoke",
            "team role",
            "teams",
            "watch",
            "web list",
            "web pair",
            "web remove",
            "workers scope",
            "withdraw",
        ],
    ),
    (
        CommandAccess::Confirmed,
        &[
            "answer",
            "attach",
            "config set",
            "config unset",
            "continue",
            "identity migrate",
            "init",
            "invite",
            "join",
            "keep-history",
            "offer add",
            "offer remove",
            "phone",
            "share",
            "share remove",
            "tau accept",
            "tau add",
            "tau allow",
            "tau auto-reply",
            "tau block",
            "tau expose",
            "tau init",
            "tau remove",
            "tau send",
            "tau set",
            "team finish-move",
            "team leave",
            "team relay",
            "teams adopt",
            "teams assign",
            "teams remove",
            "teams rename",
            "ui",
            "uninstall",
            "web start",
            "web stop",
        ],
    ),
];

/// The next step for a person who was mistaken for an agent or could not be identified.
pub(crate) const OWN_TERMINAL: &str = "run it in your own terminal.";

fn command_access(command: &str) -> Option<CommandAccess> {
    TABLE.iter().find(|(_, commands)| commands.contains(&command)).map(|(access, _)| *access)
}

/// Checks that the caller may run a command. `command` is its full name, such as `task send`.
///
/// Errors: `forbidden`.
pub(crate) fn check_access(context: &CliContext, command: &str) -> Result<(), CliError> {
    match command_access(command) {
        Some(CommandAccess::Anyone) => Ok(()),
        Some(CommandAccess::Agent) if matches!(context.caller(), ProcessCallerKind::SomeAgent) => {
            let cause = "this shell belongs to an agent, but its session cannot be found in \
                         messaging's folder";
            Err(CliError::new(Code::Forbidden, cause).with_remedy(
                "use the agent's messaging tools; `messaging setup HARNESS --add --workers` adds \
                 those for workers.",
            ))
        }
        Some(CommandAccess::Agent) if matches!(context.caller(), ProcessCallerKind::Agent(record) if record.has_scp_rules) => {
            Err(CliError::new(
                Code::Forbidden,
                "this agent has SCP rules, which this command would bypass",
            )
            .with_remedy("use your SCP tools."))
        }
        Some(CommandAccess::Agent) => Ok(()),
        Some(CommandAccess::Person) if !context.caller().is_agent() => Ok(()),
        Some(CommandAccess::Person | CommandAccess::Confirmed) => require_person(context),
        None => {
            Err(CliError::new(Code::Forbidden, "this command has no rule that says who may run it"))
        }
    }
}

/// Whether a command runs as an agent's session, so that a model reads what it prints. The person's
/// own scripts cut rows apart, so those stay plain.
pub(crate) fn acts_as_agent(context: &CliContext, command: &str) -> bool {
    let prints_rows =
        ["contact", "contact list", "group", "group list", "inbox", "sent", "task list"]
            .contains(&command);
    command_access(command) == Some(CommandAccess::Agent)
        && context.caller().is_agent()
        && !(prints_rows && context.caller().is_persons_command())
}

/// Checks that the caller may call a method. The daemon repeats this check for agents, but it
/// cannot distinguish the person from an unidentified caller.
///
/// Errors: `forbidden`.
pub(crate) fn check_call_access(context: &CliContext, method: Method) -> Result<(), CliError> {
    let is_forbidden = !method.is_open_to_agents_shell() && context.caller().is_agent();
    if is_forbidden || method.is_persons_act() { require_person(context) } else { Ok(()) }
}

/// Checks that the caller is the person.
///
/// Errors: `forbidden` for an agent. An unidentified caller needs `--yes` and
/// `MESSAGING_AS_PERSON=1`. If the process table is readable and only the parent process is hidden,
/// having a terminal is enough.
pub(crate) fn require_person(context: &CliContext) -> Result<(), CliError> {
    match context.caller() {
        ProcessCallerKind::Person => Ok(()),
        ProcessCallerKind::Unseen | ProcessCallerKind::Unknown
            if context.globals.yes && context.environment.as_person =>
        {
            Ok(())
        }
        ProcessCallerKind::Unseen if prompt::can_ask() => Ok(()),
        ProcessCallerKind::Unseen => Err(CliError::new(
            Code::Forbidden,
            "cannot tell whether an agent ran this command: the parent process is hidden, and \
             there is no terminal",
        )
        .with_remedy("run it in your own terminal, or with --yes and MESSAGING_AS_PERSON=1.")),
        ProcessCallerKind::Unknown => Err(CliError::new(
            Code::Forbidden,
            "the process table cannot be read, so this shell may belong to an agent",
        )
        .with_remedy("if you are the person, run it with --yes and MESSAGING_AS_PERSON=1.")),
        _ => Err(CliError::new(Code::Forbidden, AGENTS_SHELL).with_remedy(OWN_TERMINAL)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args;

    /// Lists the full names of all runnable commands, such as `task send`.
    fn runnable(command: &clap::Command, path: &str) -> Vec<String> {
        let below = command.get_subcommands().flat_map(|subcommand| {
            runnable(subcommand, format!("{path} {}", subcommand.get_name()).trim())
        });
        let runs = !path.is_empty() && !command.is_subcommand_required_set();
        below.chain(runs.then(|| path.to_owned())).collect()
    }

    #[test]
    fn every_command_has_exactly_one_row() {
        let mut commands = runnable(&args::build_clap_command(), "");
        let mut rows: Vec<&str> = TABLE.iter().flat_map(|(_, names)| *names).copied().collect();
        commands.sort();
        rows.sort_unstable();
        assert_eq!(commands, rows);
    }

    #[test]
    fn manual_contains_the_current_access_table() {
        let list = |names: Vec<&str>| {
            names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
        };

        let mut table = "| Who | Commands |\n|---|---|\n".to_owned();
        for (access, commands) in TABLE {
            let who = match access {
                CommandAccess::Anyone => "Anybody",
                CommandAccess::Agent => "You, and an agent as itself",
                CommandAccess::Person => "You and your scripts",
                CommandAccess::Confirmed => {
                    "You; a script without parents needs `MESSAGING_AS_PERSON=1` and `--yes`"
                }
            };
            table += &format!("| {who} | {} |\n", list(commands.to_vec()));
        }

        table += "\n| From an agent's shell | Methods |\n|---|---|\n";
        for (word, is_open) in [("Allowed", true), ("Refused", false)] {
            let methods =
                Method::ALL.iter().filter(|method| method.is_open_to_agents_shell() == is_open);
            table +=
                &format!("| {word} | {} |\n", list(methods.map(|method| method.name()).collect()));
        }

        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/access.md");
        let page = std::fs::read_to_string(path).unwrap();
        let (text, written) = page.split_at(page.find("| Who | Commands |").unwrap());
        if std::env::var_os("UPDATE_DOCS").is_some() {
            return std::fs::write(path, format!("{text}{table}")).unwrap();
        }
        assert_eq!(written, table, "run `cargo xtask gen --all`");
    }
}
