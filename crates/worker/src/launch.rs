//! Starts a worker's command through the gate process, and sets up its session file,
//! environment variables and prompt.
//! Spec: §11 "Workers"

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::{Child, Stdio};

use messaging_core::ids::ClientKind;
use messaging_harness::save;
use messaging_harness::session_file::SessionFileRecord;
use messaging_harness::session_file::worker::{self, WorkerSessionFile};
use messaging_harness::settings::UserSettingsDirs;
use messaging_harness::setup::hidden_home;
use messaging_harness::table::WorkerLaunchContext;
use messaging_harness::table::sibling_worktree::FolderTrustOverride;
use messaging_harness::transcript::HarnessEventParser;
use messaging_ipc::methods::worker::Start;
use messaging_ipc::shapes::{SessionTier, Worker};
use messaging_runtime::group::ProcessGroup;
use messaging_runtime::program;
use messaging_worktree::git;
use tempfile::NamedTempFile;

use super::briefing::WorkerBriefing;
use super::gate::{self, WorkerGateInput, WorkerGateOutcome};
use super::preset::WorkerInvocation;
use super::{GATE, OfferWorkerOptions, WorkerJob, WorkerLaunchPlan, Worktree, acp};

/// A command that has been started.
pub(super) struct LaunchedWorkerCommand {
    pub(super) group: ProcessGroup,
    pub(super) child: Child,
    pub(super) session_file: WorkerSessionFile,
    pub(super) format: WorkerOutputFormat,
    /// A note for the person about what the worker may do.
    pub(super) note: Option<String>,
    /// The gate's answer.
    pub(super) outcome: WorkerGateOutcome,
}

/// What a command prints on its standard output.
pub(super) enum WorkerOutputFormat {
    Text,
    Events(HarnessEventParser),
    /// The Agent Client Protocol. The keeper gives the agent this task.
    Acp(Box<acp::AcpWorkerTask>),
}

/// Starts the command, and returns once it runs.
pub(super) fn launch(
    plan: WorkerLaunchPlan,
    worker: &Worker,
    worktree: Option<&Worktree>,
) -> io::Result<LaunchedWorkerCommand> {
    let in_worktree = worktree.is_some();
    worktree.map_or(Ok(()), |worktree| worktree.require_inside(plan.cwd.as_ref()))?;
    if let Some(OfferWorkerOptions { task, message, .. }) = &plan.offered {
        save::save_attachments(plan.cwd.as_ref(), task, message, &plan.daemon.place())
            .map_err(|error| io::Error::other(error.message))?;
    }
    let session_file = create_session_file(&plan)?;
    let WorkerLaunchPlan { daemon, spawn, job, cwd, no_ask, is_typed, is_titled, offered, .. } =
        plan;
    let trust = worktree.map_or(Ok(None), |worktree| {
        super::worktree::trust_override(worktree, job.harness(), cwd.as_ref())
    })?;
    let folder =
        messaging_harness::folder::state_dir(&daemon.place()).ok_or(io::ErrorKind::NotFound)?;
    let is_agent = !matches!(job, WorkerJob::Command(_));
    let mut task = None;
    let mut piped_prompt = None;
    let (invocation, input) = match job {
        WorkerJob::Command(argv) => {
            (WorkerInvocation { argv, ..WorkerInvocation::default() }, None)
        }
        WorkerJob::Harness { preset, prompt, mut extra, resume } => {
            let briefing = WorkerBriefing::new(&prompt, is_typed, is_titled, worker);
            let input = briefing.input_for(preset.harness(), &extra);
            let file = if input.needs_pipe {
                piped_prompt = Some(input.text);
                None
            } else {
                let mut file = NamedTempFile::new_in(&folder)?;
                file.write_all(input.text.as_bytes())?;
                Some(file.into_temp_path())
            };
            // These come first, so that no argument of the caller's can take them for its value.
            extra.splice(..0, input.arguments.iter().map(OsString::from));

            let settings_dirs = &UserSettingsDirs::of_this_process();
            let home = if offered.is_some() { daemon.home.as_deref() } else { None };
            let hidden_home_path = home.map(|home| hidden_home::path(home, settings_dirs));
            let launch_context = WorkerLaunchContext {
                places: settings_dirs,
                cwd: cwd.as_ref(),
                extra,
                edits: in_worktree,
                is_offered: offered.is_some(),
                hidden: hidden_home_path.as_deref(),
                state: &folder,
            };
            let invocation = preset.invocation(launch_context, resume);
            let notes = invocation.note.iter().cloned().chain(input.note);
            let note = notes.reduce(|all, next| format!("{all} {next}"));
            (WorkerInvocation { note, ..invocation }, file)
        }
        WorkerJob::Acp { argv, prompt, resume } => {
            let prompt = WorkerBriefing::new(&prompt, is_typed, is_titled, worker).text();
            let session_file = session_file.load().ok_or_else(|| {
                io::Error::new(
                    io::ErrorKind::NotFound,
                    "the worker's session file is missing or damaged",
                )
            })?;
            task = Some(acp::AcpWorkerTask {
                place: daemon.place(),
                session_file,
                prompt,
                resume,
                asks: !no_ask,
            });
            let note = "The agent's own settings decide what it asks you about. It may edit files and run commands without asking.";
            (
                WorkerInvocation {
                    argv,
                    note: Some(note.to_owned()),
                    ..WorkerInvocation::default()
                },
                None,
            )
        }
    };
    let (started, gate_end) = io::pipe()?;
    let mut command = program::this_program()?;
    if is_agent && git::is_among_worktrees(cwd.as_ref()) {
        // The harness starts outside its sandbox, among the files of its earlier runs.
        git::confine_search_paths(&mut command);
    }
    let mut argv = invocation.argv.into_iter();
    command.arg(GATE).args(argv.next());
    match trust {
        Some(FolderTrustOverride::Argument(argument)) => command.arg(argument),
        Some(FolderTrustOverride::Variable(name, value)) => command.env(name, value),
        None => &mut command,
    };
    command.args(argv).env("PWD", &cwd).current_dir(cwd);
    let is_piped = task.is_some() || piped_prompt.is_some();
    command.stdin(if is_piped { Stdio::piped() } else { gate_end.into() });
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.env_remove("MESSAGING_SESSION_NAME").env_remove("MESSAGING_SESSION_TICKET");
    command.envs(worktree.map(Worktree::variables).transpose()?.into_iter().flatten());
    command.env(worker::VARIABLE, spawn.name.as_str()).envs(invocation.variable);
    let is_persons_command = !is_agent && worker.parent.as_str() == "cli";
    command
        .env_remove(worker::PERSONS_COMMAND)
        .envs(is_persons_command.then_some((worker::PERSONS_COMMAND, "1")));
    command.env_remove(worker::NO_ASK).envs(no_ask.then_some((worker::NO_ASK, "1")));
    let git_variables = if in_worktree { &git::LOCAL_VARIABLES[..] } else { &[] };
    for name in git_variables.iter().chain(&invocation.dropped_variable) {
        command.env_remove(name);
    }
    command.envs(worktree.and_then(Worktree::git_config_variable));
    match &daemon.home {
        Some(home) => command.env("MESSAGING_HOME", home).env_remove("MESSAGING_RUN"),
        None => command.env("MESSAGING_RUN", &daemon.run),
    };
    let start = Start { keeper_key: spawn.keeper_key, continues: plan.continues };
    let failure_file = is_piped.then(|| NamedTempFile::new_in(&folder)).transpose()?;
    let failure_file = failure_file.map(NamedTempFile::into_temp_path);
    let gate_input = WorkerGateInput {
        daemon,
        start,
        input: input.as_ref().map(|path| path.to_path_buf()),
        is_piped,
        failure_file: failure_file.as_ref().map(|path| path.to_path_buf()),
    };
    command.env(gate::VARIABLE, serde_json::to_string(&gate_input)?);
    let (group, mut child) = ProcessGroup::spawn(&mut command)?;
    // Close our copy of the pipe's write end, so that reading ends when the gate executes the
    // command.
    drop(command);
    if let Some(prompt) = piped_prompt
        && let Some(mut input) = child.stdin.take()
    {
        // A long prompt fills the pipe before the command reads it.
        std::thread::spawn(move || input.write_all(prompt.as_bytes()));
    }
    let outcome = match child.stdout.as_mut().zip(failure_file) {
        Some((output, failure_file)) => gate::read_piped_outcome(output, &failure_file),
        None => gate::read_outcome(started),
    };
    // A killed gate writes nothing. The worker's result will report the signal.
    let outcome = outcome.unwrap_or_else(|| Ok(worker.clone()));
    let format = match task {
        Some(task) => WorkerOutputFormat::Acp(Box::new(task)),
        None => invocation.reader.map_or(WorkerOutputFormat::Text, WorkerOutputFormat::Events),
    };
    Ok(LaunchedWorkerCommand { group, child, session_file, format, note: invocation.note, outcome })
}

fn create_session_file(
    WorkerLaunchPlan { daemon, spawn, cwd, channels, .. }: &WorkerLaunchPlan,
) -> io::Result<WorkerSessionFile> {
    let agent = spawn.harness.clone().map_or_else(|| ClientKind::parse(worker::PLAIN_COMMAND), Ok);
    let record = SessionFileRecord {
        key: spawn.worker_key.clone(),
        server: worker::this_process(),
        agent: agent.map_err(io::Error::other)?,
        name: spawn.name.clone(),
        tier: SessionTier::Pull,
        ticket_file: None,
        cwd: Some(cwd.to_string_lossy().into_owned().into()),
        channels: channels.clone(),
        beside: None,
        is_worker: true,
        has_scp_rules: false,
        is_script: false,
    };
    WorkerSessionFile::create(&daemon.place(), &record)
}
