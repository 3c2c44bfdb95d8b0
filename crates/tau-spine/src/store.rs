//! Runs the database on one thread. Queued jobs share one commit, and none gets its result before
//! that commit.

use std::path::Path;

use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_store::{
    SchemaVersionLocation, SqlStore, StoreError, StoreLayout, StoreOpenError, StorePageConfig,
    StoreTx,
};
use tokio::sync::{mpsc, oneshot};

/// The spine's database. The tables of cloud mode stay empty in local mode.
pub(crate) const LAYOUT: StoreLayout = StoreLayout {
    records: "meta",
    schema_at: SchemaVersionLocation::Record,
    generation: 1,
    schema: 1,
    min_reader: 1,
    marks: &[("kind", "tau-spine")],
    baseline: "
CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
CREATE TABLE mailbox (seq INTEGER PRIMARY KEY AUTOINCREMENT, received_at INTEGER NOT NULL, envelope TEXT NOT NULL) STRICT;
CREATE INDEX mailbox_age ON mailbox(received_at);
CREATE TABLE seen (sender TEXT NOT NULL, id TEXT NOT NULL, at INTEGER NOT NULL, PRIMARY KEY (sender, id)) STRICT, WITHOUT ROWID;
CREATE TABLE state (key TEXT PRIMARY KEY, updated_at INTEGER NOT NULL, value TEXT NOT NULL) STRICT;
CREATE TABLE files (name TEXT PRIMARY KEY, updated_at INTEGER NOT NULL, body BLOB NOT NULL) STRICT;
CREATE TABLE sessions (
  sid TEXT PRIMARY KEY, turn INTEGER NOT NULL, created_at TEXT NOT NULL, updated_at TEXT NOT NULL, meta TEXT NOT NULL, data TEXT NOT NULL
) STRICT;
CREATE INDEX sessions_turn ON sessions(turn);
CREATE TABLE agents (sid TEXT NOT NULL, aid TEXT NOT NULL, data TEXT NOT NULL, PRIMARY KEY (sid, aid)) STRICT;
CREATE TABLE messages (sid TEXT NOT NULL, aid TEXT NOT NULL, mid INTEGER NOT NULL, data TEXT NOT NULL, PRIMARY KEY (sid, aid, mid)) STRICT;
CREATE TABLE events (seq INTEGER PRIMARY KEY, sid TEXT NOT NULL, data TEXT NOT NULL) STRICT;
CREATE INDEX events_session ON events(sid);
",
    migrations: &[],
    ignored: &["_litestream_"],
    pages: StorePageConfig::SMALL,
};

/// The maximum number of jobs per commit, and the queue's capacity.
const BATCH: usize = 256;

/// Hands a job's result to its caller.
type TauSpineDbJobCallback = Box<dyn FnOnce()>;
type TauSpineDbJob =
    Box<dyn FnOnce(&mut StoreTx<'_>) -> Result<TauSpineDbJobCallback, StoreError> + Send>;

enum TauSpineDbCommand {
    Job(TauSpineDbJob),
    Checkpoint(oneshot::Sender<()>),
}

/// A handle to the database thread.
pub(crate) struct TauSpineDatabase(mpsc::Sender<TauSpineDbCommand>);

/// The job's batch was not committed. The cause is in the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TauSpineCommitError;

impl TauSpineDatabase {
    pub(crate) fn open(path: &Path, log: JsonLogger) -> Result<Self, StoreOpenError> {
        let store = SqlStore::open(path, &LAYOUT, &[])?;
        let (send, mut orders) = mpsc::channel(BATCH);
        std::thread::spawn(move || {
            let mut batch = Vec::new();
            while orders.blocking_recv_many(&mut batch, BATCH) > 0 {
                if let Err(error) = commit(&store, std::mem::take(&mut batch)) {
                    log.write(
                        LogSeverity::Error,
                        "spine.store_failing",
                        &[("error", error.name().into())],
                    );
                }
            }
        });
        Ok(Self(send))
    }

    /// Runs a job, and returns its result once its writes are durable.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut StoreTx<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, TauSpineCommitError> {
        let (answer, answered) = oneshot::channel();
        let job: TauSpineDbJob = Box::new(move |tx| {
            let result = job(tx)?;
            Ok(Box::new(move || drop(answer.send(result))))
        });
        self.0.send(TauSpineDbCommand::Job(job)).await.map_err(|_| TauSpineCommitError)?;
        answered.await.map_err(|_| TauSpineCommitError)
    }

    /// Finishes the waiting jobs, and moves the write-ahead log into the file.
    pub(crate) async fn checkpoint(&self) {
        let (done, is_done) = oneshot::channel();
        if self.0.send(TauSpineDbCommand::Checkpoint(done)).await.is_ok() {
            let _ = is_done.await;
        }
    }
}

fn commit(store: &SqlStore, batch: Vec<TauSpineDbCommand>) -> Result<(), StoreError> {
    let mut checkpoints = Vec::new();
    let answers = store.write(|tx| {
        let mut answers = Vec::new();
        for order in batch {
            match order {
                TauSpineDbCommand::Job(job) => answers.push(job(tx)?),
                TauSpineDbCommand::Checkpoint(done) => checkpoints.push(done),
            }
        }
        Ok(answers)
    })?;
    for answer in answers {
        answer();
    }
    // Dropping the senders wakes the callers that wait for the checkpoint.
    if checkpoints.is_empty() { Ok(()) } else { store.checkpoint() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_job_of_a_failed_batch_is_answered_or_stored() {
        let folder = tempfile::tempdir().unwrap();
        let store = SqlStore::open(&folder.path().join("spine.db"), &LAYOUT, &[]).unwrap();
        let (answer, answers) = std::sync::mpsc::channel();
        let insert = |key: &'static str| {
            let answer = answer.clone();
            TauSpineDbCommand::Job(Box::new(move |tx| {
                tx.execute("INSERT INTO state VALUES (?1, 0, '')", [key])?;
                Ok(Box::new(move || answer.send(key).unwrap()))
            }))
        };
        assert!(commit(&store, vec![insert("a"), insert("b"), insert("b")]).is_err());
        assert_eq!(answers.try_iter().count(), 0);
        commit(&store, vec![insert("a"), insert("b")]).unwrap();
        assert_eq!(answers.try_iter().collect::<Vec<_>>(), ["a", "b"]);
    }
}
