//! The network log: the last 500 envelopes that were handled or sent.

use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use messaging_tau::{Address, Id, Sub, TauEnvelopeKind, TauPlaintext};
use serde::{Deserialize, Serialize};

use super::{decode, decode_all, encode};

const ENTRIES: i64 = 500;

/// The direction of an envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TauEnvelopeDirection {
    /// It was received.
    In,
    /// It was sent.
    Out,
}

/// An envelope's place in its conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TauThreadPosition {
    pub(crate) id: Id,
    pub(crate) thread: Id,
    pub(crate) hops: u64,
    pub(crate) reply_to: Option<Id>,
}

/// One envelope in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TauLogEntry {
    /// When it was handled or queued, in Unix seconds.
    pub ts: i64,
    /// Whether it was received or sent.
    pub direction: TauEnvelopeDirection,
    /// The other tau.
    pub address: Address,
    /// Its kind.
    pub kind: TauEnvelopeKind,
    /// Its id.
    pub id: Id,
    /// The id of its conversation's first envelope.
    pub thread: Id,
    /// How many replies lead from the start of its conversation to this envelope.
    pub hops: u64,
    /// Its text.
    pub text: PeerText,
    /// The sub-tau of ours that received or wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_sub: Option<Sub>,
    /// The sub-tau of theirs that received or wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_sub: Option<Sub>,
    /// The delivery stage of a sent envelope.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<Stage>,
}

impl TauEnvelopeDirection {
    /// Returns `in` or `out`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::In => "in",
            Self::Out => "out",
        }
    }
}

impl TauThreadPosition {
    /// The start of a conversation.
    pub(crate) fn first(id: Id) -> Self {
        Self { thread: id.clone(), id, hops: 0, reply_to: None }
    }
}

impl TauLogEntry {
    pub(crate) fn new(
        direction: TauEnvelopeDirection,
        address: &Address,
        place: &TauThreadPosition,
        content: &TauPlaintext,
        now: Ms,
    ) -> Self {
        // `sub` always names a sub-tau of the side that received the envelope with `hops` 0.
        let is_own_sub = place.hops.is_multiple_of(2) == (direction == TauEnvelopeDirection::In);
        Self {
            ts: now.seconds(),
            direction,
            address: address.clone(),
            kind: content.kind(),
            id: place.id.clone(),
            thread: place.thread.clone(),
            hops: place.hops,
            text: PeerText::new(content.text()),
            own_sub: if is_own_sub { content.sub().cloned() } else { None },
            peer_sub: if is_own_sub { None } else { content.sub().cloned() },
            stage: (direction == TauEnvelopeDirection::Out).then_some(Stage::Accepted),
        }
    }

    /// Returns the sub-tau that the thread is with, on either side.
    pub(crate) fn sub(&self) -> Option<&Sub> {
        self.own_sub.as_ref().or(self.peer_sub.as_ref())
    }

    /// Builds the reply to this message.
    pub(crate) fn build_reply(&self, id: Id, text: &str) -> (TauThreadPosition, TauPlaintext) {
        let thread_position = TauThreadPosition {
            id,
            thread: self.thread.clone(),
            hops: self.hops.saturating_add(1),
            reply_to: Some(self.id.clone()),
        };
        (thread_position, TauPlaintext::Message { text: text.to_owned(), sub: self.sub().cloned() })
    }
}

/// Appends an entry, and returns its number.
pub(crate) fn append(tx: &mut StoreTx<'_>, entry: &TauLogEntry) -> Result<i64, StoreError> {
    let sql = "INSERT INTO log (address, direction, id, data) VALUES (?1, ?2, ?3, ?4)";
    tx.execute(
        sql,
        [entry.address.as_str(), entry.direction.as_str(), entry.id.as_str(), &encode(entry)],
    )?;
    let seq = tx.last_insert_rowid();
    tx.execute("DELETE FROM log WHERE seq <= ?1", [seq - ENTRIES])?;
    Ok(seq)
}

pub(crate) fn recent_entries(
    view: &StoreReader<'_>,
    address: Option<&Address>,
    count: u32,
) -> Result<Vec<TauLogEntry>, StoreError> {
    let sql = "SELECT data FROM log WHERE ?1 IS NULL OR address = ?1 ORDER BY seq DESC LIMIT ?2";
    let rows: Vec<String> =
        view.rows(sql, params![address.map(Address::as_str), count], |row| row.get(0))?;
    rows.iter().rev().map(|data| decode(data)).collect()
}

pub(crate) fn find(
    view: &StoreReader<'_>,
    direction: TauEnvelopeDirection,
    address: &Address,
    id: &Id,
) -> Result<Option<TauLogEntry>, StoreError> {
    let sql = "SELECT data FROM log WHERE direction = ?1 AND address = ?2 AND id = ?3";
    let data: Option<String> =
        view.row(sql, [direction.as_str(), address.as_str(), id.as_str()], |row| row.get(0))?;
    data.as_deref().map(decode).transpose()
}

/// Whether entry `seq` directly follows one of ours in its thread.
pub(crate) fn follows_own(
    view: &StoreReader<'_>,
    entry: &TauLogEntry,
    seq: i64,
) -> Result<bool, StoreError> {
    let sql = "SELECT direction = 'out' FROM log WHERE seq < ?1 AND address = ?2 AND data ->> 'thread' = ?3
               ORDER BY seq DESC LIMIT 1";
    let params = params![seq, entry.address.as_str(), entry.thread.as_str()];
    Ok(view.row(sql, params, |row| row.get(0))?.unwrap_or(false))
}

/// Sets a sent envelope's stage. `replied` is final, because a reply can arrive before the response
/// to the post.
pub(crate) fn set_stage(
    tx: &mut StoreTx<'_>,
    address: &Address,
    id: &Id,
    stage: Stage,
) -> Result<(), StoreError> {
    let sql = "UPDATE log SET data = json_set(data, '$.stage', ?3)
               WHERE direction = 'out' AND address = ?1 AND id = ?2 AND data ->> 'stage' <> 'replied'";
    tx.execute(sql, [address.as_str(), id.as_str(), stage.as_str()]).map(drop)
}

/// Lists the texts exchanged between the sender of message `seq` and the tau or sub-tau that
/// answers it. Later incoming messages are omitted, because each gets its own automatic reply.
pub(crate) fn history(
    view: &StoreReader<'_>,
    message: &TauLogEntry,
    seq: i64,
) -> Result<Vec<(String, String)>, StoreError> {
    let sql = "SELECT seq, data FROM log WHERE address = ?1 AND (seq < ?2 OR direction = 'out') ORDER BY seq";
    let entries = decode_all::<TauLogEntry>(view.rows(
        sql,
        params![message.address.as_str(), seq],
        |row| row.try_into(),
    )?)?;
    let same_sub_entries = entries
        .into_iter()
        .map(|(_, entry)| entry)
        .filter(|entry| entry.own_sub == message.own_sub && !entry.text.is_empty());
    Ok(same_sub_entries
        .map(|entry| (entry.direction.as_str().to_owned(), entry.text.into_untrusted()))
        .collect())
}
