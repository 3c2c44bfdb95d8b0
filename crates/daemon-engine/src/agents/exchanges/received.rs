//! The exchanges that others have opened with this device.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{PersonId, SessionName};
use messaging_core::task::TaskState;
use messaging_ipc::methods::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::shapes::{Direction, HoldCause, TaskRole};
use messaging_store::{StoreError, StoreReader};

use super::state::{AgentCondition, ExchangeProgress};
use super::{LISTED, local_condition, within_limit};
use crate::agents::wake;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::store::exchanges::{self, OpenRequestFilter, OpenRequestRow};
use crate::store::held_sends;
use crate::store::inbox::{InboxRow, ItemKind};
use crate::store::reminders;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::{self, SessionRow};
use crate::store::{held, tasks};
use crate::turn::ctx::TurnContext;

/// An open exchange whose request is in an inbox.
pub(crate) struct DeliveredRequest {
    pub(crate) item: InboxRow,
    pub(crate) is_seen: bool,
    pub(crate) exchange: OpenExchange,
}

/// Lists the requests that are held or withheld, for one agent or for all.
pub(super) fn held_requests(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    agent: Option<&SessionName>,
) -> Result<Vec<OpenExchange>, StoreError> {
    let state = ExchangeProgress::Unapproved.state();
    let mut waiting = Vec::new();
    for row in held::open(cx.tx, None, cx.wall())? {
        if let Some((shown, device)) = row.shown.zip(engine.realm.device(&row.device))
            && shown.outgoing_to.is_none()
            && agent.is_none_or(|agent| *agent == shown.to)
        {
            let peer = views::peer(&row.person, row.device, &device.label, Some(&shown.from));
            let mut exchange = OpenExchange::new(
                row.id,
                Direction::In,
                peer,
                shown.to,
                state,
                shown.preview.into(),
            );
            exchange.task_id = row.task;
            exchange.is_reply = shown.is_reply;
            waiting.push((exchange, row.kind == ItemKind::Task && !shown.has_attachments));
        }
    }
    for item in crate::agents::unapproved::withheld(cx, agent)? {
        if item.state.withheld != Some(HoldCause::RemovedDevice) {
            let peer = views::peer(
                &item.from_person,
                item.from_device,
                &item.from_label,
                item.from_agent.as_ref(),
            );
            let mut exchange = OpenExchange::new(
                item.id,
                Direction::In,
                peer,
                item.session_name,
                state,
                item.preview.into(),
            );
            exchange.task_id = item.task_id;
            exchange.is_reply = item.kind == ItemKind::Message
                && item.reply_to.is_some()
                && item.require_reply.is_none();
            waiting.push((exchange, item.kind == ItemKind::Task && item.attachments == 0));
        }
    }

    let mut exchanges = Vec::new();
    for (mut exchange, is_text_task) in waiting {
        if is_ignored(engine, cx, &exchange.peer.person)? {
            continue;
        }
        if let Some(session) = sessions::by_name(cx.tx, &exchange.session)? {
            add_choices(engine, cx, &mut exchange, &session, is_text_task)?;
        }
        exchanges.push(exchange);
    }
    Ok(exchanges)
}

/// Lists the open requests in the inboxes, oldest first.
pub(crate) fn delivered_requests(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    filter: OpenRequestFilter,
) -> Result<Vec<DeliveredRequest>, StoreError> {
    let mut requests = Vec::new();
    let mut is_within_limit = within_limit(LISTED);
    let mut ignored = BTreeMap::new();
    for row in exchanges::open_requests(cx.tx, filter, cx.wall())? {
        let is_ignored = match ignored.entry(row.item.from_person.clone()) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => *new.insert(is_ignored(engine, cx, &row.item.from_person)?),
        };
        if is_ignored {
            continue;
        }
        let Some(session) = sessions::get(cx.tx, row.item.session)? else {
            continue;
        };
        let Some(progress) = progress(engine, cx.tx, &row, &session)? else { continue };

        let item = row.item;
        let peer = views::peer(
            &item.from_person,
            item.from_device,
            &item.from_label,
            item.from_agent.as_ref(),
        );
        let mut exchange = OpenExchange::new(
            item.id,
            Direction::In,
            peer,
            session.name.clone(),
            progress.state(),
            item.preview.as_str().into(),
        );
        exchange.task_id = item.task_id;
        exchange.allowed = item.state.approved.is_some();
        if is_within_limit(&exchange) {
            let is_text_task = item.kind == ItemKind::Task && item.attachments == 0;
            add_choices(engine, cx, &mut exchange, &session, is_text_task)?;
            requests.push(DeliveredRequest { item, is_seen: row.is_seen, exchange });
        }
    }
    Ok(requests)
}

/// Returns how far a delivered request has come, or `None` if it is not listed as an exchange.
///
/// Not listed are mail to a terminal that asks for no answer, the person's own mail to a worker (the list of workers
/// shows that), and mail to a guest.
fn progress(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    row: &OpenRequestRow,
    session: &SessionRow,
) -> Result<Option<ExchangeProgress>, StoreError> {
    let item = &row.item;
    let is_exchange = match session.kind() {
        SessionKind::Terminal => item.require_reply.is_some(),
        SessionKind::Worker => item.consent != Some(ConsentClass::Own),
        SessionKind::Agent | SessionKind::Offer | SessionKind::Share => true,
        SessionKind::Guest => false,
    };
    // An agent's answer that waits for the person is listed in place of its request.
    if !is_exchange || held_sends::answers_to(view, &item.id)?.iter().any(|held| !held.is_draft()) {
        return Ok(None);
    }

    let has_peer_turn = row.is_for_peer_turn && engine.waiters.has_peer_turns(session.id);
    let condition = local_condition(engine, session);
    if !row.is_seen {
        return Ok(Some(
            if row.lacks_approval && !has_peer_turn && !wake::can_wake(&engine.config, session) {
                ExchangeProgress::Unapproved
            } else {
                ExchangeProgress::Unseen(condition)
            },
        ));
    }

    let task =
        item.task_id.map(|id| tasks::get(view, &id, TaskRole::Executor)).transpose()?.flatten();
    let delay =
        task.as_ref().map_or(row.delay, |task| super::stated_delay(&task.status["message"]));
    if delay.is_none()
        && row.is_reported
        && task.is_some_and(|task| {
            matches!(task.state, TaskState::InputRequired | TaskState::AuthRequired)
        })
    {
        return Ok(Some(ExchangeProgress::Returned(
            AgentCondition::Person,
            ExchangeState::NeedsInput,
        )));
    }

    // An idle window may still be making progress: a peer turn runs separately, or the agent waits for a task or a
    // question of its own.
    let works_unseen = condition == AgentCondition::Idle
        && (has_peer_turn || reminders::is_awaiting_others(view, session.id, item.arrived_at)?);
    Ok(Some(ExchangeProgress::Seen(
        if works_unseen { AgentCondition::Unreported } else { condition },
        delay,
    )))
}

/// Sets the fields that the approval prompt needs: who can answer, and whether a draft exists.
fn add_choices(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    exchange: &mut OpenExchange,
    session: &SessionRow,
    is_text_task: bool,
) -> Result<(), StoreError> {
    exchange.answerable = (exchange.task_id.is_none() || is_text_task)
        && engine.own_device().is_some_and(|own| own.person != exchange.peer.person)
        && matches!(
            session.kind(),
            SessionKind::Terminal | SessionKind::Agent | SessionKind::Worker
        );

    exchange.separate_session = !exchange.is_reply && engine.waiters.has_peer_turns(session.id);
    exchange.draft = held_sends::answers_to(cx.tx, &exchange.id)?.first().map(|draft| draft.id);
    Ok(())
}

fn is_ignored(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    Ok(engine.rules(cx).is_muted(person)? || engine.rules(cx).is_blocked(person)?)
}
