//! `dir_persons`, and the `kv` rows that begin with `dir.`: this home's verified state of its key
//! directory.
//! Spec: §15.9

use messaging_directory_client::{DirectoryStoreRecord, PersonRow, StoredDirectoryState};
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, to_db_integer};
use super::kv;

/// The adopted tree head, and the keys that are trusted.
const HEAD: &str = "dir.head";
/// The account service's keys.
const ARCHIVE: &str = "dir.archive";
/// This device's signed entries and pending operations.
const OWN: &str = "dir.own";
/// The alarm that the directory contradicted itself, with its evidence.
const ALARM: &str = "dir.alarm";

/// Loads all stored directory state.
pub(crate) fn load(view: &StoreReader<'_>) -> Result<StoredDirectoryState, StoreError> {
    let columns = "person, log, keys, size, verified_at, tombstone, xwing";
    let persons =
        view.rows(&format!("SELECT {columns} FROM dir_persons ORDER BY person"), (), |row| {
            let mut column_reader = ColumnReader::of(row);
            Ok(PersonRow {
                person: column_reader.parse_text()?,
                log: column_reader.text()?,
                keys: column_reader.text()?,
                size: column_reader.count()?,
                verified_at: column_reader.ms()?,
                tombstone: column_reader.flag()?,
                companions: column_reader.text()?,
            })
        })?;
    Ok(StoredDirectoryState {
        head: kv::get(view, HEAD)?,
        archive: kv::get(view, ARCHIVE)?,
        own: kv::get(view, OWN)?,
        alarm: kv::get(view, ALARM)?,
        persons,
    })
}

/// Stores a record, replacing the previous one.
pub(crate) fn save(tx: &mut StoreTx<'_>, record: &DirectoryStoreRecord) -> Result<(), StoreError> {
    match record {
        DirectoryStoreRecord::Head(text) => kv::set(tx, HEAD, text),
        DirectoryStoreRecord::Archive(text) => kv::set(tx, ARCHIVE, text),
        DirectoryStoreRecord::Own(text) => kv::set(tx, OWN, text),
        DirectoryStoreRecord::Alarm(text) => kv::set(tx, ALARM, text),
        DirectoryStoreRecord::Person(row) => {
            tx.execute(
                "INSERT INTO dir_persons (person, log, keys, size, verified_at, tombstone, xwing)
                 VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
                 ON CONFLICT (person) DO UPDATE SET log = excluded.log, keys = excluded.keys, size = excluded.size,
                   verified_at = excluded.verified_at, tombstone = excluded.tombstone, xwing = excluded.xwing",
                params![
                    row.person.as_str(),
                    row.log,
                    row.keys,
                    to_db_integer(row.size),
                    row.verified_at.as_i64(),
                    row.tombstone,
                    row.companions
                ],
            )?;
            Ok(())
        }
        DirectoryStoreRecord::Verified { person, size, verified_at } => {
            tx.execute(
                "UPDATE dir_persons SET size = ?2, verified_at = ?3 WHERE person = ?1",
                params![person.as_str(), to_db_integer(*size), verified_at.as_i64()],
            )?;
            Ok(())
        }
        DirectoryStoreRecord::Forget(person) => {
            tx.execute("DELETE FROM dir_persons WHERE person = ?1", params![person.as_str()])?;
            Ok(())
        }
    }
}
