//! The flags by which a host starts the daemon.
//!
//! Spec: §8.11 "Start", §8.1, §8.2

use std::path::PathBuf;

use clap::Args;
use messaging_core::ids::Label;

use super::Supervision;

/// Each of them means something to a host only, and `--deployment` needs the first three beside it.
#[derive(Debug, Args)]
#[command(next_help_heading = "Under a supervising host")]
pub(crate) struct HostFlags {
    /// Which kind of host runs this daemon; the host then grants what is the person's to do
    #[arg(
        long,
        value_name = "HOST",
        value_parser = ["jelly"],
        requires_all = ["home", "act_key", "label"],
        conflicts_with = "repair"
    )]
    deployment: Option<String>,
    /// The file of the host's public action key
    #[arg(long, value_name = "FILE", requires = "deployment")]
    act_key: Option<PathBuf>,
    /// This device's name
    #[arg(long, requires = "deployment", value_parser = label)]
    label: Option<Label>,
    /// This device's kind
    #[arg(long = "kind", requires = "deployment", value_parser = ["jelly-host"])]
    _kind: Option<String>,
    /// The folder of the sockets [default: run/ of the home]
    #[arg(long, value_name = "DIR", requires = "deployment")]
    run: Option<PathBuf>,
    /// The number of the group whose members may use both sockets
    #[arg(
        long,
        value_name = "GID",
        requires = "deployment",
        // The last number is no group: to the system it means "as it is".
        value_parser = clap::value_parser!(u32).range(..4_294_967_295)
    )]
    socket_group: Option<u32>,
    /// Let that group read snapshots too: each is the whole store in plain text
    #[arg(long, requires = "socket_group")]
    snapshot_group: bool,
}

impl HostFlags {
    /// What they say; none for a start that is no host's.
    pub(crate) fn supervision(&self) -> Option<Supervision> {
        self.deployment.as_ref()?;
        Some(Supervision {
            action_key: self.act_key.clone()?,
            label: self.label.clone()?,
            run: self.run.clone(),
            socket_group: self.socket_group,
            shares_snapshots: self.snapshot_group,
            realm: None,
        })
    }
}

fn label(name: &str) -> Result<Label, &'static str> {
    super::label(name).ok_or("a name with a letter or a digit in it")
}
