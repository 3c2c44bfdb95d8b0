//! Decides which notices become notifications that interrupt the person, and builds their text.
//! Spec: §8.5

use messaging_core::consent::{Arrived, ConsentClass, Decision};
use messaging_core::ids::{ChannelName, PersonId, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::methods::session::CONTACT_REQUEST_CONTEXT;
use messaging_ipc::scalars::{Conversation, Room};
use messaging_ipc::shapes::{NoticeCategory, TaskRole};
use messaging_store::{StoreError, StoreReader};

use super::mentions::mentions;
use crate::access::Permit;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::handoffs;
use crate::realm::RealmState;
use crate::store::inbox::{self, InboxRow};
use crate::store::notices::NoticeRow;
use crate::store::tasks::TaskRow;
use crate::store::{held, held_sends, lines, sessions};
use crate::turn::input::{NotificationKind as Kind, UserNotification};

/// Returns a new notice's notification. A muted sender causes none, nor does a channel message that does not mention the person.
pub(super) fn notification_for_notice(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    row: NoticeRow,
    now: Ms,
) -> Result<Option<UserNotification>, StoreError> {
    let settings = &engine.config.notify;
    let from = row.person.clone();
    let line = row.line;
    let notice = super::view(engine, view, row, settings.preview)?;
    let (kind, title) = match &from {
        Some(from) if notice.category != NoticeCategory::Alert => {
            if is_muted(engine, view, from, now)? {
                return Ok(None);
            }
            let item = line.map(|id| inbox::by_id(view, &id)).transpose()?.flatten();
            if item
                .as_ref()
                .and_then(|item| item.reply_to)
                .is_some_and(|request| engine.ipc.is_request_watched(request))
            {
                return Ok(None);
            }
            let is_from_guest = |item: &InboxRow| {
                engine.is_this_device(&item.from_device)
                    && item.consent == Some(ConsentClass::Guarded)
            };
            let line = line.map(|id| lines::get(view, &id)).transpose()?.flatten();
            let agent = match &notice.conversation {
                Some(Conversation::Agent { agent, .. }) => Some(agent),
                _ => line.as_ref().and_then(|line| line.agent.as_ref()),
            };
            let person = verified_name(&engine.realm, from);
            let sender_name = agent.map_or(person.clone(), |agent| format!("{person}/{agent}"));
            let id = notice.id.strip_prefix("r_").and_then(|id| Ulid::parse(id).ok());
            let message = id.or(item.as_ref().map(|item| item.id));
            match &notice.conversation {
                _ if message.map_or(Ok(false), |id| handoffs::is_received(view, &id))? => {
                    (Kind::Request, format!("{person} hands work over to you (messaging continue)"))
                }
                _ if notice.category == NoticeCategory::Request => {
                    let title = match id.map(|id| held_sends::get(view, &id)).transpose()?.flatten()
                    {
                        Some(held) => format!(
                            "A message from {} to {} waits for you (messaging allow)",
                            held.agent, held.summary.recipient
                        ),
                        None if is_held_question(view, id)? => {
                            format!("{sender_name} asks for your approval{}", super::HOW_TO_ANSWER)
                        }
                        None => format!("{sender_name} asks for your approval"),
                    };
                    (Kind::Request, title)
                }
                Some(Conversation::Room(Room::Channel(channel))) => {
                    if !line
                        .as_ref()
                        .is_some_and(|line| mentions_person(engine, Some(channel), &line.text))
                    {
                        return Ok(None);
                    }
                    (Kind::Mention, format!("{sender_name} mentioned you in #{channel}"))
                }
                Some(Conversation::Agent { agent, .. })
                    if item.as_ref().is_some_and(is_from_guest) =>
                {
                    match item {
                        Some(item) if item.context_id == CONTACT_REQUEST_CONTEXT => (
                            Kind::Request,
                            format!("A contact request has arrived through {agent}"),
                        ),
                        _ => (Kind::Message, format!("{agent} wrote to you")),
                    }
                }
                _ if item.as_ref().is_some_and(|item| {
                    item.require_reply.is_some() && item.consent != Some(ConsentClass::Own)
                }) =>
                {
                    (Kind::Agent, format!("{sender_name} wrote to you (messaging answer)"))
                }
                _ if is_persons_answer(view, item.as_ref())? => {
                    (Kind::Agent, format!("{person} answered you"))
                }
                _ if agent.is_some() => (Kind::Agent, format!("{sender_name} wrote to you")),
                _ => (Kind::Message, format!("{sender_name} wrote to you")),
            }
        }
        _ => (Kind::Alarm, "An alert needs your attention".to_owned()),
    };

    let text = notice.line.map(PeerText::new);
    Ok(Some(UserNotification { kind, id: notice.id, from, title, text, at: notice.at }))
}

/// Returns the notification for the end of a task that the person gave. It has no notice, because
/// there is nothing to answer. A cancel causes none: it is usually the person's own.
pub(crate) fn notification_for_task_end(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    task: &TaskRow,
    now: Ms,
) -> Result<Option<UserNotification>, StoreError> {
    let outcome = match (task.role, task.state) {
        (TaskRole::Requester, TaskState::Completed) => "is done",
        (TaskRole::Requester, TaskState::Failed) => "failed",
        (TaskRole::Requester, TaskState::Rejected) => "was rejected",
        _ => return Ok(None),
    };
    let is_requested_by_person =
        sessions::get(view, task.session)?.is_some_and(|session| session.is_cli());
    if !is_requested_by_person
        || engine.ipc.is_request_watched(task.request_id)
        || is_muted(engine, view, &task.peer_person, now)?
    {
        return Ok(None);
    }
    let person = verified_name(&engine.realm, &task.peer_person);
    let title = if views::is_persons_answer(&task.status["message"]) {
        format!("{person} answered your task")
    } else {
        format!("Your task for {person}/{} {outcome}", task.peer_agent)
    };
    Ok(Some(UserNotification {
        kind: Kind::Agent,
        id: format!("t_{}", task.id),
        from: Some(task.peer_person.clone()),
        title,
        text: None,
        at: now,
    }))
}

fn is_persons_answer(view: &StoreReader<'_>, item: Option<&InboxRow>) -> Result<bool, StoreError> {
    let Some(reply) = item.filter(|item| item.reply_to.is_some()) else { return Ok(false) };
    let message = inbox::message(view, &Permit::for_person(reply))?;
    Ok(message.as_ref().is_some_and(views::is_persons_answer))
}

fn is_muted(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    person: &PersonId,
    now: Ms,
) -> Result<bool, StoreError> {
    let chat_decision =
        engine.rules_at(view, now).consent(person, &Arrived::Line { agent: false })?;
    Ok(matches!(chat_decision, Decision::Deliver { silent: true, .. }))
}

/// Returns a person's verified email address, or else their id. A directory's display name could imitate anyone.
pub(crate) fn verified_name(realm: &RealmState, person: &PersonId) -> String {
    let email = realm.profile(person).email;
    email.map_or_else(|| person.to_string(), |email| email.one_line(254))
}

/// Whether a message has this person's `@name`, or `@here` in a channel that they have not muted.
pub(crate) fn mentions_person(
    engine: &DaemonEngine,
    channel: Option<&ChannelName>,
    text: &str,
) -> bool {
    let is_muted = |channel: &ChannelName| {
        let mut muted = engine.config.notify.muted_channels.iter();
        muted.any(|name| name.trim().trim_start_matches('#').eq_ignore_ascii_case(channel.as_str()))
    };
    if channel.is_some_and(|channel| !is_muted(channel)) && mentions(text, "here") {
        return true;
    }

    let Some((_, own)) = engine.own_device_and_person() else { return false };
    let handle = engine.realm.profile(&own).handle;
    mentions(text, own.as_str())
        || handle.is_some_and(|handle| mentions(text, handle.as_untrusted()))
}

fn is_held_question(view: &StoreReader<'_>, id: Option<Ulid>) -> Result<bool, StoreError> {
    let Some(id) = id else { return Ok(false) };
    let Some(shown) = held::by_id(view, &id)?.and_then(|row| row.shown) else { return Ok(false) };
    Ok(shown.outgoing_to.is_none()
        && !shown.has_attachments
        && sessions::by_name(view, &shown.to)?.is_some_and(|asked| !asked.is_offer()))
}
