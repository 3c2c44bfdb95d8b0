//! `channel.*`: founding, changing and leaving channels, by the names that this machine holds them under.
//! Spec: §6.8, §8.2 "Chats"

use messaging_core::ids::{ChannelName, PersonId};
use messaging_ipc::params::channel::{Create, Members, OneChannel};
use messaging_ipc::results::Done;
use messaging_ipc::results::conv::ChannelChanged;
use messaging_ipc::scalars::Room;
use messaging_store::StoreError;

use super::{Answer, Call, Handled};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::chats;
use crate::store::rooms::RoomKey;
use crate::turn::work::{Halt, Step, Work};

/// Founds a channel.
pub(super) fn create(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    _: &Call,
    params: Create,
) -> Handled<ChannelChanged> {
    key_directory::check(engine, work, &params.persons)?;
    let room = chats::create(engine, work, params.name, &params.persons)?;
    changed(work, &room)
}

/// Invites persons.
pub(super) fn invite(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    _: &Call,
    params: Members,
) -> Handled<ChannelChanged> {
    check(engine, work, params.name.clone(), &params.persons)?;
    let room = chats::invite(engine, work, &params.name, &params.persons)?;
    changed(work, &room)
}

/// Removes persons.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    _: &Call,
    params: Members,
) -> Handled<ChannelChanged> {
    check(engine, work, params.name.clone(), &[])?;
    let room = chats::remove(engine, work, &params.name, &params.persons)?;
    changed(work, &room)
}

/// Leaves a channel.
pub(super) fn leave(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    _: &Call,
    params: OneChannel,
) -> Handled<Done> {
    check(engine, work, params.name.clone(), &[])?;
    chats::leave(engine, work, &params.name)?;
    Ok(Answer::Now(Done::OK))
}

/// Whether what is held of a channel's members, and of others, is new enough to tell them something.
fn check(
    engine: &mut DaemonEngine,
    work: &Work<'_, '_>,
    name: ChannelName,
    others: &[PersonId],
) -> Step<()> {
    let members = chats::addressees(work.tx, &Room::Channel(name))?;
    key_directory::check(engine, work, members.iter().chain(others))
}

fn changed(work: &Work<'_, '_>, room: &RoomKey) -> Handled<ChannelChanged> {
    let channel = chats::conversation(work.tx, room)?.ok_or(Halt::Store(StoreError::Other))?;
    Ok(Answer::Now(ChannelChanged { channel }))
}
