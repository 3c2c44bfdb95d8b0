//! Tests the real program under load on its own file system, with a disk that is full, deleted or
//! read-only.
//! Spec: §7 "Store failures", §2
//!
//! Each test sends mail continuously, breaks the disk, repairs it, and then reads the files as
//! after a crash. Every acknowledged envelope must be there exactly once.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_wire::{ClientFrame, RecvAck, RelayFrame};
use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{
    ConnectableRelay, RelayTestDevice, RelayTestTeam, TestRelay, WebSocketTestClient, get, soon,
};
use crate::metrics::ParsedMetricsPage;

/// The program, running in a folder that may be a mount that only it sees.
struct DiskTestRelay {
    child: Child,
    address: SocketAddr,
    metrics: SocketAddr,
    lines: mpsc::Receiver<Value>,
    /// The folder, reached through the program's own view of the file system.
    inside: PathBuf,
    _folder: TempDir,
}

impl ConnectableRelay for DiskTestRelay {
    fn reached_at(&self) -> SocketAddr {
        self.address
    }
}

impl DiskTestRelay {
    /// Starts the relay on a 64 MiB tmpfs, after running the command `first` in its folder. Returns
    /// `None` if this user may not mount.
    fn on_a_small_disk(first: &str) -> Option<Self> {
        let folder = TempDir::new().unwrap();
        let may_mount = Command::new("unshare")
            .args(["-m", "mount", "-t", "tmpfs", "tmpfs"])
            .arg(folder.path())
            .stderr(Stdio::null())
            .status();
        if !may_mount.is_ok_and(|status| status.success()) {
            return None;
        }
        let mut command = Command::new("unshare");
        let script = format!(
            "mount -t tmpfs -o size=64m tmpfs \"$0\" && cd \"$0\" && {first} && exec \"$@\""
        );
        command.args(["-m", "sh", "-c", &script]).arg(folder.path());
        command.arg(env!("CARGO_BIN_EXE_messaging-relay"));
        Some(Self::spawn(command, folder))
    }

    #[cfg(target_os = "linux")]
    fn on_this_disk() -> Self {
        Self::spawn(Command::new(env!("CARGO_BIN_EXE_messaging-relay")), TempDir::new().unwrap())
    }

    fn spawn(mut command: Command, folder: TempDir) -> Self {
        command
            .args(["--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0", "--genesis-allow", "any"])
            .arg("--db")
            .arg(folder.path().join("relay.db"))
            .stdin(Stdio::null())
            .stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let log = BufReader::new(child.stderr.take().unwrap());
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            for line in log.lines().map_while(Result::ok) {
                let _ = sender.send(serde_json::from_str(&line).unwrap());
            }
        });
        let listening = loop {
            let line: Value = lines.recv_timeout(Duration::from_secs(30)).unwrap();
            if line["event"] == "relay.listening" {
                break line;
            }
        };
        let address = |name: &str| listening[name].as_str().unwrap().parse().unwrap();
        // A link in the path would lead out of the relay's mount namespace, to the real disk.
        let real = folder.path().canonicalize().unwrap();
        let seen = real.strip_prefix("/").unwrap();
        let inside = PathBuf::from(format!("/proc/{}/root", child.id())).join(seen);
        let metrics = address("metrics");
        let address = address("address");
        Self { child, address, metrics, lines, inside, _folder: folder }
    }

    fn db(&self, suffix: &str) -> PathBuf {
        self.inside.join(format!("relay.db{suffix}"))
    }

    /// Waits until `/readyz` returns `status` and mentions `why`.
    async fn wait_for_readiness(&self, status: u16, why: &str) {
        let waited = async {
            loop {
                let (said, _, body) = get(self.address, "/readyz").await;
                if said == status && body.contains(why) {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), waited).await.expect(why);
    }

    async fn page(&self) -> ParsedMetricsPage {
        ParsedMetricsPage::read(&get(self.metrics, "/metrics").await.2)
    }

    /// Returns the log up to the store's recovery. That line may arrive after `/readyz` has changed.
    fn events_until_recovery(&self) -> Vec<Value> {
        let mut events = Vec::new();
        while names(&events).last() != Some(&"store.recovered") {
            events.push(self.lines.recv_timeout(Duration::from_secs(60)).expect("store.recovered"));
        }
        events
    }

    /// Kills the relay as a power failure would, and starts a new one from its files.
    async fn crash(mut self) -> TestRelay {
        let signal = |name: &str| {
            let pid = self.child.id().to_string();
            assert!(
                Command::new("sh")
                    .args(["-c", &format!("kill -s {name} {pid}")])
                    .status()
                    .unwrap()
                    .success()
            );
        };
        signal("STOP");
        let folder = TempDir::new().unwrap();
        for suffix in ["", "-wal"] {
            fs::copy(self.db(suffix), folder.path().join(format!("relay.db{suffix}"))).unwrap();
        }
        signal("KILL");
        self.child.wait().unwrap();
        TestRelay::on(folder, |config| config.limits.frames_per_minute = 1 << 40).await
    }
}

impl Drop for DiskTestRelay {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Devices that send mail to an offline device.
struct DiskTestLoad {
    team: RelayTestTeam,
    absent: RelayTestDevice,
    stop: Arc<AtomicBool>,
    senders: Vec<tokio::task::JoinHandle<DiskTestSendResult>>,
}

/// The outcome of one sender's mail.
#[derive(Default)]
struct DiskTestSendResult {
    acked: BTreeSet<Ulid>,
    refused: usize,
}

impl DiskTestLoad {
    async fn begin(relay: &DiskTestRelay) -> Self {
        let mut team = RelayTestTeam::found(relay).await;
        let mut admin = WebSocketTestClient::login(relay, &team.id, &team.admin.identity).await;
        let absent = RelayTestDevice::new("bob", "desk");
        let writers = ["carol", "diana", "ellen"].map(|name| RelayTestDevice::new(name, "laptop"));
        for machine in writers.iter().chain([&absent]) {
            team.add(&mut admin, machine).await;
        }
        let stop = Arc::new(AtomicBool::new(false));
        let mut senders = Vec::new();
        for writer in writers {
            // Sign in advance, so that the disk is the bottleneck.
            let mail: Vec<(Ulid, Value)> =
                (0..550).map(|_| team.mail(&writer, &absent, &"x".repeat(3_000))).collect();
            let client = WebSocketTestClient::login(relay, &team.id, &writer.identity).await;
            senders.push(tokio::spawn(write(client, mail, Arc::clone(&stop))));
        }
        Self { team, absent, stop, senders }
    }

    /// Stops sending, and checks that the relay's files contain every acknowledged envelope.
    async fn end(self, relay: DiskTestRelay) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        let mut acked = BTreeSet::new();
        let mut refused = 0;
        for sender in self.senders {
            let sent = soon(sender).await.unwrap();
            acked.extend(sent.acked);
            refused += sent.refused;
        }
        assert!(refused > 0, "the broken disk was met");
        let relay = relay.crash().await;
        let mut link =
            WebSocketTestClient::login(&relay, &self.team.id, &self.absent.identity).await;
        let count = acked.len();
        let mut seen = BTreeSet::new();
        while !acked.is_empty() {
            if let RelayFrame::Deliver(deliver) = link.next().await {
                let head = deliver.head().unwrap();
                assert!(seen.insert(head.id), "delivered twice");
                acked.remove(&head.id);
                link.send(&ClientFrame::RecvAck(RecvAck { id: head.id, from: head.from })).await;
            }
        }
        count
    }
}

/// Sends envelopes one at a time, and resends refused ones as clients do.
async fn write(
    mut client: WebSocketTestClient,
    mail: Vec<(Ulid, Value)>,
    stop: Arc<AtomicBool>,
) -> DiskTestSendResult {
    let mut sent = DiskTestSendResult::default();
    for (id, envelope) in mail {
        loop {
            if stop.load(Ordering::Relaxed) {
                return sent;
            }
            client.send(&ClientFrame::Send(envelope.clone())).await;
            // Stay within the rate limit of 600 frames a minute.
            tokio::time::sleep(Duration::from_millis(15)).await;
            let refused = loop {
                match client.next().await {
                    RelayFrame::Ack(acked) if acked == id => break None,
                    RelayFrame::Nack(nack) => break Some(nack.code),
                    RelayFrame::Peer(_) | RelayFrame::Roster(_) => {}
                    other => panic!("{other:?}"),
                }
            };
            match refused {
                None => {
                    sent.acked.insert(id);
                    break;
                }
                Some(Code::Internal | Code::RateLimited) => sent.refused += 1,
                Some(other) => panic!("{other:?}"),
            }
        }
    }
    sent
}

fn names(events: &[Value]) -> Vec<&str> {
    events.iter().filter_map(|event| event["event"].as_str()).collect()
}

fn skip(why: &str) {
    let _ = writeln!(std::io::stderr(), "skipped: {why}");
}

/// Writes until nothing fits any more.
fn fill(path: &Path) {
    let mut file = File::create(path).unwrap();
    for size in [65_536, 4_096, 512, 1] {
        while file.write_all(&vec![b'x'; size]).is_ok() {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_refuses_writes_is_reported_and_recovers_once_freed() {
    let Some(relay) = DiskTestRelay::on_a_small_disk("true") else {
        return skip("this user may not mount a file system");
    };
    let load = DiskTestLoad::begin(&relay).await;
    relay.wait_for_readiness(200, "true").await;
    let filler = relay.inside.join("filler");
    fill(&filler);
    relay.wait_for_readiness(503, "store_failing").await;
    let page = relay.page().await;
    assert_eq!((page.get("relay_store_failing"), page.get("relay_ready")), (1.0, 0.0));
    assert!(page.get("relay_store_errors_total") >= 1.0);
    assert_eq!(get(relay.address, "/healthz").await.0, 200, "it is alive");
    fs::remove_file(&filler).unwrap();
    let freed = Instant::now();
    relay.wait_for_readiness(200, "true").await;
    assert!(freed.elapsed() < Duration::from_secs(60));
    let events = relay.events_until_recovery();
    let failing = events.iter().find(|event| event["event"] == "store.failing").unwrap();
    assert_eq!(failing["error"], "full", "{failing}");
    assert!(load.end(relay).await > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_started_on_a_full_disk_serves_queued_mail_and_recovers() {
    let (relay, team, mut admin, bob, link) = TestRelay::with_two_members().await;
    let (id, envelope) = team.mail(&team.admin, &bob, "from better days");
    admin.send(&ClientFrame::Send(envelope)).await;
    assert!(matches!(admin.next().await, RelayFrame::Ack(_)));
    drop((admin, link));
    let (folder, _) = relay.ask_to_stop().ended().await;
    let seed = folder.path().join("relay.db");
    let first = format!(
        "cp {} relay.db && {{ cat /dev/zero > filler 2>/dev/null || true; }}",
        seed.display()
    );
    let Some(relay) = DiskTestRelay::on_a_small_disk(&first) else {
        return skip("this user may not mount a file system");
    };
    relay.wait_for_readiness(503, "store_failing").await;
    let mut link = WebSocketTestClient::login(&relay, &team.id, &bob.identity).await;
    let RelayFrame::Deliver(deliver) = link.next().await else { panic!("what waits is delivered") };
    assert_eq!(deliver.head().unwrap().id, id);
    fs::remove_file(relay.inside.join("filler")).unwrap();
    relay.wait_for_readiness(200, "true").await;
    // A backup process can read the database again.
    assert!(relay.db("-shm").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_without_room_for_the_largest_envelope_is_not_ready() {
    let (folder, _) = TestRelay::with(|_| ()).await.ask_to_stop().ended().await;
    let seed = folder.path().join("relay.db");
    for free_kib in [12, 32, 48, 100, 600] {
        let first = format!(
            "cp {} relay.db && ! cat /dev/zero > filler 2>/dev/null && truncate -s -{free_kib}K filler",
            seed.display()
        );
        let Some(relay) = DiskTestRelay::on_a_small_disk(&first) else {
            return skip("this user may not mount a file system");
        };
        let mut events =
            std::iter::from_fn(|| relay.lines.recv_timeout(Duration::from_secs(30)).ok());
        assert!(events.any(|line| line["event"] == "store.failing"), "{free_kib} KiB");
        relay.wait_for_readiness(503, "store_failing").await;
    }
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_database_is_noticed_and_written_again_with_everything_in_it() {
    let relay = DiskTestRelay::on_this_disk();
    let load = DiskTestLoad::begin(&relay).await;
    relay.wait_for_readiness(200, "true").await;
    for suffix in ["", "-wal", "-shm"] {
        fs::remove_file(relay.db(suffix)).unwrap();
    }
    relay.wait_for_readiness(503, "store_failing").await;
    relay.wait_for_readiness(200, "true").await;
    let events = relay.events_until_recovery();
    let failing = events.iter().find(|event| event["event"] == "store.failing").unwrap();
    assert_eq!(failing["error"], "gone", "{failing}");
    let order = names(&events);
    let at = |name| order.iter().position(|event| *event == name).unwrap();
    assert!(at("store.failing") < at("store.put_back"), "{order:?}");
    assert!(load.end(relay).await > 0);
}

/// A file system with open writers cannot be remounted, so the test makes the files unwritable
/// instead. Every write then fails in the same way.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_becomes_read_only_is_a_state_too() {
    let relay = DiskTestRelay::on_this_disk();
    let load = DiskTestLoad::begin(&relay).await;
    relay.wait_for_readiness(200, "true").await;
    let files = [relay.db(""), relay.db("-wal")];
    let set = |flag| {
        let done = Command::new("chattr").arg(flag).args(&files).stderr(Stdio::null()).status();
        done.is_ok_and(|status| status.success())
    };
    if !set("+i") {
        return skip("this user, or this file system, cannot make files immutable");
    }
    relay.wait_for_readiness(503, "store_failing").await;
    assert!(set("-i"));
    relay.wait_for_readiness(200, "true").await;
    let events = relay.events_until_recovery();
    assert!(names(&events).contains(&"store.failing"), "{events:?}");
    assert!(load.end(relay).await > 0);
}
