//! Withdraws one of the person's messages, and records each device's answer.
//! Spec: §6.8 "Withdrawing and deleting"
//!
//! The signal also goes out for a message that is still in the outbox, because only the relay's
//! acknowledgement may have been lost. Mail that has certainly not left needs none.

use std::collections::BTreeSet;

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::receipt::Receipt;
use messaging_core::stage::Stage;
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use super::{ChatPlace, WithdrawalSignal, receiving, replace_with_note};
use crate::agents::{mail_deletion, stages};
use crate::engine::DaemonEngine;
use crate::people::chats::{post, resend};
use crate::realm::{EnvelopeRecipient, RealmDevice, RealmState};
use crate::store::lines::ChatMessageRow;
use crate::store::rooms::RoomKey;
use crate::store::sent::{self, SentRow};
use crate::store::unconfirmed::{UnconfirmedKind, UnconfirmedRow};
use crate::store::{channels, copies, mail_copies, withdrawals};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Replaces the person's chat message with a note, and asks its readers' devices to do the same.
pub(crate) fn withdraw_chat_message(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    me: &RealmDevice,
    row: &ChatMessageRow,
) -> CallResult<()> {
    // A derived id has the time zero, and other devices may not know it.
    if row.id.as_str().starts_with("0000000000") {
        return Err(CallError::refused(
            Code::InvalidState,
            "only the device that sent this message can withdraw it",
        ));
    }

    let targets = post::recipient_devices(engine, &readers(cx.tx, row)?);
    let place = ChatPlace { room: row.room.to_string(), at: row.at, thread: row.thread };
    send(engine, cx, &WithdrawalSignal { message: row.id, chat: Some(place) }, targets)?;

    record_removed_readers(&engine.realm, cx, row)?;
    replace_with_note(engine, cx, row, me)?;
    withdrawals::insert(cx.tx, &row.id, &me.machine, &me.person, &me.label)?;
    Ok(withdrawals::set_answer(cx.tx, &row.id, &me.machine, None)?)
}

/// Lists in the withdrawal the removed devices that may have a message, although nothing can reach them.
fn record_removed_readers(
    realm: &RealmState,
    cx: &mut TurnContext<'_, '_>,
    row: &ChatMessageRow,
) -> Result<(), StoreError> {
    let copies = copies::for_chat_message(cx.tx, &row.id)?;
    let readers = readers(cx.tx, row)?;
    for device in realm.device_spans().into_values() {
        let Some(removed) = &device.removed else { continue };
        // Linked devices copy each other's chats, so one that was sent nothing may have it too.
        let may_have_it = copies.iter().any(|copy| copy.device == device.machine)
            || (readers.contains(&device.person) && removed.at >= row.at);
        if may_have_it && realm.successor(&device.machine).is_none() {
            withdrawals::insert(cx.tx, &row.id, &device.machine, &device.person, &device.label)?;
        }
    }
    Ok(())
}

/// Returns the people whose devices may have a message. Only the device that sent it knows who joined later.
fn readers(view: &StoreReader<'_>, row: &ChatMessageRow) -> Result<BTreeSet<PersonId>, StoreError> {
    let mut persons = match &row.room {
        RoomKey::Dm(person) => vec![person.clone()],
        RoomKey::Channel(id) => {
            channels::get(view, id)?.map(|channel| channel.record.persons).unwrap_or_default()
        }
    };
    let copies = copies::for_chat_message(view, &row.id)?;
    persons.retain(|person| copies.is_empty() || copies.iter().any(|copy| copy.person == *person));
    Ok(persons.into_iter().chain([row.person.clone()]).collect())
}

/// Takes back mail from each device that was sent it.
///
/// Errors: `invalid_state` if all have refused it.
pub(crate) fn withdraw_mail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    me: &RealmDevice,
    id: &Ulid,
) -> CallResult<()> {
    let mut copies = mail_copies::list(cx.tx, id)?;
    copies
        .retain(|copy| copy.stage != Stage::Rejected || is_on_removed_device(&engine.realm, copy));
    if copies.is_empty() {
        return Err(CallError::refused(
            Code::InvalidState,
            "this message was refused, so there is nothing to withdraw",
        ));
    }

    for copy in &copies {
        withdraw_copy(engine, cx, me, copy)?;
    }
    Ok(())
}

/// Erases the sender's text once no recipient has the mail. Until then, the sender needs it to know what they have read.
fn erase_if_gone_everywhere(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &SentRow,
) -> Result<(), StoreError> {
    let copies = mail_copies::list(cx.tx, &mail.first_copy.unwrap_or(mail.id))?;
    if copies
        .iter()
        .all(|copy| copy.stage == Stage::Rejected && !is_on_removed_device(&engine.realm, copy))
    {
        for copy in &copies {
            mail_deletion::erase_sent_text(engine, cx, copy)?;
        }
    }
    Ok(())
}

fn is_on_removed_device(realm: &RealmState, mail: &SentRow) -> bool {
    mail.code == Some(realm.unknown_device_code())
        && mail.history.iter().any(|change| change.stage == Stage::Held)
}

fn was_seen(mail: &SentRow) -> bool {
    matches!(mail.stage, Stage::HandedToAgent | Stage::Read | Stage::Replied)
}

/// Takes back one envelope. If an agent is known to have seen it, this only records that it is too late.
fn withdraw_copy(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    me: &RealmDevice,
    mail: &SentRow,
) -> CallResult<()> {
    // The removed device cannot be asked, but the person must learn that it has the text.
    if is_on_removed_device(&engine.realm, mail) {
        withdrawals::insert(cx.tx, &mail.id, &mail.to_device, &mail.to_person, &mail.to_label)?;
        return Ok(mail_deletion::stop_sending(engine, cx, mail)?);
    }

    let id = &mail.id;
    let was_seen = was_seen(mail);
    let never_left = engine.outbox.never_sent.contains(id);
    if was_seen || never_left || mail.to_device == me.machine {
        let refusal = if was_seen {
            Some(Code::Expired)
        } else if never_left {
            None
        } else {
            receiving::remove_mail(engine, cx, me, id, cx.wall())?.err()
        };
        withdrawals::insert(cx.tx, id, &mail.to_device, &mail.to_person, &mail.to_label)?;
        record_answer(engine, cx, id, &mail.to_device, refusal)?;
        if refusal.is_some() {
            return Ok(());
        }
    } else {
        let to = EnvelopeRecipient {
            person: mail.to_person.clone(),
            device: mail.to_device,
            label: mail.to_label.clone(),
            agent: None,
        };
        send(engine, cx, &WithdrawalSignal { message: *id, chat: None }, vec![to])?;
        crate::store::outbox::send_retraction_first(cx.tx, &mail.to_device, id)?;
    }

    Ok(mail_deletion::stop_sending(engine, cx, mail)?)
}

fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    signal: &WithdrawalSignal,
    targets: Vec<EnvelopeRecipient>,
) -> CallResult<()> {
    let now = cx.wall();
    let payload = post::payload((&cx.ulid(), now), "withdraw", None, Some(json!(signal)));
    let copies = post::seal(engine, cx, None, None, &payload, targets)?;

    for to in copies.iter().map(|copy| &copy.to) {
        withdrawals::insert(cx.tx, &signal.message, &to.device, &to.person, &to.label)?;
    }
    resend::track_change(cx.tx, &copies, &payload, now)?;
    Ok(post::send_unrecorded(engine, cx, copies)?)
}

/// Whether a payload is a withdrawal that must not be sent to a person again, because its message would not be.
pub(crate) fn excludes(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    payload: &Value,
    to: &PersonId,
) -> Result<bool, StoreError> {
    let Some(signal) = WithdrawalSignal::read(payload) else { return Ok(false) };
    match signal.chat.and_then(|place| place.room.parse().ok()) {
        Some(RoomKey::Channel(id)) => {
            Ok(channels::get(cx.tx, &id)?.is_some_and(|channel| !channel.record.has(to)))
        }
        _ => engine.rules(cx).is_blocked(to),
    }
}

/// Records a device's receipt, if the envelope was a withdrawal.
pub(crate) fn on_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &UnconfirmedRow,
    receipt: &Receipt,
) -> Result<(), StoreError> {
    if row.kind == UnconfirmedKind::Change
        && let Some(signal) = WithdrawalSignal::read(&resend::stored_payload(cx.tx, row)?)
    {
        record_answer(engine, cx, &signal.message, &row.device, receipt.code)?;
    }
    Ok(())
}

fn record_answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    device: &MachineId,
    refusal: Option<Code>,
) -> Result<(), StoreError> {
    // A peer without withdrawals would have confirmed the mail before it refused the signal.
    let is_gone = |mail: &SentRow| {
        refusal.is_none()
            || (refusal == Some(Code::InvalidRequest) && mail.stage == Stage::Accepted)
    };
    if let Some(mail) = sent::get(cx.tx, id)?.filter(is_gone) {
        end_delivery(engine, cx, id)?;
        erase_if_gone_everywhere(engine, cx, &mail)?;
    }
    withdrawals::set_answer(cx.tx, id, device, refusal)
}

/// Ends withdrawn mail like mail that the person's rules have stopped, so that nobody waits for its answer.
fn end_delivery(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    stages::advance(engine, cx, id, Stage::Rejected, Some(Code::Forbidden))
}
