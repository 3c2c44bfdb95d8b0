//! Opens an ended worker's conversation in its harness's own window.
//! Spec: §11 "Workers"
//!
//! A run beside the window would fail, or fork the conversation and lose its turns. So the window
//! holds a lock, which each run checks.

use std::ffi::OsString;
use std::fs::TryLockError;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use messaging_client::Place;
use messaging_core::code::Code;
use messaging_harness::folder;
use messaging_harness::settings::UserSettingsDirs;
use messaging_harness::setup::hidden_home;
use messaging_harness::table::WorkerLaunchContext;
use messaging_runtime::files::PathError;
use messaging_runtime::lock::FileLockGuard;
use messaging_runtime::{files, group};
use messaging_worktree::LockedWorktree;

use crate::offer::OffersFile;
use crate::{WorkerError, WorkerHarness, WorkerJob, WorkerRunRecord, worktree};

/// A window that is about to open. No run of its worker starts until this is dropped.
pub struct WorkerWindow {
    harness: WorkerHarness,
    conversation: String,
    cwd: PathBuf,
    /// The arguments of the worker's offer, if it has one.
    offered: Option<Vec<OsString>>,
    worktree: Option<LockedWorktree>,
    _lock: FileLockGuard,
}

impl WorkerWindow {
    /// Locks a worker's conversation and its worktree.
    ///
    /// Errors: `invalid_state` if it has no conversation or no window, its permissions are unknown, or it is in use.
    pub fn prepare(place: &Place, record: &WorkerRunRecord) -> Result<Self, WorkerError> {
        let (harness, offered) = record.window_harness(place)?;
        let cwd = files::real_folder(record.resumable_folder()?)
            .map_err(|error| WorkerError::new(Code::Internal, error.to_string()))?;
        let invalid_state_error = |why: &dyn std::fmt::Display| {
            WorkerError::new(Code::InvalidState, format!("worker {}: {why}", record.worker.name))
        };
        let conversation = record.worker.conversation.clone().unwrap_or_default();
        let file = lock_file(place, &conversation)
            .ok_or_else(|| invalid_state_error(&"the id of its conversation is invalid"))?;
        folder::create(files::folder_of(&file)).map_err(|error| invalid_state_error(&error))?;

        // A run that only looks at the lock holds it for a moment.
        let mut lock = Err(TryLockError::WouldBlock);
        group::wait_until(Duration::from_millis(200), || {
            lock = FileLockGuard::open(&file);
            lock.is_ok()
        });
        let lock = lock.map_err(|error| match error {
            TryLockError::WouldBlock => invalid_state_error(&OPEN_WINDOW),
            TryLockError::Error(cause) => {
                invalid_state_error(&PathError::new("lock", &file, cause))
            }
        })?;
        let worktree = record
            .worktree()
            .map(|worktree| worktree.lock_and_load())
            .transpose()
            .map_err(|error| invalid_state_error(&error))?;
        Ok(Self { harness, conversation, cwd, offered, worktree, _lock: lock })
    }

    /// Returns the folder that it opens in.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.cwd
    }

    /// Lists the harness's settings that have changed in the worktree. The person must accept them first.
    #[must_use]
    pub fn changed_settings(&self, place: &Place) -> Vec<String> {
        let job = WorkerJob::Harness {
            preset: self.harness,
            prompt: String::new(),
            extra: Vec::new(),
            resume: None,
        };
        job.changed_settings(place, &self.cwd)
    }

    /// Runs the harness on this terminal, with more arguments. When it exits, the worktree's files
    /// are committed. Returns its status, and warnings about the work.
    ///
    /// Errors: the harness cannot be started.
    pub fn open(
        self,
        place: &Place,
        record: &mut WorkerRunRecord,
        extra: Vec<OsString>,
    ) -> io::Result<(ExitStatus, Vec<String>)> {
        let status = self.command(place, extra)?.status()?;
        let Some(locked_worktree) = self.worktree else { return Ok((status, Vec::new())) };

        let warnings = locked_worktree.commit_and_report(None, &mut record.observed);
        record.save(place, crate::WorkerRecordFolder::Open)?;
        Ok((status, warnings))
    }

    fn command(&self, place: &Place, extra: Vec<OsString>) -> io::Result<Command> {
        let Self { harness, cwd, offered, .. } = self;
        let worktree = self.worktree.as_ref().map(|claimed| &claimed.worktree);
        let settings_dirs = &UserSettingsDirs::of_this_process();
        let hidden_home_path = offered
            .as_ref()
            .and(place.home_folder())
            .map(|home| hidden_home::path(home, settings_dirs));
        let launch_context = WorkerLaunchContext {
            places: settings_dirs,
            cwd,
            extra: [offered.clone().unwrap_or_default(), extra].concat(),
            edits: worktree.is_some(),
            is_offered: offered.is_some(),
            hidden: hidden_home_path.as_deref(),
            state: &folder::state_dir(place).ok_or(io::ErrorKind::NotFound)?,
        };
        let invocation = harness.window_invocation(launch_context, &self.conversation);

        let mut command = worktree::harness_command(place, harness.harness(), cwd, worktree)?;
        command.args(invocation.argv.iter().skip(1)).envs(invocation.variable);
        if let Some(name) = invocation.dropped_variable {
            command.env_remove(name);
        }
        Ok(command)
    }
}

impl WorkerRunRecord {
    /// Returns the harness whose window can show its conversation, and its offer's arguments if it has an offer.
    ///
    /// Errors: `invalid_state` if there is none, or its offer is gone.
    pub fn window_harness(
        &self,
        place: &Place,
    ) -> Result<(WorkerHarness, Option<Vec<OsString>>), WorkerError> {
        if self.worker.harness.is_none() {
            return Err(self.invalid_state_error("is a plain command, so it has no conversation"));
        }
        if let Some(job) = self.job() {
            let preset = job.harness().and_then(|harness| WorkerHarness::parse(harness.name()));
            return Ok((
                preset.ok_or_else(|| {
                    self.invalid_state_error("is an agent whose window is unknown")
                })?,
                None,
            ));
        }

        let offers = place.home_folder().and_then(|home| OffersFile::read(home).ok());
        let offer = offers.and_then(|mut file| file.offers.remove(&self.worker.parent));
        let offer = offer
            .filter(|offer| offer.acp || self.worker.harness.as_deref() == Some(&offer.harness));
        let harness_and_args = offer.and_then(|offer| {
            Some((
                WorkerHarness::parse(&offer.harness)?,
                Some(offer.arguments.iter().map(OsString::from).collect()),
            ))
        });
        harness_and_args.ok_or_else(|| {
            self.invalid_state_error(
                "has neither a recorded command nor its offer, so its permissions are unknown",
            )
        })
    }

    /// Whether its conversation is open in a window.
    #[must_use]
    pub fn has_window(&self, place: &Place) -> bool {
        require_no_window(place, self.worker.conversation.as_deref()).is_err()
    }
}

const OPEN_WINDOW: &str = "its conversation is open in a window; close that first";

/// Errors: `WouldBlock` while a window shows this conversation.
pub(super) fn require_no_window(place: &Place, conversation: Option<&str>) -> io::Result<()> {
    let file = conversation.and_then(|id| lock_file(place, id)).filter(|file| file.exists());
    match file.map(|file| FileLockGuard::open(&file)) {
        Some(Err(TryLockError::WouldBlock)) => {
            Err(io::Error::new(io::ErrorKind::WouldBlock, OPEN_WINDOW))
        }
        _ => Ok(()),
    }
}

/// Returns the lock of a conversation, unless its id could be taken for an option or a path.
fn lock_file(place: &Place, conversation: &str) -> Option<PathBuf> {
    let is_plain = conversation.starts_with(|first: char| first.is_ascii_alphanumeric())
        && conversation.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    is_plain.then(|| {
        Some(folder::state_dir(place)?.join("workers/windows").join(format!("{conversation}.lock")))
    })?
}
