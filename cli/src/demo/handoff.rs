//! The demo's handoff: Alice sends a conversation and an uncommitted change, and Bob continues them.
//! Spec: §11 "Handoffs"

use std::fs;

use messaging_client::{Place, files};
use messaging_ipc::call;
use messaging_ipc::scalars::{SessionKey, Target};
use messaging_runtime::files::IoResultExt as _;
use messaging_share::ShareHarness;
use messaging_transcripts::{EntryKind, HandoffDialogue, HandoffStep, PlaceError};
use messaging_worktree::WorktreeRegistry;
use messaging_worktree::repository::Repository;

use super::people::wait_for_request;
use super::printer::DemoPrinter;
use super::protocol::missing_result_error;
use super::repository::{self, FILE};
use super::shell::DemoShell;
use super::team::{DemoTeam, session_key};
use crate::error::CliError;
use crate::handoff::{sending, step_error};

pub(super) const NOTE: &str = "Refunds still fail.";
pub(super) const PROMPT: &str = "Fix the refund test.";
const CHANGE: &str = "price = round(fetch_price(item), 2)\n";

pub(super) async fn run(
    team: &DemoTeam,
    shell: &DemoShell<'_>,
    printer: &DemoPrinter<'_>,
) -> Result<(), CliError> {
    if let Err(reason) = repository::create(shell, &[]) {
        printer.print_fact("left out", reason);
        return Ok(());
    }
    let changed = shell.project_dir().join(FILE);
    fs::write(&changed, CHANGE).with_path("write", &changed)?;
    // This process bundles the work with the person's git settings, whose filters must not run.
    let info = shell.project_dir().join(".git/info");
    fs::create_dir_all(&info)
        .and_then(|()| fs::write(info.join("attributes"), "* -filter -text\n"))
        .with_path("write in", &info)?;
    printer.print_command("messaging", &["handoff", "bob", NOTE], None);
    send(team, shell).await?;
    wait_for_request(&team.bob.0).await?;

    printer.print_command("messaging", &["continue"], Some("on Bob's computer"));
    let bobs_shell = shell.for_home("bob");
    bobs_shell.clone_project().map_err(step_error("clone the repository"))?;
    let continued = bobs_shell.read_messaging(&["continue"])?;
    let read = |name: Option<&str>| {
        let folder = std::path::Path::new(continued["folder"].as_str()?);
        fs::read_to_string(folder.join(name?)).ok()
    };
    let has_conversation =
        read(continued["savedText"].as_str()).is_some_and(|text| text.contains(PROMPT));
    if !has_conversation || read(Some(FILE)).as_deref() != Some(CHANGE) {
        return Err(missing_result_error("the work that was handed over"));
    }
    printer.print_fact("Bob has", format!("your conversation, and your uncommitted {FILE}"));
    Ok(())
}

/// Sends what `handoff` would. The command itself shows its preview only to a person at a keyboard.
async fn send(team: &DemoTeam, shell: &DemoShell<'_>) -> Result<(), CliError> {
    let repository = Repository::isolated(&shell.project_dir(), shell.bin_dir().as_os_str())
        .map_err(PlaceError::from)?;
    let steps = [(EntryKind::Person, PROMPT), (EntryKind::Agent, "Rounding is not the cause.")];
    let dialogue = HandoffDialogue {
        harness: ShareHarness::ClaudeCode,
        earlier: None,
        steps: steps.map(|(kind, text)| HandoffStep { kind, text: text.to_owned() }).into(),
        is_cut: false,
        last_test: None,
    };
    let source = sending::HandoffSource {
        registry: WorktreeRegistry::new(shell.home().join("worktrees"), Vec::new()),
        repository,
        dialogue: Some(dialogue),
        note: NOTE.to_owned(),
        left_files: Vec::new(),
        closed_folders: Vec::new(),
    };
    let bundle = shell.home().join("work.bundle");
    let prepared = sending::prepare(source, &bundle).map_err(step_error("hand the work over"))?;

    let place = Place::home(&shell.home().join("alice"));
    let outgoing = sending::files(&prepared.manifest, &bundle)?;
    let stored = files::store(&place, outgoing, true, &mut |_| {})?;
    team.alice.register_agent("cli", "cli", "main").await?;
    let key = SessionKey::parse(&session_key("cli")).map_err(|_| missing_result_error("a key"))?;
    let to = Target::parse("bob/cli").map_err(|_| missing_result_error("an address"))?;
    let message = sending::message(key, to, NOTE.to_owned(), &stored)?;
    team.alice.0.call::<call::MsgSend>(&message).await?;
    Ok(())
}
