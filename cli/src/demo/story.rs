//! The default demo: your own agents, a colleague's agent, a handoff, and what the relay saw.
//! Spec: §11

use std::path::Path;

use messaging_client::Events;
use messaging_ipc::call;
use messaging_ipc::methods::inbox::{ItemRead, ReadItem};
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::InboxItem;
use serde_json::Value;

use super::handoff;
use super::people::wait_for_request;
use super::printer::DemoPrinter;
use super::processes::DemoProcesses;
use super::protocol::{check_unseen, missing_result_error};
use super::recording_proxy::RecordedFrames;
use super::shell::{DemoShell, ShownOutput};
use super::team::{DemoTeam, ScriptedDevice, next_item, session_key};
use crate::context::CliContext;
use crate::error::CliError;

const OWN_QUESTION: &str = "What will you call the new endpoint?";
const OWN_ANSWER: &str = "POST /refunds. I am writing it now.";
const QUESTION: &str = "Which port does staging use?";
const ANSWER: &str = "Staging uses 9443.";

/// Shows the README's story, on one screen of 80 by 24.
pub(super) async fn run(
    context: &CliContext,
    processes: &mut DemoProcesses,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    printer.print_line("You are Alice. Scripts play the people and the agents; the rest is real.");
    let mut team = DemoTeam::start(processes).await?;
    let shell = DemoShell::new(context, processes.path());
    let (server, mut server_events) = team.add_server(processes, &shell).await?;

    printer.begin_step("Codex on your server asks Claude Code at your desk").await;
    ask_own_agent(&mut team, &server, Some(&mut server_events), printer).await?;

    printer.begin_step("Your agent asks Bob's, and each of you sees what leaves").await;
    let question = ask_colleagues_agent(&mut team, &shell, printer).await?;

    printer.begin_step("You hand your work over to Bob").await;
    handoff::run(&team, &shell, printer).await?;
    show_relays_view(processes.path(), &team.frames, &question, printer).await
}

/// Has a Codex on `device` ask the Claude Code at Alice's desk. `events` are those of `device`, if it is not the desk.
pub(super) async fn ask_own_agent(
    team: &mut DemoTeam,
    device: &ScriptedDevice,
    events: Option<&mut Events>,
    printer: &DemoPrinter<'_>,
) -> Result<(), CliError> {
    device.register_model("docs", "codex").await?;
    team.alice.register_model("api", "claude-code").await?;
    device.send("docs", "alice/api", "message", OWN_QUESTION).await?;
    let question = next_item(&mut team.alice_events).await?;
    printer.print_fact("Codex", read(&team.alice, "api", &question).await?);

    team.alice.reply(&session_key("api"), &question, OWN_ANSWER).await?;
    let answer = next_item(events.unwrap_or(&mut team.alice_events)).await?;
    printer.print_fact("Claude Code", read(device, "docs", &answer).await?);
    Ok(())
}

/// Returns the question, as Bob's agent got it.
async fn ask_colleagues_agent(
    team: &mut DemoTeam,
    shell: &DemoShell<'_>,
    printer: &DemoPrinter<'_>,
) -> Result<InboxItem, CliError> {
    let bobs_shell = shell.for_home("bob");
    team.bob.register_model("ops", "codex").await?;
    team.alice.send("api", "bob/ops", "message", QUESTION).await?;
    printer.print_fact("you confirm", allow_next(&team.alice, shell).await?);

    printer.print_fact("Bob approves", allow_next(&team.bob, &bobs_shell).await?);
    let question = next_item(&mut team.bob_events).await?;
    team.bob.reply(&session_key("ops"), &question, ANSWER).await?;
    let answer = allow_next(&team.bob, &bobs_shell).await?;
    next_item(&mut team.alice_events).await?;
    printer.print_fact("Bob confirms", answer);
    Ok(question)
}

/// Says yes to the message that waits for a person, and returns its text.
async fn allow_next(device: &ScriptedDevice, shell: &DemoShell<'_>) -> Result<String, CliError> {
    let request = wait_for_request(&device.0).await?;
    shell.run_messaging(&["request", "once", request.id.as_ref()], ShownOutput::Nothing, 0)?;
    Ok(request.preview.one_line(200))
}

pub(super) async fn read(
    device: &ScriptedDevice,
    agent: &str,
    item: &InboxItem,
) -> Result<String, CliError> {
    let key = SessionKey::parse(&session_key(agent))
        .map_err(|_| missing_result_error("a session key"))?;
    match device.0.call::<call::ItemRead>(&ReadItem { key, id: item.id }).await? {
        ItemRead::Received { message, .. } => Ok(message.text()),
        ItemRead::Sent { .. } => Err(missing_result_error("the message")),
    }
}

async fn show_relays_view(
    folder: &Path,
    frames: &RecordedFrames,
    question: &InboxItem,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    printer.begin_step("What the relay saw of that").await;
    let envelope =
        frames.find_envelope(&question.id).ok_or_else(|| missing_result_error("the envelope"))?;
    let envelope = Value::Object(envelope);
    let text =
        |pointer: &str| envelope.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let format_address = |end: &str| {
        format!("{}/{}", text(&format!("/{end}/person")), text(&format!("/{end}/agent")))
    };
    let body = text("/body");

    printer.print_fact(
        "a message",
        format!("from {} to {}, and its time", format_address("from"), format_address("to")),
    );
    printer
        .print_fact("its body", format!("{body:.20}… ({} characters of ciphertext)", body.len()));
    printer.print_fact(
        "the text",
        check_unseen(
            folder,
            frames,
            &[OWN_QUESTION, OWN_ANSWER, QUESTION, ANSWER, handoff::NOTE, handoff::PROMPT],
        )?,
    );
    Ok(())
}
