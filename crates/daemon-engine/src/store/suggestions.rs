//! `suggestions`: suggestions from the person's own agents to contact someone in another
//! organisation.
//! Spec: §6.9 "Message requests"

use messaging_core::ids::{SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult};

/// A suggestion. Its id is that of the chat message that it came with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SuggestionRow {
    pub(crate) id: Ulid,
    /// The suggesting agent.
    pub(crate) agent: SessionName,
    /// The email address to contact.
    pub(crate) email: String,
    pub(crate) at: Ms,
}

const COLUMNS: &str = "id, agent, email, at";

fn read(row: &Row<'_>) -> ColumnResult<SuggestionRow> {
    let mut columns = ColumnReader::of(row);
    Ok(SuggestionRow {
        id: columns.parse_text()?,
        agent: columns.parse_text()?,
        email: columns.text()?,
        at: columns.ms()?,
    })
}

/// Returns the suggestion with this id.
pub(crate) fn get(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<SuggestionRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM suggestions WHERE id = ?1"),
        params![id.as_str()],
        read,
    )
}

/// Returns all suggestions, oldest first.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<SuggestionRow>, StoreError> {
    view.rows(&format!("SELECT {COLUMNS} FROM suggestions ORDER BY at, id"), (), read)
}

/// Deletes a suggestion that was dismissed or followed.
pub(crate) fn delete(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM suggestions WHERE id = ?1", params![id.as_str()])?;
    Ok(())
}

/// Counts the pending suggestions: in total, and from one agent.
pub(crate) fn total_and_agent_counts(
    view: &StoreReader<'_>,
    agent: &SessionName,
) -> Result<(u64, u64), StoreError> {
    let counts = view.row(
        "SELECT count(*), coalesce(sum(agent = ?1), 0) FROM suggestions",
        params![agent.as_str()],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.count()?, columns.count()?))
        },
    )?;
    Ok(counts.unwrap_or_default())
}

/// Whether an agent already has a pending suggestion for this address.
pub(crate) fn is_open(
    view: &StoreReader<'_>,
    agent: &SessionName,
    email: &str,
) -> Result<bool, StoreError> {
    let pending_row = view.row(
        "SELECT 1 FROM suggestions WHERE agent = ?1 AND email = ?2",
        params![agent.as_str(), email],
        |_| Ok(()),
    )?;
    Ok(pending_row.is_some())
}

/// Inserts a suggestion under the id of the chat message that it came with.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    agent: &SessionName,
    email: &str,
    at: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO suggestions (id, agent, email, at) VALUES (?1, ?2, ?3, ?4)",
        params![id.as_str(), agent.as_str(), email, at.as_i64()],
    )?;
    Ok(())
}

/// Deletes the suggestions of agents that have ended.
pub(crate) fn forget_gone(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    tx.execute(
        "DELETE FROM suggestions WHERE agent NOT IN (SELECT name FROM sessions WHERE closed_at IS \
         NULL)",
        (),
    )?;
    Ok(())
}
