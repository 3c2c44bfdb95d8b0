//! What this machine can do at all, measured bare: the figures that every other stands beside.
//!
//! A machine has moods (a sync can take 0.1 ms in one minute and 4 ms in the next), so they are taken in the same run.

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
    Batch, Effects, Layout, Loop, Machine, Pages, SchemaAt, Settled, Store, StoreError, Turn,
    params,
};
use serde_json::{Value, json};

/// The yardsticks of one moment.
#[derive(Clone, Copy, Debug)]
pub struct Yardsticks {
    /// V: strict Ed25519 checks a second, of a text as long as an envelope with 1 KiB of body.
    pub verify: f64,
    /// The same a second of CPU: what it would be with a core of its own. The relay's CPU is held against this one.
    pub verify_cpu: f64,
    /// The same while every core does it: two that are halves of one, as a cloud's often are, slow each other down. A relay under
    /// load is held up like this, and the goal does not allow for it.
    pub verify_busy: f64,
    /// Median time to overwrite 4 KiB and sync.
    pub probe: Duration,
    /// Commits a second of one 1.5 KiB row, in a store that is opened as the relay's is.
    pub commit: f64,
    /// CPU of a message's rows alone, 64 messages a commit: kept, remembered, and deleted when the next ones come. With a check it
    /// is the least that any relay pays that keeps what it acknowledges.
    pub rows: Duration,
}

impl Yardsticks {
    /// The middle of two moments.
    #[must_use]
    pub fn between(&self, other: &Self) -> Self {
        Self {
            verify: f64::midpoint(self.verify, other.verify),
            verify_cpu: f64::midpoint(self.verify_cpu, other.verify_cpu),
            verify_busy: f64::midpoint(self.verify_busy, other.verify_busy),
            probe: (self.probe + other.probe) / 2,
            commit: f64::midpoint(self.commit, other.commit),
            rows: (self.rows + other.rows) / 2,
        }
    }

    /// Whether the disk is slow at the moment: a sync that takes a millisecond is ten times what it takes when it is not.
    #[must_use]
    pub fn is_contended(&self) -> bool {
        self.probe > Duration::from_millis(1)
    }

    /// As JSON.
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

/// Takes them all, within two seconds on a calm machine. The folder must be on the disk that the relay's store is on.
///
/// Errors: the folder cannot be written.
pub fn measure(folder: &Path) -> Result<Yardsticks, String> {
    let folder = tempfile::tempdir_in(folder).map_err(|error| error.to_string())?;
    let (verify, verify_cpu) = verify()?;
    Ok(Yardsticks {
        verify,
        verify_cpu,
        verify_busy: verify_everywhere()?,
        probe: probe(&folder.path().join("probe")).map_err(|error| error.to_string())?,
        commit: commit(&folder.path().join("bare.db"))?,
        rows: rows(&folder.path().join("queue.db"))?,
    })
}

fn verify() -> Result<(f64, f64), String> {
    const TEXT: usize = 1_900;
    const TIMES: u32 = 3_000;
    let key = SigningKey::from_seed(&[7; 32]);
    let text = jcs::canonical(&json!("x".repeat(TEXT))).map_err(|error| error.to_string())?;
    let sig = key.sign(Domain::Envelope, &text);
    let public = PublicKey::of(key.machine()).ok_or("the bench's own key is not usable")?;
    let start = Instant::now();
    let cpu = thread_cpu();
    for _ in 0..TIMES {
        if !std::hint::black_box(&public).verify(Domain::Envelope, &text, &sig) {
            return Err("a good signature did not verify".to_owned());
        }
    }
    let wall = start.elapsed();
    let cpu = thread_cpu().saturating_sub(cpu);
    // Where the system does not tell, the wall clock must do.
    let cpu = if cpu.is_zero() { wall } else { cpu };
    Ok((f64::from(TIMES) / wall.as_secs_f64(), f64::from(TIMES) / cpu.as_secs_f64()))
}

/// Checks a second of CPU while every core checks.
fn verify_everywhere() -> Result<f64, String> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let all: Vec<_> = (0..cores).map(|_| std::thread::spawn(verify)).collect();
    let mut slowest = f64::INFINITY;
    for one in all {
        let (_, cpu) = one.join().map_err(|_| "a check failed")??;
        slowest = slowest.min(cpu);
    }
    Ok(slowest)
}

fn probe(path: &Path) -> std::io::Result<Duration> {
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

fn commit(path: &Path) -> Result<f64, String> {
    const TIMES: u32 = 1_000;
    const MOST: Duration = Duration::from_millis(500);
    let store = Store::open(path, &BARE, &[]).map_err(|error| error.to_string())?;
    let mut rows = Loop::new(store, Rows, SystemRandom);
    let row = "x".repeat(1_536);
    let now = Now { mono: Mono(1), ..Now::default() };
    let start = Instant::now();
    let mut done = 0;
    while done < TIMES && start.elapsed() < MOST {
        let _ = rows.turn(now, [row.clone()]);
        rows.make_room();
        done += 1;
    }
    let rate = f64::from(done) / start.elapsed().as_secs_f64();
    let held = rows.view().row("SELECT count(*) FROM rows", (), |row| row.get::<_, u32>(0));
    if held == Ok(Some(done)) { Ok(rate) } else { Err("the bare store lost rows".to_owned()) }
}

/// The CPU of a message's rows: the mean of 64 turns, after as many that fill the store and are not counted.
fn rows(path: &Path) -> Result<Duration, String> {
    const TURN: u32 = 64;
    const TURNS: u32 = 64;
    let store = Store::open(path, &QUEUE, &[]).map_err(|error| error.to_string())?;
    let mut queue = Loop::new(store, Queue, SystemRandom);
    let now = Now { mono: Mono(1), ..Now::default() };
    let mut cpu = thread_cpu();
    for turn in 0..2 * TURNS {
        if turn == TURNS {
            cpu = thread_cpu();
        }
        let messages = turn * TURN..(turn + 1) * TURN;
        let _ = queue.turn(now, messages.map(|pos| (pos, "x".repeat(2_048))));
        queue.make_room();
    }
    let spent = thread_cpu().saturating_sub(cpu).as_secs_f64();
    let held = queue.view().row("SELECT count(*) FROM rows", (), |row| row.get::<_, u32>(0));
    if held != Ok(Some(TURN)) {
        return Err("the bare queue is not what it should be".to_owned());
    }
    Ok(Duration::from_secs_f64(spent / f64::from(TURN * TURNS)))
}

/// The least relay: a message is a row to deliver and one to remember, and the row to deliver of a turn before has gone.
struct Queue;

impl Machine for Queue {
    type In = (u32, String);
    type Out = ();
    type Ticket = ();

    fn batch(_: &(u32, String)) -> Batch {
        Batch::Shared
    }
    fn ticket(&self, _: &(u32, String)) {}
    fn handle(
        &mut self,
        turn: &mut Turn<'_>,
        (pos, text): (u32, String),
        _: &mut Effects<()>,
    ) -> Result<(), StoreError> {
        turn.tx.execute("INSERT INTO rows(pos, text) VALUES (?1, ?2)", params![pos, text])?;
        turn.tx.execute("INSERT INTO seen(id, until) VALUES (?1, ?2)", params![pos, pos])?;
        turn.tx.execute("DELETE FROM rows WHERE pos = ?1 - 64", params![pos])?;
        Ok(())
    }
    fn refused(&mut self, (): (), _: StoreError, _: Now, _: &mut Effects<()>) {}
    fn settle(&mut self, _: &mut Settled<'_>, _: &mut Effects<()>) {}
    fn deadline(&self) -> Option<Mono> {
        None
    }
}

/// The least machine: each input is one row.
pub(crate) struct Rows;

impl Machine for Rows {
    type In = String;
    type Out = ();
    type Ticket = ();

    fn batch(_: &String) -> Batch {
        Batch::Shared
    }
    fn ticket(&self, _: &String) {}
    fn handle(
        &mut self,
        turn: &mut Turn<'_>,
        row: String,
        _: &mut Effects<()>,
    ) -> Result<(), StoreError> {
        turn.tx.execute("INSERT INTO rows(text) VALUES (?1)", params![row])?;
        Ok(())
    }
    fn refused(&mut self, (): (), _: StoreError, _: Now, _: &mut Effects<()>) {}
    fn settle(&mut self, _: &mut Settled<'_>, _: &mut Effects<()>) {}
    fn deadline(&self) -> Option<Mono> {
        None
    }
}

const BARE: Layout = Layout {
    records: "meta",
    schema_at: SchemaAt::UserVersion,
    generation: 1,
    schema: 1,
    min_reader: 1,
    marks: &[],
    baseline: "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL);
        CREATE TABLE rows(pos INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL);",
    growth: &[],
    ignored: &[],
    pages: Pages::SMALL,
};

/// With pages as the relay's own, which hold three messages each.
pub(crate) const QUEUE: Layout = Layout {
    baseline: "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL);
        CREATE TABLE rows(pos INTEGER PRIMARY KEY, text TEXT NOT NULL);
        CREATE TABLE seen(id INTEGER PRIMARY KEY, until INTEGER NOT NULL);",
    pages: Pages { bytes: 8_192, kept: 512, log_bytes: 16 << 20 },
    ..BARE
};
