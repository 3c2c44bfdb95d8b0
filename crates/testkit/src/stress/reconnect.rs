//! Thundering herd test: after a relay restart, all clients reconnect at once from one address,
//! each with mail queued.
//! Spec: §7 "Limits" (the pre-auth defaults), "Delivery", §2

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, fs};

use futures_util::SinkExt as _;
use messaging_core::backoff::Backoff;
use messaging_core::ids::{Hash, MachineId, Ulid};
use messaging_core::roster::Roster;
use messaging_core::testing::SeededRandom;
use messaging_relay::{GenesisPolicy, RelayServerConfig};
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_wire::{RelayFrame, text};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::Message;

use super::{runtime, seconds};
use crate::programs::RelayProcess;
use crate::rng::SimRng;
use crate::team_device::{
    LoadgenError, RelayWebSocket, SimTeamDevice, build_team_mail, create_team, login, next_frame,
};

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct ReconnectStressPlan {
    /// The executable that can run as any of the programs.
    pub executable: PathBuf,
    /// An empty folder.
    pub folder: PathBuf,
    /// The number of clients, all on one IP address.
    pub clients: usize,
    /// The number of envelopes queued for each client.
    pub mail: usize,
    /// The seed for keys and random choices.
    pub seed: u64,
}

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub struct ReconnectStressReport {
    /// The number of clients.
    pub clients: usize,
    /// The time until the relay had welcomed the last client.
    pub connected_in: Duration,
    /// The time from when a quarter of the clients were welcomed until the last one was. It is zero
    /// if clients reconnect in lockstep.
    pub spread: Duration,
    /// The number of connection attempts, including refused ones.
    pub dials: usize,
    /// The time until the last envelope was received.
    pub taken_in: Duration,
    /// The relay's peak memory, or 0 if the OS does not report it.
    pub peak_bytes: u64,
    /// The invariant violations found.
    pub violations: Vec<String>,
}

impl fmt::Display for ReconnectStressReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} clients connected in {} with {} dials, half of them spread over {}; all mail taken in {}; the relay held {} MiB \
             at most; {} violations",
            self.clients,
            seconds(self.connected_in),
            self.dials,
            seconds(self.spread),
            seconds(self.taken_in),
            self.peak_bytes >> 20,
            self.violations.len()
        )
    }
}

/// The number of devices that send the mail.
const WRITERS: usize = 4;
/// The deadline for all clients to connect.
const ALL: Duration = Duration::from_secs(60);
/// The relay's memory limit. It covers caches, buffers and connections, and is far below the size
/// of the queued mail.
const MEMORY: u64 = 512 << 20;
/// A client's initial and maximum reconnect backoff.
const REDIAL: Backoff = Backoff::new(500, 30_000);

/// Runs a plan.
///
/// Errors: the relay fails to start or refuses the mail. Invariant violations go in the report
/// instead.
pub fn run(plan: &ReconnectStressPlan) -> Result<ReconnectStressReport, LoadgenError> {
    let runtime = runtime()?;
    let db = plan.folder.join("relay.db");
    let mut rng = SeededRandom::new(plan.seed);
    let machines: Vec<SimTeamDevice> = (0..WRITERS + plan.clients)
        .map(|n| SimTeamDevice::new(n, &mut rng))
        .collect::<Result<_, _>>()?;
    let (team, sent) = runtime.block_on(fill(&db, &machines, plan.mail, &mut rng))?;
    let sent = Arc::new(sent);

    let mut relay = RelayProcess::start(&plan.executable, &db, &[])?;
    let dials = Arc::new(AtomicUsize::new(0));
    let start = Instant::now();
    let herd: Vec<_> = machines
        .into_iter()
        .skip(WRITERS)
        .zip(0..)
        .map(|(machine, n)| {
            let rng = SimRng::stream(plan.seed, 100 + n);
            let client = reconnect(relay.url(), team, machine, rng, Arc::clone(&dials));
            let sent = Arc::clone(&sent);
            runtime.spawn(async move {
                let (machine, socket) = client.await;
                let welcomed = start.elapsed();
                let expected = sent.get(&machine.member.machine).cloned().unwrap_or_default();
                let fault = receive_all(socket, expected).await;
                (welcomed, start.elapsed(), fault.err().map(|problem| problem.to_string()))
            })
        })
        .collect();
    let mut report =
        ReconnectStressReport { clients: plan.clients, ..ReconnectStressReport::default() };
    let mut welcomes = Vec::new();
    for client in herd {
        let (welcomed, taken, fault) = runtime.block_on(client)?;
        welcomes.push(welcomed);
        report.taken_in = report.taken_in.max(taken);
        report.violations.extend(fault);
    }
    welcomes.sort_unstable();
    let at = |share: usize| welcomes.get(welcomes.len() * share / 4).copied().unwrap_or_default();
    report.connected_in = welcomes.last().copied().unwrap_or_default();
    report.spread = at(3).saturating_sub(at(1));
    report.dials = dials.load(Ordering::Relaxed);
    report.peak_bytes = peak_bytes(relay.process()?.pid());
    relay.stop()?;
    if report.connected_in > ALL {
        report.violations.push("not everybody was connected in time".to_owned());
    }
    if report.peak_bytes > MEMORY {
        report.violations.push("the relay held too much memory".to_owned());
    }
    Ok(report)
}

/// The envelopes queued for each device, by sender and in order.
type ExpectedDeliveries = BTreeMap<MachineId, BTreeMap<MachineId, VecDeque<Ulid>>>;

/// Fills a store through an in-process relay with raised rate limits. Normally a device may send
/// 600 frames per minute.
async fn fill(
    db: &std::path::Path,
    machines: &[SimTeamDevice],
    mail: usize,
    rng: &mut SeededRandom,
) -> Result<(Hash, ExpectedDeliveries), LoadgenError> {
    let mut config = RelayServerConfig::loopback(db.to_owned());
    config.genesis = GenesisPolicy::Any;
    config.limits.frames_per_minute = 1 << 40;
    config.limits.bytes_per_minute = 1 << 50;
    let relay =
        messaging_relay::RelayServer::start(config, JsonLogger::stderr(LogSeverity::Warn)).await?;
    let url = format!("{}/v1/connect", relay.relay_id());
    let (stop, stopped) = oneshot::channel::<()>();
    let served = tokio::spawn(relay.serve(async move {
        let _ = stopped.await;
    }));
    let roster = create_team(&url, machines).await?;
    let team = *roster.team_id().ok_or("no team")?;
    let (writers, readers) = machines.split_at(WRITERS);
    let mut waiting = ExpectedDeliveries::new();
    for writer in writers {
        let mut socket = login(&url, &team, writer).await?;
        for _ in 0..mail / WRITERS {
            // Send one envelope to each reader per pass, so that each reader's mail is scattered
            // across the store.
            write_to_all(&mut socket, &roster, writer, readers, &mut waiting, rng).await?;
        }
    }
    let _ = stop.send(());
    served.await??;
    Ok((team, waiting))
}

async fn write_to_all(
    socket: &mut RelayWebSocket,
    roster: &Roster,
    writer: &SimTeamDevice,
    readers: &[SimTeamDevice],
    waiting: &mut ExpectedDeliveries,
    rng: &mut SeededRandom,
) -> Result<(), LoadgenError> {
    for some in readers.chunks(64) {
        for reader in some {
            let (id, frame) = build_team_mail(
                roster,
                writer,
                (&reader.member, "reader"),
                "while you were away",
                rng,
            )?;
            socket.feed(Message::text(frame)).await?;
            let from = waiting.entry(reader.member.machine).or_default();
            from.entry(writer.member.machine).or_default().push_back(id);
        }
        socket.flush().await?;
        let mut acked = 0;
        while acked < some.len() {
            match next_frame(socket).await? {
                RelayFrame::Ack(_) => acked += 1,
                RelayFrame::Peer(_) => {}
                other => return Err(format!("mail was answered with {}", other.t()).into()),
            }
        }
    }
    Ok(())
}

/// Reconnects until welcomed, with the protocol's exponential backoff and full jitter.
async fn reconnect(
    url: String,
    team: Hash,
    machine: SimTeamDevice,
    mut rng: SimRng,
    dials: Arc<AtomicUsize>,
) -> (SimTeamDevice, RelayWebSocket) {
    let mut most = REDIAL.first_ms();
    loop {
        sleep(Duration::from_millis(rng.below(most))).await;
        most = REDIAL.after(most);
        dials.fetch_add(1, Ordering::Relaxed);
        if let Ok(socket) = login(&url, &team, &machine).await {
            return (machine, socket);
        }
    }
}

/// Receives all queued mail, and checks that each sender's envelopes arrive in order, ignoring
/// redeliveries.
async fn receive_all(
    mut socket: RelayWebSocket,
    mut expected: BTreeMap<MachineId, VecDeque<Ulid>>,
) -> Result<(), LoadgenError> {
    while expected.values().any(|from| !from.is_empty()) {
        let frame =
            timeout(ALL, next_frame(&mut socket)).await.map_err(|_| "mail that never came")??;
        let RelayFrame::Deliver(deliver) = frame else { continue };
        let head = deliver.head().map_err(|_| "a delivery without its head")?;
        let from =
            head.from.and_then(|from| expected.get_mut(&from)).ok_or("mail of a stranger")?;
        if from.front() == Some(&head.id) {
            from.pop_front();
        } else if from.contains(&head.id) {
            return Err("mail of one sender out of its order".into());
        }
        socket.send(Message::text(text::recv_ack(&head.id, head.from.as_ref()))).await?;
    }
    Ok(())
}

fn peak_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = peak.and_then(|peak| peak.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kib.unwrap_or(0) << 10
}
