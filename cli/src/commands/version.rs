//! `messaging version`.
//! Spec: §11

use messaging_core::version::Version as Protocol;
use messaging_ipc::hello::{PROTOCOL, release};
use serde_json::json;

use crate::terminal::render::CliOutput;

/// Print the version and the supported protocols
///
/// The command line works with a daemon of any version that has the same `ipc` protocol.
///
/// Examples:
///   messaging version
///   messaging version --json
///
/// See also: messaging status, messaging daemon restart
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct VersionArgs {}

impl VersionArgs {
    pub(crate) fn run(self) -> CliOutput {
        let value = json!({"version": release(), "protocol": Protocol::TEXT, "ipc": PROTOCOL});
        CliOutput::new(
            value,
            format!("messaging {} (protocol {}, ipc {PROTOCOL})\n", release(), Protocol::TEXT),
        )
    }
}
