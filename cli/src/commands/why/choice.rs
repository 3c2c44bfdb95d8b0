//! Chooses one of the changes of a place.
//! Spec: §11 "Answers"

use std::sync::Arc;

use messaging_core::peer_text::one_line;
use messaging_transcripts::{ChangeStory, CodeChange, GitIdentity, TranscriptCatalog};

use super::TracedPlace;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::safe_line;
use crate::terminal::screen::TextStyle;
use crate::why::passages;
use crate::why::why_page::PageStyle;
use crate::why::why_page::list::{ChangeList, PAGE_LENGTH};

/// A change in the list.
#[derive(Clone, Copy)]
pub(super) struct ChosenChange {
    pub(super) index: usize,
    /// Whether the list has promised a conversation for it.
    pub(super) is_marked: bool,
}

/// Finds the change that `--change` names: by its number in the list, or by the start of its commit's id.
pub(super) fn find_named(traced: &TracedPlace, name: &str) -> Result<usize, CliError> {
    let changes = &traced.history.changes;
    let name = messaging_core::input::value(name).to_ascii_lowercase();
    let has_id = |change: &CodeChange| {
        change.commit.as_ref().is_some_and(|commit| commit.id.starts_with(&name))
    };
    let by_id = if name.len() >= 4 { changes.iter().position(has_id) } else { None };
    by_id.or_else(|| index_of_number(&name, changes.len())).ok_or_else(|| {
        CliError::usage(
            format!(
                "{} has no change \"{}\"",
                safe_line(&traced.place.to_string()),
                one_line(&name, 40)
            ),
            format!(
                "give a number from 1 to {}, or leave out --change to see the list.",
                changes.len()
            ),
        )
    })
}

/// Lists the changes, ten at a time, until the person has chosen one or none.
pub(super) async fn ask(
    context: &CliContext,
    traced: &TracedPlace,
) -> Result<Option<ChosenChange>, CliError> {
    // A caller who may not see conversations can still choose a colleague's change.
    let catalog = passages::open_catalog(context).await.ok().map(Arc::new);
    let changes = &traced.history.changes;
    let style = PageStyle::for_screen(context.screen.clone());
    let list =
        ChangeList { changes, identity: &GitIdentity::of(&traced.repository), style: &style };
    let place = safe_line(&traced.place.to_string());
    context.print_to_stderr(&(context.screen.paint(TextStyle::Strong, &place) + "\n"));

    let mut marks = Vec::new();
    for (start, page) in (0..).step_by(PAGE_LENGTH).zip(changes.chunks(PAGE_LENGTH)) {
        marks.extend(find_marks(context, catalog.clone(), traced, page).await?);
        context.print_to_stderr(&list.render(start, &marks[start..]));
        if start == 0 {
            context
                .print_to_stderr(&list.render_notes(&traced.history.limits, marks.contains(&true)));
        }

        let left = changes.len() - marks.len();
        let more = if left > 0 { format!("m for {left} more, ") } else { String::new() };
        let question = format!("Which change? [1-{}, {more}or Enter for none] ", marks.len());
        loop {
            let typed = prompt::ask_for_choice(&question).await?;
            if let Some(index) = index_of_number(&typed, marks.len()) {
                context.print_to_stderr("\n");
                return Ok(Some(ChosenChange { index, is_marked: marks[index] }));
            }
            match typed.as_str() {
                "" | "q" => return Ok(None),
                "m" if left > 0 => break,
                _ => {}
            }
        }
    }
    Ok(None)
}

async fn find_marks(
    context: &CliContext,
    catalog: Option<Arc<TranscriptCatalog>>,
    traced: &TracedPlace,
    changes: &[CodeChange],
) -> Result<Vec<bool>, CliError> {
    let Some(catalog) = catalog else { return Ok(vec![false; changes.len()]) };
    let repository = traced.repository.clone();
    let changes = changes.to_vec();
    let search = move || Ok(ChangeStory::find_marks(&catalog, &repository, &changes));
    passages::run_with_progress(context, "searching your conversations", search).await
}

fn index_of_number(typed: &str, count: usize) -> Option<usize> {
    typed.parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < count)
}
