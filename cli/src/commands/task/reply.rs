//! `messaging task reply`.
//! Spec: §11, §6.1

use std::path::PathBuf;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::methods::msg;
use messaging_ipc::methods::task::Get;
use messaging_ipc::scalars::Target;
use messaging_ipc::shapes::TaskRole;
use messaging_worker::offer;

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::input::body;
use crate::input::item::MailboxItemRef;
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending::forecast::DeliveryCaveats;
use crate::mail::sending::{self, outcome};
use crate::terminal::render::CliOutput;

/// Send an answer or a correction for a task that you requested
///
/// A reply to the result of an offer's worker continues that worker, as a new task.
///
/// Examples:
///   messaging task reply 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D "The blue one."
///   messaging task reply 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D - < notes.md
///
/// See also: messaging task show, messaging task cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TaskReplyArgs {
    /// Task id, its last four or more characters, or `last`
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::tasks))]
    id: MailboxItemRef,
    /// Message text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
    /// Attach a file (up to 8)
    #[arg(short, long, value_name = "PATH")]
    file: Vec<PathBuf>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl TaskReplyArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let body = body::OutgoingMessageBody::read(context, self.text, &self.file).await?;
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, Some(&self.mailbox))?.open(&link).await?;
        let id = self.id.resolve_task_id(&link, &mailbox_key).await?;
        let get_params =
            Get { key: mailbox_key.clone(), task_id: id, role: Some(TaskRole::Requester) };
        let task = link.call::<call::TaskGet>(&get_params).await?.task;
        let missing_agent_error =
            || CliError::new(Code::Internal, "the daemon did not report the task's agent");
        let address = task.peer.address.as_ref().ok_or_else(missing_agent_error)?;
        let to = Target::parse(address.as_str()).map_err(|_| missing_agent_error())?;
        let (parts, stored) = body
            .store_attachments(
                context,
                &link,
                &msg::FileRoute { task_id: Some(id), ..Default::default() },
            )
            .await?;
        let send_params = offer::build_reply(&task, msg::Send::new(mailbox_key, to, parts));
        let sent = link.call::<MsgSend>(&send_params).await;
        let send_result = sent.map_err(|fault| {
            sending::explain_unknown_outcome(fault, None, sending::CHECK_SENT).with_remedy_for_code(
                Code::InvalidState,
                "give a new task with `messaging task send`.",
            )
        });
        let result = sending::single_result(
            crate::mail::files::finish_uploads(context, stored, send_result).await?,
        )?;
        let recipient_name =
            link.fetch_display_names(&result.to).await.with_person_name(&result.to);
        let caveats = DeliveryCaveats::fetch(context, &link, &result).await;
        Ok(outcome::report_send(&result, &recipient_name, CliExitCode::Done, caveats))
    }
}
