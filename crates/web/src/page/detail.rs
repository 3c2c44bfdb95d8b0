//! Loads the conversation or task that is open on the page.

use messaging_actions::calls::{ActionError, INVALID, check_limit};
use messaging_actions::content::{
    self, ConversationRef, DisplayedBody, LoadedContent, MessageBodyCache, PAGE,
};
use messaging_actions::detail::ItemDetail;
use messaging_actions::exchange::{MessageRole, reply_heading};
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_client::{Client, ClientError};
use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionAddress, SessionName, Ulid};
use messaging_ipc::methods::conv::PageCursor;
use messaging_ipc::methods::people::ReadAgent;
use messaging_ipc::scalars::{Count, Room};
use messaging_ipc::shapes::{ChatLine, CopySource, DirectoryEntry};

use super::{
    WebAction, WebBadge, WebButton, WebCard, WebColorTone, WebDetailTarget, WebDetailView, chat,
    item, links, mail, spelling, work,
};

/// Loads what is open. Something that no longer exists gives a card that says so.
pub(super) async fn load(
    client: &Client,
    overview: &DeviceOverview,
    open: &WebDetailTarget,
    pages: usize,
    bodies: &mut MessageBodyCache,
) -> Result<WebDetailView, ActionError> {
    let (open, hit, hit_id) = match open {
        WebDetailTarget::Hit(conversation, cursor, id) => {
            (&**conversation, Some(cursor), Some(*id))
        }
        other => (other, None, None),
    };
    let (thread, address) = match open.clone() {
        WebDetailTarget::Hit(..) => return Err(ActionError::new(INVALID)),
        WebDetailTarget::Task(id) => {
            return detail_or_error_notice(load_task_view(client, overview, id).await);
        }
        WebDetailTarget::Review(task) => return Ok(work::load(overview, task).await),
        WebDetailTarget::Room(room) => (ConversationRef::Room(room), None),
        WebDetailTarget::Mail(session, person, agent) => {
            (ConversationRef::Mail { session, person, agent }, None)
        }
        WebDetailTarget::Agent(address) => {
            let session = check_limit(SessionName::parse(MAILBOX), INVALID)?;
            let person = check_limit(PersonId::parse(address.person()), INVALID)?;
            let agent = check_limit(SessionName::parse(address.session()), INVALID)?;
            (ConversationRef::Mail { session, person, agent }, Some(address))
        }
    };

    let mut loaded = match &thread {
        ConversationRef::Room(room) => {
            content::load_chat_lines(client, room, hit.cloned(), pages).await
        }
        ConversationRef::Mail { session, .. } => {
            let conversation = Some(thread.to_conversation());
            let limit = Count::clamped(PAGE);
            let before = match hit {
                Some(PageCursor::Entry(cursor)) => Some(cursor.clone()),
                _ => None,
            };
            let read_params = ReadAgent { agent: session.clone(), conversation, before, limit };
            match content::load_agent_mail(client, read_params, pages, bodies).await {
                // The person's mailbox exists only after its first use.
                Err(error) if error.code() == Code::NotFound => {
                    Ok(LoadedContent::Mail { entries: Vec::new(), more: false })
                }
                loaded => loaded,
            }
        }
    };

    // The daemon joins the conversations of agents that have one name on several devices. Only a person is the same on each.
    if let (Ok(LoadedContent::Mail { entries, .. }), Some(_)) = (&mut loaded, &address) {
        entries.retain(|shown| {
            shown.entry.peer().address == address || overview.is_between_people(&thread)
        });
    }
    let mut view = loaded.map(|content| conversation_view(overview, &thread, &content, address));
    if let (Ok(view), Some(_)) = (&mut view, hit) {
        let title = "Open the conversation for any later messages.".to_owned();
        view.head = Some(WebCard { title, open: Some(open.clone()), ..WebCard::default() });
        view.hit = hit_id;
        view.more_unread = false;
        view.sends.clear();
    }
    detail_or_error_notice(view)
}

fn detail_or_error_notice(
    loaded: Result<WebDetailView, ClientError>,
) -> Result<WebDetailView, ActionError> {
    match loaded {
        Err(error) if error.code() != Code::DaemonUnavailable => {
            let title = format!("This cannot be shown: {}.", error.message());
            let header_card = WebCard {
                tag: WebBadge::new("Missing", WebColorTone::Bad),
                title,
                ..WebCard::default()
            };
            Ok(WebDetailView {
                title: "Not found".to_owned(),
                head: Some(header_card),
                ..WebDetailView::default()
            })
        }
        loaded => Ok(loaded?),
    }
}

fn conversation_view(
    overview: &DeviceOverview,
    thread: &ConversationRef,
    content: &LoadedContent,
    address: Option<SessionAddress>,
) -> WebDetailView {
    let mut detail = WebDetailView {
        title: spelling::format_thread(overview, thread),
        ..WebDetailView::default()
    };
    match (thread, content) {
        (ConversationRef::Room(room), LoadedContent::Lines { lines, more, notes }) => {
            detail.notes.clone_from(notes);
            let mut previous_source = None;
            for line in lines {
                detail.messages.push(chat_line_card(overview, line, previous_source));
                previous_source = line.copied_from.as_ref();
            }
            detail.more = *more;
            if detail.messages.iter().any(|card| !card.buttons.is_empty()) {
                let title = "To answer an agent, tap Reply on its message. Agents do not see what you write below.";
                detail.head = Some(WebCard { title: title.to_owned(), ..WebCard::default() });
            }
            detail.sends.push(WebButton::new(
                "Send",
                WebAction::Chat(room.clone()),
                WebColorTone::Good,
            ));
        }
        (ConversationRef::Mail { session, .. }, LoadedContent::Mail { entries, more }) => {
            for shown in entries {
                detail.messages.extend(mail::cards(overview, session, shown));
            }
            detail.more = *more;
            // The person cannot speak as their agent.
            let latest_peer_address =
                || entries.last().and_then(|shown| shown.entry.peer().address.clone());
            if session.as_str() == MAILBOX
                && let Some(address) = address.or_else(latest_peer_address)
            {
                add_agent(&mut detail, overview, address);
                if let Some(answer) = overview.implied_answer(thread).and_then(mail::reply_button) {
                    detail.sends.retain(|button| !matches!(button.action, WebAction::Write(..)));
                    detail.sends.push(WebButton { input: None, ..answer });
                }
            }
            if overview.is_between_people(thread) {
                detail.title = overview.conversation_title(thread);
                detail.head = None;
            }
        }
        _ => {}
    }

    let unread = overview.conversation(thread).map_or(0, |listed| listed.unread);
    let shown_unread = detail.messages.iter().filter(|card| card.read.is_some()).count();
    detail.more_unread = detail.more && unread > shown_unread as u64;
    for message in &mut detail.messages {
        links::add_links(message);
    }
    detail
}

/// Adds an agent's state, and the ways to write to it.
fn add_agent(detail: &mut WebDetailView, overview: &DeviceOverview, address: SessionAddress) {
    detail.title = spelling::format_address(overview, &address);
    let entry = overview.directory.iter().find(|entry| entry.address == address);
    if let Some(entry) = entry {
        let session = if entry.own.is_some() { overview.session(&entry.agent) } else { None };
        let (mut card, sends) = item::draw(match session {
            Some(agent) => overview.describe_agent(agent),
            None => overview.describe_peer(entry),
        });
        if session.is_some() {
            for (_, text) in &mut card.facts {
                *text = spelling::abbreviate_home_paths(text);
            }
        }
        detail.head = Some(card);
        detail.sends = sends;
    } else {
        detail.sends = vec![
            WebButton::new("Send as task", WebAction::Task(address.clone()), WebColorTone::Plain),
            WebButton::new("Send", WebAction::Write(address, None), WebColorTone::Good),
        ];
    }
}

fn chat_line_card(
    overview: &DeviceOverview,
    line: &ChatLine,
    previous_source: Option<&CopySource>,
) -> WebCard {
    let mut card = chat::message_card(&overview.names, line, previous_source);
    if let Some(agent) = &line.agent
        && matches!(&line.conversation, Room::Dm(person) if overview.is_me(person))
    {
        let action = WebAction::ChatReply(line.conversation.clone(), line.id);
        let heading = reply_heading(MessageRole::Note, agent.as_str(), line.text.as_untrusted());
        let button = WebButton::new("Reply", action, WebColorTone::Good).with_confirmation(heading);
        card.buttons.push(WebButton { input: Some("Your reply"), ..button });
    } else {
        let is_author = |entry: &&DirectoryEntry| {
            Some(&entry.agent) == line.agent.as_ref()
                && entry.address.person() == line.person.as_str()
        };
        let author = overview.directory.iter().find(is_author);
        card.open = author.map(|entry| WebDetailTarget::Agent(entry.address.clone()));
    }
    item::add_body(&mut card, "", &DisplayedBody::of_chat_files(line));
    card
}

async fn load_task_view(
    client: &Client,
    overview: &DeviceOverview,
    id: Ulid,
) -> Result<WebDetailView, ClientError> {
    let task = content::load_task(client, id).await?;
    let detail = ItemDetail::of_task(&overview.names, &task);
    let title = detail.title.clone();
    let (mut card, sends) = item::draw(detail);

    card.open = overview.worker_awaiting_review(id).map(|_| WebDetailTarget::Review(id));
    if card.open.is_none() && card.facts.iter().any(|(label, _)| *label == "Attached") {
        card.facts.push(("To save", format!("messaging task show {} --save DIR", task.id)));
    }
    links::add_links(&mut card);
    Ok(WebDetailView { title, head: Some(card), sends, ..WebDetailView::default() })
}
