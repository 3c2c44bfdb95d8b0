//! Finds the name that a mistyped name probably means.
//! Spec: §11

mod commands;

use crate::error::CliError;

pub(crate) use commands::suggest_command;

/// Returns the first name that is one typo away from `typed`.
pub(crate) fn closest_match<'a>(
    typed: &str,
    names: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    names.into_iter().find(|name| is_one_typo(typed, name))
}

pub(crate) fn visible_subcommands(parent: &clap::Command) -> impl Iterator<Item = &str> {
    parent.get_subcommands().filter(|command| !command.is_hide_set()).map(clap::Command::get_name)
}

/// Finds the command that `help` or `man` should describe.
pub(crate) fn find_subcommand<'a>(
    parent: &'a clap::Command,
    name: &str,
) -> Result<&'a clap::Command, CliError> {
    parent.find_subcommand(name).ok_or_else(|| {
        let remedy =
            suggest_command(parent, name).unwrap_or_else(|| "run `messaging help all`.".to_owned());
        CliError::usage(quote_if_name("there is no command", name), remedy)
    })
}

/// Appends `name` to `what`, unless it may be a misplaced ticket or message.
pub(crate) fn quote_if_name(what: &str, name: &str) -> String {
    if is_name(name) { format!("{what} `{name}`") } else { format!("{what} of that name") }
}

/// Whether a word may be repeated in an error.
pub(crate) fn is_name(word: &str) -> bool {
    (1..=32).contains(&word.len())
        && word
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_')
}

/// Whether two names differ by one added, missing or wrong character, or by two swapped neighbours.
pub(crate) fn is_one_typo(typed: &str, name: &str) -> bool {
    strsim::osa_distance(typed, name) == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_typo_is_corrected_and_two_are_not() {
        for typed in ["bbo", "obb", "bo", "ob", "bobb", "abob", "bab", "rob"] {
            assert_eq!(closest_match(typed, ["alice", "bob"]), Some("bob"), "{typed}");
        }
        for typed in ["bob", "b", "", "bobby", "rab", "eve"] {
            assert_eq!(closest_match(typed, ["alice", "bob"]), None, "{typed}");
        }
    }
}
