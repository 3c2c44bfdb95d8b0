//! The table `dir_log`: the device log of every person, entry by entry, and the epoch that first
//! committed each entry.
//! Spec: §15.10 "Epochs", "Erasure", §7
//!
//! An entry without a `first_epoch` waits for the next epoch. An entry without text belongs to an
//! erased person: only its hash remains.

use messaging_core::directory::{LogHead, LogSeq, Logged};
use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::{IdColumn, count, saturating_i64};

/// An entry that no epoch committed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UncommittedLogEntry {
    pub(crate) seq: LogSeq,
    /// When its token expires, if it carries one.
    pub(crate) ends: Option<Ms>,
}

/// A committed entry as a view shows it.
pub(crate) struct CommittedLogEntry<'a> {
    pub(crate) seq: u64,
    pub(crate) entry: &'a str,
    pub(crate) first_epoch: u64,
    /// The person's value at that epoch and its proof, for an entry with a token.
    pub(crate) witness: Option<(&'a str, &'a str)>,
}

/// The texts of a person's entries, oldest first.
pub(crate) fn entry_texts(
    view: &StoreReader<'_>,
    person: &HostedPerson,
) -> Result<Vec<String>, StoreError> {
    view.rows(
        "SELECT entry FROM dir_log WHERE person = ?1 AND entry IS NOT NULL ORDER BY seq",
        [person.as_str()],
        |row| row.get(0),
    )
}

/// The texts of a person's entries that carry a token, newest first.
pub(crate) fn entries_with_token(
    view: &StoreReader<'_>,
    person: &HostedPerson,
) -> Result<Vec<String>, StoreError> {
    view.rows(
        "SELECT entry FROM dir_log WHERE person = ?1 AND entry IS NOT NULL AND ends IS NOT NULL \
         ORDER BY seq DESC",
        [person.as_str()],
        |row| row.get(0),
    )
}

/// The newest entry that the epoch `at` or an earlier one committed; without `at`, the newest of all.
pub(crate) fn head(
    view: &StoreReader<'_>,
    person: &HostedPerson,
    at: Option<u64>,
) -> Result<Option<LogHead>, StoreError> {
    view.row(
        "SELECT seq, hash FROM dir_log WHERE person = ?1 AND (first_epoch <= ?2 OR ?2 IS NULL)
         ORDER BY seq DESC LIMIT 1",
        params![person.as_str(), at.map(saturating_i64)],
        |row| {
            let IdColumn(hash) = row.get(1)?;
            Ok(LogHead { seq: LogSeq(count(row, 0)?), hash })
        },
    )
}

/// Whether a person was erased, leaving only their entries' hashes.
pub(crate) fn is_erased(view: &StoreReader<'_>, person: &HostedPerson) -> Result<bool, StoreError> {
    let found = view.row(
        "SELECT 1 FROM dir_log WHERE person = ?1 AND seq = 0 AND entry IS NULL",
        [person.as_str()],
        |_| Ok(()),
    )?;
    Ok(found.is_some())
}

/// Appends a validated entry.
pub(crate) fn append(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    Logged { entry, claims }: &Logged,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_log(person, seq, hash, entry, ends) VALUES (?1, ?2, ?3, ?4, ?5)",
        params![
            person.as_str(),
            saturating_i64(entry.seq().0),
            entry.hash().as_str(),
            entry.canonical().as_str(),
            claims.as_ref().map(|claims| claims.ends().as_i64()),
        ],
    )?;
    Ok(())
}

/// The entries that wait for an epoch, oldest first.
pub(crate) fn uncommitted_entries(
    view: &StoreReader<'_>,
    person: &HostedPerson,
) -> Result<Vec<UncommittedLogEntry>, StoreError> {
    view.rows(
        "SELECT seq, ends FROM dir_log WHERE person = ?1 AND first_epoch IS NULL ORDER BY seq",
        [person.as_str()],
        |row| {
            let token_expiry = row.get::<_, Option<i64>>(1)?.map(Ms::from_i64);
            Ok(UncommittedLogEntry { seq: LogSeq(count(row, 0)?), ends: token_expiry })
        },
    )
}

/// Returns every person with an uncommitted entry.
pub(crate) fn with_waiting(view: &StoreReader<'_>) -> Result<Vec<HostedPerson>, StoreError> {
    view.rows("SELECT DISTINCT person FROM dir_log WHERE first_epoch IS NULL", (), |row| {
        let IdColumn(person) = row.get(0)?;
        Ok(person)
    })
}

/// Records the epoch that first commits an entry. No witness is stored for an erased entry.
pub(crate) fn commit(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    seq: LogSeq,
    epoch: u64,
    witness: Option<(&str, &str)>,
) -> Result<(), StoreError> {
    let (value, proof) = witness.unzip();
    tx.execute(
        "UPDATE dir_log SET first_epoch = ?3, value = CASE WHEN entry IS NOT NULL THEN ?4 END,
             map_proof = CASE WHEN entry IS NOT NULL THEN ?5 END
         WHERE person = ?1 AND seq = ?2",
        params![person.as_str(), saturating_i64(seq.0), saturating_i64(epoch), value, proof],
    )?;
    Ok(())
}

/// Calls `see` for each entry that has a sequence number above `known` and is committed as of epoch
/// `at`, oldest first.
pub(crate) fn for_each_committed(
    view: &StoreReader<'_>,
    person: &HostedPerson,
    known: Option<u64>,
    at: u64,
    mut see: impl FnMut(CommittedLogEntry<'_>),
) -> Result<(), StoreError> {
    let first_seq = known.map_or(0, |known| known.saturating_add(1));
    view.for_each_row(
        "SELECT seq, entry, first_epoch, value, map_proof FROM dir_log
         WHERE person = ?1 AND seq >= ?2 AND first_epoch <= ?3 AND entry IS NOT NULL ORDER BY seq",
        params![person.as_str(), saturating_i64(first_seq), saturating_i64(at)],
        |row| {
            let text = |index| row.get_ref(index)?.as_str_or_null().map_err(rusqlite::Error::from);
            see(CommittedLogEntry {
                seq: count(row, 0)?,
                entry: text(1)?.unwrap_or_default(),
                first_epoch: count(row, 2)?,
                witness: text(3)?.zip(text(4)?),
            });
            Ok(true)
        },
    )
}

/// Deletes the uncommitted entries from number `from` on.
pub(crate) fn truncate(
    tx: &mut StoreTx<'_>,
    person: &HostedPerson,
    from: LogSeq,
) -> Result<(), StoreError> {
    tx.execute(
        "DELETE FROM dir_log WHERE person = ?1 AND seq >= ?2 AND first_epoch IS NULL",
        params![person.as_str(), saturating_i64(from.0)],
    )?;
    Ok(())
}
