//! Command-line arguments.

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use messaging_core::ids::{HostedPerson, MachineId, RelayUrl};
use messaging_core::input;

/// Audit a key directory and save evidence of misbehavior
///
/// A directory signs a tree head for every epoch, and each head commits to the directory's whole history. This program
/// stores every head, checks that each extends the previous one, and compares what two auditors were shown. Misbehavior
/// is saved as an evidence file that anyone can verify offline.
///
/// Exit status: 0 no misbehavior found (for `verify`: the evidence proves misbehavior); 1 the command failed, the two
/// files cover no common period, or the evidence is invalid; 2 usage error; 3 the directory misbehaved, and the
/// evidence proves it; 4 the directory served inconsistent data, but only according to the author of the evidence.
#[derive(Debug, Parser)]
#[command(name = "messaging-audit", version, max_term_width = 100)]
pub(super) struct AuditArgs {
    /// Print one JSON object per line
    #[arg(long, global = true)]
    pub(super) json: bool,
    #[command(subcommand)]
    pub(super) command: AuditCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum AuditCommand {
    /// Check a directory repeatedly, until it misbehaves or you stop the program
    Follow(AuditFollowArgs),
    /// Compare the records of two auditors
    Compare {
        /// Your audit file
        ours: PathBuf,
        /// The other auditor's file
        theirs: PathBuf,
        /// Write evidence to this file
        #[arg(long, value_name = "FILE", default_value = "evidence.json")]
        evidence: PathBuf,
    },
    /// Acknowledge unaudited epochs that you have looked into, which ends their alert
    Acknowledge {
        /// First epoch, as `follow` reported it
        first: u64,
        /// Last epoch
        last: u64,
        /// Use the gaps of this audit file
        #[arg(long, value_name = "FILE", default_value = "audit.jsonl")]
        file: PathBuf,
    },
    /// Verify an evidence file offline
    Verify {
        /// Evidence file
        evidence: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct AuditFollowArgs {
    /// Relay URL, as your client uses it: wss://relay.example/v1/connect
    #[arg(value_parser = parse_relay_url)]
    pub(super) url: RelayUrl,
    /// Record everything in this audit file, creating it if needed
    #[arg(long, value_name = "FILE", default_value = "audit.jsonl")]
    pub(super) file: PathBuf,
    /// Expect the directory key that your client pins [default: trust the key on first use]
    #[arg(long, value_parser = parse_key, allow_hyphen_values = true)]
    pub(super) key: Option<MachineId>,
    /// Read this person's entry (`p_…`) whenever the map changes; repeatable
    #[arg(long = "person", value_name = "PERSON", value_parser = parse_person)]
    pub(super) persons: Vec<HostedPerson>,
    /// Audit every person with this private key file, creating it if needed; the relay must list the key in --auditors
    #[arg(long, value_name = "FILE")]
    pub(super) auditor_key: Option<PathBuf>,

    /// Write Prometheus metrics to this file, for the node exporter's textfile collector
    #[arg(long, value_name = "FILE")]
    pub(super) metrics_file: Option<PathBuf>,

    /// Wait this long between checks: seconds, or a duration such as 5m
    #[arg(long, value_name = "TIME", default_value_t = 60, value_parser = messaging_core::input::seconds(5, 86_400))]
    pub(super) every: u64,
    /// Leave the post-quantum key exchange out of TLS, for a network that drops large handshakes
    #[arg(long)]
    pub(super) classical_tls: bool,
    /// Check once and exit
    #[arg(long)]
    pub(super) once: bool,
    /// Write evidence to this file
    #[arg(long, value_name = "FILE", default_value = "evidence.json")]
    pub(super) evidence: PathBuf,
}

/// A relay's URL, or its origin.
fn parse_relay_url(text: &str) -> Result<RelayUrl, String> {
    input::relay_url(text).map_err(|expected| format!("give {expected}"))
}

fn parse_key(text: &str) -> Result<MachineId, &'static str> {
    MachineId::parse(input::value(text)).map_err(|_| "give the 43 characters of a key")
}

fn parse_person(text: &str) -> Result<HostedPerson, &'static str> {
    HostedPerson::parse(&input::address(text))
        .map_err(|_| "give an id of 28 characters that starts with p_")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn the_arguments_are_well_formed() {
        AuditArgs::command().debug_assert();
        let read = |words: &str| AuditArgs::try_parse_from(words.split(' '));
        assert!(read("messaging-audit follow wss://relay.example --once --json").is_ok());
        assert!(read("messaging-audit follow ws://relay.example").is_err());
        assert!(read("messaging-audit follow wss://relay.example --person alice").is_err());
        assert!(read("messaging-audit follow wss://relay.example --every 1").is_err());
        assert!(read("messaging-audit compare a b").is_ok());
        assert!(read("messaging-audit verify").is_err());
        // One key in 64 starts with a hyphen, like an option.
        let key = format!("-{}", "A".repeat(42));
        assert!(read(&format!("messaging-audit follow wss://r/v1/connect --key {key}")).is_ok());
    }

    #[test]
    fn the_origin_of_a_relay_is_enough() {
        let whole = "wss://relay.example/v1/connect";
        assert_eq!(parse_relay_url("wss://relay.example").unwrap().as_str(), whole);
    }
}
