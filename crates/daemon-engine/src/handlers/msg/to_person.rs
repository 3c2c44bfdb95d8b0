//! What differs for mail to another person's mailbox: each of their devices gets a copy, and it outlasts their absence.
//! Spec: §3 "Resolution", §8.4 "Mail between people"

use messaging_core::code::Code;
use messaging_core::ids::{Address, Ulid};
use messaging_core::stage::Stage;
use messaging_store::StoreError;

use super::directory::resolve_agent;
use super::draft::MailDraft;
use crate::agents::addresses;
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::people::chats::closing::CopiedMessage;
use crate::realm::EnvelopeRecipient;
use crate::store::sent::SentRow;
use crate::store::{inbox, mail_copies, renewals};
use crate::transport::outbound;
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// Returns the mailbox on each of a person's devices, those that are in use first. Returns none for any other address.
pub(super) fn mailboxes(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    address: &Address,
) -> CallResult<Vec<EnvelopeRecipient>> {
    if address.label.is_some()
        || address.session.as_str() != mailbox::NAME
        || engine.rules(cx).is_own(&address.person)
    {
        return Ok(Vec::new());
    }
    // Several mailboxes are no error here, nor is none in a team, because one is created on arrival.
    // A call that has to wait for the person's presence still does.
    match resolve_agent(engine, cx, address) {
        Err(CallError::Refused(refusal)) if refusal.as_code() == Code::AmbiguousAddress => {}
        Err(CallError::Refused(refusal))
            if refusal.as_code() == Code::UnknownSession && !address.person.is_hosted() => {}
        Err(error) => return Err(error),
        Ok(_) => {}
    }

    let mut mailboxes = Vec::new();
    for device in engine.realm.devices_of(&address.person) {
        let mailbox = EnvelopeRecipient::of(device, Some(address.session.clone()));
        let is_listed = addresses::find_recipient_session(engine, cx.tx, &mailbox)?.is_some();
        let is_revoked = engine.realm.is_key_revoked(&device.machine);
        mailboxes.push(((is_revoked, !engine.is_online(&device.machine), !is_listed), mailbox));
    }
    mailboxes.sort_by_key(|(order, _)| *order);
    Ok(mailboxes.into_iter().map(|(_, mailbox)| mailbox).collect())
}

/// Sends further copies of the message `first`. A device for which none can be sealed is left out.
pub(super) fn send_copies(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    draft: &MailDraft<'_>,
    first: &Ulid,
    mailboxes: &[EnvelopeRecipient],
) -> CallResult<Vec<SentRow>> {
    let mut copies = Vec::new();
    for to in mailboxes {
        let payload = draft.payload();
        let mail = outbound::OutgoingMail { id: None, to, ..draft.to_outgoing_mail(&payload) };
        if let Ok(prepared) = split_refusal(outbound::prepare(engine, cx, &mail))? {
            let copy = outbound::send(engine, cx, prepared.without_stored_text())?;
            mail_copies::add(cx.tx, &copy.id, first)?;
            copies.push(copy);
        }
    }
    Ok(copies)
}

/// Marks a handoff for renewal, whichever session has sent it to whichever person.
pub(super) fn record_handoff(
    cx: &mut TurnContext<'_, '_>,
    mail: &SentRow,
) -> Result<(), StoreError> {
    let is_on_its_way = matches!(mail.stage, Stage::Accepted | Stage::Relayed);
    if is_on_its_way { renewals::add(cx.tx, &mail.id) } else { Ok(()) }
}

/// Marks for renewal what a person writes to another person's mailbox, or in answer to their agent's question. An answer
/// also closes that question on the person's other devices.
pub(super) fn record_persons_mail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &SentRow,
) -> Result<(), StoreError> {
    if mail.task_id.is_some() || mail.stage.is_final() || engine.rules(cx).is_own(&mail.to_person) {
        return Ok(());
    }

    let answered = match &mail.reply_to {
        Some(id) => inbox::by_id(cx.tx, id)?,
        None => None,
    };
    let question =
        answered.filter(|item| item.require_reply.is_some() && item.from_device == mail.to_device);
    if question.is_some() || mail.to_agent.as_ref().is_some_and(|to| to.as_str() == mailbox::NAME) {
        renewals::add(cx.tx, &mail.id)?;
    }
    if let Some(question) = question.as_ref().and_then(CopiedMessage::of_item) {
        question.close_elsewhere(engine, cx)?;
    }
    Ok(())
}
