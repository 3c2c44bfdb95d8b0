//! Takes a message back from the devices that have it: the signal, and the note that replaces a chat message.
//! Spec: §6.8 "Withdrawing and deleting"

mod receiving;
mod sending;

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::json;
use messaging_core::time::Ms;
use messaging_core::withdrawal::withdrawal_conv;
use messaging_ipc::shapes::Direction;
use messaging_store::StoreError;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{NewChatMessage, deletion, emit_message_change, fold_message, retention};
use crate::access::Permit;
use crate::engine::DaemonEngine;
use crate::realm::{RealmDevice, RealmState};
use crate::store::lines::{self, ChatMessageRow};
use crate::store::rooms::RoomKey;
use crate::store::tombstones::Tombstone;
use crate::turn::ctx::TurnContext;

pub(crate) use receiving::receive;
pub(crate) use sending::{excludes, on_receipt, withdraw_chat_message, withdraw_mail};

/// The words of the note, after its author's name.
pub(crate) const NOTE: &str = " withdrew a message";

/// The `conv` of a withdrawal.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "withdraw")]
struct WithdrawalSignal {
    /// A chat message's `messageId`, or the envelope id of mail.
    message: Ulid,
    /// Where a chat message stood, for a device that never got it. Absent for mail.
    #[serde(skip_serializing_if = "Option::is_none")]
    chat: Option<ChatPlace>,
}

#[derive(Debug, Serialize, Deserialize)]
struct ChatPlace {
    /// `channel:` and the channel's id, or `dm:` and the recipient.
    room: String,
    at: Ms,
    #[serde(skip_serializing_if = "Option::is_none")]
    thread: Option<Ulid>,
}

impl WithdrawalSignal {
    fn read(payload: &Value) -> Option<Self> {
        json::decode(withdrawal_conv(payload)?).ok()
    }
}

/// Returns the time of the channel post that a payload withdraws, if it does.
pub(crate) fn post_time(payload: &Value) -> Option<Ms> {
    let place = WithdrawalSignal::read(payload)?.chat?;
    matches!(place.room.parse(), Ok(RoomKey::Channel(_))).then_some(place.at)
}

pub(crate) fn note_text(realm: &RealmState, author: &PersonId) -> String {
    format!("{}{NOTE}", realm.display_name(author))
}

fn build_note(
    engine: &DaemonEngine,
    by: &RealmDevice,
    id: Ulid,
    room: RoomKey,
    at: Ms,
    thread: Option<Ulid>,
) -> NewChatMessage {
    let is_own = engine.own_device().is_some_and(|own| own.person == by.person);
    NewChatMessage {
        id,
        room,
        at,
        thread: thread.filter(|thread| *thread != id),
        person: by.person.clone(),
        device: by.machine,
        label: Some(by.label.clone()),
        agent: None,
        direction: if is_own { Direction::Out } else { Direction::In },
        text: note_text(&engine.realm, &by.person),
        files: Vec::new(),
        notice: true,
        truncated: false,
        state: None,
    }
}

/// Erases a stored message, and puts the note in its place.
fn replace_with_note(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &ChatMessageRow,
    by: &RealmDevice,
) -> Result<(), StoreError> {
    // A copy may share its id with somebody else's original.
    let id = super::local_id(cx.tx, row.id, &row.person, &row.room)?;
    deletion::erase(engine, cx, row, Tombstone::Withdrawn)?;

    let note = build_note(engine, by, id, row.room.clone(), row.at, row.thread);
    let permit = note.permit(engine, cx)?.or(Err(StoreError::Other))?;
    store_note(engine, cx, permit)
}

/// Stores the note as read, under a new sequence number so that polling finds it.
fn store_note(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut note: Permit<'_, ChatMessageRow>,
) -> Result<(), StoreError> {
    if lines::get(cx.tx, &note.id)?.is_some() {
        return Ok(());
    }

    note.mark_as_note();
    note.set_seq(lines::next_seq(cx.tx)?, true);
    lines::insert(cx.tx, &note, &fold_message(&note))?;
    lines::advance_cursor(cx.tx, &note.room)?;
    if note.seq.is_multiple_of(super::BOUND_EVERY) {
        retention::measure(engine, cx, &note.person)?;
    }
    emit_message_change(&engine.ipc, cx, &note)
}
