//! Takes a shard's lease, and creates its tables.
//!
//! The server frees the lock when the holder's session ends. A holder that is frozen or cut off
//! keeps its session, so a relay that wants the lease terminates any holder's session that has been
//! idle for too long. Only the server's clock is used.

use std::time::Duration;

use messaging_store::types::Value;
use messaging_store::{MigrationStep, StoreLayout};

use crate::connection::PostgresConnection;
use crate::{PostgresConfig, PostgresError, PostgresSession, sql};

/// How often a holder has to [renew](messaging_store::RemoteDbSession::renew) its lease.
pub const RENEW: Duration = Duration::from_secs(1);
/// How long a statement may take while the holder loads its state, which reads whole tables.
const LOADING: Duration = Duration::from_secs(120);

/// Marks this session as serving, which tells other relays that it renews its lease from now on.
pub(crate) const SERVING: &str = "SET application_name = 'messaging-relay'";
/// The fencing statement in every commit. It fails if another relay has taken the lease, which the
/// lock alone would miss behind a connection pooler.
pub(crate) const FENCE: &str =
    "UPDATE lease SET renewed_at = now(), term = CASE WHEN term = ?1 THEN term END";

/// The session settings. Sequential scans are off because every statement has an index, which a
/// plan made while the queue is empty would ignore. A commit must wait for the disk.
const SETTINGS: &str = "SET application_name = 'messaging-relay loading'; SET client_min_messages = error;
    SET enable_seqscan = off; SET enable_bitmapscan = off; SET jit = off; SET plan_cache_mode = force_generic_plan;
    SET statement_timeout = 0;
    SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') IN ('off', 'local')";
/// The key of a shard's lock: 64 bits of the hash of its schema's name.
const KEY: &str =
    "('x' || left(encode(sha256(convert_to(?1, 'UTF8')), 'hex'), 16))::bit(64)::bigint";

/// A layout, and the additional records for a new store.
type NewStoreSpec<'a> = (&'a StoreLayout, &'a [(&'a str, &'a str)]);

impl PostgresConfig {
    /// Takes the lease without waiting for it. With `create`, creates a missing shard or migrates
    /// an older one.
    pub fn acquire_lease(
        &self,
        create: Option<NewStoreSpec<'_>>,
    ) -> Result<PostgresSession, PostgresError> {
        self.acquire_lease_within(0, create)
    }

    /// Like [`acquire_lease`](Self::acquire_lease), but waits up to `seconds` for the holder to release it.
    pub fn acquire_lease_within(
        &self,
        seconds: u32,
        create: Option<NewStoreSpec<'_>>,
    ) -> Result<PostgresSession, PostgresError> {
        let connection = self.connect()?;
        let mut retries = 0..seconds * 4;
        while !self.try_lock(&connection)? {
            retries.next().ok_or(PostgresError::Held)?;
            std::thread::sleep(Duration::from_millis(250));
        }
        match (list_tables(&connection)?.is_empty(), create) {
            (true, None) => return Err(PostgresError::NoShard),
            (true, Some(new)) => self.create_schema(&connection, new)?,
            (false, _) => {}
        }
        if let Some((layout, _)) = create {
            migrate(&connection, layout)?;
        }
        // Without a replica identity, a publication of all tables makes every update of `lease`
        // fail. Only the table's owner may set it.
        let replica_identity_sql = "SELECT 1 FROM pg_class WHERE oid = 'lease'::regclass AND \
                                    relreplident <> 'f' AND pg_has_role(relowner, 'USAGE')";
        if !connection.query_once(replica_identity_sql, Vec::new())?.is_empty() {
            connection.run_script("ALTER TABLE lease REPLICA IDENTITY FULL")?;
        }
        // This commit ensures that a synchronous standby has everything that this session will
        // read.
        let term = connection.query_once(
            "UPDATE lease SET term = term + 1, renewed_at = now() RETURNING term",
            Vec::new(),
        )?;
        connection.patience.set(LOADING);
        let tables = list_tables(&connection)?;
        Ok(PostgresSession::new(connection, term.concat(), tables))
    }

    /// Opens a session that takes no lease, and reads the shard as it is at this moment.
    pub fn open_snapshot(&self) -> Result<PostgresSession, PostgresError> {
        let connection = self.connect()?;
        connection.run_script("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")?;
        connection.patience.set(LOADING);
        let tables = list_tables(&connection)?;
        if tables.is_empty() {
            Err(PostgresError::NoShard)
        } else {
            Ok(PostgresSession::new(connection, Vec::new(), tables))
        }
    }

    /// Checks what a relay needs beyond a login: a dedicated session and a usable schema. Changes
    /// nothing.
    pub fn check(&self) -> Result<(), PostgresError> {
        let first_connection = PostgresConnection::open(self)?;
        let backend_pid = first_connection.backend_pid()?;
        // A pooler gives both connections the same server process, or runs the next statement in a
        // different one.
        if PostgresConnection::open(self)?.backend_pid()? == backend_pid
            || first_connection.backend_pid()? != backend_pid
        {
            return Err(PostgresError::Pooler);
        }
        let schema_usable_sql = "SELECT 1 WHERE coalesce(
            (SELECT has_schema_privilege(space.oid, 'USAGE') AND coalesce(
                (SELECT bool_and(has_table_privilege(class.oid, needed)) FROM pg_class AS class, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS needed
                 WHERE relnamespace = space.oid AND relkind = 'r'),
                has_schema_privilege(space.oid, 'CREATE'))
             FROM pg_namespace AS space WHERE nspname::text = ?1),
            has_database_privilege(current_database(), 'CREATE'))";
        if first_connection
            .query_once(schema_usable_sql, vec![self.schema_name().into()])?
            .is_empty()
        {
            Err(PostgresError::Denied)
        } else {
            Ok(())
        }
    }

    fn schema_name(&self) -> String {
        format!("messaging_{}", self.shard().as_str())
    }

    fn connect(&self) -> Result<PostgresConnection, PostgresError> {
        let connection = PostgresConnection::open(self)?;
        connection
            .run_script(&format!("{SETTINGS}; SET search_path = \"{}\"", self.schema_name()))?;
        let is_utf8 = connection.query_once(
            "SELECT 1 WHERE current_setting('server_encoding') IN ('UTF8', 'SQL_ASCII')",
            Vec::new(),
        )?;
        if is_utf8.is_empty() { Err(PostgresError::Encoding) } else { Ok(connection) }
    }

    fn try_lock(&self, connection: &PostgresConnection) -> Result<bool, PostgresError> {
        let name = || vec![Value::from(self.schema_name())];
        if connection.query_once(&format!("SELECT pg_try_advisory_lock({KEY})"), name())?
            == [[Value::Integer(1)]]
        {
            return Ok(true);
        }
        let evict_sql = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
             WHERE locktype = 'advisory' AND granted AND datname = current_database() AND objsubid = 1
             AND (classid::bigint << 32 | objid::bigint) = {KEY} AND wait_event_type = 'Client'
             AND clock_timestamp() - state_change > CASE application_name WHEN 'messaging-relay' THEN interval '5 s' ELSE interval '60 s' END"
        );
        connection.query_once(&evict_sql, name()).map(|_| false)
    }

    fn create_schema(
        &self,
        connection: &PostgresConnection,
        (layout, records): NewStoreSpec<'_>,
    ) -> Result<(), PostgresError> {
        // `IF NOT EXISTS` would need a privilege on the database, which the owner of a prepared schema may lack.
        let is_missing =
            connection.query_once("SELECT 1 WHERE current_schema() IS NULL", Vec::new())?;
        let create_schema_sql = if is_missing.is_empty() {
            String::new()
        } else {
            format!("CREATE SCHEMA IF NOT EXISTS \"{}\";", self.schema_name())
        };
        connection.run_script(&format!(
            "BEGIN; {create_schema_sql} {}
             CREATE TABLE lease(term BIGINT NOT NULL, renewed_at TIMESTAMPTZ NOT NULL, schema BIGINT NOT NULL);
             INSERT INTO lease VALUES (0, now(), 1)",
            sql::rewrite_schema(layout.baseline),
        ))?;
        // Keep an envelope of ordinary size inline in its row, and avoid the attempt to compress
        // it.
        let inline_storage_sql =
            |table: &String| format!("ALTER TABLE {table} SET (toast_tuple_target = 8160);");
        connection.run_script(
            &list_tables(connection)?.iter().map(inline_storage_sql).collect::<String>(),
        )?;
        let generation = layout.generation.to_string();
        let min_reader = layout.min_reader.to_string();
        let insert = format!("INSERT INTO {}(key, value) VALUES (?1, ?2)", layout.records);
        for (key, value) in [("generation", &*generation), ("min_reader", &*min_reader)]
            .iter()
            .chain(layout.marks)
            .chain(records)
        {
            connection
                .query_once(&insert, vec![key.to_string().into(), value.to_string().into()])?;
        }
        connection.run_script("COMMIT")
    }
}

fn migrate(connection: &PostgresConnection, layout: &StoreLayout) -> Result<(), PostgresError> {
    let schema = layout.schema;
    if connection
        .query_once(&format!("SELECT 1 FROM lease WHERE schema < {schema}"), Vec::new())?
        .is_empty()
    {
        return Ok(());
    }
    let steps =
        layout.migrations.iter().flat_map(|migrations| migrations.steps).map(|step| match step {
            MigrationStep::Create(sql) => format!("{sql};"),
            MigrationStep::Column { table, name, decl } => {
                format!("ALTER TABLE {table} ADD COLUMN IF NOT EXISTS {name} {decl};")
            }
        });
    // The statements of one script are one transaction.
    connection.run_script(&format!(
        "{} UPDATE lease SET schema = {schema}",
        sql::rewrite_schema(&steps.collect::<String>())
    ))
}

fn list_tables(connection: &PostgresConnection) -> Result<Vec<String>, PostgresError> {
    let sql = "SELECT relname::text FROM pg_depend JOIN pg_class ON oid = objid
        WHERE refclassid = 'pg_namespace'::regclass AND refobjid = (SELECT oid FROM pg_namespace WHERE nspname = current_schema()) AND relkind = 'r'";
    let names = connection.query_once(sql, Vec::new())?.concat().into_iter();
    Ok(names
        .filter_map(|name| if let Value::Text(name) = name { Some(name) } else { None })
        .collect())
}
