//! Builds the cards of a message or a task in a conversation, with the button that replies to it.

use messaging_actions::content::{ConversationEntry, DisplayedBodyKind};
use messaging_actions::exchange::{MessageRole, ReplyTarget};
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_actions::{spelling, wording};
use messaging_core::ids::SessionName;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::shapes::{ConvEntry, Direction};

use super::item::{add_body, send_action};
use super::{WebBadge, WebButton, WebCard, WebColorTone, WebDetailTarget, WebReadMark, rows};

/// Returns a message's card, or the cards of a task's request and of the executor's answer.
pub(super) fn cards(
    overview: &DeviceOverview,
    session: &SessionName,
    shown: &ConversationEntry,
) -> Vec<WebCard> {
    let ConversationEntry { entry, bodies, message } = shown;
    let (ConvEntry::Mail { id, at, direction, .. } | ConvEntry::Task { id, at, direction, .. }) =
        *entry;
    let is_outgoing = direction == Direction::Out;
    let reply = if session.as_str() == MAILBOX { overview.reply_target(shown) } else { None };
    let is_open = reply.as_ref().is_some_and(|reply| reply.role == MessageRole::Question);
    let (tag, open) = match entry {
        ConvEntry::Task { state, .. } => (rows::task_tag(*state), Some(WebDetailTarget::Task(id))),
        ConvEntry::Mail { code: Some(code), .. } => (
            WebBadge::new(wording::mail_state(Stage::Rejected, Some(*code)), WebColorTone::Bad),
            None,
        ),
        ConvEntry::Mail { stage, .. } if is_outgoing => {
            (WebBadge::new(wording::stage_label(*stage), WebColorTone::Plain), None)
        }
        ConvEntry::Mail { .. } if is_open => (WebBadge::new("open", WebColorTone::Warn), None),
        ConvEntry::Mail { .. } => (WebBadge::default(), None),
    };
    let bodies_of = |kind| bodies.iter().filter(move |body| body.role == kind);
    let card = |kind, title, mine, at| {
        let mut card =
            WebCard { id: id.to_string(), title, at: Some(at), mine, ..WebCard::default() };
        for body in bodies_of(kind) {
            add_body(&mut card, "", body);
        }
        card
    };

    let author = spelling::format_entry_author(overview, session, shown);
    let request = WebCard {
        quote: message.earlier.as_ref().map(|earlier| format!("Re: {}", earlier.summary())),
        read: WebReadMark::of_entry(overview, session, entry),
        buttons: Vec::from_iter(reply.and_then(reply_button)),
        ..card(DisplayedBodyKind::Message, author, is_outgoing, at)
    };
    let is_completed = matches!(entry, ConvEntry::Task { state: TaskState::Completed, .. });
    let result = if is_completed { bodies_of(DisplayedBodyKind::Result).next() } else { None };
    let Some(answer) = result.or_else(|| bodies_of(DisplayedBodyKind::Status).next()) else {
        return vec![WebCard { tag, open, ..request }];
    };

    let executor = answer.author.person_name(&overview.names).unwrap_or_else(|| {
        if is_outgoing {
            spelling::format_author(overview, entry.peer())
        } else {
            overview.own_session_name(session)
        }
    });
    let answer = card(answer.role, executor, !is_outgoing, entry.changed_at());
    vec![request, WebCard { tag, open, ..answer }]
}

/// Returns the button that shows what a text answers, and then sends it. A note needs none.
pub(super) fn reply_button(reply: ReplyTarget) -> Option<WebButton> {
    let (label, input, tone) = match reply.role {
        MessageRole::Question => ("Answer", "Your answer", WebColorTone::Good),
        MessageRole::Answer => ("Follow up", "Your follow-up", WebColorTone::Plain),
        MessageRole::Note => return None,
    };
    let button = WebButton::new(label, send_action(reply.destination)?, tone);
    Some(WebButton { input: Some(input), ..button.with_confirmation(reply.heading) })
}
