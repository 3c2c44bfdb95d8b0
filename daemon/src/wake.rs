//! Wakes idle clients. Each attempt that the engine requests runs in its own task and ends within
//! 10 s. Also runs the judge (a configured command that screens incoming requests) under the same
//! rules.
//!
//! Spec: §8.6
//!
//! The engine decides which clients to wake, how often, and how many at once. Only an attempt's
//! outcome is logged, never an address, password, folder, session or response.

pub(crate) mod command;
mod judge;
mod opencode;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_daemon_engine::wake::{WakeHost, WakeId};
use messaging_daemon_engine::{DaemonInput, MailJudgeId};
use tokio::runtime::Handle;

use crate::engine_thread::EngineInbox;
use crate::environment::DaemonEnvironment;

/// Runs wake attempts.
pub(crate) struct WakeAttemptRunner {
    runtime: Handle,
    inbox: EngineInbox,
    places: Arc<WakeEnvironment>,
}

/// The environment and paths that wake attempts need.
pub(crate) struct WakeEnvironment {
    pub(crate) environment: DaemonEnvironment,
    /// The daemon's home, which commands get as `MESSAGING_HOME`.
    pub(crate) home: PathBuf,
}

impl WakeAttemptRunner {
    pub(crate) fn new(
        runtime: Handle,
        inbox: EngineInbox,
        environment: DaemonEnvironment,
        home: PathBuf,
    ) -> Self {
        Self { runtime, inbox, places: Arc::new(WakeEnvironment { environment, home }) }
    }

    /// Returns the environment and paths for running commands.
    pub(crate) fn environment(&self) -> &Arc<WakeEnvironment> {
        &self.places
    }

    /// Starts an attempt. Its outcome arrives as [`DaemonInput::Woken`].
    pub(crate) fn begin(&self, call: WakeId, host: WakeHost, ids: Vec<Ulid>) {
        let inbox = self.inbox.clone();
        let environment = Arc::clone(&self.places);
        self.runtime.spawn(async move {
            let wake_outcome = match host {
                WakeHost::Opencode { pid, location, session_id } => {
                    let file = environment.environment.registration.as_deref();
                    opencode::wake_session(file, pid, &location, &session_id, &ids).await
                }
                WakeHost::Command { session, command } => {
                    command::run(&command, &session, &ids, &environment).await
                }
            };
            // Ignore the error if the daemon has stopped.
            let _ = inbox.put(DaemonInput::Woken { call, end: wake_outcome }).await;
        });
    }

    /// Starts the judge's command. Its outcome arrives as [`DaemonInput::Judged`].
    pub(crate) fn start_judge(
        &self,
        call: MailJudgeId,
        argv: Vec<String>,
        seconds: u16,
        question: PeerText,
    ) {
        let inbox = self.inbox.clone();
        let environment = Arc::clone(&self.places);
        self.runtime.spawn(async move {
            let output = judge::run_judge(argv, seconds, question, &environment).await;
            // If the daemon has stopped, the next one runs the judge again.
            let _ = inbox.put(DaemonInput::Judged { call, output }).await;
        });
    }

    /// Reports the folders that no longer exist. It uses a thread of its own, because a network mount can hang.
    pub(crate) fn check_folders(&self, folders: Vec<String>) {
        let inbox = self.inbox.clone();
        let runtime = self.runtime.clone();
        // If no thread can start, the next sweep tries again.
        let _ = std::thread::Builder::new().spawn(move || {
            for folder in
                folders.into_iter().filter(|folder| matches!(std::fs::exists(folder), Ok(false)))
            {
                let inbox = inbox.clone();
                runtime.spawn(async move {
                    inbox.put(DaemonInput::FolderMissing(folder)).await.is_ok()
                });
            }
        });
    }
}

/// The longest an attempt may take.
pub(crate) const LIMIT: Duration = Duration::from_secs(10);

#[cfg(test)]
#[cfg(unix)]
mod tests;
