//! The commands in `messaging --help` and `messaging help all`, grouped by purpose.

use clap::Command;
use messaging_actions::text::wrap_prose;

/// The commands of `--help`, each with a few words.
#[rustfmt::skip]
const EVERYDAY: [(&str, &str, &str); 15] = [
    ("Start", "init", "Set up this device and your agents"),
    ("", "demo", "Watch an example"),
    ("", "status", "Show what needs you, and what to type next"),
    ("", "doctor", "Find and repair problems"),
    ("Reach agents and people", "agents", "List your running agents"),
    ("", "ask", "Ask an agent or a person, and wait for the answer"),
    ("", "send", "Write to an agent, person or channel"),
    ("", "device", "Add your other computers"),
    ("Work with colleagues", "invite", "Invite a colleague to your team"),
    ("", "join", "Join a team with an invitation"),
    ("", "allow", "Decide on a request, or on what your agent wants to send"),
    ("", "handoff", "Hand your conversation and your changes over"),
    ("", "continue", "Continue work that was handed over"),
    ("", "why", "Find out why a line was changed"),
    ("", "answer", "Answer a colleague's question"),
];

/// Every command, for `help all`.
const GROUPS: [(&str, &[&str]); 11] = [
    (
        "Getting started",
        &["init", "invite", "join", "ui", "phone", "web", "status", "doctor", "demo"],
    ),
    (
        "Agents and tasks",
        &[
            "send", "why", "ask", "answer", "handoff", "continue", "inbox", "read", "reply",
            "sent", "task", "agents", "mail",
        ],
    ),
    (
        "Results and decisions",
        &["log", "wait", "stop", "allow", "deny", "diff", "check", "merge", "pr", "discard"],
    ),
    ("Workers", &["spawn", "attach", "workers", "offer", "away", "group"]),
    ("Chat", &["chat", "dm", "channel", "search", "notices", "withdraw", "delete"]),
    (
        "People and permissions",
        &["request", "grant", "share", "contact", "people", "team", "teams"],
    ),
    ("Other networks", &["tau", "scp"]),
    ("Key directory accounts", &["login", "link", "approve", "replace", "erase"]),
    (
        "This device",
        &[
            "setup",
            "keep-history",
            "config",
            "daemon",
            "device",
            "identity",
            "mailbox",
            "snapshot",
            "export",
            "uninstall",
        ],
    ),
    ("For programs", &["watch", "api", "hook"]),
    ("Help", &["help", "man", "completions", "version"]),
];
/// The column at which a command's summary begins.
const MARGIN: usize = 15;

pub(crate) fn is_everyday(command: &str) -> bool {
    EVERYDAY.iter().any(|(_, name, _)| *name == command)
}

/// Makes the root's help list the everyday commands only.
pub(crate) fn with_everyday(root: Command, width: usize) -> Command {
    let about_text = root.get_about().map(ToString::to_string).unwrap_or_default();
    let mut template = wrap_prose(width, &about_text) + "\n{usage-heading} {usage}\n\n";
    for (group, name, words) in EVERYDAY {
        if !group.is_empty() {
            template += &format!("{group}:\n");
        }
        template += &format_row(name, words, width);
    }

    let hint = "`messaging help COMMAND` explains one. `messaging help all` lists the others.";
    root.help_template(format!("{template}\n{}\n", wrap_prose(width, hint)))
}

/// Makes the root's help list every command by topic, and describe the global options.
pub(crate) fn with_groups(root: Command, width: usize) -> Command {
    let about_text = root.get_long_about().map(ToString::to_string).unwrap_or_default();
    let mut template: String =
        about_text.split("\n\n").map(|paragraph| wrap_prose(width, paragraph) + "\n\n").collect();
    template += "{usage-heading} {usage}\n\n";
    for (heading, names) in GROUPS {
        template += &format!("{heading}:\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let summary = command.get_about().map(ToString::to_string).unwrap_or_default();
            template += &format_row(command.get_name(), &summary, width);
        }
        template.push('\n');
    }
    root.mut_args(|arg| arg.hide_short_help(false))
        .help_template(template + "Global options:\n{options}{after-help}")
}

fn format_row(name: &str, summary: &str, width: usize) -> String {
    let summary = wrap_prose(width.saturating_sub(MARGIN), summary)
        .replace('\n', &format!("\n{:MARGIN$}", ""));
    format!("{:MARGIN$}{summary}\n", format!("  {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args;

    #[test]
    fn the_help_fits_above_a_prompt_and_has_the_commands_of_the_readme() {
        let mut root = with_everyday(args::build_clap_command(), 80);
        assert!(root.render_help().to_string().lines().count() <= 23);

        let readme = include_str!("../../../README.md").lines();
        for line in readme.filter_map(|line| line.strip_prefix("    messaging ")) {
            assert!(line.split(' ').next().is_some_and(is_everyday), "{line}");
        }
        for (_, name, _) in EVERYDAY {
            assert!(root.find_subcommand(name).is_some(), "{name}");
        }
    }

    #[test]
    fn every_command_is_in_one_group() {
        let root = args::build_clap_command();
        let shown = root.get_subcommands().filter(|command| !command.is_hide_set());
        let mut names: Vec<&str> = shown.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, names);
    }
}
