//! `messaging answer`.
//! Spec: §11 "Answers"

use clap_complete::ArgValueCompleter;
use messaging_ipc::methods::held::DraftBasis;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::body::{self, TextPurpose};
use crate::mail::answering::held::HeldMessage;
use crate::mail::answering::question::WaitingQuestion;
use crate::mail::answering::review;
use crate::terminal::render::{CliOutput, truncate_to_width};
use crate::terminal::{prompt, screen};

/// Answer a colleague's question, or have a draft written
///
/// Shows the question and a menu. You can write the answer, or have a read-only copy of your agent draft one on your quota,
/// from its conversation and your uncommitted changes. Your colleague gets only the text that you have seen and sent.
/// Then it offers the next question.
///
/// This works for a question to you or to one of your agents, even a closed one, and for a task that has only text. With an id
/// and TEXT, it sends that at once. You must type it in your own terminal.
///
/// Examples:
///   messaging answer
///   messaging answer 3C4D "It served stale prices after a refund."
///
/// See also: messaging allow, messaging deny, messaging why
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AnswerArgs {
    /// The question's id, its last four or more characters, or the person who asks [default: you choose]
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: Option<String>,
    /// The answer
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
}

impl AnswerArgs {
    pub(crate) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        if self.text.is_none() {
            self.text = self.id.take_if(|words| words.trim().contains(' '));
        }
        if (self.id.is_none() || self.text.is_none()) && !prompt::can_ask() {
            return Err(CliError::usage(
                "without a terminal, `answer` needs an id and a text",
                "see `messaging status` for the id.",
            ));
        }
        if let Some(id) = self.id.as_deref().and_then(|id| id.trim().parse().ok())
            && self.text.is_none()
            && let Some(held) = HeldMessage::find(&context.connect().await?, &id).await?
        {
            held.show_question(context);
            return Ok(held.review(context).await?.into_output());
        }
        let Some(question) = WaitingQuestion::choose(context, self.id.as_deref()).await? else {
            return Ok(CliOutput::declined());
        };

        let text = match self.text {
            Some(text) => {
                Some(body::read_chat_text(context, Some(text), TextPurpose::AgentMessage).await?)
            }
            None => None,
        };
        match text {
            // Without an id, the question may be another one than the person has in mind.
            Some(text) if self.id.is_some_and(|id| question.has_id(&id)) => {
                // The answer to the person's own agent is a plain reply, which prints its own heading.
                if context.prints_for_person() && question.exchange.answerable {
                    context.print_note(&question.reply_heading());
                }
                question.send_answer(context, text).await
            }
            None => review_in_turn(context, question).await,
            text => review::run(context, &question, text, DraftBasis::PrivateWork).await,
        }
    }
}

/// Shows a question, and then offers each of the others that wait.
async fn review_in_turn(
    context: &CliContext,
    mut question: WaitingQuestion,
) -> Result<CliOutput, CliError> {
    let mut seen = Vec::new();
    loop {
        let output = review::run(context, &question, None, DraftBasis::PrivateWork).await?;
        seen.push(question.exchange.id);
        if !context.is_typed_command() || context.globals.yes {
            return Ok(output);
        }
        // The answer is sent, so a failure from here on must not be reported as its outcome.
        let Ok(Some((next, count))) = WaitingQuestion::next(context, &seen).await else {
            return Ok(output);
        };

        context.print_to_stderr(&output.text);
        let waiting = if count == 1 {
            "1 more question waits:".to_owned()
        } else {
            format!("{count} more questions wait. The next one is:")
        };
        let summary =
            truncate_to_width(&format!("  {}", next.summary()), screen::prompt_terminal_width());
        if !prompt::ask_yes_or_no(&format!("\n{waiting}\n{summary}\nShow it? [y/N] ")).await? {
            return Ok(CliOutput { text: String::new(), ..output });
        }
        context.print_to_stderr("\n");
        question = next;
    }
}
