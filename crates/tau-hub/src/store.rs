//! The tables of `tau.db`. Times are milliseconds, except for each `ts`.

pub(crate) mod contacts;
pub(crate) mod handled;
pub(crate) mod log;
pub(crate) mod mail;
pub(crate) mod outbox;
pub(crate) mod work;

use messaging_core::time::Ms;
use messaging_store::{
    MigrationStep, SchemaMigration, SchemaVersionLocation, StoreError, StoreLayout,
    StorePageConfig, StoreReader, StoreTx, params,
};
use messaging_tau::Address;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A row's `data` is its JSON. Other columns repeat what queries select by.
pub const LAYOUT: StoreLayout = StoreLayout {
    records: "meta",
    schema_at: SchemaVersionLocation::Record,
    generation: 1,
    schema: 2,
    min_reader: 1,
    marks: &[("kind", "tau-hub")],
    baseline: "
CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
CREATE TABLE contacts (address TEXT PRIMARY KEY, state TEXT NOT NULL, data TEXT NOT NULL) STRICT;
CREATE TABLE handled (seq INTEGER PRIMARY KEY, address TEXT NOT NULL, id TEXT NOT NULL, UNIQUE (address, id)) STRICT;
CREATE TABLE log (seq INTEGER PRIMARY KEY, address TEXT NOT NULL, direction TEXT NOT NULL, id TEXT NOT NULL, data TEXT NOT NULL) STRICT;
CREATE TABLE outbox (seq INTEGER PRIMARY KEY AUTOINCREMENT, address TEXT NOT NULL, next_at INTEGER NOT NULL, data TEXT NOT NULL) STRICT;
CREATE INDEX outbox_address ON outbox(address);
CREATE TABLE work (seq INTEGER PRIMARY KEY AUTOINCREMENT, kind TEXT NOT NULL, address TEXT NOT NULL, data TEXT NOT NULL) STRICT;
CREATE INDEX work_address ON work(kind, address);
CREATE TABLE guests (address TEXT PRIMARY KEY) STRICT;
CREATE TABLE filed (mail TEXT PRIMARY KEY, address TEXT NOT NULL, at INTEGER NOT NULL, data TEXT NOT NULL) STRICT;
CREATE TABLE taken (
  mail TEXT PRIMARY KEY, address TEXT NOT NULL, at INTEGER NOT NULL, session TEXT NOT NULL, id TEXT NOT NULL,
  role TEXT NOT NULL, relayed INTEGER NOT NULL DEFAULT 0
) STRICT;
CREATE INDEX taken_id ON taken(id);
CREATE TABLE counted (address TEXT NOT NULL, what TEXT NOT NULL, at INTEGER NOT NULL) STRICT;
",
    migrations: &[SCHEMA_2],
    ignored: &[],
    pages: StorePageConfig::SMALL,
};

/// Adds the signed time of each handled envelope, and each sender's cutoff.
const SCHEMA_2: SchemaMigration = SchemaMigration {
    schema: 2,
    steps: &[
        MigrationStep::Column { table: "handled", name: "ts", decl: "INTEGER" },
        MigrationStep::Create("CREATE INDEX IF NOT EXISTS handled_ts ON handled(address, ts)"),
        MigrationStep::Create(
            "CREATE TABLE IF NOT EXISTS cutoffs (address TEXT PRIMARY KEY, ts INTEGER NOT NULL) \
             STRICT",
        ),
    ],
};

const HOUR_MS: u64 = 3_600_000;

/// What an hourly limit counts.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TauHourlyLimitKind {
    /// Answers of commands and agents.
    Answers,
    /// Threads that agents began.
    Threads,
}

/// Returns this tau's address.
pub(crate) fn address(view: &StoreReader<'_>) -> Result<Option<Address>, StoreError> {
    let text: Option<String> =
        view.row("SELECT value FROM meta WHERE key = 'address'", (), |row| row.get(0))?;
    text.map(|text| Address::parse(&text).map_err(|_| StoreError::Corrupt)).transpose()
}

pub(crate) fn set_address(tx: &mut StoreTx<'_>, address: &Address) -> Result<(), StoreError> {
    tx.execute("REPLACE INTO meta VALUES ('address', ?1)", [address.as_str()]).map(drop)
}

/// Records that the keys are older than this database, so that the contacts were lost.
pub(crate) fn mark_replaced(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    tx.execute("REPLACE INTO meta VALUES ('replaced', '')", ()).map(drop)
}

pub(crate) fn was_replaced(view: &StoreReader<'_>) -> Result<bool, StoreError> {
    Ok(view.row("SELECT 1 FROM meta WHERE key = 'replaced'", (), |_| Ok(()))?.is_some())
}

/// Returns a number that changes when another process commits.
pub(crate) fn data_version(view: &StoreReader<'_>) -> Result<Option<i64>, StoreError> {
    view.row("PRAGMA data_version", (), |row| row.get(0))
}

/// Counts the answers or new threads sent to a contact in the last hour.
pub(crate) fn count_in_last_hour(
    view: &StoreReader<'_>,
    address: &Address,
    what: TauHourlyLimitKind,
    now: Ms,
) -> Result<u32, StoreError> {
    let sql = "SELECT count(*) FROM counted WHERE address = ?1 AND what = ?2 AND at > ?3";
    Ok(view
        .row(sql, params![address.as_str(), what.as_str(), now.minus(HOUR_MS).as_i64()], |row| {
            row.get(0)
        })?
        .unwrap_or(0))
}

pub(crate) fn count(
    tx: &mut StoreTx<'_>,
    address: &Address,
    what: TauHourlyLimitKind,
    now: Ms,
) -> Result<(), StoreError> {
    // A row from the future was written by a clock that has since been corrected.
    tx.execute(
        "DELETE FROM counted WHERE at NOT BETWEEN ?1 AND ?2",
        [now.minus(HOUR_MS).as_i64(), now.plus(HOUR_MS).as_i64()],
    )?;
    tx.execute(
        "INSERT INTO counted VALUES (?1, ?2, ?3)",
        params![address.as_str(), what.as_str(), now.as_i64()],
    )
    .map(drop)
}

impl TauHourlyLimitKind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Answers => "answers",
            Self::Threads => "threads",
        }
    }
}

fn encode(value: &impl Serialize) -> String {
    serde_json::json!(value).to_string()
}

fn decode<T: DeserializeOwned>(text: &str) -> Result<T, StoreError> {
    serde_json::from_str(text).map_err(|_| StoreError::Corrupt)
}

/// Decodes the result of `SELECT seq, data`.
fn decode_all<T: DeserializeOwned>(rows: Vec<(i64, String)>) -> Result<Vec<(i64, T)>, StoreError> {
    rows.into_iter().map(|(seq, data)| Ok((seq, decode(&data)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schema_is_as_released() {
        insta::assert_snapshot!(
            "hub_schema_1",
            messaging_store::SqlStore::open_in_memory(
                &StoreLayout { schema: 1, migrations: &[], ..LAYOUT },
                &[]
            )
            .unwrap()
            .dump_schema()
            .unwrap()
        );
    }
}

#[cfg(test)]
mod released;
