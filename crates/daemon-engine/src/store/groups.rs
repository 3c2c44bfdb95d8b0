//! `group_members`: the local groups that live and kept sessions are in.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::ids::{GroupName, SessionName};
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::sessions::SessionId;

/// Adds a session to a group, unless it is a member already.
pub(crate) fn add(
    tx: &mut StoreTx<'_>,
    group: &GroupName,
    id: SessionId,
) -> Result<(), StoreError> {
    let sql = "INSERT OR IGNORE INTO group_members (session_id, name) VALUES (?1, ?2)";
    tx.execute(sql, params![id.0, group.as_str()]).map(drop)
}

/// Removes a session from one group, or from all.
pub(crate) fn remove(
    tx: &mut StoreTx<'_>,
    group: Option<&GroupName>,
    id: SessionId,
) -> Result<(), StoreError> {
    let sql = "DELETE FROM group_members WHERE session_id = ?1 AND (?2 IS NULL OR name = ?2)";
    tx.execute(sql, params![id.0, group.map(GroupName::as_str)]).map(drop)
}

/// Lists a session's groups by name.
pub(crate) fn list_for_session(
    view: &StoreReader<'_>,
    id: SessionId,
) -> Result<Vec<GroupName>, StoreError> {
    let sql = "SELECT name FROM group_members WHERE session_id = ?1 ORDER BY name";
    view.rows(sql, params![id.0], |row| ColumnReader::of(row).parse_text())
}

/// Lists every membership, by group and then by member.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<(GroupName, SessionName)>, StoreError> {
    view.rows(
        "SELECT group_members.name, sessions.name FROM group_members JOIN sessions ON id = session_id
         WHERE closed_at IS NULL ORDER BY 1, 2",
        (),
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.parse_text()?, columns.parse_text()?))
        },
    )
}
