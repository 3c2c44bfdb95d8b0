//! `channel.*`: creates, changes and leaves channels, identified by their local names on this
//! device.
//! Spec: §6.8, §8.2 "Chats"

use messaging_core::ids::{ChannelName, PersonId};
use messaging_ipc::methods::channel::{
    ChannelChanged, Create, Members, OneChannel, RenameChannel, Repair,
};
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::Done;
use messaging_store::StoreError;

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::chats;
use crate::store::rooms::RoomKey;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Creates a channel.
pub(super) fn create(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Create,
) -> HandlerResult<ChannelChanged> {
    key_directory::check_records_fresh(engine, cx, &params.persons)?;
    let room = chats::create(engine, cx, params.name, &params.persons)?;
    channel_changed_response(cx, &room)
}

/// Invites persons.
pub(super) fn invite(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Members,
) -> HandlerResult<ChannelChanged> {
    check(engine, cx, params.name.clone(), &params.persons)?;
    let room = chats::invite(engine, cx, &params.name, &params.persons)?;
    channel_changed_response(cx, &room)
}

/// Removes persons.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Members,
) -> HandlerResult<ChannelChanged> {
    check(engine, cx, params.name.clone(), &[])?;
    let room = chats::remove(engine, cx, &params.name, &params.persons)?;
    channel_changed_response(cx, &room)
}

/// Makes the members' lists agree.
pub(super) fn repair(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Repair,
) -> HandlerResult<ChannelChanged> {
    check(engine, cx, params.name.clone(), &[&params.add[..], &params.remove[..]].concat())?;
    let room = chats::repair(engine, cx, &params)?;
    channel_changed_response(cx, &room)
}

/// Chooses a channel's name on this device.
pub(super) fn rename(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: RenameChannel,
) -> HandlerResult<ChannelChanged> {
    let room = chats::local_names::rename(cx, &params.name, &params.to)?;
    channel_changed_response(cx, &room)
}

/// Leaves a channel.
pub(super) fn leave(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: OneChannel,
) -> HandlerResult<Done> {
    check(engine, cx, params.name.clone(), &[])?;
    chats::leave(engine, cx, &params.name)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Checks that the cached keys of a channel's members, and of `others`, are fresh enough to send to
/// them.
fn check(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    name: ChannelName,
    others: &[PersonId],
) -> CallResult<()> {
    let members = chats::addressees(cx.tx, &Room::Channel(name))?;
    key_directory::check_records_fresh(engine, cx, members.iter().chain(others))
}

fn channel_changed_response(
    cx: &TurnContext<'_, '_>,
    room: &RoomKey,
) -> HandlerResult<ChannelChanged> {
    let channel = chats::conversation(cx.tx, room)?.ok_or(CallError::Store(StoreError::Other))?;
    Ok(HandlerResponse::Now(ChannelChanged { channel }))
}
