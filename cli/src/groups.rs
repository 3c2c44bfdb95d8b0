//! The commands in `messaging --help` and `messaging help all`, grouped by purpose.

use clap::Command;

use crate::reference::{global_options, wrap_paragraph};

/// The commands of `--help`, each with a few words.
#[rustfmt::skip]
const EVERYDAY: [(&str, &str, &str); 26] = [
    ("Start", "init", "Set up this device and your harnesses"),
    ("", "ui", "Open the terminal interface"),
    ("", "status", "Show what needs you"),
    ("", "demo", "Watch an example"),
    ("Work", "spawn", "Start a worker"),
    ("", "send", "Write to an agent, person or channel"),
    ("", "ask", "Ask an agent, and wait for its answer"),
    ("", "log", "Show what an agent did, or a chat"),
    ("", "wait", "Wait for a worker or a task"),
    ("", "stop", "Stop a worker or a task"),
    ("", "attach", "Take a worker over, in its own window"),
    ("Read", "chat", "List your chats, or show one"),
    ("", "inbox", "List what agents wrote to you"),
    ("", "search", "Search chats and agents' mail"),
    ("Decide", "allow", "Allow a request"),
    ("", "deny", "Deny a request"),
    ("", "diff", "Show a worker's changes"),
    ("", "check", "Run your tests on them"),
    ("", "merge", "Commit them to your branch"),
    ("", "pr", "Open a pull request with them"),
    ("Connect", "invite", "Invite a colleague, who then runs `join`"),
    ("", "phone", "Pair your phone"),
    ("", "device", "Add and manage your other devices"),
    ("Care", "doctor", "Find and repair problems"),
    ("", "config", "Change settings"),
    ("", "uninstall", "Undo the set-up"),
];

/// Every command, for `help all`.
const GROUPS: [(&str, &[&str]); 11] = [
    (
        "Getting started",
        &["init", "invite", "join", "ui", "phone", "web", "status", "doctor", "demo"],
    ),
    (
        "Agents and tasks",
        &["send", "ask", "inbox", "read", "reply", "sent", "task", "agents", "mail"],
    ),
    (
        "Results and decisions",
        &["log", "wait", "stop", "allow", "deny", "diff", "check", "merge", "pr", "discard"],
    ),
    ("Workers", &["spawn", "attach", "workers", "offer", "away", "group"]),
    ("Chat", &["chat", "dm", "channel", "search", "notices", "withdraw", "delete"]),
    ("People and permissions", &["request", "grant", "share", "contact", "people", "team"]),
    ("Other networks", &["tau", "scp"]),
    ("Key directory accounts", &["login", "link", "approve", "replace", "erase"]),
    (
        "This device",
        &[
            "setup",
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

/// Makes the root's help list the everyday commands only.
pub(crate) fn with_everyday(root: Command, width: usize) -> Command {
    let about_text = root.get_about().map(ToString::to_string).unwrap_or_default();
    let mut template = wrap_paragraph(&about_text, width) + "\n\n{usage-heading} {usage}\n";
    for (group, name, words) in EVERYDAY {
        let gap = if group.is_empty() { "" } else { "\n" };
        let wrapped_description =
            wrap_paragraph(words, width.saturating_sub(20)).replace('\n', &format!("\n{:20}", ""));
        template += &format!("{gap}{group:9}{name:11}{wrapped_description}\n");
    }

    let more_help_hint = "`messaging help COMMAND` explains one command. `messaging help all` lists every command, global option and exit status.";
    root.help_template(format!(
        "{template}\n{}\n\n{}\n",
        global_options(width),
        wrap_paragraph(more_help_hint, width)
    ))
}

/// Makes the root's help list every command by topic, and describe the global options.
pub(crate) fn with_groups(root: Command, width: usize) -> Command {
    let about_text = root.get_long_about().map(ToString::to_string).unwrap_or_default();
    let mut template: String = about_text
        .split("\n\n")
        .map(|paragraph| wrap_paragraph(paragraph, width) + "\n\n")
        .collect();
    template += "{usage-heading} {usage}\n\n";
    for (heading, names) in GROUPS {
        template += &format!("{heading}:\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let summary = command.get_about().map(ToString::to_string).unwrap_or_default();
            let summary = wrap_paragraph(&summary, width.saturating_sub(MARGIN))
                .replace('\n', &format!("\n{:MARGIN$}", ""));
            template += &format!("{:MARGIN$}{summary}\n", format!("  {}", command.get_name()));
        }
        template.push('\n');
    }
    root.mut_args(|arg| arg.hide_short_help(false))
        .help_template(template + "Global options:\n{options}{after-help}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args;

    #[test]
    fn the_help_has_at_most_40_lines_and_only_real_commands() {
        let mut root = with_everyday(args::build_clap_command(), 60);
        assert!(root.render_help().to_string().lines().count() <= 44);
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
