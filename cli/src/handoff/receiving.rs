//! Continues a handoff: shows it, asks, creates its worktree, and opens the person's harness there.
//! Spec: §11 "Handoffs"
//!
//! The worktree inherits the person's trust in their repository, so nothing starts in it before they agree. The sender
//! is answered last, so that a handoff that fails on the way keeps waiting.

use std::ffi::OsString;
use std::path::Path;

use messaging_actions::handoff::HandoffSender;
use messaging_actions::workers::{installed_harnesses, run_blocking};
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_harness::save::{SAVED, SaveFolder};
use messaging_harness::table::Harness;
use messaging_runtime::program::quoted;
use messaging_runtime::stop::TerminationSignals;
use messaging_transcripts::TranscriptCatalog;
use messaging_worker::handoff::{self, HandoffHarness, HandoffWindow};
use messaging_worktree::{IncomingWork, Worktree};
use serde_json::json;

use super::files::HandoffFiles;
use super::preview::HandoffPreview;
use super::waiting::ReceivedHandoff;
use super::{clone, step_error};
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::terminal::prompt;
use crate::terminal::render::path::display_folder;
use crate::terminal::render::question::render_section;
use crate::terminal::render::{CliOutput, wrap_with_prefix};
use crate::terminal::screen::OutputSettings;
use crate::why::passages::read_catalog;

/// The name of the saved text, for a harness that cannot store it.
const SAVED_TEXT: &str = "handoff.txt";
/// How many changed settings are named.
const MOST_SETTINGS: usize = 100;

#[derive(Debug, Default)]
pub(crate) struct ContinueOptions {
    pub(crate) harness: Option<Harness>,
    pub(crate) no_open: bool,
    pub(crate) arguments: Vec<OsString>,
}

pub(crate) async fn run(
    context: &CliContext,
    handoff: &ReceivedHandoff,
    options: ContinueOptions,
) -> Result<CliOutput, CliError> {
    handoff.require_confirmed(context).await?;
    let sender = handoff.sender.name();
    let place = context.socket_location()?;
    let files = HandoffFiles::download(context, &handoff.content, &sender).await?;
    let catalog = read_catalog(&context.home()?)?;
    let Some(clone) = clone::find(context, &files, &catalog).await? else { return Ok(later()) };
    let harness = choose_harness(options.harness, &catalog, clone.root(), &files)?;
    let storing = match harness {
        Some(harness) => find_storing(context, harness, clone.root()).await?,
        None => None,
    };
    if !clone::fetch_bases(context, &files, &clone, &sender).await? {
        return Ok(later());
    }
    let work = clone::check_work(context, &files, &clone)?;
    let with = harness.map(|harness| format!(" with {}", harness.row().title)).unwrap_or_default();
    let question =
        format!("Continue it{with}, in a new worktree of {}?", display_folder(clone.root()));
    if !ask(context, &handoff.sender, &files, &work, &question).await? {
        return Ok(later());
    }

    handoff.require_waiting(context).await?;
    let text = files.manifest.to_prompt(&handoff.sender, &files.note, &work.contents);
    let name = files.manifest.worktree_name().ok_or(CliError::new(Code::Internal, "no name"))?;
    drop(files);
    let create = run_blocking(move || handoff::create_worktree(work, &name, harness));
    let (worktree, notes) = context
        .with_progress("creating the worktree", create)
        .await
        .map_err(step_error("create the worktree"))?;
    let window = match storing {
        Some(storing) => context
            .with_progress("storing the conversation", storing.store(&place, &worktree, &text))
            .await
            .map(Some)
            .map_err(step_error("have the harness store the conversation")),
        None => SaveFolder::for_agent(worktree.path(), &handoff.id)
            .and_then(|folder| folder.write_new(SAVED_TEXT, text.as_bytes()))
            .map(|()| None)
            .map_err(CliError::from),
    };
    // The person has done nothing in it yet.
    let window = window.inspect_err(|_| drop(worktree.remove(clone.root(), true)))?;

    for note in &notes {
        context.print_note(note);
    }
    if let Err(fault) = handoff.answer(context).await {
        context.print_note(&format!("Warning: {sender} was not told: {}.", fault.message));
    }
    let output = report(handoff, &worktree, harness, window.as_ref());
    let opens = !options.no_open && prompt::can_ask() && !context.globals.json;
    if !opens {
        return Ok(output);
    }
    let Some(window) = window else { return Ok(output) };

    // Ctrl-C is the harness's.
    let _endings = TerminationSignals::listen();
    let status = window.open(&place, &options.arguments);
    let exit = if status.is_ok_and(|status| status.success()) {
        CliExitCode::Done
    } else {
        CliExitCode::Failed
    };
    Ok(CliOutput { exit, ..output })
}

fn later() -> CliOutput {
    let text = "Nothing was changed. The handoff keeps waiting.\n".to_owned();
    CliOutput { text, ..CliOutput::declined() }
}

/// Prefers the harness that the person last used in their clone, and then the sender's.
fn choose_harness(
    named: Option<Harness>,
    catalog: &TranscriptCatalog,
    root: &Path,
    files: &HandoffFiles,
) -> Result<Option<Harness>, CliError> {
    let installed: Vec<_> = installed_harnesses().iter().map(|preset| preset.harness()).collect();
    if let Some(missing) = named.filter(|named| !installed.contains(named)) {
        let why = format!("the program {} is not on your PATH", missing.row().command);
        return Err(
            CliError::new(Code::NotFound, why).with_remedy("install it, or omit --harness.")
        );
    }

    let used = catalog.in_checkout(root).into_iter().map(|(saved, _)| saved.settings.harness);
    let senders = files.manifest.dialogue.as_ref().map(|dialogue| dialogue.harness);
    let preferred = used.chain(senders).map(|harness| harness.table_entry());
    let mut choices = named.into_iter().chain(preferred).chain(installed.iter().copied());
    Ok(choices.find(|harness| installed.contains(harness)))
}

/// Returns `None` if the harness cannot store a text. Errors: it is not signed in.
async fn find_storing(
    context: &CliContext,
    harness: Harness,
    checkout: &Path,
) -> Result<Option<HandoffHarness>, CliError> {
    let Some(storing) = HandoffHarness::of(harness).await else { return Ok(None) };
    let place = context.socket_location()?;
    let row = harness.row();
    let check = storing.is_signed_in(&place, checkout);
    let is_signed_in = context.with_progress(&format!("starting {}", row.title), check).await;
    if is_signed_in.map_err(step_error("start the harness"))? {
        return Ok(Some(storing));
    }
    Err(CliError::new(Code::InvalidState, format!("{} is not signed in", row.title)).with_remedy(
        format!("run `{}` and sign in, or choose another with --harness.", row.command),
    ))
}

/// Shows the handoff with what it would run, and returns whether the person agrees.
///
/// Errors: `--yes` is given for a colleague's work that changes what runs.
async fn ask(
    context: &CliContext,
    sender: &HandoffSender,
    files: &HandoffFiles,
    work: &IncomingWork,
    question: &str,
) -> Result<bool, CliError> {
    let screen = OutputSettings::for_questions();
    let preview =
        HandoffPreview { manifest: &files.manifest, note: &files.note, contents: &work.contents };
    let mut risks = String::new();
    if !work.changed_settings.is_empty() {
        let (named, others) =
            work.changed_settings.split_at(work.changed_settings.len().min(MOST_SETTINGS));
        let mut names: Vec<_> = named.iter().map(|name| one_line(name, 200)).collect();
        names.extend((!others.is_empty()).then(|| format!("and {} more", others.len())));
        let heading = "These files differ from yours, and can run commands or instruct your agent:";
        risks += &render_section(&screen, heading, &names.join(", "));
    }
    if let Some(command) = &work.setup {
        risks +=
            &render_section(&screen, "Your setup command will run the work's scripts:", command);
    }
    if !context.globals.json || !context.globals.yes {
        context.print_to_stderr(&(preview.render_for_receiver(&sender.name()) + &risks));
    }

    let needs_terminal = !risks.is_empty() && matches!(sender, HandoffSender::Colleague(_));
    if needs_terminal && !prompt::can_ask() {
        let why = "a colleague's work that changes what runs must be confirmed in a terminal";
        return Err(CliError::new(Code::Forbidden, why)
            .with_remedy("run the command in your own terminal."));
    }
    if !needs_terminal && (context.globals.yes || !prompt::can_ask()) {
        return context.confirm(question).await;
    }
    let rows = wrap_with_prefix(screen.columns(), "", "  ", question).join("\n");
    loop {
        match prompt::ask_for_choice(&format!(
            "{rows}\n[y] yes   [m] read all of it   [Enter] later\n> "
        ))
        .await?
        .as_str()
        {
            "y" | "yes" => return Ok(true),
            "m" => preview.page(context, &sender.name(), work.patches()),
            "" | "n" | "no" => return Ok(false),
            _ => {}
        }
    }
}

fn report(
    handoff: &ReceivedHandoff,
    worktree: &Worktree,
    harness: Option<Harness>,
    window: Option<&HandoffWindow>,
) -> CliOutput {
    let name = worktree.id();
    let folder = quoted(&worktree.path().to_string_lossy());
    let saved = window.is_none().then(|| format!("{SAVED}/{}/{SAVED_TEXT}", handoff.id));
    let mut text =
        format!("The work is in the worktree {name}. To open its conversation:\n  cd {folder}\n");
    if let Some(harness) = harness {
        let arguments = window.map(|window| window.arguments().join(" ")).unwrap_or_default();
        text += &format!("  {}\n", format!("{} {arguments}", harness.row().command).trim_end());
    }
    if let Some(saved) = &saved {
        text += &format!("Then tell your agent:\n  Read {saved} and go on.\n");
    }
    let json = json!({
        "id": handoff.id, "worktree": name, "folder": worktree.path(), "harness": harness.map(Harness::name),
        "conversation": window.map(HandoffWindow::conversation), "savedText": saved,
    });
    CliOutput::new(json, text)
        .with_note(format!("Next: `messaging diff {name}`, and then `merge`, `pr` or `discard`."))
}
