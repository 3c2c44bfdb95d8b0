//! The relay's lifecycle: binds the address, serves HTTP and upgrades, and shuts down gracefully.
//! Spec: §7 "HTTP", "Limits" (raw sockets)

use std::convert::Infallible;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use messaging_core::route::RelayRoute;
use messaging_egress::{ClientAddress, SocketLimiter};
use messaging_runtime::files;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

use crate::accept::{HttpAccessLevel, RelayHttpState};
use crate::config::{ListenAddress, RelayId, RelayServerConfig};
use crate::engine_thread::EngineThreadHandles;
use crate::files::{FileObjectStore, SEGMENT_TIME, TransferActiveFlag};
use crate::health::RelayReadiness;
use crate::inbox::EngineJobSender;
use crate::metrics::MetricsListener;
use crate::route::{self, ROUTED_PEER, RouteListener};
use crate::standby;
use crate::start::RelayStartError;
use crate::tls::{self, ReloadableCertificate};

/// A listening relay. Its address is bound, and its store is open unless another relay holds the
/// lease on PostgreSQL.
pub struct RelayServer {
    front: RelayFrontend,
    address: SocketAddr,
    metrics_address: Option<SocketAddr>,
    term: LeaseTerm,
    /// Set when the relay terminates TLS.
    pub(crate) certificate: Option<Arc<ReloadableCertificate>>,
}

/// The state that lasts as long as the process.
struct RelayFrontend {
    config: RelayServerConfig,
    relay_id: RelayId,
    log: JsonLogger,
    listener: TcpListener,
    metrics: Option<TcpListener>,
    /// With a route, `listener` is always on loopback.
    route: Option<RouteListener>,
    sockets: SocketLimiter,
}

/// A term: one period in which a relay either holds the store or waits for it on standby. A relay
/// on SQLite has only one term.
struct LeaseTerm {
    http_state: Arc<RelayHttpState>,
    /// Changes when a person is erased.
    erasures: watch::Receiver<u64>,
    /// Resolves when the engine thread has ended. `None` on standby.
    owner: Option<oneshot::Receiver<()>>,
}

/// The error for a relay that ended without being asked to, which is a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the thread that owns the relay's state ended")]
pub struct UnexpectedExitError;

/// Extra sockets beyond the connections, for health checks and requests that are not yet upgraded.
const OTHER_SOCKETS: usize = 256;
/// Extra file descriptors beyond the sockets.
const OTHER_FILES: u64 = 64;
/// How long shutdown waits for the owner's last commit and checkpoint, and then for the connections
/// to close. Together they stay below the 10 s allowed for a stop.
const LAST_COMMIT: Duration = Duration::from_secs(5);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(4);
/// The pause between tries to listen on an address that this computer lacks.
const LISTEN_RETRY: Duration = Duration::from_secs(10);
/// The listen backlog.
const BACKLOG: u32 = 1024;

impl RelayServer {
    /// Binds the address, opens the store, starts the engine thread, and listens. No client can
    /// connect before the store is loaded.
    ///
    /// Must be called inside a tokio runtime with time and IO enabled. Errors: see [`RelayStartError`];
    /// nothing keeps running.
    pub async fn start(
        mut config: RelayServerConfig,
        log: JsonLogger,
    ) -> Result<Self, RelayStartError> {
        let route = route::prepare(&mut config)?;
        if config.is_self_signed
            && let Some(files) = config.tls.as_ref()
        {
            let origin =
                config.origin(config.listen.port).map_err(|_| RelayStartError::NoRelayId)?;
            files.self_sign(&origin).map_err(RelayStartError::Tls)?;
        }
        let certificate = config.tls.as_ref().map(ReloadableCertificate::load).transpose();
        let certificate = certificate.map_err(RelayStartError::Tls)?.map(Arc::new);

        let (socket, address) = if has_optional_address(&config) {
            bind(&ListenAddress { host: "127.0.0.1".to_owned(), port: 0 }).await?
        } else {
            bind(&config.listen).await?
        };
        let port = if has_optional_address(&config) { config.listen.port } else { address.port() };
        let metrics_socket = match &config.metrics {
            Some(listen) => Some(bind(listen).await.map_err(RelayStartError::into_metrics_error)?),
            None => None,
        };
        let relay_id = config.origin(port).map_err(|_| RelayStartError::NoRelayId)?;

        FileObjectStore::open(&config.files.store).map_err(RelayStartError::Files)?;
        let started_engine = match standby::try_start_engine(&config, &relay_id, &log).await {
            Err(error) if config.postgres.is_some() && error.is_temporary() => None,
            started => Some(started?),
        };

        let route = match route.zip(config.own_pin()) {
            Some((route, pin)) => Some(
                RouteListener::start(&config, route, &pin, address, log.clone())
                    .await
                    .map_err(|error| RelayStartError::Endpoint(error.kind()))?,
            ),
            None => None,
        };

        let open_file_limit = files::allow(descriptors_needed(&config));
        let metrics_address = metrics_socket.as_ref().map(|(_, address)| *address);
        let frontend = RelayFrontend {
            listener: listen_on(socket)?,
            route,
            metrics: metrics_socket
                .map(|(socket, _)| listen_on(socket))
                .transpose()
                .map_err(RelayStartError::into_metrics_error)?,
            sockets: SocketLimiter::new(socket_limit(&config)),
            config,
            relay_id: relay_id.clone(),
            log: log.clone(),
        };

        let mut fields = vec![
            ("address", address.to_string().into()),
            ("relay", relay_id.as_str().into()),
            ("files", open_file_limit.into()),
            ("version", env!("CARGO_PKG_VERSION").into()),
        ];
        if let Some(address) = metrics_address {
            fields.push(("metrics", address.to_string().into()));
        }
        log.write(LogSeverity::Info, "relay.listening", &fields);
        if let Some(address) = metrics_address
            && !address.ip().to_canonical().is_loopback()
        {
            // Metrics have no authentication, so warn that other hosts can reach them.
            let fields = [("metrics", address.to_string().into())];
            log.write(LogSeverity::Warn, "relay.insecure", &fields);
        }

        Ok(Self {
            term: frontend.begin_term(started_engine),
            front: frontend,
            address,
            metrics_address,
            certificate,
        })
    }

    /// Returns the bound address, with the actual port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the bound metrics address, if any, with the actual port.
    #[must_use]
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.metrics_address
    }

    /// Returns the relay's public origin.
    #[must_use]
    pub fn relay_id(&self) -> &str {
        self.front.relay_id.as_str()
    }

    /// Returns the route that leads to the relay, if it has one.
    pub(crate) fn route(&self) -> Option<&RelayRoute> {
        self.front.route.as_ref().map(|listener| &listener.route)
    }

    /// Serves until `stop` resolves, then shuts down within 10 s: refuses new connections, commits
    /// the accepted frames, closes every connection with 1001, and closes the store.
    ///
    /// Errors: [`UnexpectedExitError`] when the relay ended before it was asked to.
    pub async fn serve(self, stop: impl Future<Output = ()>) -> Result<(), UnexpectedExitError> {
        let Self { front, mut term, certificate, .. } = self;
        let mut stop = pin!(stop);
        loop {
            let LeaseTerm { http_state, erasures, owner } = term;
            let metrics_server = async {
                match &front.metrics {
                    Some(listener) => {
                        let mut sources = http_state.metrics_sources();
                        sources.rendezvous =
                            front.route.as_ref().map(|route| route.host.state.clone());
                        MetricsListener::new(listener, sources).serve().await
                    }
                    None => std::future::pending().await,
                }
            };
            // Keep accepting during shutdown, so that health checks are still answered.
            let next = tokio::select! {
                never = front.accept_all(&http_state, certificate.as_ref()) => match never {},
                never = metrics_server => match never {},
                never = http_state.files.maintain(erasures) => match never {},
                next = front.next_term(&http_state, owner, stop.as_mut()) => next?,
            };
            let Some(next_term) = next else { break };
            term = next_term;
        }

        if let Some(route) = front.route {
            route.host.close().await;
        }
        Ok(())
    }
}

impl RelayFrontend {
    /// Accepts sockets on every listener, until the term ends.
    async fn accept_all(
        &self,
        http_state: &Arc<RelayHttpState>,
        certificate: Option<&Arc<ReloadableCertificate>>,
    ) -> Infallible {
        let direct = accept(&self.listener, None, http_state, &self.sockets, certificate);
        let Some(route) = &self.route else { return direct.await };

        let on_network = async {
            let listener = listen_when_possible(&self.config.listen, &self.log).await;
            accept(&listener, None, http_state, &self.sockets, certificate).await
        };
        // The route has sockets of its own, so that its callers cannot lock this computer's daemon out.
        let sockets = SocketLimiter::new(socket_limit(&self.config) / 2);
        tokio::select! {
            never = direct => never,
            never = accept(&route.listener, Some(ROUTED_PEER), http_state, &sockets, certificate) => never,
            never = on_network, if has_optional_address(&self.config) => never,
        }
    }

    /// Begins a term: an active one if an engine thread was started, otherwise one on standby.
    fn begin_term(&self, started: Option<(EngineThreadHandles, Arc<RelayReadiness>)>) -> LeaseTerm {
        let Self { config, relay_id, log, .. } = self;
        let http_state = |parts, health| {
            Arc::new(RelayHttpState::new(
                config,
                relay_id,
                parts,
                health,
                log.clone(),
                socket_limit(config),
            ))
        };
        let Some((EngineThreadHandles { inbox, documents, erasures, ended }, health)) = started
        else {
            let health = Arc::new(RelayReadiness::default());
            health.set_standby(false);
            return LeaseTerm {
                http_state: http_state((EngineJobSender::new().0, None, None), health),
                erasures: watch::channel(0).1,
                owner: None,
            };
        };
        if let Some(database) = &config.postgres {
            log.write(
                LogSeverity::Info,
                "lease.taken",
                &[("shard", database.shard().as_str().into())],
            );
        }
        let objects = FileObjectStore::open(&config.files.store).ok().flatten();
        LeaseTerm {
            http_state: http_state((inbox, documents, objects), health),
            erasures,
            owner: Some(ended),
        }
    }

    /// Waits for the end of a term. Returns the next one, or `None` after a stop.
    async fn next_term(
        &self,
        http_state: &RelayHttpState,
        mut owner: Option<oneshot::Receiver<()>>,
        stop: impl Future<Output = ()>,
    ) -> Result<Option<LeaseTerm>, UnexpectedExitError> {
        let term_change = async {
            let Some(engine_thread) = &mut owner else {
                return Ok(self.begin_term(Some(
                    standby::take_over(&self.config, &self.relay_id, &http_state.health, &self.log)
                        .await,
                )));
            };
            if engine_thread.await.is_err() || self.config.postgres.is_none() {
                return Err(UnexpectedExitError);
            }
            self.log.write(LogSeverity::Warn, "lease.lost", &[]);
            http_state.health.set_standby(true);
            Ok(self.begin_term(None))
        };
        tokio::select! {
            biased;
            () = stop => {}
            next = term_change => return next.map(Some),
        }
        http_state.stop();
        // Do not wait for an owner that hangs in a commit. The process exits, and the store keeps
        // its last committed state.
        let has_engine_failed = match owner {
            Some(owner) => matches!(timeout(LAST_COMMIT, owner).await, Ok(Err(_))),
            None => false,
        };
        let _ = timeout(CLOSE_TIMEOUT, http_state.wait_until_drained()).await;
        http_state.log().write(LogSeverity::Info, "relay.stopped", &[]);
        if has_engine_failed { Err(UnexpectedExitError) } else { Ok(None) }
    }
}

impl std::fmt::Debug for RelayServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Relay").field("address", &self.address).finish_non_exhaustive()
    }
}

/// Returns the limit on concurrent sockets: the connection limits, plus some for health checks.
fn socket_limit(config: &RelayServerConfig) -> usize {
    config.preauth_connections + config.limits.connections + OTHER_SOCKETS
}

/// Returns how many file descriptors a relay needs: its sockets, plus some for the store and the
/// log.
pub(crate) fn descriptors_needed(config: &RelayServerConfig) -> u64 {
    u64::try_from(socket_limit(config)).unwrap_or(u64::MAX).saturating_add(OTHER_FILES)
}

/// Binds the address without listening yet.
async fn bind(listen: &ListenAddress) -> Result<(TcpSocket, SocketAddr), RelayStartError> {
    let listen_error = |error: std::io::Error| RelayStartError::Listen(error.kind());
    let addresses = lookup_host((listen.host.as_str(), listen.port)).await.map_err(listen_error)?;
    let mut last_error = RelayStartError::Listen(std::io::ErrorKind::AddrNotAvailable);
    for address in addresses {
        let bind_result = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }
            .and_then(|socket| {
                // A restart must not have to wait for the previous run's sockets to leave
                // `TIME_WAIT`.
                #[cfg(unix)]
                socket.set_reuseaddr(true)?;
                socket.bind(address)?;
                let address = socket.local_addr()?;
                Ok((socket, address))
            });
        match bind_result {
            Ok(bind_result) => return Ok(bind_result),
            Err(error) => last_error = listen_error(error),
        }
    }
    Err(last_error)
}

fn listen_on(socket: TcpSocket) -> Result<TcpListener, RelayStartError> {
    socket.listen(BACKLOG).map_err(|error| RelayStartError::Listen(error.kind()))
}

/// Whether the relay has a route and an address on a network, which a laptop loses when it moves.
fn has_optional_address(config: &RelayServerConfig) -> bool {
    config.rendezvous.is_some() && !config.listen.is_loopback()
}

/// Listens on an address as soon as this computer has it.
async fn listen_when_possible(listen: &ListenAddress, log: &JsonLogger) -> TcpListener {
    let mut logged = None;
    loop {
        match bind(listen).await.and_then(|(socket, _)| listen_on(socket)) {
            Ok(listener) => return listener,
            Err(error) if logged.replace(error) != Some(error) => log.write(
                LogSeverity::Warn,
                "relay.internal",
                &[("where", "listen".into()), ("error", error.name().into())],
            ),
            Err(_) => {}
        }
        tokio::time::sleep(LISTEN_RETRY).await;
    }
}

/// Accepts sockets until the term ends. With `peer`, all of them count as coming from that address.
async fn accept(
    listener: &TcpListener,
    peer: Option<std::net::IpAddr>,
    http_state: &Arc<RelayHttpState>,
    sockets: &SocketLimiter,
    certificate: Option<&Arc<ReloadableCertificate>>,
) -> Infallible {
    let serve_connection = |stream, actual, permit| {
        let peer = peer.map_or(actual, |ip| SocketAddr::new(ip, 0));
        let http_state = Arc::clone(http_state);
        match certificate.cloned() {
            Some(certificate) => serve_tls(stream, peer, http_state, permit, certificate).boxed(),
            None => serve_http(stream, peer, http_state, permit, HttpAccessLevel::Full).boxed(),
        }
    };
    sockets.accept(listener, |error| http_state.log_accept_failure(error), serve_connection).await
}

/// Serves one socket of a relay that terminates TLS.
///
/// A handshake has the same timeout as a request, and counts as an unauthenticated connection.
/// Health checks are also answered in plaintext, so that they need no certificate.
async fn serve_tls(
    stream: TcpStream,
    peer: SocketAddr,
    http_state: Arc<RelayHttpState>,
    permit: OwnedSemaphorePermit,
    certificate: Arc<ReloadableCertificate>,
) {
    let deadline = Instant::now() + http_state.request_time();
    let Ok(Ok(is_tls)) = timeout_at(deadline, tls::is_handshake(&stream)).await else { return };
    if !is_tls {
        return serve_http(stream, peer, http_state, permit, HttpAccessLevel::HealthOnly).await;
    }
    let Some(pre_auth_slot) = http_state.acquire_pre_auth_slot(ClientAddress::of(peer.ip())) else {
        return;
    };
    let Ok(Ok(stream)) = timeout_at(deadline, certificate.accept(stream)).await else { return };
    drop(pre_auth_slot);
    serve_http(stream, peer, http_state, permit, HttpAccessLevel::Full).await;
}

/// Serves one socket's requests. After an upgrade the socket belongs to its connection's task.
async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    peer: SocketAddr,
    http_state: Arc<RelayHttpState>,
    permit: OwnedSemaphorePermit,
    access: HttpAccessLevel,
) {
    let request_time = http_state.request_time();
    let permit = Arc::new(permit);
    let transferring = TransferActiveFlag::default();

    let service = service_fn(|mut request: hyper::Request<_>| {
        request.extensions_mut().insert(transferring.clone());
        let reply =
            Arc::clone(&http_state).handle_request(request, peer.ip(), access, Arc::clone(&permit));
        let is_standby = http_state.health.is_standby();
        async move {
            let mut reply = reply.await;
            // A socket stays tied to this term's `RelayHttpState`, so close it on standby. A proxy then
            // reconnects, and reaches the relay once it is active.
            if is_standby {
                reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(reply)
        }
    });

    let mut connection = pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(request_time)
            .max_header_size(MAX_HEAD)
            .max_buf_size(MAX_BUFFER)
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades()
    );
    // Limit the socket's lifetime, or a peer that never reads its responses would keep it forever.
    // Errors are ignored, because there is nowhere to report them.
    if timeout(request_time * REQUESTS, connection.as_mut()).await.is_err() {
        connection.as_mut().graceful_shutdown();
        let is_transferring = transferring.0.load(std::sync::atomic::Ordering::Relaxed);
        let _ =
            timeout(if is_transferring { SEGMENT_TIME } else { request_time }, connection).await;
    }
}

/// A socket's lifetime for HTTP requests, as a multiple of the request timeout. A client then has
/// to reconnect.
const REQUESTS: u32 = 6;
/// The largest read from a socket. Buffers start at 8 KiB, and grow only while a peer fills them.
const MAX_BUFFER: usize = 128 * 1024;
/// The size limit for a request's headers, in bytes.
const MAX_HEAD: usize = 8 * 1024;
