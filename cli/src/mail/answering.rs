//! Lets the person decide about a colleague's request or a held message, for `answer` and `allow`.
//! Spec: §11 "Answers"

mod earlier;
pub(crate) mod held;
pub(crate) mod input;
mod menu;
pub(crate) mod question;
pub(crate) mod review;
mod sources;

use std::borrow::Borrow as _;

use messaging_actions::draft::{self, DraftRequest};
use messaging_core::code::Code;
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::methods::held::{DraftBasis, SubmittedDraft};

use self::question::WaitingQuestion;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;
use crate::terminal::{prompt, screen};

/// Shows a request's menu for `messaging allow`. With `--yes`, it chooses `[d]`, or shows a reply to its agent.
pub(crate) async fn allow(
    context: &CliContext,
    exchange: OpenExchange,
    basis: DraftBasis,
) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let id = exchange.id;
    let question = WaitingQuestion::load(&link, exchange).await?;
    if !context.globals.yes && prompt::can_ask() {
        return review::run(context, &question, None, basis).await;
    }

    context.print_to_stderr(&question.render(&screen::OutputSettings::for_questions()));
    // Without a terminal, this fails unless --yes was given.
    context.confirm("Draft an answer.").await?;
    let menu = question.menu();
    if menu.is_reply || menu.has_separate_session {
        return question.give_to_agent(context, false).await;
    }

    let no_draft = |why: &str| {
        CliError::new(Code::InvalidState, format!("there is no draft: {why}")).with_remedy(format!(
            "run `messaging allow {id}` in a terminal, or give the request to the agent, with all its \
             tools: `messaging request once {id}`."
        ))
    };
    let place = context.socket_location()?;
    let request = DraftRequest::fetch(link.borrow(), &place, id).await?;
    let plan = request.plan(basis).await.map_err(|error| no_draft(&error.why))?;
    if let Some(warning) = plan.warning() {
        return Err(no_draft(warning.trim_end_matches('.')));
    }
    let run = draft::run_and_submit(link.borrow(), &place, id, &plan);
    let submitted = context.with_progress("drafting", run).await;
    Ok(report_draft(&submitted.map_err(|error| no_draft(&error.why))?, &question.asker))
}

fn report_draft(submitted: &SubmittedDraft, asker: &str) -> CliOutput {
    let text = match submitted.held {
        Some(id) => format!("The draft is not sent yet.\nRead it with `messaging allow {id}`.\n"),
        None => {
            format!("The draft was sent, because you let your agents write to {asker} unseen.\n")
        }
    };
    CliOutput::of(submitted, text)
}
