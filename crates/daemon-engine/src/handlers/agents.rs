//! `agents.*`: lets the person describe their own agents, and inspect their messages.
//! Spec: §8.2 "Your agents"

use std::cmp::Reverse;

use messaging_core::code::Code;
use messaging_core::peer_text::PeerText;
use messaging_core::presence::Activity;
use messaging_ipc::methods::archive::HeldMail;
use messaging_ipc::methods::exchange::DismissOutcomes;
use messaging_ipc::methods::people::{
    AgentConversation, AgentRead, AgentState, AgentView, Agents, DescribeAgent, ListAgents,
    OneMessage, ReadAgent,
};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Conversation, True};
use messaging_ipc::shapes::Done;
use messaging_store::{StoreError, StoreReader};

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::agents::{agent_history, archive};
use crate::engine::DaemonEngine;
use crate::store::agent_history::{self as rows, AgentHistoryRange};
use crate::store::inbox::ItemEvent;
use crate::store::sessions::{self, SessionRow};
use crate::store::{exchanges, groups, inbox, mail_copies, notes, workers};
use crate::turn::ctx::{CallError, TurnContext};

/// Lists this device's sessions except guests, most recently active first.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ListAgents,
) -> HandlerResult<Agents> {
    let mut response = Agents::default();
    let rows =
        if params.omit_finished { sessions::unfinished(cx.tx)? } else { sessions::open(cx.tx)? };
    if params.omit_finished {
        let listed_count = rows.iter().filter(|row| !row.is_guest).count() as u64;
        response.omitted = Some(sessions::count_open(cx.tx, false)?.saturating_sub(listed_count));
    }

    for row in rows.into_iter().filter(|row| !row.is_guest) {
        let mut agent = view(cx.tx, &row, engine.waiters.has_waiter(row.id))?;
        agent.activity = super::activity::activity(engine, row.id);
        agent.last_words = crate::store::stalled::last_words(cx.tx, row.id)?;
        let pause_ms = engine.waiters.pause_ms(row.id, cx.mono());
        agent.wakes_resume_at = (pause_ms > 0).then(|| cx.wall().plus(pause_ms));
        response.agents.push(agent);
    }
    response.agents.sort_by_cached_key(|entry| (Reverse(entry.last_at), entry.agent.clone()));
    Ok(HandlerResponse::Now(response))
}

fn view(view: &StoreReader<'_>, row: &SessionRow, wakes: bool) -> Result<AgentView, StoreError> {
    let peers = rows::peers(view, &sessions::at_address(view, &row.name)?)?;
    let note = notes::get(view, row.id)?;
    let parent = row.tree.parent.map(|id| sessions::get(view, id)).transpose()?.flatten();
    // A worker that runs no harness never reports its folder.
    let (cwd, branch) =
        workers::get(view, row.id)?.map(|worker| (worker.cwd, worker.branch)).unwrap_or_default();
    Ok(AgentView {
        agent: row.name.clone(),
        conversations: peers.len() as u64,
        unread: inbox::count_unread(view, row.id)?,
        last_at: peers.first().map(|peer| peer.last_at),
        state: match row.state {
            _ if row.kept_at.is_some() => AgentState::Kept,
            Activity::Idle => AgentState::Idle,
            Activity::Busy => AgentState::Busy,
        },
        client: Some(row.agent.clone()),
        folder: row.folder.clone().or(cwd).map(PeerText::new),
        branch: row.branch.clone().or(branch).map(PeerText::new),
        wakes,
        status: note.status(),
        title: note.title,
        parent: parent.map(|parent| parent.name),
        worker: row.tree.is_worker.then_some(True),
        groups: groups::list_for_session(view, row.id)?,
        activity: None,
        last_words: None,
        wakes_resume_at: None,
    })
}

/// Lists the conversations of an agent and of the earlier windows at its address, or returns a page of one of them.
pub(super) fn read(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ReadAgent,
) -> HandlerResult<AgentRead> {
    let sessions = sessions::at_address(cx.tx, &params.agent)?;
    if sessions.is_empty() {
        return Err(CallError::refused(Code::NotFound, "this device has no such agent"));
    }

    let Some(conversation) = params.conversation else {
        if params.before.is_some() {
            return Err(invalid_field_error("before", "applies only to a conversation"));
        }
        let conversations = rows::peers(cx.tx, &sessions)?
            .into_iter()
            .take(params.limit.as_usize())
            .map(|peer| AgentConversation {
                conversation: Conversation::Agent { person: peer.person, agent: peer.agent },
                unread: peer.unread,
                last_at: peer.last_at,
            })
            .collect();
        return Ok(HandlerResponse::Now(AgentRead::Conversations { conversations }));
    };
    let Conversation::Agent { person, agent } = &conversation else {
        return Err(invalid_field_error("conversation", "agent:<person>/<agent>"));
    };
    let history_range = match &params.before {
        None => AgentHistoryRange::Latest,
        Some(place) => AgentHistoryRange::Before(place.at, &place.id),
    };
    let limit = params.limit.as_usize();
    let (entries, more) =
        agent_history::page(cx.tx, &sessions, (person, agent), history_range, limit)?;
    Ok(HandlerResponse::Now(AgentRead::Entries { conversation, entries, more }))
}

/// Notes that the person has seen these answers and refusals.
pub(super) fn dismiss_outcomes(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: DismissOutcomes,
) -> HandlerResult<Done> {
    for id in &params.ids {
        if inbox::by_id(cx.tx, id)?.is_some() && !exchanges::was_shown_to_person(cx.tx, id)? {
            inbox::apply(cx.tx, id, ItemEvent::ShownToPerson)?;
        } else if mail_copies::message(cx.tx, id)?.is_some_and(|sent| sent.stage.is_final()) {
            exchanges::set_outcome_read(cx.tx, id)?;
        }
    }
    Ok(HandlerResponse::Now(Done::OK))
}

/// Returns one of an agent's messages in full, without changing its stage.
pub(super) fn message(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: OneMessage,
) -> HandlerResult<HeldMail> {
    let not_found_error = || CallError::refused(Code::NotFound, "this device has no such message");
    archive::message(cx.tx, params.id)?.map(HandlerResponse::Now).ok_or_else(not_found_error)
}

/// Sends this connection an `agent` event whenever a session sends or receives something.
pub(super) fn subscribe(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    engine.ipc.follow_agents(call.conn());
    Ok(HandlerResponse::Now(Done::OK))
}

/// Sets or removes the published description of an agent's address.
pub(super) fn describe(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: DescribeAgent,
) -> HandlerResult<Done> {
    let about = params.about.trim();
    if about.contains(char::is_control) || about.contains(['\u{2028}', '\u{2029}']) {
        return Err(invalid_field_error("about", "must be one line"));
    }

    let session = sessions::by_name(cx.tx, &params.agent)?.filter(|row| !row.is_guest);
    let session = session.ok_or_else(|| super::not_found("this device has no such agent"))?;
    if session.agent.as_str() == messaging_ipc::methods::share::CLIENT_KIND {
        return Err(invalid_field_error(
            "agent",
            "that address is a share, which `messaging share --about` describes",
        ));
    }

    sessions::set_about(cx.tx, session.id, (!about.is_empty()).then_some(about))?;
    engine.presence.mark_changed();
    Ok(HandlerResponse::Now(Done::OK))
}
