//! Opens a relay's store and its witness, and loads the engine from them. With PostgreSQL every call blocks.
//! Spec: §7, §15.10 "Restores"

use messaging_relay_engine::{
    self as engine, DIRECTORY_RELAY, RelayEngine, SignInLimit, TEAM_RELAY, WITNESS_LINES,
    directory_records, initial_meta_records,
};
use messaging_runtime::clock::SystemClock;
use messaging_store::{SqlStore, StoreError, StoreLayout, StoreOpenError};

use crate::config::{RelayId, RelayServerConfig};
use crate::directory::{DirectorySettings, TreeHeadWitness};
use crate::lock::RelayDatabaseLock;
use crate::start::RelayStartError;

/// A relay's state, loaded for exclusive use.
pub(crate) struct LoadedRelayState {
    pub(crate) store: SqlStore,
    pub(crate) engine: RelayEngine,
    pub(crate) witness: Option<TreeHeadWitness>,
    /// The lock of a database file. PostgreSQL's lease is part of the store.
    pub(crate) lock: Option<RelayDatabaseLock>,
}

/// Locks and opens the store, and loads the engine.
///
/// Errors: another relay is using the store; the store is of the wrong kind or unreadable; a
/// directory's store, keys and witness disagree.
pub(crate) fn load(
    config: &RelayServerConfig,
    relay_id: &RelayId,
    clock: &SystemClock,
) -> Result<LoadedRelayState, RelayStartError> {
    // Lock before touching the store, which another relay of another version may be using.
    let lock =
        config.postgres.is_none().then(|| RelayDatabaseLock::take(&config.db)).transpose()?;
    let engine = engine_config(config, relay_id);
    if let Some(settings) = &config.directory {
        let (store, engine, witness) = load_directory(config, settings, (relay_id, engine), clock)?;
        return Ok(LoadedRelayState { store, engine, witness: Some(witness), lock });
    }
    let store = open(config, &TEAM_RELAY, &initial_meta_records(relay_id.as_str()))?;
    let engine =
        RelayEngine::load(engine, store.view(), clock.now()).map_err(RelayStartError::Load)?;
    Ok(LoadedRelayState { store, engine, witness: None, lock })
}

/// Opens the PostgreSQL shard for reading, without taking its lease. Returns `None` if the shard
/// does not exist yet, or the database is a file.
pub(crate) fn open_snapshot(
    config: &RelayServerConfig,
    layout: &StoreLayout,
) -> Result<Option<SqlStore>, RelayStartError> {
    match config.postgres.as_ref().map(|database| database.open_snapshot()) {
        None | Some(Err(messaging_postgres::PostgresError::NoShard)) => Ok(None),
        Some(session) => {
            SqlStore::open_remote(Box::new(session.map_err(RelayStartError::Postgres)?), layout)
                .map(Some)
                .map_err(RelayStartError::Store)
        }
    }
}

/// Checks that a directory's store, keys and witness agree. Writes nothing, so the relay may be
/// running.
///
/// Errors: as [`load`].
pub(crate) fn check_directory(
    config: &RelayServerConfig,
    settings: &DirectorySettings,
    relay_id: &RelayId,
) -> Result<(), RelayStartError> {
    let directory = settings.for_relay(relay_id);
    // Read the witness before the store, because a running relay stores each head before it writes
    // the witness line.
    let last_witness_line = TreeHeadWitness::peek(&settings.witness, config.postgres.is_some())
        .map_err(RelayStartError::Witness)?;
    let store = if let Some(store) = open_snapshot(config, &DIRECTORY_RELAY)? {
        store
    } else if config.postgres.is_none() && config.db.exists() {
        match SqlStore::open_to_read(&config.db, &DIRECTORY_RELAY)
            .map_err(RelayStartError::Store)?
        {
            Some(store) => store,
            // The store cannot be checked read-only: a real start would write to it first.
            None => return Ok(()),
        }
    } else {
        with_records(relay_id, &directory, |records| {
            SqlStore::open_in_memory(&DIRECTORY_RELAY, records).map_err(RelayStartError::Store)
        })?
    };
    let engine = engine_config(config, relay_id);
    let now = SystemClock::start_sleepless().now();
    RelayEngine::check_directory(&engine, directory, store.view(), last_witness_line.as_ref(), now)
        .map_err(RelayStartError::Directory)
}

fn engine_config(config: &RelayServerConfig, relay_id: &RelayId) -> engine::RelayEngineConfig {
    engine::RelayEngineConfig {
        relay: relay_id.as_str().to_owned(),
        genesis: config.genesis.clone(),
        host: config.host_device,
        limits: config.limits.clone(),
    }
}

/// Opens the store. A full disk does not prevent startup, because existing data can be read and
/// space may be freed.
fn open(
    config: &RelayServerConfig,
    layout: &StoreLayout,
    records: &[(&str, &str)],
) -> Result<SqlStore, RelayStartError> {
    if let Some(database) = &config.postgres {
        let session =
            database.acquire_lease(Some((layout, records))).map_err(RelayStartError::Postgres)?;
        return SqlStore::open_remote(Box::new(session), layout).map_err(RelayStartError::Store);
    }
    match SqlStore::open(&config.db, layout, records) {
        Ok(mut store) => {
            store.pin_files().map_err(RelayStartError::Load)?;
            Ok(store)
        }
        Err(error @ StoreOpenError::Failed(StoreError::Io | StoreError::Full)) => {
            SqlStore::open_exclusive(&config.db, layout).map_err(|_| RelayStartError::Store(error))
        }
        Err(error) => Err(RelayStartError::Store(error)),
    }
}

/// Opens a directory's store and witness, and appends the tree heads that the witness lacks.
fn load_directory(
    config: &RelayServerConfig,
    settings: &DirectorySettings,
    (relay_id, engine): (&RelayId, engine::RelayEngineConfig),
    clock: &SystemClock,
) -> Result<(SqlStore, RelayEngine, TreeHeadWitness), RelayStartError> {
    let directory = settings.for_relay(relay_id);
    // Check a witness file before opening the store, because a new store is bound to its realm
    // permanently. Read a shared witness only after taking the lease, because the lease holder
    // appends to it.
    let witness = || {
        TreeHeadWitness::open(&settings.witness, config.postgres.is_some())
            .map_err(RelayStartError::Witness)
    };
    let file = config.postgres.is_none().then(witness).transpose()?;
    let store =
        with_records(relay_id, &directory, |records| open(config, &DIRECTORY_RELAY, records))?;
    let (mut witness, last) = file.map_or_else(witness, Ok)?;
    let (mut engine, mut missing) =
        RelayEngine::load_directory(engine, directory, &store, last.as_ref(), clock.now())
            .map_err(RelayStartError::Directory)?;
    engine.set_same_org_pacing(settings.pace_same_org);
    engine.limit_sign_ins(config.sign_ins_per_hour);
    engine.allow_auditors(&config.auditors);
    let now = clock.now().wall;
    if config.max_sign_in_days.is_none() {
        // A full disk must not stop the start. The next one then records it.
        let _ = store.write(|tx| SignInLimit::record_start(tx, now));
    }
    let sign_in_limit = SignInLimit::of(config.max_sign_in_days, &store.view(), now);
    engine.limit_sign_in_age(
        sign_in_limit.map_err(|error| RelayStartError::Directory(error.into()))?,
    );
    while let Some(last) = missing.last().copied() {
        witness.append(&missing).map_err(RelayStartError::Witness)?;
        missing = engine
            .pending_witness_lines(&store.view(), Some(&last), WITNESS_LINES)
            .map_err(RelayStartError::Directory)?;
    }
    Ok((store, engine, witness))
}

/// Calls `open` with the initial records for a new directory store.
fn with_records(
    relay_id: &RelayId,
    directory: &engine::DirectoryConfig,
    open: impl FnOnce(&[(&str, &str)]) -> Result<SqlStore, RelayStartError>,
) -> Result<SqlStore, RelayStartError> {
    let records =
        directory_records(relay_id.as_str(), directory).map_err(|_| RelayStartError::NoRelayId)?;
    let records: Vec<_> = records.iter().map(|(name, value)| (*name, value.as_str())).collect();
    open(&records)
}
