//! `messaging task wait`.
//! Spec: §11

use std::time::Duration;

use clap_complete::ArgValueCompleter;
use jiff::Timestamp;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_ipc::methods::task::OneTask;
use messaging_ipc::shapes::TaskRecord;
use tokio::time::{Instant, timeout};

use super::show;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::input::item::MailboxItemRef;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::{CliOutput, task};

/// Wait until a task ends or needs your input, then show it
///
/// Exits with status 0 if the task was completed, and 1 if it failed, was rejected or was canceled. The status is 8 if the
/// task needs input, or --timeout passes first. A task also needs input when its agent ends a turn without reporting a
/// result; you then see the agent's last text, if it is your own. The wait outlasts a restart of the daemon.
///
/// Examples:
///   messaging task wait
///   messaging task wait 3C4D --timeout 10m
///
/// See also: messaging task send, messaging task reply, messaging task cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TaskWaitArgs {
    /// Task id, or its last four or more characters [default: the task that you sent last]
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::tasks))]
    id: Option<MailboxItemRef>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

/// The maximum interval between two polls of the task.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl TaskWaitArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mailbox = CliMailbox::of(context, Some(&self.mailbox))?;
        let link = context.connect().await?;
        let mailbox_key = mailbox.open(&link).await?;
        let id = match self.id {
            Some(id) => id.resolve_task_id(&link, &mailbox_key).await?,
            None => crate::input::item::last_sent_task(&link, &mailbox_key).await?,
        };
        let mut fetched_task = show::subscribe_and_fetch(&link, &mailbox, id).await?;
        let names = link.fetch_display_names(&fetched_task).await;
        let deadline =
            context.globals.timeout.map(|seconds| Instant::now() + Duration::from_secs(seconds));
        let wait_future = context.with_progress(
            "waiting for the task",
            wait_for_end_or_input(context, &mailbox, id, &mut fetched_task),
        );
        let is_settled = match deadline {
            Some(deadline) => {
                tokio::time::timeout_at(deadline, wait_future).await.ok().transpose()?.is_some()
            }
            None => wait_future.await.map(|()| true)?,
        };
        let report = task::report_task(&context.screen, &names, &fetched_task);
        let unfinished_report = |report, next: String| {
            CliOutput { exit: CliExitCode::WaitEnded, ..report }.with_note(next)
        };
        Ok(match fetched_task.task.status.state {
            _ if !is_settled => unfinished_report(
                report,
                format!("Next: run `messaging task wait {id}` to keep waiting."),
            ),
            TaskState::Completed
                if context.screen.tty && !fetched_task.task.artifacts.is_empty() =>
            {
                report.with_note(format!(
                    "Next: `messaging task show {id} --save DIR` saves its results."
                ))
            }
            TaskState::Completed => report,
            state if state.is_terminal() => CliOutput { exit: CliExitCode::Failed, ..report },
            _ => unfinished_report(
                report,
                format!(
                    "Next: `messaging task reply {id} TEXT` continues the task, and `messaging task cancel {id}` ends it."
                ),
            ),
        })
    }
}

/// Updates `found` until the task ends, or asks for input that the requester has not sent yet.
async fn wait_for_end_or_input(
    context: &CliContext,
    mailbox: &CliMailbox,
    id: Ulid,
    found: &mut OneTask,
) -> Result<(), CliError> {
    let answered_status = was_answered(&found.task).then(|| found.task.status.clone());
    let mut link = context.connect().await?;
    loop {
        match show::subscribe_and_fetch(&link, mailbox, id).await {
            Ok(now) => *found = now,
            Err(fault) if fault.is_daemon_unavailable() => {
                link = context.connect_again().await?;
                continue;
            }
            Err(fault) => return Err(fault),
        }
        let status = &found.task.status;
        if !matches!(status.state, TaskState::Submitted | TaskState::Working)
            && answered_status.as_ref() != Some(status)
        {
            return Ok(());
        }
        // The next poll detects a closed connection.
        let _ = timeout(POLL_INTERVAL, link.events.next()).await;
    }
}

/// Whether the requester has written since the task asked for input.
fn was_answered(task: &TaskRecord) -> bool {
    let asked = task.status.timestamp.as_ref().and_then(|text| text.parse::<Timestamp>().ok());
    let mut live_follow_ups =
        task.follow_ups.iter().flatten().filter(|follow_up| !follow_up.stage.is_final());
    !task.status.state.is_terminal()
        && asked.is_some_and(|asked| {
            live_follow_ups.any(|follow_up| follow_up.at.as_i64() >= asked.as_millisecond())
        })
}
