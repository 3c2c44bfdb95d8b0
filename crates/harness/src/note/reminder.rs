//! Writes the reminder of questions and tasks without an answer. It never shows their text.
//! Spec: §11 "After-tool delivery"

use messaging_core::ids::SessionName;
use messaging_ipc::methods::news::SenderEmails;
use messaging_ipc::shapes::{InboxItem, InboxStage};

use super::row::{address, consent_class_of};
use super::{HookNote, name_sender, window};

/// The first line of a reminder, which some harnesses send as a prompt.
pub(crate) const HEAD: &str = "Messaging: a reminder.";

/// Names each item, and the tool that answers it.
pub(crate) fn write(items: &[InboxItem], emails: &SenderEmails) -> HookNote {
    let mut note = HookNote { text: HEAD.to_owned(), ..HookNote::default() };
    for item in items {
        let sender = name_sender(address(&item.from), emails);
        note.text += &match item.task_id {
            Some(task) if item.steer_key.is_none() => format!(
                "\n- task {task} from {sender} is still open. Report its result with messaging_task_update."
            ),
            _ => format!(
                "\n- you have not answered question {} from {sender}. Answer with messaging_send (replyTo).",
                item.id
            ),
        };
        if item.stage == InboxStage::Delivered {
            note.text += " messaging_read shows it.";
        }
        note.lines.push(format!(
            "Reminder: {} is waiting for an answer",
            name_sender(&window::sender(&item.from, consent_class_of(item)), emails)
        ));
    }
    note
}

/// Tells an agent that its workers wait for the person.
pub(crate) fn stuck_workers_note(workers: &[SessionName]) -> HookNote {
    let names = workers.iter().map(SessionName::as_str).collect::<Vec<_>>().join(", ");
    let text = format!(
        "{HEAD} Your worker {names} is waiting for your person's approval of a tool call. Only they can answer, with \
         `messaging request list` or `messaging ui`. Tell them, and end your turn to keep waiting."
    );
    HookNote {
        text,
        lines: vec![format!("Worker {names} is waiting for your approval")],
        ..HookNote::default()
    }
}
