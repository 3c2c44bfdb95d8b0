//! Events reported by hooks. They are kept in memory only, and never include a tool's arguments.

use messaging_core::json::utf16_cut;
use messaging_core::output;
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::fleet::{self, Event};
use crate::hello::Mode;
use crate::limits::{ACTIVITY_KEEP, SUMMARY_CHARS};
use crate::link;
use crate::methods::Call;
use crate::params::Nothing;
use crate::protocol::Timestamp;
use crate::store::Budgets;
use crate::titles::Changed;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ActivityKind {
    SessionStart,
    Tool,
    Stop,
    Note,
    SessionEnd,
}

#[derive(Clone, Serialize)]
pub(crate) struct Activity {
    id: u64,
    at: Timestamp,
    pub(crate) endpoint: String,
    kind: ActivityKind,
    pub(crate) tool: Option<String>,
    summary: Option<String>,
    agent: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct Params {
    kind: ActivityKind,
    tool: Option<String>,
    summary: Option<String>,
    agent: Option<String>,
}

pub(crate) async fn event(
    Call { broker, me, mode, .. }: &Call<'_>,
    params: Params,
) -> Result<Activity> {
    let short = |text: String| utf16_cut(&output::clean(&text), SUMMARY_CHARS).to_owned();
    let row = Activity {
        id: broker.activity.borrow().back().map_or(1, |last| last.id + 1),
        at: Timestamp::now(),
        endpoint: me.address(),
        kind: params.kind,
        tool: params.tool.map(short),
        summary: params.summary.map(short),
        agent: params.agent.map(short),
    };
    if *mode == Mode::ForeignHook {
        return Ok(row);
    }

    broker.activity.borrow_mut().push_back(row.clone());
    if row.id > ACTIVITY_KEEP as u64 {
        broker.activity.borrow_mut().pop_front();
    }

    let Activity { id, endpoint, kind, tool, summary, agent, .. } = &row;
    fleet::notify(
        broker,
        me,
        &Event::Activity { id: *id, endpoint, kind: *kind, tool, summary, agent },
    );

    match kind {
        // A subagent's tool call does not count as a tool call of its root agent.
        ActivityKind::Tool if agent.is_none() || me.is_subagent() => {
            broker.live(&me.id, |live| live.tool_at = wall())
        }
        ActivityKind::SessionStart | ActivityKind::SessionEnd => {
            let is_start = *kind == ActivityKind::SessionStart;
            broker.live(&me.id, |live| live.ended_at = (!is_start).then(wall));
            broker.update(&me.id, |row| {
                row.hook_at = (is_start && *mode == Mode::Hook).then(wall);
                let Budgets { is_introduced, prompts, .. } = row.budgets;
                row.budgets = Budgets { is_introduced, prompts, ..Budgets::default() };
            })?;
            link::settle(broker, &me.id).await?;
        }
        _ => {}
    }
    Ok(row)
}

/// Accepts a hook's offer to be woken, and changes nothing: this server wakes no endpoint.
pub(crate) async fn wake(_: &Call<'_>, _: Nothing) -> Result<Changed> {
    Ok(Changed { changed: false })
}
