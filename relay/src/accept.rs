//! The HTTP front end: answers requests and turns WebSocket upgrades into connections.
//! Spec: §7 "HTTP"

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use hyper::body::Incoming;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use messaging_core::ids::Nonce32;
use messaging_core::random;
use messaging_relay_engine::{ConnId, FramePreparer, WellKnownDocuments};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::server::TlsStream;

use crate::config::{ConnectionTimeouts, RelayId, RelayServerConfig};
use crate::connection::ConnectionTask;
use crate::files::{FileObjectStore, RelayFileService};
use crate::health::RelayReadiness;
use crate::http::{self, RelayHttpResponse, RelayHttpRoute};
use crate::inbox::EngineJobSender;
use crate::metrics::{HttpServerCounters, MetricsSources};
use crate::preauth::{PreAuthLimitError, PreAuthLimiter, PreAuthPermit};
use crate::route::ROUTED_PEER;
use crate::stats_snapshot::RelayStatsCollector;
use crate::throttle::LogThrottle;
use crate::websocket::{SharedSocket, WebSocket};
use messaging_egress::{ClientAddress, IpRange};

/// Which requests a socket may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HttpAccessLevel {
    /// All requests.
    Full,
    /// Only health checks. Applies to plaintext sockets when the relay terminates TLS.
    HealthOnly,
}

/// The state shared by all requests and connections.
pub(crate) struct RelayHttpState {
    inbox: EngineJobSender,
    gate: PreAuthLimiter,
    trusted: Vec<IpRange>,
    relay: Arc<str>,
    pub(crate) health: Arc<RelayReadiness>,
    surveyor: Arc<RelayStatsCollector>,
    tally: Arc<HttpServerCounters>,
    documents: Option<WellKnownDocuments>,
    pub(crate) files: Arc<RelayFileService>,
    log: JsonLogger,
    timings: ConnectionTimeouts,
    next_conn: AtomicU64,
    /// Each connection holds one permit, so that shutdown can wait for all connections to close.
    connections: Arc<Semaphore>,
    most_connections: usize,
    full_in_total: LogThrottle,
    full_for_address: LogThrottle,
}

impl RelayHttpState {
    /// Creates the front end for `inbox`, limited to `most_connections` sockets.
    pub(crate) fn new(
        config: &RelayServerConfig,
        relay_id: &RelayId,
        (inbox, documents, objects): (
            EngineJobSender,
            Option<WellKnownDocuments>,
            Option<FileObjectStore>,
        ),
        health: Arc<RelayReadiness>,
        log: JsonLogger,
        most_connections: usize,
    ) -> Self {
        Self {
            surveyor: Arc::new(RelayStatsCollector::new(inbox.clone())),
            files: Arc::new(RelayFileService::new(
                objects,
                &config.files,
                relay_id.as_str(),
                inbox.clone(),
                log.clone(),
            )),
            tally: Arc::default(),
            inbox,
            gate: PreAuthLimiter::new(config.preauth_connections, config.preauth_per_address),
            trusted: config.trusted_proxies.clone(),
            relay: relay_id.as_str().into(),
            health,
            documents,
            log,
            timings: config.timings,
            next_conn: AtomicU64::new(1),
            connections: Arc::new(Semaphore::new(most_connections)),
            most_connections,
            full_in_total: LogThrottle::default(),
            full_for_address: LogThrottle::default(),
        }
    }

    pub(crate) fn log(&self) -> &JsonLogger {
        &self.log
    }

    /// Returns the sources of the metrics.
    pub(crate) fn metrics_sources(&self) -> MetricsSources {
        let Self { surveyor, health, tally, files, .. } = self;
        MetricsSources::new(
            Arc::clone(surveyor),
            Arc::clone(health),
            Arc::clone(tally),
            Arc::clone(files),
        )
    }

    /// Counts and logs a failure to accept a socket.
    pub(crate) fn log_accept_failure(&self, error: std::io::ErrorKind) {
        self.tally.count_accept_failure();
        let fields = [("where", "http".into()), ("error", error.to_string().into())];
        self.log.write(LogSeverity::Error, "relay.internal", &fields);
    }

    pub(crate) fn request_time(&self) -> Duration {
        self.timings.request
    }

    /// Answers one request. An upgrade continues in its own task, which holds the socket's
    /// `permit`.
    pub(crate) async fn handle_request(
        self: Arc<Self>,
        request: Request<Incoming>,
        peer: IpAddr,
        access: HttpAccessLevel,
        permit: Arc<OwnedSemaphorePermit>,
    ) -> RelayHttpResponse {
        match http::route(&request) {
            RelayHttpRoute::Health => http::healthy_response(),
            RelayHttpRoute::Ready => http::readiness_response(
                &self.health.not_ready_reasons(self.surveyor.store_answers().await),
            ),
            RelayHttpRoute::Active if self.health.is_active() => http::healthy_response(),
            RelayHttpRoute::Active => {
                http::readiness_response(&self.health.not_ready_reasons(true))
            }
            _ if access == HttpAccessLevel::HealthOnly => http::tls_required_response(),
            _ if self.health.is_standby() => http::empty_response(StatusCode::SERVICE_UNAVAILABLE),
            RelayHttpRoute::Realm => {
                http::document_response(self.documents.as_ref().map(|two| &*two.realm))
            }
            RelayHttpRoute::Keys => {
                http::document_response(self.documents.as_ref().map(|two| &*two.keys))
            }
            RelayHttpRoute::Files => Box::pin(self.files.handle_request(request)).await,
            RelayHttpRoute::NoWebSocket(status) => http::bad_handshake_response(status),
            RelayHttpRoute::Unknown => http::empty_response(StatusCode::NOT_FOUND),
            RelayHttpRoute::Connect(_) if self.health.is_stopping() => {
                http::empty_response(StatusCode::SERVICE_UNAVAILABLE)
            }
            RelayHttpRoute::Connect(handshake) => {
                let trusted = if peer == ROUTED_PEER { &[] } else { &self.trusted[..] };
                let address = ClientAddress::from_forwarded_chain(peer, request.headers(), trusted);
                let Some(pre_auth_slot) = self.acquire_pre_auth_slot(address) else {
                    return http::empty_response(StatusCode::SERVICE_UNAVAILABLE);
                };
                let upgrade = hyper::upgrade::on(request);
                tokio::spawn(self.connect(upgrade, address, pre_auth_slot, permit));
                http::switching_protocols_response(&handshake)
            }
        }
    }

    /// Reserves a slot for an unauthenticated connection. A refusal is counted and logged.
    pub(crate) fn acquire_pre_auth_slot(&self, address: ClientAddress) -> Option<PreAuthPermit> {
        let on_refused = |full: &PreAuthLimitError| {
            self.tally.count_refused_upgrade(*full);
            self.log_limit_reached(*full);
        };
        self.gate.try_acquire(address).inspect_err(on_refused).ok()
    }

    /// Begins shutdown: upgrades are refused, and the engine thread closes every connection.
    pub(crate) fn stop(&self) {
        self.health.set_stopping();
        self.inbox.stop();
    }

    /// Waits until no connection is left.
    pub(crate) async fn wait_until_drained(&self) {
        let all_permits = u32::try_from(self.most_connections).unwrap_or(u32::MAX);
        let _ = self.connections.acquire_many(all_permits).await;
    }

    /// Takes over the socket once the upgrade response is written, and serves its WebSocket
    /// connection.
    async fn connect(
        self: Arc<Self>,
        upgrade: OnUpgrade,
        address: ClientAddress,
        place: PreAuthPermit,
        socket_permit: Arc<OwnedSemaphorePermit>,
    ) {
        let Ok(permit) = Arc::clone(&self.connections).try_acquire_owned() else { return };
        let Ok(upgraded) = upgrade.await else { return };
        let Some((stream, behind)) = take_socket(upgraded) else { return };
        let conn = ConnId(self.next_conn.fetch_add(1, Ordering::Relaxed));
        let nonce = Nonce32::from_bytes(&random::bytes(&mut SystemRandom));
        let Ok(line) = self.inbox.open(conn, address.ip(), nonce) else { return };
        let connection = ConnectionTask::new(
            line,
            WebSocket::accept(stream, behind),
            FramePreparer::new(&*self.relay, nonce),
            self.timings,
            place,
            (permit, socket_permit),
        );
        // Spawn a new task, because this one still holds the memory that the upgrade needed.
        tokio::spawn(Box::new(connection).run());
    }

    fn log_limit_reached(&self, full: PreAuthLimitError) {
        let throttle = match full {
            PreAuthLimitError::Total => &self.full_in_total,
            PreAuthLimitError::Address => &self.full_for_address,
        };
        if throttle.allows(Instant::now()) {
            self.log.write(
                LogSeverity::Warn,
                "conn.preauth_full",
                &[("scope", full.scope().into())],
            );
        }
    }
}

/// Returns the upgraded socket and any bytes that were read after the request.
fn take_socket(upgraded: Upgraded) -> Option<(SharedSocket, Vec<u8>)> {
    match upgraded.downcast::<TokioIo<TcpStream>>() {
        Ok(plain) => Some((plain.io.into_inner().into(), plain.read_buf.to_vec())),
        Err(upgraded) => {
            let tls = upgraded.downcast::<TokioIo<TlsStream<TcpStream>>>().ok()?;
            Some((tls.io.into_inner().into(), tls.read_buf.to_vec()))
        }
    }
}
