//! The demo: real programs and scripted agents in a temporary folder.
//! Spec: §11

mod accounts;
mod directory;
mod handoff;
mod people;
mod printer;
mod processes;
mod protocol;
mod recording_proxy;
mod repository;
mod shell;
mod story;
mod team;
mod ui_scenario;
mod websocket;
mod workers;

use std::process::Command;
use std::time::Duration;

use messaging_core::code::Code;
use messaging_runtime::process;
use messaging_runtime::stop::TerminationSignals;
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;
use printer::DemoPrinter;
use processes::DemoProcesses;
use shell::DemoShell;
use ui_scenario::UiDemoScenario;

/// Which demo runs.
#[derive(Clone, Copy)]
pub(crate) enum DemoScript {
    Story,
    Agents,
    Protocol,
    Directory,
}

/// Runs the demo once. Even if it ends early, its programs are stopped and its folder is deleted.
pub(crate) async fn run(
    context: &CliContext,
    script: DemoScript,
    keep: bool,
    pause: Duration,
) -> Result<CliOutput, CliError> {
    let mut termination_signals = TerminationSignals::listen();
    let mut processes = DemoProcesses::create(keep)?;
    let mut printer = DemoPrinter::new(context, pause);
    let script_future = async {
        match script {
            DemoScript::Story => {
                story::run(context, &mut processes, &mut printer).await.map(|()| json!({}))
            }
            DemoScript::Agents => {
                workers::run(context, &mut processes, &mut printer).await.map(|()| json!({}))
            }
            DemoScript::Directory => {
                let reminders = printer
                    .print_when_silent("for the directory, which signs changes every five seconds");
                tokio::select! {
                    result = directory::run(&mut processes, &mut printer) => result,
                    never = reminders => match never {},
                }
            }
            DemoScript::Protocol => protocol::run_demo(&mut processes, &mut printer).await,
        }
    };
    let script_result = tokio::select! {
        biased;
        () = termination_signals.next() => Err(CliError {
            exit: CliExitCode::Interrupted,
            ..CliError::new(Code::Internal, "the demo was interrupted").with_remedy("run it again.")
        }),
        told = script_future => told,
    };
    let kept_folder = processes.kept_folder();
    // Stop the programs and then delete the folder, even if the demo failed.
    let shutdown_result = processes.shut_down().await;
    let mut document = script_result?;
    shutdown_result?;

    if let (Some(folder), Some(members)) = (&kept_folder, document.as_object_mut()) {
        members.insert("folder".to_owned(), folder.display().to_string().into());
    }
    let folder = kept_folder
        .map_or_else(|| "deleted.".to_owned(), |folder| format!("kept: {}", folder.display()));
    let closing_message = format!("\nEverything has stopped, and the folder is {folder}\n");
    let next_step = "Next: `messaging init` sets up your own agents.";
    Ok(CliOutput::new(document, closing_message).with_note(next_step))
}

/// Opens the terminal interface on a small live scenario, and stops the scenario when the interface
/// closes.
pub(crate) async fn run_ui(context: &CliContext, keep: bool) -> Result<CliOutput, CliError> {
    prompt::require_terminal(context)?;
    let mut termination_signals = TerminationSignals::listen();
    let mut processes = DemoProcesses::create(keep)?;
    let shell = DemoShell::new(context, processes.path());
    // Only Codex can be continued without hooks, when the person asks for a change.
    let has_scripts = repository::create(&shell, &[repository::CODEX]).is_ok();
    let setup_future = UiDemoScenario::set_up(&mut processes, &shell, has_scripts);
    let scenario = tokio::select! {
        biased;
        () = termination_signals.next() => Ok(None),
        scenario = context.with_progress("setting the scene", setup_future) => scenario.map(Some),
    };

    let ui_result = match scenario {
        Ok(Some(scenario)) => {
            play_scenario_with_ui(scenario, shell.ui_command()?, &mut termination_signals).await
        }
        Ok(None) => Ok(CliExitCode::Interrupted),
        Err(error) => Err(error),
    };
    let kept_folder = processes.kept_folder();
    processes.shut_down().await?;
    let note = kept_folder.map(|folder| format!("Kept {}.", folder.display()));
    Ok(CliOutput { note, exit: ui_result?, ..CliOutput::already_printed() })
}

/// Plays the scenario until the interface exits. That is a process of its own, so that the workers and
/// checks that it starts get none of the person's harnesses, keys, settings or folders.
async fn play_scenario_with_ui(
    scenario: UiDemoScenario,
    interface: Command,
    endings: &mut TerminationSignals,
) -> Result<CliExitCode, CliError> {
    let interface_error = |reason: &dyn std::fmt::Display| {
        CliError::local_failure(
            format!("the demo's interface failed: {reason}"),
            "run the demo again.",
        )
    };
    let mut ui_process = tokio::process::Command::from(interface)
        .spawn()
        .map_err(|error| interface_error(&error))?;
    let scenario_task = tokio::spawn(scenario.play());
    let status = tokio::select! {
        status = ui_process.wait() => Some(status),
        () = endings.next() => None,
    };
    scenario_task.abort();

    match status.transpose().map_err(|error| interface_error(&error))? {
        Some(status) if status.success() => Ok(CliExitCode::Done),
        Some(status) if status.code() == Some(130) => Ok(CliExitCode::Interrupted),
        Some(status) => Err(interface_error(&status)),
        None => {
            // The interface restores the terminal before it exits.
            let _ = ui_process.id().map(process::terminate);
            let _ = ui_process.wait().await;
            Ok(CliExitCode::Interrupted)
        }
    }
}
