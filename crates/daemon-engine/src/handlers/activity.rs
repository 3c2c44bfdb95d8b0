//! `activity.*` and `agents.attention`.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeSet;

use messaging_core::consent::ConsentClass;
use messaging_core::peek::{self, SHOWN_CHARS};
use messaging_ipc::methods::activity::{
    Activities, ActivityEvent, Attention, ReportActivity, Reported,
};
use messaging_ipc::methods::exchange::ExchangeState;
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::Activity;
use messaging_store::StoreReader;

use super::worker::{WorkerControlScope, refuse_under_host};
use super::{HandlerResponse, HandlerResult, IpcCallContext, collision, not_found};
use crate::access::Permit;
use crate::agents::exchanges::{self, DeliveredRequest};
use crate::agents::workers::{truncate_output, view};
use crate::clients::activity::ToolCall;
use crate::clients::{sessions, views};
use crate::config::CollisionPolicy;
use crate::engine::DaemonEngine;
use crate::people::consent::confirming;
use crate::store::exchanges::OpenRequestFilter;
use crate::store::outbox::OutboxFilter;
use crate::store::sessions::{self as rows, SessionId, SessionRow};
use crate::store::{backlogs, edits, stalled, workers};
use crate::turn::ctx::{CallResult, TurnContext};

/// The most questions, and the most unseen requests, that `agents.attention` lists.
const LISTED_ITEMS: usize = 50;

/// Finds the running agent that a hook belongs to.
///
/// Errors: `not_found`; `forbidden` under a supervising host.
pub(super) fn find_agent_by_key(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    key: &SessionKey,
) -> CallResult<SessionRow> {
    refuse_under_host(engine)?;
    let session_row = rows::by_key(view, &sessions::key_hash(key)?)?;
    let is_agent = |row: &SessionRow| row.closed_at.is_none() && row.kind().is_persons_agent();
    session_row.filter(is_agent).ok_or_else(|| not_found("no running agent has that session key"))
}

/// Records a hook's event, withdraws the prompts that the event makes obsolete, and returns the
/// edits that a tool may overwrite.
pub(super) fn report(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ReportActivity,
) -> HandlerResult<Reported> {
    let SessionRow { id: session, key_hash, .. } = find_agent_by_key(engine, cx.tx, &params.key)?;
    let tracks_edits = engine.config.collisions != CollisionPolicy::Off;

    let mut response = Reported::default();
    match params.event {
        ActivityEvent::Turn { pane } => {
            engine.activities.record_turn(session, pane);
            engine.approvals.withdraw(cx, |prompt| prompt.session == session);
        }
        ActivityEvent::ToolStart { tool, detail, digest, changes } => {
            engine.activities.on_tool_started(
                session,
                ToolCall::new(&tool, &detail, Some(digest)),
                cx.wall(),
            );
            if tracks_edits {
                response.overlaps =
                    collision::overlaps(&engine.warnings, cx, session, changes.into_vec())?;
            }
        }
        ActivityEvent::ToolEnd { digest, edited } => {
            if tracks_edits && !edited.is_empty() {
                let now = cx.wall();
                edits::record(cx.tx, &key_hash, &edited, now)?;
            }
            engine.activities.on_tool_ended(session, &digest);
            if engine.approvals.on_tool_ended(cx, session, &digest) {
                engine.activities.restart_state_timer(session, cx.wall());
            }
        }
    }

    if params.take_collisions {
        response.collisions = engine.warnings.take_queued(session);
    }
    Ok(HandlerResponse::Now(response))
}

pub(super) fn activity(engine: &DaemonEngine, session: SessionId) -> Option<Activity> {
    engine.approvals.activity(session).or_else(|| engine.activities.activity_of(session))
}

/// Lists the activity of the caller's descendants, or of every agent if the caller is the person.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: KeyOnly,
) -> HandlerResult<Activities> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let mut response = Activities::default();
    for row in rows::open(cx.tx)? {
        if let Some(activity) = activity(engine, row.id)
            && control_scope.covers(cx.tx, row.id)?
        {
            response.answers.extend(
                engine
                    .activities
                    .pending_worker_answer(row.id)
                    .map(|answer| (row.name.clone(), answer)),
            );
            response.activities.insert(row.name, activity);
        }
    }
    Ok(HandlerResponse::Now(response))
}

/// Lists the details that a console shows with the agents: activity, panes, turns, overlaps,
/// questions and workers.
pub(super) fn attention(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Attention> {
    refuse_under_host(engine)?;
    let mut response = Attention::default();
    engine.turns.prune(cx.tx)?;
    for row in rows::unfinished(cx.tx)? {
        response
            .activities
            .extend(activity(engine, row.id).map(|activity| (row.name.clone(), activity)));
        response.panes.extend(engine.activities.pane(row.id).map(|pane| (row.name.clone(), pane)));
        let mut turns = engine.turns.latest(row.id, 2);
        for turn in &mut turns {
            turn.text = peek::clip(turn.text.as_untrusted(), SHOWN_CHARS).into();
        }
        if !turns.is_empty() {
            response.turns.insert(row.name, turns);
        }
    }
    response.overlaps = edits::overlapping_edits(cx.tx)?;
    response.unconfirmed = confirming::waiting(&engine.rules(cx))?;
    response.exchanges = exchanges::list(engine, cx)?;
    for DeliveredRequest { item, is_seen, exchange } in
        exchanges::delivered_requests(engine, cx, OpenRequestFilter::All)?
    {
        let view = || views::to_inbox_item(&Permit::for_person(&item));
        match exchange.state {
            ExchangeState::WithPerson => response.questions.insert(0, view()),
            ExchangeState::NeedsApproval | ExchangeState::NotWoken | ExchangeState::AgentClosed
                if !is_seen && item.consent != Some(ConsentClass::Own) =>
            {
                response.unseen.push(view())
            }
            _ => {}
        }
    }
    response.questions.truncate(LISTED_ITEMS);
    response.unseen.truncate(LISTED_ITEMS);
    let senders = backlogs::devices(cx.tx)?;
    let senders: BTreeSet<_> = senders
        .iter()
        .filter_map(|sender| engine.realm.device(sender))
        .map(|device| device.person.clone())
        .collect();
    response.backlogs = senders.into_iter().collect();
    response.unsent = stalled::count_unsent(cx.tx)?;
    response.stuck = stalled::stuck_mail(cx.tx, cx.wall())?;
    for mail in &mut response.stuck {
        mail.delay = engine.outbox.delays.most_serious_cause(cx.tx, OutboxFilter::To(&mail.to))?;
    }
    for row in workers::running_or_with_branch(cx.tx)? {
        response.workers.push(truncate_output(view(engine, cx.tx, row)?, 0));
    }
    Ok(HandlerResponse::Now(response))
}
