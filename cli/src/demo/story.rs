//! The default demo, with a colleague's question, and that of `--agents`, with your own agents and two workers.
//! Spec: §11

use std::path::Path;

use messaging_ipc::call;
use messaging_ipc::methods::inbox::{ItemRead, ReadItem};
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::InboxItem;
use serde_json::Value;

use super::printer::DemoPrinter;
use super::processes::DemoProcesses;
use super::protocol::{check_unseen, missing_result_error};
use super::question::{self, ANSWER, QUESTION};
use super::recording_proxy::RecordedFrames;
use super::repository;
use super::shell::{DemoShell, ShownOutput};
use super::team::{DemoTeam, ScriptedDevice, next_item, session_key};
use crate::context::CliContext;
use crate::error::CliError;

const OWN_QUESTION: &str = "What will you call the new endpoint?";
const OWN_ANSWER: &str = "POST /refunds. I am writing it now.";

/// Shows a colleague's question, on one screen of 80 by 24.
pub(super) async fn run(
    context: &CliContext,
    processes: &mut DemoProcesses,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    printer
        .print_line("You are Alice, in a temporary folder. A script plays Bob; the rest is real.");
    let mut team = DemoTeam::start(processes).await?;
    let shell = DemoShell::new(context, processes.path());

    let has_repository = repository::create(&shell, &[]).is_ok();
    let question = question::run(context, &mut team, &shell, printer, has_repository).await?;
    show_relays_view(processes.path(), &team.frames, &question, printer).await
}

/// Shows the person's own agents, and then two workers.
pub(super) async fn run_agents(
    context: &CliContext,
    processes: &mut DemoProcesses,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    printer.print_line(
        "You are Alice, in a temporary folder. Scripts play the agents; the rest is real.",
    );
    printer.print_line("Where a command asks for confirmation, the demo answers yes.");
    let mut team = DemoTeam::start(processes).await?;
    team.alice.register_agent("docs", "codex", "main").await?;
    team.alice.register_agent("api", "claude-code", "main").await?;
    ask_own_agent(&mut team, printer).await?;

    let shell = DemoShell::new(context, processes.path());
    match repository::create(&shell, &[repository::CLAUDE, repository::CODEX]) {
        Ok(()) => merge_two_workers(&shell, printer).await,
        Err(reason) => {
            printer.print_line(&format!("\nThe part about workers is left out: {reason}."));
            Ok(())
        }
    }
}

/// Pauses only while no worker runs, so that none writes to the folder as an interruption deletes it.
async fn merge_two_workers(
    shell: &DemoShell<'_>,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    use ShownOutput::{All, Nothing, Stdout};
    let run = |printer: &DemoPrinter<'_>, args: &[&str], comment, shown, status| {
        printer.print_command("messaging", args, comment);
        shell.run_messaging(args, shown, status)
    };

    printer.begin_step("Two workers run in parallel, each in its own git worktree").await;
    for (harness, name, prompt) in
        [("claude", "tax", "Add the tax."), ("codex", "fee", "Add the fee.")]
    {
        run(printer, &["spawn", harness, "--worktree", "--name", name, prompt], None, Stdout, 0)?;
    }
    run(printer, &["wait", "tax", "fee"], Some("both finish"), Nothing, 0)?;

    printer.begin_step("Only work that passes your tests is merged").await;
    printer.print_command("git", &repository::SET_CHECK, Some("once for each repository"));
    run(printer, &["merge", "tax"], None, All, 0)?;
    run(printer, &["check", "fee"], None, All, 1)?;
    run(printer, &["merge", "fee", "--resolve"], Some("hands the failure back"), Stdout, 0)?;
    run(printer, &["wait", "fee"], Some("the worker fixes it"), Nothing, 0)?;
    run(printer, &["merge", "fee"], None, All, 0)?;
    printer.end_step().await;
    Ok(())
}

async fn ask_own_agent(team: &mut DemoTeam, printer: &mut DemoPrinter<'_>) -> Result<(), CliError> {
    printer.begin_step("Your own agents need no approval, across vendors and computers").await;
    team.alice.send("docs", "alice/api", "message", OWN_QUESTION).await?;
    let question = next_item(&mut team.alice_events).await?;
    printer.print_fact("Codex asks", read(&team.alice, "api", &question).await?);

    team.alice.reply(&session_key("api"), &question, OWN_ANSWER).await?;
    let answer = next_item(&mut team.alice_events).await?;
    printer.print_fact("Claude Code", read(&team.alice, "docs", &answer).await?);
    Ok(())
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
    printer.print_fact("the text", check_unseen(folder, frames, &[QUESTION, ANSWER])?);
    Ok(())
}
