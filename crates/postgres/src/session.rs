//! A database session as the store uses it: writes are deferred until the next round trip, and
//! small results are cached.
//!
//! The cache is safe because the lease holder is the only writer, and each write invalidates the
//! cached results of all queries that name its table.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Instant;

use messaging_store::types::Value;
use messaging_store::{RemoteDbSession, StoreError};
use tokio_postgres::Statement;

use crate::connection::{
    PostgresConnection, PostgresQueryParams, PostgresRows, RESPONSE_TIMEOUT, scalar_params,
};
use crate::lease::{FENCE, RENEW, SERVING};
use crate::value::PostgresValue;
use crate::{PostgresError, sql};

/// The most deferred rows in memory.
const DEFERRED_ROWS: usize = 1_024;
/// The most cached results of one statement.
const CACHED_RESULTS: usize = 16_384;
/// The longest text in a cached result or its parameters.
const CACHED_TEXT: usize = 256;

/// A session with one shard. Dropping it frees the lease.
pub struct PostgresSession(RefCell<PostgresSessionState>);

struct PostgresSessionState {
    connection: PostgresConnection,
    /// The parameters of [`FENCE`].
    term: Vec<Value>,
    tables: Vec<String>,
    statements: HashMap<String, CachedStatement>,
    /// The statements that have not been sent yet.
    queue: Vec<DeferredStatement>,
    transaction: TransactionStatus,
    /// When the lease was last renewed, or `None` while the holder is still loading its state.
    renewed: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TransactionStatus {
    None,
    Open,
    Failed(StoreError),
}

struct CachedStatement {
    statement: Statement,
    /// A bitmask of the tables that the statement names.
    tables: u64,
    results: HashMap<String, PostgresRows>,
}

/// One statement, with the parameters of each time that it runs.
struct DeferredStatement {
    sql: String,
    tables: u64,
    rows: Vec<Vec<Value>>,
}

impl PostgresSession {
    pub(crate) fn new(
        connection: PostgresConnection,
        term: Vec<Value>,
        tables: Vec<String>,
    ) -> Self {
        Self(RefCell::new(PostgresSessionState {
            connection,
            term,
            tables,
            statements: Default::default(),
            queue: Default::default(),
            transaction: TransactionStatus::None,
            renewed: None,
        }))
    }

    /// Runs `act`, unless the transaction has failed. If `act` fails, so does the transaction.
    fn run_unless_failed<T>(
        &self,
        act: impl FnOnce(&mut PostgresSessionState) -> Result<T, PostgresError>,
    ) -> Result<T, StoreError> {
        let mut state = self.0.borrow_mut();
        if let TransactionStatus::Failed(error) = state.transaction {
            return Err(error);
        }
        let result = if state.connection.is_lost() {
            Err(PostgresError::Unreachable)
        } else {
            act(&mut state)
        };
        result.map_err(StoreError::from).inspect_err(|error| {
            if state.transaction == TransactionStatus::Open {
                state.transaction = TransactionStatus::Failed(*error);
            }
        })
    }
}

impl RemoteDbSession for PostgresSession {
    fn query(&self, sql: &str, params: Vec<Value>) -> Result<PostgresRows, StoreError> {
        let is_small = |values: &[Value]| {
            values
                .iter()
                .all(|value| !matches!(value, Value::Text(text) if text.len() > CACHED_TEXT))
        };
        self.run_unless_failed(|state| {
            let prepared = state.prepare(sql)?;
            let statement = prepared.statement.clone();
            let table_mask = prepared.tables;
            let key = (table_mask != 0 && is_small(&params)).then(|| format!("{params:?}"));
            if let Some(rows) = key.as_ref().and_then(|key| prepared.results.get(key)) {
                return Ok(rows.clone());
            }
            let is_affected = state.queue.iter().any(|queued| queued.tables & table_mask != 0);
            let mut pending_statements = if is_affected { state.take_queue()? } else { Vec::new() };
            pending_statements.push((statement, scalar_params(params)));
            let (rows, _) = state.connection.run_pipeline(&pending_statements)?;
            if let Some(key) = key
                && rows.len() <= 1
                && rows.iter().all(|row| is_small(row))
            {
                let cached_results = &mut state.prepare(sql)?.results;
                if cached_results.len() >= CACHED_RESULTS {
                    cached_results.clear();
                }
                cached_results.insert(key, rows.clone());
            }
            Ok(rows)
        })
    }

    fn execute(&self, sql: &str, params: Vec<Value>) -> Result<usize, StoreError> {
        self.run_unless_failed(|state| {
            let table_mask = state.prepare(sql)?.tables;
            state.invalidate_results(table_mask);
            state.queue.push(DeferredStatement {
                sql: sql.to_owned(),
                tables: table_mask,
                rows: vec![params],
            });
            state.flush().map(|changed| usize::try_from(changed).unwrap_or(usize::MAX))
        })
    }

    fn defer(&self, sql: &str, params: Vec<Value>) -> Result<(), StoreError> {
        self.run_unless_failed(|state| {
            let table_mask = state.prepare(sql)?.tables;
            state.invalidate_results(table_mask);
            // Batch the write with an earlier run of the same statement, but never move it ahead of
            // a transaction command or of another write to its table.
            match state
                .queue
                .iter_mut()
                .rfind(|queued| queued.tables == 0 || queued.tables & table_mask != 0)
            {
                Some(queued) if queued.sql == sql => queued.rows.push(params),
                _ => state.queue.push(DeferredStatement {
                    sql: sql.to_owned(),
                    tables: table_mask,
                    rows: vec![params],
                }),
            }
            if state.queue.iter().map(|queued| queued.rows.len()).sum::<usize>() >= DEFERRED_ROWS {
                state.flush()?;
            }
            Ok(())
        })
    }

    fn control(&self, sql: &str) -> Result<(), StoreError> {
        if sql == "ROLLBACK" {
            return Ok(self.0.borrow_mut().roll_back()?);
        }
        self.run_unless_failed(|state| {
            match sql {
                "COMMIT" => return state.commit(),
                "BEGIN IMMEDIATE" => state.transaction = TransactionStatus::Open,
                // A rollback to a savepoint can change every table.
                _ if sql.starts_with("ROLLBACK") => {
                    state.invalidate_results(u64::MAX);
                    state.queue.push(DeferredStatement {
                        sql: sql.to_owned(),
                        tables: u64::MAX,
                        rows: vec![Vec::new()],
                    });
                    return Ok(());
                }
                _ => {}
            }
            state.queue_command(sql.trim_end_matches(" IMMEDIATE"), Vec::new());
            Ok(())
        })
    }

    fn in_transaction(&self) -> bool {
        self.0.borrow().transaction == TransactionStatus::Open
    }

    fn renew(&self) -> Result<(), StoreError> {
        self.run_unless_failed(|state| {
            match state.renewed {
                Some(at) if at.elapsed() < RENEW / 2 => return Ok(()),
                Some(_) => {}
                None => state.connection.run_script(SERVING)?,
            }
            state.connection.patience.set(RESPONSE_TIMEOUT);
            state.renewed = Some(Instant::now());
            state.queue_command(FENCE, state.term.clone());
            state.flush_fenced()
        })
    }

    fn is_lost(&self) -> bool {
        self.0.borrow().connection.is_lost()
    }

    fn bytes(&self) -> Result<u64, StoreError> {
        let tables = self.0.borrow().tables.join(",");
        let sql = "SELECT sum(pg_total_relation_size(name::regclass))::bigint FROM unnest(string_to_array(?1, ',')) AS name";
        match self.query(sql, vec![tables.into()])?.concat()[..] {
            [Value::Integer(bytes)] => Ok(bytes.unsigned_abs()),
            _ => Err(StoreError::Other),
        }
    }
}

impl PostgresSessionState {
    fn prepare(&mut self, sql: &str) -> Result<&mut CachedStatement, PostgresError> {
        if !self.statements.contains_key(sql) {
            let statement = self.connection.prepare(sql)?;
            let table_mask = sql::table_mask(sql, &self.tables);
            self.statements.insert(
                sql.to_owned(),
                CachedStatement { statement, tables: table_mask, results: HashMap::new() },
            );
        }
        self.statements.get_mut(sql).ok_or(PostgresError::Statement(StoreError::Other))
    }

    /// Invalidates the cached results that name one of `tables`.
    fn invalidate_results(&mut self, tables: u64) {
        for prepared in
            self.statements.values_mut().filter(|prepared| prepared.tables & tables != 0)
        {
            prepared.results.clear();
        }
    }

    fn queue_command(&mut self, sql: &str, params: Vec<Value>) {
        self.queue.push(DeferredStatement { sql: sql.to_owned(), tables: 0, rows: vec![params] });
    }

    fn commit(&mut self) -> Result<(), PostgresError> {
        self.queue_command(FENCE, self.term.clone());
        // After a failed statement the server turns this into a rollback.
        self.queue_command("COMMIT", Vec::new());
        self.flush_fenced()?;
        self.transaction = TransactionStatus::None;
        self.renewed = self.renewed.map(|_| Instant::now());
        Ok(())
    }

    /// Flushes the queue. A constraint violation means that the fence failed or another process has
    /// written, and either ends the session.
    fn flush_fenced(&mut self) -> Result<(), PostgresError> {
        let flush_result = self.flush().map(drop);
        if flush_result == Err(PostgresError::Statement(StoreError::Constraint)) {
            self.connection.mark_lost();
        }
        flush_result
    }

    fn roll_back(&mut self) -> Result<(), PostgresError> {
        self.queue.clear();
        self.invalidate_results(u64::MAX);
        self.transaction = TransactionStatus::None;
        self.connection.run_script("ROLLBACK").inspect_err(|_| self.connection.mark_lost())
    }

    /// Sends the queue. Returns how many rows its last statement changed.
    fn flush(&mut self) -> Result<u64, PostgresError> {
        let pending_statements = self.take_queue()?;
        Ok(self.connection.run_pipeline(&pending_statements)?.1)
    }

    fn take_queue(&mut self) -> Result<Vec<(Statement, PostgresQueryParams)>, PostgresError> {
        let mut pending_statements = Vec::new();
        for DeferredStatement { sql, rows, .. } in std::mem::take(&mut self.queue) {
            let statement = self.prepare(&sql)?.statement.clone();
            let types: Vec<&str> = statement.params().iter().map(|kind| kind.name()).collect();
            match (rows.len() > 1).then(|| sql::rewrite_for_arrays(&sql, &types)).flatten() {
                Some(sql) => pending_statements.push((
                    self.prepare(&sql)?.statement.clone(),
                    column_arrays(rows, types.len()),
                )),
                None => pending_statements
                    .extend(rows.into_iter().map(|row| (statement.clone(), scalar_params(row)))),
            }
        }
        Ok(pending_statements)
    }
}

/// Turns rows into one array for each column.
fn column_arrays(rows: PostgresRows, width: usize) -> PostgresQueryParams {
    let mut columns: Vec<Vec<PostgresValue>> =
        (0..width).map(|_| Vec::with_capacity(rows.len())).collect();
    for row in rows {
        for (column, value) in columns.iter_mut().zip(row) {
            column.push(PostgresValue(value));
        }
    }
    columns.into_iter().map(|column| Box::new(column) as _).collect()
}
