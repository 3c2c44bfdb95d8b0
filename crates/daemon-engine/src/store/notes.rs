//! The columns of `sessions` that store a title, a status and the peek setting.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::peer_text::PeerText;
use messaging_ipc::methods::peek::Note;
use messaging_ipc::shapes::WorkState;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::sessions::SessionId;

/// Returns a session's title and status.
pub(crate) fn get(view: &StoreReader<'_>, id: SessionId) -> Result<Note, StoreError> {
    let sql = "SELECT title, work_state, work_note FROM sessions WHERE id = ?1";
    let note = view.row(sql, params![id.0], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(Note {
            title: columns.text_or_none()?.map(PeerText::new),
            state: columns.variant_or_none(WorkState::parse)?,
            now: columns.text_or_none()?.map(PeerText::new),
        })
    })?;
    Ok(note.unwrap_or_default())
}

/// Replaces a session's title and status.
pub(crate) fn set(tx: &mut StoreTx<'_>, id: SessionId, note: &Note) -> Result<(), StoreError> {
    let [title, now] =
        [&note.title, &note.now].map(|text| text.as_ref().map(PeerText::as_untrusted));
    tx.execute(
        "UPDATE sessions SET title = ?2, work_state = ?3, work_note = ?4 WHERE id = ?1",
        params![id.0, title, note.state.map(WorkState::as_str), now],
    )
    .map(drop)
}

/// Whether a session's turns are recorded.
pub(crate) fn is_peek_enabled(view: &StoreReader<'_>, id: SessionId) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sessions WHERE id = ?1 AND peek";
    Ok(view.row(sql, params![id.0], |_| Ok(()))?.is_some())
}

/// Turns the recording of a session's turns on or off.
pub(crate) fn set_peeked(tx: &mut StoreTx<'_>, id: SessionId, on: bool) -> Result<(), StoreError> {
    tx.execute("UPDATE sessions SET peek = ?2 WHERE id = ?1", params![id.0, on]).map(drop)
}

/// Deletes an ended session's note and turns peek off. A worker's title stays with its result.
pub(crate) fn clear(tx: &mut StoreTx<'_>, id: SessionId) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE sessions SET title = iif(is_worker, title, NULL), work_state = NULL, work_note = NULL, peek = 0
         WHERE id = ?1",
        params![id.0],
    )
    .map(drop)
}
