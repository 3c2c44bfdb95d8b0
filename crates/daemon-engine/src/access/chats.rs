//! Decides whether a chat message is stored on this device.
//! Spec: §6.8 "Receiver rules", §6.9 "Evaluation"

use messaging_core::code::Code;
use messaging_core::consent::{Arrived, Decision};
use messaging_core::ids::Ulid;
use messaging_store::StoreError;

use super::{AccessResult, AccessRules, Flow, Permit};
use crate::store::lines::ChatMessageRow;
use crate::store::rooms::RoomKey;
use crate::store::tombstones::{self, Tombstone};
use crate::store::{channel_removals, channels};

/// A message on its way into one of the person's chats.
pub(crate) struct StoringChatMessage {
    pub(crate) row: ChatMessageRow,
    /// Whether the message is part of a backlog that this device is fetching from the relay.
    pub(crate) is_backlog: bool,
}

impl Flow for StoringChatMessage {
    type Allowed = ChatMessageRow;
    type Denied = Code;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<ChatMessageRow, Code> {
        let Self { row, is_backlog } = self;
        if let Some(source) = &row.copied_from {
            let is_gone = tombstones::get(rules.view, &row.id, &row.person)?
                .is_some_and(|tombstone| tombstone == Tombstone::Deleted || !row.notice);
            return Ok(if rules.is_linked(&source.device)? && !is_gone {
                Ok(row)
            } else {
                Err(Code::Forbidden)
            });
        }
        // This daemon wrote the message or note itself, so it needs no consent.
        if row.notice || rules.is_this_device(&row.device) {
            return Ok(Ok(row));
        }

        // The chat with oneself is where agents find their person's instructions.
        if matches!(row.room, RoomKey::Dm(_))
            && rules.is_unconfirmed_namesake(&row.person, &row.device)
        {
            return Ok(Err(Code::Refused));
        }
        match rules.consent(&row.person, &Arrived::Line { agent: row.agent.is_some() })? {
            Decision::Deliver { .. } => {}
            Decision::Refuse(code) => return Ok(Err(code)),
            Decision::Hold => return Ok(Err(Code::Refused)),
        }
        let RoomKey::Channel(id) = &row.room else { return Ok(Ok(row)) };
        Ok(match channels::get(rules.view, id)? {
            None => Err(Code::NotFound),
            Some(channel) if channel.record.has(&row.person) => Ok(row),
            Some(_) if is_backlog && predates_removal(rules, id, &row)? => Ok(row),
            Some(_) => Err(Code::Forbidden),
        })
    }
}

/// Whether a former member wrote a post before their removal. The author can backdate a post, so the time is believed
/// only in a backlog.
fn predates_removal(
    rules: &AccessRules<'_>,
    channel: &Ulid,
    post: &ChatMessageRow,
) -> Result<bool, StoreError> {
    let removals = channel_removals::list(rules.view, channel)?;
    Ok(removals.iter().any(|removal| removal.person == post.person && post.at < removal.at))
}

impl Permit<'_, ChatMessageRow> {
    /// Turns the message into a note from the daemon. Reusing the permit keeps the note out of chats in which the
    /// message's author may not write.
    pub(crate) fn mark_as_note(&mut self) {
        self.allowed.notice = true;
    }

    /// Gives the message its place in the order of arrival.
    pub(crate) fn set_seq(&mut self, seq: u64, is_read: bool) {
        self.allowed.seq = seq;
        self.allowed.change_seq = seq;
        self.allowed.read_seq = is_read.then_some(seq);
    }
}
