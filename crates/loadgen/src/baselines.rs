//! Baseline measurements of this machine, against which all other results are compared.
//!
//! A machine's performance varies (a sync can take 0.1 ms in one minute and 4 ms in the next), so
//! the baselines are measured in the same run.

use std::fs::File;
use std::io::{Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use messaging_core::domain::Domain;
use messaging_core::jcs;
use messaging_core::keys::{PublicKey, SigningKey};
use messaging_core::time::{Mono, Now};
use messaging_runtime::clock::thread_cpu;
use messaging_runtime::entropy::SystemRandom;
use messaging_store::{
    BatchEndContext, BatchMode, InputContext, PendingEffects, SchemaVersionLocation, SqlStore,
    StateMachine, StoreError, StoreLayout, StorePageConfig, TurnLoop, params,
};
use serde_json::{Value, json};

/// One set of baseline measurements.
#[derive(Clone, Copy, Debug)]
pub struct HardwareBaselines {
    /// V: strict Ed25519 verifications per second, of a text as long as an envelope with a 1 KiB
    /// body.
    pub verify: f64,
    /// Verifications per CPU second, as on a dedicated core. The relay's CPU time is compared with
    /// this.
    pub verify_cpu: f64,
    /// Verifications per CPU second while all cores verify. Two hyperthreads of one core, common in
    /// clouds, slow each other down. A relay under load is slowed in the same way, but the relay's
    /// CPU goal is not adjusted for this.
    pub verify_busy: f64,
    /// Median time to overwrite 4 KiB and sync.
    pub probe: Duration,
    /// Commits per second of one 1.5 KiB row, in a store configured like the relay's.
    pub commit: f64,
    /// The CPU time that the database spends on one message, at 64 messages per commit. Each
    /// message is queued, marked as seen, and deleted in the next batch. This plus one verification
    /// is the minimum cost for any relay that stores what it acknowledges.
    pub rows: Duration,
}

impl HardwareBaselines {
    /// Returns the mean of two measurements.
    #[must_use]
    pub fn mean_of(&self, other: &Self) -> Self {
        Self {
            verify: f64::midpoint(self.verify, other.verify),
            verify_cpu: f64::midpoint(self.verify_cpu, other.verify_cpu),
            verify_busy: f64::midpoint(self.verify_busy, other.verify_busy),
            probe: (self.probe + other.probe) / 2,
            commit: f64::midpoint(self.commit, other.commit),
            rows: (self.rows + other.rows) / 2,
        }
    }

    /// Whether the disk is currently slow: a sync takes over a millisecond, ten times the normal
    /// time.
    #[must_use]
    pub fn is_disk_slow(&self) -> bool {
        self.probe > Duration::from_millis(1)
    }

    /// Returns the baselines as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "verifyPerSecond": self.verify,
            "verifyPerCpuSecond": self.verify_cpu,
            "verifyPerCpuSecondAllCores": self.verify_busy,
            "probeMs": self.probe.as_secs_f64() * 1e3,
            "commitsPerSecond": self.commit,
            "rowsCpuUs": self.rows.as_secs_f64() * 1e6,
        })
    }
}

/// Measures all baselines, within two seconds on an idle machine. The folder must be on the same
/// disk as the relay's store.
///
/// Errors: the folder cannot be written.
pub fn measure(folder: &Path) -> Result<HardwareBaselines, String> {
    let folder = tempfile::tempdir_in(folder).map_err(|error| error.to_string())?;
    let (verify, verify_cpu) = measure_verification()?;
    Ok(HardwareBaselines {
        verify,
        verify_cpu,
        verify_busy: verify_everywhere()?,
        probe: measure_fsync(&folder.path().join("probe")).map_err(|error| error.to_string())?,
        commit: measure_commit_rate(&folder.path().join("bare.db"))?,
        rows: measure_row_cpu(&folder.path().join("queue.db"))?,
    })
}

fn measure_verification() -> Result<(f64, f64), String> {
    const TEXT: usize = 1_900;
    const TIMES: u32 = 3_000;
    let key = SigningKey::from_seed(&[7; 32]);
    let text = jcs::canonical(&json!("x".repeat(TEXT))).map_err(|error| error.to_string())?;
    let sig = key.sign(Domain::Envelope, &text);
    let public_key = PublicKey::of(key.machine()).ok_or("the bench's own key is not usable")?;
    let start = Instant::now();
    let cpu = thread_cpu();
    for _ in 0..TIMES {
        if !std::hint::black_box(&public_key).verify(Domain::Envelope, &text, &sig) {
            return Err("a good signature did not verify".to_owned());
        }
    }
    let wall_time = start.elapsed();
    let cpu = thread_cpu().saturating_sub(cpu);
    // Fall back to wall time if the system does not report CPU time.
    let cpu = if cpu.is_zero() { wall_time } else { cpu };
    Ok((f64::from(TIMES) / wall_time.as_secs_f64(), f64::from(TIMES) / cpu.as_secs_f64()))
}

/// Returns the verifications per CPU second while all cores verify.
fn verify_everywhere() -> Result<f64, String> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let threads: Vec<_> = (0..cores).map(|_| std::thread::spawn(measure_verification)).collect();
    let mut slowest = f64::INFINITY;
    for one in threads {
        let (_, cpu) = one.join().map_err(|_| "a check failed")??;
        slowest = slowest.min(cpu);
    }
    Ok(slowest)
}

fn measure_fsync(path: &Path) -> std::io::Result<Duration> {
    const TIMES: usize = 101;
    let mut file = File::create(path)?;
    let page = [7_u8; 4096];
    let mut times = Vec::with_capacity(TIMES);
    for _ in 0..TIMES {
        let start = Instant::now();
        file.seek(SeekFrom::Start(0))?;
        file.write_all(&page)?;
        file.sync_data()?;
        times.push(start.elapsed());
    }
    times.sort_unstable();
    Ok(times.get(TIMES / 2).copied().unwrap_or_default())
}

fn measure_commit_rate(path: &Path) -> Result<f64, String> {
    const TIMES: u32 = 1_000;
    const MAX_DURATION: Duration = Duration::from_millis(500);
    let store = SqlStore::open(path, &BARE, &[]).map_err(|error| error.to_string())?;
    let mut rows = TurnLoop::new(store, BaselineInsertMachine, SystemRandom);
    let row = "x".repeat(1_536);
    let now = Now { mono: Mono(1), ..Now::default() };
    let start = Instant::now();
    let mut commit_count = 0;
    while commit_count < TIMES && start.elapsed() < MAX_DURATION {
        let _ = rows.run_turn(now, [row.clone()]);
        rows.reserve_wal();
        commit_count += 1;
    }
    let rate = f64::from(commit_count) / start.elapsed().as_secs_f64();
    let row_count = rows.view().row("SELECT count(*) FROM rows", (), |row| row.get::<_, u32>(0));
    if row_count == Ok(Some(commit_count)) {
        Ok(rate)
    } else {
        Err("the bare store lost rows".to_owned())
    }
}

/// Returns the CPU time for one message's rows: the mean over 64 turns, after 64 warm-up turns.
fn measure_row_cpu(path: &Path) -> Result<Duration, String> {
    const TURN: u32 = 64;
    const TURNS: u32 = 64;
    let store = SqlStore::open(path, &QUEUE, &[]).map_err(|error| error.to_string())?;
    let mut queue = TurnLoop::new(store, BaselineQueueMachine, SystemRandom);
    let now = Now { mono: Mono(1), ..Now::default() };
    let mut cpu_before = thread_cpu();
    for turn in 0..2 * TURNS {
        if turn == TURNS {
            cpu_before = thread_cpu();
        }
        let messages = turn * TURN..(turn + 1) * TURN;
        let _ = queue.run_turn(now, messages.map(|pos| (pos, "x".repeat(2_048))));
        queue.reserve_wal();
    }
    let cpu_seconds = thread_cpu().saturating_sub(cpu_before).as_secs_f64();
    let row_count = queue.view().row("SELECT count(*) FROM rows", (), |row| row.get::<_, u32>(0));
    if row_count != Ok(Some(TURN)) {
        return Err("the bare queue is not what it should be".to_owned());
    }
    Ok(Duration::from_secs_f64(cpu_seconds / f64::from(TURN * TURNS)))
}

/// A minimal relay. Each message inserts a queue row and a seen row, and deletes a queue row from
/// the previous turn.
struct BaselineQueueMachine;

impl StateMachine for BaselineQueueMachine {
    type In = (u32, String);
    type Out = ();
    type Ticket = ();

    fn batch(_: &(u32, String)) -> BatchMode {
        BatchMode::Shared
    }
    fn ticket(&self, _: &(u32, String)) {}
    fn handle(
        &mut self,
        turn: &mut InputContext<'_>,
        (pos, text): (u32, String),
        _: &mut PendingEffects<()>,
    ) -> Result<(), StoreError> {
        turn.tx.execute("INSERT INTO rows(pos, text) VALUES (?1, ?2)", params![pos, text])?;
        turn.tx.execute("INSERT INTO seen(id, until) VALUES (?1, ?2)", params![pos, pos])?;
        turn.tx.execute("DELETE FROM rows WHERE pos = ?1 - 64", params![pos])?;
        Ok(())
    }
    fn refused(&mut self, (): (), _: StoreError, _: Now, _: &mut PendingEffects<()>) {}
    fn settle(&mut self, _: &mut BatchEndContext<'_>, _: &mut PendingEffects<()>) {}
    fn deadline(&self) -> Option<Mono> {
        None
    }
}

/// A minimal state machine that inserts one row per input.
pub(crate) struct BaselineInsertMachine;

impl StateMachine for BaselineInsertMachine {
    type In = String;
    type Out = ();
    type Ticket = ();

    fn batch(_: &String) -> BatchMode {
        BatchMode::Shared
    }
    fn ticket(&self, _: &String) {}
    fn handle(
        &mut self,
        turn: &mut InputContext<'_>,
        row: String,
        _: &mut PendingEffects<()>,
    ) -> Result<(), StoreError> {
        turn.tx.execute("INSERT INTO rows(text) VALUES (?1)", params![row])?;
        Ok(())
    }
    fn refused(&mut self, (): (), _: StoreError, _: Now, _: &mut PendingEffects<()>) {}
    fn settle(&mut self, _: &mut BatchEndContext<'_>, _: &mut PendingEffects<()>) {}
    fn deadline(&self) -> Option<Mono> {
        None
    }
}

const BARE: StoreLayout = StoreLayout {
    records: "meta",
    schema_at: SchemaVersionLocation::UserVersion,
    generation: 1,
    schema: 1,
    min_reader: 1,
    marks: &[],
    baseline: "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL);
        CREATE TABLE rows(pos INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL);",
    migrations: &[],
    ignored: &[],
    pages: StorePageConfig::SMALL,
};

/// A layout with the relay's page size, which fits three messages per page.
pub(crate) const QUEUE: StoreLayout = StoreLayout {
    baseline: "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL);
        CREATE TABLE rows(pos INTEGER PRIMARY KEY, text TEXT NOT NULL);
        CREATE TABLE seen(id INTEGER PRIMARY KEY, until INTEGER NOT NULL);",
    pages: StorePageConfig { bytes: 8_192, kept: 512, log_bytes: 16 << 20 },
    ..BARE
};
