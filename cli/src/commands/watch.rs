//! `messaging watch`.
//! Spec: §11

use messaging_actions::feed::OverviewFeed;
use messaging_actions::watch::{OverviewChange, OverviewWatcher};
use messaging_runtime::clock::wall;

use crate::computer::control;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, LocalTimeFormatter, timestamp};

/// Print each change that `messaging ui` shows as one line, for scripts and status bars
///
/// Prints the current state first, and then changes to requests, agents, tasks, conversations, alarms and the
/// connection. No line contains message text. Keeps running while the daemon restarts.
///
/// Examples:
///   messaging watch
///   messaging watch --json
///
/// See also: messaging ui, messaging notices watch
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WatchArgs {}

impl WatchArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        control::restart_if_older(context).await?;
        let mut feed = OverviewFeed::new(context.home()?, context.socket_location()?);
        let mut watcher = OverviewWatcher::default();
        let time_formatter = LocalTimeFormatter::local();
        let mut overview = Some(feed.read().await?);
        loop {
            let now = wall();
            for OverviewChange { mut json, text } in watcher.changes_since_last(overview.as_ref()) {
                json["at"] = now.0.into();
                let kind = json["type"].as_str().unwrap_or_default();
                let line = if context.screen.tty {
                    format!("{}  {kind:12}  {text}\n", time_formatter.format_hour_minute(now))
                } else {
                    format!("{}\t{kind}\t{text}\n", timestamp(now))
                };
                if context.print_event(&json, &line).is_err() {
                    return Ok(CliOutput::already_printed());
                }
            }
            feed.wait_for_change().await;
            overview = match feed.read().await.map_err(CliError::from) {
                Err(fault) if fault.is_daemon_unavailable() => None,
                read => Some(read?),
            };
        }
    }
}
