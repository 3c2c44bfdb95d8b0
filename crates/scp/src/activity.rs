//! Events reported by hooks. They are kept in memory only, and never include a tool's arguments.

use messaging_core::json::utf16_cut;
use messaging_core::output;
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::error::ScpResult;
use crate::hello::ScpConnectionMode;
use crate::limits::{ACTIVITY_KEEP, SUMMARY_CHARS};
use crate::link;
use crate::methods::ScpCallContext;
use crate::params::ScpEmptyParams;
use crate::protocol::ScpTimestamp;
use crate::store::ScpHookCounters;
use crate::titles::ScpChangedResult;
use crate::watch::{self, ScpWatchEvent};

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpActivityKind {
    SessionStart,
    Tool,
    Stop,
    Note,
    SessionEnd,
}

#[derive(Clone, Serialize)]
pub(crate) struct ScpActivity {
    id: u64,
    at: ScpTimestamp,
    pub(crate) endpoint: String,
    kind: ScpActivityKind,
    pub(crate) tool: Option<String>,
    summary: Option<String>,
    agent: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct ScpActivityParams {
    kind: ScpActivityKind,
    tool: Option<String>,
    summary: Option<String>,
    agent: Option<String>,
}

pub(crate) async fn event(
    ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
    params: ScpActivityParams,
) -> ScpResult<ScpActivity> {
    let shorten = |text: String| utf16_cut(&output::clean(&text), SUMMARY_CHARS).to_owned();
    let row = ScpActivity {
        id: broker.activity.borrow().back().map_or(1, |last| last.id + 1),
        at: ScpTimestamp::now(),
        endpoint: me.address(),
        kind: params.kind,
        tool: params.tool.map(shorten),
        summary: params.summary.map(shorten),
        agent: params.agent.map(shorten),
    };
    if *mode == ScpConnectionMode::ForeignHook {
        return Ok(row);
    }

    broker.activity.borrow_mut().push_back(row.clone());
    if row.id > ACTIVITY_KEEP as u64 {
        broker.activity.borrow_mut().pop_front();
    }

    let ScpActivity { id, endpoint, kind, tool, summary, agent, .. } = &row;
    let event = ScpWatchEvent::Activity { id: *id, endpoint, kind: *kind, tool, summary, agent };
    watch::notify(broker, me, &event).await;

    match kind {
        // A subagent's tool call does not count as a tool call of its root agent.
        ScpActivityKind::Tool if agent.is_none() || me.is_subagent() => {
            broker.with_live_state(&me.id, |live| {
                live.tool_at = wall();
                if let Some(tool) = tool {
                    live.tools.add(tool);
                }
            });
        }
        ScpActivityKind::SessionStart | ScpActivityKind::SessionEnd => {
            let is_start = *kind == ScpActivityKind::SessionStart;
            broker.with_live_state(&me.id, |live| live.ended_at = (!is_start).then(wall));
            broker.update_endpoint(&me.id, |row| {
                row.hook_at = (is_start && *mode == ScpConnectionMode::Hook).then(wall);
                let ScpHookCounters { is_introduced, prompts, .. } = row.budgets;
                row.budgets =
                    ScpHookCounters { is_introduced, prompts, ..ScpHookCounters::default() };
            })?;
            link::sync_presence(broker, &me.id).await?;
        }
        _ => {}
    }
    Ok(row)
}

/// Accepts a hook's offer to be woken, and changes nothing: this server wakes no endpoint.
pub(crate) async fn wake(_: &ScpCallContext<'_>, _: ScpEmptyParams) -> ScpResult<ScpChangedResult> {
    Ok(ScpChangedResult { changed: false })
}
