//! Has a model draft the answer to a waiting question, and gives the draft to the daemon to hold.
//! Spec: §11 "Answers"

use messaging_client::{Client, Place};
use messaging_core::ids::Ulid;
use messaging_draft::{DraftAgent, DraftEnvironment, DraftError, DraftPlan, DraftQuestion};
use messaging_harness::provider::own_variables;
use messaging_harness::unsent_answer::UnsentAnswer;
use messaging_ipc::call;
use messaging_ipc::methods::consent::GetRequest;
use messaging_ipc::methods::held::{DraftBasis, SubmitDraft, SubmittedDraft};
use messaging_ipc::methods::people::{AgentState, ListAgents};
use messaging_ipc::params::Nothing;

use crate::calls::ActionError;
use crate::names::DisplayNames;
use crate::overview::MAILBOX;
use crate::workers::run_blocking;

/// A waiting question, with all that its draft depends on.
#[derive(Clone)]
pub struct DraftRequest {
    pub question: DraftQuestion,
    pub environment: DraftEnvironment,
    /// Whether it is for the person, or for an agent of Claude Code or Codex.
    pub can_draft: bool,
}

/// How far a view's action has brought a draft or a copy.
#[derive(Debug)]
pub enum DraftOutcome {
    /// The person has to confirm this sentence first.
    Ask(String),
    /// The draft waits, or the copy runs, as this text reports.
    Done(String),
}

impl From<DraftError> for ActionError {
    fn from(error: DraftError) -> Self {
        Self::new(error.to_string().trim_end_matches('.').to_owned())
    }
}

impl DraftRequest {
    /// Errors: no such question waits.
    pub async fn fetch(client: &Client, place: &Place, id: Ulid) -> Result<Self, ActionError> {
        let home =
            place.home_folder().ok_or(ActionError::new("a draft needs the daemon's home"))?;
        let exchanges = client.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges;
        let exchange = exchanges.into_iter().find(|exchange| exchange.id == id);
        let exchange = exchange.ok_or(ActionError::new("no question with that id waits"))?;
        let content = client.call::<call::RequestGet>(&GetRequest { id }).await?;
        let status = client.call::<call::DaemonStatus>(&Nothing {}).await?;
        let owner = status.identity.as_ref().map(|identity| &identity.person);
        let people = serde_json::json!([{"person": exchange.peer.person}, {"person": owner}]);
        let names = DisplayNames::of(client, &people).await;

        let mut sessions = client.call::<call::AgentsList>(&ListAgents::ALL).await?.agents;
        sessions
            .sort_by_key(|session| (session.worker.is_some(), session.state == AgentState::Kept));
        let agents: Vec<_> = sessions.iter().filter_map(DraftAgent::of).collect();
        let agent = agents.iter().find(|agent| agent.name == exchange.session).cloned();
        let can_draft =
            exchange.answerable && (agent.is_some() || exchange.session.as_str() == MAILBOX);

        let question = DraftQuestion {
            asker: names.typeable_name(&exchange.peer.person),
            owner: owner.map(|owner| names.typeable_name(owner)).unwrap_or_default(),
            text: content.text,
            earlier: content.earlier,
            agent,
            conversation: content.conversation,
        };
        let environment = DraftEnvironment::new(home.to_owned(), own_variables(), agents);
        Ok(Self { question, environment, can_draft })
    }

    /// Plans the draft, without asking the person anything.
    pub async fn plan(self, basis: DraftBasis) -> Result<DraftPlan, ActionError> {
        let Self { question, environment, can_draft } = self;
        let plan = move || match basis {
            _ if !can_draft => Err(DraftError::NoHarness),
            DraftBasis::Commits => DraftPlan::from_commits(&environment, &question),
            DraftBasis::PrivateWork => DraftPlan::search(&environment, &question),
        };
        Ok(run_blocking(move || Ok(plan())).await??)
    }
}

/// Runs a planned draft for the question `id`. If the daemon refuses the text, `messaging answer` offers it again.
pub async fn run_and_submit(
    client: &Client,
    place: &Place,
    id: Ulid,
    plan: &DraftPlan,
) -> Result<SubmittedDraft, ActionError> {
    let params = SubmitDraft { id, text: plan.run().await?, basis: plan.basis() };
    client.call::<call::RequestDraft>(&params).await.map_err(|error| {
        let kept = UnsentAnswer::of(place, id).filter(|file| file.save(&params.text).is_ok());
        let note = kept.map(|file| format!(". The draft is kept in {}", file.path.display()));
        ActionError::new(format!("{}{}", error.message(), note.unwrap_or_default()))
    })
}

/// Runs a draft if the person has `confirmed` the sentence that describes it now, or else returns that sentence.
pub async fn confirm_and_run(
    client: &Client,
    place: &Place,
    id: Ulid,
    confirmed: Option<&str>,
) -> Result<DraftOutcome, ActionError> {
    let plan = DraftRequest::fetch(client, place, id).await?.plan(DraftBasis::PrivateWork).await?;
    let sentence = format!(
        "This will {}. It can read the repository, your uncommitted changes and your saved conversations there. \
         You see the draft before it is sent. {}",
        plan.describe(),
        plan.warning().unwrap_or_default()
    );
    if confirmed != Some(sentence.trim_end()) {
        return Ok(DraftOutcome::Ask(sentence.trim_end().to_owned()));
    }

    run_and_submit(client, place, id, &plan).await?;
    Ok(DraftOutcome::Done("The draft waits for you to read it.".to_owned()))
}
