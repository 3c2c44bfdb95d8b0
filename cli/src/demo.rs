//! The demo: real programs and scripted agents in a temporary folder.
//! Spec: §11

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

use std::time::Duration;

use messaging_core::code::Code;
use messaging_runtime::stop::TerminationSignals;
use serde_json::json;

use crate::commands::ui;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::render::CliOutput;
use printer::DemoPrinter;
use processes::DemoProcesses;

/// Which demo runs.
#[derive(Clone, Copy)]
pub(crate) enum DemoScript {
    Story,
    Protocol,
}

/// Runs the demo once. Even if it ends early, its programs are stopped and its folder is deleted.
pub(crate) async fn run(
    context: &CliContext,
    script: DemoScript,
    keep: bool,
    pause: Duration,
) -> Result<CliOutput, CliError> {
    let mut household = DemoProcesses::create(keep)?;
    let mut endings = TerminationSignals::listen();
    let mut teller = DemoPrinter::new(context, pause);
    let tell = async {
        match script {
            DemoScript::Story => {
                story::run(context, &mut household, &mut teller).await.map(|()| json!({}))
            }
            DemoScript::Protocol => protocol::run_demo(&mut household, &mut teller).await,
        }
    };
    let told = tokio::select! {
        biased;
        () = endings.next() => Err(CliError {
            exit: CliExitCode::Interrupted,
            ..CliError::new(Code::Internal, "the demo was interrupted").next("run it again.")
        }),
        told = tell => told,
    };
    let kept = household.kept_folder();
    // Stop the programs and then delete the folder, even if the demo failed.
    let ended = household.end().await;
    let mut document = told?;
    ended?;

    if let (Some(folder), Some(members)) = (&kept, document.as_object_mut()) {
        members.insert("folder".to_owned(), folder.display().to_string().into());
    }
    let folder =
        kept.map_or_else(|| "deleted.".to_owned(), |folder| format!("kept: {}", folder.display()));
    let ending = format!("\nEverything has stopped, and the folder is {folder}\n");
    Ok(CliOutput::new(document, ending)
        .with_note("Next: `messaging init` sets up your own agents."))
}

/// Opens the terminal interface on a small live scene, and stops the scene when the interface
/// closes.
pub(crate) async fn run_ui(context: &CliContext, keep: bool) -> Result<CliOutput, CliError> {
    ui::require_terminal(context)?;
    let mut household = DemoProcesses::create(keep)?;
    let mut endings = TerminationSignals::listen();
    let alice = context.with_home(household.path().join("alice"));
    let show = async {
        let scene = context
            .step("setting the scene", ui_scenario::UiDemoScenario::set(context, &mut household))
            .await?;
        let playing = tokio::spawn(scene.play());
        let shown = ui::open(&alice).await;
        playing.abort();
        shown
    };
    let shown = tokio::select! {
        shown = show => shown,
        () = endings.next() => Ok(CliOutput { exit: CliExitCode::Interrupted, ..CliOutput::already_printed() }),
    };
    let kept = household.kept_folder();
    household.end().await?;
    Ok(CliOutput { note: kept.map(|folder| format!("Kept {}.", folder.display())), ..shown? })
}
