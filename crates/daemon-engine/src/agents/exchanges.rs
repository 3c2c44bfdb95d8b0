//! Lists the open exchanges of this device, and says who has to act next on each.
//! Spec: §11 "Activity and approvals"
//!
//! An *exchange* starts with a question, a task or a message that needs approval. It ends when the asker reads the
//! outcome or cancels it. Exactly one party has to act on it at any time. Every view of what needs the person, or of
//! what they are waiting for, derives from this list, so that the views agree.
//!
//! For example, Ada asks Bob's agent a question. The exchange is `in_transit` until Bob's device confirms it, and then
//! `needs_approval` until Bob approves. It is `queued` while the agent is woken, `working` during the agent's turn, and
//! `answered` until Ada reads the answer. If she sends a follow-up, that is a new exchange.
//!
//! The state is not stored, but worked out for each list. Bob's device uses its inbox and sessions (`received`). Ada's
//! device has only receipts, presence and replies (`sent`), so it knows less. Both apply the same rule (`state`).
//! `docs/reference/exchanges.md` lists the states.

mod question;
mod received;
mod sent;
mod state;

use std::collections::BTreeMap;

use messaging_core::limits::HELD_PER_SENDER;
use messaging_core::presence::Activity;
use messaging_ipc::methods::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::shapes::{Direction, REPLY_EXTENSION};
use messaging_store::StoreError;
use serde_json::Value;

pub(crate) use self::received::{DeliveredRequest, delivered_requests};
pub(crate) use self::sent::{announced_delay, was_denied};
use self::state::AgentCondition;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::store::exchanges::OpenRequestFilter;
use crate::store::reminders::AnswerDelayReason;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::SessionRow;
use crate::store::tasks::TaskRow;
use crate::turn::ctx::TurnContext;

/// The most exchanges in a list.
const LISTED: usize = 500;

/// Lists the open exchanges, starting with those that need the person.
pub(crate) fn list(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<OpenExchange>, StoreError> {
    let mut exchanges = received(engine, cx)?;
    exchanges.extend(sent::list(engine, cx)?);

    // A device that has left the team can neither answer nor be answered.
    exchanges.retain(|exchange| {
        let needs_other_device = match exchange.state {
            ExchangeState::AgentClosed | ExchangeState::WithPerson => true,
            ExchangeState::NeedsApproval | ExchangeState::InTransit => {
                exchange.direction == Direction::Out
            }
            _ => false,
        };
        !needs_other_device
            || engine.realm.team_roster().is_none()
            || engine.realm.device(&exchange.peer.device).is_some()
    });

    // Everybody's first exchanges come before anybody's later ones, so that one person cannot push the others out of the list.
    let mut is_among_first = within_limit(HELD_PER_SENDER);
    exchanges
        .sort_by_cached_key(|exchange| (exchange.next_step().is_none(), !is_among_first(exchange)));
    exchanges.truncate(LISTED);
    for exchange in &mut exchanges {
        let is_own_person = engine.rules(cx).is_own(&exchange.peer.person);
        question::add(cx.tx, exchange, is_own_person)?;
    }
    Ok(exchanges)
}

/// Lists the exchanges that others have opened, in the order of writing.
pub(crate) fn received(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<OpenExchange>, StoreError> {
    let mut exchanges = received::held_requests(engine, cx, None)?;
    for request in delivered_requests(engine, cx, OpenRequestFilter::All)? {
        // The input that a task needs may be waiting for the person already.
        let task = request.exchange.task_id;
        if request.exchange.state != ExchangeState::NeedsInput
            || !exchanges.iter().any(|held| held.task_id == task)
        {
            exchanges.push(request.exchange);
        }
    }
    // An id has the time of writing, and a renewed message keeps its id.
    exchanges.sort_by_key(|exchange| exchange.id.time());
    Ok(exchanges)
}

/// Lists the requests for one agent that wait for the person's approval.
pub(crate) fn awaiting_approval(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    agent: &SessionRow,
) -> Result<Vec<OpenExchange>, StoreError> {
    let mut exchanges = received::held_requests(engine, cx, Some(&agent.name))?;
    let delivered = delivered_requests(engine, cx, OpenRequestFilter::UnseenBy(agent.id))?;
    exchanges.extend(delivered.into_iter().map(|request| request.exchange));
    exchanges.retain(|exchange| exchange.state == ExchangeState::NeedsApproval);
    Ok(exchanges)
}

/// Returns a filter that passes at most `limit` exchanges for each person and state.
fn within_limit(limit: usize) -> impl FnMut(&OpenExchange) -> bool {
    let mut counts = BTreeMap::new();
    move |exchange| {
        let count = counts.entry((exchange.peer.person.clone(), exchange.state)).or_insert(0);
        *count += 1;
        *count <= limit
    }
}

/// Says what one of this device's sessions is doing.
fn local_condition(engine: &DaemonEngine, session: &SessionRow) -> AgentCondition {
    match session.kind() {
        SessionKind::Terminal => return AgentCondition::Person,
        SessionKind::Offer | SessionKind::Share | SessionKind::Guest => {
            return AgentCondition::Active;
        }
        SessionKind::Agent | SessionKind::Worker => {}
    }

    if session.kept_at.or(session.closed_at).is_some() {
        AgentCondition::Closed
    } else if engine.approvals.activity(session.id).is_some() {
        AgentCondition::Prompting
    } else if session.state == Activity::Busy || engine.waiters.is_waking(session.id) {
        AgentCondition::Active
    } else if session.hooks {
        AgentCondition::Idle
    } else {
        AgentCondition::Unreported
    }
}

fn status_text(task: &TaskRow) -> String {
    views::preview(&task.status["message"])
}

/// Returns the delay that a reply or a status message announces.
fn stated_delay(message: &Value) -> Option<AnswerDelayReason> {
    AnswerDelayReason::parse(message["metadata"][REPLY_EXTENSION]["delay"].as_str()?)
}
