//! Tracks which conversation of a harness has each session.
//! Spec: §11 "Held messages"

use messaging_core::ids::{SessionName, Ulid};
use messaging_core::jcs;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use crate::store::sessions::{SessionId, SessionRow};
use crate::store::{conversation_purposes, kv};

/// A harness's id of a conversation. Until a hook reports that, a placeholder stands for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConversationId(pub(super) String);

impl ConversationId {
    pub(crate) fn reported(id: &str) -> Self {
        Self(format!("={id}"))
    }

    pub(crate) fn placeholder(id: Ulid) -> Self {
        Self(format!("?{id}"))
    }

    pub(crate) fn as_reported(&self) -> Option<&str> {
        self.0.strip_prefix('=')
    }

    pub(crate) fn is_placeholder(&self) -> bool {
        self.0.starts_with('?')
    }
}

/// Returns the conversation that has a session, or had it last.
pub(crate) fn current(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<ConversationId, StoreError> {
    let sql = "SELECT coalesce(harness_conversation, '?' || key_hash) FROM sessions WHERE id = ?1";
    view.row(sql, [session.0], |row| row.get(0).map(ConversationId))?.ok_or(StoreError::Other)
}

/// Returns the harness's id of that conversation, if a hook has reported it.
pub(crate) fn reported(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Option<String>, StoreError> {
    Ok(current(view, session)?.as_reported().map(str::to_owned))
}

/// Returns a session's conversation, unless that has ended or its window is closed.
pub(crate) fn open(
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<Option<ConversationId>, StoreError> {
    let conversation = current(view, session.id)?;
    let is_open = session.kept_at.is_none() && (session.hooks || conversation.is_placeholder());
    Ok(is_open.then_some(conversation))
}

/// Records a session's conversation, and returns whether it has changed.
pub(crate) fn set(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    next: &ConversationId,
) -> Result<bool, StoreError> {
    let last = current(tx, session)?;
    if last == *next {
        return Ok(false);
    }

    tx.execute(
        "UPDATE sessions SET harness_conversation = ?2 WHERE id = ?1",
        params![session.0, next.0],
    )?;
    if last.is_placeholder() && !next.is_placeholder() {
        let sql = "UPDATE request_approvals SET conversation = ?2 WHERE conversation = ?1";
        tx.execute(sql, [&last.0, &next.0])?;
        conversation_purposes::rename(tx, &last, next)?;
    }
    Ok(true)
}

/// Gives a session's conversation what the person allowed while none was open at its address.
pub(crate) fn take_waiting_approvals(
    tx: &mut StoreTx<'_>,
    session: &SessionRow,
) -> Result<(), StoreError> {
    let Some(conversation) = open(tx, session)? else { return Ok(()) };
    let sql = "UPDATE request_approvals SET conversation = ?2 WHERE address = ?1 AND conversation IS NULL";
    tx.execute(sql, [session.name.as_str(), &conversation.0]).map(drop)
}

/// Leaves those approvals at their address, when a window gives it up before it has named its conversation.
pub(crate) fn return_waiting_approvals(
    tx: &mut StoreTx<'_>,
    session: &SessionRow,
) -> Result<(), StoreError> {
    let conversation = current(tx, session.id)?;
    let sql = "UPDATE request_approvals SET conversation = NULL WHERE conversation = ?1 AND conversation GLOB '[?]*'";
    tx.execute(sql, [&conversation.0]).map(drop)
}

/// Returns the name that a conversation last had in this folder, when it asked for `plain`.
pub(crate) fn last_address(
    view: &StoreReader<'_>,
    id: &str,
    folder: &str,
    plain: &SessionName,
) -> Result<Option<SessionName>, StoreError> {
    let key = address_key(id, folder, plain)?;
    Ok(addresses(view)?.into_iter().find(|(known, _)| *known == key).map(|(_, name)| name))
}

pub(crate) fn record_address(
    tx: &mut StoreTx<'_>,
    id: &str,
    folder: &str,
    plain: &SessionName,
    name: &SessionName,
) -> Result<(), StoreError> {
    let key = address_key(id, folder, plain)?;
    let mut addresses = addresses(tx)?;
    addresses.retain(|(known, _)| *known != key);
    addresses.insert(0, (key, name.clone()));
    addresses.truncate(MAX_ADDRESSES);
    kv::set(tx, ADDRESSES, &serde_json::json!(addresses).to_string())
}

fn addresses(view: &StoreReader<'_>) -> Result<Vec<(String, SessionName)>, StoreError> {
    serde_json::from_str(kv::get(view, ADDRESSES)?.as_deref().unwrap_or("[]"))
        .or(Err(StoreError::Corrupt))
}

fn address_key(id: &str, folder: &str, plain: &SessionName) -> Result<String, StoreError> {
    let text =
        jcs::canonical(&serde_json::json!([id, folder, plain])).or(Err(StoreError::Other))?;
    Ok(text.hash().as_str().to_owned())
}

/// The key of the latest conversations' names, newest first.
const ADDRESSES: &str = "conversation_addresses";
const MAX_ADDRESSES: usize = 500;
