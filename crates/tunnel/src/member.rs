//! The daemon's end: starts the child when a connection needs it, and replaces one that has ended or hangs.
//! Spec: §7 "Routes"

use std::io;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use messaging_core::peer_text::one_line;
use messaging_core::random;
use messaging_core::route::RoutePath;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::network::NetworkVariables;
use messaging_runtime::program;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::sync::{Mutex, oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::child::{CHILD_ARGUMENT, CLOSE_TIME, ChildSettings, OPEN_TIME};
use crate::stream::{TunnelError, TunnelTarget};

/// How long a child may keep failing before it is replaced, because iroh has been seen to stop redialling.
const FAILING_TIME: Duration = Duration::from_secs(300);
/// How much longer than its own timeout a child may take to answer.
const GRACE: Duration = Duration::from_secs(2);
/// How much of a child's standard error is logged.
const CAUSE_BYTES: u64 = 500;

/// Why no child runs.
#[derive(Debug, thiserror::Error)]
enum StartError {
    #[error("cannot start the child: {0}")]
    Spawn(io::Error),
    #[error("the child ended at its start: {0}")]
    Ended(String),
    #[error("the child did not start in time")]
    Timeout,
}

/// A device's way to its relay's host. It starts nothing until a route is selected and used. Clones share one child.
#[derive(Clone, Debug, Default)]
pub struct MemberTunnel {
    network: NetworkVariables,
    state: Arc<Mutex<TunnelState>>,
    path: watch::Sender<Option<RoutePath>>,
}

#[derive(Debug, Default)]
struct TunnelState {
    target: Option<TunnelTarget>,
    child: Option<RunningChild>,
}

struct RunningChild {
    port: u16,
    password: [u8; 32],
    has_connected: bool,
    failing_since: Option<Instant>,
    /// Dropping this ends the child, and the child's end closes it.
    keep: oneshot::Sender<()>,
}

impl RunningChild {
    /// Records how an attempt to connect ended. Returns whether to keep the child.
    fn record_attempt(&mut self, began: Instant, error: Option<TunnelError>) -> bool {
        match error {
            None => {
                self.has_connected = true;
                self.failing_since = None;
                true
            }
            Some(TunnelError::ChildFailed) => false,
            // It may be stuck on its old path; see `end_child`.
            Some(_) if self.has_connected && began.elapsed() >= OPEN_TIME => false,
            Some(_) => self.failing_since.get_or_insert(began).elapsed() < FAILING_TIME,
        }
    }
}

impl std::fmt::Debug for RunningChild {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunningChild").field("port", &self.port).finish_non_exhaustive()
    }
}

impl MemberTunnel {
    /// Creates a tunnel whose child uses this proxy and these certificates.
    #[must_use]
    pub fn new(network: NetworkVariables) -> Self {
        Self { network, ..Self::default() }
    }

    /// Follows the path that the packets take.
    #[must_use]
    pub fn paths(&self) -> watch::Receiver<Option<RoutePath>> {
        self.path.subscribe()
    }

    /// Sets the only target, and ends the child of another one.
    pub async fn select(&self, target: Option<&TunnelTarget>) {
        let mut state = self.state.lock().await;
        if state.target.as_ref() != target {
            *state = TunnelState { target: target.cloned(), child: None };
            self.path.send_replace(None);
        }
    }

    /// Makes the next connection start a new child, which finds its path afresh. iroh never leaves
    /// a path that still carries its small pings, even if that path loses everything else.
    pub async fn end_child(&self) {
        self.state.lock().await.child = None;
    }

    /// Opens a connection that leads to the relay's TLS.
    ///
    /// Errors: [`TunnelError::ChildFailed`] also if `target` is not the selected one.
    pub async fn connect(&self, target: &TunnelTarget) -> Result<TcpStream, TunnelError> {
        let (port, password) = self.running_child(target).await.ok_or(TunnelError::ChildFailed)?;
        let request = async {
            let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
            socket.set_nodelay(true)?;
            socket.write_all(&password).await?;
            io::Result::Ok((socket.read_u8().await?, socket))
        };
        let began = Instant::now();
        let outcome = match timeout(OPEN_TIME + GRACE, request).await {
            Ok(Ok((answer, socket))) => TunnelError::check(answer).map(|()| socket),
            Ok(Err(cause)) => {
                tracing::warn!(event = "tunnel.failed", %cause);
                Err(TunnelError::ChildFailed)
            }
            Err(_) => {
                tracing::warn!(event = "tunnel.failed", cause = "the child does not answer");
                Err(TunnelError::ChildFailed)
            }
        };

        let error = outcome.as_ref().err().copied();
        let mut state = self.state.lock().await;
        state.child.take_if(|child| child.port == port && !child.record_attempt(began, error));
        outcome
    }

    /// Returns the child's port and password, after starting it if necessary.
    async fn running_child(&self, target: &TunnelTarget) -> Option<(u16, [u8; 32])> {
        let mut state = self.state.lock().await;
        if state.target.as_ref() != Some(target) {
            return None;
        }
        if state.child.as_ref().is_none_or(|child| child.keep.is_closed()) {
            let started = timeout(OPEN_TIME, self.start_child(target)).await;
            state.child = match started.unwrap_or(Err(StartError::Timeout)) {
                Ok(child) => Some(child),
                Err(cause) => {
                    tracing::warn!(event = "tunnel.failed", %cause);
                    None
                }
            };
        }
        state.child.as_ref().map(|child| (child.port, child.password))
    }

    async fn start_child(&self, target: &TunnelTarget) -> Result<RunningChild, StartError> {
        let own_program = program::this_program().map_err(StartError::Spawn)?;
        let mut command =
            Command::from(program::named(own_program.get_program().as_ref(), "messaging"));
        command
            .arg(CHILD_ARGUMENT)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut process = command.kill_on_drop(true).spawn().map_err(StartError::Spawn)?;

        // The settings hold secrets, which other users could read in arguments.
        let password = random::bytes(&mut SystemRandom);
        let settings =
            ChildSettings { target: target.clone(), network: self.network.clone(), password };
        let (Some(input), Some(output), Some(errors)) =
            (process.stdin.as_mut(), process.stdout.take(), process.stderr.take())
        else {
            return Err(StartError::Spawn(io::ErrorKind::BrokenPipe.into()));
        };
        let mut lines = BufReader::new(output).lines();
        let exchange = async {
            input.write_all(format!("{}\n", serde_json::json!(settings)).as_bytes()).await?;
            lines.next_line().await
        };
        let first_line = exchange.await.ok().flatten();
        let Some(port) = first_line.and_then(|line| line.parse().ok()) else {
            return Err(StartError::Ended(read_cause(errors).await));
        };

        let (keep, dropped) = oneshot::channel();
        let path = self.path.clone();
        tokio::spawn(async move {
            let follow_paths = async {
                while let Ok(Some(line)) = lines.next_line().await {
                    path.send_replace(serde_json::from_str(&line).ok());
                }
                let cause = read_cause(errors).await;
                if !cause.is_empty() {
                    tracing::warn!(event = "tunnel.failed", %cause);
                }
            };
            tokio::select! {
                biased;
                _ = dropped => {}
                () = follow_paths => {}
            }
            // Waiting closes the child's input. Dropping it then kills a child that hangs.
            let _ = timeout(CLOSE_TIME + GRACE, process.wait()).await;
        });
        Ok(RunningChild { port, password, has_connected: false, failing_since: None, keep })
    }
}

/// Reads the start of what an ended child has written to its standard error.
async fn read_cause(errors: impl AsyncRead + Unpin) -> String {
    let mut bytes = Vec::new();
    // What was read before a failure is still the best explanation.
    let _ = errors.take(CAUSE_BYTES).read_to_end(&mut bytes).await;
    one_line(&String::from_utf8_lossy(&bytes), bytes.len()).trim().to_owned()
}
