//! `presence`: the latest presence of each other device, online or not.
//! Spec: §6.5

use std::collections::BTreeSet;

use messaging_core::bounded::List;
use messaging_core::ids::{Hash, MachineId, PersonId, SessionName};
use messaging_core::limits::PRESENCE_SESSIONS;
use messaging_core::presence::{PresencePayload, PresenceSession};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::kv;

/// A device's latest presence.
#[derive(Clone, Debug)]
pub(crate) struct PresenceRow {
    pub(crate) device: MachineId,
    pub(crate) person: PersonId,
    pub(crate) body: PresencePayload,
}

/// What one of the person's devices tells the others, besides the presence with this number.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct OwnState {
    pub(crate) seq: u64,
    /// The sessions that the presence leaves out.
    pub(crate) sessions: List<PresenceSession, 0, PRESENCE_SESSIONS>,
    /// The devices that the person has confirmed.
    pub(crate) confirmed: BTreeSet<MachineId>,
    /// When the device was last restored from a backup, or 0.
    #[serde(rename = "restoredAt")]
    pub(crate) restored_at: u64,
}

const COLUMNS: &str =
    "device, person, body, (SELECT value FROM kv WHERE key = 'presence.own_state.' || device)";

/// Reads a row, with the device's unlisted sessions. An unreadable presence from a newer version counts as absent, since the next one
/// arrives within a minute.
fn read(row: &Row<'_>) -> ColumnResult<Option<PresenceRow>> {
    let mut columns = ColumnReader::of(row);
    let device = columns.parse_text()?;
    let person = columns.parse_text()?;
    let Ok(mut body) = serde_json::from_str::<PresencePayload>(&columns.text()?) else {
        return Ok(None);
    };

    let unlisted = row.get::<_, Option<String>>(3)?;
    if let Some(Ok(unlisted)) = unlisted.as_deref().map(serde_json::from_str::<OwnState>) {
        let mut sessions = body.sessions.into_vec();
        for session in unlisted.sessions.into_vec() {
            if sessions.iter().all(|listed| listed.agent != session.agent) {
                sessions.push(session);
            }
        }
        body.sessions = List::first(sessions);
    }
    Ok(Some(PresenceRow { device, person, body }))
}

/// Returns the sequence number of the latest presence of `device`, and when it arrived.
pub(crate) fn last_arrival(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<Option<(u64, Ms)>, StoreError> {
    view.row(
        "SELECT seq, received_at FROM presence WHERE device = ?1",
        params![device.as_str()],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.count()?, columns.ms()?))
        },
    )
}

/// Returns every device's latest presence, ordered by device.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<PresenceRow>, StoreError> {
    let rows = view.rows(&format!("SELECT {COLUMNS} FROM presence ORDER BY device"), (), read)?;
    Ok(rows.into_iter().flatten().collect())
}

/// Returns the presences of one person's devices, ordered by device.
pub(crate) fn of_person(
    view: &StoreReader<'_>,
    person: &PersonId,
) -> Result<Vec<PresenceRow>, StoreError> {
    let rows = view.rows(
        &format!("SELECT {COLUMNS} FROM presence WHERE person = ?1 ORDER BY device"),
        params![person.as_str()],
        read,
    )?;
    Ok(rows.into_iter().flatten().collect())
}

/// Whether a presence received after `since` reports that the person has no visible window on that
/// device.
pub(crate) fn is_away(
    view: &StoreReader<'_>,
    device: &MachineId,
    since: Ms,
) -> Result<bool, StoreError> {
    let presence_row = view.row(
        &format!("SELECT {COLUMNS} FROM presence WHERE device = ?1 AND received_at > ?2"),
        params![device.as_str(), since.as_i64()],
        read,
    )?;
    Ok(presence_row.flatten().is_some_and(|row| row.body.away))
}

/// Replaces a device's presence.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    person: &PersonId,
    seq: u64,
    ts: Ms,
    body: &str,
    received_at: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO presence (device, person, seq, ts, body, received_at) VALUES (?1, ?2, ?3, ?4, ?5, ?6)
         ON CONFLICT (device) DO UPDATE SET person = excluded.person, seq = excluded.seq, ts = excluded.ts,
           body = excluded.body, received_at = excluded.received_at",
        params![
            device.as_str(),
            person.as_str(),
            to_db_integer(seq),
            ts.as_i64(),
            body,
            received_at.as_i64()
        ],
    )?;
    Ok(())
}

/// Deletes a removed device's presence.
pub(crate) fn delete(tx: &mut StoreTx<'_>, device: &MachineId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM presence WHERE device = ?1", params![device.as_str()])?;
    kv::delete(tx, &format!("{}{device}", kv::OWN_STATE))?;
    kv::delete(tx, &sent_windows_key(device))?;
    set_sent_own_state(tx, device, None)
}

pub(crate) fn own_state(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<Option<OwnState>, StoreError> {
    let text = kv::get(view, &format!("{}{device}", kv::OWN_STATE))?;
    text.map(|text| serde_json::from_str(&text).or(Err(StoreError::Corrupt))).transpose()
}

pub(crate) fn put_own_state(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    state: &OwnState,
) -> Result<(), StoreError> {
    let text = serde_json::to_string(state).or(Err(StoreError::Other))?;
    kv::set(tx, &format!("{}{device}", kv::OWN_STATE), &text)
}

/// Returns the hash of the state that a device was last sent, unless it was empty.
pub(crate) fn sent_own_state(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<Option<Hash>, StoreError> {
    let text = kv::get(view, &format!("{}{device}", kv::OWN_STATE_SENT))?;
    text.map(|text| text.parse().or(Err(StoreError::Corrupt))).transpose()
}

pub(crate) fn set_sent_own_state(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    digest: Option<Hash>,
) -> Result<(), StoreError> {
    let key = format!("{}{device}", kv::OWN_STATE_SENT);
    match digest {
        Some(digest) => kv::set(tx, &key, digest.as_str()),
        None => kv::delete(tx, &key),
    }
}

/// Returns the unlisted windows in the state that a device was last sent.
pub(crate) fn sent_windows(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<BTreeSet<SessionName>, StoreError> {
    let text = kv::get(view, &sent_windows_key(device))?;
    serde_json::from_str(text.as_deref().unwrap_or("[]")).or(Err(StoreError::Corrupt))
}

pub(crate) fn set_sent_windows(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    names: &BTreeSet<SessionName>,
) -> Result<(), StoreError> {
    kv::set(tx, &sent_windows_key(device), &serde_json::json!(names).to_string())
}

fn sent_windows_key(device: &MachineId) -> String {
    format!("presence.windows_sent.{device}")
}
