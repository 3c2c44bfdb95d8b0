//! Chooses the conversation that a handoff takes along.
//! Spec: §11 "Handoffs"

use std::path::Path;

use messaging_actions::time::LocalTimeFormatter;
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_harness::caller::ProcessCallerKind;
use messaging_harness::session_file;
use messaging_runtime::clock;
use messaging_transcripts::{EntryKind, HandoffDialogue};

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::why::passages::{open_catalog, read_catalog};

/// A conversation that was used this shortly before the newest may be the one that the person means.
const RECENT_MS: u64 = 3_600_000;
const MOST_CHOICES: usize = 9;

pub(crate) enum ChosenDialogue {
    Found(HandoffDialogue),
    /// The checkout has none that can be read.
    Missing,
    /// The person has chosen none.
    Declined,
}

/// Returns the conversation of the agent that runs this command. It gets no other, whatever it names.
pub(crate) fn of_agent(context: &CliContext, root: &Path) -> Result<ChosenDialogue, CliError> {
    let ProcessCallerKind::Agent(session) = context.caller() else {
        return Ok(ChosenDialogue::Missing);
    };
    let id = session_file::conversation_of(&context.socket_location()?, &session.key);
    let catalog = read_catalog(&context.home()?)?;
    let mut inside = catalog.in_checkout(root).into_iter();
    let own = inside.find(|(saved, _)| Some(&saved.id) == id.as_ref());
    let dialogue = own.and_then(|(saved, _)| HandoffDialogue::read(&catalog, saved, root));
    Ok(dialogue.map_or(ChosenDialogue::Missing, ChosenDialogue::Found))
}

/// Returns the conversation with this id, or else the newest in the checkout. Among several recent ones, the person chooses.
pub(crate) async fn of_person(
    context: &CliContext,
    root: &Path,
    id: Option<&str>,
) -> Result<ChosenDialogue, CliError> {
    let catalog = open_catalog(context).await.map_err(|fault| {
        fault.with_remedy("run it in your own terminal, or add --no-conversation.")
    })?;
    let read = |saved| HandoffDialogue::read(&catalog, saved, root);
    if let Some(id) = id {
        let found = catalog.by_id(messaging_core::input::value(id)).and_then(read);
        return found.map(ChosenDialogue::Found).ok_or_else(|| {
            let why = format!(
                "no conversation of Claude Code or Codex has the id \"{}\"",
                one_line(id, 60)
            );
            CliError::new(Code::NotFound, why).with_remedy("omit --conversation, and choose one.")
        });
    }

    let mut recent = Vec::new();
    for (saved, used_at) in catalog.in_checkout(root) {
        let is_old =
            |(_, _, newest): &(_, _, messaging_core::time::Ms)| newest.since(used_at) > RECENT_MS;
        if recent.len() == MOST_CHOICES || recent.first().is_some_and(is_old) {
            break;
        }
        recent.extend(read(saved).map(|dialogue| (dialogue, &saved.id, used_at)));
    }

    let describe = |(dialogue, _, used_at): &(HandoffDialogue, _, _)| {
        let title = dialogue.texts_of(EntryKind::Person).next().unwrap_or("(a handoff)");
        let time = LocalTimeFormatter::local().format_time_or_day(*used_at, clock::wall());
        let harness = dialogue.harness.table_entry().row().title;
        format!("{time}  {harness}: {}", one_line(title, 100))
    };
    let index = match recent.len() {
        0 => return Ok(ChosenDialogue::Missing),
        1 => Some(0),
        _ if prompt::can_ask() && !context.globals.yes => {
            prompt::pick("Which conversation?", &Vec::from_iter(recent.iter().map(describe)))
                .await?
        }
        _ => {
            for choice in &recent {
                context.print_note(&format!("{}  {}", one_line(choice.1, 60), describe(choice)));
            }
            return Err(CliError::usage(
                "several conversations in this checkout are recent",
                "name one with --conversation ID.",
            ));
        }
    };
    Ok(index.map_or(ChosenDialogue::Declined, |index| {
        ChosenDialogue::Found(recent.swap_remove(index).0)
    }))
}
