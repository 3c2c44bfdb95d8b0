//! The table `dir_wakes`: the wake ticket of each device whose host may sleep.
//! Spec: §7 "Wake tickets"

use std::fmt;

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::types::FromSqlError;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::IdColumn;

/// A registered wake ticket.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct WakeTicketRow {
    pub(crate) url: String,
    pub(crate) ticket: String,
    /// When the ticket expires.
    pub(crate) exp: Ms,
    /// New mail does not trigger the ticket before this time.
    pub(crate) next_at: Ms,
    /// When to present the ticket again, if the device is still offline.
    pub(crate) retry_at: Option<Ms>,
    /// When this device's tickets were presented during the last day.
    pub(crate) presented: Vec<Ms>,
}

impl fmt::Debug for WakeTicketRow {
    // Anyone who has the ticket can wake the host.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Wake")
    }
}

/// Stores a ticket, replacing the device's previous one. Earlier presentations still count.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    wake: &WakeTicketRow,
    agents: &[SessionName],
    awaiting: &[Ulid],
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_wakes(device, url, ticket, agents, awaiting, exp, next_at, presented, retry_at)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
         ON CONFLICT(device) DO UPDATE SET url = excluded.url, ticket = excluded.ticket, agents = excluded.agents,
         awaiting = excluded.awaiting, exp = excluded.exp, next_at = excluded.next_at, presented = excluded.presented,
         retry_at = excluded.retry_at",
        params![
            device.as_str(),
            wake.url,
            wake.ticket,
            serde_json::json!(agents).to_string(),
            serde_json::json!(awaiting).to_string(),
            wake.exp.as_i64(),
            wake.next_at.as_i64(),
            serde_json::json!(wake.presented).to_string(),
            wake.retry_at.map(Ms::as_i64)
        ],
    )?;
    Ok(())
}

/// Stores when a ticket was presented, and when it may be presented again.
pub(crate) fn update_pacing(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    wake: &WakeTicketRow,
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE dir_wakes SET next_at = ?2, presented = ?3, retry_at = ?4 WHERE device = ?1",
        params![
            device.as_str(),
            wake.next_at.as_i64(),
            serde_json::json!(wake.presented).to_string(),
            wake.retry_at.map(Ms::as_i64)
        ],
    )?;
    Ok(())
}

const WAKE: &str = "url, ticket, exp, next_at, retry_at, presented";

fn read_ticket_row(row: &Row<'_>) -> rusqlite::Result<WakeTicketRow> {
    Ok(WakeTicketRow {
        url: row.get(0)?,
        ticket: row.get(1)?,
        exp: Ms::from_i64(row.get(2)?),
        next_at: Ms::from_i64(row.get(3)?),
        retry_at: row.get::<_, Option<i64>>(4)?.map(Ms::from_i64),
        presented: serde_json::from_str(row.get_ref(5)?.as_str()?)
            .map_err(|_| FromSqlError::InvalidType)?,
    })
}

/// Returns a device's row: its ticket, unless that has been cleared, and when it was woken.
pub(crate) fn get(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<Option<WakeTicketRow>, StoreError> {
    view.row(
        &format!("SELECT {WAKE} FROM dir_wakes WHERE device = ?1"),
        [device.as_str()],
        read_ticket_row,
    )
}

/// The list that an envelope has to be on, to wake a device's host.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WakeListEntry<'a> {
    /// The sessions that mail may wake.
    Agent(&'a SessionName),
    /// The requests whose updates may wake the host.
    Awaited(&'a Ulid),
}

/// Returns a device's unexpired ticket, if `listed` is on its list.
pub(crate) fn ticket_if_listed(
    view: &StoreReader<'_>,
    device: &MachineId,
    listed: WakeListEntry<'_>,
    now: Ms,
) -> Result<Option<WakeTicketRow>, StoreError> {
    let (list, entry) = match listed {
        WakeListEntry::Agent(agent) => ("agents", agent.as_str()),
        WakeListEntry::Awaited(request) => ("awaiting", request.as_str()),
    };
    // The list is JSON, and neither a name nor an id needs escaping there.
    let entry = format!("\"{entry}\"");
    let ticket_row = view.row(
        &format!("SELECT {WAKE}, {list} FROM dir_wakes WHERE device = ?1"),
        [device.as_str()],
        |row| row.get_ref(6)?.as_str()?.contains(&entry).then(|| read_ticket_row(row)).transpose(),
    )?;
    Ok(ticket_row.flatten().filter(|wake| wake.exp > now))
}

/// Clears a device's used or disarmed ticket. Its presentation times are kept for a day.
pub(crate) fn clear_ticket(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    now: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE dir_wakes SET url = '', ticket = '', agents = '[]', awaiting = '[]', retry_at = NULL,
         exp = CASE WHEN exp < ?2 THEN exp ELSE ?2 END WHERE device = ?1",
        params![device.as_str(), now.as_i64()],
    )?;
    Ok(())
}

/// Deletes a removed device's row.
pub(crate) fn delete(tx: &mut StoreTx<'_>, device: &MachineId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM dir_wakes WHERE device = ?1", [device.as_str()])?;
    Ok(())
}

const NEXT_RETRY: &str = "SELECT retry_at, device FROM dir_wakes WHERE retry_at IS NOT NULL
     ORDER BY retry_at, device LIMIT 1";

/// Returns the time and device of the next retry. Called whenever a ticket is added or removed.
pub(crate) fn next_retry(view: &StoreReader<'_>) -> Result<Option<(Ms, MachineId)>, StoreError> {
    view.row(NEXT_RETRY, (), |row| Ok((Ms::from_i64(row.get(0)?), row.get::<_, IdColumn<_>>(1)?.0)))
}

/// Clears expired tickets, and deletes their rows a day later.
pub(crate) fn purge(tx: &mut StoreTx<'_>, now: Ms) -> Result<(), StoreError> {
    let expired_row =
        tx.row("SELECT 1 FROM dir_wakes WHERE exp <= ?1 LIMIT 1", [now.as_i64()], |_| Ok(()))?;
    if expired_row.is_some() {
        tx.execute(
            "UPDATE dir_wakes SET url = '', ticket = '', agents = '[]', awaiting = '[]', retry_at = NULL
             WHERE exp <= ?1 AND ticket <> ''",
            [now.as_i64()],
        )?;
        tx.execute("DELETE FROM dir_wakes WHERE exp <= ?1", [now.minus(DAY_MS).as_i64()])?;
    }
    Ok(())
}

const DAY_MS: u64 = 86_400_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_wake_retry_query_uses_an_index() {
        let store =
            messaging_store::SqlStore::open_in_memory(&crate::DIRECTORY_RELAY, &[]).unwrap();
        let plan = store
            .view()
            .rows(&format!("EXPLAIN QUERY PLAN {NEXT_RETRY}"), (), |row| row.get::<_, String>(3))
            .unwrap()
            .join("; ");
        assert!(plan.contains("dir_wakes_retry") && !plan.contains("TEMP B-TREE"), "{plan}");
    }
}
