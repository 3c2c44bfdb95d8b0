//! Lets the person read the passages, and write, draft, edit and send an answer.
//! Spec: §11 "Answers"
//!
//! Only a key that is typed after the whole text has appeared sends it. No flag or setting skips that.

use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::peer_text::terminal_safe;
use messaging_runtime::files;
use messaging_transcripts::ChangeStory;

use super::draft::DraftRunner;
use super::question::WaitingQuestion;
use super::sources;
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::{CliOutput, safe_line, wrap_with_prefix};
use crate::screen::OutputSettings;
use crate::why_page::{PageStyle, StoryPage};
use crate::{pager, prompt, screen};

/// The rows below the page.
const MENU_ROWS: usize = 4;

/// Shows the question, and then the person's `text` or else the passages.
pub(super) async fn run(
    context: &CliContext,
    question: &WaitingQuestion,
    text: Option<String>,
) -> Result<CliOutput, CliError> {
    let screen = OutputSettings::for_questions();
    let later = || CliOutput::declined().with_note("Nothing was sent. The question keeps waiting.");
    let heading = question.render(&screen);
    context.print_to_stderr(&heading);
    if let Some(text) = text {
        return Ok(review_text(context, question, text).await?.unwrap_or_else(later));
    }

    let story = find_story(context, question).await;
    let mut style = PageStyle::for_screen(OutputSettings { color: context.screen.color, ..screen });
    style.height = style.height.saturating_sub(heading.lines().count() + MENU_ROWS);
    let page = story.as_ref().map(|story| StoryPage::new(story, style));
    if let Some(page) = &page {
        context.print_to_stderr(&format!("\n{}\n", page.render(&[])));
    }

    let best = story.as_ref().and_then(|story| Some((story, story.conversations.first()?)));
    let runner = match best {
        Some((story, best)) => DraftRunner::prepare(context, story, best)
            .await
            .inspect_err(|fault| report(context, "No draft is possible", fault))
            .ok(),
        None => None,
    };
    let choices = [
        Some("[w] write an answer".to_owned()),
        runner.as_ref().map(|runner| format!("[d] {}", runner.describe())),
        best.is_some().then(|| "[m] read all of it".to_owned()),
        question.exchange.answerable.then(|| "[n] deny".to_owned()),
        Some("[Enter] later".to_owned()),
    ];
    let menu = choices.into_iter().flatten().collect::<Vec<_>>().join("   ");

    loop {
        let text = match (ask_menu(&menu).await?.as_str(), &page, &runner) {
            ("" | "x", ..) => return Ok(later()),
            ("n", ..) if question.exchange.answerable => return question.deny(context).await,
            ("w", ..) => read_typed_answer(context).await?,
            ("d", _, Some(runner)) => runner
                .draft(context, question)
                .await
                .inspect_err(|fault| report(context, "There is no draft", fault))
                .unwrap_or_default(),
            ("m", Some(page), _) if best.is_some() => {
                let text = page.render_full();
                if !pager::show_coloured(context, &text) {
                    context.print_to_stderr(&text);
                }
                continue;
            }
            _ => continue,
        };
        if let Some(sent) = review_text(context, question, text).await? {
            return Ok(sent);
        }
    }
}

/// After a failure, the person can still write an answer.
async fn find_story(context: &CliContext, question: &WaitingQuestion) -> Option<ChangeStory> {
    let story = sources::find(context, question)
        .await
        .inspect_err(|fault| report(context, "Your conversations were not searched", fault))
        .ok()?;
    if story.is_none() {
        context.print_to_stderr("There is no repository whose conversations could be searched.\n");
    }
    story
}

/// Shows a text until the person sends or discards it. Returns `None` if nothing was sent.
async fn review_text(
    context: &CliContext,
    question: &WaitingQuestion,
    mut text: String,
) -> Result<Option<CliOutput>, CliError> {
    loop {
        text = visible_text(&text);
        if text.is_empty() {
            return Ok(None);
        }

        let rows = wrap_with_prefix(screen::prompt_terminal_width(), "  | ", "  | ", &text);
        context.print_to_stderr(&format!(
            "{} gets exactly this:\n{}\n",
            question.asker,
            rows.join("\n")
        ));
        if screen::prompt_terminal_size().is_some_and(|(_, height)| rows.len() + 4 > height) {
            context.print_to_stderr(&format!(
                "It has {} lines. Scroll up to read them all.\n",
                rows.len()
            ));
        }

        match ask_menu("[s] send   [e] edit   [x] discard").await?.as_str() {
            "x" => return Ok(None),
            "s" => match question.send_answer(context, text.clone()).await {
                Err(fault) if fault.code != Code::NotFound => {
                    report(context, "Sending failed", &fault)
                }
                outcome => return outcome.map(Some),
            },
            "e" => {
                text = edit(context, &text)
                    .inspect_err(|fault| report(context, "The text is unchanged", fault))
                    .unwrap_or(text)
            }
            _ => {}
        }
    }
}

/// Removes or escapes whatever a terminal would not show, because a model could hide text there.
fn visible_text(text: &str) -> String {
    let text = terminal_safe(text);
    let mut lines: Vec<_> = text.trim().lines().map(str::trim_end).collect();
    lines.dedup_by(|line, previous| line.is_empty() && previous.is_empty());
    lines.join("\n")
}

fn edit(context: &CliContext, text: &str) -> Result<String, CliError> {
    let parent = context.home()?.join("harness").join(crate::shares::RUNS_FOLDER);
    let edit = || {
        files::create_private_folders(&parent)?;
        let folder = files::private_temporary_folder("edit", &parent)?;
        messaging_worker::edit_text([], &folder.path().join("ANSWER.md"), &format!("{text}\n"))
    };
    edit().map_err(|error| CliError::local_failure(error.to_string(), "check EDITOR."))
}

/// Reads lines up to an empty one, unless that came as part of a paste.
async fn read_typed_answer(context: &CliContext) -> Result<String, CliError> {
    const PASTE_GAP: Duration = Duration::from_millis(30);
    const TERMINAL_LINE_BYTES: usize = if cfg!(target_os = "linux") { 4_094 } else { 1_022 };

    let mut text = String::new();
    prompt::write("Your answer (an empty line ends it):\n");
    loop {
        let start = Instant::now();
        let line = prompt::ask("").await?;
        if line.is_empty() || (line.trim().is_empty() && start.elapsed() > PASTE_GAP) {
            return Ok(text);
        }
        if line.len() >= TERMINAL_LINE_BYTES {
            context.print_to_stderr(
                "Your terminal may have cut off that long line. You can complete it with [e].\n",
            );
        }
        text += &line;
    }
}

/// Returns a key that was typed after the menu appeared. The end of the input counts as `x`.
async fn ask_menu(menu: &str) -> Result<String, CliError> {
    messaging_runtime::terminal::discard_typed(&std::io::stdin());
    let line = prompt::ask(
        &(wrap_with_prefix(screen::prompt_terminal_width(), "", "", menu).join("\n") + "\n> "),
    )
    .await?;
    Ok(if line.is_empty() { "x" } else { line.trim() }.to_ascii_lowercase())
}

fn report(context: &CliContext, outcome: &str, fault: &CliError) {
    context.print_to_stderr(&format!(
        "{outcome}: {}.\n",
        safe_line(fault.message.trim_end_matches('.'))
    ));
}
