//! `messaging attach`.
//! Spec: §11 "Workers"

use std::ffi::OsString;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::methods::worker::StopWorkers;
use messaging_ipc::scalars::List;
use messaging_runtime::stop::TerminationSignals;
use messaging_worker::{WorkerError, WorkerWindow};

use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::launch;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

/// Open a worker's conversation in its harness's own window
///
/// The window opens in the worker's folder. A running worker is stopped first, after a question. When you close the
/// window, your edits are committed to the worker's branch, and `send`, `diff` and `merge` go on. Only the person can
/// attach, in a terminal.
///
/// Examples:
///   messaging attach tax
///   messaging attach tax -- --model opus
///
/// See also: messaging send, messaging log
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AttachArgs {
    /// The worker
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: SessionName,
    /// More arguments for the harness
    #[arg(last = true, value_name = "ARGUMENTS")]
    arguments: Vec<OsString>,
}

impl AttachArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &mut WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        let name = self.name;
        let socket_location = context.socket_location()?;
        let refusal_error = |why: WorkerError| {
            CliError::new(why.code, why.message)
                .with_remedy(format!("see its work with `messaging log {name}`."))
        };
        let mut record = caller.find_record(name.clone()).await?;
        record.window_harness(&socket_location).map_err(refusal_error)?;
        if !prompt::can_ask() || context.globals.json {
            return Err(CliError::usage(
                "a window needs a terminal, and prints no JSON",
                "run `messaging attach NAME` in your own terminal.",
            ));
        }

        if record.worker.result.is_none() {
            // A worker that is stopped this early could not be continued.
            record.resumable_folder().map_err(|_| {
                CliError::new(Code::InvalidState, format!("worker {name} has no conversation yet"))
                    .with_remedy("try again in a moment.")
            })?;
            if !context
                .confirm(&format!(
                    "Stop {name}, and the workers that it started. Its work is kept."
                ))
                .await?
            {
                return Ok(CliOutput::declined());
            }
            let names = vec![record.worker.name.clone()];
            let stop_params = StopWorkers {
                key: caller.key.clone(),
                names: List::first(names.clone()),
                all: false,
            };
            caller.link.call::<call::WorkerStop>(&stop_params).await?;
            caller.wait(names, false).await?;
            record = caller.find_record(name.clone()).await?;
        }

        let window = WorkerWindow::prepare(&socket_location, &record).map_err(refusal_error)?;
        // A run that began before the lock would share the conversation.
        let latest_worker = caller.find_record(name.clone()).await?.worker;
        if latest_worker.task != record.worker.task || latest_worker.result.is_none() {
            return Err(CliError::new(
                Code::InvalidState,
                format!("worker {name} is running again"),
            )
            .with_remedy("run the command again."));
        }
        if !launch::confirm_settings(
            context,
            window.folder(),
            &window.changed_settings(&socket_location),
        )
        .await?
        {
            return Ok(CliOutput::declined());
        }
        if self.arguments.is_empty()
            && let Some(hint) = launch::earlier_arguments(&record)
        {
            context.print_note(&hint);
        }

        // Ctrl-C is the harness's, and the files are committed after a hangup too.
        let _endings = TerminationSignals::listen();
        let (status, warnings) =
            window.open(&socket_location, &mut record, self.arguments).map_err(|error| {
                CliError::local_failure(
                    format!("the window of {name} failed: {}", one_line(&error.to_string(), 600)),
                    "check that the harness is on your PATH.",
                )
            })?;
        for warning in &warnings {
            context.print_note(&format!("Warning: {warning}"));
        }

        let review_hint = if record.worktree().is_some() {
            format!(", or review it with `messaging diff {name}`")
        } else {
            String::new()
        };
        let exit_code = if status.success() { CliExitCode::Done } else { CliExitCode::Failed };
        let next_step_hint =
            format!("Next: continue it with `messaging send {name} TEXT`{review_hint}.");
        Ok(CliOutput { exit: exit_code, ..CliOutput::already_printed().with_note(next_step_hint) })
    }
}
