//! `messaging agents list`.
//! Spec: §11

use messaging_core::ids::GroupName;
use messaging_core::peer_text::PeerText;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::results::people::{AgentState, AgentView};

use crate::context::Context;
use crate::fault::Fault;
use crate::render::{Cell, Report, Table, when};
use crate::untrusted;

/// List your agents on this device, most recent first
///
/// Examples:
///   messaging agents list
///   messaging agents --json
///
/// See also: messaging agents read, messaging contact list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct List {}

/// Returns an agent's cell in one column.
type Column = fn(&Context, &AgentView) -> Option<PeerText>;

/// The columns that appear once an agent has a value for them.
const EXTRAS: [(&str, Column); 5] = [
    ("PARENT", |_, agent| agent.parent.as_ref().map(|parent| parent.as_str().into())),
    ("GROUPS", |_, agent| {
        let names: Vec<&str> = agent.groups.iter().map(GroupName::as_str).collect();
        (!names.is_empty()).then(|| names.join(",").into())
    }),
    ("TITLE", |context, agent| Some(written(context, agent, agent.title.as_ref()?))),
    ("STATUS", |_, agent| Some(agent.status.as_ref()?.state?.as_str().into())),
    ("NOW", |context, agent| Some(written(context, agent, agent.status.as_ref()?.note.as_ref()?))),
];

fn written(context: &Context, agent: &AgentView, text: &PeerText) -> PeerText {
    untrusted::line(context, &format!("me/{}", agent.agent), text).into()
}

impl List {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let link = context.connect().await?;
        let agents = link.call::<call::AgentsList>(&Nothing {}).await?;
        let mut table =
            Table::new(&["AGENT", "STATE", "CONVERSATIONS", "UNREAD", "LAST"], "No agents.");
        for agent in &agents.agents {
            table.row([
                Cell::id(&agent.agent),
                Cell::new(match agent.state {
                    AgentState::Idle => "idle",
                    AgentState::Busy => "busy",
                    AgentState::Kept => "kept",
                }),
                Cell::new(agent.conversations.to_string()),
                Cell::new(agent.unread.to_string()),
                agent.last_at.map_or_else(Cell::empty, |at| Cell::new(when(&context.screen, at))),
            ]);
        }
        for (name, cell) in EXTRAS {
            let cells: Vec<_> = agents.agents.iter().map(|agent| cell(context, agent)).collect();
            table.column(name, cells.iter().map(Option::as_ref));
        }
        table.column("FOLDER", agents.agents.iter().map(|agent| agent.folder.as_ref()));
        table.column("BRANCH", agents.agents.iter().map(|agent| agent.branch.as_ref()));
        Ok(Report::of(&agents, table.render(&context.screen)))
    }
}
