//! Runs the draft that the person has chosen in a form, with the window's provider and key.
//! Spec: §11 "Requests in the window"

use messaging_draft::{DraftAgent, DraftEnvironment, DraftPlan, DraftQuestion};
use messaging_harness::provider::{Variables, own_variables};
use messaging_harness::session_file;
use messaging_ipc::methods::answer::AnswerText;
use messaging_ipc::methods::window::RequestForm;
use messaging_runtime::ancestry::ProcessAncestry;
use messaging_share::ShareHarness;
use messaging_tools::link::AgentLink as _;

use crate::link::McpDaemonLink;

/// Returns the draft, or why there is none.
pub(super) async fn run(link: &McpDaemonLink, request: &RequestForm) -> Result<AnswerText, String> {
    let name = link.session().await.map_err(|error| error.message)?.name;
    let files = session_file::of_this_host(link.place());
    let folder = files
        .into_iter()
        .find(|file| file.record.key == link.key())
        .and_then(|file| file.record.cwd);
    let folder = folder.ok_or("this window's folder is unknown.")?;
    let home = link.place().home_folder().ok_or("a draft needs the daemon's home.")?.to_owned();

    let question = DraftQuestion {
        asker: request.sender.clone(),
        owner: request.owner.clone(),
        text: request.text.clone(),
        earlier: request.earlier.clone(),
        agent: Some(DraftAgent { name, harness: ShareHarness::ClaudeCode, folder }),
        conversation: request.conversation.clone(),
    };
    let environment = DraftEnvironment::new(home, window_variables(), Vec::new());
    let plan = tokio::task::spawn_blocking(move || DraftPlan::search(&environment, &question));
    let plan = plan.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;

    // The form has named only this agent, and cannot ask a further question.
    if !plan.is_by_agent() {
        return Err("the question is about another repository.".to_owned());
    }
    plan.run().await.map_err(|error| error.to_string())
}

/// Returns the variables with which the person started the window. Ours also have those of the project's settings,
/// which an agent can write, and lack some credentials.
fn window_variables() -> Variables {
    let window = ProcessAncestry::current().and_then(|family| family.parent_program());
    let variables = window.map(|window| window.variables().into_iter().collect::<Variables>());
    variables.filter(|variables| !variables.is_empty()).unwrap_or_else(own_variables)
}
