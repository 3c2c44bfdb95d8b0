//! Detects that a channel's members have different member lists, and makes them agree when the person asks.
//! Spec: §6.8 "Repair"
//!
//! Nothing is repaired automatically, because that could add a removed person again, or remove one who belongs.

use messaging_core::channel::ChannelRecord;
use messaging_core::code::{Code, Failure};
use messaging_core::conv::{ChannelOp, Conv, Persons};
use messaging_core::ids::PersonId;
use messaging_core::limits::{CHANNEL_PERSONS, TTL_MS};
use messaging_core::roster::Role;
use messaging_core::time::Ms;
use messaging_core::{jcs, json};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::channel::Repair;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::channels::{
    check_all_in_realm, format_person_list, full_record, seal_ops, store_change_notice,
    validate_persons,
};
use super::post;
use crate::engine::DaemonEngine;
use crate::people::chats::local_names::unambiguous_channel;
use crate::store::rooms::RoomKey;
use crate::store::{channel_members, channel_removals, channels};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// The members of a channel's `conv` that the specification lacks.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MemberListHint {
    /// The sender's member list.
    #[serde(skip_serializing_if = "Option::is_none")]
    members: Option<Persons>,
    /// The people whose removal the sender remembers.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<Persons>,
    /// Whether the operation only repeats who the sender takes for members already.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) repeated: bool,
}

impl MemberListHint {
    /// Returns the hint for an operation that leads to `record`.
    pub(super) fn of(
        view: &StoreReader<'_>,
        op: &ChannelOp,
        record: &ChannelRecord,
        repeated: bool,
    ) -> Result<Self, StoreError> {
        if !matches!(op, ChannelOp::Post | ChannelOp::Invite { .. }) {
            return Ok(Self { repeated, ..Self::default() });
        }

        let removed = channel_removals::list(view, &record.id)?.into_iter().map(|row| row.person);
        let removed = removed.filter(|person| !record.has(person)).take(CHANNEL_PERSONS).collect();
        Ok(Self {
            members: Persons::new(record.persons.clone()).ok(),
            removed: Persons::new(removed).ok(),
            repeated,
        })
    }

    /// Reads a payload's hint. An invalid one counts as none, as for a peer that ignores hints.
    pub(crate) fn read(payload: &Value) -> Self {
        json::decode(&payload["conv"]).unwrap_or_default()
    }

    /// Drops the lists, which are outdated when an operation is sent again.
    pub(super) fn without_lists(&self) -> Self {
        Self { repeated: self.repeated, ..Self::default() }
    }

    /// Returns `conv` with this hint.
    pub(super) fn add_to(&self, conv: &Conv) -> Result<Value, Failure> {
        let mut value = jcs::to_value(conv)?;
        if let (Some(members), Value::Object(hint)) = (value.as_object_mut(), jcs::to_value(self)?)
        {
            members.extend(hint);
        }
        Ok(value)
    }

    /// Records how the list that the sender had at `sent_at` differs from `record`.
    pub(crate) fn compare(
        &self,
        tx: &mut StoreTx<'_>,
        record: &ChannelRecord,
        sender: &PersonId,
        sent_at: Ms,
    ) -> Result<(), StoreError> {
        let (Some(list), true) = (&self.members, record.has(sender)) else { return Ok(()) };
        let mut list = list.to_vec();

        // A member who was sent a removal and still lists that person has only been offline.
        for removal in channel_removals::list(tx, &record.id)? {
            if removal.told.contains(sender) && sent_at < removal.at.plus(TTL_MS) {
                list.retain(|person| *person != removal.person);
            }
        }
        channel_members::record_list(
            tx,
            record,
            sender,
            &list,
            self.removed.as_deref().unwrap_or_default(),
        )
    }
}

/// Adds and removes people, and sends the resulting list to every member, with operations that all versions know.
///
/// Errors: `not_found` for an unknown channel or person; `forbidden` if anybody but the creator or an admin removes;
/// `invalid_request` for oneself or too many members; `rate_limited`.
pub(crate) fn repair(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    Repair { name, add, remove, .. }: &Repair,
) -> CallResult<RoomKey> {
    let own = engine.signer()?.me.clone();
    let old = unambiguous_channel(engine, cx, name)?.record;
    if !remove.is_empty() && old.creator != own.person && own.role != Role::Admin {
        return Err(CallError::refused(
            Code::Forbidden,
            "only the channel's creator and the team's admins can remove members",
        ));
    }
    if remove.contains(&own.person) {
        return Err(Refusal::field(
            "remove",
            "you cannot remove yourself; leave the channel instead",
        )
        .into());
    }
    check_all_in_realm(&engine.realm, add)?;
    check_all_in_realm(&engine.realm, remove)?;
    let (record, added) = old.without(remove).invite(&own.person, add)?;
    // A disputed person whom the caller skipped may have been removed elsewhere, and must not be invited there again.
    let mut skipped = channel_members::disputed(cx.tx, &record.id)?;
    skipped.retain(|person| !add.contains(person) && *person != own.person);
    let announced = record.without(&skipped);
    let persons = validate_persons(announced.persons.clone())?;
    post::check_pace(
        engine,
        cx,
        &post::recipient_devices(engine, persons.iter().chain(remove.iter())),
    )?;

    // A receiver refuses a whole removal for one person whom it does not list. Removals go first, to make room.
    let mut ops = Vec::new();
    for person in remove {
        let recipients = post::recipient_devices(engine, persons.iter().chain([person]));
        ops.push((
            recipients,
            ChannelOp::Remove { persons: validate_persons(vec![person.clone()])? },
        ));
    }
    let members = post::recipient_devices(engine, persons.iter());
    ops.push((members.clone(), full_record(&engine.realm, &announced)?));
    ops.push((members.clone(), ChannelOp::Invite { persons }));

    // A repeated list undoes no removal, so whom the person chose to add back gets a real invitation too.
    let mut readmitted = channel_members::disputed_removals(cx.tx, &record.id)?;
    readmitted.extend(channel_removals::list(cx.tx, &record.id)?.into_iter().map(|row| row.person));
    let readmitted =
        Persons::new(add.iter().filter(|person| readmitted.contains(person)).cloned().collect());
    let mut ops: Vec<_> = ops.into_iter().map(|op| (op, true)).collect();
    if let Ok(persons) = readmitted {
        ops.push((
            (
                post::recipient_devices(engine, persons.iter()),
                full_record(&engine.realm, &announced)?,
            ),
            false,
        ));
        ops.push(((members, ChannelOp::Invite { persons }), false));
    }
    for (op, repeated) in ops {
        let id = cx.ulid();
        let copies = seal_ops(engine, cx, &id, &record, vec![op], repeated)?;
        // A member who needs no repair refuses these, which is no failure.
        post::send_unrecorded(engine, cx, copies)?;
    }

    let mut text = format!("{} repaired the member list", engine.realm.display_name(&own.person));
    for (verb, persons) in [("added", &added[..]), ("removed", &remove[..])] {
        if !persons.is_empty() {
            text += &format!("; {verb} {}", format_person_list(&engine.realm, persons));
        }
    }
    let room = RoomKey::Channel(record.id);
    let id = cx.ulid();
    channels::set_persons(cx.tx, &record, cx.now.wall)?;
    for person in add.iter().chain(remove.iter()) {
        channel_members::forget_dispute(cx.tx, &record.id, person)?;
    }
    store_change_notice(engine, cx, (id, cx.wall()), room.clone(), &own, text)?;
    Ok(room)
}
