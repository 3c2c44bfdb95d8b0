//! `messaging daemon restart`.
//! Spec: §8.1

use std::time::Duration;

use crate::computer::config_file::check::check_file;
use crate::computer::control;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::terminal::render::CliOutput;

/// Stop the daemon if it is running, and start this version's daemon
///
/// Examples:
///   messaging daemon restart
///   messaging daemon restart --wait 30
///
/// See also: messaging daemon stop, messaging daemon start
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonRestartArgs {
    /// Wait this long for the daemon to start: seconds, or a duration such as 2m
    #[arg(long, value_name = "TIME", default_value_t = 10, value_parser = messaging_core::input::seconds(1, 600))]
    wait: u64,
}

impl DaemonRestartArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        // The daemon would not start again, so it is left running.
        check_file(&context.home()?.join("config.json"))
            .map_err(|fault| CliError { exit: CliExitCode::Failed, ..fault })?;
        control::stop(context).await?;
        let start_future = control::start(context, Duration::from_secs(self.wait));
        let start_result = context.with_progress("starting the daemon", start_future).await?;
        Ok(super::start::report_start(start_result))
    }
}
