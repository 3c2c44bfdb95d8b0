//! `grants`, `grant_review` and `grant_peers`: the person's grants, the lapsed ones, and when each
//! of their devices got a snapshot.
//! Spec: §6.9
//!
//! Each subject has one grant, stored exactly as signed.

use messaging_core::consent::{Levels, Subject, VerifiedGrant};
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};

use super::columns::{ColumnReader, ColumnResult};

/// Levels that lapsed when their signing device was removed, and that await the person's review.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LapsedGrantRow {
    pub(crate) subject: Subject,
    pub(crate) said: LapsedLevels,
    pub(crate) at: Ms,
}

/// A lapsed grant's levels, timestamp and id. A later grant for the subject removes it from the
/// review list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LapsedLevels {
    pub(crate) ts: Ms,
    pub(crate) id: Ulid,
    #[serde(flatten)]
    pub(crate) levels: Levels,
}

fn read(row: &Row<'_>) -> ColumnResult<VerifiedGrant> {
    ColumnReader::of(row).verified_json(VerifiedGrant::held)
}

/// Returns the grant for a subject.
pub(crate) fn get(
    view: &StoreReader<'_>,
    subject: &Subject,
) -> Result<Option<VerifiedGrant>, StoreError> {
    view.row("SELECT grant FROM grants WHERE subject = ?1", params![subject_key(subject)], read)
}

/// Returns all grants, newest first.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<VerifiedGrant>, StoreError> {
    view.rows("SELECT grant FROM grants ORDER BY ts DESC, gid DESC", (), read)
}

/// Returns the grants that give trust, expired or not, and for which the person has not yet been
/// warned of the expiry.
pub(crate) fn unwarned_trust_grants(
    view: &StoreReader<'_>,
) -> Result<Vec<VerifiedGrant>, StoreError> {
    view.rows(
        "SELECT grant FROM grants WHERE warned IS NOT gid AND json_extract(grant, \
         '$.trustedUntil') IS NOT NULL",
        (),
        read,
    )
}

/// Records that the person was warned that a grant's trust expires.
pub(crate) fn mark_warned(tx: &mut StoreTx<'_>, subject: &Subject) -> Result<(), StoreError> {
    tx.execute("UPDATE grants SET warned = gid WHERE subject = ?1", params![subject_key(subject)])?;
    Ok(())
}

/// Flags a device's future-dated grants. Returns the flagged grants whose timestamp has now passed,
/// and clears their flag.
pub(crate) fn take_matured(
    tx: &mut StoreTx<'_>,
    by: &MachineId,
    now: Ms,
) -> Result<Vec<VerifiedGrant>, StoreError> {
    tx.execute(
        "UPDATE grants SET again = 1 WHERE again = 0 AND by_device = ?1 AND ts > ?2",
        params![by.as_str(), now.as_i64()],
    )?;
    let matured_grants =
        tx.rows("SELECT grant FROM grants WHERE again AND ts <= ?1", params![now.as_i64()], read)?;
    if !matured_grants.is_empty() {
        tx.execute("UPDATE grants SET again = 0 WHERE again AND ts <= ?1", params![now.as_i64()])?;
    }
    Ok(matured_grants)
}

/// Returns the grants for the channels that a person is in, according to this device's member
/// lists.
pub(crate) fn channel_grants_for_person(
    view: &StoreReader<'_>,
    person: &PersonId,
) -> Result<Vec<VerifiedGrant>, StoreError> {
    let rows = view.rows(
        "SELECT c.persons, g.grant FROM grants AS g JOIN channels AS c ON g.subject = 'channel:' \
         || c.id",
        (),
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.json::<Vec<PersonId>>()?, columns.verified_json(VerifiedGrant::held)?))
        },
    )?;
    let member_channel_rows = rows.into_iter().filter(|(persons, _)| persons.contains(person));
    Ok(member_channel_rows.map(|(_, grant)| grant).collect())
}

/// Counts the grants.
pub(crate) fn count(view: &StoreReader<'_>) -> Result<u64, StoreError> {
    let count = view.row("SELECT count(*) FROM grants", (), |row| ColumnReader::of(row).count())?;
    Ok(count.unwrap_or_default())
}

/// Stores a grant, replacing the previous one for its subject.
pub(crate) fn put(tx: &mut StoreTx<'_>, grant: &VerifiedGrant) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO grants (subject, grant, ts, gid, by_device) VALUES (?1, ?2, ?3, ?4, ?5)
         ON CONFLICT (subject) DO UPDATE SET grant = excluded.grant, ts = excluded.ts, gid = excluded.gid,
           by_device = excluded.by_device, again = 0",
        params![
            subject_key(&grant.subject),
            grant.raw().to_string(),
            grant.ts.as_i64(),
            grant.id.as_str(),
            grant.by.as_str()
        ],
    )?;
    Ok(())
}

/// Deletes the grant for a subject.
pub(crate) fn delete(tx: &mut StoreTx<'_>, subject: &Subject) -> Result<(), StoreError> {
    tx.execute("DELETE FROM grants WHERE subject = ?1", params![subject_key(subject)])?;
    Ok(())
}

/// Adds a lapsed grant to the review list, replacing an earlier one. A grant without levels is
/// stored too: it is hidden, but keeps older grants from coming back.
pub(crate) fn add_to_review(
    tx: &mut StoreTx<'_>,
    lapsed: &LapsedGrantRow,
) -> Result<(), StoreError> {
    let held = last_lapsed(tx, &lapsed.subject)?;
    if held.is_some_and(|held| (held.ts, held.id) > (lapsed.said.ts, lapsed.said.id)) {
        return Ok(());
    }
    let levels = serde_json::to_string(&lapsed.said).map_err(|_| StoreError::Other)?;
    tx.execute(
        "INSERT INTO grant_review (subject, levels, lapsed_at) VALUES (?1, ?2, ?3)
         ON CONFLICT (subject) DO UPDATE SET levels = excluded.levels, lapsed_at = excluded.lapsed_at",
        params![subject_key(&lapsed.subject), levels, lapsed.at.as_i64()],
    )?;
    Ok(())
}

/// Returns a subject's last lapsed grant, unless a later grant has replaced it.
pub(crate) fn last_lapsed(
    view: &StoreReader<'_>,
    subject: &Subject,
) -> Result<Option<LapsedLevels>, StoreError> {
    view.row(
        "SELECT levels FROM grant_review WHERE subject = ?1",
        params![subject_key(subject)],
        |row| ColumnReader::of(row).json(),
    )
}

/// Returns each subject's last lapsed grant, including those with nothing to review.
pub(crate) fn all_lapsed(
    view: &StoreReader<'_>,
) -> Result<Vec<(Subject, LapsedLevels)>, StoreError> {
    view.rows("SELECT subject, levels FROM grant_review ORDER BY subject", (), |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.variant(parse_subject_key)?, columns.json()?))
    })
}

/// Returns the review list, newest first.
pub(crate) fn reviews(view: &StoreReader<'_>) -> Result<Vec<LapsedGrantRow>, StoreError> {
    let lapsed = view.rows(
        "SELECT subject, levels, lapsed_at FROM grant_review ORDER BY lapsed_at DESC, subject",
        (),
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok(LapsedGrantRow {
                subject: columns.variant(parse_subject_key)?,
                said: columns.json()?,
                at: columns.ms()?,
            })
        },
    )?;
    Ok(lapsed.into_iter().filter(|lapsed| !lapsed.said.levels.is_empty()).collect())
}

/// Removes a subject from the review list if this grant is newer than the lapsed one, or is that grant again.
pub(crate) fn remove_from_review(
    tx: &mut StoreTx<'_>,
    grant: &VerifiedGrant,
) -> Result<(), StoreError> {
    let held = last_lapsed(tx, &grant.subject)?;
    let is_settled = held.is_some_and(|held| {
        let order = (grant.ts, grant.id).cmp(&(held.ts, held.id));
        order.is_gt() || (order.is_eq() && grant.levels().widening() == held.levels)
    });
    if is_settled {
        tx.execute(
            "DELETE FROM grant_review WHERE subject = ?1",
            params![subject_key(&grant.subject)],
        )?;
    }
    Ok(())
}

/// Returns when each of the person's devices was last sent all grants.
pub(crate) fn last_snapshot_times(
    view: &StoreReader<'_>,
) -> Result<Vec<(MachineId, Ms)>, StoreError> {
    view.rows("SELECT device, snapshot_at FROM grant_peers", (), |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.parse_text()?, columns.ms()?))
    })
}

/// Records that a device was sent all grants.
pub(crate) fn mark_synced(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    at: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO grant_peers (device, snapshot_at) VALUES (?1, ?2)
         ON CONFLICT (device) DO UPDATE SET snapshot_at = excluded.snapshot_at",
        params![device.as_str(), at.as_i64()],
    )?;
    Ok(())
}

/// Clears a device's snapshot record, so that it is sent all grants again.
pub(crate) fn mark_unsynced(tx: &mut StoreTx<'_>, device: &MachineId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM grant_peers WHERE device = ?1", params![device.as_str()]).map(drop)
}

/// Clears the snapshot records, so that every device is sent all grants again.
pub(crate) fn mark_all_unsynced(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    tx.execute("DELETE FROM grant_peers", ())?;
    Ok(())
}

pub(super) fn subject_key(subject: &Subject) -> String {
    match subject {
        Subject::Person(person) => format!("person:{person}"),
        Subject::Channel(channel) => format!("channel:{channel}"),
    }
}

fn parse_subject_key(key: &str) -> Option<Subject> {
    match key.split_once(':')? {
        ("person", person) => PersonId::parse(person).ok().map(Subject::Person),
        ("channel", channel) => Ulid::parse(channel).ok().map(Subject::Channel),
        _ => None,
    }
}
