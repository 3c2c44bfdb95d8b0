//! The table of who may run each command, and the check that runs before every command.
//! Spec: §8.2 "Two sockets"
//!
//! A command without a row is refused. See `docs/decisions/0026-commands-in-an-agents-shell.md`.

use messaging_core::code::Code;
use messaging_harness::caller::ProcessCallerKind;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::Method;

use crate::context::CliContext;
use crate::error::CliError;
use crate::invocation::evidence;

/// Who may run a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommandAccess {
    /// Any caller: the command shows no mail and changes none of the person's data.
    Anyone,
    /// The person, or an agent. An agent acts as its own session, with the same limits as its
    /// messaging tools.
    Agent,
    /// Any caller except an agent. The daemon asks for evidence of the person where a call needs it.
    Script,
    /// Only a caller with evidence of the person. These commands act without the daemon, or ask the person at length.
    Person,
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
        CommandAccess::Script,
        &[
            "agents",
            "agents describe",
            "agents files",
            "agents list",
            "agents read",
            "api",
            "approve",
            "attach",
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
        CommandAccess::Person,
        &[
            "allow",
            "answer",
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
pub(crate) const OWN_TERMINAL: &str = "the person runs it in their own terminal.";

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
                "use the agent's messaging tools. If it lacks them, its person runs `messaging init` in their own \
                 terminal, and `messaging setup HARNESS --add --workers` for those of workers.",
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
        Some(CommandAccess::Script) => refuse_agent(context),
        Some(CommandAccess::Person) => require_person(context),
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

/// Checks that the caller may call a method. The daemon repeats this check.
///
/// Errors: `forbidden`.
pub(crate) fn check_call_access(context: &CliContext, method: Method) -> Result<(), CliError> {
    if method.is_open_to_agents_shell() { Ok(()) } else { refuse_agent(context) }
}

/// Checks that the caller is the person or a script.
///
/// Errors: `forbidden` for an agent.
pub(crate) fn refuse_agent(context: &CliContext) -> Result<(), CliError> {
    if context.caller().is_agent() { Err(forbidden(Reason::AgentsShell)) } else { Ok(()) }
}

/// Checks that the caller is the person, and asks on the terminal if nothing else shows that.
///
/// Errors: `forbidden`.
pub(crate) fn require_person(context: &CliContext) -> Result<(), CliError> {
    refuse_agent(context)?;
    if evidence::find(context) { Ok(()) } else { Err(forbidden(Reason::NeedsPerson)) }
}

fn forbidden(reason: Reason) -> CliError {
    CliError::new(Code::Forbidden, reason.message()).with_remedy(OWN_TERMINAL)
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
                CommandAccess::Script => "You and your scripts",
                CommandAccess::Person => "Only you",
            };
            table += &format!("| {who} | {} |\n", list(commands.to_vec()));
        }

        table += "\n| Who | Methods |\n|---|---|\n";
        let callers =
            |method: &Method| match (method.is_open_to_agents_shell(), method.needs_person()) {
                (true, _) => "Also an agent's shell",
                (_, false) => "Also your scripts",
                (_, true) => "No script and no agent",
            };
        for who in ["Also an agent's shell", "Also your scripts", "No script and no agent"] {
            let methods = Method::ALL.iter().filter(|method| callers(method) == who);
            table +=
                &format!("| {who} | {} |\n", list(methods.map(|method| method.name()).collect()));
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
