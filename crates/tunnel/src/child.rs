//! The member's child process. It keeps one iroh connection, and opens a stream for each connection from its daemon.
//! Spec: §7 "Routes"
//!
//! Its first line of input has the settings, and the end of its input stops it. It prints its port, and then each change of path.
//! If it cannot start, it prints the cause to its standard error.

use std::io::{self, Read as _, Write as _};
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use iroh::endpoint::{Connection, RecvStream, SendStream};
use iroh::{Endpoint, EndpointAddr, EndpointId, TransportAddr, Watcher as _};
use messaging_core::route::RoutePath;
use messaging_egress::SocketLimiter;
use messaging_runtime::hosting::RendezvousFailure;
use messaging_runtime::network::NetworkVariables;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use crate::endpoint::{self, ALPN};
use crate::servers::RendezvousServers;
use crate::strays::{CHECK_INTERVAL, StrayPacketCounter};
use crate::stream::{self, ACCEPTED, TunnelError, TunnelTarget};

/// The argument that makes `messaging` run [`run_child`].
pub const CHILD_ARGUMENT: &str = "--tunnel";

/// How long the host has to accept a stream.
pub(crate) const OPEN_TIME: Duration = Duration::from_secs(12);
/// How long the child stays without a stream or a request for one, as after a failed join.
const UNUSED_TIME: Duration = Duration::from_secs(60);
/// How long a local caller has to give the password, and how many may be doing so.
const PASSWORD_TIME: Duration = Duration::from_secs(5);
const UNCHECKED_SOCKETS: usize = 64;
pub(crate) const CLOSE_TIME: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
pub(crate) struct ChildSettings {
    pub(crate) target: TunnelTarget,
    pub(crate) network: NetworkVariables,
    /// Keeps the computer's other programs from using the listener.
    pub(crate) password: [u8; 32],
}

/// Runs the child until its input ends, or nothing has used it for a minute.
#[must_use]
pub fn run_child() -> ExitCode {
    match read_settings_and_serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The daemon logs this line.
            let _ = writeln!(std::io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// Why the child could not serve. The settings hold secrets, so no variant quotes them.
#[derive(Debug, thiserror::Error)]
enum ServeError {
    #[error("cannot read the settings: {0}")]
    Input(io::Error),
    #[error("the settings are from another version")]
    Settings,
    #[error("cannot start a runtime: {0}")]
    Runtime(io::Error),
    #[error("the proxy is invalid")]
    Proxy,
    #[error("cannot open a UDP socket: {0}")]
    Bind(iroh::endpoint::BindError),
    #[error("the route has no valid endpoint")]
    Route,
    #[error("cannot listen on loopback: {0}")]
    Listen(io::Error),
}

fn read_settings_and_serve() -> Result<(), ServeError> {
    let mut line = String::new();
    std::io::stdin().read_line(&mut line).map_err(ServeError::Input)?;
    let settings = serde_json::from_str(&line).or(Err(ServeError::Settings))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(ServeError::Runtime)?;

    let outcome = runtime.block_on(serve(settings));
    runtime.shutdown_background();
    outcome
}

async fn serve(settings: ChildSettings) -> Result<(), ServeError> {
    let route = &settings.target.route;
    let servers = RendezvousServers::new(
        &route.rendezvous,
        settings.target.token.clone(),
        settings.network.clone(),
    );
    let builder = endpoint::builder(&servers).ok_or(ServeError::Proxy)?;
    let endpoint = builder.bind().await.map_err(ServeError::Bind)?;
    // The host is at one of the servers, so naming them all takes the place of a lookup.
    let host = EndpointAddr::from_parts(
        EndpointId::from_bytes(&route.endpoint).or(Err(ServeError::Route))?,
        servers.urls.iter().cloned().map(TransportAddr::Relay),
    );
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(ServeError::Listen)?;
    print_line(&listener.local_addr().map_err(ServeError::Listen)?.port());

    let dialler = Arc::new(Dialler {
        settings,
        endpoint,
        host,
        connection: Mutex::default(),
        strays: Mutex::default(),
        users: watch::Sender::default(),
        failure: watch::Sender::default(),
    });
    let check_password = |mut socket, _, permit| {
        let dialler = Arc::clone(&dialler);
        async move {
            let _permit = permit;
            if timeout(PASSWORD_TIME, stream::begins_with(&mut socket, &dialler.settings.password))
                .await
                == Ok(true)
            {
                tokio::spawn(dialler.forward(socket));
            }
        }
    };

    let report_failure = |failure| _ = dialler.failure.send_replace(failure);
    let sockets = SocketLimiter::new(UNCHECKED_SOCKETS);
    tokio::select! {
        never = sockets.accept(&listener, drop, check_password) => match never {},
        never = servers.keep_connected(&dialler.endpoint, report_failure) => match never {},
        () = dialler.wait_until_unused() => {}
        () = dialler.wait_for_stray_limit() => {}
        _ = tokio::task::spawn_blocking(|| std::io::stdin().read(&mut [0])) => {}
    }
    drop(listener);
    let _ = timeout(CLOSE_TIME, dialler.endpoint.close()).await;
    Ok(())
}

struct Dialler {
    settings: ChildSettings,
    endpoint: Endpoint,
    host: EndpointAddr,
    connection: Mutex<Option<Connection>>,
    strays: Mutex<StrayPacketCounter>,
    /// How many of the daemon's connections are open.
    users: watch::Sender<usize>,
    /// Why no rendezvous server works.
    failure: watch::Sender<Option<RendezvousFailure>>,
}

impl Dialler {
    async fn forward(self: Arc<Self>, mut socket: TcpStream) {
        self.users.send_modify(|users| *users += 1);
        match timeout(OPEN_TIME, self.open_stream()).await.unwrap_or(Err(TunnelError::HostSilent)) {
            Ok(opened) => {
                if socket.write_u8(ACCEPTED).await.is_ok() {
                    stream::copy(socket, opened).await;
                }
            }
            Err(error) => _ = socket.write_u8(self.explain(error).to_byte()).await,
        }
        self.users.send_modify(|users| *users -= 1);
    }

    /// Opens a stream on the present connection, or else on a new one.
    async fn open_stream(&self) -> Result<(SendStream, RecvStream), TunnelError> {
        let pin = &self.settings.target.pin;
        let present = self.connection.lock().await.clone();
        if let Some(connection) = present
            && let Ok(opened) = stream::open(&connection, pin).await
        {
            return Ok(opened);
        }

        let mut shared = self.connection.lock().await;
        if let Some(connection) =
            shared.as_ref().filter(|connection| connection.close_reason().is_none())
        {
            return stream::open(connection, pin).await;
        }
        let connection = self
            .endpoint
            .connect(self.host.clone(), ALPN)
            .await
            .or(Err(TunnelError::HostSilent))?;
        let opened = stream::open(&connection, pin).await?;
        tokio::spawn(report_paths(connection.clone()));
        self.strays.lock().await.admit(&connection);
        *shared = Some(connection);
        Ok(opened)
    }

    /// Blames the host only while a rendezvous server is connected.
    fn explain(&self, error: TunnelError) -> TunnelError {
        let has_server =
            endpoint::connected_server(&self.endpoint.home_relay_status().get()).is_some();
        if error == TunnelError::HostSilent && !has_server {
            TunnelError::Rendezvous(self.failure.borrow().unwrap_or(RendezvousFailure::Silent))
        } else {
            error
        }
    }

    async fn wait_for_stray_limit(&self) {
        while !self.strays.lock().await.is_over_limit(&self.endpoint) {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    async fn wait_until_unused(&self) {
        let mut users = self.users.subscribe();
        while timeout(UNUSED_TIME, users.changed()).await.is_ok() {
            let _ = users.wait_for(|users| *users == 0).await;
        }
    }
}

async fn report_paths(connection: Connection) {
    let mut changes = connection.paths_stream();
    while let Some(paths) = changes.next().await {
        if let Some(path) = paths.iter().find(|path| path.is_selected()) {
            print_line(&match path.remote_addr() {
                TransportAddr::Relay(url) => {
                    RoutePath::Through { server: endpoint::server_name(url) }
                }
                _ => RoutePath::Direct,
            });
        }
    }
}

fn print_line(value: &impl Serialize) {
    // If the daemon is gone, the input has ended too.
    let _ = writeln!(std::io::stdout(), "{}", serde_json::json!(value));
}
