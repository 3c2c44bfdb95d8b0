//! The commands in `messaging --help`, grouped by purpose.

use clap::Command;

use crate::reference::wrapped;

/// The everyday groups come first.
const GROUPS: [(&str, &[&str]); 10] = [
    ("Getting started", &["init", "ui", "phone", "web", "status", "doctor", "demo"]),
    (
        "Agents and tasks",
        &["send", "ask", "inbox", "read", "reply", "sent", "task", "agents", "mail"],
    ),
    ("Workers", &["spawn", "workers", "offer", "away", "group"]),
    ("Chat", &["chat", "dm", "channel", "search", "notices"]),
    ("People and permissions", &["request", "grant", "contact", "people", "team"]),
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

/// Replaces the flat list of commands in the root's help.
pub(crate) fn with_groups(root: Command, width: usize) -> Command {
    let about = root.get_long_about().map(ToString::to_string).unwrap_or_default();
    let mut template: String =
        about.split("\n\n").map(|paragraph| wrapped(paragraph, width) + "\n\n").collect();
    template += "{usage-heading} {usage}\n\n";
    for (heading, names) in GROUPS {
        template += &format!("{heading}:\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let summary = command.get_about().map(ToString::to_string).unwrap_or_default();
            let summary = wrapped(&summary, width.saturating_sub(MARGIN))
                .replace('\n', &format!("\n{:MARGIN$}", ""));
            template += &format!("{:MARGIN$}{summary}\n", format!("  {}", command.get_name()));
        }
        template.push('\n');
    }
    root.help_template(template + "Global options:\n{options}{after-help}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let root = crate::program::command();
        let shown = root.get_subcommands().filter(|command| !command.is_hide_set());
        let mut names: Vec<&str> = shown.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| *names).copied().collect();
        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, names);
    }
}
