//! `messaging task cancel`.
//! Spec: §11, §6.2

use clap_complete::ArgValueCompleter;
use messaging_actions::wording::task_state;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::methods::task;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::TaskRole;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::item::{MailboxItemRef, should_search_all_agents};
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending;
use crate::terminal::render::CliOutput;

/// Cancel one of your tasks, or a task of any agent on this device
///
/// A task that one of your agents is working on ends immediately, even if a teammate requested it. A task on another
/// device ends when that device confirms; `messaging task show --follow` waits for that. A task that has already ended
/// is unchanged.
///
/// Examples:
///   messaging task cancel 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging task cancel 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --reason "Found it myself."
///
/// See also: messaging task show, messaging task reply
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TaskCancelArgs {
    /// Task id, its last four or more characters, or `last`
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::tasks))]
    id: MailboxItemRef,
    /// Give a reason for cancelling
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl TaskCancelArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let reason = self.reason.map(Str::new).transpose().map_err(|_| {
            CliError::usage("the reason is too long", "use at most 2000 characters.")
        })?;
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, Some(&self.mailbox))?.open(&link).await?;
        let task_id = self.id.resolve_task_id(&link, &mailbox_key).await?;
        let cancel_params = task::Cancel { key: mailbox_key, task_id, reason: reason.clone() };
        let answer = match link.call::<call::TaskCancel>(&cancel_params).await {
            Err(fault) if should_search_all_agents(&link, &fault) => {
                link.call::<call::AgentsCancelTask>(&task::CancelAny { task_id, reason }).await
            }
            answer => answer,
        };
        let check_hint = "check the task with `messaging task show`";
        let answer =
            answer.map_err(|fault| sending::explain_unknown_outcome(fault, None, check_hint))?;
        let state = task_state(answer.task.status.state);
        let text = if answer.sent && answer.task.role == TaskRole::Executor {
            format!("{state}\n")
        } else if answer.sent {
            format!("cancellation requested; the task is {state}\n")
        } else if answer.task.status.is_cancel_pending(answer.task.role) {
            "the earlier cancel is being resent; the task may still be running\n".to_owned()
        } else {
            format!("nothing to cancel; the task is {state}\n")
        };
        Ok(CliOutput::of(&answer, text))
    }
}
