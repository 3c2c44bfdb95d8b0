//! `messaging agents list`.
//! Spec: §11

use messaging_actions::needs::AgentDisplayState;
use messaging_core::ids::GroupName;
use messaging_core::peer_text::PeerText;
use messaging_harness::table::Harness;
use messaging_ipc::call;
use messaging_ipc::methods::people::{AgentState, AgentView, ListAgents};
use messaging_ipc::shapes::Activity;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::agents::{finished_agents, hidden_agents_note};
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};
use crate::terminal::screen::OutputSettings;
use crate::terminal::untrusted;

/// List your agents on this device, most recent first
///
/// An agent that has ended stays listed (as `kept` in a pipe) while it has unread mail or open tasks. --all and --json list every agent.
///
/// Examples:
///   messaging agents list
///   messaging agents --json
///
/// See also: messaging agents read, messaging contact list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AgentsListArgs {
    /// Also list ended agents that have no unread mail and no open tasks
    #[arg(short, long)]
    all: bool,
}

/// Returns an agent's cell in one column.
type AgentColumnFn = fn(&CliContext, &AgentView) -> Option<PeerText>;

/// The optional columns, each shown only if some agent has a value for it.
const EXTRAS: [(&str, AgentColumnFn); 5] = [
    ("PARENT", |_, agent| agent.parent.as_ref().map(|parent| parent.as_str().into())),
    ("GROUPS", |_, agent| {
        let names: Vec<&str> = agent.groups.iter().map(GroupName::as_str).collect();
        (!names.is_empty()).then(|| names.join(",").into())
    }),
    ("TITLE", |context, agent| Some(untrusted_cell(context, agent, agent.title.as_ref()?))),
    ("STATUS", |_, agent| Some(agent.status.as_ref()?.state?.as_str().into())),
    ("NOW", |context, agent| {
        Some(untrusted_cell(context, agent, agent.status.as_ref()?.note.as_ref()?))
    }),
];

/// Describes an activity, as in `working 3m: Bash cargo test`.
pub(in crate::commands) fn describe_activity(
    screen: &OutputSettings,
    activity: &Activity,
) -> PeerText {
    let elapsed_text = messaging_actions::time::format_short_duration(
        screen.now.0.saturating_sub(activity.since.0),
    );
    let tool_call_suffix =
        activity.call().map(|call| format!(": {}", call.as_untrusted())).unwrap_or_default();
    format!("{} {elapsed_text}{tool_call_suffix}", activity.state.as_str()).into()
}

fn untrusted_cell(context: &CliContext, agent: &AgentView, text: &PeerText) -> PeerText {
    untrusted::render_line(context, &format!("me/{}", agent.agent), text).into()
}

impl AgentsListArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let shows_all = self.all || context.globals.json;
        let list_params = if shows_all { ListAgents::ALL } else { ListAgents::CURRENT };
        let agents = link.call::<call::AgentsList>(&list_params).await?;

        let hidden_agents =
            if shows_all { Vec::new() } else { finished_agents(&link, &agents.agents).await? };
        let visible_agents: Vec<&AgentView> =
            agents.agents.iter().filter(|agent| !hidden_agents.contains(&agent.agent)).collect();

        let mut table =
            OutputTable::new(&["AGENT", "STATE", "CONVERSATIONS", "UNREAD", "LAST"], "No agents.");
        for agent in &visible_agents {
            table.add_row([
                TableCell::id(&agent.agent),
                TableCell::new(match agent.state {
                    AgentState::Idle | AgentState::Busy if context.screen.tty => {
                        AgentDisplayState::of(agent, agent.activity.as_ref()).as_str()
                    }
                    AgentState::Idle => "idle",
                    AgentState::Busy => "busy",
                    AgentState::Kept => context.screen.ended_state_label(),
                }),
                TableCell::new(agent.conversations.to_string()),
                TableCell::new(agent.unread.to_string()),
                agent.last_at.map_or_else(TableCell::empty, |at| {
                    TableCell::new(format_past_time(&context.screen, at))
                }),
            ]);
        }

        let cells: Vec<_> = visible_agents
            .iter()
            .map(|agent| Some(describe_activity(&context.screen, agent.activity.as_ref()?)))
            .collect();
        table.add_optional_column("ACTIVITY", cells.iter().map(Option::as_ref));
        for (name, cell) in EXTRAS {
            let cells: Vec<_> = visible_agents.iter().map(|agent| cell(context, agent)).collect();
            table.add_optional_column(name, cells.iter().map(Option::as_ref));
        }
        table.add_optional_column(
            "FOLDER",
            visible_agents.iter().map(|agent| agent.folder.as_ref()),
        );
        table.add_optional_column(
            "BRANCH",
            visible_agents.iter().map(|agent| agent.branch.as_ref()),
        );
        let harness_name_of = |agent: &&AgentView| {
            Some(PeerText::from(Harness::parse(agent.client.as_ref()?.as_str())?.name()))
        };
        table.add_optional_column(
            "HARNESS",
            visible_agents
                .iter()
                .map(harness_name_of)
                .collect::<Vec<_>>()
                .iter()
                .map(Option::as_ref),
        );

        let report = CliOutput::of(&agents, table.render(&context.screen));
        let omitted_count =
            agents.omitted.and_then(|count| usize::try_from(count).ok()).unwrap_or(0);
        Ok(CliOutput { note: hidden_agents_note(hidden_agents.len() + omitted_count), ..report })
    }
}
