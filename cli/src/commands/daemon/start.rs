//! `messaging daemon start`.
//! Spec: §11

use std::time::Duration;

use serde_json::json;

use crate::computer::control::{self, DaemonStartOutcome};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Start the daemon in the background, unless it is already running
///
/// A running daemon of another version is reported, not replaced.
///
/// Examples:
///   messaging daemon start
///   messaging daemon start --home /srv/messaging --wait 30
///
/// See also: messaging daemon stop, messaging daemon logs
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonStartArgs {
    /// Wait this long for the daemon to start: seconds, or a duration such as 2m
    #[arg(long, value_name = "TIME", default_value_t = 10, value_parser = messaging_core::input::seconds(1, 600))]
    wait: u64,
}

/// The next step for a home that has not joined a realm.
const NEXT: &str = "Next: run `messaging init`; with an account at a key directory, run `messaging login <directory>`.";

impl DaemonStartArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let start_future = control::start(context, Duration::from_secs(self.wait));
        let start_result = context.with_progress("starting the daemon", start_future).await?;
        let is_new_home = !context.home()?.join("config.json").exists();
        let report = report_start(start_result);
        Ok(if is_new_home { report.with_note(NEXT) } else { report })
    }
}

pub(super) fn report_start(DaemonStartOutcome { pid, started }: DaemonStartOutcome) -> CliOutput {
    let status_label = if started { "started" } else { "already running" };
    CliOutput::new(
        json!({"pid": pid, "started": started}),
        format!("{status_label}, process {pid}\n"),
    )
}
