//! Starts a server: its folder, lock and socket. Also finds the servers that run.

use std::fs::{self, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use messaging_client::Place;
use messaging_core::code::Code;
use messaging_ipc::params::session::Register;
use messaging_runtime::clock::wall;
use messaging_runtime::family::{Family, Process};
use messaging_runtime::lock::Locked;
use messaging_runtime::log::{Level, Logger};
use messaging_runtime::stop::StopSignal;
use messaging_runtime::{access, fatal, files, local};
use serde_json::{Value, json};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Duration, sleep};

use crate::broker::Broker;
use crate::methods::{NOT_SERVED, SERVED};
use crate::params::Members as _;
use crate::protocol::{CAPABILITIES, Protocol, hash};
use crate::store::Db;
use crate::{connection, link};

/// What differs from the specification.
const DIFFERENCES: &[&str] = &[
    "No hub method is served. Other devices and people are reached through the messaging relay, end-to-end encrypted; seq is 0 for them and for native agents.",
    "Scopes are presets only: tree is the narrower parent, and in, out, allow, group rules and pins are refused. The policy file is not read.",
    "The daemon's guards and credential patterns replace SCP's: 30 messages for a pair in ten minutes between people, and the causal budget.",
    "Private data and attachments never leave the machine, and a message expires after 7 days at most.",
    "An absent endpoint's inbox is kept for a day. Endpoints are nested at most 4 deep.",
    "require_reply of a person who is not trusted holds no stop. prompted is a person's act, except from an endpoint with a parent.",
    "A claim that joins its session keeps that endpoint's handle and scope. A grant always places a new or offline endpoint, and a spawn only directly below its issuer.",
    "A worker's endpoint ends with spawn_exit. A worker is live until then, whatever its status, and its messages are also injected.",
    "Only the person and ancestors can peek, and peeks have no rate limit.",
    "Holds are requests that wait for this device's person. hold_show gives the first 280 characters, and hold_refuse sends no reason.",
    "log has the events of this server. watch tells of its endpoints, not of native agents.",
    "limits names only the limits in force here. spawn_exit reads only grant, code, output and stderr, and spawn_steers gives no transcript.",
    "title_infer, subagent_title and wake change nothing.",
];

/// How a server runs.
pub struct Options {
    /// The daemon's home.
    pub home: PathBuf,
    /// Where the daemon's sockets are.
    pub place: Place,
    /// What it speaks.
    pub protocol: Protocol,
    /// The folder of its socket; `None` for the protocol's own.
    pub folder: Option<PathBuf>,
    /// Whether it starts although SCP's policy file exists.
    pub ignores_policy: bool,
    /// Returns the registration of the person's mailbox.
    pub mailbox: Box<dyn Fn() -> Option<Register>>,
    /// Where log lines go.
    pub log: Logger,
}

/// Why a server did not start: a code, the cause, and the next step.
#[derive(Debug)]
pub struct Failure(pub Code, pub String, pub &'static str);

fn unusable(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |why| {
        Failure(
            Code::InvalidState,
            format!("cannot use {}: {why}", path.display()),
            "correct that, or give another folder with --dir.",
        )
    }
}

/// Serves until SIGTERM or SIGINT.
pub fn main(options: Options) -> Result<(), Failure> {
    if local::KIND != access::Kind::Socket {
        let cause = "SCP defines only a Unix socket, so it cannot be served on Windows".to_owned();
        return Err(Failure(Code::InvalidState, cause, "run the client and messaging in WSL."));
    }
    fatal::exit_on_panic(options.log.clone(), "scp.fatal");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(unusable(&options.home))?;
    LocalSet::new().block_on(&runtime, serve(options))
}

async fn serve(options: Options) -> Result<(), Failure> {
    let protocol = options.protocol;
    if let Some(policy) = protocol
        .policy_file()
        .filter(|file| !options.ignores_policy && file.symlink_metadata().is_ok())
    {
        return Err(Failure(
            Code::InvalidState,
            format!("{} exists, and this server cannot enforce it", policy.display()),
            "remove it, or accept that with --ignore-policy.",
        ));
    }
    let folder = options
        .folder
        .clone()
        .or_else(|| protocol.folder())
        .and_then(|folder| std::path::absolute(folder).ok());
    let folder = folder.ok_or_else(|| {
        Failure(Code::InvalidRequest, "HOME is not set".to_owned(), "give a folder with --dir.")
    })?;
    let (own, mut socket) = (options.home.join("scp"), folder.join("relay.sock"));
    private_folder(&folder).and(private_folder(&own))?;
    let mut locks =
        (lock(&folder.join("broker.lock"))?, lock(&own.join(format!("{}.lock", protocol.slug())))?);
    if socket.as_os_str().len() > 100 {
        let short = PathBuf::from(format!(
            "/tmp/{}-{}-{:.12}",
            protocol.slug(),
            access::user_id(),
            hash(&folder.to_string_lossy())
        ));
        private_folder(&short)?;
        socket = short.join("relay.sock");
    }
    let mut stop =
        files::survive_size_limit().and_then(|()| StopSignal::listen()).map_err(unusable(&own))?;
    let about = json!({"name": "messaging", "conformance": "subset", "socket": socket.to_string_lossy(), "dir": folder.to_string_lossy(), "pid": std::process::id()});
    let (record, store) = (
        own.join(format!("{}.json", protocol.slug())),
        own.join(format!("{}.db", protocol.slug())),
    );
    let broken = |why: String| {
        Failure(
            Code::Internal,
            format!("{}: {why}", store.display()),
            "free some disk space, or move the file aside; clients then claim again.",
        )
    };
    let db = Db::open(&store).map_err(|why| broken(why.to_string()))?;
    let broker = Rc::new(Broker::load(options, about, db).map_err(|why| broken(why.message))?);
    let (tried, first_attempt) = tokio::sync::oneshot::channel();
    let accept = async {
        let _ = first_attempt.await;
        let _ = fs::remove_file(&socket);
        let listener = local::Listener::bind(&socket, 0o600, None).map_err(unusable(&socket))?;
        let running = json!({"socket": broker.about["socket"], "process": Family::mine().map(|family| family.me)});
        fs::write(&record, running.to_string()).map_err(unusable(&record))?;
        broker.options.log.write(
            Level::Info,
            "scp.listening",
            &[("socket", broker.about["socket"].clone()), ("protocol", protocol.name().into())],
        );
        loop {
            match listener.accept().await {
                Ok(stream) => drop(spawn_local(connection::serve(Rc::clone(&broker), stream))),
                Err(_) => sleep(Duration::from_millis(100)).await,
            }
        }
    };
    let served = tokio::select! {
        never = link::follow(&broker, tried) => match never {},
        never = link::tend(&broker) => match never {},
        failed = accept => failed,
        () = stop.requested() => Ok(()),
    };
    let _ = (fs::remove_file(&record), locks.0.file().set_len(0));
    served
}

/// Creates a folder that only this user can enter, and refuses a link or somebody else's folder.
fn private_folder(path: &Path) -> Result<(), Failure> {
    let create = || {
        files::create_private_folders(path)?;
        let found = access::of_path(path)?;
        if !found.is_directory() || !found.is_mine() {
            return Err(io::Error::other("it is a link, or belongs to another user"));
        }
        access::set_mode_and_group(path, 0o700, None)
    };
    create().map_err(unusable(path))
}

/// Takes a lock, and writes `<pid>:<seconds>` into it. Another broker may rely on that line alone.
fn lock(path: &Path) -> Result<Locked, Failure> {
    let held = || {
        Failure(
            Code::InvalidState,
            format!("another SCP server holds {}", path.display()),
            "stop it, or see `messaging scp status`.",
        )
    };
    let mut lock = Locked::open(path).map_err(|why| {
        if let TryLockError::Error(why) = why { unusable(path)(why) } else { held() }
    })?;
    let (file, mut line) = (lock.file(), String::new());
    let _ = fs::File::open(path).and_then(|file| file.take(64).read_to_string(&mut line));
    let holder = line
        .split(':')
        .next()
        .and_then(|pid| pid.parse().ok())
        .filter(|pid| *pid != std::process::id())
        .and_then(Family::of);
    if holder.is_some_and(|holder| holder.me.lives()) {
        return Err(held());
    }
    file.set_len(0)
        .and_then(|()| file.rewind())
        .and_then(|()| write!(file, "{}:{}", std::process::id(), wall().seconds()))
        .map_err(unusable(path))?;
    Ok(lock)
}

/// Describes the servers that run for a home.
#[must_use]
pub fn servers(home: &Path) -> Vec<Value> {
    let running = |protocol: Protocol| {
        let record: Value = serde_json::from_slice(
            &fs::read(home.join(format!("scp/{}.json", protocol.slug()))).ok()?,
        )
        .ok()?;
        let process = record.need::<Process>("process").ok().filter(Process::lives)?;
        Some(json!({
            "protocol": protocol.name(), "socket": record["socket"], "pid": process.pid, "conformance": "subset", "capabilities": CAPABILITIES,
            "served": SERVED, "notServed": NOT_SERVED, "differences": DIFFERENCES,
        }))
    };
    Protocol::ALL.into_iter().filter_map(running).collect()
}
