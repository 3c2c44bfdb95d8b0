//! `messaging status`.
//! Spec: §11

mod brief;

use std::time::Duration;

use messaging_harness::table::Harness;

use crate::computer::harness_setup::programs::is_hook_program_intact;
use crate::computer::health::harnesses::{find_not_set_up, has_broken_hook_program};
use crate::computer::status_report::StatusCommandData;
use crate::computer::status_report::other_teams::TeamsStatus;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::account::staging;
use crate::teams;
use crate::terminal::render::CliOutput;
use crate::terminal::screen::OutputSettings;

/// Show what needs you, your workers, and the health of this device
///
/// Each item that needs you comes first, with the command that answers it. With --verbose, and in a pipe, the details of
/// this device, its team and its relay take the place of the workers. If you are in several teams, it also lists what needs you
/// in the others.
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

        let connected = context.connect().await;
        // One team's stopped daemon must not hide what needs the person in the others.
        if let Err(fault) = &connected
            && let Some(other) = first_running(context).await
        {
            let output = Box::pin(self.run(&other)).await?;
            return Ok(CliOutput { exit: fault.exit, ..output });
        }
        let mut link = connected?;
        if !self.watch {
            // Starting that program takes a fifth of this command's time, so it runs while the daemon answers.
            let is_intact = tokio::task::spawn_blocking(is_hook_program_intact);
            let own_context = context.clone();
            let not_set_up = tokio::task::spawn_blocking(move || find_not_set_up(&own_context));
            let scp_servers =
                context.home().map(|home| messaging_scp::servers(&home)).unwrap_or_default();
            let mut overview = StatusCommandData::fetch_when_settled(context, &link).await?;
            if overview.status.identity.is_some() {
                overview.not_set_up = not_set_up.await.unwrap_or_default();
            }
            if !is_intact.await.unwrap_or(true) && has_broken_hook_program(context, Harness::EVERY)
            {
                let text = "their program is missing or damaged, so your agents get no mail; \
                            run `messaging doctor`";
                overview.server_problems.push(("Hooks", text.to_owned()));
            }
            staging::note_staged_sign_in(context).await;
            let teams = TeamsStatus::fetch(context).await;
            return Ok(StatusCommandData { scp: scp_servers, teams, ..overview }
                .build_report(&context.screen, is_brief));
        }
        loop {
            let overview = match StatusCommandData::with_needs(context, &link).await {
                Ok(overview) => {
                    StatusCommandData { teams: TeamsStatus::fetch(context).await, ..overview }
                }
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

async fn first_running(context: &CliContext) -> Option<CliContext> {
    for (_, other) in teams::others(context) {
        if other.connect().await.is_ok() {
            return Some(other);
        }
    }
    None
}
