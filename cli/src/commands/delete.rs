//! `messaging delete`.
//! Spec: §6.8 "Withdrawing and deleting"

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::stage::Stage;
use messaging_ipc::call;
use messaging_ipc::methods::conv::OneLine;
use messaging_ipc::methods::deletion::{ClearChat, Deletion, FoundKind, FoundMessage, OneMessage};
use messaging_ipc::methods::people;
use messaging_ipc::shapes::LineState;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::item::MailboxItemRef;
use crate::terminal::render::CliOutput;

/// Delete a message or a chat's messages from this device
///
/// Other people and your other devices keep theirs, and you stay in a channel. A deleted message never comes back,
/// and you can no longer withdraw it from here. If it has not been delivered yet, it may still arrive.
/// The id may also be that of an agent's mail, or of an ended task.
///
/// Examples:
///   messaging delete 5FAV
///   messaging delete --chat bob
///
/// See also: messaging withdraw, messaging export
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DeleteArgs {
    /// Message id, or its last four or more characters
    #[arg(value_name = "ID")]
    id: Option<MailboxItemRef>,
    /// Delete every message of the chat with this person or '#channel'
    #[arg(long, value_name = "WITH", add = ArgValueCompleter::new(complete::rooms))]
    chat: Option<String>,
}

impl DeleteArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match (&self.id, &self.chat) {
            (Some(id), None) => delete_message(context, id).await,
            (None, Some(chat)) => clear_chat(context, CliRecipient::parse(chat)?).await,
            _ => Err(CliError::usage(
                "give either a message's id or --chat",
                "run `messaging delete ID` or `messaging delete --chat NAME`.",
            )),
        }
    }
}

async fn delete_message(context: &CliContext, id: &MailboxItemRef) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let message = id.find_any_message(&link).await?;
    let subject = match (message.kind, message.preview.as_untrusted()) {
        (FoundKind::Task, preview) => format!("the whole task of {preview:?}"),
        (_, "") => format!("the message {}", message.id),
        (_, preview) => format!("{preview:?}"),
    };
    let may_arrive = is_undelivered(&link, &message).await;
    let warning = if may_arrive {
        " It may still arrive, and you could then no longer use `messaging withdraw`."
    } else {
        ""
    };
    if !context
        .confirm(&format!(
            "Delete {subject} from this device only.{warning} This cannot be undone."
        ))
        .await?
    {
        return Ok(CliOutput::declined());
    }

    let result = link.call::<call::MessageDelete>(&OneMessage::new(message.id)).await?;
    let note = may_arrive.then(|| {
        "It may still arrive, and you can no longer withdraw it from this device.".to_owned()
    });
    Ok(CliOutput {
        note,
        ..CliOutput::of(&result, format!("deleted {} from this device\n", message.id))
    })
}

/// Whether this device sent a message that is still on its way, or waits for approval.
async fn is_undelivered(link: &DaemonLink<'_>, message: &FoundMessage) -> bool {
    let id = message.id;
    match message.kind {
        FoundKind::Chat => {
            let line = link.call::<call::ConvLine>(&OneLine { id, copies: false }).await;
            line.is_ok_and(|line| matches!(line.state, Some(LineState::Sent | LineState::Held)))
        }
        FoundKind::Mail => {
            let mail = link.call::<call::AgentsMessage>(&people::OneMessage { id }).await;
            mail.is_ok_and(|mail| {
                matches!(mail.stage, Stage::Accepted | Stage::Relayed | Stage::Held)
            })
        }
        _ => false,
    }
}

async fn clear_chat(context: &CliContext, chat: CliRecipient) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let params = ClearChat::new(chat.resolve_room(&link).await?);
    let name = DisplayNames::of(&link, &params).await.format_room(&params.conversation);
    let question = format!(
        "Delete every message of your chat with {name} from this device. Your undelivered ones may still arrive, and you could then no longer withdraw them. This cannot be undone."
    );
    if !context.confirm(&question).await? {
        return Ok(CliOutput::declined());
    }

    let mut total = Deletion::new(0, true);
    while total.more {
        let batch = link.call::<call::ConvClear>(&params).await?;
        total = Deletion::new(total.count + batch.count, batch.more);
    }
    let noun = if total.count == 1 { "message" } else { "messages" };
    Ok(CliOutput::of(&total, format!("deleted {} {noun} from this device\n", total.count)))
}
