//! Makes a channel's name mean one channel, although two people can choose the same one.
//! Spec: §6.8 "Receiver rules"

use messaging_core::code::Code;
use messaging_core::ids::ChannelName;
use messaging_ipc::error::Refusal;

use super::channels::require_channel;
use crate::engine::DaemonEngine;
use crate::people::notices::verified_name;
use crate::store::channels::{self, ChannelRow};
use crate::store::rooms::RoomKey;
use crate::turn::ctx::{CallResult, TurnContext};

/// Returns the channel with a name, for a call that sends something to it, gives access to it or clears it.
///
/// Errors: `not_found`; `invalid_state` while the name could mean another channel.
pub(crate) fn unambiguous_channel(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    name: &ChannelName,
) -> CallResult<ChannelRow> {
    let channel = require_channel(cx, name)?;
    let Some(other) = channels::unchosen_namesake(cx.tx, &channel.record)? else {
        return Ok(channel);
    };

    // Each device numbers the channels in the order in which it heard of them.
    let has_one_device = engine.realm.devices_of(&engine.active_member()?.me.person).count() == 1;
    if *name != channel.record.name && has_one_device {
        return Ok(channel);
    }

    let creator = |row: &ChannelRow| verified_name(&engine.realm, &row.record.creator);
    let numbered = if *name == channel.record.name { &other.local } else { name };
    let message = format!(
        "two channels are called #{}: on this device, #{name} is by {} and #{} by {}. Choose a name for one with `messaging channel rename {numbered} NAME`",
        channel.record.name,
        creator(&channel),
        other.local,
        creator(&other),
    );
    Err(Refusal::new(Code::InvalidState, message).into())
}

/// Gives a channel the name that the person chose for it here.
///
/// Errors: `not_found`; `invalid_request` for another channel's name.
pub(crate) fn rename(
    cx: &mut TurnContext<'_, '_>,
    name: &ChannelName,
    to: &ChannelName,
) -> CallResult<RoomKey> {
    let id = require_channel(cx, name)?.record.id;
    if name != to && channels::by_local_name(cx.tx, to)?.is_some() {
        return Err(Refusal::field("to", "a channel with this name already exists").into());
    }

    channels::set_chosen_name(cx.tx, &id, to)?;
    Ok(RoomKey::Channel(id))
}
