//! The demo: real programs, a team of two, one encrypted message, and what the relay saw of it.
//! Spec: §11

mod people;
mod printer;
mod processes;
mod recording_proxy;
mod script;
mod ui_scenario;
mod websocket;

use std::time::Duration;

use messaging_core::code::Code;
use messaging_runtime::stop::TerminationSignals;

use crate::commands::ui;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::render::CliOutput;
use printer::DemoPrinter;
use processes::DemoProcesses;

/// Runs the demo once. Even if it ends early, its programs are stopped and its folder is deleted.
pub(crate) async fn run(
    context: &CliContext,
    keep: bool,
    pause: Duration,
) -> Result<CliOutput, CliError> {
    let mut household = DemoProcesses::create(keep)?;
    let mut endings = TerminationSignals::listen();
    let mut teller = DemoPrinter::new(context, pause);
    let told = tokio::select! {
        told = script::run_demo(&mut household, &mut teller) => told,
        () = endings.next() => Err(CliError {
            exit: CliExitCode::Interrupted,
            ..CliError::new(Code::Internal, "the demo was interrupted").next("run it again.")
        }),
    };
    let kept = household.kept_folder();
    // Stop the programs and then delete the folder, even if the demo failed.
    let ended = household.end().await;
    let mut document = told?;
    ended?;
    teller.fact("stopped", "both daemons and the relay");
    match (kept, document.as_object_mut()) {
        (Some(folder), Some(members)) => {
            teller.fact("folder", format!("kept: {}", folder.display()));
            members.insert("folder".to_owned(), folder.display().to_string().into());
        }
        _ => teller.fact("folder", "deleted"),
    }
    Ok(CliOutput::new(document, "\n"))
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
            .step("setting the scene", ui_scenario::UiDemoScenario::set(&mut household))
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
