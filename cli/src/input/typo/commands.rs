//! Finds the commands that an unknown word probably means.
//! Spec: §11

use clap::Command;

use super::{is_one_typo, visible_subcommands};
use crate::help::groups::is_everyday;

/// Words that people try, with the command that does what they want.
const SYNONYMS: [(&str, &str); 11] = [
    ("cancel", "withdraw"),
    ("decline", "deny"),
    ("history", "log"),
    ("logout", "device remove"),
    ("members", "team list"),
    ("members", "people search"),
    ("questions", "answer"),
    ("reject", "deny"),
    ("revoke", "grant clear"),
    ("unsend", "withdraw"),
    ("who", "contact"),
];
const MAX_SUGGESTIONS: usize = 3;
const MIN_PREFIX_LEN: usize = 3;

/// Suggests commands below `parent` for a word that is none of its own, as in "did you mean `team leave`?".
///
/// A command is suggested only if the word is its name, its start or one typo away, because a distant word could lead to `erase`.
pub(crate) fn suggest_command(parent: &Command, typed: &str) -> Option<String> {
    let typed = typed.to_ascii_lowercase();
    let is_exact = |name: &str| name == typed;
    let is_typo = |name: &str| is_one_typo(&typed, name);
    let is_begun = |name: &str| typed.len() >= MIN_PREFIX_LEN && name.starts_with(&typed);

    let synonyms =
        SYNONYMS.iter().filter(|(word, _)| is_exact(word) && parent.get_name() == "messaging");
    let synonyms = synonyms.map(|(_, command)| (*command).to_owned());
    let rounds = [
        synonyms.chain(children(parent, is_exact)).chain(grandchildren(parent, is_exact)).collect(),
        children(parent, is_typo),
        children(parent, is_begun),
        grandchildren(parent, is_typo),
    ];

    let found = rounds.into_iter().find(|commands| !commands.is_empty())?;
    let quoted: Vec<_> =
        found.iter().take(MAX_SUGGESTIONS).map(|name| format!("`{name}`")).collect();
    Some(format!("did you mean {}?", quoted.join(" or ")))
}

/// Lists the subcommands whose name or alias fits.
fn children(parent: &Command, fits: impl Fn(&str) -> bool) -> Vec<String> {
    let commands = visible_subcommands(parent).filter_map(|name| parent.find_subcommand(name));
    commands
        .filter(|command| fits(command.get_name()) || command.get_all_aliases().any(&fits))
        .map(|command| command.get_name().to_owned())
        .collect()
}

/// Lists the subcommands' own subcommands that fit, those of the everyday commands first.
fn grandchildren(parent: &Command, fits: impl Fn(&str) -> bool) -> Vec<String> {
    let mut groups: Vec<_> = parent.get_subcommands().collect();
    groups.sort_by_key(|group| !is_everyday(group.get_name()));

    let mut found = Vec::new();
    for group in groups {
        found.extend(
            children(group, &fits).iter().map(|name| format!("{} {name}", group.get_name())),
        );
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::build_clap_command;

    #[test]
    fn each_subcommand_is_found_without_its_group() {
        let root = build_clap_command();
        let words = root.get_subcommands().flat_map(visible_subcommands);
        for word in words.filter(|word| root.find_subcommand(word).is_none()) {
            let suggestion = suggest_command(&root, word).unwrap();
            assert!(suggestion.contains(&format!(" {word}`")), "{word}: {suggestion}");
        }
    }

    #[test]
    fn no_word_of_the_readme_leads_to_a_distant_command() {
        let root = build_clap_command();
        let words = include_str!("../../../../README.md").split(|c: char| !c.is_ascii_lowercase());
        let mut suggested = 0;
        for word in words.filter(|word| SYNONYMS.iter().all(|(synonym, _)| synonym != word)) {
            let suggestion = suggest_command(&root, word).unwrap_or_default();
            for command in suggestion.split('`').skip(1).step_by(2) {
                let found = command.split(' ').try_fold(&root, Command::find_subcommand).unwrap();
                let mut names = found.get_all_aliases().chain([found.get_name()]);
                let is_near = |name: &str| name.starts_with(word) || is_one_typo(word, name);
                assert!(names.any(is_near), "{word}: {suggestion}");
                suggested += 1;
            }
        }
        assert!(suggested > 0);
    }

    #[test]
    fn each_synonym_names_a_command_and_is_none_itself() {
        let root = build_clap_command();
        for (word, command) in SYNONYMS {
            assert!(root.find_subcommand(word).is_none(), "{word}");
            assert!(
                command.split(' ').try_fold(&root, Command::find_subcommand).is_some(),
                "{command}"
            );
        }
    }
}
