//! `messaging allow --fresh`, and its offer when the agent is closed.
//! Spec: §11 "Shares"

use std::borrow::Borrow as _;

use messaging_actions::calls::ActionError;
use messaging_actions::fresh_answer::{FreshAnswer, STARTED};
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_ipc::current::call;
use messaging_ipc::params::Nothing;
use messaging_share::RunnerSettings;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::item::PendingRequestRef;
use crate::prompt;
use crate::render::CliOutput;
use crate::screen::OutputSettings;

/// Shows a question, and has a new conversation answer it.
pub(super) async fn allow(
    context: &CliContext,
    link: &DaemonLink<'_>,
    id: &PendingRequestRef,
) -> Result<CliOutput, CliError> {
    if id.find_approval(link).await?.is_some() {
        return Err(CliError::usage(
            "a permission prompt cannot get a fresh answer",
            "omit --fresh.",
        ));
    }
    let request = id.find_request(link).await?;
    let fresh = FreshAnswer::fetch(link.borrow(), request.id()).await.map_err(to_cli_error)?;
    let runner = prepare(context, link, &fresh).await?;

    let report =
        super::show::report_request(&OutputSettings::for_questions(), link, &request).await?;
    context.print_to_stderr(&(report.text + "\n"));
    if context.confirm(&fresh.confirmation(&runner.describe_provider())).await? {
        approve(context, link, &fresh, runner).await
    } else {
        Ok(CliOutput::declined())
    }
}

/// Offers a fresh answer to a question that was just shown, if its agent is closed. Returns `None` unless the person accepts.
pub(super) async fn offer(
    context: &CliContext,
    link: &DaemonLink<'_>,
    id: Ulid,
) -> Result<Option<CliOutput>, CliError> {
    if let Ok(fresh) = FreshAnswer::fetch(link.borrow(), id).await
        && fresh.is_agent_closed
        && let Ok(runner) = prepare(context, link, &fresh).await
    {
        context.print_to_stderr(
            "The agent's window is closed. If you say no to this, you can leave the question for \
             that window.\n",
        );
        if prompt::confirm(&fresh.confirmation(&runner.describe_provider())).await? {
            return approve(context, link, &fresh, runner).await.map(Some);
        }
    }
    Ok(None)
}

/// Says that a plain approval gets no answer yet, if the question's agent is closed.
pub(super) async fn note_if_closed(context: &CliContext, link: &DaemonLink<'_>, id: Ulid) {
    if FreshAnswer::fetch(link.borrow(), id).await.is_ok_and(|fresh| fresh.is_agent_closed) {
        context.print_to_stderr(
            "The agent's window is closed. Without --fresh, the question waits until you open \
             it.\n",
        );
    }
}

async fn prepare(
    context: &CliContext,
    link: &DaemonLink<'_>,
    fresh: &FreshAnswer,
) -> Result<RunnerSettings, CliError> {
    link.require_person()?;
    // An older daemon lacks this method, and the error says how to upgrade it.
    link.call::<call::ShareList>(&Nothing {}).await?;
    fresh.prepare(&context.home()?).await.map_err(to_cli_error)
}

async fn approve(
    context: &CliContext,
    link: &DaemonLink<'_>,
    fresh: &FreshAnswer,
    runner: RunnerSettings,
) -> Result<CliOutput, CliError> {
    let answered =
        fresh.approve(link.borrow(), &context.home()?, runner).await.map_err(to_cli_error)?;
    Ok(CliOutput::of(&answered, format!("{STARTED}\n")))
}

fn to_cli_error(error: ActionError) -> CliError {
    if error.is_daemon_away {
        CliError::new(Code::DaemonUnavailable, error.why)
    } else {
        CliError::new(Code::InvalidRequest, error.why)
            .with_remedy("omit --fresh, so that the agent's own window answers.")
    }
}
