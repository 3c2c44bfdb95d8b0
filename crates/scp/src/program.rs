//! Starts a server: its folder, lock and socket.

use std::fs::{self, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use messaging_client::Place;
use messaging_core::code::Code;
use messaging_ipc::methods::session::Register;
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_runtime::stop::StopSignal;
use messaging_runtime::{access, fatal, files, local};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Duration, sleep};

use crate::broker::{ScpBroker, ScpBrokerInfo};
use crate::lock::ScpServerLocks;
use crate::policy::ScpPolicyFile;
use crate::protocol::{ScpProtocolRevision, hash};
use crate::status::{CONFORMANCE, ScpRunningServerFile};
use crate::store::ScpDatabase;
use crate::{connection, link, policy};

/// How a server runs.
pub struct ScpServerOptions {
    /// The daemon's home.
    pub home: PathBuf,
    /// Where the daemon's sockets are.
    pub place: Place,
    /// The protocol revision that the server speaks.
    pub protocol: ScpProtocolRevision,
    /// The folder of its socket; `None` for the protocol's own.
    pub folder: Option<PathBuf>,
    /// Whether it does not read SCP's policy file.
    pub ignores_policy: bool,
    /// How long it runs without a connection or a present endpoint. `None` for no limit.
    pub idle_exit: Option<Duration>,
    /// Returns the registration of the person's mailbox.
    pub mailbox: Box<dyn Fn() -> Option<Register>>,
    /// Where log lines go.
    pub log: JsonLogger,
}

/// Why a server did not start: a code, the cause, and the next step.
#[derive(Debug)]
pub struct ScpStartError(pub Code, pub String, pub &'static str);

fn unusable_path_error(path: &Path) -> impl Fn(io::Error) -> ScpStartError {
    move |why| {
        ScpStartError(
            Code::InvalidState,
            format!("cannot use {}: {why}", path.display()),
            "correct that, or give another folder with --dir.",
        )
    }
}

/// Serves until SIGTERM or SIGINT, or until it has been idle for `idle_exit`.
pub fn main(options: ScpServerOptions) -> Result<(), ScpStartError> {
    if local::KIND != access::FileEntryKind::Socket {
        let cause = "SCP defines only a Unix socket, so it cannot be served on Windows".to_owned();
        return Err(ScpStartError(
            Code::InvalidState,
            cause,
            "run the client and messaging in WSL.",
        ));
    }
    fatal::exit_on_panic(options.log.clone(), "scp.fatal");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(unusable_path_error(&options.home))?;
    LocalSet::new().block_on(&runtime, serve(options))
}

async fn serve(options: ScpServerOptions) -> Result<(), ScpStartError> {
    ScpPolicyFile::load(policy::watched_file(&options)).check().map_err(|error| {
        ScpStartError(
            Code::InvalidState,
            error.message,
            "correct it, or serve without it with --ignore-policy.",
        )
    })?;

    let protocol = options.protocol;
    let folder = options
        .folder
        .clone()
        .or_else(|| protocol.socket_folder())
        .and_then(|folder| std::path::absolute(folder).ok());
    let folder = folder.ok_or_else(|| {
        ScpStartError(
            Code::InvalidRequest,
            "HOME is not set".to_owned(),
            "give a folder with --dir.",
        )
    })?;
    let state_folder = options.home.join("scp");
    ensure_private_folder(&folder).and(ensure_private_folder(&state_folder))?;

    let _locks = ScpServerLocks::take(
        &folder.join("broker.lock"),
        &state_folder.join(format!("{}.lock", protocol.slug())),
    )
    .map_err(|why| match why {
        TryLockError::Error(why) => unusable_path_error(&folder)(why),
        TryLockError::WouldBlock => {
            let cause = format!(
                "another SCP server holds {}, or the database in messaging's folder",
                folder.join("broker.lock").display()
            );
            ScpStartError(Code::InvalidState, cause, "stop it, or see `messaging scp status`.")
        }
    })?;
    let socket = socket_path(protocol, &folder)?;
    let mut stop_signal = files::survive_size_limit()
        .and_then(|()| StopSignal::listen())
        .map_err(unusable_path_error(&state_folder))?;

    let broker_info = ScpBrokerInfo {
        name: "messaging",
        conformance: CONFORMANCE,
        socket: socket.display().to_string(),
        dir: folder.display().to_string(),
        pid: std::process::id(),
    };
    let server_file_path = ScpRunningServerFile::path(&options.home, protocol);

    let store = state_folder.join(format!("{}.db", protocol.slug()));
    let store_error = |why: String| {
        ScpStartError(
            Code::Internal,
            format!("{}: {why}", store.display()),
            "free some disk space, or move the file aside; clients then claim again.",
        )
    };
    let db = ScpDatabase::open(&store).map_err(|why| store_error(why.to_string()))?;
    let broker =
        Rc::new(ScpBroker::load(options, broker_info, db).map_err(|why| store_error(why.message))?);

    let (tried, first_attempt) = tokio::sync::oneshot::channel();
    let accept_loop = async {
        let _ = first_attempt.await;
        listen(&broker, &socket, &server_file_path).await
    };
    let serve_result = tokio::select! {
        never = link::follow_daemon(&broker, tried) => match never {},
        never = link::run_periodic_work(&broker) => match never {},
        failed = accept_loop => failed,
        () = stop_signal.requested() => Ok(()),
    };

    let _ = fs::remove_file(&server_file_path);
    serve_result
}

/// Returns the socket's path: in `folder`, or in a folder below `/tmp` if that would be too long.
fn socket_path(protocol: ScpProtocolRevision, folder: &Path) -> Result<PathBuf, ScpStartError> {
    let socket = folder.join("relay.sock");
    if socket.as_os_str().len() <= 100 {
        return Ok(socket);
    }
    let digest = hash(&folder.to_string_lossy());
    let short_folder =
        PathBuf::from(format!("/tmp/{}-{}-{digest:.12}", protocol.slug(), access::user_id()));
    ensure_private_folder(&short_folder).map(|()| short_folder.join("relay.sock"))
}

async fn listen(broker: &Rc<ScpBroker>, socket: &Path, record: &Path) -> Result<(), ScpStartError> {
    let _ = fs::remove_file(socket);
    let listener =
        local::LocalListener::bind(socket, 0o600, None).map_err(unusable_path_error(socket))?;
    let server_file = ScpRunningServerFile {
        socket: broker.about.socket.clone(),
        process: ProcessIdentity::own(),
        policy_file: policy::watched_file(&broker.options),
    };
    serde_json::to_vec(&server_file)
        .map_err(io::Error::other)
        .and_then(|json| fs::write(record, json))
        .map_err(unusable_path_error(record))?;
    let fields = [
        ("socket", server_file.socket.into()),
        ("protocol", broker.options.protocol.name().into()),
    ];
    broker.options.log.write(LogSeverity::Info, "scp.listening", &fields);

    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            // A client that is connecting wins over the exit.
            biased;
            accepted = listener.accept() => match accepted {
                Ok(stream) => drop(connections.spawn_local(connection::serve(Rc::clone(broker), stream))),
                Err(_) => sleep(Duration::from_millis(100)).await,
            },
            Some(_) = connections.join_next() => {}
            () = wait_until_idle(broker), if connections.is_empty() => return Ok(()),
        }
    }
}

/// Waits for `idle_exit`, and longer while an agent is present: its worker's task and its shell depend on this server.
async fn wait_until_idle(broker: &ScpBroker) {
    let Some(period) = broker.options.idle_exit else { return std::future::pending().await };
    loop {
        sleep(period).await;
        if broker.endpoints(|row| row.is_present && !row.is_human()).is_empty() {
            return;
        }
    }
}

/// Creates a folder that only this user can enter, and refuses a link or somebody else's folder.
fn ensure_private_folder(path: &Path) -> Result<(), ScpStartError> {
    let create = || {
        files::create_private_folders(path)?;
        let access_info = access::of_path(path)?;
        if !access_info.is_directory() || !access_info.is_mine() {
            return Err(io::Error::other("it is a link, or belongs to another user"));
        }
        access::set_mode_and_group(path, 0o700, None)
    };
    create().map_err(unusable_path_error(path))
}
