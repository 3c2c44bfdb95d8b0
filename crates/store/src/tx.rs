//! Reads and writes rows. Every statement is prepared once and cached, and every error is reduced
//! to its kind.
//! Spec: §7 "Group commit"

use std::ops::Deref;

use rusqlite::{Connection, Params, Row};

use crate::error::StoreError;
use crate::fault::{FaultPlan, StoreFaultMode};
use crate::remote::{self, RemoteDbSession};

/// A read handle to a store.
#[derive(Clone, Copy)]
pub struct StoreReader<'a> {
    pub(crate) conn: &'a Connection,
    pub(crate) remote: Option<&'a dyn RemoteDbSession>,
}

impl<'a> StoreReader<'a> {
    pub(crate) fn new(conn: &'a Connection, remote: Option<&'a dyn RemoteDbSession>) -> Self {
        Self { conn, remote }
    }

    /// Whether the rows are in a server, where each read costs a round trip.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        self.remote.is_some()
    }

    /// Returns the connection that has the rows. Errors: the store is remote.
    pub(crate) fn local_connection(&self) -> Result<&'a Connection, StoreError> {
        if self.is_remote() { Err(StoreError::Other) } else { Ok(self.conn) }
    }

    fn in_transaction(&self) -> bool {
        self.remote.map_or_else(|| !self.conn.is_autocommit(), RemoteDbSession::in_transaction)
    }

    pub(crate) fn conn(&self) -> &'a Connection {
        self.conn
    }

    /// Returns the number of rows changed since the store was opened, including rolled-back writes.
    #[must_use]
    pub fn total_changes(&self) -> u64 {
        self.conn.total_changes()
    }

    /// The first row that `sql` gives, or none.
    pub fn row<T>(
        &self,
        sql: &str,
        params: impl Params,
        read: impl FnOnce(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Option<T>, StoreError> {
        let mut read = Some(read);
        let mut first_row = None;
        self.for_each_row(sql, params, |row| {
            first_row = read.take().map(|read| read(row)).transpose()?;
            Ok(false)
        })?;
        Ok(first_row)
    }

    /// Every row that `sql` gives, in its order.
    pub fn rows<T>(
        &self,
        sql: &str,
        params: impl Params,
        mut read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>, StoreError> {
        let mut all_rows = Vec::new();
        self.for_each_row(sql, params, |row| {
            all_rows.push(read(row)?);
            Ok(true)
        })?;
        Ok(all_rows)
    }

    /// Calls `see` for each row until it returns `false`.
    pub fn for_each_row(
        &self,
        sql: &str,
        params: impl Params,
        mut see: impl FnMut(&Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<(), StoreError> {
        self.visit_rows(sql, params, &mut see)
    }

    /// Takes a trait object, so that it is not compiled again for each query.
    fn visit_rows(
        &self,
        sql: &str,
        params: impl Params,
        see: &mut dyn FnMut(&Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<(), StoreError> {
        if let Some(server) = self.remote {
            let rows = server.query(sql, remote::parameter_values(self.conn, sql, params)?)?;
            return remote::visit_rows(self.conn, &rows, see);
        }
        let mut statement = self.conn.prepare_cached(sql)?;
        let mut rows = statement.query(params)?;
        while let Some(row) = rows.next()? {
            if !see(row)? {
                break;
            }
        }
        Ok(())
    }
}

/// A batch's open transaction, as one input sees it. Reads include the writes of earlier inputs.
///
/// The transaction begins with the batch's first write. Each later input that writes gets its own
/// savepoint, if `StateMachine::guarded` asks for one.
pub struct StoreTx<'a> {
    view: StoreReader<'a>,
    ledger: &'a mut TransactionState,
}

impl<'a> StoreTx<'a> {
    pub(crate) fn new(view: StoreReader<'a>, ledger: &'a mut TransactionState) -> Self {
        Self { view, ledger }
    }

    /// Runs one writing statement and returns how many rows it changed.
    ///
    /// Errors: the kind of failure. The caller should propagate it (`?`). The loop then undoes
    /// every write of this input and has the machine refuse it.
    pub fn execute(&mut self, sql: &str, params: impl Params) -> Result<usize, StoreError> {
        self.write(sql, params, false)
    }

    /// Writes one row that is known to change. A remote store sends such writes together, and a failure then loses the batch.
    ///
    /// Deferred writes keep their order within a table, but not between tables.
    pub fn execute_deferred(&mut self, sql: &str, params: impl Params) -> Result<(), StoreError> {
        self.write(sql, params, true).map(drop)
    }

    fn write(&mut self, sql: &str, params: impl Params, defers: bool) -> Result<usize, StoreError> {
        self.ledger.before_write(self.view)?;
        let fault = self.ledger.next_fault();
        if let Some((StoreFaultMode::Lost, error)) = fault {
            return Err(error);
        }
        if let Some((StoreFaultMode::EndsTransaction, error)) = fault {
            run(self.view, "ROLLBACK")?;
            return Err(error);
        }
        if let Some((StoreFaultMode::AppliedButReportedLost, error)) = fault
            && self.ledger.undo == RollbackMode::Nothing
        {
            // Nothing could undo an unguarded write, so skip it. A statement that really fails
            // undoes itself.
            return Err(error);
        }
        let conn = self.view.conn;
        let changed_rows = match self.view.remote {
            None => conn.prepare_cached(sql)?.execute(params)?,
            Some(server) if defers => {
                server.defer(sql, remote::parameter_values(conn, sql, params)?).map(|()| 1)?
            }
            Some(server) => server.execute(sql, remote::parameter_values(conn, sql, params)?)?,
        };
        if let Some((StoreFaultMode::AppliedButReportedLost, error)) = fault {
            return Err(error);
        }
        self.ledger.record_write(changed_rows);
        Ok(changed_rows)
    }

    /// Declares that the caller has reverted all of this input's writes with other writes. If the
    /// input now fails, the rest of the batch is unaffected.
    pub fn mark_reverted(&mut self) {
        self.ledger.discount_input_writes();
    }

    /// Sets whether deleted data is overwritten in the file from now on. The setting outlasts the
    /// transaction.
    pub fn set_secure_delete(&self, on: bool) -> Result<(), StoreError> {
        // Never use a cached statement: this pragma takes effect when it is prepared.
        let pragma_value = if on { "ON" } else { "OFF" };
        Ok(self.view.conn.pragma_update(None, "secure_delete", pragma_value)?)
    }

    /// The row id of the last row inserted by [`StoreTx::execute`].
    #[must_use]
    pub fn last_insert_rowid(&self) -> i64 {
        self.view.conn.last_insert_rowid()
    }
}

impl<'a> Deref for StoreTx<'a> {
    type Target = StoreReader<'a>;

    fn deref(&self) -> &StoreReader<'a> {
        &self.view
    }
}

/// The loop's transaction state.
#[derive(Debug, Default)]
pub(crate) struct TransactionState {
    pub(crate) faults: FaultPlan,
    pub(crate) steps: u64,
    /// Writes and changed rows of the batch.
    pub(crate) writes: u64,
    pub(crate) changed: u64,
    open: bool,
    undo: RollbackMode,
    may_write: bool,
    guarded: bool,
    /// The batch's counters when the present input began.
    mark: (u64, u64),
}

/// How to undo the current input's writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RollbackMode {
    /// The input has not written, or is not guarded.
    #[default]
    Nothing,
    /// Roll back the transaction, which contains nothing else. A savepoint would needlessly copy
    /// every touched page.
    Transaction,
    Savepoint,
}

impl TransactionState {
    /// Starts an input. `may_write` is false for a `BatchMode::Free` input, and `guarded` means that
    /// its writes can be undone.
    pub(crate) fn begin_input(&mut self, may_write: bool, guarded: bool) {
        self.may_write = may_write;
        self.guarded = guarded;
        self.mark = (self.writes, self.changed);
    }

    /// Ends an input, adding its writes to the batch.
    pub(crate) fn end_input(&mut self, view: StoreReader<'_>) -> Result<(), StoreError> {
        if self.undo == RollbackMode::Savepoint {
            run(view, "RELEASE input")?;
        }
        self.undo = RollbackMode::Nothing;
        Ok(())
    }

    /// Undoes the current input's writes. Returns `false` if the whole batch is lost.
    pub(crate) fn undo_input(&mut self, view: StoreReader<'_>) -> bool {
        let wrote = self.writes > self.mark.0;
        self.discount_input_writes();
        if !self.open {
            return true;
        }
        if !view.in_transaction() {
            return false;
        }
        match std::mem::take(&mut self.undo) {
            RollbackMode::Nothing => !wrote,
            RollbackMode::Transaction => {
                self.open = false;
                run(view, "ROLLBACK").is_ok()
            }
            RollbackMode::Savepoint => {
                run(view, "ROLLBACK TO input").and_then(|()| run(view, "RELEASE input")).is_ok()
            }
        }
    }

    /// Resets the counters to exclude the current input's writes.
    fn discount_input_writes(&mut self) {
        (self.writes, self.changed) = self.mark;
    }

    /// Commits the transaction. After an error, none of the batch counts as written.
    pub(crate) fn commit(&mut self, view: StoreReader<'_>) -> Result<(), StoreError> {
        if !self.open {
            return Ok(());
        }
        let commit_result = match self.next_fault() {
            Some((StoreFaultMode::Lost | StoreFaultMode::EndsTransaction, error)) => Err(error),
            Some((StoreFaultMode::AppliedButReportedLost, error)) => {
                run(view, "COMMIT").and(Err(error))
            }
            None if self.changed > 0
                && self.faults.full_from.is_some_and(|from| from < self.steps) =>
            {
                Err(StoreError::Full)
            }
            None => run(view, "COMMIT"),
        };
        if commit_result.is_err() {
            self.roll_back(view);
        }
        self.open = false;
        commit_result
    }

    /// Rolls back the transaction.
    pub(crate) fn roll_back(&mut self, view: StoreReader<'_>) {
        if view.in_transaction() || view.is_remote() {
            // This can fail only if no transaction is open, which is the goal anyway.
            let _ = run(view, "ROLLBACK");
        }
        self.open = false;
        self.undo = RollbackMode::Nothing;
    }

    /// Begins the next batch.
    pub(crate) fn reset(&mut self) {
        self.writes = 0;
        self.changed = 0;
        self.open = false;
        self.undo = RollbackMode::Nothing;
    }

    fn before_write(&mut self, view: StoreReader<'_>) -> Result<(), StoreError> {
        if !self.may_write {
            return Err(StoreError::Other);
        }
        if !self.open {
            run(view, "BEGIN IMMEDIATE")?;
            self.open = true;
            if self.guarded {
                self.undo = RollbackMode::Transaction;
            }
        } else if self.guarded && self.undo == RollbackMode::Nothing {
            run(view, "SAVEPOINT input")?;
            self.undo = RollbackMode::Savepoint;
        }
        Ok(())
    }

    fn next_fault(&mut self) -> Option<(StoreFaultMode, StoreError)> {
        let fault = self.faults.fault_at(self.steps);
        self.steps += 1;
        fault
    }

    fn record_write(&mut self, changed: usize) {
        self.writes += 1;
        self.changed += changed as u64;
    }
}

fn run(view: StoreReader<'_>, sql: &str) -> Result<(), StoreError> {
    if let Some(server) = view.remote {
        return server.control(sql);
    }
    view.conn.prepare_cached(sql)?.execute(())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::layout::StoreLayout;
    use crate::open::SqlStore;

    proptest! {
        /// Each input is a number of writes, and whether it fails after them.
        #[test]
        fn guarded_input_is_rolled_back_alone_at_any_position_in_its_batch(
            inputs in prop::collection::vec((0..3_usize, any::<bool>()), 0..5),
        ) {
            let store = SqlStore::open_in_memory(&StoreLayout::PLAIN, &[]).unwrap();
            let view = store.view();
            let mut ledger = TransactionState::default();
            let mut kept = Vec::new();
            for (n, (writes, fails)) in (0_i64..).zip(inputs) {
                ledger.begin_input(true, true);
                for _ in 0..writes {
                    StoreTx::new(view, &mut ledger).execute("INSERT INTO t VALUES (?1)", [n]).unwrap();
                }
                if fails {
                    prop_assert!(ledger.undo_input(view));
                } else {
                    ledger.end_input(view).unwrap();
                    kept.extend(vec![n; writes]);
                }
            }
            ledger.commit(view).unwrap();
            prop_assert!(!view.in_transaction());
            prop_assert_eq!(store.view().rows("SELECT x FROM t", (), |row| row.get(0)), Ok(kept));
        }
    }
}
