//! Shows a colleague's request with its one menu: draft, write, hand over, deny or later.
//! Spec: §11 "Answers"
//!
//! Only a key that is typed after the whole text has appeared sends an answer. No flag or setting skips that.

use std::borrow::Borrow as _;

use messaging_actions::draft::{self, DraftOutcome, DraftRequest};
use messaging_actions::{copy, wording};
use messaging_core::code::Code;
use messaging_draft::DraftPlan;
use messaging_harness::unsent_answer::UnsentAnswer;
use messaging_ipc::methods::held::DraftBasis;
use messaging_transcripts::ChangeStory;
use serde_json::json;

use super::earlier::GivenAnswer;
use super::held::{HeldDecision, HeldMessage};
use super::input::{self, UNKNOWN_KEY, report};
use super::menu::RequestMenu;
use super::question::WaitingQuestion;
use super::sources;
use crate::context::CliContext;
use crate::error::CliError;
use crate::handoff::receiving::{self, ContinueOptions};
use crate::handoff::waiting::ReceivedHandoff;
use crate::terminal::render::CliOutput;
use crate::terminal::render::question::render_section;
use crate::terminal::screen::OutputSettings;
use crate::terminal::{pager, prompt};
use crate::why::why_page::{PageStyle, StoryPage};

/// The rows below the page.
const MENU_ROWS: usize = 7;

/// What the person can do with a request besides writing an answer.
#[derive(Default)]
struct AnswerSources {
    story: Option<ChangeStory>,
    given: Option<GivenAnswer>,
    plan: Option<DraftPlan>,
    /// What a worker in a copy would do.
    copy: Option<String>,
}

/// Shows the request, and then the person's `text`, the answer that waits for it, or else the menu.
pub(crate) async fn run(
    context: &CliContext,
    question: &WaitingQuestion,
    text: Option<String>,
    basis: DraftBasis,
) -> Result<CliOutput, CliError> {
    if question.exchange.handoff && text.is_none() {
        let handoff = ReceivedHandoff::load(&context.connect().await?, &question.exchange).await?;
        return receiving::run(context, &handoff, ContinueOptions::default()).await;
    }
    let screen = OutputSettings::for_questions();
    let heading = question.render(&screen);
    context.print_to_stderr(&heading);
    if let Some(text) = text {
        context.print_to_stderr(&render_quote(&screen, question, None));
        return Ok(review_text(context, question, text).await?.unwrap_or_else(later));
    }
    if let Some(output) = review_unsent(context, question).await? {
        return Ok(output);
    }
    if let Some(id) = question.exchange.draft
        && let Some(held) = HeldMessage::find(&context.connect().await?, &id.into()).await?
    {
        return Ok(held.review(context).await?.into_output());
    }

    let AnswerSources { story, given, plan, copy } = find_sources(context, question, basis).await?;
    let quote = render_quote(&screen, question, story.as_ref());
    context.print_to_stderr(&quote);
    let given_text = given.as_ref().map(|given| given.render(&screen) + "\n").unwrap_or_default();

    let mut style = PageStyle::for_screen(OutputSettings { color: context.screen.color, ..screen });
    let used_rows: usize =
        [&heading, &quote, &given_text].map(|text| text.lines().count()).iter().sum();
    style.height = style.height.saturating_sub(used_rows + MENU_ROWS);
    let mut page = story.as_ref().map(|story| (story, StoryPage::new(story, style)));
    if let Some((story, page)) = &mut page {
        page.other_computers = crate::why::passages::other_computers(context, story).await;
    }
    if let Some((_, page)) = page.as_ref().filter(|(story, _)| is_worth_showing(question, story)) {
        context.print_to_stderr(&format!("\n{}\n{given_text}", page.render(&[])));
    } else {
        context.print_to_stderr("\n");
    }
    let page = page.filter(|(story, _)| !story.conversations.is_empty()).map(|(_, page)| page);

    let menu = RequestMenu {
        draft: plan.as_ref().map(DraftPlan::describe),
        copy,
        has_given_answer: given.is_some(),
        has_conversation: page.is_some(),
        ..question.menu()
    };
    loop {
        let typed = input::ask_menu(&menu.render()).await?.unwrap_or_default();
        let outcome = match (typed.to_ascii_lowercase().as_str(), &plan, &page) {
            ("" | "x" | "later", ..) => return Ok(later()),
            ("n" | "deny", ..) if menu.can_deny => {
                // "n" also reads as "next" or "no, later".
                let confirmation =
                    format!("Tell {} that you will not answer? [y/N] ", question.asker);
                if prompt::ask_yes_or_no(&confirmation).await? {
                    return question.deny(context).await;
                }
                None
            }
            ("s", ..) if menu.is_reply => return question.give_to_agent(context, false).await,
            ("d", ..) if menu.has_separate_session => {
                return question.give_to_agent(context, false).await;
            }
            ("d", Some(plan), _) => review_draft(context, question, plan).await?,
            ("c", ..) if menu.copy.is_some() => start_copy(context, question).await?,
            ("a", ..) if menu.agent.is_some() => {
                if prompt::confirm(wording::ACT).await? {
                    return question.give_to_agent(context, true).await;
                }
                None
            }
            ("m", _, Some(page)) => {
                let text = page.render_full();
                if !pager::show_coloured(context, &text) {
                    context.print_to_stderr(&text);
                }
                None
            }
            ("r", ..) if menu.has_given_answer => {
                let text = given.as_ref().map(|given| given.text.clone()).unwrap_or_default();
                review_text(context, question, text).await?
            }
            (key, ..) if menu.can_write && (key == "w" || key.chars().count() > 1) => {
                // With more than a letter, the person has begun to type the answer.
                let start = if matches!(key, "w" | "write") { "" } else { &typed };
                let text = input::read_typed_answer(context, start).await?;
                review_text(context, question, text).await?
            }
            _ => {
                context.print_to_stderr(UNKNOWN_KEY);
                None
            }
        };
        if let Some(output) = outcome {
            return Ok(output);
        }
    }
}

fn later() -> CliOutput {
    let text = "Nothing was sent. The request keeps waiting.\n".to_owned();
    CliOutput { text, ..CliOutput::declined() }
}

/// Whether the passage is printed unasked: for a question about a change, or one to the person that has a match.
fn is_worth_showing(question: &WaitingQuestion, story: &ChangeStory) -> bool {
    story.change.is_some() || (question.is_for_person() && !story.conversations.is_empty())
}

/// Searches the conversations and plans a draft. After a failure, which it reports, the person can still write an answer.
async fn find_sources(
    context: &CliContext,
    question: &WaitingQuestion,
    basis: DraftBasis,
) -> Result<AnswerSources, CliError> {
    let mut found = AnswerSources::default();
    if !question.menu().can_write {
        return Ok(found);
    }
    let link = context.connect().await?;
    let place = context.socket_location()?;
    let request = DraftRequest::fetch(link.borrow(), &place, question.exchange.id).await?;
    let DraftRequest { question: asked, environment, can_draft } = request;

    if question.exchange.task_id.is_some() && question.menu().agent.is_some() {
        found.copy = asked.agent.as_ref().map(copy::describe);
    }
    if basis == DraftBasis::PrivateWork {
        found.story = sources::find(context, asked.clone())
            .await
            .inspect_err(|fault| {
                report(context, "Your conversations were not searched", &fault.message)
            })
            .unwrap_or_default();
    }
    if let Some(story) = &found.story {
        found.given = GivenAnswer::find(context, question, story).await;
    }
    let plan = match (&found.story, basis) {
        _ if !can_draft => None,
        (Some(story), _) => Some(DraftPlan::prepare(&environment, &asked, story)),
        (None, DraftBasis::Commits) => Some(DraftPlan::from_commits(&environment, &asked)),
        (None, DraftBasis::PrivateWork) => Some(Err(messaging_draft::DraftError::NoHarness)),
    };
    found.plan = plan.and_then(|plan| {
        plan.inspect_err(|error| report(context, "No draft is possible", &error.to_string())).ok()
    });
    Ok(found)
}

/// Runs a draft, and shows it. Returns `None` if the person has to choose again.
async fn review_draft(
    context: &CliContext,
    question: &WaitingQuestion,
    plan: &DraftPlan,
) -> Result<Option<CliOutput>, CliError> {
    if let Some(warning) = plan.warning()
        && !prompt::confirm(warning).await?
    {
        return Ok(None);
    }

    let link = context.connect().await?;
    let place = context.socket_location()?;
    let run = draft::run_and_submit(link.borrow(), &place, question.exchange.id, plan);
    let submitted = match context.with_progress("drafting", run).await {
        Ok(submitted) => submitted,
        Err(error) => {
            report(context, "The draft failed", &error.why);
            return review_unsent(context, question).await;
        }
    };
    let Some(id) = submitted.held else {
        return Ok(Some(super::report_draft(&submitted, &question.asker)));
    };
    let Some(held) = HeldMessage::find(&link, &id.into()).await? else { return Ok(None) };
    Ok(match held.review(context).await? {
        HeldDecision::Discarded(output) => {
            context.print_to_stderr(&output.text);
            None
        }
        decision => Some(decision.into_output()),
    })
}

/// Starts a worker in a copy, after one question. Returns `None` if the person has to choose again.
async fn start_copy(
    context: &CliContext,
    question: &WaitingQuestion,
) -> Result<Option<CliOutput>, CliError> {
    let link = context.connect().await?;
    let place = context.socket_location()?;
    let mut confirmed = None;
    loop {
        let id = question.exchange.id;
        let step = copy::confirm_and_start(link.borrow(), &place, id, confirmed.as_deref());
        match context.with_progress("preparing the copy", step).await {
            Ok(DraftOutcome::Ask(sentence)) if prompt::confirm(&sentence).await? => {
                confirmed = Some(sentence);
            }
            Ok(DraftOutcome::Ask(_)) => return Ok(None),
            Ok(DraftOutcome::Done(text)) => {
                return Ok(Some(CliOutput::of(
                    &json!({"id": id}),
                    context.screen.wrap(&text) + "\n",
                )));
            }
            Err(error) if confirmed.is_some() => return Err(error.into()),
            Err(error) => {
                report(context, "No copy is possible", &error.why);
                return Ok(None);
            }
        }
    }
}

/// Offers an answer that an earlier failure has left unsent. Returns `None` if nothing was sent.
async fn review_unsent(
    context: &CliContext,
    question: &WaitingQuestion,
) -> Result<Option<CliOutput>, CliError> {
    let kept = UnsentAnswer::of(&context.socket_location()?, question.exchange.id);
    let Some((text, kept)) = kept.and_then(|kept| Some((kept.load()?, kept))) else {
        return Ok(None);
    };
    context.print_to_stderr("This answer was written earlier, but not sent.\n");
    let sent = review_text(context, question, text).await?;
    kept.delete();
    Ok(sent)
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

/// Shows a text until the person sends or discards it. Returns `None` if nothing was sent.
async fn review_text(
    context: &CliContext,
    question: &WaitingQuestion,
    mut text: String,
) -> Result<Option<CliOutput>, CliError> {
    loop {
        text = input::sendable_text(&text);
        if text.is_empty() {
            return Ok(None);
        }

        input::show_outgoing_text(
            context,
            &format!("{} gets exactly this:", question.asker),
            &text,
        );
        let typed = input::ask_menu("[s] send   [e] edit   [x] discard").await?;
        let typed = typed.unwrap_or_else(|| "x".to_owned());
        match typed.to_ascii_lowercase().as_str() {
            "x" | "discard" => {
                context.print_to_stderr("That text is discarded.\n");
                return Ok(None);
            }
            "s" | "send" => match question.send_answer(context, text.clone()).await {
                Err(fault) if fault.code != Code::NotFound => {
                    report(context, "Sending failed", &fault.message)
                }
                outcome => return outcome.map(Some),
            },
            "e" | "edit" => text = input::edit(context, &text)?,
            // The person has more to say.
            _ if typed.contains(' ') => text = format!("{text}\n{typed}"),
            "" => {}
            _ => context.print_to_stderr(UNKNOWN_KEY),
        }
    }
}
