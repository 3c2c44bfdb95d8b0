//! The demo: real programs, a team of two, one encrypted message, and what the relay saw of it.
//! Spec: §11

mod household;
mod people;
mod scene;
mod story;
mod tap;
mod teller;
mod websocket;

use std::time::Duration;

use messaging_core::code::Code;
use messaging_runtime::stop::Endings;

use crate::commands::ui;
use crate::context::Context;
use crate::exit::Exit;
use crate::fault::Fault;
use crate::render::Report;
use household::Household;
use teller::Teller;

/// Runs the demo once. Even if it ends early, its programs are stopped and its folder is deleted.
pub(crate) async fn run(context: &Context, keep: bool, pause: Duration) -> Result<Report, Fault> {
    let mut household = Household::found(keep)?;
    let mut endings = Endings::listen();
    let mut teller = Teller::new(context, pause);
    let told = tokio::select! {
        told = story::tell(&mut household, &mut teller) => told,
        () = endings.next() => Err(Fault {
            exit: Exit::Interrupted,
            ..Fault::new(Code::Internal, "the demo was interrupted").next("run it again.")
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
    Ok(Report::new(document, "\n"))
}

/// Opens the terminal interface on a small live scene, and stops the scene when the interface
/// closes.
pub(crate) async fn run_ui(context: &Context, keep: bool) -> Result<Report, Fault> {
    ui::require_terminal(context)?;
    let mut household = Household::found(keep)?;
    let mut endings = Endings::listen();
    let alice = context.with_home(household.path().join("alice"));
    let show = async {
        let scene = context.step("setting the scene", scene::Scene::set(&mut household)).await?;
        let playing = tokio::spawn(scene.play());
        let shown = ui::open(&alice).await;
        playing.abort();
        shown
    };
    let shown = tokio::select! {
        shown = show => shown,
        () = endings.next() => Ok(Report { exit: Exit::Interrupted, ..Report::printed() }),
    };
    let kept = household.kept_folder();
    household.end().await?;
    Ok(Report { note: kept.map(|folder| format!("Kept {}.", folder.display())), ..shown? })
}
