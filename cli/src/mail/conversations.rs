//! Looks up chats and channels.
//! Spec: §11, §6.8

use messaging_core::code::Code;
use messaging_core::ids::ChannelName;
use messaging_ipc::call;
use messaging_ipc::methods::conv::ListConversations;
use messaging_ipc::scalars::{Count, Room};
use messaging_ipc::shapes::{ConversationKind, ConversationView};

use crate::context::DaemonLink;
use crate::error::CliError;

/// Returns this person's channels, most recently active first.
pub(crate) async fn list_channels(
    link: &DaemonLink<'_>,
) -> Result<Vec<ConversationView>, CliError> {
    let mut conversations = list_conversations(link).await?;
    conversations.retain(|view| view.kind == ConversationKind::Channel);
    Ok(conversations)
}

/// Finds a channel by name.
pub(crate) async fn find(
    link: &DaemonLink<'_>,
    name: &ChannelName,
) -> Result<ConversationView, CliError> {
    let wanted_room = Room::Channel(name.clone());
    let channels = list_channels(link).await?;
    if let Some(view) = channels.iter().find(|view| view.conversation == wanted_room) {
        return Ok(view.clone());
    }

    let names = channels.iter().filter_map(|view| match &view.conversation {
        Room::Channel(name) => Some(name.as_str()),
        Room::Dm(_) => None,
    });
    let meant = crate::input::typo::closest_match(name.as_str(), names);
    Err(CliError::new(Code::NotFound, format!("you are not in a channel called \"#{name}\""))
        .with_remedy("check `messaging channel list`.")
        .with_suggestions(meant.map(|name| format!("#{name}"))))
}

pub(crate) async fn list_conversations(
    link: &DaemonLink<'_>,
) -> Result<Vec<ConversationView>, CliError> {
    let list_params = ListConversations { limit: Count::clamped(u64::MAX), copies: true };
    Ok(link.call::<call::ConvList>(&list_params).await?.conversations)
}
