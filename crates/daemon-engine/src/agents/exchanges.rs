//! Lists the open exchanges of this device, each with the party whose move it is.
//! Spec: §11 "Activity and approvals"
//!
//! Everything that says what needs the person, or what they are waiting for, derives from this list.

mod older_peers;
mod question;
mod received;
mod sent;
mod state;

use std::collections::BTreeMap;

use messaging_core::limits::HELD_PER_SENDER;
use messaging_core::presence::Activity;
use messaging_ipc::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::shapes::Direction;
use messaging_ipc::shapes::REPLY_EXTENSION;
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

    exchanges.sort_by_key(|exchange| exchange.next_step().is_none());
    exchanges.truncate(LISTED);
    for exchange in &mut exchanges {
        if exchange.task_id.is_none() && !engine.rules(cx).is_own(&exchange.peer.person) {
            exchange.question = question::load(cx.tx, exchange)?;
        }
    }
    Ok(exchanges)
}

/// Lists the exchanges that others have opened.
pub(crate) fn received(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<OpenExchange>, StoreError> {
    let mut exchanges = received::held_requests(engine, cx, None)?;
    let delivered = delivered_requests(engine, cx, OpenRequestFilter::All)?;
    exchanges.extend(delivered.into_iter().map(|request| request.exchange));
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

/// Returns a filter that passes only the first exchanges of each person in each state, so that nobody hides another's.
fn within_limit() -> impl FnMut(&OpenExchange) -> bool {
    let mut counts = BTreeMap::new();
    move |exchange| {
        let count = counts.entry((exchange.peer.person.clone(), exchange.state)).or_insert(0);
        *count += 1;
        *count <= HELD_PER_SENDER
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
    match message["metadata"][REPLY_EXTENSION]["delay"].as_str() {
        Some(name) => AnswerDelayReason::parse(name),
        None => older_peers::delay_in_words(message),
    }
}
