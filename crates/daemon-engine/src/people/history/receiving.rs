//! Applies a linked device's signal: its answer, and its page of copies and read marks.
//! Spec: §6.8 "Linked devices"

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::channel::{self, ChannelRecord};
use messaging_core::code::Code;
use messaging_core::conv::{ChannelConv, ChannelOp, Conv};
use messaging_core::file::FILES_PER_LINE;
use messaging_core::history::signal_data;
use messaging_core::ids::{MachineId, PersonId};
use messaging_core::json::{self, utf16_cut};
use messaging_core::limits::{CHANNEL_PERSONS, CHANNELS, CHAT_CHARS};
use messaging_core::time::Ms;
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{CopySource, Direction, LineState};
use messaging_store::{StoreError, StoreTx};
use serde_json::Value;

use super::sending::rewind;
use super::signal::{HistoryLine, HistorySignal};
use crate::access;
use crate::access::chats::StoringChatMessage;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::key_directory;
use crate::people::approvers::other_own_device;
use crate::people::chats::{self, ChannelNameCache, withdrawal};
use crate::realm::RealmDevice;
use crate::store::channels::{self, ChannelRow};
use crate::store::lines::{self, ChatMessageRow, ChatTable, ReadScope};
use crate::store::rooms::RoomKey;
use crate::store::{history_links, kv};
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// Handles a signal. It gets no receipt, and is dropped unless the person has linked its sender.
pub(crate) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &MachineId,
    payload: &Value,
) -> Result<(), StoreError> {
    let dropped = |code| LogEvent::InboundDropped { device: Some(*from), r#type: "message", code };
    let (Some(sender), Some(mut progress)) =
        (other_own_device(engine, from).cloned(), history_links::progress(cx.tx, from)?)
    else {
        cx.log(dropped(Code::Forbidden));
        return Ok(());
    };
    let data = signal_data(payload).unwrap_or(&Value::Null);
    let Ok(signal) = json::decode::<HistorySignal>(data) else {
        cx.log(dropped(Code::InvalidRequest));
        return Ok(());
    };

    // A device that linked this one earlier continues from its old position, and must be asked to start again.
    if !progress.heard && signal.after.is_none() && !signal.resend {
        progress.has_gap = true;
        progress.owes_answer = true;
    }
    progress.heard = true;
    match signal.have {
        Some(have) if signal.resend => {
            rewind(&mut progress, have, kv::get_number(cx.tx, kv::CHAT_SEQ)?)
        }
        Some(have) if have <= progress.sent => progress.unanswered.retain(|page| page.up_to > have),
        _ => {}
    }

    if let (Some(after), Some(up_to)) = (signal.after, signal.up_to) {
        for conv in signal.channels {
            add_channel(engine, cx, &sender.person, conv)?;
        }
        let lines = data["lines"].as_array().into_iter().flatten();
        store_page(engine, cx, &sender, lines.filter_map(|line| json::decode(line).ok()))?;

        progress.owes_answer = true;
        progress.has_gap = after > progress.have;
        // The position may go back, because the sender's counter does after a restore.
        if !progress.has_gap {
            progress.have = up_to;
        }
    }

    engine.history.schedule(cx.mono());
    history_links::set(cx.tx, from, Some(&progress))
}

/// Adds a channel, unless this device knows it or has ever left it.
fn add_channel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    own: &PersonId,
    conv: Conv,
) -> Result<(), StoreError> {
    let Conv::Channel(ChannelConv { id, name, op: ChannelOp::Create { persons, creator } }) = conv
    else {
        return Ok(());
    };
    if !persons.contains(own)
        || channels::get(cx.tx, &id)?.is_some()
        || channels::was_left(cx.tx, &id, Ms(0))?
    {
        return Ok(());
    }
    let used_names = channels::local_names(cx.tx)?;
    let former_names =
        if creator == *own { Vec::new() } else { channels::former_names(cx.tx, &id)? };
    let local =
        channel::local_name(&name, |name| used_names.contains(name) || former_names.contains(name));
    let (Ok(local), true) = (local, used_names.len() < CHANNELS) else { return Ok(()) };

    let persons =
        persons.iter().filter(|person| engine.realm.may_contain(person)).cloned().collect();
    let record = ChannelRecord { id, name, creator, persons };
    key_directory::look_up(engine, cx, &record.persons)?;
    channels::insert(cx.tx, &ChannelRow { record, local, created_at: cx.wall() })
}

fn store_page(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &RealmDevice,
    page: impl Iterator<Item = HistoryLine>,
) -> Result<(), StoreError> {
    let now = cx.wall();
    let expired_until =
        engine.config.retention.chats.days().map(|days| now.minus(u64::from(days) * 86_400_000));
    let mut names = ChannelNameCache::default();
    let mut last_copies = BTreeMap::new();
    let mut read_rooms = BTreeSet::new();

    for entry in page {
        let is_read = entry.read;
        let Some(mut copy) = to_row(entry, sender, now) else { continue };
        // A direct chat has no other kind of note.
        if copy.notice && matches!(copy.room, RoomKey::Dm(_)) {
            if !copy.text.ends_with(withdrawal::NOTE) {
                continue;
            }
            copy.text = withdrawal::note_text(&engine.realm, &copy.person);
        }
        if names.resolve_room(cx.tx, &copy.room)?.is_none() {
            continue;
        }

        match lines::with_id(cx.tx, ChatTable::BOTH, &copy.id)?
            .into_iter()
            .find(|row| row.person == copy.person)
        {
            Some(known) => {
                // An author can send two devices different texts under one id.
                if is_read && known.room == copy.room && (known.notice || known.text == copy.text) {
                    lines::mark_read(
                        cx.tx,
                        known.table(),
                        &known.room,
                        ReadScope::Only(&[known.seq]),
                    )?;
                    read_rooms.insert(known.room.clone());
                }
                advance_state(cx.tx, known, copy)?;
            }
            None if expired_until.is_some_and(|until| copy.at <= until) => {}
            None => {
                let Ok(mut copy) = access::decide(
                    &engine.rules(cx),
                    cx,
                    StoringChatMessage { row: copy, is_backlog: false },
                )?
                else {
                    continue;
                };
                copy.set_seq(lines::next_seq(cx.tx)?, is_read);
                lines::insert(cx.tx, &copy, &chats::fold_message(&copy))?;
                last_copies.insert(copy.room.clone(), copy);
            }
        }
    }

    for room in &read_rooms {
        lines::advance_cursor(cx.tx, room)?;
    }
    for copy in last_copies.values() {
        announce(engine, cx, &mut names, copy)?;
    }
    Ok(())
}

/// Tells the clients that asked for copies about a room's last new one, and looks up the name of a direct chat's person.
fn announce(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    names: &mut ChannelNameCache,
    copy: &ChatMessageRow,
) -> Result<(), StoreError> {
    if let RoomKey::Dm(person) = &copy.room {
        key_directory::look_up(engine, cx, std::slice::from_ref(person))?;
    }

    let Some(event) = chats::build_change_event(names, cx, copy)? else { return Ok(()) };
    for conn in engine.ipc.copy_followers() {
        cx.emit(DaemonEffect::IpcSend { conn, line: event.line(), answers: false });
    }
    Ok(())
}

/// Builds a copy without its numbers, within the limits of an original. `None` if its room or author is impossible.
fn to_row(
    HistoryLine { mut line, channel, .. }: HistoryLine,
    sender: &RealmDevice,
    now: Ms,
) -> Option<ChatMessageRow> {
    let is_own = line.person == sender.person;
    let room = match line.conversation {
        Room::Channel(_) => RoomKey::Channel(channel?),
        Room::Dm(person) if is_own || line.person == person => RoomKey::Dm(person),
        Room::Dm(_) => return None,
    };
    let text = utf16_cut(line.text.as_untrusted(), CHAT_CHARS);
    line.files.truncate(FILES_PER_LINE);

    Some(ChatMessageRow {
        id: line.id,
        seq: 0,
        change_seq: 0,
        read_seq: None,
        room,
        person: line.person,
        device: line.device,
        label: line.label,
        agent: line.agent,
        direction: if is_own { line.direction } else { Direction::In },
        truncated: line.truncated.is_some() || text.len() < line.text.as_untrusted().len(),
        text: text.to_owned(),
        files: line.files,
        thread: line.thread.filter(|thread| *thread != line.id),
        notice: line.notice.is_some(),
        state: line.state,
        refused: line.refused.into_iter().flatten().take(CHANNEL_PERSONS).collect(),
        code: line.code,
        is_late: false,
        at: line.at.min(now.plus(chats::order::AHEAD_MS)),
        filed_at: line.at.min(now),
        copied_from: Some(CopySource::new(sender.machine, sender.label.clone())),
    })
}

/// Gives a stored copy a later delivery state. A state never goes back, or three devices could pass changes around for ever.
fn advance_state(
    tx: &mut StoreTx<'_>,
    known: ChatMessageRow,
    copy: ChatMessageRow,
) -> Result<(), StoreError> {
    let rank = |row: &ChatMessageRow| {
        let order = [LineState::Sent, LineState::Held, LineState::Refused, LineState::Delivered];
        (order.iter().position(|state| Some(*state) == row.state), row.refused.len())
    };
    if known.copied_from.is_none() || rank(&copy) <= rank(&known) {
        return Ok(());
    }

    let change_seq = lines::next_seq(tx)?;
    lines::set_state(
        tx,
        &ChatMessageRow {
            state: copy.state,
            refused: copy.refused,
            code: copy.code,
            change_seq,
            ..known
        },
    )
}
