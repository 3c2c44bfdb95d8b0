//! Lets the person read the passages, and write, draft, edit and send an answer.
//! Spec: §11 "Answers"
//!
//! Only a key that is typed after the whole text has appeared sends it. No flag or setting skips that.

use messaging_core::code::Code;
use messaging_core::peer_text::terminal_safe;
use messaging_harness::unsent_answer::UnsentAnswer;
use messaging_runtime::files;
use messaging_transcripts::ChangeStory;

use super::draft::DraftRunner;
use super::earlier::GivenAnswer;
use super::question::WaitingQuestion;
use super::sources;
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::question::render_section;
use crate::render::{CliOutput, safe_line, wrap_with_prefix};
use crate::screen::OutputSettings;
use crate::why_page::{PageStyle, StoryPage};
use crate::{pager, prompt, screen};

/// The rows below the page.
const MENU_ROWS: usize = 4;
const UNKNOWN_KEY: &str = "Type one of the letters in brackets, and then Enter.\n";

/// Shows the question, and then the person's `text` or else the passages.
pub(super) async fn run(
    context: &CliContext,
    question: &WaitingQuestion,
    text: Option<String>,
) -> Result<CliOutput, CliError> {
    let screen = OutputSettings::for_questions();
    let later = || CliOutput {
        text: "Nothing was sent. The question keeps waiting.\n".to_owned(),
        ..CliOutput::declined()
    };
    let heading = question.render(&screen);
    context.print_to_stderr(&heading);
    if let Some(text) = text {
        context.print_to_stderr(&render_quote(&screen, question, None));
        return Ok(review_text(context, question, text).await?.unwrap_or_else(later));
    }

    if let Some(kept) = UnsentAnswer::of(&context.socket_location()?, question.exchange.id)
        && let Some(text) = kept.load()
    {
        context.print_to_stderr("An answer was written in a form, but not sent.\n");
        let sent = review_text(context, question, text).await?;
        kept.delete();
        if let Some(sent) = sent {
            return Ok(sent);
        }
    }

    let story = find_story(context, question).await;
    let quote = render_quote(&screen, question, story.as_ref());
    context.print_to_stderr(&quote);
    let given = match &story {
        Some(story) => GivenAnswer::find(context, question, story).await,
        None => None,
    };
    let given_text = given.as_ref().map(|given| given.render(&screen) + "\n").unwrap_or_default();

    let mut style = PageStyle::for_screen(OutputSettings { color: context.screen.color, ..screen });
    let used_rows: usize =
        [&heading, &quote, &given_text].map(|text| text.lines().count()).iter().sum();
    style.height = style.height.saturating_sub(used_rows + MENU_ROWS);
    let page = story.as_ref().map(|story| StoryPage::new(story, style));
    if let Some(page) = &page {
        context.print_to_stderr(&format!("\n{}\n{given_text}", page.render(&[])));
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
        given.is_some().then(|| "[r] reuse that answer".to_owned()),
        runner.as_ref().map(|runner| format!("[d] {}", runner.describe())),
        best.is_some().then(|| "[m] read all of it".to_owned()),
        question.exchange.answerable.then(|| "[n] deny".to_owned()),
        Some("[Enter] later".to_owned()),
    ];
    let menu = choices.into_iter().flatten().collect::<Vec<_>>().join("   ");

    loop {
        let typed = ask_menu(&menu).await?;
        let text = match (typed.to_ascii_lowercase().as_str(), &page, &runner) {
            ("" | "x" | "later", ..) => return Ok(later()),
            ("n" | "deny", ..) if question.exchange.answerable => {
                // "n" also reads as "next" or "no, later".
                let confirmation =
                    format!("Tell {} that you will not answer? [y/N] ", question.asker);
                if prompt::ask_yes_or_no(&confirmation).await? {
                    return question.deny(context).await;
                }
                continue;
            }
            ("w" | "write", ..) => read_typed_answer(context, "").await?,
            ("r", ..) => given.as_ref().map(|given| given.text.clone()).unwrap_or_default(),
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
            // The person has begun to type the answer.
            _ if typed.chars().count() > 1 => read_typed_answer(context, &typed).await?,
            _ => {
                context.print_to_stderr(UNKNOWN_KEY);
                continue;
            }
        };
        if let Some(sent) = review_text(context, question, text).await? {
            return Ok(sent);
        }
    }
}

/// Renders the line that the colleague quotes, unless the page shows the same one.
fn render_quote(
    screen: &OutputSettings,
    question: &WaitingQuestion,
    story: Option<&ChangeStory>,
) -> String {
    let changed = story.and_then(|story| story.change.as_ref()?.lines.as_ref());
    let own_lines = changed.map_or(&[][..], |changed| &changed.lines);
    let quote = question
        .parts()
        .quote
        .filter(|quote| own_lines.iter().all(|line| line.text.trim() != *quote));
    quote.map(|quote| render_section(screen, "They quote this line:", quote)).unwrap_or_default()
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

        let typed = ask_menu("[s] send   [e] edit   [x] discard").await?;
        match typed.to_ascii_lowercase().as_str() {
            "x" | "discard" => {
                context.print_to_stderr("That text is discarded.\n");
                return Ok(None);
            }
            "s" | "send" => match question.send_answer(context, text.clone()).await {
                Err(fault) if fault.code != Code::NotFound => {
                    report(context, "Sending failed", &fault)
                }
                outcome => return outcome.map(Some),
            },
            "e" | "edit" => {
                text = edit(context, &text)
                    .inspect_err(|fault| report(context, "The text is unchanged", fault))
                    .unwrap_or(text)
            }
            // The person has more to say.
            _ if typed.contains(' ') => text = format!("{text}\n{typed}"),
            "" => {}
            _ => context.print_to_stderr(UNKNOWN_KEY),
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

/// Reads an answer that begins with the line `start`, unless that is empty.
async fn read_typed_answer(context: &CliContext, start: &str) -> Result<String, CliError> {
    let start = if start.is_empty() { String::new() } else { format!("{start}\n") };
    context.print_to_stderr(&format!(
        "Your answer (an empty line ends it):\n{}",
        terminal_safe(&start)
    ));
    prompt::editor::read_paragraphs(start).await
}

/// Returns a line that was typed after the menu appeared. The end of the input counts as `x`.
async fn ask_menu(menu: &str) -> Result<String, CliError> {
    messaging_runtime::terminal::discard_typed(&std::io::stdin());
    let line = prompt::ask(&format!("{}\n> ", safe_line(menu))).await?;
    Ok(if line.is_empty() { "x" } else { line.trim() }.to_owned())
}

fn report(context: &CliContext, outcome: &str, fault: &CliError) {
    context.print_to_stderr(&format!(
        "{outcome}: {}.\n",
        safe_line(fault.message.trim_end_matches('.'))
    ));
}
