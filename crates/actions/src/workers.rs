//! Agent operations that need git, a file or a process. All of them block.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use messaging_client::Place;
use messaging_core::ids::{SessionName, Ulid};
use messaging_harness::workspace::AgentWorkspace;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::TmuxPane;
use messaging_runtime::program;
use messaging_worker::{
    ChangesByFile, CheckObserver, RUN_SEPARATOR, WorkerHarness, WorkerJob, WorkerRequest,
    WorkerRunRecord, read_log_end,
};

use crate::content::DiffRequest;

/// The maximum number of bytes of a log that are shown. Wrapping more would delay the
/// response to keys.
const SHOWN_BYTES: usize = 100_000;

/// Runs blocking work on another thread, so that drawing continues.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Runs blocking work that may start a check. Dropping the future ends the check, and waits for
/// the work, so that no process outlives its view.
pub async fn run_with_check<T: Send + 'static>(
    work: impl FnOnce(&CheckObserver<'_>) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = tokio::sync::oneshot::channel();
    let is_dropped = Arc::new(AtomicBool::new(false));
    let dropped_flag = Arc::clone(&is_dropped);
    let thread = std::thread::spawn(move || {
        let is_canceled = || dropped_flag.load(Ordering::SeqCst);
        drop(
            sender.send(work(&CheckObserver { cancel: &is_canceled, ..CheckObserver::default() })),
        );
    });

    let _guard = CheckThreadGuard { is_dropped, thread: Some(thread) };
    result.await.map_err(io::Error::other)?
}

struct CheckThreadGuard {
    is_dropped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for CheckThreadGuard {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        drop(self.thread.take().map(JoinHandle::join));
    }
}

/// Returns the folder that the interface was started in.
pub fn current_folder() -> PathBuf {
    messaging_runtime::files::real(".").unwrap_or_default()
}

/// Lists the harnesses on `PATH`.
pub fn installed_harnesses() -> Vec<WorkerHarness> {
    let is_on_path = |preset: &WorkerHarness| {
        program::find(preset.harness().row().command.as_ref(), Path::new(".")).is_some()
    };
    WorkerHarness::every().filter(is_on_path).collect()
}

/// Reads the end of a worker's log for the person. It follows the logs of its earlier runs.
pub fn read_log_tail(place: &Place, task: &Ulid) -> io::Result<String> {
    let mut text = read_log_end(place, task, SHOWN_BYTES)?;
    let earlier_runs = WorkerRunRecord::of_task(place, task).map(|record| record.earlier);

    for run in earlier_runs.unwrap_or_default().iter().rev() {
        let bytes_left = SHOWN_BYTES.saturating_sub(text.len() + RUN_SEPARATOR.len());
        if bytes_left == 0 {
            break;
        }
        if let Ok(log) = read_log_end(place, &run.task, bytes_left) {
            text.insert_str(0, &format!("{log}{RUN_SEPARATOR}"));
        }
    }
    Ok(text)
}

/// Reads a worktree's changed files, and the patch of one.
pub fn read_worktree_changes(place: &Place, request: &DiffRequest) -> io::Result<ChangesByFile> {
    let worktree = messaging_worker::worktrees(place).containing(Path::new(&request.cwd));
    let worktree = worktree.ok_or_else(|| io::Error::other("its worktree was removed"))?;
    worktree.changes_by_file(&current_folder(), request.file.as_deref(), &request.search)
}

/// Starts a worker, in a worktree if the folder is in a repository.
pub fn spawn(
    place: &Place,
    parent: SessionKey,
    preset: WorkerHarness,
    cwd: PathBuf,
    name: Option<SessionName>,
    prompt: String,
) -> io::Result<String> {
    let use_worktree = AgentWorkspace::of(&cwd).repo.is_some();
    let job = WorkerJob::Harness { preset, prompt, extra: Vec::new(), resume: None };
    let started = messaging_worker::start(
        place,
        WorkerRequest { name, worktree: use_worktree, ..WorkerRequest::new(parent, job, cwd) },
    );
    let started_worker = started.map_err(|refused| io::Error::other(refused.message))?;
    Ok(format!(
        "Started {}. {}",
        started_worker.spawned.worker.name,
        started_worker.notes.join(" ")
    ))
}

/// Returns the socket of the tmux server that shows the interface.
pub fn tmux_socket() -> Option<String> {
    Some(std::env::var("TMUX").ok()?.rsplitn(3, ',').last()?.to_owned())
}

/// Makes tmux show a pane.
pub fn focus_tmux_pane(pane: &TmuxPane) -> io::Result<String> {
    // Accept only a pane ID: the value came from an agent, and tmux treats other targets as
    // patterns.
    let is_valid_pane_id =
        pane.id.as_str().strip_prefix('%').is_some_and(|number| number.parse::<u32>().is_ok());
    if !is_valid_pane_id {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let id = pane.id.as_str();
    let tmux_args =
        ["select-window", "-t", id, ";", "select-pane", "-t", id, ";", "switch-client", "-t", id];
    let output = Command::new("tmux").args(tmux_args).stdin(Stdio::null()).output()?;
    if output.status.success() {
        Ok(String::new())
    } else {
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()))
    }
}
