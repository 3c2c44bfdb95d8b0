//! Seals a change of a channel's members, and works out what is left of it when it is sent again.
//! Spec: §6.8 "Delivery"

use messaging_core::channel::ChannelRecord;
use messaging_core::conv::{ChannelConv, ChannelOp, Conv, Persons};
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::json;
use messaging_core::time::Ms;
use serde_json::Value;

use super::MemberListHint;
use super::channels::full_record;
use super::post::{self, SealedChatCopy};
use crate::engine::DaemonEngine;
use crate::realm::{EnvelopeRecipient, RealmState};
use crate::store::channels;
use crate::turn::ctx::{CallResult, TurnContext};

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

    super::resend::track_change(cx.tx, &copies, &payload, made_at)?;
    Ok(copies)
}

/// Returns the payloads that repeat a change, without what later changes have undone.
pub(super) fn remaining_payloads(
    realm: &RealmState,
    cx: &mut TurnContext<'_, '_>,
    payload: Value,
    made_at: Ms,
    to: &PersonId,
) -> CallResult<Vec<Value>> {
    let Ok(Conv::Channel(change)) = json::decode(&payload["conv"]) else {
        return Ok(vec![payload]);
    };
    let record = channels::get(cx.tx, &change.id)?.map(|held| held.record);
    let hint = MemberListHint::read(&payload).without_lists();

    // The original id makes a device that has the change take it for a duplicate.
    let id = json::decode(&payload["message"]["messageId"]).unwrap_or_else(|_| cx.ulid());
    let Some(op) = remaining_op(realm, &change.op, record.as_ref(), to) else {
        return Ok(Vec::new());
    };
    let ops = match op {
        // A receiver refuses a whole removal for one person whom it does not list.
        ChannelOp::Remove { persons } => persons
            .iter()
            .flat_map(|person| Persons::new(vec![person.clone()]))
            .map(|persons| ChannelOp::Remove { persons })
            .collect(),
        op => vec![op],
    };

    let mut payloads = Vec::new();
    for op in ops {
        let id = if payloads.is_empty() { id } else { cx.ulid() };
        let conv = hint.add_to(&Conv::Channel(ChannelConv { op, ..change.clone() }))?;
        payloads.push(post::payload((&id, made_at), change.op.as_str(), None, Some(conv)));
    }
    Ok(payloads)
}

/// Returns what later changes have left of `op`. `record` is `None` once this person has left.
fn remaining_op(
    realm: &RealmState,
    op: &ChannelOp,
    record: Option<&ChannelRecord>,
    to: &PersonId,
) -> Option<ChannelOp> {
    let is_member = |person: &PersonId| record.is_some_and(|record| record.has(person));
    let select = |persons: &Persons, are_members: bool| {
        let selected = persons
            .iter()
            .filter(|person| is_member(person) == are_members && !realm.has_person_left(person));
        Persons::new(selected.cloned().collect()).ok()
    };

    match op {
        ChannelOp::Create { .. } if is_member(to) => full_record(realm, record?).ok(),
        ChannelOp::Invite { persons } if is_member(to) => {
            Some(ChannelOp::Invite { persons: select(persons, true)? })
        }
        ChannelOp::Remove { persons }
            if record.is_none() || is_member(to) || persons.contains(to) =>
        {
            Some(ChannelOp::Remove { persons: select(persons, false)? })
        }
        ChannelOp::Leave if record.is_none() => Some(ChannelOp::Leave),
        _ => None,
    }
}
