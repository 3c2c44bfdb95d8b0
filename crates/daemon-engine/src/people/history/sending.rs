//! Decides which signal a linked device needs next, and fills its page.
//! Spec: §6.8 "Linked devices"

use std::collections::BTreeSet;

use messaging_core::conv::{ChannelConv, ChannelOp, Conv, Persons};
use messaging_core::envelope::SealedType;
use messaging_core::history::signal_payload;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::limits::TTL_MS;
use messaging_ipc::shapes::Direction;
use messaging_store::{StoreError, StoreReader};
use serde_json::json;

use super::signal::{HistoryLine, HistorySignal};
use crate::access;
use crate::access::outgoing::{OutgoingContent, Sealing};
use crate::engine::DaemonEngine;
use crate::people::chats::{self, ChannelNameCache};
use crate::realm::{EnvelopeRecipient, RealmDevice};
use crate::store::history_links::{self, HistoryProgress, UnansweredPage};
use crate::store::lines::{self, ChatMessageRow};
use crate::store::rooms::{self, RoomKey};
use crate::store::{channels, kv, tombstones};
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::transport::outbox;
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};

/// The size of a page's messages and channels, which leaves room for the rest of 256 KiB.
const PAGE_BYTES: usize = 255 << 10;
/// The most messages that one turn looks at.
const SCANNED_MESSAGES: usize = 4_000;
/// The limits of unanswered pages, which leave room for mail in the relay's queue.
const UNANSWERED_PAGES: usize = 200;
const UNANSWERED_BYTES: usize = 16 << 20;
/// How long a connected device may be silent before it is asked again.
const SILENCE_MS: u64 = 3_600_000;

/// Sends a device its next signal, if it needs one. Returns whether another may follow.
pub(super) fn send_next_signal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
) -> Result<bool, StoreError> {
    let Some(stored) = history_links::progress(cx.tx, &device.machine)? else { return Ok(false) };
    if engine.realm.is_key_revoked(&device.machine) {
        return Ok(false);
    }

    let mut progress = stored.clone();
    progress.kept_days = engine.config.retention.chats.days();
    // A longer limit wants the messages that the shorter one dropped.
    if progress.kept_days.unwrap_or(u16::MAX) > stored.kept_days.unwrap_or(u16::MAX) {
        tombstones::forget_those_of_limits(cx.tx)?;
        progress.have = 0;
        progress.has_gap = true;
        progress.owes_answer = true;
    }

    if let Some(signal) =
        next_signal(cx, &mut progress, &device.machine, engine.realm.is_online(&device.machine))?
    {
        // After a refusal, such as a full outbox, the same signal is tried again in a minute.
        if split_refusal(queue(engine, cx, device, &signal))?.is_err() {
            return Ok(false);
        }
    }

    if progress != stored {
        history_links::set(cx.tx, &device.machine, Some(&progress))?;
    }
    Ok(progress != stored)
}

/// Goes back to a position after which the device lacks the pages.
pub(super) fn rewind(progress: &mut HistoryProgress, have: u64, counter: u64) {
    // A position beyond `sent` is from before a restore of this device, whose counter then went back.
    progress.sent = progress.sent.min(have);
    progress.scanned = progress.sent;
    progress.complete_until = counter;
    progress.unanswered.clear();
    progress.owes_page = true;
}

/// Returns the signal that is due, and updates `progress` as if it were sent.
fn next_signal(
    cx: &TurnContext<'_, '_>,
    progress: &mut HistoryProgress,
    device: &MachineId,
    is_online: bool,
) -> Result<Option<HistorySignal>, StoreError> {
    let now = cx.wall();
    let counter = kv::get_number(cx.tx, kv::CHAT_SEQ)?;
    if let Some(expired) =
        progress.unanswered.first().copied().filter(|page| now.distance(page.at) >= TTL_MS)
    {
        rewind(progress, expired.after, counter);
    }

    let mut signal = HistorySignal {
        have: Some(progress.have),
        resend: progress.has_gap || !progress.heard,
        ..HistorySignal::default()
    };
    let bytes = if wants_page(cx.tx, progress, counter, is_online)? {
        fill_page(cx, &mut signal, progress, device, counter)?
    } else {
        0
    };

    let is_silent =
        now.distance(progress.last_signal_at) >= if is_online { SILENCE_MS } else { TTL_MS };
    // An empty page gets an answer too, which shows whether the last page or only its answer was lost.
    let needs_answer = is_silent && !progress.unanswered.is_empty();
    if bytes > 0 || progress.owes_page || needs_answer {
        signal.after = Some(progress.sent);
        signal.up_to = Some(progress.scanned);
        if progress.scanned > progress.sent {
            progress.unanswered.push(UnansweredPage {
                after: progress.sent,
                up_to: progress.scanned,
                bytes,
                at: now,
            });
        }
        progress.sent = progress.scanned;
    } else if !(progress.owes_answer || (is_silent && signal.resend)) {
        return Ok(None);
    }

    progress.owes_answer = false;
    progress.owes_page = false;
    progress.last_signal_at = now;
    Ok(Some(signal))
}

fn wants_page(
    view: &StoreReader<'_>,
    progress: &HistoryProgress,
    counter: u64,
    is_online: bool,
) -> Result<bool, StoreError> {
    let bytes: usize = progress.unanswered.iter().map(|page| page.bytes).sum();
    let has_room =
        progress.unanswered.len() < UNANSWERED_PAGES && bytes + PAGE_BYTES <= UNANSWERED_BYTES;
    if !progress.heard || !has_room || progress.scanned >= counter {
        return Ok(false);
    }

    // Incoming messages already wait at the relay for an offline device.
    Ok(is_online
        || progress.scanned < progress.complete_until
        || lines::has_own_change(view, progress.scanned)?)
}

/// Adds the changes after `progress.scanned` to a signal and advances that position. Returns their size.
fn fill_page(
    cx: &TurnContext<'_, '_>,
    signal: &mut HistorySignal,
    progress: &mut HistoryProgress,
    device: &MachineId,
    counter: u64,
) -> Result<usize, StoreError> {
    let mut names = ChannelNameCache::default();
    let mut listed_channels = BTreeSet::new();
    let mut bytes = 0;
    let mut scanned_count = 0;
    let mut end = counter;

    lines::for_each_change(cx.tx, progress.scanned, |row| {
        let position = row.position();
        let is_from_device =
            row.copied_from.as_ref().is_some_and(|source| source.device == *device);
        let is_known = is_from_device && position == row.seq && position > progress.complete_until;
        let line = if is_known { None } else { to_history_line(cx, &mut names, row)? };

        let new_channel =
            line.as_ref().and_then(|line| line.channel).filter(|id| listed_channels.insert(*id));
        let record = new_channel.map(|id| create_record(cx.tx, &id)).transpose()?.flatten();
        let size =
            line.as_ref().map_or(0, |line| messaging_ipc::line::print(&(line, &record)).len());
        scanned_count += 1;
        if (bytes > 0 && bytes + size > PAGE_BYTES) || scanned_count > SCANNED_MESSAGES {
            end = position - 1;
            return Ok(false);
        }

        // Only a dishonest author's message can exceed a page, and it must not block the others.
        if size <= PAGE_BYTES {
            bytes += size;
            signal.lines.extend(line);
            signal.channels.extend(record);
        } else {
            listed_channels.clear();
        }
        Ok(true)
    })?;

    progress.scanned = end;
    Ok(bytes)
}

/// Converts a row. Returns `None` if its channel was deleted.
fn to_history_line(
    cx: &TurnContext<'_, '_>,
    names: &mut ChannelNameCache,
    row: ChatMessageRow,
) -> Result<Option<HistoryLine>, StoreError> {
    let Some(room) = names.resolve_room(cx.tx, &row.room)? else { return Ok(None) };
    let read =
        row.direction == Direction::In && !row.is_unread(rooms::read_up_to(cx.tx, &row.room)?);
    let channel = match row.room {
        RoomKey::Channel(id) => Some(id),
        RoomKey::Dm(_) => None,
    };

    let mut line = chats::to_chat_line(row, room);
    if line.copied_from.is_none() && line.refused.is_some() {
        chats::set_delivery_reason(cx, &mut line)?;
    }
    // The receiver records this device as the source.
    line.copied_from = None;
    Ok(Some(HistoryLine { line, channel, read }))
}

fn create_record(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<Conv>, StoreError> {
    let Some(record) = channels::get(view, id)?.map(|row| row.record) else { return Ok(None) };
    let op = Persons::new(record.persons)
        .map(|persons| ChannelOp::Create { persons, creator: record.creator });
    Ok(op.ok().map(|op| Conv::Channel(ChannelConv { id: record.id, name: record.name, op })))
}

fn queue(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
    signal: &HistorySignal,
) -> CallResult<Ulid> {
    outbox::check_open(&engine.link, cx.tx)?;
    let payload = signal_payload(&cx.ulid(), &json!(signal));
    let unsealed = UnsealedEnvelope {
        kind: SealedType::Message,
        from_agent: None,
        to: &EnvelopeRecipient::of(device, None),
        reply_to: None,
        payload: &payload,
        at: cx.wall(),
    };
    let permit = access::decide(
        &engine.rules(cx),
        cx,
        Sealing { content: OutgoingContent::History, envelope: unsealed },
    )??;
    outbound::seal_and_queue(engine, cx, &permit)
}
