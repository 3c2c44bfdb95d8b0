//! Calls the daemon from a keeper, across its restarts and upgrades.
//! Spec: §11 "Workers"

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Place, Socket};
use messaging_core::code::Code;
use messaging_ipc::call::Call;
use messaging_runtime::files::is_gone;
use serde::{Deserialize, Serialize};

/// The delay between attempts to reach the daemon.
pub(super) const RETRY: Duration = Duration::from_secs(1);
/// How long one call may take.
pub(super) const CALL: Duration = Duration::from_secs(30);
/// How long a command waits to start while the daemon is down.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(10);

/// A [`Place`] in a form that can be passed to another process.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct DaemonLocation {
    pub(super) home: Option<PathBuf>,
    pub(super) run: PathBuf,
    uid: Option<u32>,
}

impl DaemonLocation {
    pub(super) fn at(place: &Place) -> Self {
        let home = place.home_folder().map(Path::to_owned);
        Self { home, run: place.folder().to_owned(), uid: place.trusted() }
    }

    pub(super) fn place(&self) -> Place {
        self.home.as_deref().map_or_else(|| Place::run(&self.run), Place::home).trusting(self.uid)
    }

    /// Whether the daemon's files were deleted. The home itself proves nothing, because committing
    /// a worktree creates it again.
    pub(super) fn is_home_gone(&self) -> bool {
        is_gone(&self.run)
            && self.home.as_ref().is_none_or(|home| is_gone(&home.join("messaging.db")))
    }

    pub(super) fn call<C: Call>(
        &self,
        params: &C::Params,
        within: Duration,
    ) -> Result<C::Result, ClientError> {
        let mut connection =
            Blocking::connect_to_any_version(&self.place(), Socket::Agent, Instant::now() + CALL)?;
        connection.set_deadline(Instant::now() + within);
        connection.call::<C>(params)
    }

    /// Retries a call every second while the daemon is down or failing, until `patience` runs out
    /// or the home is gone.
    pub(super) fn call_until_answered<C: Call>(
        &self,
        params: &C::Params,
        patience: Duration,
    ) -> Result<C::Result, ClientError> {
        let deadline = Instant::now() + patience;
        let is_transient = |error: &ClientError| {
            [Code::DaemonUnavailable, Code::DaemonMismatch, Code::Internal].contains(&error.code())
        };
        loop {
            match self.call::<C>(params, CALL) {
                Err(error)
                    if is_transient(&error)
                        && Instant::now() < deadline
                        && !self.is_home_gone() =>
                {
                    std::thread::sleep(RETRY);
                }
                outcome => return outcome,
            }
        }
    }
}
