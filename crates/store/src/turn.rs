//! One turn: handles inputs in one transaction, commits once, and only then releases the effects.
//! Spec: §7 "Group commit", "Store failures"

use messaging_core::random::Random;
use messaging_core::time::{Mono, Now};

use crate::effects::{CommittedEffects, PendingEffects};
use crate::error::StoreError;
use crate::fault::FaultPlan;
use crate::layout::StoreLayout;
use crate::open::SqlStore;
use crate::tx::{StoreReader, StoreTx, TransactionState};
use crate::wal_reserve::WalReserve;

/// Maximum number of inputs in one transaction.
pub const MAX_BATCH: usize = 256;

/// How an input is batched with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchMode {
    /// Writes nothing, and has no effect that depends on a write of the same batch. Its memory
    /// changes and effects are kept, in order, even if the commit fails.
    Free,
    /// Joins the open transaction, and must read from it or from staged memory.
    Shared,
    /// Commits the open batch first, then runs and commits on its own, so it sees only committed
    /// state.
    Alone,
}

/// A synchronous state machine over a store: inputs in, rows and effects out. It does no I/O of its
/// own: the loop provides time, randomness and rows.
///
/// Its memory is a cache of committed rows. A memory change that depends on a write is *staged*,
/// and applied by [`settle`](StateMachine::settle).
pub trait StateMachine {
    /// The input type.
    type In;
    /// The effect type.
    type Out;
    /// The part of an input that is kept in order to answer it if its writes fail.
    type Ticket;

    /// How an input joins a batch.
    fn batch(input: &Self::In) -> BatchMode;

    /// Whether the input's writes are undone together when one of them fails, by a savepoint around them.
    ///
    /// A savepoint copies every page that the input touches; a batch's first writing input needs
    /// none. Without a savepoint, an input whose first write fails is still refused alone, since a
    /// failed statement undoes itself. An input that fails after a successful write fails the whole
    /// batch, unless it reverted that write ([`StoreTx::mark_reverted`]). A full disk or an I/O error ends the
    /// whole transaction either way.
    fn guarded(_input: &Self::In) -> bool {
        true
    }

    /// Reads in one round trip the rows that a turn's inputs would otherwise read one by one.
    /// Called only for a remote store.
    fn prefetch(&mut self, _rows: StoreReader<'_>, _inputs: &[Self::In]) {}

    /// Returns the data that [`refused`](StateMachine::refused) needs to answer this input.
    fn ticket(&self, input: &Self::In) -> Self::Ticket;

    /// Handles one input. A refusal is an effect; only a failed read or write is an `Err`, and then every write and effect of
    /// this input is undone.
    fn handle(
        &mut self,
        turn: &mut InputContext<'_>,
        input: Self::In,
        out: &mut PendingEffects<Self::Out>,
    ) -> Result<(), StoreError>;

    /// Handles an input whose writes were undone: drops its staged changes and answers it.
    ///
    /// Called once per input: right after its `handle` failed, or when the whole batch is lost. In
    /// the latter case it is called in order for each input that is not `BatchMode::Free` and was not
    /// already refused.
    fn refused(
        &mut self,
        ticket: Self::Ticket,
        error: StoreError,
        now: Now,
        out: &mut PendingEffects<Self::Out>,
    );

    /// Ends a batch: applies the staged changes, or drops them.
    ///
    /// Effects made here are released with the batch's. After a failure the machine also forgets every cached row that the
    /// batch touched and reads it again: a commit that reports failure may have been applied.
    fn settle(&mut self, settled: &mut BatchEndContext<'_>, out: &mut PendingEffects<Self::Out>);

    /// Returns when the machine next needs a tick, if no other input arrives first.
    fn deadline(&self) -> Option<Mono>;
}

/// The context for handling one input.
pub struct InputContext<'a> {
    /// The clocks, read once for the whole turn.
    pub now: Now,
    /// Randomness.
    pub rng: &'a mut dyn Random,
    /// The rows, and the open transaction.
    pub tx: StoreTx<'a>,
}

/// The context for settling a batch.
pub struct BatchEndContext<'a> {
    /// The clocks of the turn.
    pub now: Now,
    /// Randomness.
    pub rng: &'a mut dyn Random,
    /// The committed rows.
    pub rows: StoreReader<'a>,
    /// Whether the batch was committed.
    pub outcome: BatchOutcome,
}

/// How a batch ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchOutcome {
    /// Its writes, if any, are on disk.
    Committed(CommitStats),
    /// Its writes are treated as lost.
    Failed(StoreError),
}

/// Statistics of a commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CommitStats {
    /// The number of write statements; 0 means that nothing was written or synced.
    pub writes: u64,
    /// Rows that they changed.
    pub changed: u64,
    /// Time in the commit, ns; 0 without a stopwatch ([`TurnLoop::set_stopwatch`]).
    pub nanos: u64,
}

/// Drives one machine over one store. It owns both, so no locking is needed.
pub struct TurnLoop<M> {
    machine: M,
    store: SqlStore,
    rng: Box<dyn Random + Send>,
    ledger: TransactionState,
    room: WalReserve,
    stopwatch: Option<fn() -> u64>,
}

impl<M: StateMachine> TurnLoop<M> {
    /// A loop over an open store, and a machine that was loaded from it.
    pub fn new(store: SqlStore, machine: M, rng: impl Random + Send + 'static) -> Self {
        let room = WalReserve::of(store.conn());
        let rng = Box::new(rng);
        let ledger = TransactionState::default();
        Self { machine, store, rng, ledger, room, stopwatch: None }
    }

    /// Handles inputs in order, batch by batch, and returns their effects in order once the writes
    /// are durable.
    ///
    /// A batch holds at most [`MAX_BATCH`] inputs. Cost: one sync for each batch that wrote.
    pub fn run_turn(
        &mut self,
        now: Now,
        inputs: impl IntoIterator<Item = M::In>,
    ) -> CommittedEffects<M::Out> {
        if self.store.remote().is_none() {
            return self.run(now, inputs);
        }
        let inputs: Vec<M::In> = inputs.into_iter().collect();
        self.machine.prefetch(self.store.view(), &inputs);
        self.run(now, inputs)
    }

    fn run(
        &mut self,
        now: Now,
        inputs: impl IntoIterator<Item = M::In>,
    ) -> CommittedEffects<M::Out> {
        let mut out = PendingEffects::new();
        let mut batch = OpenBatch { start: 0, inputs: Vec::new() };
        for input in inputs {
            let batch_mode = M::batch(&input);
            if (batch_mode == BatchMode::Alone && !batch.inputs.is_empty())
                || batch.inputs.len() >= MAX_BATCH
            {
                self.commit_batch(now, &mut batch, &mut out);
            }
            let batch_error = self.handle_input(now, batch_mode, input, &mut batch, &mut out);
            if let Some(error) = batch_error {
                self.on_batch_lost(now, error, &mut batch, &mut out);
            } else if batch_mode == BatchMode::Alone {
                self.commit_batch(now, &mut batch, &mut out);
            }
        }
        if !batch.inputs.is_empty() {
            self.commit_batch(now, &mut batch, &mut out);
        }
        out.into_committed()
    }

    /// Preallocates WAL space for future commits. Call it after sending the last turn's effects: it
    /// takes a few ms, once after each time the log was emptied.
    pub fn reserve_wal(&mut self) {
        self.room.preallocate();
    }

    /// Returns when the machine next needs a tick.
    pub fn deadline(&self) -> Option<Mono> {
        self.machine.deadline()
    }

    /// The machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// Returns the machine, for changes that need no transaction (settings, counters).
    pub fn machine_mut(&mut self) -> &mut M {
        &mut self.machine
    }

    /// Returns the machine and the committed rows, for a query that fills its caches.
    pub fn machine_and_view(&mut self) -> (&mut M, StoreReader<'_>) {
        (&mut self.machine, self.store.view())
    }

    /// The committed rows.
    pub fn view(&self) -> StoreReader<'_> {
        self.store.view()
    }

    /// The store.
    pub fn store(&self) -> &SqlStore {
        &self.store
    }

    /// Lets other processes read a store that had to be opened exclusively; see [`SqlStore::try_reopen_shared`].
    pub fn try_reopen_shared(&mut self, layout: &StoreLayout) -> Result<bool, StoreError> {
        self.store.try_reopen_shared(layout)
    }

    /// Rewrites the store's files if they were deleted while open; see [`SqlStore::restore_deleted_files`].
    pub fn restore_deleted_files(&mut self, layout: &StoreLayout) -> Result<bool, StoreError> {
        self.store.restore_deleted_files(layout)
    }

    /// Makes chosen writes and commits fail from now on. Steps count from 0 again.
    pub fn set_faults(&mut self, faults: FaultPlan) {
        self.ledger.faults = faults;
        self.ledger.steps = 0;
    }

    /// Write statements and commits since the fault plan was set, or since the start.
    pub fn write_step_count(&self) -> u64 {
        self.ledger.steps
    }

    /// Sets the monotonic clock, in ns, that times commits ([`CommitStats::nanos`]).
    pub fn set_stopwatch(&mut self, stopwatch: fn() -> u64) {
        self.stopwatch = Some(stopwatch);
    }

    /// Ends the loop and returns the store as the last commit left it. Dropping the machine here is
    /// equivalent to a crash between two turns.
    pub fn into_store(self) -> SqlStore {
        self.store
    }

    /// Handles one input. `Some` when the batch's transaction ended with an error.
    fn handle_input(
        &mut self,
        now: Now,
        how: BatchMode,
        input: M::In,
        batch: &mut OpenBatch<M::Ticket>,
        out: &mut PendingEffects<M::Out>,
    ) -> Option<StoreError> {
        let ticket = self.machine.ticket(&input);
        let effects_start = out.len();
        self.ledger.begin_input(how != BatchMode::Free, M::guarded(&input));
        let mut turn = InputContext {
            now,
            rng: &mut *self.rng,
            tx: StoreTx::new(self.store.view(), &mut self.ledger),
        };
        let result = self.machine.handle(&mut turn, input, out);
        let result = result.and_then(|()| self.ledger.end_input(self.store.view()));
        let Err(error) = result else {
            batch.inputs.push(BatchedInput {
                ticket: Some(ticket),
                how,
                effects: out.len() - effects_start,
            });
            return None;
        };
        out.truncate(effects_start);
        if !self.ledger.undo_input(self.store.view()) {
            batch.inputs.push(BatchedInput {
                ticket: Some(ticket),
                how: BatchMode::Shared,
                effects: 0,
            });
            return Some(error);
        }
        self.machine.refused(ticket, error, now, out);
        // Keep its refusal whether or not the batch commits.
        batch.inputs.push(BatchedInput {
            ticket: None,
            how: BatchMode::Free,
            effects: out.len() - effects_start,
        });
        None
    }

    /// Commits the batch and settles it.
    fn commit_batch(
        &mut self,
        now: Now,
        batch: &mut OpenBatch<M::Ticket>,
        out: &mut PendingEffects<M::Out>,
    ) {
        let commit_start = self.stopwatch.map(|watch| watch());
        let pinned_files_check =
            if self.ledger.writes > 0 { self.store.check_pinned_files() } else { Ok(()) };
        if let Err(error) = pinned_files_check.and_then(|()| self.ledger.commit(self.store.view()))
        {
            self.on_batch_lost(now, error, batch, out);
            return;
        }
        let nanos = match (commit_start, self.stopwatch) {
            (Some(commit_start), Some(watch)) if self.ledger.writes > 0 => {
                watch().saturating_sub(commit_start)
            }
            _ => 0,
        };
        let commit =
            CommitStats { writes: self.ledger.writes, changed: self.ledger.changed, nanos };
        self.finish_batch(now, BatchOutcome::Committed(commit), batch, out);
    }

    /// Handles a lost batch: refuses each input in order, except that `BatchMode::Free` inputs keep
    /// their effects.
    fn on_batch_lost(
        &mut self,
        now: Now,
        error: StoreError,
        batch: &mut OpenBatch<M::Ticket>,
        out: &mut PendingEffects<M::Out>,
    ) {
        self.ledger.roll_back(self.store.view());
        let mut batch_effects = out.split_off(batch.start).into_iter();
        for input in batch.inputs.drain(..) {
            let effects = batch_effects.by_ref().take(input.effects);
            match input.ticket {
                Some(ticket) if input.how != BatchMode::Free => {
                    // Skips this input's effects.
                    for _ in effects {}
                    self.machine.refused(ticket, error, now, out);
                }
                _ => out.extend(effects),
            }
        }
        self.finish_batch(now, BatchOutcome::Failed(error), batch, out);
    }

    fn finish_batch(
        &mut self,
        now: Now,
        outcome: BatchOutcome,
        batch: &mut OpenBatch<M::Ticket>,
        out: &mut PendingEffects<M::Out>,
    ) {
        self.ledger.reset();
        let mut end_context =
            BatchEndContext { now, rng: &mut *self.rng, rows: self.store.view(), outcome };
        self.machine.settle(&mut end_context, out);
        batch.inputs.clear();
        batch.start = out.len();
    }
}

/// The batch that is open: where its effects begin, and its inputs.
struct OpenBatch<T> {
    start: usize,
    inputs: Vec<BatchedInput<T>>,
}

struct BatchedInput<T> {
    ticket: Option<T>,
    how: BatchMode,
    /// How many effects it made.
    effects: usize,
}

#[cfg(test)]
#[path = "turn_tests.rs"]
mod tests;
