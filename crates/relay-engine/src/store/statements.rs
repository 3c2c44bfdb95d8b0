//! The table `dir_keys`: each device's committed keys statement, plus pending and recently replaced
//! ones.
//! Spec: §15.4, §15.10 "Epochs", §7

use messaging_core::directory::{KeysSeq, KeysStatement};
use messaging_core::ids::{Hash, HostedPerson, MachineId};
use messaging_core::jcs::Canonical;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::{IdColumn, count, saturating_i64};

/// A statement that an epoch commits to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeysStatementRow {
    pub(crate) device: MachineId,
    pub(crate) seq: KeysSeq,
    pub(crate) hash: Hash,
    pub(crate) text: String,
    /// Its X-Wing companion, as JSON.
    pub(crate) companion: Option<String>,
}

/// The newest statement of a device that the epoch `at` or an earlier one committed; without `at`, the newest of all.
pub(crate) fn latest(
    view: &StoreReader<'_>,
    device: &MachineId,
    at: Option<u64>,
) -> Result<Option<KeysStatementRow>, StoreError> {
    view.row(
        "SELECT seq, hash, stmt, xwing FROM dir_keys WHERE device = ?1 AND (first_epoch <= ?2 OR ?2 IS NULL)
         ORDER BY seq DESC LIMIT 1",
        params![device.as_str(), at.map(saturating_i64)],
        |row| {
            let IdColumn(hash) = row.get(1)?;
            Ok(KeysStatementRow {
                device: *device,
                seq: KeysSeq(count(row, 0)?),
                hash,
                text: row.get(2)?,
                companion: row.get(3)?,
            })
        },
    )
}

/// Stores a validated statement in its canonical form.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    statement: &KeysStatement,
    canonical: &Canonical,
    companion: Option<&str>,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_keys(device, seq, person, hash, stmt, xwing) VALUES (?1, ?2, ?3, ?4, ?5, \
         ?6)",
        params![
            statement.device.as_str(),
            saturating_i64(statement.seq.0),
            statement.person.as_str(),
            canonical.hash().as_str(),
            canonical.as_str(),
            companion,
        ],
    )?;
    Ok(())
}

/// Returns every person with an uncommitted statement.
pub(crate) fn with_waiting(view: &StoreReader<'_>) -> Result<Vec<HostedPerson>, StoreError> {
    view.rows("SELECT DISTINCT person FROM dir_keys WHERE first_epoch IS NULL", (), |row| {
        let IdColumn(person) = row.get(0)?;
        Ok(person)
    })
}

/// Records the epoch that commits a statement, unless an earlier one did. Replaced statements are
/// kept until no retained epoch includes them; `gone` is the last epoch that is not retained.
pub(crate) fn commit(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    seq: KeysSeq,
    epoch: u64,
    gone: Option<u64>,
) -> Result<(), StoreError> {
    let updated_rows = tx.execute(
        "UPDATE dir_keys SET first_epoch = ?3 WHERE device = ?1 AND seq = ?2 AND first_epoch IS \
         NULL",
        params![device.as_str(), saturating_i64(seq.0), saturating_i64(epoch)],
    )?;
    if updated_rows > 0 {
        tx.execute(
            "DELETE FROM dir_keys WHERE device = ?1 AND (
                 (first_epoch IS NULL AND seq < ?2)
                 OR seq < (SELECT MAX(seq) FROM dir_keys WHERE device = ?1 AND first_epoch <= ?3))",
            params![device.as_str(), saturating_i64(seq.0), gone.map_or(-1, saturating_i64)],
        )?;
    }
    Ok(())
}

/// Drops the statements of a device whose binding was dropped.
pub(crate) fn delete_for_device(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
) -> Result<(), StoreError> {
    tx.execute("DELETE FROM dir_keys WHERE device = ?1", [device.as_str()])?;
    Ok(())
}
