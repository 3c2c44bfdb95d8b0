//! Kills a device during rare lifecycle operations, and checks that it always restarts intact.
//! Spec: §4 "Encryption-key rotation", §8.2 "Admitting a machine", "Backups", §8.8, §3, §8.5
//!
//! Each round starts one operation, kills the daemon at a random moment, checks the store on disk,
//! restarts the daemon and completes the operation. A message in each direction then proves that
//! the device kept its identity.

use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use data_encoding::HEXLOWER;
use messaging_daemon_engine::LAYOUT;
use messaging_store::SqlStore;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::programs::{
    BlockingAdminClient, DaemonProcess, RelayProcess, TestChildProcess, TestRunError, WAIT_TIMEOUT,
    until,
};
use crate::rng::SimRng;

/// The operation in progress when the device is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InterruptedOperation {
    /// Rotating the encryption key.
    Rotation,
    /// Claiming the roster entry that an admin added for the device's keys.
    Claim,
    /// Joining with an invite.
    Join,
    /// Backing up the home.
    Snapshot,
    /// Deleting old rows.
    Sweep,
    /// Switching to another version of the daemon.
    Upgrade,
}

impl InterruptedOperation {
    /// All operations.
    pub const ALL: [Self; 6] =
        [Self::Rotation, Self::Claim, Self::Join, Self::Snapshot, Self::Sweep, Self::Upgrade];

    /// Returns the name used on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rotation => "rotation",
            Self::Claim => "claim",
            Self::Join => "join",
            Self::Snapshot => "snapshot",
            Self::Sweep => "sweep",
            Self::Upgrade => "upgrade",
        }
    }

    /// Returns the maximum delay of the first kill, in µs: roughly the operation's duration.
    const fn span_us(self) -> u64 {
        match self {
            Self::Rotation | Self::Join => 60_000,
            Self::Claim => 40_000,
            Self::Snapshot => 120_000,
            Self::Sweep => 400_000,
            Self::Upgrade => 500_000,
        }
    }
}

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct LifecycleChaosPlan {
    /// The executable that can run as any of the programs.
    pub executable: PathBuf,
    /// An empty folder with a short path.
    pub folder: PathBuf,
    /// The number of kills per operation.
    pub rounds: u32,
    /// The seed that chooses when each kill happens.
    pub seed: u64,
}

/// The results for one operation.
#[derive(Clone, Debug)]
pub struct LifecycleChaosReport {
    /// The operation.
    pub act: InterruptedOperation,
    /// The number of kills.
    pub kills: u32,
    /// The number of rounds in which the operation took effect, before or despite the kill.
    pub done: u32,
    /// The total duration.
    pub took: Duration,
}

impl fmt::Display for LifecycleChaosReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let took = self.took.as_secs_f64();
        let Self { act, kills, done, .. } = self;
        write!(
            f,
            "{}: {kills} kills, the act done or going on by itself after {done}, {took:.1} s",
            act.name()
        )
    }
}

/// Runs all rounds of one operation.
///
/// Errors: a home failed to open or was corrupt, or a process failed to start.
pub fn run(
    plan: &LifecycleChaosPlan,
    act: InterruptedOperation,
) -> Result<LifecycleChaosReport, TestRunError> {
    let began = Instant::now();
    let mut rng = SimRng::stream(plan.seed, act as u64);
    let mut report = LifecycleChaosReport { act, kills: 0, done: 0, took: Duration::ZERO };
    let mut cluster = None;
    let mut span = act.span_us();
    for round in 0..plan.rounds {
        // Start over with a new team periodically. A device keeps only sixteen replaced keys, each
        // for a week, so none expires during the test. The team should also stay small.
        if round % ROUNDS_PER_CLUSTER == 0 {
            drop(cluster.take());
        }
        let folder = plan.folder.join(format!("{}{}", act.name(), round / ROUNDS_PER_CLUSTER));
        let cluster = match &mut cluster {
            Some(cluster) => cluster,
            none => none.insert(LifecycleChaosCluster::start_team(&plan.executable, &folder)?),
        };
        let delay = Duration::from_micros(rng.below(span));
        let done = cluster.round(act, round, delay).map_err(|problem| {
            format!(
                "{} round {round}, killed after {} us: {problem}",
                act.name(),
                delay.as_micros()
            )
        })?;
        report.kills += 1;
        report.done += u32::from(done);
        // The operation's duration depends on the host, so adapt the maximum kill delay until half
        // of the kills land during the operation and half after it.
        span = if done { span * 4 / 5 } else { span * 5 / 4 }.clamp(1_000, 5_000_000);
    }
    report.took = began.elapsed();
    Ok(report)
}

/// A relay, an admin that is never killed, and the victim device.
struct LifecycleChaosCluster {
    executable: PathBuf,
    folder: PathBuf,
    relay: RelayProcess,
    admin: DaemonProcess,
    victim: DaemonProcess,
    /// The number of messages sent to the victim in this setup.
    mails: u32,
}

impl LifecycleChaosCluster {
    fn start_team(executable: &Path, folder: &Path) -> Result<Self, TestRunError> {
        std::fs::create_dir(folder)?;
        let relay = RelayProcess::start(executable, &folder.join("relay.db"), &[])?;
        let admin = DaemonProcess::start(executable, &folder.join("a"))?;
        let victim = DaemonProcess::start(executable, &folder.join("v"))?;
        let create =
            json!({"relay": relay.url(), "team": "life", "person": "alice", "label": "laptop"});
        call(&admin, "team.create", &create)?;
        let ticket = call(&admin, "team.invite", &json!({"person": "bob"}))?["ticket"].clone();
        call(&victim, "team.join", &json!({"ticket": ticket, "label": "desk"}))?;
        let executable = executable.to_owned();
        let folder = folder.to_owned();
        let cluster = Self { executable, folder, relay, admin, victim, mails: 0 };
        for (daemon, person) in [(&cluster.admin, "bob"), (&cluster.victim, "alice")] {
            let open = json!({"subject": {"person": person}, "ask": "open"});
            let mut ipc = daemon.ipc()?;
            until("the other person", WAIT_TIMEOUT, || {
                Ok(ipc.call("grant.set", &open)?.is_ok().then_some(()))
            })?;
        }
        Ok(cluster)
    }

    /// Runs one round. Returns whether the operation took effect without a retry.
    fn round(
        &mut self,
        act: InterruptedOperation,
        round: u32,
        delay: Duration,
    ) -> Result<bool, TestRunError> {
        match act {
            InterruptedOperation::Rotation => self.rotation(delay),
            InterruptedOperation::Claim => self.add_device(round, delay, true),
            InterruptedOperation::Join => self.add_device(round, delay, false),
            InterruptedOperation::Snapshot => self.snapshot(delay),
            InterruptedOperation::Sweep => self.sweep(delay),
            InterruptedOperation::Upgrade => self.upgrade(delay),
        }
    }

    fn rotation(&mut self, delay: Duration) -> Result<bool, TestRunError> {
        wait_for_link(&self.victim)?;
        let before = own_enc(&self.victim)?;
        self.victim.ipc()?.send_request("identity.rotateEnc", &json!({}))?;
        kill_after(&mut self.victim, delay)?;
        self.victim.restart()?;
        wait_for_link(&self.victim)?;
        // A pending key that reached the disk gets published. Otherwise the rotation never
        // happened.
        until("the new key, or none", WAIT_TIMEOUT, || {
            let held = std::fs::read_to_string(self.victim.home().join("identity.json"))?;
            Ok((!held.contains("\"pending\"") || held.contains("\"spare\"")).then_some(()))
        })?;
        let done = own_enc(&self.victim)? != before;
        self.check_mail_in_both_directions()?;
        Ok(done)
    }

    /// Adds a new device to the team, by a claim or by an invite.
    fn add_device(
        &mut self,
        round: u32,
        delay: Duration,
        claims: bool,
    ) -> Result<bool, TestRunError> {
        let label = format!("m{round}");
        let mut daemon =
            DaemonProcess::start(&self.executable, &self.folder.join(format!("n{round}")))?;
        let (method, params) = if claims {
            let team = call(&self.admin, "daemon.status", &json!({}))?["realm"]["id"].clone();
            let pair =
                json!({"relay": self.relay.url(), "team": team, "person": "bob", "label": label});
            let mut place = call(&daemon, "team.pair", &pair)?;
            if let Some(place) = place.as_object_mut() {
                place.remove("card");
            }
            call(&self.admin, "team.add", &place)?;
            ("team.claim", json!({}))
        } else {
            let ticket =
                call(&self.admin, "team.invite", &json!({"person": "bob"}))?["ticket"].clone();
            ("team.join", json!({"ticket": ticket, "label": label}))
        };
        daemon.ipc()?.send_request(method, &params)?;
        kill_after(&mut daemon, delay)?;
        daemon.restart()?;
        check_no_alarms(&daemon)?;
        let mut began_again = false;
        until("a place in the team", WAIT_TIMEOUT, || {
            if call(&daemon, "daemon.status", &json!({}))?.get("identity").is_some() {
                return Ok(Some(()));
            }
            // If an earlier attempt is still in progress, the daemon refuses this one and finishes
            // the earlier one on its own.
            began_again |= daemon.ipc()?.call(method, &params)?.is_ok();
            Ok(None)
        })?;
        wait_for_link(&daemon)?;
        let pairing = daemon.home().join("pairing.json");
        until("the end of the keys that waited", WAIT_TIMEOUT, || {
            Ok((!pairing.exists()).then_some(()))
        })?;
        let members = call(&self.admin, "team.list", &json!({}))?;
        let named = members["members"].as_array().into_iter().flatten();
        if named.filter(|member| member["label"] == label).count() != 1 {
            return Err("the team does not name the machine once".into());
        }
        daemon.stop()?;
        Ok(!began_again)
    }

    fn snapshot(&mut self, delay: Duration) -> Result<bool, TestRunError> {
        if self.mails == 0 {
            self.fill(
                "INSERT INTO notices (id, category, text, at) SELECT 'x' || i, 'alert', \
                 hex(randomblob(2000)), 9000000000000",
                8_000,
            )?;
        }
        self.victim.ipc()?.send_request("daemon.snapshot", &json!({}))?;
        kill_after(&mut self.victim, delay)?;
        let folder = self.victim.home().join("run/snapshot");
        let done = folder.exists();
        if done {
            check_backup_complete(&folder)?;
        }
        self.victim.restart()?;
        if folder.exists() || folder.with_extension("new").exists() {
            return Err("a copy outlived its daemon".into());
        }
        call(&self.victim, "daemon.snapshot", &json!({}))?;
        check_backup_complete(&folder)?;
        call(&self.victim, "daemon.snapshot", &json!({"done": true}))?;
        self.check_mail_in_both_directions()?;
        Ok(done)
    }

    fn sweep(&mut self, delay: Duration) -> Result<bool, TestRunError> {
        self.fill("INSERT INTO spent SELECT 'x' || i, 1", 20_000)?;
        kill_after(&mut self.victim, delay)?;
        let left = self.rows("SELECT count(*) FROM spent")?;
        self.victim.restart()?;
        until("the end of the sweep", WAIT_TIMEOUT, || {
            Ok((self.rows("SELECT count(*) FROM spent")? == 0).then_some(()))
        })?;
        self.check_mail_in_both_directions()?;
        Ok(left == 0)
    }

    fn upgrade(&mut self, delay: Duration) -> Result<bool, TestRunError> {
        self.victim.stop()?;
        self.victim.set_variables(&[("MESSAGING_TEST_RELEASE", "0.0.9".to_owned())]);
        self.victim.restart()?;
        self.victim.set_variables(&[]);
        let home = self.victim.home().to_owned();
        let mut restart = self.restart()?;
        thread::sleep(delay);
        restart.kill()?;
        restart.wait()?;
        // Also kill the daemon that now owns the home: either the old one or the successor it
        // started. The old one may be stopping and disconnect without responding.
        let status = BlockingAdminClient::connect(&home)?
            .and_then(|mut ipc| answered(&mut ipc, "daemon.status", &json!({})).ok());
        let done = status.is_some_and(|status| status["version"] != "0.0.9");
        kill_locked(&home)?;
        check_store_integrity(&home)?;
        until("the home for itself", WAIT_TIMEOUT, || {
            // The restart command may have been starting a daemon, which can lock the home before
            // ours does. Kill that one too.
            let started = self.victim.restart().is_ok();
            let own = self.victim.process().map(|process| process.pid()).ok();
            if started && own.is_some() && own == locked(&home) {
                return Ok(Some(()));
            }
            kill_locked(&home)?;
            Ok(None)
        })?;
        self.check_mail_in_both_directions()?;
        Ok(done)
    }

    /// Spawns `messaging daemon restart` on the victim's home.
    fn restart(&self) -> Result<Child, TestRunError> {
        let mut command = TestChildProcess::command(&self.executable, "messaging");
        command.arg("--home").arg(self.victim.home()).args(["daemon", "restart"]);
        Ok(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)
    }

    /// Inserts many rows into the victim's store while its daemon is stopped.
    fn fill(&mut self, insert: &str, rows: u32) -> Result<(), TestRunError> {
        self.victim.stop()?;
        let store = SqlStore::open(&self.victim.home().join("messaging.db"), &LAYOUT, &[])
            .map_err(|error| error.to_string())?;
        let sql = format!(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) \
             {insert} FROM n"
        );
        store.write(|tx| tx.execute(&sql, ()))?;
        drop(store);
        self.victim.restart()
    }

    /// Queries one number from the victim's store, whether or not its daemon is running.
    fn rows(&self, sql: &str) -> Result<i64, TestRunError> {
        let store = SqlStore::open(&self.victim.home().join("messaging.db"), &LAYOUT, &[])
            .map_err(|error| error.to_string())?;
        Ok(store.view().row(sql, (), |row| row.get(0))?.unwrap_or_default())
    }

    /// Checks that mail to and from the victim arrives and that no alarm is raised.
    fn check_mail_in_both_directions(&mut self) -> Result<(), TestRunError> {
        check_no_alarms(&self.victim)?;
        wait_for_link(&self.victim)?;
        wait_for_link(&self.admin)?;
        self.mails += 1;
        let text = format!("mail {}", self.mails);
        let daemons = [(&self.admin, "alice"), (&self.victim, "bob")];
        let mut ends = Vec::new();
        for (daemon, person) in daemons {
            let key = format!("the-key-of-{person}s-agent-{}", self.mails);
            let name = format!("api{}", self.mails);
            let mut ipc = daemon.ipc()?;
            answered(
                &mut ipc,
                "session.register",
                &json!({"key": key, "agent": "cli", "name": name}),
            )?;
            ends.push((ipc, key, format!("{person}/{name}")));
        }
        for from in 0..2 {
            let to = ends[1 - from].2.clone();
            let (ipc, key, _) = &mut ends[from];
            let send = json!({"key": key, "to": to, "parts": [{"text": text}]});
            until("the other agent", WAIT_TIMEOUT, || Ok(ipc.call("msg.send", &send)?.ok()))?;
        }
        for (ipc, key, address) in &mut ends {
            until(&format!("mail at {address}"), WAIT_TIMEOUT, || {
                let inbox = answered(ipc, "inbox.list", &json!({"key": key}))?;
                Ok((inbox["items"].as_array().map(Vec::len) == Some(1)).then_some(()))
            })?;
            answered(ipc, "session.unregister", &json!({"key": key}))?;
        }
        Ok(())
    }
}

impl Drop for LifecycleChaosCluster {
    fn drop(&mut self) {
        // A process that fails to stop is killed on drop.
        let _ = self.relay.stop();
    }
}

fn kill_after(daemon: &mut DaemonProcess, delay: Duration) -> Result<(), TestRunError> {
    // This sleep only randomizes the moment of the kill.
    thread::sleep(delay);
    daemon.kill()?;
    check_store_integrity(daemon.home())
}

/// Returns the PID in a home's lock file.
fn locked(home: &Path) -> Option<u32> {
    std::fs::read_to_string(home.join("run/messagingd.lock")).ok()?.trim().parse().ok()
}

/// Kills the process named in a home's lock file, and any successor, until no daemon responds.
/// These processes are ours, because only this test knows the home.
fn kill_locked(home: &Path) -> Result<(), TestRunError> {
    until("the end of the home's daemon", WAIT_TIMEOUT, || {
        let pid = locked(home).and_then(|pid| i32::try_from(pid).ok());
        if let Some(pid) = pid.and_then(rustix::process::Pid::from_raw) {
            // Ignore the error: the process may have exited already.
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
        }
        Ok(BlockingAdminClient::connect(home)?.is_none().then_some(()))
    })
}

/// Checks the integrity of every page of the store on disk.
fn check_store_integrity(home: &Path) -> Result<(), TestRunError> {
    match SqlStore::passes_integrity_check(&home.join("messaging.db"), &LAYOUT) {
        Ok(true) => Ok(()),
        other => Err(format!("the store after the kill: {other:?}").into()),
    }
}

/// Checks that a backup is complete. Once it has its final name, it must be.
fn check_backup_complete(folder: &Path) -> Result<(), TestRunError> {
    let manifest: Value = serde_json::from_slice(&std::fs::read(folder.join("manifest.json"))?)?;
    let files = manifest["files"].as_array().ok_or("a manifest without files")?;
    for file in files {
        let bytes = std::fs::read(folder.join(file["name"].as_str().ok_or("no name")?))?;
        let sha256 = HEXLOWER.encode(&Sha256::digest(&bytes));
        if file["sha256"] != sha256 || file["bytes"] != bytes.len() {
            return Err("a copy is not what its manifest says".into());
        }
    }
    check_store_integrity(folder)
}

fn check_no_alarms(daemon: &DaemonProcess) -> Result<(), TestRunError> {
    let status = call(daemon, "daemon.status", &json!({}))?;
    for alarm in ["alarm", "divergence", "damaged", "twinSince"] {
        if let Some(stands) = status.get(alarm) {
            return Err(format!("{alarm}: {stands}").into());
        }
    }
    Ok(())
}

fn wait_for_link(daemon: &DaemonProcess) -> Result<(), TestRunError> {
    let mut ipc = daemon.ipc()?;
    until("a link to the relay", WAIT_TIMEOUT, || {
        let health = answered(&mut ipc, "daemon.health", &json!({}))?;
        if health["relay"] == "connected" {
            return Ok(Some(()));
        }
        if health["relay"] == "offline" {
            answered(&mut ipc, "daemon.woke", &json!({}))?;
        }
        Ok(None)
    })
}

fn own_enc(daemon: &DaemonProcess) -> Result<Value, TestRunError> {
    Ok(call(daemon, "daemon.status", &json!({}))?["identity"]["enc"].clone())
}

fn call(daemon: &DaemonProcess, method: &str, params: &Value) -> Result<Value, TestRunError> {
    answered(&mut daemon.ipc()?, method, params)
}

fn answered(
    ipc: &mut BlockingAdminClient,
    method: &str,
    params: &Value,
) -> Result<Value, TestRunError> {
    Ok(ipc.call(method, params)?.map_err(|refused| format!("{method}: {refused}"))?)
}

const ROUNDS_PER_CLUSTER: u32 = 12;
