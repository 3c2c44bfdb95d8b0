//! Resends a change of a channel's members until each device has decrypted it. A device that missed
//! a removal would keep writing to the removed person.
//! Spec: §6.8 "Delivery"

use messaging_core::channel::ChannelRecord;
use messaging_core::conv::{ChannelConv, ChannelOp, Conv, Persons};
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::receipt::Receipt;
use messaging_core::time::Ms;
use messaging_store::StoreError;

use super::MemberListHint;
use super::channels::full_record;
use super::post::{self, SealedChatCopy};
use crate::engine::DaemonEngine;
use crate::realm::{EnvelopeRecipient, RealmState};
use crate::store::channel_changes::{self, ChannelChangeRow};
use crate::store::channels;
use crate::transport::receipts::{is_undecrypted, resend_at};
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};

/// Seals a change for each device, and tracks its envelopes.
pub(super) fn seal(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    (id, made_at): (&Ulid, Ms),
    change: ChannelConv,
    hint: &MemberListHint,
    targets: Vec<EnvelopeRecipient>,
) -> CallResult<Vec<SealedChatCopy>> {
    let op_name = change.op.as_str();
    let conv = Conv::Channel(change);
    let payload = post::payload((id, made_at), op_name, None, Some(hint.add_to(&conv)?));
    let copies = post::seal(engine, cx, None, None, &payload, targets)?;

    for SealedChatCopy { to, sealed } in &copies {
        let (Ok(sealed), Some(device)) = (sealed, engine.realm.device(&to.device)) else {
            continue;
        };
        let row = ChannelChangeRow {
            envelope: sealed.id,
            device: to.device,
            conv: conv.clone(),
            made_at,
            sent_at: sealed.ts,
            enc: device.enc,
            rejected: false,
        };
        channel_changes::insert(cx.tx, &row)?;
    }
    Ok(copies)
}

/// Applies a receipt that `from` signed, if it is for a change.
pub(super) fn apply_receipt(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &MachineId,
    receipt: &Receipt,
) -> Result<(), StoreError> {
    let row = channel_changes::get(cx.tx, &receipt.reference)?;
    let Some(row) = row.filter(|row| row.device == *from) else { return Ok(()) };
    if !is_undecrypted(receipt.code) {
        return channel_changes::delete(cx.tx, &row.envelope);
    }

    channel_changes::set_rejected(cx.tx, &row.envelope)?;
    if has_new_key(&engine.realm, &row) { resend_changes(engine, cx) } else { Ok(()) }
}

/// Resends the changes that are due, as far as the rate limit allows.
pub(crate) fn resend_changes(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    // Changes that undo these may still wait at the relay.
    if !engine.link.is_caught_up() {
        return Ok(());
    }

    for row in channel_changes::rejected_or_overdue(cx.tx, cx.wall().minus(TTL_MS + CLOCK_SKEW_MS))?
    {
        let is_due =
            has_new_key(&engine.realm, &row) || resend_at(row.made_at, row.sent_at) <= cx.wall();
        if is_due && split_refusal(resend_one(engine, cx, &row))?.is_ok() {
            channel_changes::delete(cx.tx, &row.envelope)?;
        }
    }
    Ok(())
}

fn has_new_key(realm: &RealmState, row: &ChannelChangeRow) -> bool {
    realm.device(&row.device).is_some_and(|device| device.enc != row.enc)
}

fn resend_one(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &ChannelChangeRow,
) -> CallResult<()> {
    if cx.wall().since(row.made_at) >= GIVE_UP_MS {
        return Ok(());
    }
    let device = engine.realm.device(&row.device);
    let (Some(device), Conv::Channel(change)) = (device, &row.conv) else { return Ok(()) };
    let recipient = EnvelopeRecipient::of(device, None);
    post::check_pace(engine, cx, std::slice::from_ref(&recipient))?;

    let record = channels::get(cx.tx, &change.id)?.map(|held| held.record);
    for op in remaining_ops(&engine.realm, &change.op, record.as_ref(), &recipient.person) {
        let id = cx.ulid();
        let change = ChannelConv { op, ..change.clone() };
        let copies = seal(
            engine,
            cx,
            (&id, row.made_at),
            change,
            &MemberListHint::default(),
            vec![recipient.clone()],
        )?;
        post::send_unrecorded(engine, cx, copies)?;
    }
    Ok(())
}

/// Returns what later changes have left of `op`. `record` is `None` once this person has left.
fn remaining_ops(
    realm: &RealmState,
    op: &ChannelOp,
    record: Option<&ChannelRecord>,
    to: &PersonId,
) -> Vec<ChannelOp> {
    let is_member = |person: &PersonId| record.is_some_and(|record| record.has(person));
    // Each person gets an operation, because a receiver refuses a whole list for one unknown person.
    let ops_for_persons = |persons: &Persons, are_members: bool, op: fn(Persons) -> ChannelOp| {
        let persons = persons.iter().filter(|person| is_member(person) == are_members);
        persons.flat_map(|person| Persons::new(vec![person.clone()])).map(op).collect()
    };

    match op {
        ChannelOp::Create { .. } if is_member(to) => {
            record.iter().flat_map(|record| full_record(realm, record)).collect()
        }
        ChannelOp::Invite { persons } => {
            ops_for_persons(persons, true, |persons| ChannelOp::Invite { persons })
        }
        ChannelOp::Remove { persons } => {
            ops_for_persons(persons, false, |persons| ChannelOp::Remove { persons })
        }
        ChannelOp::Leave if record.is_none() => vec![ChannelOp::Leave],
        ChannelOp::Create { .. } | ChannelOp::Leave | ChannelOp::Post => Vec::new(),
    }
}

/// For how long a change is resent: 90 days.
const GIVE_UP_MS: u64 = 90 * 86_400_000;
