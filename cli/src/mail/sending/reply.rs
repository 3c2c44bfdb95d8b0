//! Replies to a message by its id.
//! Spec: §11

use std::path::PathBuf;

use messaging_core::ids::{Reference, SessionName, Ulid};
use messaging_ipc::call;
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::InboxItem;

use super::{MailOrTask, MessageArgs};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::item::MailboxItemRef;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::CliOutput;

impl MessageArgs {
    /// Creates a reply to an inbox item.
    pub(crate) fn reply(
        item: &InboxItem,
        text: Option<String>,
        file: Vec<PathBuf>,
        mailbox: SessionName,
    ) -> Self {
        let recipient = item
            .from
            .address
            .as_ref()
            .map_or_else(|| item.from.person.to_string(), ToString::to_string);
        let reply_to = Some(MailboxItemRef(Reference::Whole(item.id)));
        Self {
            reply: reply_to,
            is_question: false,
            ..Self::question(recipient, text, file, None, Some(mailbox))
        }
    }

    /// Builds the reply to a message in the chat `me`.
    pub(crate) fn reply_in_own_chat(id: Ulid, text: Option<String>, file: Vec<PathBuf>) -> Self {
        Self {
            reply: Some(MailboxItemRef(Reference::Whole(id))),
            is_question: false,
            ..Self::question("me".to_owned(), text, file, None, None)
        }
    }
}

/// Replies to one message in a mailbox.
pub(crate) async fn reply_by_id(
    context: &CliContext,
    id: &MailboxItemRef,
    text: String,
    files: Vec<PathBuf>,
    mailbox: SessionName,
) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let key = CliMailbox::of(context, Some(&mailbox))?.open(&link).await?;
    let item = fetch_item(&link, &key, id).await?;
    MessageArgs::reply(&item, Some(text), files, mailbox).send(context, MailOrTask::Mail).await
}

/// Fetches a message of the mailbox `key`, without marking it as read.
pub(crate) async fn fetch_item(
    link: &DaemonLink<'_>,
    key: &SessionKey,
    id: &MailboxItemRef,
) -> Result<InboxItem, CliError> {
    let id = id.message(link, key, false).await?;
    Ok(link.call::<call::InboxGet>(&GetItem { key: key.clone(), id, message: false }).await?.item)
}
