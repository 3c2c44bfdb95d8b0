//! Applies an author's withdrawal. The refusal `expired` means that it came too late.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_core::code::Code;
use messaging_core::envelope::Envelope;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::limits::TTL_MS;
use messaging_core::time::Ms;
use messaging_store::StoreError;
use serde_json::Value;

use super::{ChatPlace, WithdrawalSignal, build_note, replace_with_note, store_note};
use crate::agents::mail_deletion;
use crate::engine::DaemonEngine;
use crate::people::chats::{NewChatMessage, local_id, order};
use crate::realm::RealmDevice;
use crate::store::lines::{self, ChatTable};
use crate::store::rooms::RoomKey;
use crate::store::tombstones::{self, Tombstone};
use crate::store::{channels, contacts, erasure, held, inbox, kv, seen};
use crate::turn::ctx::TurnContext;

/// For how long after its arrival a message can be withdrawn.
const WINDOW_MS: u64 = 86_400_000;

type WithdrawalResult = Result<Result<(), Code>, StoreError>;

/// Handles a signal. A refusal writes nothing.
pub(crate) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    payload: &Value,
) -> WithdrawalResult {
    let Some(signal) = WithdrawalSignal::read(payload) else {
        return Ok(Err(Code::InvalidRequest));
    };
    let Some(sender) = engine.realm.device(&envelope.from.device).cloned() else {
        return Ok(Err(engine.realm.unknown_device_code()));
    };
    let rules = engine.rules(cx);
    if rules.is_blocked(&sender.person)?
        || rules.is_unconfirmed_namesake(&sender.person, &sender.machine)
    {
        return Ok(Err(Code::Refused));
    }

    let withdrawn_at = order::stated_time(payload, envelope.ts)
        .unwrap_or(envelope.ts)
        .max(earliest_credible_time(cx)?);
    match signal.chat {
        Some(place) => {
            remove_chat_message(engine, cx, &sender, signal.message, &place, withdrawn_at)
        }
        None => remove_mail(engine, cx, &sender, &signal.message, withdrawn_at),
    }
}

/// Returns since when a withdrawal can have been on its way: for a week, or throughout this device's
/// recent absence. Its sender chooses its date, so this limits what a stolen device can erase.
fn earliest_credible_time(cx: &TurnContext<'_, '_>) -> Result<Ms, StoreError> {
    let week_ago = cx.wall().minus(TTL_MS);
    let has_just_returned = Ms(kv::get_number(cx.tx, kv::RETURNED_AT)?) > week_ago;
    let last_online =
        kv::get_number(cx.tx, if has_just_returned { kv::OFFLINE_SINCE } else { kv::ONLINE_AT })?;
    Ok(if last_online == 0 { week_ago } else { week_ago.min(Ms(last_online)) })
}

fn remove_chat_message(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &RealmDevice,
    stated_id: Ulid,
    place: &ChatPlace,
    withdrawn_at: Ms,
) -> WithdrawalResult {
    let author = &sender.person;
    let is_own = engine.own_device().is_some_and(|own| own.person == *author);
    let room = match place.room.parse() {
        Ok(RoomKey::Dm(_)) if !is_own => RoomKey::Dm(author.clone()),
        Ok(room) => room,
        Err(_) => return Ok(Err(Code::InvalidRequest)),
    };
    let id = local_id(cx.tx, stated_id, author, &room)?;

    let mut rows = lines::with_id(cx.tx, ChatTable::BOTH, &id)?;
    if id != stated_id {
        rows.extend(lines::with_id(cx.tx, &[ChatTable::Copies], &stated_id)?);
    }
    rows.retain(|row| row.person == *author);
    match rows.first() {
        // A repeated signal finds its own note. A channel's note stays too, so that nobody can hide whom they added.
        Some(row) if row.notice => {
            return tombstones::put_unknown(cx.tx, &id, author, cx.now.wall).map(Ok);
        }
        Some(row) if withdrawn_at.since(row.filed_at) > WINDOW_MS => return Ok(Err(Code::Expired)),
        Some(_) => {
            for row in &rows {
                replace_with_note(engine, cx, row, sender)?;
            }
            return Ok(Ok(()));
        }
        None if tombstones::get(cx.tx, &id, author)?.is_some() => return Ok(Ok(())),
        None => {}
    }

    let needs_note = match &room {
        // The person's other devices get such a chat only as copies.
        RoomKey::Dm(person) if person != author => false,
        RoomKey::Dm(_) => !remove_contact_request(cx, author, &stated_id)?,
        RoomKey::Channel(channel) => {
            channels::get(cx.tx, channel)?.is_some() || !channels::was_left(cx.tx, channel, Ms(0))?
        }
    };
    if needs_note && !crate::people::chats::retention::is_full(engine, cx, sender)? {
        let at = place
            .at
            .clamp(cx.wall().minus(order::RESEND_MS + TTL_MS), cx.wall().plus(order::AHEAD_MS));
        // The note needs the permit that its message would have needed.
        let message = NewChatMessage {
            notice: false,
            ..build_note(engine, sender, id, room, at, place.thread)
        };
        match message.permit(engine, cx)? {
            Ok(permit) => store_note(engine, cx, permit)?,
            // The channel, or its new member, may still be on the way.
            Err(code @ (Code::NotFound | Code::Forbidden)) => return Ok(Err(code)),
            Err(_) => {}
        }
    }
    tombstones::put_unknown(cx.tx, &id, author, cx.now.wall).map(Ok)
}

/// Removes a person's unanswered contact request if it is this message, and returns whether it was.
fn remove_contact_request(
    cx: &mut TurnContext<'_, '_>,
    author: &PersonId,
    id: &Ulid,
) -> Result<bool, StoreError> {
    let Some(request) = contacts::of_person(cx.tx, author, cx.wall())? else { return Ok(false) };
    let is_match = contacts::contents(cx.tx, &request)?
        .is_some_and(|(_, payload)| payload["message"]["messageId"] == id.as_str());
    if is_match {
        erasure::erase_received(cx.tx, &request.id)?;
    }
    Ok(is_match)
}

/// Removes mail that waits for approval, or that no agent has seen.
pub(super) fn remove_mail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &RealmDevice,
    id: &Ulid,
    withdrawn_at: Ms,
) -> WithdrawalResult {
    let author = &sender.person;
    let item = inbox::by_id(cx.tx, id)?.filter(|item| item.from_person == *author);
    let request = held::by_id(cx.tx, id)?.filter(|request| request.person == *author);
    let (arrived_at, is_removable) = match (item, request, tombstones::get(cx.tx, id, author)?) {
        (Some(item), _, _) => {
            let may_be_known = inbox::may_be_known(cx.tx, id)?
                || engine.store_health.unrecorded_fetches.contains(id);
            (item.arrived_at, item.task_id.is_none() && !may_be_known)
        }
        (_, Some(request), _) => (request.at, request.task.is_none()),
        (_, _, Some(Tombstone::Withdrawn)) => return Ok(Ok(())),
        (_, _, None) if !seen::has(cx.tx, &sender.machine, id)? => {
            return tombstones::put_unknown(cx.tx, id, author, cx.now.wall).map(Ok);
        }
        // An agent may have read it before it was deleted.
        _ => return Ok(Err(Code::Expired)),
    };
    if !is_removable || withdrawn_at.since(arrived_at) > WINDOW_MS {
        return Ok(Err(Code::Expired));
    }

    mail_deletion::erase_received(engine, cx, id)?;
    tombstones::put(cx.tx, id, author, Tombstone::Withdrawn).map(Ok)
}
