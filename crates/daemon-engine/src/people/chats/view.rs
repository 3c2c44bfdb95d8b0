//! Converts chat messages and conversations to IPC results, and resolves conversation names.
//! Spec: §8.2 "Chats"

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::{ChannelName, PersonId, Ulid};
use messaging_core::json::utf16_cut;
use messaging_core::peer_text::PeerText;
use messaging_ipc::scalars::{Room, True};
use messaging_ipc::shapes::{ChatLine, ConversationKind, ConversationView};
use messaging_store::{StoreError, StoreReader};

use crate::realm::{self, RealmState};
use crate::store::channel_members;
use crate::store::channels::{self, ChannelRow};
use crate::store::lines::{self, ChatMessageRow, ChatPageStart, ChatTable};
use crate::store::rooms::{self, RoomKey};
use crate::turn::ctx::{CallError, CallResult};

/// A cache of channel names.
#[derive(Debug, Default)]
pub(crate) struct ChannelNameCache(BTreeMap<Ulid, Option<ChannelName>>);

impl ChannelNameCache {
    /// Returns a room with its local name, or `None` for a deleted channel.
    pub(crate) fn resolve_room(
        &mut self,
        view: &StoreReader<'_>,
        key: &RoomKey,
    ) -> Result<Option<Room>, StoreError> {
        let id = match key {
            RoomKey::Dm(person) => return Ok(Some(Room::Dm(person.clone()))),
            RoomKey::Channel(id) => id,
        };
        let name = match self.0.get(id) {
            Some(name) => name.clone(),
            None => {
                let name = channels::local_name(view, id)?;
                self.0.insert(*id, name.clone());
                name
            }
        };
        Ok(name.map(Room::Channel))
    }
}

/// Lists the recipients of a conversation; empty for an unknown one.
pub(crate) fn addressees(view: &StoreReader<'_>, room: &Room) -> Result<Vec<PersonId>, StoreError> {
    Ok(match room {
        Room::Dm(person) => vec![person.clone()],
        Room::Channel(name) => {
            channels::by_local_name(view, name)?.map(|held| held.record.persons).unwrap_or_default()
        }
    })
}

/// Resolves a conversation for writing.
///
/// Errors: `not_found` for a person without a device, or an unknown channel.
pub(crate) fn resolve_for_writing(
    realm: &RealmState,
    view: &StoreReader<'_>,
    room: &Room,
) -> CallResult<RoomKey> {
    match room {
        Room::Dm(person) if realm.has_current_device(person) => Ok(RoomKey::Dm(person.clone())),
        Room::Dm(person) => Err(match realm::name_usage_hint(realm, person) {
            Some(reason) => CallError::with_reason(Code::NotFound, reason),
            None => realm::unknown_person_error(),
        }),
        Room::Channel(name) => match channels::by_local_name(view, name)? {
            Some(held) if held.is_closed() => Err(CallError::refused(
                Code::Forbidden,
                "you were removed from this channel, so you can only read its earlier messages",
            )),
            Some(held) => Ok(RoomKey::Channel(held.record.id)),
            None => Err(CallError::refused(Code::NotFound, "unknown channel")),
        },
    }
}

/// Resolves a conversation for reading, including one with a person who has left, and a closed channel.
///
/// Errors: as [`resolve_for_writing`].
pub(crate) fn resolve_for_reading(
    realm: &RealmState,
    view: &StoreReader<'_>,
    room: &Room,
) -> CallResult<RoomKey> {
    if let Room::Dm(person) = room {
        let key = RoomKey::Dm(person.clone());
        if rooms::last_seq_and_time(view, ChatTable::BOTH, &key)?.is_some()
            || lines::deleted_from(view, &key)?.is_some()
            || (realm.has_person_left(person) && !realm.device_spans_of(person).is_empty())
        {
            return Ok(key);
        }
    }
    if let Room::Channel(name) = room
        && let Some(channel) = channels::by_local_name(view, name)?
    {
        return Ok(RoomKey::Channel(channel.record.id));
    }
    resolve_for_writing(realm, view, room)
}

/// Converts a chat message row to its IPC type.
pub(crate) fn to_chat_line(row: ChatMessageRow, conversation: Room) -> ChatLine {
    ChatLine {
        id: row.id,
        conversation,
        seq: row.seq,
        at: row.at,
        person: row.person,
        device: row.device,
        label: row.label,
        agent: row.agent,
        direction: row.direction,
        text: PeerText::new(row.text),
        files: row.files,
        thread: row.thread,
        truncated: row.truncated.then_some(True),
        notice: row.notice.then_some(True),
        state: row.state,
        refused: (!row.refused.is_empty()).then_some(row.refused),
        code: row.code,
        waiting: None,
        copied_from: row.copied_from,
        unread: false,
        mentions_you: false,
        upload_failed: false,
        queued: false,
        late: false,
        expiring_files: Vec::new(),
        quote: None,
    }
}

/// Converts a row to the start of its text, without its files.
pub(super) fn to_excerpt(mut row: ChatMessageRow, conversation: Room) -> ChatLine {
    row.text = utf16_cut(&row.text, 200).to_owned();
    row.files.clear();

    to_chat_line(row, conversation)
}

/// Adds a conversation's newest message, and the people about whom its members' lists differ.
pub(crate) fn add_details(
    realm: &RealmState,
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    conversation: &mut ConversationView,
) -> Result<(), StoreError> {
    let key = match (&conversation.conversation, conversation.id) {
        (Room::Dm(person), _) => RoomKey::Dm(person.clone()),
        (Room::Channel(_), id) => RoomKey::Channel(id.ok_or(StoreError::Other)?),
    };
    let last =
        lines::page_by_time(view, tables, &key, None, ChatPageStart::Before(u64::MAX), 1)?.pop();
    conversation.last = last.map(|row| to_excerpt(row, conversation.conversation.clone()));

    if let RoomKey::Channel(id) = &key {
        conversation.disputed = channel_members::disputed(view, id)?;
        if !conversation.disputed.is_empty() {
            conversation.removed = channel_members::disputed_removals(view, id)?;
        }
        conversation
            .disputed
            .retain(|person| realm.may_contain(person) && !realm.has_person_left(person));
    }
    Ok(())
}

/// A stored room, with its newest message's sequence number and time.
struct StoredRoom {
    key: RoomKey,
    channel: Option<ChannelRow>,
    last: Option<(u64, messaging_core::time::Ms)>,
}

/// Lists the rooms, most recently active first.
fn stored_rooms(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
) -> Result<Vec<StoredRoom>, StoreError> {
    let mut keys = BTreeMap::new();
    for table in tables {
        keys.extend(
            rooms::dm_persons(view, *table)?.into_iter().map(|person| (RoomKey::Dm(person), None)),
        );
    }
    // The person's clients still list an emptied chat, where they say what was deleted.
    if tables.contains(&ChatTable::Copies) {
        keys.extend(lines::dms_with_deletions(view)?.into_iter().map(|key| (key, None)));
    }
    let channels =
        channels::all(view)?.into_iter().map(|row| (RoomKey::Channel(row.record.id), Some(row)));

    let tables = lines::without_empty_copies(view, tables)?;
    let mut room_list = Vec::new();
    let mut has_copies = false;
    for (key, channel) in keys.into_iter().chain(channels) {
        has_copies = has_copies
            || tables.contains(&ChatTable::Copies) && lines::has_copies(view, Some(&key))?;
        room_list.push(StoredRoom {
            last: rooms::last_seq_and_time(view, tables, &key)?,
            key,
            channel,
        });
    }

    // An old message's copy has a new sequence number.
    room_list.sort_by_key(|room| {
        std::cmp::Reverse(room.last.map(|(seq, at)| (has_copies.then_some(at), seq)))
    });
    Ok(room_list)
}

/// Lists at most `limit` conversations, newest first.
pub(crate) fn conversations(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    limit: usize,
) -> Result<Vec<ConversationView>, StoreError> {
    let filled_tables = lines::without_empty_copies(view, tables)?;
    stored_rooms(view, tables)?
        .into_iter()
        .take(limit)
        .map(|held| build_conversation_view(view, filled_tables, held))
        .collect()
}

/// Returns one conversation, or `None` for a deleted channel.
pub(crate) fn conversation(
    view: &StoreReader<'_>,
    key: &RoomKey,
) -> Result<Option<ConversationView>, StoreError> {
    let channel = match key {
        RoomKey::Dm(_) => None,
        RoomKey::Channel(id) => match channels::get_even_closed(view, id)? {
            Some(row) => Some(row),
            None => return Ok(None),
        },
    };
    let tables = &[ChatTable::Originals];
    let last_seq_and_time = rooms::last_seq_and_time(view, tables, key)?;
    build_conversation_view(
        view,
        tables,
        StoredRoom { key: key.clone(), channel, last: last_seq_and_time },
    )
    .map(Some)
}

fn build_conversation_view(
    view: &StoreReader<'_>,
    tables: &[ChatTable],
    held: StoredRoom,
) -> Result<ConversationView, StoreError> {
    let read_up_to = rooms::read_up_to(view, &held.key)?;
    let unread = lines::count_unread(view, tables, &held.key)?;
    let base_view = |conversation, kind| ConversationView {
        conversation,
        kind,
        read_up_to,
        unread,
        last_seq: held.last.map(|(seq, _)| seq),
        last_at: held.last.map(|(_, at)| at),
        person: None,
        id: None,
        name: None,
        persons: None,
        creator: None,
        last: None,
        disputed: Vec::new(),
        removed: Vec::new(),
    };
    Ok(match (held.key, held.channel) {
        (RoomKey::Dm(person), _) => ConversationView {
            person: Some(person.clone()),
            ..base_view(Room::Dm(person), ConversationKind::Dm)
        },
        (RoomKey::Channel(id), Some(row)) => ConversationView {
            id: Some(id),
            name: (row.record.name != row.local).then_some(row.record.name),
            persons: Some(row.record.persons),
            creator: Some(row.record.creator),
            ..base_view(Room::Channel(row.local), ConversationKind::Channel)
        },
        (RoomKey::Channel(_), None) => return Err(StoreError::Corrupt),
    })
}
