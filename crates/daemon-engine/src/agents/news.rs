//! Records and lists an agent's news: the mail, ended tasks, failed sends and chat messages that it
//! has not yet been shown.
//! Spec: §11 "After-tool delivery"
//!
//! [`pending_delivery`] delays receipts until the model has received an entry. [`waiters`] wakes an idle
//! agent.

pub(crate) mod pending_delivery;
pub(crate) mod waiters;

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::envelope::SealedType;
use messaging_core::ids::{PersonId, SessionAddress};
use messaging_core::limits::TTL_MS;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::methods::news::NewsEntry;
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{InboxItem, TaskRole, WorkerScope};
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use crate::agents::tasks::view as task_view;
use crate::agents::{addresses, workers};
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::chats;
use crate::store::inbox::{self, UnseenItemFilter};
use crate::store::lines::{self, ChatMessageRow};
use crate::store::mail_copies;
use crate::store::news::{self, NewsRow, NewsRowKind};
use crate::store::rooms::RoomKey;
use crate::store::sent::SentRow;
use crate::store::sessions::{self, SessionId};
use crate::store::tasks::{self, TaskRow};
use crate::store::{awaited, backlogs, channels, exchanges, held_sends};
use crate::transport::receipts::is_undecrypted;
use crate::turn::ctx::TurnContext;

/// Records a task state change that the session did not cause, if the agent has to act on it.
pub(crate) fn on_task_changed(
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
) -> Result<(), StoreError> {
    let kind = match row.role {
        TaskRole::Requester if is_under_way(row.state) => return Ok(()),
        TaskRole::Requester => NewsRowKind::Requested,
        TaskRole::Executor if !row.state.is_terminal() => return Ok(()),
        // If the agent has not seen the request yet, the request itself will show that the task has
        // ended.
        TaskRole::Executor if inbox::is_unseen(cx.tx, &row.request_id)? => return Ok(()),
        TaskRole::Executor => NewsRowKind::Executed,
    };
    // A question that replaces an unseen one takes over its wake.
    let is_unseen =
        news::pending_entries(cx.tx, row.session)?.iter().any(|waiting| waiting.id == row.id);
    let replaces_question = is_unseen && awaited::has_open_question(cx.tx, &row.id)?;
    if !row.state.is_terminal() && !replaces_question {
        awaited::add_question(cx.tx, row.session, &row.id)?;
    }
    if row.role == TaskRole::Requester && row.state.is_terminal() {
        exchanges::set_outcome_unread(cx.tx, &row.request_id)?;
    }
    cx.mark_session_changed(row.session);
    news::add(cx.tx, row.session, kind, row.id)
}

const fn is_under_way(state: TaskState) -> bool {
    matches!(state, TaskState::Submitted | TaskState::Working)
}

/// Records that a sent envelope was refused or expired.
pub(crate) fn record_undelivered(
    cx: &mut TurnContext<'_, '_>,
    row: &SentRow,
) -> Result<(), StoreError> {
    let role = match row.r#type {
        SealedType::TaskStatus | SealedType::TaskArtifact => TaskRole::Executor,
        _ => TaskRole::Requester,
    };
    // The daemon resends such an update, and the agent could not repeat a final one.
    if role == TaskRole::Executor && is_undecrypted(row.code) {
        return Ok(());
    }

    let task = match &row.task_id {
        Some(id) => tasks::get(cx.tx, id, role)?,
        None => None,
    };
    // An undelivered request ends its task, so the task's end is reported instead.
    if task.as_ref().is_some_and(|task| task.request_id == row.id) {
        return Ok(());
    }
    let Some(session) = row.session.or(task.map(|task| task.session)) else { return Ok(()) };
    // A message that its sender withdrew ends as forbidden.
    if row.r#type == SealedType::Message && row.code != Some(Code::Forbidden) {
        exchanges::set_outcome_unread(cx.tx, &row.id)?;
    }
    cx.mark_session_changed(session);
    news::add(cx.tx, session, NewsRowKind::Undelivered, row.id)
}

/// Records a new chat message as news for the sessions that have its channel, except the session
/// that wrote it.
pub(crate) fn on_chat_message_stored(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    line: &ChatMessageRow,
) -> Result<(), StoreError> {
    let RoomKey::Channel(id) = &line.room else { return Ok(()) };
    let Some(channel) = channels::get(cx.tx, id)? else { return Ok(()) };
    // An agent must not act on an old instruction, or on a former member's.
    if cx.wall().since(line.at) > TTL_MS || !channel.record.has(&line.person) {
        return Ok(());
    }

    let author = if engine.is_this_device(&line.device) { line.agent.as_ref() } else { None };
    let is_own_person = line.agent.is_none() && engine.rules(cx).is_own_device(&line.device);
    for session in sessions::in_channel(cx.tx, &channel.local)? {
        let may_receive =
            is_own_person || session.tree.scope.is_none_or(|scope| scope == WorkerScope::Team);
        if author != Some(&session.name) && may_receive {
            news::add(cx.tx, session.id, NewsRowKind::Line, line.id)?;
        }
    }
    Ok(())
}

/// Records a refused chat message as news for the agent that wrote it.
pub(crate) fn on_chat_message_refused(
    cx: &mut TurnContext<'_, '_>,
    line: &ChatMessageRow,
) -> Result<(), StoreError> {
    let Some(agent) = &line.agent else { return Ok(()) };
    let Some(session) = sessions::by_name(cx.tx, agent)? else { return Ok(()) };
    news::add(cx.tx, session.id, NewsRowKind::Undelivered, line.id)
}

/// Returns the first `limit` entries of a session's news, most urgent first.
pub(crate) fn list(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
    audience: UnseenItemFilter<'_>,
    limit: usize,
) -> Result<Vec<NewsEntry>, StoreError> {
    let mut entries = unseen_inbox_entries(engine, cx, session, audience, limit)?;
    for row in news::pending_entries(cx.tx, session)? {
        let entry = entry_from_row(engine, cx, &row)?;
        entries.extend(entry.filter(|entry| matches_audience(audience, entry)));
    }
    if engine.link.holds_news() {
        entries.retain(|entry| match entry {
            NewsEntry::Item { item, .. } => engine.is_this_device(&item.from.device),
            NewsEntry::Line { .. } => false,
            _ => true,
        });
    }
    entries.sort_by_key(|entry| match entry {
        NewsEntry::Item { from_terminal: true, .. } => 0,
        NewsEntry::Item { item, .. } if item.steer_key.is_some() => 0,
        NewsEntry::Task { .. } | NewsEntry::Undelivered { .. } | NewsEntry::Reviewed { .. } => 1,
        NewsEntry::Item { .. } | NewsEntry::Files { .. } => 2,
        NewsEntry::Line { .. } => 3,
    });
    entries.truncate(limit);
    Ok(entries)
}

fn unseen_inbox_entries(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
    audience: UnseenItemFilter<'_>,
    limit: usize,
) -> Result<Vec<NewsEntry>, StoreError> {
    // Most calls find nothing, so skip the terminal lookup.
    if inbox::count_unseen(cx.tx, session, audience)? == 0 {
        return Ok(Vec::new());
    }
    let terminals = addresses::own_terminals(engine, cx.tx)?;
    let terminal_keys: Value =
        terminals.iter().map(|(device, name)| format!("{device}/{name}")).collect();
    let rows = inbox::unseen(cx.tx, session, audience, &terminal_keys.to_string(), limit as u64)?;
    let to_news_entry = |item: InboxItem| NewsEntry::Item {
        from_terminal: terminals.iter().any(|(device, name)| {
            *device == item.from.device && Some(name) == item.from.agent.as_ref()
        }),
        item,
    };
    Ok(views::readable_items(engine, cx, &rows)?.into_iter().map(to_news_entry).collect())
}

/// Returns the requester, if the entry is about a task that the session executes for a guarded
/// person. Such a task runs in a separate turn for that person, a peer turn.
fn guarded_requester(entry: &NewsEntry) -> Option<&PersonId> {
    match entry {
        NewsEntry::Task { task, consent: ConsentClass::Guarded, .. }
            if task.role == TaskRole::Executor =>
        {
            Some(&task.peer.person)
        }
        _ => None,
    }
}

fn matches_audience(audience: UnseenItemFilter<'_>, entry: &NewsEntry) -> bool {
    match audience {
        UnseenItemFilter::All => true,
        UnseenItemFilter::Session => guarded_requester(entry).is_none(),
        UnseenItemFilter::Peer(person) => guarded_requester(entry) == Some(person),
    }
}

/// Converts a row to a news entry. Returns `None` if its subject was deleted or no longer needs the
/// agent.
fn entry_from_row(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    row: &NewsRow,
) -> Result<Option<NewsEntry>, StoreError> {
    let view = &*cx.tx;
    match row.kind {
        NewsRowKind::Item => Ok(None),
        NewsRowKind::Requested => {
            let task = tasks::get(view, &row.id, TaskRole::Requester)?;
            let Some(task) = task.filter(|task| !is_under_way(task.state)) else { return Ok(None) };
            let consent = engine.rules(cx).class_of_device(&task.peer_person, &task.peer_device)?;
            let worker = crate::store::workers::by_task(view, &task.id)?;
            let worker = worker.map(|row| workers::view(engine, view, row)).transpose()?;
            // Shorten the worker's output: a hook shows less than this many bytes anyway, and a
            // page has up to 100 entries.
            let worker = worker.map(|worker| Box::new(workers::truncate_output(worker, 24_576)));
            Ok(Some(NewsEntry::Task { task: task_view::build_list_item(&task)?, consent, worker }))
        }
        NewsRowKind::Executed => {
            let Some(task) = tasks::get(view, &row.id, TaskRole::Executor)? else {
                return Ok(None);
            };
            // Use the trust class stored with the request, not the sender's own, because a trusted
            // person may have forwarded the request.
            let request = inbox::by_id(view, &task.request_id)?;
            let consent = request.and_then(|request| request.consent);
            let consent = match consent {
                Some(ConsentClass::Trusted) => engine.rules(cx).class_of(&task.peer_person)?,
                stored => stored.unwrap_or(ConsentClass::Guarded),
            };
            if engine.rules(cx).was_removed(&task.peer_device) {
                return Ok(None);
            }
            Ok(Some(NewsEntry::Task {
                task: task_view::build_list_item(&task)?,
                consent,
                worker: None,
            }))
        }
        NewsRowKind::Undelivered => match mail_copies::message(view, &row.id)? {
            Some(sent) => Ok((sent.stage.is_final() || sent.stage == Stage::Relayed)
                .then(|| failed_send_entry(&sent))),
            None => Ok(load_line_and_room(view, row)?.map(|(line, room)| NewsEntry::Undelivered {
                id: line.id,
                to: match room {
                    Room::Channel(name) => format!("#{name}"),
                    Room::Dm(person) => person.to_string(),
                },
                task_id: None,
                code: Code::Refused,
            })),
        },
        NewsRowKind::Reviewed => {
            let Some(held) = held_sends::record(view, &row.id)? else { return Ok(None) };
            let Some(outcome) = held.outcome else { return Ok(None) };
            let text = match outcome {
                HeldOutcome::Edited => {
                    Some(held_sends::call(view, &held.id)?.editable_text().into())
                }
                HeldOutcome::Discarded | HeldOutcome::Expired => None,
            };
            Ok(Some(NewsEntry::Reviewed { id: held.id, to: held.summary.to, outcome, text }))
        }
        NewsRowKind::Files => {
            let outcome = engine.kept_files.outcome(&row.id, cx.wall());
            Ok(outcome.map(|arrived| NewsEntry::Files { id: row.id, arrived }))
        }
        NewsRowKind::Line => {
            let Some((line, room)) = load_line_and_room(view, row)? else { return Ok(None) };
            let rules = engine.rules(cx);
            if backlogs::devices(view)?.contains(&line.device)
                || rules.was_removed(&line.device)
                || rules.is_blocked(&line.person)?
            {
                return Ok(None);
            }
            let consent = rules.class_of_device(&line.person, &line.device)?;
            Ok(Some(NewsEntry::Line { line: chats::to_chat_line(line, room), consent }))
        }
    }
}

fn load_line_and_room(
    view: &StoreReader<'_>,
    row: &NewsRow,
) -> Result<Option<(ChatMessageRow, Room)>, StoreError> {
    let Some(line) = lines::get(view, &row.id)? else { return Ok(None) };
    Ok(chats::ChannelNameCache::default().resolve_room(view, &line.room)?.map(|room| (line, room)))
}

fn failed_send_entry(row: &SentRow) -> NewsEntry {
    let to = match &row.to_agent {
        Some(agent) => SessionAddress::new(&row.to_person, agent, &row.to_label).to_string(),
        None => row.to_person.to_string(),
    };
    let code = match row.code {
        Some(code) if row.stage == Stage::Rejected => code,
        // It may be lost, and will not be sent again.
        _ if row.stage == Stage::Relayed => Code::RelayUnavailable,
        _ => Code::Expired,
    };
    NewsEntry::Undelivered { id: row.id, to, task_id: row.task_id, code }
}
