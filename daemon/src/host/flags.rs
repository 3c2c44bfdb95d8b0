//! The flags by which a host starts the daemon.
//!
//! Spec: §8.11 "Start", §8.1, §8.2

use std::path::PathBuf;

use clap::Args;
use messaging_core::ids::Label;

use super::SupervisingHostConfig;

/// Each of them means something to a host only, and `--deployment` needs the first three beside it.
#[derive(Debug, Args)]
#[command(next_help_heading = "Under a supervising host")]
pub(crate) struct HostFlags {
    /// Run under this kind of supervising host, which then allows actions for the person
    #[arg(
        long,
        value_name = "HOST",
        value_parser = ["jelly"],
        requires_all = ["home", "act_key", "label"],
        conflicts_with = "repair"
    )]
    deployment: Option<String>,
    /// Read the host's public action key from this file
    #[arg(long, value_name = "FILE", requires = "deployment")]
    act_key: Option<PathBuf>,
    /// Set this device's label
    #[arg(long, requires = "deployment", value_parser = parse_label)]
    label: Option<Label>,
    /// Set the kind of device
    #[arg(long = "kind", requires = "deployment", value_parser = ["jelly-host"])]
    _kind: Option<String>,
    /// Put the sockets in this folder [default: <home>/run]
    #[arg(long, value_name = "DIR", requires = "deployment")]
    run: Option<PathBuf>,
    /// Let members of this numeric group id use both sockets
    #[arg(
        long,
        value_name = "GID",
        requires = "deployment",
        // The last number is no group: to the system it means "as it is".
        value_parser = clap::value_parser!(u32).range(..4_294_967_295)
    )]
    socket_group: Option<u32>,
    /// Let that group read snapshots too; a snapshot is the whole database, unencrypted
    #[arg(long, requires = "socket_group")]
    snapshot_group: bool,
}

impl HostFlags {
    /// Returns the host's settings, or `None` without `--deployment`.
    pub(crate) fn host_config(&self) -> Option<SupervisingHostConfig> {
        self.deployment.as_ref()?;
        Some(SupervisingHostConfig {
            action_key: self.act_key.clone()?,
            label: self.label.clone()?,
            run: self.run.clone(),
            socket_group: self.socket_group,
            shares_snapshots: self.snapshot_group,
            realm: None,
        })
    }
}

fn parse_label(name: &str) -> Result<Label, &'static str> {
    super::label_from_name(name).ok_or("a name with at least one letter or digit")
}
