//! Looks up what a message is in its exchange, where the output is for the person.
//! Spec: §11 "Answers"

use std::borrow::Borrow as _;

use messaging_actions::exchange::{ExchangeMessage, ExchangeReader, MessageAuthor, reply_heading};
use messaging_actions::names::DisplayNames;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::InboxItem;

use crate::context::{CliContext, DaemonLink};

/// Reads nothing for a script or an agent, whose output does not depend on the exchange.
pub(crate) struct PersonsExchangeReader<'a>(Option<ExchangeReader<'a>>);

impl<'a> PersonsExchangeReader<'a> {
    pub(crate) fn new(context: &CliContext, link: &'a DaemonLink<'_>) -> Self {
        Self(context.prints_for_person().then(|| ExchangeReader::new(link.borrow())))
    }

    /// Returns `None` also after a failure, because the message can be shown without its exchange.
    pub(crate) async fn load(&self, id: Ulid) -> Option<ExchangeMessage> {
        self.0.as_ref()?.load(id).await.ok()
    }
}

/// Names who wrote a received message.
pub(crate) fn format_sender(
    names: &DisplayNames,
    item: &InboxItem,
    message: Option<&ExchangeMessage>,
) -> String {
    match message.map(|message| &message.author) {
        Some(MessageAuthor::Colleague(person)) => names.typeable_name(person),
        _ => names.format_peer(&item.from),
    }
}

/// Shows the person what their reply to a received message answers.
pub(crate) async fn print_reply_heading(
    context: &CliContext,
    link: &DaemonLink<'_>,
    key: &SessionKey,
    id: Ulid,
) {
    let params = GetItem { key: key.clone(), id, message: false };
    if let Some(message) = PersonsExchangeReader::new(context, link).load(id).await
        && let Ok(entry) = link.call::<call::InboxGet>(&params).await
    {
        let names = link.fetch_display_names(&entry.item).await;
        let sender = format_sender(&names, &entry.item, Some(&message));
        context.print_note(&reply_heading(message.role, &sender, &message.summary));
    }
}
