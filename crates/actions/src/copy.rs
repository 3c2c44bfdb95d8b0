//! Has a worker do a colleague's task in a copy of its agent's checkout.
//! Spec: §11 "Offers"

use messaging_client::{Client, Place};
use messaging_core::ids::Ulid;
use messaging_draft::DraftAgent;
use messaging_ipc::methods::held::DraftBasis;
use messaging_worker::WorkerHarness;
use messaging_worker::offer::{COPY_LIMIT_SECONDS, CopiedAgent, start_copy};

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
    // A draft from the commits has the same needs: a repository with a commit, and the agent's own provider.
    request.plan(DraftBasis::Commits).await?;

    let sentence = wording::worker_question(&asker, &agent.folder, true, COPY_LIMIT_SECONDS);
    if confirmed != Some(&sentence) {
        return Ok(DraftOutcome::Ask(sentence));
    }
    let harness = WorkerHarness::parse(agent.harness.name()).ok_or_else(unsupported)?;
    let agent = CopiedAgent { name: &agent.name, harness, folder: &agent.folder };
    let worker = start_copy(client, place, id, agent).await;
    let worker =
        worker.map_err(|error| ActionError::new(error.message.trim_end_matches('.').to_owned()))?;
    Ok(DraftOutcome::Done(format!(
        "The worker {worker} has started. Its result will wait for you in `messaging allow`."
    )))
}
