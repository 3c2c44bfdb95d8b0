//! `conversation_purposes`: which conversations have worked for somebody else than their person.
//! Spec: §11 "Answers"
//!
//! A row stays, because its conversation can be resumed or searched long after its session has ended.

use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::conversations::{self, ConversationId};
use super::sessions::SessionId;

/// What a conversation has been used for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConversationPurpose {
    /// Whether it has been shown another person's message since its own person last began a turn.
    pub(crate) serves_colleague: bool,
    /// Whether the turn with that message, or one that news began after it, still runs. A prompt that is typed meanwhile only joins it.
    is_in_that_turn: bool,
    /// Whether it has an untrusted person's request, or began with a colleague's.
    pub(crate) has_colleagues_text: bool,
    is_own_worker: bool,
}

/// Something that happens in a conversation.
#[derive(Clone, Copy)]
pub(crate) enum PurposeEvent {
    ColleaguesMessageShown { is_untrusted_request: bool },
    NewsShown,
    TurnEnded,
    Prompted,
    WorkerStarted { is_for_colleague: bool },
}

pub(crate) fn get(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<ConversationPurpose, StoreError> {
    load(view, &conversations::current(view, session)?)
}

/// Writes only what changes, because every hook reports an event.
pub(crate) fn apply(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    event: PurposeEvent,
) -> Result<(), StoreError> {
    let conversation = conversations::current(tx, session)?;
    let stored = load(tx, &conversation)?;

    let mut purpose = stored;
    match event {
        PurposeEvent::ColleaguesMessageShown { is_untrusted_request } => {
            purpose.serves_colleague = true;
            purpose.is_in_that_turn = true;
            purpose.has_colleagues_text |= is_untrusted_request;
        }
        PurposeEvent::NewsShown => purpose.is_in_that_turn = purpose.serves_colleague,
        PurposeEvent::TurnEnded => purpose.is_in_that_turn = false,
        PurposeEvent::Prompted => purpose.serves_colleague = purpose.is_in_that_turn,
        PurposeEvent::WorkerStarted { is_for_colleague: true } => {
            purpose.has_colleagues_text = true
        }
        PurposeEvent::WorkerStarted { is_for_colleague: false } => purpose.is_own_worker = true,
    }
    if purpose == stored { Ok(()) } else { save(tx, &conversation, purpose) }
}

/// Moves a placeholder's row to the id that its harness has reported, which a resumed conversation may have already.
pub(super) fn rename(
    tx: &mut StoreTx<'_>,
    placeholder: &ConversationId,
    id: &ConversationId,
) -> Result<(), StoreError> {
    let new = load(tx, placeholder)?;
    if new == ConversationPurpose::default() {
        return Ok(());
    }

    let old = load(tx, id)?;
    let merged = ConversationPurpose {
        serves_colleague: old.serves_colleague || new.serves_colleague,
        is_in_that_turn: new.is_in_that_turn,
        has_colleagues_text: old.has_colleagues_text || new.has_colleagues_text,
        is_own_worker: old.is_own_worker || new.is_own_worker,
    };
    save(tx, placeholder, ConversationPurpose::default())?;
    save(tx, id, merged)
}

/// Marks a fork if any conversation is marked, because no harness says which one it has copied.
pub(crate) fn inherit_all(tx: &mut StoreTx<'_>, session: SessionId) -> Result<(), StoreError> {
    let sql = "SELECT 1 FROM conversation_purposes WHERE has_colleagues_text LIMIT 1";
    if tx.row(sql, [], |_| Ok(()))?.is_some() {
        apply(tx, session, PurposeEvent::WorkerStarted { is_for_colleague: true })?;
    }
    Ok(())
}

/// Lists the ids of the conversations that have a colleague's text.
pub(crate) fn with_colleagues_text(view: &StoreReader<'_>) -> Result<Vec<String>, StoreError> {
    reported_ids(view, "SELECT conversation FROM conversation_purposes WHERE has_colleagues_text")
}

pub(crate) fn own_workers(view: &StoreReader<'_>) -> Result<Vec<String>, StoreError> {
    reported_ids(view, "SELECT conversation FROM conversation_purposes WHERE is_own_worker")
}

fn reported_ids(view: &StoreReader<'_>, sql: &str) -> Result<Vec<String>, StoreError> {
    let ids = view.rows(sql, [], |row| row.get(0).map(ConversationId))?;
    Ok(ids.iter().filter_map(ConversationId::as_reported).map(str::to_owned).collect())
}

fn load(
    view: &StoreReader<'_>,
    conversation: &ConversationId,
) -> Result<ConversationPurpose, StoreError> {
    let sql = "SELECT serves_colleague, is_in_that_turn, has_colleagues_text, is_own_worker
               FROM conversation_purposes WHERE conversation = ?1";
    let stored = view.row(sql, [&conversation.0], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(ConversationPurpose {
            serves_colleague: columns.flag()?,
            is_in_that_turn: columns.flag()?,
            has_colleagues_text: columns.flag()?,
            is_own_worker: columns.flag()?,
        })
    })?;
    Ok(stored.unwrap_or_default())
}

fn save(
    tx: &mut StoreTx<'_>,
    conversation: &ConversationId,
    purpose: ConversationPurpose,
) -> Result<(), StoreError> {
    if purpose == ConversationPurpose::default() {
        let sql = "DELETE FROM conversation_purposes WHERE conversation = ?1";
        return tx.execute(sql, [&conversation.0]).map(drop);
    }

    tx.execute(
        "INSERT OR REPLACE INTO conversation_purposes VALUES (?1, ?2, ?3, ?4, ?5)",
        params![
            conversation.0,
            purpose.serves_colleague,
            purpose.is_in_that_turn,
            purpose.has_colleagues_text,
            purpose.is_own_worker
        ],
    )
    .map(drop)
}
