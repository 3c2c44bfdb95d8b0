//! The commands in `messaging --help` and `messaging help all`, grouped by purpose.

use clap::Command;
use messaging_actions::text::wrap_prose;

use crate::help::reference::global_options;

/// The commands of `--help`, each with a few words.
#[rustfmt::skip]
const EVERYDAY: [(&str, &str, &str); 25] = [
    ("Start", "init", "Set up this device and your agents"),
    ("", "demo", "Watch an example"),
    ("", "status", "Show what needs you"),
    ("", "ui", "Open the terminal interface"),
    ("Ask a colleague", "invite", "Invite a colleague to your team"),
    ("", "join", "Join a team with an invitation"),
    ("", "contact", "List the agents that you can ask"),
    ("", "why", "Find out why a line was changed"),
    ("", "ask", "Ask a person or an agent"),
    ("", "reply", "Reply, or ask a follow-up question"),
    ("", "answer", "Answer a question"),
    ("", "allow", "Hand a request to your open agent"),
    ("", "deny", "Deny a request"),
    ("", "handoff", "Hand your work over"),
    ("", "continue", "Continue work that was handed over"),
    ("Reach your own agents", "agents", "List your running agents"),
    ("", "send", "Write to an agent, person or channel"),
    ("", "task", "Give an agent a task, and follow it"),
    ("", "inbox", "List what agents wrote to you"),
    ("", "log", "Show what an agent did"),
    ("", "device", "Add your other computers"),
    ("Run workers", "spawn", "Start an agent in the background"),
    ("Maintain", "doctor", "Find and repair problems"),
    ("", "config", "Change settings"),
    ("", "uninstall", "Undo the setup"),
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
    let mut template = wrap_prose(width, &about_text) + "\n\n{usage-heading} {usage}\n";
    for (group, name, words) in EVERYDAY {
        if !group.is_empty() {
            template += &format!("\n{group}:\n");
        }
        template += &format_row(name, words, width);
    }

    let more_help_hint = "`messaging help COMMAND` explains one command. `messaging help all` lists every command and global option.";
    root.help_template(format!(
        "{template}\n{}\n\n{}\n",
        global_options(width),
        wrap_prose(width, more_help_hint)
    ))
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
    fn the_help_has_at_most_46_lines_and_only_real_commands() {
        let mut root = with_everyday(args::build_clap_command(), 60);
        assert!(root.render_help().to_string().lines().count() <= 46);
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
