//! `messaging daemon stop`.
//! Spec: §8.1

use serde_json::json;

use crate::computer::control::{self, DaemonStopOutcome};
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::account::staging::stop_staged_daemon;
use crate::terminal::render::CliOutput;

/// Stop the daemon and wait for it to exit
///
/// Queued messages stay on disk and are sent after the next start. No other program is ever signalled, even if the lock
/// file contains its process id.
///
/// Examples:
///   messaging daemon stop
///   messaging daemon stop --timeout 60
///
/// See also: messaging daemon start, messaging daemon restart
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonStopArgs {}

impl DaemonStopArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        stop_staged_daemon(context).await?;

        Ok(match control::stop(context).await? {
            DaemonStopOutcome::NotRunning => {
                CliOutput::new(json!({"stopped": false}), "not running\n")
            }
            DaemonStopOutcome::Ended(pid) => CliOutput::new(
                json!({"stopped": true, "pid": pid}),
                format!("stopped, process {pid}\n"),
            ),
        })
    }
}
