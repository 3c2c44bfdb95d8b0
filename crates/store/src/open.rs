//! Opens a store: a new one gets the baseline schema, a compatible one is migrated, and any other
//! is refused and left unchanged.
//! Spec: §8.8 "Opening", "When stores grow", §7

use std::fs::OpenOptions;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use rusqlite::config::DbConfig;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags, OptionalExtension as _};

use crate::error::{IncompatibleStoreError, StoreError, StoreOpenError};
use crate::file_identity::FileIdentity;
use crate::layout::{MigrationStep, SchemaMigration, SchemaVersionLocation, StoreLayout};
use crate::remote::RemoteDbSession;
use crate::tx::{StoreReader, StoreTx, TransactionState};

/// An open store, migrated to this version's schema.
pub struct SqlStore {
    pub(crate) conn: Connection,
    /// The database server that holds the rows, if any. `conn` is then an empty database.
    pub(crate) remote: Option<Box<dyn RemoteDbSession>>,
    /// The store's path, while it is open exclusively.
    pub(crate) alone: Option<PathBuf>,
    /// The files that the store is pinned to, if any.
    pub(crate) place: Option<FileIdentity>,
}

impl SqlStore {
    /// Opens the store at `path`, or creates it (mode 0600) with the metadata `records` in addition
    /// to the layout's own.
    ///
    /// Uses WAL, `synchronous=FULL`, enforced foreign keys and a busy timeout of 5 s. Errors:
    /// [`StoreOpenError::Refused`] for an incompatible store, which is left byte-for-byte unchanged.
    pub fn open(
        path: &Path,
        layout: &StoreLayout,
        records: &[(&str, &str)],
    ) -> Result<Self, StoreOpenError> {
        create_private(path)?;
        check_read_only(path, layout)?;
        let conn = Connection::open_with_flags(path, READ_WRITE)?;
        conn.busy_timeout(BUSY_TIMEOUT)?;
        // Check again now that the file is open: another process may have initialized it first.
        classify_store(&conn, layout)?;
        set_page_size(&conn, layout)?;
        conn.pragma_update(None, "journal_mode", "wal")?;
        Self::configure_connection(conn, layout, records)
    }

    /// Checks that the store at `path` is compatible, without changing it. A missing store counts
    /// as compatible.
    ///
    /// Errors: as [`SqlStore::open`].
    pub fn check_compatible(path: &Path, layout: &StoreLayout) -> Result<(), StoreOpenError> {
        if path.exists() { check_read_only(path, layout) } else { Ok(()) }
    }

    /// Opens a read-only snapshot of the store at `path`. Returns `None` if [`SqlStore::open`] would
    /// first have to write the baseline, run a migration, or finish an interrupted rollback.
    ///
    /// Errors: as [`SqlStore::check_compatible`].
    pub fn open_to_read(path: &Path, layout: &StoreLayout) -> Result<Option<Self>, StoreOpenError> {
        let Some(conn) = open_read_only(path)? else { return Ok(None) };
        // Start a transaction, because the owner may write between two statements.
        conn.execute_batch("BEGIN")?;
        let is_schema_current =
            classify_store(&conn, layout)?.schema().is_some_and(|held| held >= layout.schema);
        Ok(is_schema_current.then_some(Self { conn, remote: None, alone: None, place: None }))
    }

    /// Whether the store at `path` passes SQLite's integrity check. Changes nothing. Cost: reads
    /// the whole store.
    ///
    /// Errors: as [`SqlStore::check_compatible`]; [`StoreError::Busy`] for a store that only a writer can read now.
    pub fn passes_integrity_check(
        path: &Path,
        layout: &StoreLayout,
    ) -> Result<bool, StoreOpenError> {
        let conn = open_read_only(path)?.ok_or(StoreError::Busy)?;
        classify_store(&conn, layout)?;
        let check_result: String = conn.query_row("PRAGMA quick_check(1)", (), |row| row.get(0))?;
        Ok(check_result == "ok")
    }

    /// Creates an in-memory store, which is lost when dropped.
    pub fn open_in_memory(
        layout: &StoreLayout,
        records: &[(&str, &str)],
    ) -> Result<Self, StoreOpenError> {
        let conn = Connection::open_in_memory()?;
        set_page_size(&conn, layout)?;
        Self::configure_connection(conn, layout, records)
    }

    /// The committed rows.
    pub fn view(&self) -> StoreReader<'_> {
        StoreReader::new(&self.conn, self.remote())
    }

    /// Returns the tables, columns, indexes and triggers as sorted statements, one per line, for
    /// snapshot tests.
    pub fn dump_schema(&self) -> Result<String, StoreError> {
        let mut statements = self.view().rows(
            "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite\\_%' \
             ESCAPE '\\'",
            (),
            |row| row.get::<_, String>(0),
        )?;
        for statement in &mut statements {
            *statement = statement.split_whitespace().collect::<Vec<_>>().join(" ");
        }
        statements.sort();
        Ok(statements.join("\n") + "\n")
    }

    /// Moves everything from the write-ahead log into the file and empties the log. For a clean stop.
    ///
    /// Does not wait for readers. A replication tool that follows the log reads constantly, and in
    /// that case the log is not emptied.
    pub fn checkpoint(&self) -> Result<(), StoreError> {
        self.view().truncate_wal().map(drop)
    }

    /// Writes in one transaction. For use while no loop owns the store.
    ///
    /// Errors: the error from `act` or from the commit. Nothing is written in that case.
    pub fn write<T>(
        &self,
        act: impl FnOnce(&mut StoreTx<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut transaction_state = TransactionState::default();
        transaction_state.begin_input(true, false);
        match act(&mut StoreTx::new(self.view(), &mut transaction_state)) {
            Ok(value) => transaction_state.commit(self.view()).map(|()| value),
            Err(error) => {
                transaction_state.roll_back(self.view());
                Err(error)
            }
        }
    }

    /// Writes a consistent copy to `path`, which must not exist; mode 0600.
    pub fn copy_to(&self, path: &Path) -> Result<(), StoreError> {
        let source = self.view().local_connection()?;
        create_new_private(path)?;
        let mut copy = Connection::open_with_flags(path, READ_WRITE)?;
        copy.pragma_update(None, "fullfsync", "ON")?;
        let backup = rusqlite::backup::Backup::new(source, &mut copy)?;
        backup.run_to_completion(COPY_PAGES, Duration::ZERO, None)?;
        Ok(())
    }

    /// A copy in memory of everything that `view` sees, which is a store of `layout`.
    ///
    /// Errors: as [`SqlStore::open`].
    pub fn copy_of(view: &StoreReader<'_>, layout: &StoreLayout) -> Result<Self, StoreOpenError> {
        if view.is_remote() {
            let copy = Self::open_in_memory(layout, &[])?;
            return copy.replace_rows(*view, layout).map(|_| copy);
        }
        let mut conn = Connection::open_in_memory()?;
        rusqlite::backup::Backup::new(view.conn(), &mut conn)?.run_to_completion(
            COPY_PAGES,
            Duration::ZERO,
            None,
        )?;
        Self::configure_connection(conn, layout, &[])
    }

    pub(crate) fn conn(&self) -> &Connection {
        &self.conn
    }

    pub(crate) fn configure_connection(
        mut conn: Connection,
        layout: &StoreLayout,
        records: &[(&str, &str)],
    ) -> Result<Self, StoreOpenError> {
        for (name, value) in [
            ("synchronous", "FULL"),
            // On macOS `fsync` leaves data in the drive's cache. Other systems ignore these two.
            ("fullfsync", "ON"),
            ("checkpoint_fullfsync", "ON"),
            ("foreign_keys", "ON"),
            ("trusted_schema", "OFF"),
            ("temp_store", "MEMORY"),
        ] {
            conn.pragma_update(None, name, value)?;
        }
        let page_size: i64 = conn.pragma_query_value(None, "page_size", |row| row.get(0))?;
        conn.pragma_update(None, "cache_size", layout.pages.kept)?;
        let log_bytes = i64::from(layout.pages.log_bytes);
        conn.pragma_update(None, "wal_autocheckpoint", log_bytes / page_size.max(1))?;
        conn.pragma_update(None, "journal_size_limit", 2 * log_bytes)?;
        // A double-quoted unknown column is then an error, not a string.
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DML, false)?;
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DDL, false)?;
        // Make query plans independent of bound values. Otherwise a statement on a table with a
        // partial index is recompiled on every use.
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        conn.set_prepared_statement_cache_capacity(CACHED_STATEMENTS);
        match classify_store(&conn, layout)? {
            StoreOpenState::New => initialize(&mut conn, layout, records)?,
            StoreOpenState::Ours { schema } => migrate(&mut conn, layout, schema)?,
        }
        Ok(Self { conn, remote: None, alone: None, place: None })
    }
}

/// Sets a new store's page size. An existing store keeps its own.
fn set_page_size(conn: &Connection, layout: &StoreLayout) -> Result<(), StoreOpenError> {
    Ok(conn.pragma_update(None, "page_size", layout.pages.bytes)?)
}

/// Creates an empty, owner-only file unless one exists. SQLite gives its log the same mode.
fn create_private(path: &Path) -> Result<(), StoreOpenError> {
    match private_options().create_new(true).open(path) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        Err(error) if error.kind() == ErrorKind::StorageFull => Err(StoreError::Full.into()),
        Err(_) => Err(StoreError::Io.into()),
    }
}

/// Creates an empty, owner-only file. Errors: also if the file exists.
pub(crate) fn create_new_private(path: &Path) -> Result<(), StoreError> {
    match private_options().create_new(true).open(path) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::StorageFull => Err(StoreError::Full),
        Err(_) => Err(StoreError::Io),
    }
}

fn private_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Checks a store read-only, because a writable connection would checkpoint a foreign store's log.
fn check_read_only(path: &Path, layout: &StoreLayout) -> Result<(), StoreOpenError> {
    match open_read_only(path)? {
        Some(conn) => classify_store(&conn, layout).map(|_| ()),
        // Only a writer can read past an interrupted rollback; what it rolls back was never part of the store.
        None => Ok(()),
    }
}

/// Opens a connection that leaves the database and its side files unchanged. Returns `None` after
/// an interrupted rollback.
pub(crate) fn open_read_only(path: &Path) -> Result<Option<Connection>, StoreOpenError> {
    if sidecar_path(path, "-journal").exists() {
        return Ok(None);
    }
    let conn = if sidecar_path(path, "-wal").exists() {
        Connection::open_with_flags(path, READ_ONLY)?
    } else {
        // Without a log the file is the whole store, and opening it as immutable creates no side
        // files.
        Connection::open_with_flags(immutable_uri(path), READ_ONLY | OpenFlags::SQLITE_OPEN_URI)?
    };
    conn.busy_timeout(BUSY_TIMEOUT)?;
    Ok(Some(conn))
}

/// Whether a store is new or an existing compatible one.
pub(crate) enum StoreOpenState {
    New,
    Ours { schema: u32 },
}

impl StoreOpenState {
    /// The schema that the store records.
    pub(crate) fn schema(&self) -> Option<u32> {
        match self {
            Self::New => None,
            Self::Ours { schema } => Some(*schema),
        }
    }
}

pub(crate) fn classify_store(
    conn: &Connection,
    layout: &StoreLayout,
) -> Result<StoreOpenState, StoreOpenError> {
    let tables = tables(conn, layout)?;
    if tables.is_empty() {
        return Ok(StoreOpenState::New);
    }
    if !tables.iter().any(|table| table == layout.records) {
        return Err(IncompatibleStoreError::NoGeneration.into());
    }
    check_records(layout, |key| read_record(conn, layout, key))?;
    let schema = match layout.schema_at {
        SchemaVersionLocation::UserVersion => {
            Some(conn.pragma_query_value(None, "user_version", |row| row.get::<_, i64>(0))?)
                .and_then(|schema| u32::try_from(schema).ok())
        }
        SchemaVersionLocation::Record => record_number(conn, layout, "schema")?,
    };
    Ok(StoreOpenState::Ours { schema: schema.unwrap_or(0) })
}

/// Refuses a store whose metadata records do not match `layout`.
pub(crate) fn check_records(
    layout: &StoreLayout,
    record: impl Fn(&str) -> Result<Option<String>, StoreOpenError>,
) -> Result<(), StoreOpenError> {
    let numeric_record =
        |key| record(key).map(|text| text.and_then(|text| text.parse::<u32>().ok()));
    match numeric_record("generation")? {
        None => return Err(IncompatibleStoreError::NoGeneration.into()),
        Some(generation) if generation != layout.generation => {
            return Err(IncompatibleStoreError::Generation.into());
        }
        Some(_) => {}
    }
    for (name, value) in layout.marks {
        if record(name)?.as_deref() != Some(value) {
            return Err(IncompatibleStoreError::Record(name).into());
        }
    }
    match numeric_record("min_reader")? {
        Some(least) if least <= layout.schema => Ok(()),
        _ => Err(IncompatibleStoreError::MinReader.into()),
    }
}

fn tables(conn: &Connection, layout: &StoreLayout) -> Result<Vec<String>, StoreOpenError> {
    let query_names = || -> rusqlite::Result<Vec<String>> {
        let mut statement = conn.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'")?;
        let names = statement.query_map((), |row| row.get(0))?;
        names.collect()
    };
    let mut names = query_names().map_err(|error| match error.sqlite_error_code() {
        Some(rusqlite::ErrorCode::NotADatabase) => {
            StoreOpenError::Refused(IncompatibleStoreError::NotADatabase)
        }
        _ => error.into(),
    })?;
    names.retain(|name| {
        !name.starts_with("sqlite_")
            && !layout.ignored.iter().any(|prefix| name.starts_with(prefix))
    });
    Ok(names)
}

/// Returns a record's value as text, whatever its stored type. `None` if it is missing or the table
/// has other columns.
fn read_record(
    conn: &Connection,
    layout: &StoreLayout,
    key: &str,
) -> Result<Option<String>, StoreOpenError> {
    let sql = format!("SELECT value FROM \"{}\" WHERE key = ?1", layout.records);
    let Ok(mut statement) = conn.prepare(&sql) else { return Ok(None) };
    let value = statement
        .query_row([key], |row| {
            Ok(match row.get_ref(0)? {
                ValueRef::Integer(number) => Some(number.to_string()),
                ValueRef::Text(text) => std::str::from_utf8(text).ok().map(str::to_owned),
                _ => None,
            })
        })
        .optional()?;
    Ok(value.flatten())
}

fn record_number(
    conn: &Connection,
    layout: &StoreLayout,
    key: &str,
) -> Result<Option<u32>, StoreOpenError> {
    Ok(read_record(conn, layout, key)?.and_then(|text| text.parse().ok()))
}

fn set_record(
    conn: &Connection,
    layout: &StoreLayout,
    key: &str,
    value: &str,
) -> rusqlite::Result<()> {
    let sql = format!(
        "INSERT INTO \"{}\"(key, value) VALUES (?1, ?2) ON CONFLICT(key) DO UPDATE SET value = \
         excluded.value",
        layout.records
    );
    conn.execute(&sql, [key, value]).map(|_| ())
}

/// Writes the baseline and the records of a new store, and migrates it to the current schema.
fn initialize(
    conn: &mut Connection,
    layout: &StoreLayout,
    records: &[(&str, &str)],
) -> Result<(), StoreOpenError> {
    let tx = conn.transaction_with_behavior(rusqlite::TransactionBehavior::Immediate)?;
    tx.execute_batch(layout.baseline)?;
    set_record(&tx, layout, "generation", &layout.generation.to_string())?;
    set_record(&tx, layout, "min_reader", &layout.min_reader.to_string())?;
    for (key, value) in layout.marks.iter().chain(records) {
        set_record(&tx, layout, key, value)?;
    }
    apply_migrations(&tx, layout.migrations)?;
    set_schema(&tx, layout)?;
    tx.commit()?;
    Ok(())
}

/// Runs every migration step that this version knows, repeating any already applied, and raises the
/// schema number. Never lowers it.
fn migrate(conn: &mut Connection, layout: &StoreLayout, schema: u32) -> Result<(), StoreOpenError> {
    if schema >= layout.schema {
        return Ok(());
    }
    let tx = conn.transaction_with_behavior(rusqlite::TransactionBehavior::Immediate)?;
    apply_migrations(&tx, layout.migrations)?;
    set_schema(&tx, layout)?;
    tx.commit()?;
    Ok(())
}

fn apply_migrations(conn: &Connection, migrations: &[SchemaMigration]) -> rusqlite::Result<()> {
    for step in migrations.iter().flat_map(|migrations| migrations.steps) {
        match step {
            MigrationStep::Create(sql) => conn.execute_batch(sql)?,
            MigrationStep::Column { table, name, decl } => {
                if !conn.column_exists(None, *table, *name)? {
                    conn.execute_batch(&format!(
                        "ALTER TABLE \"{table}\" ADD COLUMN {name} {decl}"
                    ))?;
                }
            }
        }
    }
    Ok(())
}

fn set_schema(conn: &Connection, layout: &StoreLayout) -> rusqlite::Result<()> {
    match layout.schema_at {
        SchemaVersionLocation::UserVersion => {
            conn.pragma_update(None, "user_version", layout.schema)
        }
        SchemaVersionLocation::Record => {
            set_record(conn, layout, "schema", &layout.schema.to_string())
        }
    }
}

/// The name of a file that SQLite keeps beside the database.
pub(crate) fn sidecar_path(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Returns a URI that opens `path` as an immutable file.
fn immutable_uri(path: &Path) -> String {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

    format!("file:{}?immutable=1", percent_encode(path.as_os_str().as_encoded_bytes(), ESCAPED))
}

pub(crate) const READ_WRITE: OpenFlags =
    OpenFlags::SQLITE_OPEN_READ_WRITE.union(OpenFlags::SQLITE_OPEN_NO_MUTEX);
pub(crate) const READ_ONLY: OpenFlags =
    OpenFlags::SQLITE_OPEN_READ_ONLY.union(OpenFlags::SQLITE_OPEN_NO_MUTEX);
pub(crate) const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// The default of 16 is fewer than an engine's statements, and a thrashing cache is slower than
/// none.
const CACHED_STATEMENTS: usize = 128;
const COPY_PAGES: std::ffi::c_int = 1_024;

#[cfg(test)]
#[path = "open_tests.rs"]
mod tests;
