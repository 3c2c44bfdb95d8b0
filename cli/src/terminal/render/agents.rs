//! Finds the finished agents that a list hides, and says how many there are.
//! Spec: §11

use messaging_core::ids::SessionName;
use messaging_core::task::TaskState;
use messaging_ipc::methods::people::{AgentState, AgentView};

use crate::context::DaemonLink;
use crate::error::CliError;

/// Lists the ended agents that have no unread mail and no open tasks.
pub(crate) async fn finished_agents(
    link: &DaemonLink<'_>,
    agents: &[AgentView],
) -> Result<Vec<SessionName>, CliError> {
    const OPEN: [TaskState; 4] = [
        TaskState::Submitted,
        TaskState::Working,
        TaskState::InputRequired,
        TaskState::AuthRequired,
    ];
    let ended_agents =
        agents.iter().filter(|agent| agent.state == AgentState::Kept && agent.unread == 0);
    let mut names: Vec<SessionName> = ended_agents.map(|agent| agent.agent.clone()).collect();
    if !names.is_empty() {
        let open_tasks = crate::input::item::list_all_agents_tasks(link, &OPEN).await?;
        // A task between two agents of this device is listed only under its requester, so check the
        // peer too.
        names.retain(|name| {
            open_tasks
                .iter()
                .all(|task| task.session != *name && task.peer.agent.as_ref() != Some(name))
        });
    }
    Ok(names)
}

/// Returns a note on how many ended agents are hidden from a list.
pub(crate) fn hidden_agents_note(count: usize) -> Option<String> {
    (count > 0).then(|| format!("Ended agents that are not shown: {count}. --all lists them."))
}
