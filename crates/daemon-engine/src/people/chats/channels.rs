//! Sends channel changes to every member's devices, and checks and applies incoming ones.
//! Spec: §6.8
//!
//! Each change adds a note to the channel, which this daemon writes from the change's fields.

use messaging_core::channel::{self, ChannelRecord, FORGET_MS, Facts, Verdict};
use messaging_core::code::{Code, Failure};
use messaging_core::conv::{ChannelConv, ChannelOp, Persons};
use messaging_core::envelope::Envelope;
use messaging_core::ids::{ChannelName, MachineId, PersonId, Ulid};
use messaging_core::limits::CHANNELS;
use messaging_core::roster::Role;
use messaging_core::time::Ms;
use messaging_ipc::error::Refusal;
use messaging_ipc::event::{ConvChange, Event};
use messaging_ipc::scalars::{Room, True};
use messaging_ipc::shapes::Direction;
use messaging_store::StoreError;
use serde_json::json;

use super::post::{self, SealedChatCopy};
use super::{MemberListHint, NewChatMessage, append_local, changes, order};
use crate::clients::ipc::IpcConnections;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::chats::local_names::unambiguous_channel;
use crate::realm::{EnvelopeRecipient, RealmDevice, RealmState, unknown_person_error};
use crate::store::channels::{self, ChannelRow};
use crate::store::rooms::{self, RoomKey};
use crate::store::{channel_members, channel_removals, kv, lines, notices};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// Creates a channel whose members are this device's person and `others`.
///
/// Errors: `invalid_request` for a name in use, too many channels or an invalid member list;
/// `not_found` for a person without a device; `rate_limited`.
pub(crate) fn create(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    name: ChannelName,
    others: &[PersonId],
) -> CallResult<RoomKey> {
    let own_device = require_own_device(engine)?;
    if channels::by_local_name(cx.tx, &name)?.is_some() {
        return Err(Refusal::field("name", "a channel with this name already exists").into());
    }
    if channels::count(cx.tx)? >= CHANNELS {
        return Err(Refusal::field("name", "this device has the maximum number of channels").into());
    }
    let mut persons = vec![own_device.person.clone()];
    persons.extend_from_slice(others);
    let persons = validate_persons(persons)?;
    check_all_in_realm(&engine.realm, others)?;
    let record = ChannelRecord {
        id: cx.ulid(),
        name: name.clone(),
        creator: own_device.person,
        persons: persons.to_vec(),
    };
    let targets = post::recipient_devices(engine, &record.persons);
    post::check_pace(engine, cx, &targets)?;
    let change_id = cx.ulid();
    let op = ChannelOp::Create { persons, creator: record.creator.clone() };
    let copies = seal_ops(engine, cx, &change_id, &record, vec![(targets, op)], false)?;
    let room = RoomKey::Channel(record.id);
    let text = format!("{} created #{name}", engine.realm.display_name(&record.creator));
    channels::insert(cx.tx, &ChannelRow { record, local: name, created_at: cx.wall() })?;
    announce_change(engine, cx, change_id, &room, text, copies)?;
    Ok(room)
}

/// Invites persons to a channel. Members get the change, and newcomers the whole record.
///
/// Errors: `not_found` for an unknown channel or a person without a device; `invalid_request` for
/// an existing member or too many members; `rate_limited`.
pub(crate) fn invite(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    local: &ChannelName,
    persons: &[PersonId],
) -> CallResult<RoomKey> {
    let own_person = require_own_device(engine)?.person;
    let channel_row = unambiguous_channel(engine, cx, local)?;
    let persons = validate_persons(persons.to_vec())?;
    check_all_in_realm(&engine.realm, &persons)?;
    let (record, added) =
        channel_row.record.invite(&own_person, &persons).map_err(|failure| match failure.code {
            Code::Forbidden => {
                CallError::refused(Code::Forbidden, "you are not a member of this channel")
            }
            _ => Refusal::field("persons", "a channel can have at most 32 members").into(),
        })?;
    if added.len() != persons.len() {
        return Err(Refusal::field("persons", "one of these people is already a member").into());
    }
    let member_devices = post::recipient_devices(engine, &channel_row.record.persons);
    let invitee_devices = post::recipient_devices(engine, persons.iter());
    let all_recipients: Vec<EnvelopeRecipient> =
        member_devices.iter().chain(&invitee_devices).cloned().collect();
    post::check_pace(engine, cx, &all_recipients)?;
    let change_id = cx.ulid();
    let full_record_op = full_record(&engine.realm, &record)?;
    let text = format!(
        "{} added {}",
        engine.realm.display_name(&own_person),
        format_person_list(&engine.realm, &persons)
    );
    let changes =
        vec![(member_devices, ChannelOp::Invite { persons }), (invitee_devices, full_record_op)];
    let copies = seal_ops(engine, cx, &change_id, &record, changes, false)?;
    let room = RoomKey::Channel(record.id);
    channels::set_persons(cx.tx, &record, cx.now.wall)?;
    announce_change(engine, cx, change_id, &room, text, copies)?;
    Ok(room)
}

/// Removes persons from a channel. The removed persons are notified too.
///
/// Errors: `not_found` for an unknown channel or a non-member; `forbidden` unless the caller is the
/// creator or an admin; `invalid_request` for oneself; `rate_limited`.
pub(crate) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    local: &ChannelName,
    persons: &[PersonId],
) -> CallResult<RoomKey> {
    let own_device = require_own_device(engine)?;
    let own_person = own_device.person;
    let is_admin = own_device.role == Role::Admin;
    let channel_row = unambiguous_channel(engine, cx, local)?;
    if !channel_row.record.has(&own_person) {
        return Err(CallError::refused(Code::NotFound, "you are not a member of this channel"));
    }

    let persons = validate_persons(persons.to_vec())?;
    let record =
        channel_row.record.remove(&own_person, is_admin, &persons).map_err(
            |failure| match failure.code {
                Code::Forbidden if engine.realm.directory().is_some() => CallError::refused(
                    Code::Forbidden,
                    "only the channel's creator can remove members",
                ),
                Code::Forbidden => CallError::refused(
                    Code::Forbidden,
                    "only the channel's creator and the team's admins can remove members",
                ),
                Code::NotFound => CallError::refused(
                    Code::NotFound,
                    "one of these people is not a member of the channel",
                ),
                _ => Refusal::field(
                    "persons",
                    "you cannot remove yourself; leave the channel instead",
                )
                .into(),
            },
        )?;

    let targets = post::recipient_devices(engine, &channel_row.record.persons);
    post::check_pace(engine, cx, &targets)?;
    let change_id = cx.ulid();
    let text = format!(
        "{} removed {}",
        engine.realm.display_name(&own_person),
        format_person_list(&engine.realm, &persons)
    );
    let changes = vec![(targets, ChannelOp::Remove { persons })];
    let copies = seal_ops(engine, cx, &change_id, &record, changes, false)?;

    let room = RoomKey::Channel(record.id);
    channels::set_persons(cx.tx, &record, cx.now.wall)?;
    announce_change(engine, cx, change_id, &room, text, copies)?;
    Ok(room)
}

/// Leaves a channel and deletes it locally. Notifies every member, including this person's other
/// devices.
///
/// Errors: `not_found` for an unknown channel; `rate_limited` past the sending rate limit.
pub(crate) fn leave(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    local: &ChannelName,
) -> CallResult<()> {
    let own_person = require_own_device(engine)?.person;
    let channel_row = unambiguous_channel(engine, cx, local)?;
    let targets = post::recipient_devices(engine, &channel_row.record.persons);
    post::check_pace(engine, cx, &targets)?;
    let change_id = cx.ulid();
    let changes = vec![(targets, ChannelOp::Leave)];
    let copies = seal_ops(engine, cx, &change_id, &channel_row.record, changes, false)?;
    // No local chat message tracks these copies.
    post::send_unrecorded(engine, cx, copies)?;
    let left_at = order::after_newest(cx.tx, &RoomKey::Channel(channel_row.record.id), cx.wall())?;
    delete_left_channel(&engine.ipc, cx, &channel_row, &own_person, left_at)?;
    Ok(())
}

/// Sends a new device the channels that its person is in. Otherwise the device would refuse their
/// messages, and an invitation cannot fix that because its person is already a member.
///
/// The person's other devices send the channels. In case those devices are gone, so do the devices
/// of the first other member in each channel's list. Duplicates are refused silently. Beyond the
/// specification: see `docs/decisions/0040-channels-for-a-new-device.md`.
pub(crate) fn send_channels_to_device(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    newcomer: &RealmDevice,
) -> Result<(), StoreError> {
    let person = &newcomer.person;
    let Some((machine, own)) = engine.own_device_and_person() else { return Ok(()) };
    if machine == newcomer.machine {
        return Ok(());
    }
    for ChannelRow { record, .. } in channels::all(cx.tx)? {
        let first_other_member = record.persons.iter().find(|member| *member != person);
        if !record.has(person) || (own != *person && first_other_member != Some(&own)) {
            continue;
        }
        if !send_full_record(engine, cx, newcomer, &record)? {
            break;
        }
    }
    Ok(())
}

/// Sends a channel's record to a member's device that refused a message because it does not know
/// the channel. The device missed the record when it joined, for example because of a rate
/// limit.
pub(super) fn resend_record(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    machine: &MachineId,
    channel: &Ulid,
) -> Result<(), StoreError> {
    let Some(channel_row) = channels::get(cx.tx, channel)? else { return Ok(()) };
    let Some(device) = engine.realm.device(machine).cloned() else { return Ok(()) };
    if channel_row.record.has(&device.person) {
        send_full_record(engine, cx, &device, &channel_row.record)?;
    }
    Ok(())
}

/// Sends a device a channel's full record. Returns whether the rate limit allowed it.
fn send_full_record(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    machine: &RealmDevice,
    record: &ChannelRecord,
) -> Result<bool, StoreError> {
    let recipients = vec![EnvelopeRecipient::of(machine, None)];
    if split_refusal(post::check_pace(engine, cx, &recipients))?.is_err() {
        return Ok(false);
    }
    let change_id = cx.ulid();
    let copies = full_record(&engine.realm, record)
        .and_then(|op| seal_ops(engine, cx, &change_id, record, vec![(recipients, op)], true));
    if let Ok(copies) = split_refusal(copies)? {
        post::send_unrecorded(engine, cx, copies)?;
    }
    Ok(true)
}

/// Returns the whole record, without persons who have left the realm.
pub(super) fn full_record(realm: &RealmState, record: &ChannelRecord) -> CallResult<ChannelOp> {
    let persons = record.persons.iter().filter(|person| !realm.has_person_left(person));
    let persons = validate_persons(persons.cloned().collect())?;
    Ok(ChannelOp::Create { persons, creator: record.creator.clone() })
}

fn require_own_device(engine: &DaemonEngine) -> Result<RealmDevice, Failure> {
    engine.signer().map(|ready| ready.me.clone())
}

pub(super) fn require_channel(
    cx: &TurnContext<'_, '_>,
    local: &ChannelName,
) -> CallResult<ChannelRow> {
    channels::by_local_name(cx.tx, local)?
        .ok_or_else(|| CallError::refused(Code::NotFound, "unknown channel"))
}

pub(super) fn validate_persons(persons: Vec<PersonId>) -> Result<Persons, CallError> {
    Persons::new(persons).map_err(|_| {
        Refusal::field("persons", "expected 1 to 32 people, without duplicates").into()
    })
}

pub(super) fn check_all_in_realm(realm: &RealmState, persons: &[PersonId]) -> CallResult<()> {
    if persons.iter().all(|person| realm.has_current_device(person)) {
        Ok(())
    } else {
        Err(unknown_person_error())
    }
}

/// Seals the operation for each group of devices.
pub(super) fn seal_ops(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    change: &Ulid,
    record: &ChannelRecord,
    changes: Vec<(Vec<EnvelopeRecipient>, ChannelOp)>,
    repeated: bool,
) -> CallResult<Vec<SealedChatCopy>> {
    let at = order::after_newest(cx.tx, &RoomKey::Channel(record.id), cx.wall())?;
    let mut copies = Vec::new();
    for (targets, op) in changes {
        let hint = MemberListHint::of(cx.tx, &op, record, repeated)?;
        let conv = ChannelConv { id: record.id, name: record.name.clone(), op };
        copies.extend(changes::seal(engine, cx, (change, at), conv, &hint, targets)?);
    }
    Ok(copies)
}

/// Stores a local note about this device's change, and sends the change.
fn announce_change(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    change: Ulid,
    room: &RoomKey,
    text: String,
    copies: Vec<SealedChatCopy>,
) -> Result<(), CallError> {
    let own_device = require_own_device(engine)?;
    let at = order::after_newest(cx.tx, room, cx.wall())?;
    store_change_notice(engine, cx, (change, at), room.clone(), &own_device, text)?;
    post::send(engine, cx, &change, copies)?;
    Ok(())
}

/// Stores a note in the channel about a change that `by` made.
pub(super) fn store_change_notice(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    (id, at): (Ulid, Ms),
    room: RoomKey,
    by: &RealmDevice,
    text: String,
) -> Result<(), StoreError> {
    let person = by.person.clone();
    let is_own = engine.rules(cx).is_own_device(&by.machine);
    let line = NewChatMessage {
        files: Vec::new(),
        id,
        room,
        person,
        device: by.machine,
        label: Some(by.label.clone()),
        agent: None,
        direction: if is_own { Direction::Out } else { Direction::In },
        text,
        thread: None,
        notice: true,
        truncated: false,
        state: None,
        at,
    };
    append_local(engine, cx, line).map(drop)
}

/// Checks and applies a change from `sender`. A rejection writes nothing.
pub(crate) fn apply_remote_op(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    sender: &RealmDevice,
    conv: &ChannelConv,
    hint: &MemberListHint,
    (change, stated_at): (Ulid, Option<Ms>),
) -> Result<Result<(), Code>, StoreError> {
    let Some((_, own)) = engine.own_device_and_person() else {
        return Ok(Err(engine.realm.unknown_device_code()));
    };
    let held = channels::get(cx.tx, &conv.id)?;
    let used_local_names = channels::local_names(cx.tx)?;
    let author = sender.person.clone();
    let is_own_choice =
        matches!(&conv.op, ChannelOp::Create { creator, .. } if *creator == own && author == own);
    let former_names =
        if is_own_choice { Vec::new() } else { channels::former_names(cx.tx, &conv.id)? };

    let room = RoomKey::Channel(conv.id);
    let changed_at =
        stated_at.map_or_else(|| order::estimate_time(cx.tx, &room, envelope.ts), Ok)?;
    let left_at = channels::departure_time(cx.tx, &conv.id)?;
    // An invitation that was written after this person had left is not one that crossed their leaving.
    let is_invited_back = !hint.repeated && stated_at > left_at;
    let verdict = channel::judge(
        conv,
        &Facts {
            own: &own,
            sender: &author,
            admin: sender.role == Role::Admin,
            held: held.as_ref().map(|held| &held.record),
            left: !is_invited_back && channels::was_left(cx.tx, &conv.id, cx.wall())?,
            count: used_local_names.len(),
            taken: &|name| used_local_names.contains(name) || former_names.contains(name),
            admissible: &|person| engine.realm.may_contain(person),
        },
    );
    let verdict = match verdict {
        Ok(verdict) => verdict,
        Err(failure) => return Ok(Err(failure.code)),
    };

    let author_name = engine.realm.display_name(&author);
    let text = match verdict {
        Verdict::Post => return Ok(Err(Code::InvalidRequest)),
        Verdict::Deleted => {
            // Only the person's own choice deletes their messages.
            if let Some(held) = &held
                && engine.rules(cx).is_own_device(&sender.machine)
            {
                return delete_left_channel(&engine.ipc, cx, held, &author, changed_at).map(Ok);
            }
            channels::close(cx.tx, &conv.id)?;
            channels::record_departure(cx.tx, &conv.id, changed_at, cx.now.wall.plus(FORGET_MS))?;
            match conv.op {
                ChannelOp::Leave => format!("{author_name} left, on {}", sender.label),
                _ => format!("{author_name} removed {}", engine.realm.display_name(&own)),
            }
        }
        Verdict::Created { record, local } => {
            let local = channels::local_name(cx.tx, &record.id)?.unwrap_or(local);
            // If the sender did not create the channel, then sending its record to this person
            // amounts to an invitation.
            let text = if record.creator == author && !hint.repeated && left_at.is_none() {
                format!("{author_name} created #{local}")
            } else if hint.repeated || author == own || record.creator == own {
                format!("{} is in #{local}", engine.realm.display_name(&own))
            } else {
                format!("{author_name} added {}", engine.realm.display_name(&own))
            };
            key_directory::look_up(engine, cx, &record.persons)?;
            channels::insert(cx.tx, &ChannelRow { record, local, created_at: cx.wall() })?;
            text
        }
        Verdict::Invited { mut record, mut added } => {
            // Neither an earlier invitation nor a repeated list undoes a removal.
            for removal in channel_removals::list(cx.tx, &record.id)? {
                if (hint.repeated || changed_at < removal.at) && added.contains(&removal.person) {
                    added.retain(|person| *person != removal.person);
                    record = record.without(&[removal.person]);
                }
            }
            key_directory::look_up(engine, cx, &added)?;
            channels::set_persons(cx.tx, &record, changed_at)?;
            hint.compare(cx.tx, &record, &author, envelope.ts)?;
            match &conv.op {
                _ if added.is_empty() && hint.repeated => return Ok(Ok(())),
                ChannelOp::Invite { persons } if added.is_empty() => {
                    format!("{author_name} added {}", format_person_list(&engine.realm, persons))
                }
                _ => format!("{author_name} added {}", format_person_list(&engine.realm, &added)),
            }
        }
        Verdict::Left { record } => {
            channels::set_persons(cx.tx, &record, changed_at)?;
            format!("{author_name} left")
        }
        Verdict::Removed { record, removed } => {
            channels::set_persons(cx.tx, &record, changed_at)?;
            format!("{author_name} removed {}", format_person_list(&engine.realm, &removed))
        }
    };

    store_change_notice(engine, cx, (change, changed_at), room, sender, text)?;
    Ok(Ok(()))
}

/// Deletes a channel that this person has left, with its messages, and records the departure. A
/// long history is deleted in steps by [`purge_deleted_messages`], and is hidden meanwhile.
fn delete_left_channel(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    held: &ChannelRow,
    by: &PersonId,
    at: Ms,
) -> Result<(), StoreError> {
    let room = RoomKey::Channel(held.record.id);
    lines::forget_room(cx.tx, &room, LINES_AT_ONCE)?;
    rooms::forget_cursor(cx.tx, &room)?;
    notices::forget_room(cx.tx, &room)?;
    channels::delete(cx.tx, &held.record.id)?;
    channels::record_departure(cx.tx, &held.record.id, at, cx.now.wall.plus(FORGET_MS))?;
    let seq = lines::next_seq(cx.tx)?;
    kv::set(cx.tx, kv::CHAT_DELETED_SEQ, &seq.to_string())?;
    let event = Event::Conv {
        conversation: Room::Channel(held.local.clone()),
        id: None,
        person: by.clone(),
        seq,
        change: ConvChange::Channel,
        deleted: Some(True),
    };
    subscriptions::emit_conversation_event(ipc, cx, &event);
    Ok(())
}

/// Deletes a batch of messages from deleted channels. Returns whether there may be more.
pub(crate) fn purge_deleted_messages(cx: &mut TurnContext<'_, '_>) -> Result<bool, StoreError> {
    Ok(lines::forget_left(cx.tx, LINES_AT_ONCE)? == LINES_AT_ONCE)
}

/// Removes a person from every channel, if a device's removal has left them outside the realm.
pub(crate) fn remove_departed_person(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
    last_device: Option<&MachineId>,
) -> Result<(), StoreError> {
    if !engine.realm.has_person_left(person) {
        return Ok(());
    }
    let realm = if engine.realm.directory().is_some() { "directory" } else { "team" };

    for ChannelRow { record, .. } in
        channels::all(cx.tx)?.into_iter().filter(|row| row.record.has(person))
    {
        channels::set_persons(cx.tx, &record.without(std::slice::from_ref(person)), cx.now.wall)?;
        channel_members::record_former(cx.tx, person, &record.id)?;
        let Some(own_device) = engine.own_device() else { continue };

        // Each of this person's devices writes the note under the same id, so that linked ones show it once.
        let id = super::derive_id(&json!([record.id, person, last_device]))?;
        let id = if lines::get(cx.tx, &id)?.is_some() { cx.ulid() } else { id };
        let text = format!("{} left the {realm}", engine.realm.display_name(person));
        store_change_notice(
            engine,
            cx,
            (id, cx.wall()),
            RoomKey::Channel(record.id),
            own_device,
            text,
        )?;
    }
    Ok(())
}

/// Formats a list of persons for a sentence.
pub(super) fn format_person_list(realm: &RealmState, persons: &[PersonId]) -> String {
    list(persons.iter().map(|person| realm.display_name(person)).collect())
}

fn list(persons: Vec<String>) -> String {
    let text = persons.get(..SHOWN).unwrap_or(&persons).join(", ");
    match persons.len().saturating_sub(SHOWN) {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

/// The number of a channel's messages deleted per turn.
const LINES_AT_ONCE: usize = 1_000;
/// The maximum number of persons named in a sentence.
const SHOWN: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_names_five_persons_and_counts_the_rest() {
        let persons = |n: usize| -> Vec<String> { (0..n).map(|n| format!("p{n}")).collect() };
        assert_eq!(list(persons(1)), "p0");
        assert_eq!(list(persons(5)), "p0, p1, p2, p3, p4");
        assert_eq!(list(persons(8)), "p0, p1, p2, p3, p4 and 3 more");
    }
}
