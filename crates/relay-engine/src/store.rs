//! The relay's rows: the only SQL of this crate.
//! Spec: §8.8, §7
//!
//! Every statement has to work in SQLite and in PostgreSQL. `.ci/run postgres` runs this crate's tests on the latter.

pub(crate) mod blocks;
pub(crate) mod changes;
pub(crate) mod devices;
pub(crate) mod epochs;
pub(crate) mod erasure;
pub(crate) mod feed;
pub(crate) mod jelly_keys;
pub(crate) mod logs;
pub(crate) mod pairs;
pub(crate) mod persons;
pub(crate) mod prefetch;
pub(crate) mod presence;
pub(crate) mod queue;
pub(crate) mod seen;
pub(crate) mod statements;
pub(crate) mod teams;
pub(crate) mod wakes;

use messaging_core::ids::{Hash, MachineId};
use messaging_core::limits::FRAME_BYTES;
use messaging_store::types::{FromSql, FromSqlError};
use messaging_store::{
    MigrationStep, Row, SchemaMigration, SchemaVersionLocation, StoreError, StoreLayout,
    StorePageConfig, StoreTx,
};

/// The tables that every relay has: its records, and the envelopes in transit.
///
/// The envelope is the last column, so that the columns before it can be counted without reading
/// its pages.
macro_rules! passing {
    () => {
        "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL);
        CREATE TABLE queue(pos INTEGER PRIMARY KEY, realm TEXT NOT NULL, sender TEXT NOT NULL,
            id TEXT NOT NULL, recipient TEXT NOT NULL, bytes INTEGER NOT NULL, exp INTEGER NOT NULL, at INTEGER NOT NULL,
            env TEXT NOT NULL);
        CREATE INDEX queue_to ON queue(realm, recipient, sender, pos);
        CREATE INDEX queue_exp ON queue(exp);
        CREATE TABLE seen(realm TEXT NOT NULL, sender TEXT NOT NULL, id TEXT NOT NULL, digest BLOB NOT NULL,
            until INTEGER NOT NULL, PRIMARY KEY(id, sender, realm)) WITHOUT ROWID;
        CREATE INDEX seen_until ON seen(until);
        CREATE TABLE presence(realm TEXT NOT NULL, machine TEXT NOT NULL, person TEXT NOT NULL, seq INTEGER NOT NULL,
            exp INTEGER NOT NULL, env TEXT NOT NULL, PRIMARY KEY(realm, machine));"
    };
}

/// The store of a relay that serves teams.
pub const TEAM_RELAY: StoreLayout = StoreLayout {
    marks: &[("kind", "team")],
    baseline: concat!(
        passing!(),
        "CREATE TABLE teams(team TEXT PRIMARY KEY, seq INTEGER NOT NULL, hash TEXT NOT NULL, at INTEGER NOT NULL);
        CREATE TABLE roster(team TEXT NOT NULL, seq INTEGER NOT NULL, hash TEXT NOT NULL, entry TEXT NOT NULL,
            PRIMARY KEY(team, seq));",
    ),
    ..RELAY
};

/// The store of a relay that serves a directory realm.
///
/// `dir_terms` is the search index: the terms that find each person of an organisation.
pub const DIRECTORY_RELAY: StoreLayout = StoreLayout {
    marks: &[("kind", "directory")],
    baseline: concat!(
        passing!(),
        "CREATE INDEX queue_from ON queue(realm, sender);
        CREATE TABLE dir_persons(person TEXT PRIMARY KEY, name TEXT, email TEXT, handle TEXT, org TEXT,
            discoverable INTEGER NOT NULL DEFAULT 1, active_at INTEGER, erased_at INTEGER);
        CREATE INDEX dir_persons_erased ON dir_persons(person) WHERE erased_at IS NOT NULL;
        CREATE INDEX dir_persons_email ON dir_persons(email);
        CREATE INDEX dir_persons_handle ON dir_persons(org, handle, person);
        CREATE TABLE dir_terms(org TEXT NOT NULL, term TEXT NOT NULL, handle TEXT NOT NULL, person TEXT NOT NULL,
            PRIMARY KEY(org, term, handle, person)) WITHOUT ROWID;
        CREATE INDEX dir_terms_person ON dir_terms(person);
        CREATE TABLE dir_log(person TEXT NOT NULL, seq INTEGER NOT NULL, hash TEXT NOT NULL, entry TEXT, first_epoch INTEGER,
            ends INTEGER, value TEXT, map_proof TEXT, PRIMARY KEY(person, seq));
        CREATE INDEX dir_log_waiting ON dir_log(person) WHERE first_epoch IS NULL;
        CREATE TABLE dir_devices(device_hash BLOB PRIMARY KEY, device TEXT, person TEXT, label TEXT, kind TEXT, vouch TEXT,
            hst TEXT, bound_seq INTEGER, unbound_seq INTEGER);
        CREATE INDEX dir_devices_of ON dir_devices(person);
        CREATE TABLE dir_keys(device TEXT NOT NULL, seq INTEGER NOT NULL, person TEXT NOT NULL, hash TEXT NOT NULL,
            stmt TEXT NOT NULL, first_epoch INTEGER, PRIMARY KEY(device, seq));
        CREATE INDEX dir_keys_of ON dir_keys(person);
        CREATE INDEX dir_keys_waiting ON dir_keys(person) WHERE first_epoch IS NULL;
        CREATE TABLE dir_epochs(epoch INTEGER PRIMARY KEY, ts INTEGER NOT NULL, map_root BLOB NOT NULL,
            prev_map_root BLOB NOT NULL, leaf BLOB NOT NULL, sth TEXT NOT NULL);
        CREATE TABLE dir_map(map_key BLOB PRIMARY KEY, value BLOB NOT NULL, edge BLOB NOT NULL, epoch INTEGER NOT NULL)
            WITHOUT ROWID;
        CREATE TABLE dir_rotations(from_size INTEGER PRIMARY KEY, stmt TEXT NOT NULL);
        CREATE TABLE dir_pairs(sender TEXT NOT NULL, target TEXT NOT NULL, last_at INTEGER NOT NULL, line_at INTEGER,
            request_at INTEGER, PRIMARY KEY(sender, target)) WITHOUT ROWID;
        CREATE INDEX dir_pairs_target ON dir_pairs(target);
        CREATE INDEX dir_pairs_last ON dir_pairs(last_at);
        CREATE TABLE dir_jelly_keys(kid TEXT PRIMARY KEY, x TEXT NOT NULL, nbf INTEGER, retired_at INTEGER,
            revoked_at INTEGER, checked_at INTEGER NOT NULL);
        CREATE TABLE dir_feed(id INTEGER PRIMARY KEY CHECK(id = 1), cursor TEXT, last_ok_at INTEGER, gap_from INTEGER,
            unauthorized INTEGER NOT NULL DEFAULT 0);
        CREATE TABLE dir_wakes(device TEXT PRIMARY KEY, url TEXT NOT NULL, ticket TEXT NOT NULL, agents TEXT NOT NULL,
            awaiting TEXT NOT NULL, exp INTEGER NOT NULL, next_at INTEGER NOT NULL, presented TEXT NOT NULL,
            retry_at INTEGER);
        CREATE INDEX dir_wakes_retry ON dir_wakes(retry_at, device) WHERE retry_at IS NOT NULL;",
    ),
    schema: 2,
    // A companion is in its statement's row, so that both are erased together.
    migrations: &[SchemaMigration {
        schema: 2,
        steps: &[
            MigrationStep::Column { table: "dir_keys", name: "xwing", decl: "TEXT" },
            MigrationStep::Create(
                "CREATE TABLE IF NOT EXISTS dir_changes(epoch INTEGER NOT NULL, person TEXT NOT NULL, previous BLOB,
                PRIMARY KEY(epoch, person))",
            ),
            MigrationStep::Create(
                "CREATE INDEX IF NOT EXISTS dir_changes_of ON dir_changes(person, epoch)",
            ),
        ],
    }],
    ..RELAY
};

/// What both kinds of store have in common.
const RELAY: StoreLayout = StoreLayout {
    records: "meta",
    schema_at: SchemaVersionLocation::UserVersion,
    generation: 2,
    schema: 1,
    min_reader: 1,
    marks: &[],
    baseline: "",
    migrations: &[],
    ignored: &["_litestream_"],
    // A sealed text of 1 KiB makes a 2.4 KiB row: three fit in a page of this size, but only one in
    // a page of half the size. A busy relay writes half a MiB per commit, and should not checkpoint
    // every few commits.
    pages: StorePageConfig { bytes: 8_192, kept: 512, log_bytes: 16 << 20 },
};

/// Returns the metadata records to store in a new database, alongside those that the database
/// layout writes itself.
#[must_use]
pub fn initial_meta_records(relay: &str) -> [(&str, &str); 2] {
    [("write_probe", "0"), ("relay_id", relay)]
}

/// The size of a probe. It exceeds any envelope, so that a disk which passes has room for mail.
pub const PROBE_BYTES: usize = FRAME_BYTES;

/// Writes and deletes [`PROBE_BYTES`], and counts the probe, so that the commit always changes a row.
pub(crate) fn write_probe(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    let filler = "x".repeat(PROBE_BYTES);
    tx.execute("INSERT INTO meta(key, value) VALUES ('probe_filler', ?1)", [filler.as_str()])?;
    tx.execute("DELETE FROM meta WHERE key = 'probe_filler'", ())?;
    tx.execute(
        "INSERT INTO meta(key, value) VALUES ('write_probe', '1')
         ON CONFLICT(key) DO UPDATE SET value = CAST(CAST(meta.value AS BIGINT) + 1 AS TEXT)",
        (),
    )?;
    Ok(())
}

/// A device in a realm: the sender or recipient of envelopes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RealmDeviceId {
    pub(crate) realm: Hash,
    pub(crate) machine: MachineId,
}

/// An ID read from a column. A value that does not parse means that the database is corrupt.
pub(crate) struct IdColumn<T>(pub(crate) T);

impl<T: core::str::FromStr> FromSql for IdColumn<T> {
    fn column_result(value: messaging_store::types::ValueRef<'_>) -> Result<Self, FromSqlError> {
        value.as_str()?.parse().map(IdColumn).map_err(|_| FromSqlError::InvalidType)
    }
}

/// The most keys that one statement looks up. On PostgreSQL each statement is a round trip.
pub(crate) const KEYS_AT_ONCE: usize = 32;

/// Returns the parameters of an `IN` list of [`KEYS_AT_ONCE`] keys, numbered from `first`.
fn key_placeholders(first: usize) -> String {
    (first..).take(KEYS_AT_ONCE).map(|n| format!("?{n}")).collect::<Vec<_>>().join(", ")
}

/// Fills that list by repeating `keys`, so that one prepared statement serves any number of them.
fn padded_key_values<'a>(
    keys: impl Iterator<Item = &'a str> + Clone,
) -> impl Iterator<Item = &'a str> {
    keys.cycle().take(KEYS_AT_ONCE)
}

/// Reads a count column. A negative number counts as 0.
pub(crate) fn count(row: &Row<'_>, index: usize) -> Result<u64, rusqlite::Error> {
    row.get::<_, i64>(index).map(|n| u64::try_from(n).unwrap_or(0))
}

/// Converts a number for an integer column, saturating.
pub(crate) fn saturating_i64(n: u64) -> i64 {
    i64::try_from(n).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_store::SqlStore;

    /// Makes a change to the baseline schema visible in review. Once databases have been released,
    /// a change needs a migration step in `migrations` instead.
    #[test]
    fn baseline_schema_matches_the_recorded_sql() {
        let store =
            SqlStore::open_in_memory(&TEAM_RELAY, &initial_meta_records("ws://127.0.0.1:8080"))
                .unwrap();
        assert_eq!(store.dump_schema().unwrap(), include_str!("store/schema-1.sql"));
        let store = SqlStore::open_in_memory(
            &StoreLayout { schema: 1, migrations: &[], ..DIRECTORY_RELAY },
            &initial_meta_records("ws://127.0.0.1:8080"),
        )
        .unwrap();
        assert_eq!(store.dump_schema().unwrap(), include_str!("store/directory-1.sql"));
    }
}
