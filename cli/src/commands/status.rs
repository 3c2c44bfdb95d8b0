//! `messaging status`.
//! Spec: §11

mod brief;

use std::time::Duration;

use crate::computer::status_report::StatusCommandData;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::account::staging;
use crate::terminal::render::CliOutput;
use crate::terminal::screen::OutputSettings;

/// Show what needs you, your workers, and the health of this device
///
/// Each item that needs you comes first, with the command that answers it. With --verbose, and in a pipe, the details of
/// this device, its team and its relay take the place of the workers.
///
/// Examples:
///   messaging status
///   messaging status --verbose
///   messaging status --watch
///
/// See also: messaging doctor, messaging daemon status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct StatusArgs {
    /// Refresh the status every two seconds
    #[arg(long)]
    watch: bool,
}

const PERIOD: Duration = Duration::from_secs(2);

impl StatusArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let is_brief = context.screen.tty && !context.globals.verbose;
        // Here the flag asks for details, which a list of the daemon's calls would bury.
        let mut context = context.clone();
        context.globals.verbose &= !context.screen.tty;
        let context = &context;

        let mut link = context.connect().await?;
        if !self.watch {
            let scp_servers =
                context.home().map(|home| messaging_scp::servers(&home)).unwrap_or_default();
            let overview = StatusCommandData::fetch_when_settled(context, &link).await?;
            staging::note_staged_sign_in(context).await;
            return Ok(StatusCommandData { scp: scp_servers, ..overview }
                .build_report(&context.screen, is_brief));
        }
        loop {
            let overview = match StatusCommandData::with_needs(context, &link).await {
                Ok(overview) => overview,
                Err(fault) if fault.is_daemon_unavailable() => {
                    link = context.connect_again().await?;
                    continue;
                }
                Err(fault) => return Err(fault),
            };
            let now = messaging_runtime::clock::wall();
            let report =
                overview.build_report(&OutputSettings { now, ..context.screen.clone() }, is_brief);
            let clear_screen_sequence = if context.screen.tty { "\u{1b}[H\u{1b}[2J" } else { "" };
            if context
                .print_event(&report.json, &format!("{clear_screen_sequence}{}\n", report.text))
                .is_err()
            {
                return Ok(CliOutput::already_printed());
            }
            tokio::time::sleep(PERIOD).await;
        }
    }
}
