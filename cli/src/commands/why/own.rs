//! Shows a change with the person's own conversations, as a page and as JSON.
//! Spec: §11 "Answers"

use messaging_runtime::program::quoted;
use messaging_transcripts::{
    ChangeStory, CodeChange, CodePlace, DialogueEntry, FoundConversation, GitIdentity, PassageSize,
    SearchWords, StoryQuery,
};
use serde_json::{Value, json};

use super::{TracedPlace, WhyArgs};
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::terminal::pager;
use crate::terminal::render::{CliOutput, safe_line};
use crate::why::why_page::list::{ChangeList, PAGE_LENGTH};
use crate::why::why_page::{PageStyle, StoryPage};
use crate::why::{history_retention, passages};

/// Shows the change with this index. `is_listed` says that the person has seen the others.
pub(super) async fn show(
    context: &CliContext,
    args: &WhyArgs,
    traced: &TracedPlace,
    index: usize,
    is_listed: bool,
) -> Result<CliOutput, CliError> {
    let catalog = passages::open_catalog(context).await?;
    let change = traced.history.changes[index].clone();
    let commit = change.commit.as_ref().map(|commit| commit.id.clone());
    let question = SearchWords::of(args.question.as_deref().unwrap_or_default());
    let query = StoryQuery { change: Some(change), question, window: None };
    let story = passages::find_story(context, catalog, traced.repository.clone(), query).await?;

    let conversations: Vec<_> =
        story.conversations.iter().map(|found| to_json(&story, found, args.full)).collect();
    let exit = if conversations.is_empty() { CliExitCode::NotFound } else { CliExitCode::Done };
    let document = json!({"commit": commit, "conversations": conversations, "unreadable": story.unreadable.len()});
    if context.globals.json {
        return Ok(CliOutput { exit, ..CliOutput::new(document, "") });
    }

    let style = PageStyle::for_screen(context.screen.clone());
    let mut page = StoryPage::new(&story, style.clone());
    // Without these options, the person has been asked who another author is.
    page.is_claimed = args.to.is_none() && !args.full;
    page.limits = &traced.history.limits;
    page.other_computers = passages::other_computers(context, &story).await;
    if let CodePlace::File(file) = &traced.place {
        page.path = Some(&file.path);
    }
    let mut text = if args.full && !conversations.is_empty() {
        page.render_full()
    } else {
        page.render(&hints(&story, &command_for(args, traced, index)))
    };

    if !is_listed && traced.history.changes.len() > 1 {
        text += &render_other_changes(traced, &style);
    }
    if args.full && pager::show_coloured(context, &text) {
        text.clear();
    }
    let note = history_retention::first_advice(context).map(|advice| format!("\n{advice}."));
    Ok(CliOutput { exit, note, ..CliOutput::new(document, text) })
}

fn hints(story: &ChangeStory, command: &str) -> Vec<(&'static str, String)> {
    let mut hints = Vec::new();
    if let Some(best) = story.conversations.first() {
        hints.push(("Read all of it:", format!("{command} --full")));
        hints.extend(passages::resume_command(&best.saved).map(|resume| ("Continue it:", resume)));
    } else if let Some(CodeChange { commit: Some(commit), .. }) = &story.change {
        hints.push(("See the commit:", format!("git show {}", commit.short_id())));
    }
    hints
}

/// Returns the command that shows this change again.
fn command_for(args: &WhyArgs, traced: &TracedPlace, index: usize) -> String {
    let changes = &traced.history.changes;
    let commit = changes[index].commit.as_ref().map(|commit| commit.short_id().to_owned());
    if let (CodePlace::Commits { .. }, Some(commit)) = (&traced.place, &commit) {
        return format!("messaging why {commit}");
    }

    let place = if args.place.starts_with("http") {
        traced.place.to_string()
    } else {
        args.place.trim().to_owned()
    };
    let mut command = format!("messaging why {}", quoted(&safe_line(&place)));
    if changes.len() > 1 {
        command += &format!(" --change {}", commit.unwrap_or((index + 1).to_string()));
    }
    command
}

fn render_other_changes(traced: &TracedPlace, style: &PageStyle) -> String {
    let changes = &traced.history.changes;
    let list = ChangeList { changes, identity: &GitIdentity::of(&traced.repository), style };
    let shown = if changes.len() > PAGE_LENGTH { ", of which these are the latest" } else { "" };
    format!(
        "\nIt has {} changes{shown}. --change NUMBER shows another:\n{}",
        changes.len(),
        list.render(0, &[])
    )
}

fn to_json(story: &ChangeStory, found: &FoundConversation, is_full: bool) -> Value {
    let entries = if is_full {
        found.dialogue.entries().collect()
    } else {
        found.dialogue.passage(&story.words, PassageSize::default())
    };
    let to_entry = |entry: &DialogueEntry| json!({"at": entry.at, "speaker": entry.kind.speaker(), "text": entry.text});
    json!({
        "id": found.saved.id,
        "harness": found.saved.settings.harness,
        "basis": found.basis,
        "passage": entries.iter().map(to_entry).collect::<Vec<_>>(),
        "resume": passages::resume_command(&found.saved),
    })
}
