//! Describes a message that an agent or a draft's model has written, and that waits for the person.
//! Spec: §11 "Held messages"

use messaging_ipc::methods::consent::RequestText;
use messaging_ipc::shapes::{HeldAsk, HoldCause, RequestView};
use messaging_runtime::program::quoted;

use super::{DetailBody, DetailChoice, FactAudience, FactValue, ItemDetail};
use crate::action::{AttachmentSource, MessageDestination, UserAction};
use crate::exchange::{MessageRole, reply_heading};
use crate::question::summarise;
use crate::text::safe_with_tabs;

/// Returns the request if it is a held message.
pub fn held_message(request: &RequestView) -> Option<&HeldAsk> {
    match request {
        RequestView::Message(held) | RequestView::Task(held) => {
            held.hold.is_held_message().then_some(held)
        }
        RequestView::Contact { .. } | RequestView::Suggestion { .. } => None,
    }
}

/// Says how a script, or an agent without a window, can write unseen, if one of them wrote this message.
pub fn send_grant_hint(held: &HeldAsk) -> Option<String> {
    if held.hold.cause == Some(HoldCause::Script) {
        return Some("If the script is your own, run its command with MESSAGING_AS_PERSON=1, and it sends at once.".to_owned());
    }
    let recipient = recipient(held);
    let subject = recipient.split(['/', ' ']).next()?;
    (held.hold.headless && held.hold.cause == Some(HoldCause::Unseen)).then(|| {
        format!(
            "To let your agents write to {subject} unseen, run `messaging grant set {} --send open`.",
            quoted(subject)
        )
    })
}

/// Ends the heading of an edit, which leaves the message's files behind.
pub fn without_files(content: &RequestText) -> &'static str {
    match content.files.len() {
        0 => "",
        1 => ", without the file",
        _ => ", without the files",
    }
}

impl ItemDetail {
    pub(super) fn of_held_message(held: &HeldAsk, content: Option<&RequestText>) -> Self {
        let cause = held.hold.cause;
        let is_draft = cause == Some(HoldCause::Draft);
        let title = if is_draft { "Draft, not sent yet" } else { "Message, not sent yet" };
        let mut detail = Self::new(title, format!("To {}", recipient(held)));
        detail.add("Id", held.id).audience = FactAudience::Script;
        detail.add("Kind", "held message").audience = FactAudience::Script;
        detail.add("To", recipient(held));
        if cause == Some(HoldCause::Script) {
            detail.add("From", "a script, in your name");
        } else if !is_draft {
            detail.add("From", format!("your agent {}", held.agent));
        }
        if let Some(note) = held.hold.team.describe() {
            detail.add("Team", note.one_line(usize::MAX));
        }
        detail.add_value("Written", FactValue::Past(held.held_at));
        if let Some(hint) = send_grant_hint(held) {
            detail.add("Hint", hint);
        }
        detail
            .warnings
            .extend(cause.filter(|cause| *cause == HoldCause::AfterDenial).map(HoldCause::meaning));

        let Some(content) = content else {
            detail.sections.push((String::new(), DetailBody::Text(held.preview.clone())));
            detail.warnings.push("Only its start could be read, so it cannot be sent.");
            return detail;
        };
        if content.handoff {
            "Handoff, not sent yet".clone_into(&mut detail.title);
            detail.add("To read and send", format!("messaging allow {}", held.id));
        }
        let question = content.question.clone().map(DetailBody::Text);
        detail.sections.extend(question.map(|question| ("They asked".to_owned(), question)));
        detail.sections.push(("They would get".to_owned(), DetailBody::Text(content.text.clone())));
        detail
    }
}

pub(super) fn choices(held: &HeldAsk, content: Option<&RequestText>) -> Vec<DetailChoice> {
    let id = held.id;
    let recipient = recipient(held);
    let effect = match content.and_then(|content| content.question.as_ref()) {
        _ if held.hold.cause == Some(HoldCause::Draft) => " The question keeps waiting.",
        Some(_) => " A question or task that it leaves unanswered is denied.",
        None => "",
    };
    let discard = DetailChoice::new("discard", UserAction::DiscardHeld(id), format!("deny {id}"))
        .with_question(format!("Discard this message to {recipient}.{effect}"));
    // Only the command line can show what the files of a handoff hold.
    let Some(content) = content.filter(|content| !content.handoff) else { return vec![discard] };

    let team = held.hold.team.describe().map(|note| format!(" {}", note.one_line(usize::MAX)));
    let team = team.unwrap_or_default();
    let send = DetailChoice::new("send", UserAction::SendHeld(id), format!("allow {id}"))
        .with_question(format!("Send this to {recipient}.{team}"));
    let edit = content.editable.as_ref().filter(|text| !text.is_empty()).map(|text| {
        let action =
            UserAction::Send(MessageDestination::Held(id), safe_with_tabs(text.as_untrusted()));
        let heading = match &content.question {
            Some(asked) => {
                reply_heading(MessageRole::Question, &recipient, &summarise(asked.as_untrusted()))
            }
            None => format!("Send only this to {recipient}"),
        };
        let heading = format!("{heading}{}", without_files(content));
        DetailChoice::new("edit", action, format!("allow {id}")).with_question(heading)
    });
    let save = (!content.files.is_empty()).then(|| {
        let action = UserAction::Save(AttachmentSource::Held(id), String::new());
        DetailChoice::new("save the files", action, format!("request show {id} --save DIR"))
    });
    [Some(send), edit, save, Some(discard)].into_iter().flatten().collect()
}

/// Names everybody who would read it, however many members a channel has.
fn recipient(held: &HeldAsk) -> String {
    held.hold.outgoing_to.as_ref().map(|to| to.one_line(usize::MAX)).unwrap_or_default()
}
