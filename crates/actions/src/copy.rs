//! Has a worker do a colleague's task in a copy of its agent's checkout.
//! Spec: §11 "Offers"

use messaging_client::{Client, Place};
use messaging_core::ids::{SessionName, Ulid};
use messaging_draft::{DraftAgent, DraftEnvironment};
use messaging_harness::provider::own_variables;
use messaging_ipc::methods::offer::OfferTask;
use messaging_worker::offer::{
    COPY_LIMIT_SECONDS, CopiedAgent, OffersFile, revise_result, start_copy,
};
use messaging_worker::{WorkerError, WorkerHarness};

use crate::calls::ActionError;
use crate::draft::{DraftOutcome, DraftRequest};
use crate::wording;

/// Names the choice, as in "have Claude Code do it in a copy of shop".
pub fn describe(agent: &DraftAgent) -> String {
    format!("have {} do it in a copy of {}", agent.harness.table_entry().title(), agent.name)
}

/// Starts the worker if the person has `confirmed` the sentence that describes it, or else returns that sentence.
///
/// Errors: no such task waits, or the worker would use another provider than its agent.
pub async fn confirm_and_start(
    client: &Client,
    place: &Place,
    id: Ulid,
    confirmed: Option<&str>,
) -> Result<DraftOutcome, ActionError> {
    let request = DraftRequest::fetch(client, place, id).await?;
    let asker = request.question.asker.clone();
    let unsupported =
        || ActionError::new("only a task for Claude Code or Codex can be done in a copy");
    let agent = request.question.agent.clone().ok_or_else(unsupported)?;
    request.environment.check_provider(&agent)?;

    let sentence = wording::worker_question(&asker, &agent.folder, true, COPY_LIMIT_SECONDS);
    if confirmed != Some(&sentence) {
        return Ok(DraftOutcome::Ask(sentence));
    }
    let harness = WorkerHarness::parse(agent.harness.name()).ok_or_else(unsupported)?;
    let agent = CopiedAgent { name: &agent.name, harness, folder: &agent.folder };
    let worker = start_copy(client, place, id, agent).await.map_err(to_action_error)?;
    Ok(DraftOutcome::Done(format!(
        "The worker {worker} has started. Its result will wait for you in `messaging allow`."
    )))
}

/// Continues the worker of the offer `name`, whose result for `task` is the held message `result`. Returns its name.
///
/// Errors: it cannot be continued, or a copy would go on at another provider than its agent's.
pub async fn ask_for_change(
    client: &Client,
    place: &Place,
    name: &SessionName,
    (task, result): (OfferTask, Ulid),
    instruction: String,
) -> Result<SessionName, ActionError> {
    let home = place.home_folder().ok_or(ActionError::new("a worker needs the daemon's home"))?;
    let offer = OffersFile::read(home).ok().and_then(|mut file| file.offers.remove(name));
    let offer = offer.ok_or(ActionError::new("its offer is gone"))?;
    if let Some((name, harness)) = offer.copied_agent.clone().zip(offer.harness.parse().ok()) {
        let environment = DraftEnvironment::new(home.to_owned(), own_variables(), Vec::new());
        environment.check_provider(&DraftAgent { name, harness, folder: offer.cwd.clone() })?;
    }
    revise_result(client, place, (name, &offer), &task, &result, instruction)
        .await
        .map_err(to_action_error)
}

fn to_action_error(error: WorkerError) -> ActionError {
    ActionError::new(error.message.trim_end_matches('.').to_owned())
}
