//! Starts a worker: checks the request, and hands it to a detached process (the keeper) that
//! supervises the worker.
//! Spec: §11 "Workers"
//!
//! The keeper is a new process of the calling program, so the worker inherits the caller's
//! environment and sandbox. See `docs/decisions/0070-a-keeper-for-each-worker.md`.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! `preset` and `launch` build the command line, `briefing` the prompt, `keeper` supervises it, and `acp` talks to an agent that speaks ACP.
//! `record` stores an ended worker, `stage` judges its work, and `idle`, `resume` and `attach` continue it. [`offer`] starts a
//! worker for each task that a teammate sends.
#![forbid(unsafe_code)]

mod acp;
mod attach;
mod briefing;
mod daemon;
mod gate;
pub mod handoff;
mod idle;
mod keeper;
mod launch;
mod logs;
mod lost_conversation;
pub mod offer;
mod preset;
mod record;
mod resume;
mod stage;
mod usage;
mod worktree;

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};

use messaging_client::{ClientError, Place};
use messaging_core::code::{Code, Failure};
use messaging_core::ids::{ChannelName, ClientKind, GroupName, SessionName, Ulid};
use messaging_core::peer_text::one_line;
use messaging_harness::session_file;
use messaging_harness::table::Harness;
use messaging_harness::teams::TeamTable;
pub use messaging_harness::transcript::log::path as log_path;
use messaging_ipc::methods::worker::{PROMPT_BYTES, Spawn, Spawned};
use messaging_ipc::scalars::{List, Printable, SessionKey, Str};
use messaging_ipc::shapes::{A2aObject, WorkerScope};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::group::{self, KEEPER};
use messaging_runtime::{exit_with_parent, files, program};
pub use messaging_worktree::git::{
    confine_search_paths, find_trusted, path_without_checkouts, set_git_path,
};
pub use messaging_worktree::{
    BundleContents, ChangedFile, ChangesByFile, CheckObserver, CheckOutcome, CheckState,
    CommittedPush, GitRemote, MergeError, MergeOptions, MergeOutcome, MergePlan, PatchExcerpt,
    PlannedWorktree, PushFinding, PushOptions, PushPlan, PushedBranch, ReceivedPatch,
    RepositoryCache, RequestDescription, SCRATCH_PREFIX, SUBJECT_LABEL, ShownCommit, WorkDiff,
    WorkerChangesRevision, Worktree, WorktreeBase, WorktreeMergeStatus, WorktreeRegistry,
    abbreviate_list, edit_text, is_worktree_record, repository_with_remotes, suggested_subject,
};
use serde::{Deserialize, Serialize};

pub use attach::WorkerWindow;
use daemon::DaemonLocation;
pub use idle::KEEPER_RECONNECT;
pub use logs::{RUN_SEPARATOR, read_log_end};
pub use preset::WorkerHarness;
pub use record::{EarlierWorkerRun, WorkerRecordFolder, WorkerRunRecord, tail_with_mark};
pub use stage::{
    WorkReviewFacts, WorkerAwaitingReview, WorkerNextStep, WorkerStage, failure_description,
};
pub use usage::WorkerUsage;
pub use worktree::worktrees;

/// The first argument of the gate: the process that registers with the daemon and then executes the
/// worker's command.
const GATE: &str = "--worker-gate";

/// What a worker runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum WorkerJob {
    /// A program and its arguments.
    Command(Vec<OsString>),
    /// A coding harness.
    Harness {
        /// The harness to run.
        preset: WorkerHarness,
        /// Its task.
        prompt: String,
        /// Further arguments.
        extra: Vec<OsString>,
        /// The harness's id of a conversation to continue.
        resume: Option<String>,
    },
    /// An agent that speaks the Agent Client Protocol on its standard input and output.
    Acp {
        /// The program and its arguments.
        argv: Vec<OsString>,
        /// Its task.
        prompt: String,
        /// The agent's id of a conversation to continue.
        resume: Option<String>,
    },
}

impl WorkerJob {
    /// Returns the harness that it runs, if the table has it.
    fn harness(&self) -> Option<Harness> {
        match self {
            Self::Harness { preset, .. } => Some(preset.harness()),
            Self::Acp { argv, .. } => Harness::parse(argv.first()?.to_str()?),
            Self::Command(_) => None,
        }
    }

    /// Lists the paths in a project that could make it run commands.
    fn project_settings(&self) -> Vec<String> {
        match self {
            Self::Command(_) => Vec::new(),
            job => worktree::project_settings(job.harness()),
        }
    }

    fn changed_settings(&self, place: &Place, cwd: &Path) -> Vec<String> {
        let cwd = files::real(cwd).unwrap_or_default();
        let worktree = worktrees(place).containing(&cwd);
        worktree
            .map(|worktree| worktree.changed_settings(&cwd, &self.project_settings()))
            .unwrap_or_default()
    }

    /// Errors: `forbidden` if a worker has changed the settings that it would read in `cwd`.
    fn check_settings(&self, place: &Place, cwd: &Path) -> Result<(), WorkerError> {
        let changed_settings = self.changed_settings(place, cwd);
        if changed_settings.is_empty() {
            return Ok(());
        }
        let names = abbreviate_list(&changed_settings);
        let error_message =
            format!("only the person can start an agent here, because a worker changed {names}");
        Err(WorkerError::new(Code::Forbidden, error_message))
    }
}

/// A request for a worker.
#[derive(Clone, Debug)]
pub struct WorkerRequest {
    /// The parent session.
    pub parent: SessionKey,
    /// The command or harness to run.
    pub job: WorkerJob,
    /// The worker's name. Defaults to the program's name with a random suffix.
    pub name: Option<SessionName>,
    /// Its title; by default the prompt's first line, or the program's name.
    pub title: Option<String>,
    /// Its scope.
    pub scope: Option<WorkerScope>,
    /// Its working folder.
    pub cwd: PathBuf,
    /// Whether to run the worker in a new git worktree of that folder's repository.
    pub worktree: bool,
    /// Whether that worktree starts with the folder's uncommitted files.
    pub uncommitted: bool,
    /// The commit that the worktree starts from. The person must have confirmed its changed settings.
    pub base: Option<WorktreeBase>,
    /// The branch of a resumed worker's existing worktree.
    pub branch: Option<String>,
    /// The task of the run that it continues.
    pub continues: Option<Ulid>,
    /// Its time limit.
    pub limit_seconds: Option<u64>,
    /// Keeps the parent's stop hook from waiting for the worker.
    pub no_push: bool,
    /// Keeps the worker from waiting for answers to permission prompts.
    pub no_ask: bool,
    /// The groups that it joins.
    pub groups: Vec<GroupName>,
    /// The channels that it may use.
    pub channels: Vec<ChannelName>,
    /// Whether to record the worker's turns, so that others can peek at them.
    pub peek: bool,
    /// An idempotency key. A repeated request returns the first worker.
    pub key: Option<Printable<1, 128>>,
    /// Set for the worker of an offer.
    pub offered: Option<OfferWorkerOptions>,
    /// Whether the person typed the prompt. Only then may the harness read commands and file
    /// mentions in it.
    pub is_typed: bool,
}

/// What an offer adds to a request. Its worker also starts if the caller dies meanwhile.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OfferWorkerOptions {
    /// The worker's `PATH`, because a service does not have the person's.
    pub path: OsString,
    /// The worker's umask, because the daemon's keeps every file private.
    #[serde(default)]
    pub umask: Option<u16>,
    /// The requester's task.
    pub task: Ulid,
    /// The requester's message, whose attachments are saved in the worker's folder.
    pub message: A2aObject,
}

impl WorkerRequest {
    /// Returns a request with every option at its default.
    #[must_use]
    pub const fn new(parent: SessionKey, job: WorkerJob, cwd: PathBuf) -> Self {
        Self {
            parent,
            job,
            name: None,
            title: None,
            scope: None,
            cwd,
            worktree: false,
            uncommitted: false,
            base: None,
            branch: None,
            continues: None,
            limit_seconds: None,
            no_push: false,
            no_ask: false,
            groups: Vec::new(),
            channels: Vec::new(),
            peek: false,
            key: None,
            offered: None,
            is_typed: false,
        }
    }

    /// Lists the harness's settings that have changed in the worktree where the worker would start.
    /// The worker does not start until the person has [accepted](Worktree::accept_settings) them.
    #[must_use]
    pub fn changed_settings(&self, place: &Place) -> Vec<String> {
        self.job.changed_settings(place, &self.cwd)
    }

    /// Resolves a branch or a commit for [`base`](Self::base).
    ///
    /// Errors: as [`WorktreeBase::find`].
    pub fn find_base(&self, place: &Place, name: &str) -> std::io::Result<WorktreeBase> {
        WorktreeBase::find(
            &worktrees(place),
            &files::real_folder(&self.cwd)?,
            name,
            &self.job.project_settings(),
        )
    }
}

/// A worker that has been started.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StartedWorker {
    /// The daemon's record.
    #[serde(flatten)]
    pub spawned: Spawned,
    /// Terminal-safe notes for the person: what the worktree lacks, and what the worker may do
    /// there.
    #[serde(default)]
    pub notes: Vec<String>,
}

/// Why a worker was not started, or a step of an offer failed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WorkerError {
    /// The error code.
    pub code: Code,
    /// The cause, safe for a terminal.
    pub message: String,
}

impl WorkerError {
    pub(crate) fn new(code: Code, message: impl AsRef<str>) -> Self {
        Self { code, message: one_line(message.as_ref(), 600) }
    }
}

impl From<ClientError> for WorkerError {
    fn from(error: ClientError) -> Self {
        Self::new(error.code(), error.message())
    }
}

impl From<Failure> for WorkerError {
    fn from(failure: Failure) -> Self {
        Self::new(failure.code, failure.words())
    }
}

impl From<messaging_client::files::Error> for WorkerError {
    fn from(error: messaging_client::files::Error) -> Self {
        Self::new(error.code, error.message)
    }
}

impl From<std::io::Error> for WorkerError {
    fn from(error: std::io::Error) -> Self {
        Self::new(Code::Internal, format!("the worker's keeper process failed: {error}"))
    }
}

/// What a keeper reads on its standard input.
#[derive(Clone, Serialize, Deserialize)]
struct WorkerLaunchPlan {
    daemon: DaemonLocation,
    spawn: Spawn,
    job: WorkerJob,
    cwd: OsString,
    worktree: Option<PlannedWorktree>,
    /// The subject of the keeper's commit.
    #[serde(default)]
    subject: Option<String>,
    /// Whether the caller chose that subject. Otherwise the model is asked for one.
    #[serde(default)]
    is_titled: bool,
    limit_seconds: Option<u64>,
    #[serde(default)]
    no_ask: bool,
    #[serde(default)]
    offered: Option<OfferWorkerOptions>,
    #[serde(default)]
    is_typed: bool,
    #[serde(default)]
    channels: Vec<ChannelName>,
    /// Makes the keeper rest first. This is the secret of the last run's keeper.
    #[serde(default)]
    rests_after: Option<SessionKey>,
    /// The task of the run that it continues.
    #[serde(default)]
    continues: Option<Ulid>,
}

/// Runs as a keeper if `args`, which start with the program's name, ask for that. Every program
/// that calls [`spawn`] must call this first.
#[must_use]
pub fn run_if_keeper(args: &[OsString]) -> Option<ExitCode> {
    match args {
        [_, role] if role == KEEPER => Some(keeper::run()),
        [_, role, program, args @ ..] if role == GATE => Some(gate::run(program, args)),
        _ => None,
    }
}

/// Starts a worker, and blocks until its process runs.
///
/// Errors: `not_found` for a missing program or folder, `invalid_request` and `too_large` for bad
/// input, `forbidden` for [changed settings](WorkerRequest::changed_settings), and the daemon's refusals. Nothing is created then.
pub fn spawn(place: &Place, request: WorkerRequest) -> Result<Spawned, WorkerError> {
    start(place, request).map(|started| started.spawned)
}

/// Does the same as [`spawn`], and also returns notes for the person.
pub fn start(place: &Place, request: WorkerRequest) -> Result<StartedWorker, WorkerError> {
    let answer = start_keeper(&build_launch_plan(place, request)?)?;
    serde_json::from_str(&answer).unwrap_or_else(|_| {
        Err(WorkerError::new(
            Code::Internal,
            "the worker's keeper process ended before it answered",
        ))
    })
}

/// Starts a keeper, and returns the first line that it writes.
fn start_keeper(plan: &WorkerLaunchPlan) -> std::io::Result<String> {
    let mut command = program::this_program()?;
    command.envs(plan.offered.as_ref().map(|offered| ("PATH", &offered.path)));
    let plan = serde_json::to_string(plan)?;
    program::will_detach(&mut command);
    // A nested worker has its own keeper, so it is not in its parent's process group.
    command
        .env_remove(group::VARIABLE)
        .env_remove(exit_with_parent::VARIABLE)
        .env_remove(session_file::worker::NO_ASK);
    command.arg(KEEPER).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());

    let mut keeper = command.spawn()?;
    let mut input = keeper.stdin.take();
    let output = keeper.stdout.take();
    // Reap the keeper if this process outlives it.
    std::thread::spawn(move || keeper.wait());
    input.as_mut().map(|input| writeln!(input, "{plan}")).transpose()?;
    let mut answer = String::new();
    output.map(|output| BufReader::new(output).read_line(&mut answer)).transpose()?;
    Ok(answer)
}

fn build_launch_plan(
    place: &Place,
    request: WorkerRequest,
) -> Result<WorkerLaunchPlan, WorkerError> {
    let invalid_request_error = |words: &str| WorkerError::new(Code::InvalidRequest, words);
    let cwd = files::real_folder(&request.cwd)
        .map_err(|error| WorkerError::new(Code::NotFound, error.to_string()))?;
    let is_foreign = place.home_folder().map(|home| TeamTable::is_foreign(home, &cwd)).transpose();
    if is_foreign.map_err(|error| WorkerError::new(Code::InvalidState, error.0))? == Some(true) {
        return Err(WorkerError::new(
            Code::Forbidden,
            "a worker cannot start in a folder outside its team's",
        ));
    }
    let (program, prompt, harness) = match &request.job {
        WorkerJob::Command(argv) => (argv.first().cloned().unwrap_or_default(), None, None),
        WorkerJob::Harness { preset, prompt, .. } => {
            (preset.program().into(), Some(validate_prompt(prompt)?), Some(preset.harness()))
        }
        WorkerJob::Acp { argv, prompt, .. } => (
            argv.first().cloned().unwrap_or_default(),
            Some(validate_prompt(prompt)?),
            Some(Harness::Acp),
        ),
    };
    // A worker without a sandbox can write the id in its record, and a harness would read this one as an option.
    if request.job.conversation().is_some_and(|id| id.starts_with('-')) {
        return Err(WorkerError::new(
            Code::InvalidState,
            "the recorded conversation's id is invalid",
        ));
    }
    request.job.check_settings(place, &cwd)?;
    attach::require_no_window(place, request.job.conversation().as_deref())
        .map_err(|error| WorkerError::new(Code::InvalidState, error.to_string()))?;

    let program_path = match &request.offered {
        Some(offered) => program::find_in(&offered.path, &program, &cwd),
        None => program::find(&program, &cwd),
    };
    if program_path.is_none()
        || (request.worktree && !messaging_worktree::has_program(&cwd, &program))
    {
        let reason = match program_path {
            Some(_) => "is not committed, so a worktree would not have it",
            None => "was not found, or is not executable",
        };
        let error_message = format!("the program \"{}\" {reason}", program.display());
        return Err(WorkerError::new(Code::NotFound, error_message));
    }
    let program = Path::new(&program).file_name().unwrap_or_default().to_string_lossy();
    let name = request
        .name
        .or_else(|| default_name(&program))
        .ok_or_else(|| invalid_request_error("invalid name"))?;
    let first_line =
        prompt.as_ref().and_then(|text| text.as_str().lines().find(|line| !line.trim().is_empty()));
    let title = match &request.title {
        // An escape sequence could hide a credential from the daemon's scan.
        Some(title) if title.contains('\u{1b}') => {
            return Err(invalid_request_error("the title contains an escape sequence"));
        }
        Some(title) => one_line(title, usize::MAX),
        None => one_line(first_line.unwrap_or(&program), 64),
    };
    let worktree =
        request.worktree.then(|| PlannedWorktree::new(&worktrees(place), &cwd, &name)).transpose();
    let worktree = worktree.map_err(|error| invalid_request_error(&error.to_string()))?;
    let worktree = worktree.map(|draft| match request.base {
        Some(base) => draft.with_base(base),
        None => draft.with_uncommitted(request.uncommitted),
    });
    // A resumed worker keeps its title, which does not describe the new run.
    let own_title =
        if request.job.conversation().is_none() { request.title.as_deref() } else { None };
    let subject = messaging_worktree::subject(own_title, prompt.as_deref());
    let is_titled = own_title.is_some();
    let cwd = worktree.as_ref().map_or(cwd, PlannedWorktree::cwd);
    let branch = worktree.as_ref().map(PlannedWorktree::branch).or(request.branch);
    let new_key = || {
        session_file::fresh_key(&mut SystemRandom)
            .ok_or_else(|| invalid_request_error("invalid key"))
    };
    let spawn = Spawn {
        key: request.parent,
        worker_key: new_key()?,
        keeper_key: new_key()?,
        name,
        title: Str::new(title)
            .map_err(|_| invalid_request_error("the title must have 1 to 64 characters"))?,
        prompt,
        scope: request.scope,
        harness: harness.and_then(|harness| ClientKind::parse(harness.name()).ok()),
        cwd: cwd.to_str().and_then(|cwd| Str::new(cwd).ok()),
        branch: branch.and_then(|branch| Str::new(branch).ok()),
        no_push: request.no_push,
        groups: List::new(request.groups)
            .map_err(|_| invalid_request_error("a worker can be in at most 16 groups"))?,
        peek: request.peek,
        idempotency_key: request.key,
        external: None,
    };
    let WorkerRequest { job, limit_seconds, no_ask, offered, is_typed, channels, .. } = request;
    Ok(WorkerLaunchPlan {
        daemon: DaemonLocation::at(place),
        spawn,
        job,
        cwd: cwd.into(),
        worktree,
        subject,
        is_titled,
        limit_seconds,
        no_ask,
        offered,
        is_typed,
        channels,
        rests_after: None,
        continues: request.continues,
    })
}

fn validate_prompt(prompt: &str) -> Result<Str<1, PROMPT_BYTES>, WorkerError> {
    if prompt.trim().is_empty() || prompt.contains('\0') {
        return Err(WorkerError::new(
            Code::InvalidRequest,
            "the prompt is empty or contains a NUL character",
        ));
    }
    match Str::new(prompt) {
        Ok(text) if prompt.len() <= PROMPT_BYTES => Ok(text),
        _ => Err(WorkerError::new(
            Code::TooLarge,
            format!("the prompt is longer than {PROMPT_BYTES} bytes"),
        )),
    }
}

/// Returns `<program>-<suffix>`, with the characters that a name cannot have left out.
fn default_name(program: &str) -> Option<SessionName> {
    let is_allowed_char = |c: &char| c.is_ascii_alphanumeric() || "._-".contains(*c);
    let base: String =
        program.to_ascii_lowercase().chars().filter(is_allowed_char).take(40).collect();
    let base = base.trim_start_matches(['.', '_', '-']);
    SessionName::parse(&format!(
        "{}-{}",
        if base.is_empty() { "worker" } else { base },
        messaging_worktree::random_suffix()
    ))
    .ok()
}
