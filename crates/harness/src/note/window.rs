//! Formats the line that the agent's window shows the person for each entry. The model never sees
//! it.
//! Spec: §11 "After-tool delivery"

use messaging_core::consent::ConsentClass;
use messaging_core::peer_text::one_line;
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::methods::news::NewsEntry;
use messaging_ipc::shapes::{A2aObject, PeerRef, TaskOrMessage};

use super::row::{address, consent_class_of, task_state};

/// The most UTF-16 units of a sender's text.
const UNITS: usize = 100;

/// Names the sender, and adds the start of the text unless the sender is guarded.
pub(super) fn summary_line(entry: &NewsEntry) -> String {
    let (head, class, text) = match entry {
        NewsEntry::Item { item, .. } => {
            let kind_label = match item.kind {
                TaskOrMessage::Task => "Task",
                TaskOrMessage::Message if item.require_reply.is_some() => "Question",
                TaskOrMessage::Message => "Message",
            };
            let consent_class = consent_class_of(item);
            (
                format!("{kind_label} from {}", sender(&item.from, consent_class)),
                consent_class,
                item.preview.as_untrusted().to_owned(),
            )
        }
        NewsEntry::Task { task, consent, .. } => {
            let head =
                format!("Task with {} is {}", sender(&task.peer, *consent), task_state(task));
            (head, *consent, task.status.message.as_ref().map(A2aObject::text).unwrap_or_default())
        }
        NewsEntry::Line { line, consent } => (
            format!("Chat message from {}", line.person),
            *consent,
            line.text.as_untrusted().to_owned(),
        ),
        NewsEntry::Reviewed { to, outcome, .. } => {
            let outcome = match outcome {
                HeldOutcome::Edited => "was sent with your changes",
                HeldOutcome::Discarded => "was discarded",
                HeldOutcome::Expired => "has expired unsent",
            };
            return format!("A message to {to} {outcome}");
        }
        NewsEntry::Files { arrived: true, .. } => return "A file has arrived".to_owned(),
        NewsEntry::Files { .. } => return "A file has not come".to_owned(),
        NewsEntry::Undelivered { to, code, .. } => {
            return format!("A message to {to} {}: {code}", super::row::describe_failure(*code));
        }
    };
    match class {
        ConsentClass::Guarded => format!("{head} (guarded)"),
        _ if text.trim().is_empty() => head,
        _ => format!("{head}: {}", one_line(&text, UNITS)),
    }
}

/// Returns `me/NAME` for an agent of the same person, and else the full address.
pub(super) fn sender(peer: &PeerRef, class: ConsentClass) -> String {
    match &peer.agent {
        Some(agent) if class == ConsentClass::Own => format!("me/{agent}"),
        _ => address(peer).to_owned(),
    }
}
