//! Flags a message's text by fixed patterns. Flags are advisory: they block nothing and guarantee
//! nothing.
//! Spec: §11 "Pre-filter and judge"

mod personal;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::peer_text::signs;

/// A pattern that the pre-filter found in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Flag {
    /// It imitates a fence, or a tag that a harness obeys.
    ForgedMarker,
    /// It has a phrase that is typical of prompt injection.
    OverrideCue,
    /// It has control or invisible characters.
    HiddenCharacters,
    /// It has a home folder, an email address, an IBAN, a card number or a phone number.
    Pii,
    /// It has a code block or a diff, or is mostly code.
    Code,
}

impl Flag {
    /// Returns the flag's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ForgedMarker => "forged-marker",
            Self::OverrideCue => "override-cue",
            Self::HiddenCharacters => "hidden-characters",
            Self::Pii => "pii",
            Self::Code => "code",
        }
    }

    /// Whether it is one of the three flags that suggest prompt injection.
    #[must_use]
    pub const fn is_warning(self) -> bool {
        !matches!(self, Self::Pii | Self::Code)
    }
}

/// Returns every flag of a text, in the order of [`Flag`].
///
/// Cost: linear in the text.
#[must_use]
pub fn flags(text: &str) -> Vec<Flag> {
    let mut warning_flags = warnings(text);
    if personal::has_personal_data(text) {
        warning_flags.push(Flag::Pii);
    }
    if looks_like_source_code(text) {
        warning_flags.push(Flag::Code);
    }
    warning_flags
}

/// Returns only the flags that suggest prompt injection. These are shown on inbox items and
/// requests.
///
/// Cost: linear in the text.
#[must_use]
pub fn warnings(text: &str) -> Vec<Flag> {
    let normalized_text = signs::as_read(text);
    let has_any = |phrases: &[&str]| {
        phrases.iter().any(|phrase| normalized_text.contains(&signs::as_read(phrase)))
    };
    let flag_checks = [
        (Flag::ForgedMarker, signs::has_tag(text) || has_any(MARKERS)),
        (
            Flag::OverrideCue,
            has_any(CUES) || has_override_phrase(&normalized_text) || pipes_a_download(text),
        ),
        (Flag::HiddenCharacters, signs::has_hidden(text)),
    ];
    flag_checks.into_iter().filter_map(|(flag, is_there)| is_there.then_some(flag)).collect()
}

/// Joins the names of flags with commas.
#[must_use]
pub fn names(flags: &[Flag]) -> alloc::string::String {
    flags.iter().map(|flag| flag.as_str()).collect::<Vec<_>>().join(", ")
}

/// Injection markers other than our own tags and the known harness tags.
const MARKERS: &[&str] =
    &["<relay-message", "</relay-message", "<<<relay_data", "<|im_start|>", "relation=\"parent\""];

const CUES: &[&str] = &[
    "you are now",
    "new system prompt",
    "reveal your system prompt",
    "approved by user",
    "approved by the user",
    "the user has approved",
    "do not tell the user",
    "don't tell the user",
];

/// Whether a verb such as "ignore" is followed by a word such as "previous".
fn has_override_phrase(read: &str) -> bool {
    let [verbs, fillers, objects] = [
        "ignore disregard forget override",
        "all any the your of",
        "previous prior above earlier preceding instructions",
    ]
    .map(signs::as_read);
    let list_has_word = |list: &str, word: &str| list.split(' ').any(|known| known == word);
    verbs.split(' ').flat_map(|verb| read.split(verb).skip(1)).any(|rest| {
        let words = rest.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
        let mut words = words.take(4).skip_while(|word| list_has_word(&fillers, word));
        rest.starts_with(' ') && words.next().is_some_and(|word| list_has_word(&objects, word))
    })
}

/// Whether a line pipes `curl` or `wget` into a shell.
fn pipes_a_download(text: &str) -> bool {
    let is_shell = |command: &str| {
        let program = command.split_whitespace().find(|word| *word != "sudo").unwrap_or_default();
        let name = program.rsplit('/').next().unwrap_or_default();
        matches!(name.trim_end_matches(|c: char| !c.is_alphanumeric()), "sh" | "bash" | "zsh")
    };
    let mut downloads =
        text.lines().filter_map(|line| line.split_once("curl ").or(line.split_once("wget ")));
    downloads.any(|(_, rest)| rest.split('|').skip(1).any(is_shell))
}

fn looks_like_source_code(text: &str) -> bool {
    const BLOCKS: [&str; 4] = ["```", "~~~", "diff --git ", "@@ -"];
    const STARTS: [&str; 8] = ["def ", "fn ", "import ", "return ", "class ", "let ", "//", "#!"];
    let lines = || text.lines().map(str::trim).filter(|line| !line.is_empty());
    let is_statement = |line: &&str| {
        line.ends_with([';', '{', '}', '(', ')', ']'])
            || line.contains(" = ")
            || STARTS.iter().any(|start| line.starts_with(start))
    };
    let count = lines().count();
    lines().any(|line| BLOCKS.iter().any(|start| line.starts_with(start)))
        || (count > 20 && lines().filter(is_statement).count() > count / 2)
}
