//! What the program is told.

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use messaging_core::ids::{HostedPerson, MachineId, RelayUrl};
use messaging_core::input;

/// Follows a key directory and keeps what shows that it lied.
///
/// A directory signs a tree head for every epoch, and each head commits to all that it ever said. This program keeps every
/// head, checks that each continues the last, and compares what two people were shown. Whoever finds a lie has a file that
/// anybody can check offline.
///
/// Exit status: 0 nothing speaks against the directory (of `verify`: the evidence proves a lie); 1 it could not be done,
/// the two files have no time in common, or the evidence shows nothing; 2 bad arguments; 3 the directory lied, and the
/// evidence proves it; 4 something was served that does not fit, on the word of who made the evidence.
#[derive(Debug, Parser)]
#[command(name = "messaging-audit", version, max_term_width = 100)]
pub(super) struct Args {
    /// One JSON object a line, for scripts
    #[arg(long, global = true)]
    pub(super) json: bool,
    #[command(subcommand)]
    pub(super) command: Command,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Looks at a directory again and again, until it lies or you stop it
    Follow(Follow),
    /// Holds what two auditors saw against each other
    Compare {
        /// Your file
        ours: PathBuf,
        /// The other auditor's file
        theirs: PathBuf,
        /// Where evidence is written
        #[arg(long, value_name = "FILE", default_value = "evidence.json")]
        evidence: PathBuf,
    },
    /// Checks a piece of evidence, offline
    Verify {
        /// The file
        evidence: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Follow {
    /// The relay's URL, as your client has it: wss://relay.example/v1/connect
    #[arg(value_parser = relay)]
    pub(super) url: RelayUrl,
    /// Where everything that was seen is kept; made when it is missing
    #[arg(long, value_name = "FILE", default_value = "audit.jsonl")]
    pub(super) file: PathBuf,
    /// The key that your client pins; without it, the first look takes the directory's word
    #[arg(long, value_parser = key, allow_hyphen_values = true)]
    pub(super) key: Option<MachineId>,
    /// A person whose entry is read whenever the map changes (`p_…`); repeatable
    #[arg(long = "person", value_name = "PERSON", value_parser = person)]
    pub(super) persons: Vec<HostedPerson>,
    /// Time between two checks: seconds, or a duration such as 5m
    #[arg(long, value_name = "TIME", default_value_t = 60, value_parser = messaging_core::input::seconds(5, 86_400))]
    pub(super) every: u64,
    /// Looks once and ends
    #[arg(long)]
    pub(super) once: bool,
    /// Where evidence is written
    #[arg(long, value_name = "FILE", default_value = "evidence.json")]
    pub(super) evidence: PathBuf,
}

/// A relay's URL, or its origin.
fn relay(text: &str) -> Result<RelayUrl, String> {
    input::relay_url(text).map_err(|expected| format!("give {expected}"))
}

fn key(text: &str) -> Result<MachineId, &'static str> {
    MachineId::parse(input::value(text)).map_err(|_| "give the 43 characters of a key")
}

fn person(text: &str) -> Result<HostedPerson, &'static str> {
    HostedPerson::parse(&input::address(text))
        .map_err(|_| "give an id of 28 characters that starts with p_")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn the_arguments_are_well_formed() {
        Args::command().debug_assert();
        let read = |words: &str| Args::try_parse_from(words.split(' '));
        assert!(read("messaging-audit follow wss://relay.example --once --json").is_ok());
        assert!(read("messaging-audit follow ws://relay.example").is_err());
        assert!(read("messaging-audit follow wss://relay.example --person alice").is_err());
        assert!(read("messaging-audit follow wss://relay.example --every 1").is_err());
        assert!(read("messaging-audit compare a b").is_ok());
        assert!(read("messaging-audit verify").is_err());
        // One key of 64 begins like an option.
        let key = format!("-{}", "A".repeat(42));
        assert!(read(&format!("messaging-audit follow wss://r/v1/connect --key {key}")).is_ok());
    }

    #[test]
    fn the_origin_of_a_relay_is_enough() {
        let whole = "wss://relay.example/v1/connect";
        assert_eq!(relay("wss://relay.example").unwrap().as_str(), whole);
    }
}
