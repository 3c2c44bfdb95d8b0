//! `messaging task cancel`.
//! Spec: §11, §6.2

use clap_complete::ArgValueCompleter;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::params::task;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::TaskRole;

use super::list::word;
use crate::commands::send;
use crate::complete;
use crate::context::Context;
use crate::fault::Fault;
use crate::item::{Item, is_elsewhere};
use crate::mailbox::Mailbox;
use crate::render::Report;

/// Cancel a task of yours, or of any agent on this device
///
/// A task that one of your agents works on ends at once, even a teammate's. A task on another device ends when that
/// device says so; `messaging task show --follow` waits for that. A task that has ended stays as it is.
///
/// Examples:
///   messaging task cancel 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging task cancel 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --reason "Found it myself."
///
/// See also: messaging task show, messaging task reply
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Cancel {
    /// The task: its id, the last four or more characters of it, or `last`
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::tasks))]
    id: Item,
    /// Why
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// The mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl Cancel {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let reason =
            self.reason.map(Str::new).transpose().map_err(|_| {
                Fault::usage("the reason is too long", "say it in 2000 characters.")
            })?;
        let link = context.connect().await?;
        let key = Mailbox::of(context, Some(&self.mailbox))?.open(&link).await?;
        let task_id = self.id.task(&link, &key).await?;
        let cancel = task::Cancel { key, task_id, reason: reason.clone() };
        let answer = match link.call::<call::TaskCancel>(&cancel).await {
            Err(fault) if is_elsewhere(&link, &fault) => {
                link.call::<call::AgentsCancelTask>(&task::CancelAny { task_id, reason }).await
            }
            answer => answer,
        };
        let check = "check the task with `messaging task show`";
        let answer = answer.map_err(|fault| send::if_unknown(fault, None, check))?;
        let state = word(answer.task.status.state);
        let text = if answer.sent && answer.task.role == TaskRole::Executor {
            format!("{state}\n")
        } else if answer.sent {
            format!("asked to cancel; it is {state}\n")
        } else {
            format!("nothing to cancel; it is {state}\n")
        };
        Ok(Report::of(&answer, text))
    }
}
