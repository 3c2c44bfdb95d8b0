//! Copies the readable rows of a damaged store into a new one.
//! Spec: §8.8 (a store is never deleted by itself); the repair is ours
//!
//! SQLite stops at an unreadable page, which hides the rows on it. So each table is read from both
//! ends. If both reads hit damage, the range between them is bisected until little is left unread.

use std::path::Path;

use rusqlite::types::Value;
use rusqlite::{Connection, params_from_iter};

use crate::error::{IncompatibleStoreError, StoreError, StoreOpenError};
use crate::layout::StoreLayout;
use crate::open::{BUSY_TIMEOUT, READ_WRITE, SqlStore, classify_store, open_read_only};

/// The salvage result for one table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableSalvageReport {
    /// The table.
    pub table: String,
    /// Rows that are in the new store.
    pub rows: u64,
    /// Whether some rows could not be read.
    pub lost: bool,
}

impl SqlStore {
    /// Copies what can be read of the store at `from` into a new one at `to`, which must not exist. `from` is left as it is.
    ///
    /// Tables whose names start with a prefix in `derived` are built from other tables, and stay
    /// empty. Errors: [`StoreOpenError::Refused`] for an incompatible store, or one with a later schema
    /// whose unknown data this version would lose; [`StoreError::Corrupt`] if nothing at all can be
    /// read. Cost: reads and writes the whole store.
    pub fn salvage(
        from: &Path,
        to: &Path,
        layout: &StoreLayout,
        derived: &[&str],
    ) -> Result<(Self, Vec<TableSalvageReport>), StoreOpenError> {
        let damaged_conn = match open_read_only(from)? {
            Some(conn) => conn,
            None => Connection::open_with_flags(from, READ_WRITE)?,
        };
        damaged_conn.busy_timeout(BUSY_TIMEOUT)?;
        match classify_store(&damaged_conn, layout) {
            Ok(found) if found.schema().is_some_and(|schema| schema > layout.schema) => {
                return Err(IncompatibleStoreError::MinReader.into());
            }
            // The records that identify the store may themselves be damaged.
            Ok(_) | Err(StoreOpenError::Failed(_)) => {}
            Err(refused) => return Err(refused),
        }
        let new_store = Self::open(to, layout, &[])?;
        let mut reports = Vec::new();
        for (table, has_rowid) in tables(new_store.conn())? {
            if derived.iter().any(|prefix| table.starts_with(prefix)) {
                continue;
            }
            new_store.conn().execute_batch("BEGIN IMMEDIATE")?;
            let table_report =
                TableSalvager::of(&damaged_conn, new_store.conn(), &table).map(|mut copy| {
                    if has_rowid { copy.copy_by_rowid() } else { copy.copy_from_both_ends() }
                });
            new_store.conn().execute_batch("COMMIT")?;
            reports.push(table_report.unwrap_or(TableSalvageReport { table, rows: 0, lost: true }));
        }
        if reports.iter().all(|salvaged| salvaged.rows == 0)
            && reports.iter().any(|table| table.lost)
        {
            return Err(StoreError::Corrupt.into());
        }
        copy_sequences(&damaged_conn, new_store.conn());
        Ok((new_store, reports))
    }
}

/// Lists the tables of an undamaged store, each with whether it has rowids. Omits virtual tables
/// and their shadow tables.
fn tables(conn: &Connection) -> Result<Vec<(String, bool)>, StoreError> {
    let mut statement = conn.prepare(
        "SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type = 'table' AND name NOT LIKE 'sqlite\\_%'
         ESCAPE '\\' ORDER BY name",
    )?;
    let rows = statement.query_map((), |row| Ok((row.get(0)?, !row.get::<_, bool>(1)?)))?;
    Ok(rows.collect::<rusqlite::Result<_>>()?)
}

/// Copies the `AUTOINCREMENT` counters, so that no number is reused.
fn copy_sequences(old: &Connection, new: &Connection) {
    let read_sequences = || -> rusqlite::Result<Vec<(String, i64)>> {
        let mut statement = old.prepare("SELECT name, seq FROM sqlite_sequence")?;
        let rows = statement.query_map((), |row| Ok((row.get(0)?, row.get(1)?)))?;
        rows.collect()
    };
    // If the counters are unreadable, the highest salvaged rows determine them.
    for (name, seq) in read_sequences().unwrap_or_default() {
        let updated_rows = new.execute(
            "UPDATE sqlite_sequence SET seq = max(seq, ?2) WHERE name = ?1",
            rusqlite::params![name, seq],
        );
        if matches!(updated_rows, Ok(0)) {
            let _ = new.execute(
                "INSERT INTO sqlite_sequence (name, seq) SELECT ?1, ?2
                 WHERE EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?1)",
                rusqlite::params![name, seq],
            );
        }
    }
}

/// The state of copying one table.
struct TableSalvager<'a> {
    old: &'a Connection,
    new: &'a Connection,
    table: String,
    columns: String,
    key: String,
    insert: String,
    rows: u64,
    lost: bool,
}

/// How a read ended.
enum TableReadOutcome {
    /// The whole range was read.
    Whole,
    /// The read hit damage after this row.
    Broken(Option<i64>),
}

impl<'a> TableSalvager<'a> {
    /// Returns `None` if the old store has no such table, or its columns cannot be read.
    fn of(old: &'a Connection, new: &'a Connection, table: &str) -> Option<Self> {
        let old_columns = columns(old, table).ok().filter(|columns| !columns.is_empty())?;
        let new_columns = columns(new, table).ok()?;
        let shared_columns: Vec<_> = new_columns
            .iter()
            .filter(|(name, _)| old_columns.iter().any(|t| t.0 == *name))
            .collect();
        let quote_names = |names: Vec<&str>| {
            names.iter().map(|name| format!("\"{name}\"")).collect::<Vec<_>>().join(", ")
        };
        let mut key_columns: Vec<_> = new_columns.iter().filter(|(_, key)| *key > 0).collect();
        key_columns.sort_by_key(|(_, key)| *key);
        let placeholders = vec!["?"; shared_columns.len()].join(", ");
        let column_list =
            quote_names(shared_columns.iter().map(|(name, _)| name.as_str()).collect());
        Some(Self {
            old,
            new,
            table: table.to_owned(),
            insert: format!(
                "INSERT OR IGNORE INTO \"{table}\" ({column_list}) VALUES ({placeholders})"
            ),
            columns: column_list,
            key: quote_names(key_columns.iter().map(|(name, _)| name.as_str()).collect()),
            rows: 0,
            lost: false,
        })
    }

    fn copy_by_rowid(&mut self) -> TableSalvageReport {
        let mut unread_ranges = vec![(i64::MIN, i64::MAX)];
        let mut tries = 0;
        while let Some((low, high)) = unread_ranges.pop() {
            let TableReadOutcome::Broken(last) = self.read("rowid", low, high, "ASC") else {
                continue;
            };
            self.lost = true;
            tries += 1;
            let Some(low) = last.map_or(Some(low), |last| last.checked_add(1)) else { continue };
            if tries > TRIES || low > high {
                continue;
            }
            let TableReadOutcome::Broken(first) = self.read("rowid", low, high, "DESC") else {
                continue;
            };
            let Some(high) = first.map_or(Some(high), |first| first.checked_sub(1)) else {
                continue;
            };
            if low < high {
                let middle = i64::midpoint(low, high);
                unread_ranges.extend([(low, middle), (middle + 1, high)]);
            }
        }
        self.report()
    }

    fn copy_from_both_ends(&mut self) -> TableSalvageReport {
        let key = self.key.clone();
        let order = |direction: &str| {
            let key = key.split(", ").map(|name| format!("{name} {direction}")).collect::<Vec<_>>();
            format!(
                "SELECT 0, {} FROM \"{}\" ORDER BY {}",
                self.columns,
                self.table,
                key.join(", ")
            )
        };
        for sql in [order("ASC"), order("DESC")] {
            match self.run(&sql, &[]) {
                TableReadOutcome::Whole => break,
                TableReadOutcome::Broken(_) => self.lost = true,
            }
        }
        self.report()
    }

    fn report(&self) -> TableSalvageReport {
        TableSalvageReport { table: self.table.clone(), rows: self.rows, lost: self.lost }
    }

    fn read(&mut self, key: &str, low: i64, high: i64, direction: &str) -> TableReadOutcome {
        let sql = format!(
            "SELECT {key}, {} FROM \"{}\" WHERE {key} BETWEEN ?1 AND ?2 ORDER BY {key} {direction}",
            self.columns, self.table
        );
        self.run(&sql, &[low, high])
    }

    /// Copies rows until the end or the first that cannot be read.
    fn run(&mut self, sql: &str, between: &[i64]) -> TableReadOutcome {
        let mut last_key = None;
        let Ok(mut statement) = self.old.prepare(sql) else {
            return TableReadOutcome::Broken(last_key);
        };
        let column_count = statement.column_count();
        let Ok(mut rows) = statement.query(params_from_iter(between)) else {
            return TableReadOutcome::Broken(last_key);
        };
        loop {
            let row = match rows.next() {
                Ok(Some(row)) => row,
                Ok(None) => return TableReadOutcome::Whole,
                Err(_) => return TableReadOutcome::Broken(last_key),
            };
            let key = row.get::<_, i64>(0).ok();
            let values: rusqlite::Result<Vec<Value>> =
                (1..column_count).map(|at| row.get(at)).collect();
            let insert_result = values.and_then(|values| {
                self.new.prepare_cached(&self.insert)?.execute(params_from_iter(values))
            });
            match insert_result {
                Ok(changed) => self.rows += changed as u64,
                // One bad row does not stop the others from being copied.
                Err(_) => self.lost = true,
            }
            last_key = key.or(last_key);
        }
    }
}

/// Returns a table's column names, each with its 1-based position in the primary key.
fn columns(conn: &Connection, table: &str) -> rusqlite::Result<Vec<(String, i64)>> {
    let mut statement = conn.prepare("SELECT name, pk FROM pragma_table_info(?1)")?;
    let rows = statement.query_map([table], |row| Ok((row.get(0)?, row.get(1)?)))?;
    rows.collect()
}

/// Maximum number of retries past damage in one table.
const TRIES: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::{SchemaVersionLocation, StorePageConfig};

    const LAYOUT: StoreLayout = StoreLayout {
        records: "kv",
        schema_at: SchemaVersionLocation::Record,
        generation: 2,
        schema: 1,
        min_reader: 1,
        marks: &[("impl", "rs1")],
        baseline: "CREATE TABLE kv(key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
            CREATE TABLE mail(seq INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL) STRICT;
            CREATE TABLE seen(device TEXT, id TEXT, PRIMARY KEY (device, id)) STRICT, WITHOUT ROWID;
            CREATE VIRTUAL TABLE found USING fts5(text);",
        migrations: &[],
        ignored: &[],
        pages: StorePageConfig::SMALL,
    };
    const PAGE: usize = 4_096;

    /// A store with many rows, its file closed.
    fn filled(path: &Path) {
        let store = SqlStore::open(path, &LAYOUT, &[]).unwrap();
        store
            .conn()
            .execute_batch(
                "BEGIN;
                 WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
                 INSERT INTO mail (text) SELECT printf('%0300d', i) FROM n;
                 WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
                 INSERT INTO seen SELECT printf('device %04d', i % 7), printf('%060d', i) FROM n;
                 INSERT INTO found SELECT text FROM mail WHERE seq < 9;
                 COMMIT; DELETE FROM mail WHERE seq = 2000;",
            )
            .unwrap();
        store.checkpoint().unwrap();
    }

    fn salvage(folder: &Path) -> (SqlStore, Vec<TableSalvageReport>) {
        SqlStore::salvage(&folder.join("old.db"), &folder.join("new.db"), &LAYOUT, &["found"])
            .unwrap()
    }

    fn count(store: &SqlStore, sql: &str) -> i64 {
        store.view().row(sql, (), |row| row.get(0)).unwrap().unwrap()
    }

    #[test]
    fn all_of_a_sound_store_is_saved_and_no_number_is_given_twice() {
        let folder = tempfile::tempdir().unwrap();
        filled(&folder.path().join("old.db"));
        let (store, tables) = salvage(folder.path());
        let told: Vec<_> = tables.iter().map(|t| (t.table.as_str(), t.rows, t.lost)).collect();
        assert_eq!(told, [("kv", 0, false), ("mail", 1_999, false), ("seen", 2_000, false)]);
        store.conn().execute_batch("INSERT INTO mail (text) VALUES ('x')").unwrap();
        assert_eq!(count(&store, "SELECT max(seq) FROM mail"), 2_001);
        assert_eq!(count(&store, "SELECT count(*) FROM found"), 0, "what is derived is not copied");
    }

    #[test]
    fn rows_around_any_damaged_page_are_saved() {
        let folder = tempfile::tempdir().unwrap();
        let old = folder.path().join("old.db");
        filled(&old);
        let whole = std::fs::read(&old).unwrap();
        let pages = whole.len() / PAGE;
        let mut least = i64::MAX;
        // Skip the first page: it lists the tables, so nothing can be read without it.
        for page in (1..pages).step_by(11) {
            let mut bytes = whole.clone();
            bytes[page * PAGE..][..PAGE].fill(0xa5);
            std::fs::write(&old, &bytes).unwrap();
            let (store, _) = salvage(folder.path());
            let rows =
                count(&store, "SELECT (SELECT count(*) FROM mail) + (SELECT count(*) FROM seen)");
            least = least.min(rows);
            drop(store);
            std::fs::remove_file(folder.path().join("new.db")).unwrap();
            assert_eq!(std::fs::read(&old).unwrap(), bytes, "the old one is left as it is");
        }
        // Only the rows stored in or below the damaged B-tree page are lost. At worst that page is
        // the root of one table.
        assert!(least >= 1_900, "{least}");
    }

    #[test]
    fn salvage_refuses_a_non_database_or_a_newer_schema() {
        let folder = tempfile::tempdir().unwrap();
        let old = folder.path().join("old.db");
        filled(&old);
        let conn = Connection::open(&old).unwrap();
        conn.execute_batch("UPDATE kv SET value = '2' WHERE key = 'schema'").unwrap();
        drop(conn);
        let new = folder.path().join("new.db");
        let refused = SqlStore::salvage(&old, &new, &LAYOUT, &[]).err().unwrap();
        assert_eq!(refused, StoreOpenError::Refused(IncompatibleStoreError::MinReader));
        assert!(!new.exists());
        std::fs::write(&old, vec![7; 3 * PAGE]).unwrap();
        let refused = SqlStore::salvage(&old, &new, &LAYOUT, &[]).err().unwrap();
        assert_eq!(refused, StoreOpenError::Refused(IncompatibleStoreError::NotADatabase));
    }
}
