//! Tracks the copies of a chat message, one for each recipient device. Each copy reaches a final
//! state once, and together they give the message's delivery state.
//! Spec: §6.8 "Delivery"

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::stage::Stage;
use messaging_ipc::shapes::{ChatLine, Direction, LineState};
use messaging_store::StoreError;

use super::{NewChatMessage, append_local, emit_message_change};
use crate::agents::news;
use crate::clients::ipc::IpcConnections;
use crate::engine::DaemonEngine;
use crate::people::chats::order::RESEND_MS;
use crate::people::notices;
use crate::store::copies::{self, ChatCopyRow, ChatCopyState};
use crate::store::lines::{self, ChatMessageRow};
use crate::store::rooms::RoomKey;
use crate::store::unconfirmed::UnconfirmedKind;
use crate::store::{channels, unconfirmed};
use crate::transport::outbox;
use crate::turn::ctx::TurnContext;

/// Applies a relay result or an expiry to the chat copy that an envelope carries, if any.
pub(crate) fn advance_copy_stage(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Ulid,
    stage: Stage,
    code: Option<Code>,
) -> Result<(), StoreError> {
    match stage {
        Stage::Rejected | Stage::Expired => {
            give_up(engine, cx, envelope, code.unwrap_or(Code::Expired))
        }
        // `relayed` changes nothing, and later stages come from receipts.
        _ => Ok(()),
    }
}

/// Ends the copy that an envelope carries, because it will not be sent, or not again.
pub(super) fn give_up(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Ulid,
    code: Code,
) -> Result<(), StoreError> {
    unconfirmed::delete(cx.tx, envelope)?;
    let Some(copy) = copies::get(cx.tx, envelope)? else { return Ok(()) };
    let channel =
        match lines::get(cx.tx, &copy.line)?.filter(|line| !line.notice).map(|line| line.room) {
            Some(RoomKey::Channel(id)) => channels::get(cx.tx, &id)?,
            Some(RoomKey::Dm(_)) | None => None,
        };

    match code {
        // A post is not meant for a former member, so it has not failed.
        Code::Forbidden if channel.is_some_and(|channel| !channel.record.has(&copy.person)) => {
            copies::delete(cx.tx, envelope)?;
            reevaluate_message(engine, cx, &copy.line, &copy.person)
        }
        Code::Expired => set_copy_state(engine, cx, copy, ChatCopyState::Expired, None),
        _ => set_copy_state(engine, cx, copy, ChatCopyState::Rejected, Some(code)),
    }
}

/// Notifies a chat message's subscribers that the relay deferred one of its copies.
pub(crate) fn on_copy_deferred(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Ulid,
) -> Result<(), StoreError> {
    let Some(copy) = copies::get(cx.tx, envelope)? else { return Ok(()) };
    let row = lines::get(cx.tx, &copy.line)?;
    let Some(mut row) = row.filter(|row| row.state == Some(LineState::Sent)) else { return Ok(()) };
    row.change_seq = lines::next_seq(cx.tx)?;
    lines::set_state(cx.tx, &row)?;
    emit_message_change(ipc, cx, &row)
}

/// Adds to a chat message the reason why it is waiting or was refused.
pub(crate) fn set_delivery_reason(
    cx: &TurnContext<'_, '_>,
    line: &mut ChatLine,
) -> Result<(), StoreError> {
    match line.state {
        Some(LineState::Sent) => line.waiting = outbox::current_deferral(cx, &line.id)?,
        Some(LineState::Refused) => {
            let first_refuser = line.refused.iter().flatten().next();
            let copies = copies::for_chat_message(cx.tx, &line.id)?;
            let mut refuser_copies =
                copies.iter().filter(|copy| Some(&copy.person) == first_refuser);
            line.code = refuser_copies.find_map(|copy| copy.code);
        }
        Some(LineState::Held | LineState::Delivered) | None => {}
    }
    Ok(())
}

/// Applies a receipt that `from` signed. Returns whether it refers to a copy sent to that device.
pub(crate) fn apply_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &MachineId,
    receipt: &Receipt,
) -> Result<bool, StoreError> {
    let Some(copy) = copies::get(cx.tx, &receipt.reference)? else { return Ok(false) };
    if copy.device != *from {
        return Ok(false);
    }
    let state = match receipt.stage {
        ReceiptStage::Delivered => ChatCopyState::Delivered,
        ReceiptStage::Held => ChatCopyState::Held,
        ReceiptStage::Rejected if unconfirmed::get(cx.tx, &copy.envelope)?.is_some() => {
            ChatCopyState::Sent
        }
        ReceiptStage::Rejected => ChatCopyState::Rejected,
        // Chat messages are never handed to an agent.
        ReceiptStage::HandedToAgent | ReceiptStage::Read => return Ok(true),
    };
    // A repeated answer must not make this device send the channel's record again.
    let is_new_answer =
        !copy.state.is_settled() && (state.is_settled() || receipt.code != copy.code);
    let line = copy.line;
    let envelope = copy.envelope;
    set_copy_state(engine, cx, copy, state, receipt.code)?;
    if is_new_answer {
        notices::alert_peer_lacks_key(engine, cx, from, receipt.code)?;
        repair_channel(engine, cx, &line, &envelope)?;
    }
    Ok(true)
}

/// Sends the channel's record, once per message, to devices that refused their copy because they do
/// not know the channel. Some other device must have accepted the message first, which proves that
/// the refusing device's person is still a member.
fn repair_channel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    line: &Ulid,
    settled: &Ulid,
) -> Result<(), StoreError> {
    let Some(row) = lines::get(cx.tx, line)? else { return Ok(()) };
    let RoomKey::Channel(channel) = &row.room else { return Ok(()) };
    let copies = copies::for_chat_message(cx.tx, line)?;
    // If all copies went to the author's own devices, no other person's device can confirm the
    // message.
    let has_only_own_copies = copies.iter().all(|copy| copy.person == row.person);
    let lacks_channel = |copy: &&ChatCopyRow| copy.code == Some(Code::NotFound);
    for copy in copies.iter().filter(lacks_channel) {
        // A device that accepts a message counts its author as a member.
        let mut confirming_copies = copies.iter().filter(|other| {
            other.state == ChatCopyState::Delivered
                && (other.person == copy.person || row.person == copy.person)
        });
        let first_confirmation = confirming_copies.next();
        let second_confirmation = confirming_copies.next();
        let should_resend_record = if copy.envelope == *settled {
            has_only_own_copies || first_confirmation.is_some()
        } else {
            // This copy was refused before the first confirmation arrived, so the record is due
            // when that confirmation does.
            !has_only_own_copies
                && second_confirmation.is_none()
                && first_confirmation.is_some_and(|word| word.envelope == *settled)
        };
        if should_resend_record {
            super::channels::resend_record(engine, cx, &copy.device, channel)?;
        }
    }
    Ok(())
}

/// Rejects the unsettled copies addressed to a device that is no longer a member.
pub(crate) fn on_device_removed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    machine: &MachineId,
) -> Result<(), StoreError> {
    let code = engine.realm.unknown_device_code();
    for copy in copies::open_to(cx.tx, machine)? {
        set_copy_state(engine, cx, copy, ChatCopyState::Rejected, Some(code))?;
    }
    Ok(())
}

/// Expires the copies that were not confirmed in time. One that is still being sent again only causes an alert.
pub(crate) fn expire(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for copy in copies::overdue(cx.tx, cx.wall().minus(CLOCK_SKEW_MS), AT_ONCE)? {
        let tracked = unconfirmed::get(cx.tx, &copy.envelope)?
            .filter(|row| row.kind != UnconfirmedKind::Sealed);
        match tracked.map(|row| row.made_at.plus(RESEND_MS)).filter(|end| *end > cx.wall()) {
            Some(exp) => {
                alert_if_undelivered(engine, cx, &copy)?;
                copies::set_state(cx.tx, &ChatCopyRow { exp, ..copy })?;
            }
            None => give_up(engine, cx, &copy.envelope, Code::Expired)?,
        }
    }
    Ok(())
}

fn set_copy_state(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut copy: ChatCopyRow,
    state: ChatCopyState,
    code: Option<Code>,
) -> Result<(), StoreError> {
    if copy.state.is_settled() || (copy.state, copy.code) == (state, code) {
        return Ok(());
    }
    if state == ChatCopyState::Delivered {
        crate::store::notices::delete(cx.tx, &format!("a_unconfirmed_{}", copy.person))?;
    }
    copy.state = state;
    copy.code = code;
    copies::set_state(cx.tx, &copy)?;
    reevaluate_message(engine, cx, &copy.line, &copy.person)?;
    if state == ChatCopyState::Expired { alert_if_undelivered(engine, cx, &copy) } else { Ok(()) }
}

/// Tells the person that a direct message has reached none of its recipient's devices. A week later, nobody looks at its mark.
fn alert_if_undelivered(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    copy: &ChatCopyRow,
) -> Result<(), StoreError> {
    let row = lines::get(cx.tx, &copy.line)?.filter(|row| matches!(row.room, RoomKey::Dm(_)));
    let (kind, advice) = match (row.and_then(|row| row.state), copy.state) {
        (Some(LineState::Sent), ChatCopyState::Sent) => (
            "unconfirmed",
            "within seven days. This device will send it again when they are back, for up to 90 days.",
        ),
        (Some(LineState::Refused), ChatCopyState::Expired) => (
            "expired",
            "in time. `messaging chat` marks it with ✗; send it again if it still matters.",
        ),
        _ => return Ok(()),
    };

    let source = format!("{kind}_{}", copy.person);
    crate::store::notices::forget_seen(cx.tx, &format!("a_{source}"))?;
    let name = notices::verified_name(&engine.realm, &copy.person);
    let text = format!("No device of {name} confirmed your chat message {advice}");
    notices::alert(engine, cx, notices::NewAlert::new(source, text, cx.wall()))
}

/// Re-evaluates a chat message after a copy to `person` changed.
pub(super) fn reevaluate_message(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    line: &Ulid,
    person: &PersonId,
) -> Result<(), StoreError> {
    let Some(row) = lines::get(cx.tx, line)? else { return Ok(()) };
    let copies = copies::for_chat_message(cx.tx, line)?;
    let copies_to_others: Vec<&ChatCopyRow> =
        copies.iter().filter(|copy| copy.person != row.person).collect();
    if row.notice {
        note_undelivered_change(engine, cx, &row, person, &copies_to_others)
    } else {
        update_delivery_state(&engine.ipc, cx, row, &copies_to_others)
    }
}

/// Updates a chat message's delivery state from its copies: delivered to all, refused by some, held
/// or pending.
fn update_delivery_state(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    mut row: ChatMessageRow,
    others: &[&ChatCopyRow],
) -> Result<(), StoreError> {
    if row.state.is_none() {
        return Ok(());
    }
    // One person's copies are adjacent.
    let copies_by_person: Vec<&[&ChatCopyRow]> =
        others.chunk_by(|a, b| a.person == b.person).collect();
    let any_in_state =
        |copies: &&[&ChatCopyRow], state| copies.iter().any(|copy| copy.state == state);
    let undelivered_persons =
        || copies_by_person.iter().filter(|copies| !any_in_state(copies, ChatCopyState::Delivered));
    let refusing_persons: Vec<PersonId> = undelivered_persons()
        .filter(|copies| has_refused(copies))
        .filter_map(|copies| copies.first().map(|copy| copy.person.clone()))
        .collect();
    let state = if !refusing_persons.is_empty() {
        LineState::Refused
    } else if undelivered_persons().next().is_none() {
        LineState::Delivered
    } else if undelivered_persons().all(|copies| is_held(copies)) {
        LineState::Held
    } else {
        LineState::Sent
    };
    if row.state == Some(state) && row.refused == refusing_persons {
        return Ok(());
    }
    if state == LineState::Refused && row.state != Some(state) {
        news::on_chat_message_refused(cx, &row)?;
    }
    row.state = Some(state);
    row.refused = refusing_persons;
    row.change_seq = lines::next_seq(cx.tx)?;
    lines::set_state(cx.tx, &row)?;
    emit_message_change(ipc, cx, &row)
}

/// Whether a person will not get the message: all their devices refused it, or the person declined
/// it on one of them.
fn has_refused(copies: &[&ChatCopyRow]) -> bool {
    copies.iter().all(|copy| copy.state.has_failed())
        || copies.iter().any(|copy| copy.code == Some(Code::Declined))
}

/// Whether there are unsettled copies, and all of them await the recipient's approval.
fn is_held(copies: &[&ChatCopyRow]) -> bool {
    let mut unsettled_copies = copies.iter().filter(|copy| !copy.state.is_settled()).peekable();
    unsettled_copies.peek().is_some()
        && unsettled_copies.all(|copy| copy.state == ChatCopyState::Held)
}

/// If a channel change reached none of a person's devices, posts a note in the channel that says
/// so.
fn note_undelivered_change(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    change: &ChatMessageRow,
    person: &PersonId,
    others: &[&ChatCopyRow],
) -> Result<(), StoreError> {
    let mut person_copies = others.iter().filter(|copy| copy.person == *person).peekable();
    if person_copies.peek().is_none() || !person_copies.clone().all(|copy| copy.state.has_failed())
    {
        return Ok(());
    }
    let RoomKey::Channel(id) = &change.room else { return Ok(()) };
    let Some(name) = channels::local_name(cx.tx, id)? else { return Ok(()) };
    let reason = match person_copies.find_map(|copy| copy.code) {
        None => "expired",
        Some(Code::Forbidden) => {
            "forbidden (some devices let a former member be added again only after eight days)"
        }
        Some(code) => code.as_str(),
    };
    let line = NewChatMessage {
        files: Vec::new(),
        id: cx.ulid(),
        room: change.room.clone(),
        person: change.person.clone(),
        device: change.device,
        label: change.label.clone(),
        agent: None,
        direction: Direction::Out,
        text: format!(
            "#{name} reached no device of {}: {reason}",
            engine.realm.display_name(person)
        ),
        thread: None,
        notice: true,
        truncated: false,
        state: None,
        at: cx.wall(),
    };
    append_local(engine, cx, line).map(drop)
}

/// The maximum number of copies that expire in one turn.
const AT_ONCE: u32 = 500;
