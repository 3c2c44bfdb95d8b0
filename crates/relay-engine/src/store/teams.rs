//! The tables `teams` and `roster`: the chain of each team, as its entries were signed.
//! Spec: §4, §7 "roster.append"

use messaging_core::ids::{Hash, MachineId};
use messaging_core::roster::{Entry, RosterHead};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::{count, saturating_i64};

/// How many teams there are.
pub(crate) fn total(view: &StoreReader<'_>) -> Result<u64, StoreError> {
    let rows = view.row("SELECT COUNT(*) FROM teams", (), |row| count(row, 0))?;
    Ok(rows.unwrap_or(0))
}

pub(crate) fn exists(view: &StoreReader<'_>, team: &Hash) -> Result<bool, StoreError> {
    let found = view.row("SELECT 1 FROM teams WHERE team = ?1", [team.as_str()], |_| Ok(()))?;
    Ok(found.is_some())
}

/// The texts of a team's entries, oldest first; none for a team that does not exist.
pub(crate) fn entries(view: &StoreReader<'_>, team: &Hash) -> Result<Vec<String>, StoreError> {
    view.rows("SELECT entry FROM roster WHERE team = ?1 ORDER BY seq", [team.as_str()], |row| {
        row.get(0)
    })
}

/// Stores an entry that was applied. The first one makes the team.
pub(crate) fn append(
    tx: &mut StoreTx<'_>,
    team: &Hash,
    entry: &Entry,
    now: Ms,
) -> Result<(), StoreError> {
    let RosterHead { seq, hash } = entry.head();
    tx.execute(
        "INSERT INTO roster(team, seq, hash, entry) VALUES (?1, ?2, ?3, ?4)",
        params![team.as_str(), saturating_i64(seq), hash.as_str(), entry.canonical().as_str()],
    )?;
    tx.execute(
        "INSERT INTO teams(team, seq, hash, at) VALUES (?1, ?2, ?3, ?4)
         ON CONFLICT(team) DO UPDATE SET seq = excluded.seq, hash = excluded.hash, at = excluded.at",
        params![team.as_str(), saturating_i64(seq), hash.as_str(), now.as_i64()],
    )?;
    Ok(())
}

fn takeover_key(team: &Hash) -> String {
    format!("takeover:{team}")
}

/// Records that `host` has taken over the team, and until when the other members must wait for each other.
pub(crate) fn start_takeover(
    tx: &mut StoreTx<'_>,
    team: &Hash,
    host: &MachineId,
    until: Ms,
) -> Result<(), StoreError> {
    let value = format!("{host} {}", until.0);
    tx.execute(
        "INSERT INTO meta(key, value) VALUES (?1, ?2)",
        params![takeover_key(team).as_str(), value.as_str()],
    )
    .map(drop)
}

/// Returns the new host, if a takeover is in progress.
pub(crate) fn takeover_host(
    view: &StoreReader<'_>,
    team: &Hash,
    now: Ms,
) -> Result<Option<MachineId>, StoreError> {
    let value: Option<String> =
        view.row("SELECT value FROM meta WHERE key = ?1", [takeover_key(team)], |row| row.get(0))?;
    Ok(value.and_then(|value| {
        let (host, until) = value.split_once(' ')?;
        (now < Ms(until.parse().ok()?)).then_some(host.parse().ok()?)
    }))
}

pub(crate) fn end_takeover(tx: &mut StoreTx<'_>, team: &Hash) -> Result<(), StoreError> {
    tx.execute("DELETE FROM meta WHERE key = ?1", [takeover_key(team)]).map(drop)
}
