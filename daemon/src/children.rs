//! Runs the tau hub and the SCP server as child processes, so that a fault in either never stops mail.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use messaging_core::input;
use messaging_daemon_engine::events::LogEvent;
use messaging_runtime::log::Logger;
use messaging_runtime::{follow, program};
use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::daemon::raised;
use crate::log;

/// The pause before a restart. It doubles while the child lives for less than this.
const PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// A server that the daemon runs.
pub(crate) enum Server {
    Tau,
    /// With this protocol.
    Scp(String),
}

/// Keeps a server running while the settings ask for it, until the daemon stops. Each reload replaces it.
pub(crate) async fn supervise(
    server: Server,
    home: PathBuf,
    log: Logger,
    mut reloads: watch::Receiver<()>,
    mut stopping: watch::Receiver<bool>,
) {
    loop {
        let mut child = None;
        let is_reload = tokio::select! {
            () = keep_running(&server, &home, &log, &mut child) => false,
            reloaded = reloads.changed() => reloaded.is_ok(),
            () = raised(&mut stopping) => false,
        };
        if let Some(mut child) = child {
            if let Some(pid) = child.id() {
                let _ = messaging_runtime::process::terminate(pid);
            }
            if timeout(PAUSE, child.wait()).await.is_err() {
                let _ = child.kill().await;
            }
        }
        if !is_reload {
            return;
        }
    }
}

/// Never returns. The running child is kept in `slot`, so that the caller can end it.
async fn keep_running(server: &Server, home: &Path, log: &Logger, slot: &mut Option<Child>) {
    let mut pause = PAUSE;
    let is_tau = matches!(server, Server::Tau);
    while !is_tau || is_enabled(home) {
        let began = Instant::now();
        *slot = start(server, home).ok();
        if let Some(child) = slot {
            let _ = child.wait().await;
        }
        if began.elapsed() >= PAUSE {
            pause = PAUSE;
        }
        let seconds = pause.as_secs();
        log::write(
            log,
            &if is_tau { LogEvent::TauEnded { seconds } } else { LogEvent::ScpEnded { seconds } },
        );
        sleep(pause).await;
        if began.elapsed() < PAUSE + pause {
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }
    std::future::pending().await
}

/// Whether the settings exist and do not say `"enabled": false`. A hub reports a broken file itself.
fn is_enabled(home: &Path) -> bool {
    std::fs::read(home.join("tau/settings.json")).is_ok_and(|bytes| {
        serde_json::from_str::<Value>(&input::text(&bytes).unwrap_or_default()).unwrap_or_default()
            ["enabled"]
            != false
    })
}

fn start(server: &Server, home: &Path) -> std::io::Result<Child> {
    let own = program::this_program()?;
    let mut command = Command::from(program::named(own.get_program().as_ref(), "messaging"));
    command
        .args(match server {
            Server::Tau => vec!["tau", "hub"],
            Server::Scp(protocol) => vec!["scp", "serve", "--protocol", protocol],
        })
        .arg("--home")
        .arg(home)
        .env(follow::VARIABLE, std::process::id().to_string());
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
}
