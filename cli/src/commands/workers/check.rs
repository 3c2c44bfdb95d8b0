//! `messaging check`, and how a running check is shown.
//! Spec: §11 "Workers"

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_actions::workers::current_folder;
use messaging_core::peer_text::terminal_safe;
use messaging_harness::shell::HookShell;
use messaging_runtime::stop::TerminationSignals;
use messaging_worker::{CheckObserver, MergeError};

use super::merge::merge_error;
use super::work::{FoundWork, WorkName};
use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::text::fence_worker_text;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::terminal::render::CliOutput;

/// Run your tests on what merging a worker's work would produce
///
/// The command is that of `git config messaging.check`, after `messaging.setup`. Both run in a temporary checkout, and run
/// the worker's code with your rights. Exits with 0 if they pass, and with 1 if they fail or take longer than --timeout,
/// which is one hour here.
///
/// Examples:
///   messaging check tax
///   messaging check tax -- npm run lint
///
/// See also: messaging merge, messaging pr
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct CheckArgs {
    /// The worker, or an offer's address or task [default in a terminal: the only one with changes]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: Option<WorkName>,
    /// Run this instead; its result does not count for a merge. One word is a shell's line
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl CheckArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        let work = FoundWork::find(context, caller, "check", self.name).await?;
        let command = match &self.command[..] {
            [] => None,
            [line] => Some(line.clone()),
            words => Some(HookShell::of(false).command_line(words)),
        };
        if command.as_ref().is_some_and(|line| line.trim().is_empty()) {
            return Err(CliError::usage(
                "the command is empty",
                "name one after `--`, or omit it.",
            ));
        }

        let is_agent = context.caller().is_agent();
        let outcome = run_with_check_observer(context, &work, |observer| {
            work.worktree.check(&current_folder(), command, is_agent, observer)
        })?;
        let name = &work.name;
        let output = if is_agent {
            fence_worker_text(context, name.as_str(), outcome.output.trim_end()) + "\n"
        } else {
            String::new()
        };
        let verdict = if outcome.passed { "passed" } else { "failed" };
        let report = CliOutput::of(&outcome, format!("{output}check of {name} {verdict}\n"));

        let exit_code = if outcome.passed { CliExitCode::Done } else { CliExitCode::Failed };
        let next_step_hint = match (outcome.counts, outcome.passed) {
            (false, _) => {
                "Only the result of `git config messaging.check` counts for a merge.".to_owned()
            }
            (true, true) => format!("Next: `messaging merge {name}` or `messaging pr {name}`."),
            (true, false) => format!("Next: {}", failed_check_remedy(&work)),
        };
        Ok(CliOutput { exit: exit_code, ..report.with_note(next_step_hint) })
    }
}

/// Says what to do after a failed check.
pub(super) fn failed_check_remedy(work: &FoundWork) -> String {
    let FoundWork { name, worker, worktree, .. } = work;
    match worker.as_ref().and_then(|worker| worker.harness.as_ref()) {
        Some(_) => {
            format!(
                "give the failure to the worker with `messaging {} {name} --resolve`.",
                work.resolving_verb()
            )
        }
        None if worktree.is_imported() => {
            "ask for a fix with `messaging task reply TASK TEXT`.".to_owned()
        }
        None if work.resolving_verb() == "pr" => format!(
            "run `messaging pr {name} --resolve`, which merges the remote's branch and prints the folder to fix."
        ),
        None => format!(
            "fix the files in {}.",
            messaging_actions::text::safe_line(&worktree.path().to_string_lossy())
        ),
    }
}

/// Runs a step that may start a check. A person sees the check's output as it comes. A signal ends
/// the check, and does not end this program in the middle of a merge.
pub(super) fn run_with_check_observer<T>(
    context: &CliContext,
    work: &FoundWork,
    step: impl FnOnce(&CheckObserver<'_>) -> Result<T, MergeError>,
) -> Result<T, CliError> {
    let is_signalled = listen_for_signals();
    let cancel = || is_signalled.load(Ordering::SeqCst);
    // A model gets only the end, inside a fence.
    let shows_output = !context.globals.json && !context.caller().is_agent();
    let on_line = |line: &str| {
        if shows_output {
            let _ = std::io::stderr().write_all(terminal_safe(line).as_bytes());
        }
    };

    let time_limit =
        context.globals.timeout.map_or(CheckObserver::default().limit, Duration::from_secs);
    step(&CheckObserver { on_line: &on_line, cancel: &cancel, limit: time_limit }).map_err(
        |error| {
            let fault = merge_error(context, work, error);
            if cancel() {
                CliError {
                    exit: CliExitCode::Interrupted,
                    ..fault.with_remedy("run the command again when you want to go on.")
                }
            } else {
                fault
            }
        },
    )
}

/// Returns a flag that a terminating signal sets. A thread listens, because the step blocks this one.
fn listen_for_signals() -> Arc<AtomicBool> {
    let is_signalled = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_signalled);
    let (ready, is_listening) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
            return;
        };
        runtime.block_on(async {
            let mut signals = TerminationSignals::listen();
            let _ = ready.send(());
            signals.next().await;
            flag.store(true, Ordering::SeqCst);
        });
    });

    // Without a runtime the signals keep their default action.
    let _ = is_listening.recv();
    is_signalled
}
