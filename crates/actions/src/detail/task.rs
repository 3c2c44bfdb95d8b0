//! Describes a task.
//! Spec: §11

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_core::task::TaskState;
use messaging_ipc::shapes::{TaskRecord, TaskRole};

use super::{DetailBody, DetailChoice, FactAudience, FactValue, ItemDetail};
use crate::action::{MessageDestination, UserAction};
use crate::content::DisplayedBody;
use crate::exchange::{MessageRole, reply_heading};
use crate::names::DisplayNames;
use crate::overview::{ASKING, MAILBOX};
use crate::wording::{self, task_state};
use crate::worker_rows::StateTone;

impl ItemDetail {
    /// Describes a task with its messages and results.
    pub fn of_task(names: &DisplayNames, task: &TaskRecord) -> Self {
        let is_own = task.session.as_str() == MAILBOX;
        let own_name = if is_own { "you" } else { task.session.as_str() };
        let peer = names.format_peer(&task.peer);
        let (own_label, peer_label, from, to) = match task.role {
            TaskRole::Requester => ("Requested by", "Assigned to", own_name, peer.as_str()),
            TaskRole::Executor => ("Assigned to", "Requested by", peer.as_str(), own_name),
        };

        let mut detail = Self::new("Task", format!("{from} → {to}"));
        detail.add("Task", task.id).audience = FactAudience::Script;
        detail.add("State", task_state(task.status.state)).audience = FactAudience::Script;
        let progress = wording::displayed_task_state(task.status.state, task.delivery.as_ref());
        let state = detail.add("State", task_state(progress));
        state.audience = FactAudience::Person;
        state.tone = task_tone(progress);

        detail.add(peer_label, &peer);
        detail.add(own_label, own_name).audience = FactAudience::Person;
        detail.add_value("Since", FactValue::Past(task.created_at));
        detail.add_value("Changed", FactValue::Past(task.updated_at));
        if let Some(delivery) = &task.delivery {
            let code = delivery.code.map(|code| format!(", {code}")).unwrap_or_default();
            detail.add("Request", format!("{}{code}", delivery.stage.as_str())).audience =
                FactAudience::Script;
            detail
                .add("Request", format!("{}{code}", wording::stage_label(delivery.stage)))
                .audience = FactAudience::Person;
        }
        detail.add_chain(names, task.chain.as_ref());
        detail.add("Id", task.id).audience = FactAudience::Person;
        detail.add_task_messages(names, task);

        if task.status.state.is_terminal() {
            return detail;
        }
        if let Some(address) = &task.peer.address
            && is_own
            && task.role == TaskRole::Requester
        {
            let destination = MessageDestination::Agent {
                address: address.to_string(),
                reply_to: None,
                task: Some(task.id),
            };
            let reply = DetailChoice::new(
                "reply",
                UserAction::Send(destination, String::new()),
                format!("task reply {} TEXT", task.id),
            );
            let heading = match &task.status.message {
                Some(asked) if ASKING.contains(&task.status.state) => {
                    reply_heading(MessageRole::Question, &peer, &asked.text())
                }
                _ => reply_heading(MessageRole::Note, &peer, task.title.as_untrusted()),
            };
            detail.choices.push(reply.with_question(heading));
        }
        detail.choices.push(cancel_choice(task.id, from, to, &task.title));
        detail
    }

    fn add_task_messages(&mut self, names: &DisplayNames, task: &TaskRecord) {
        let mut add =
            |heading: String, body| self.sections.push((heading, DetailBody::Message(body)));
        if let Some(status) = DisplayedBody::of_task_status(task) {
            add(status.status_heading(names), status);
        }
        if let Some(late) = &task.late {
            let body = DisplayedBody::of(&late.message.clone().unwrap_or_default());
            add(format!("Late result: {}", task_state(late.state)), body);
        }
        for (index, message) in task.history.iter().enumerate() {
            let heading = if index == 0 { "Request" } else { "Follow-up" };
            add(heading.to_owned(), DisplayedBody::of_task_request(task, message));
        }
        for artifact in &task.artifacts {
            add(
                format!("Artifact {}", wording::artifact_name(artifact)),
                DisplayedBody::of(artifact),
            );
        }
    }
}

/// Returns the colour of a task's state.
pub const fn task_tone(state: TaskState) -> StateTone {
    match state {
        TaskState::Submitted | TaskState::Working => StateTone::Busy,
        TaskState::InputRequired | TaskState::AuthRequired => StateTone::Warn,
        TaskState::Completed => StateTone::Good,
        TaskState::Failed | TaskState::Rejected => StateTone::Bad,
        TaskState::Canceled => StateTone::Plain,
    }
}

pub(super) fn cancel_choice(id: Ulid, from: &str, to: &str, title: &PeerText) -> DetailChoice {
    // The title is the requester's text, so it comes last and is short.
    let question = format!("Cancel the task that {from} gave to {to}: \"{}\"", title.one_line(40));
    DetailChoice::new("cancel task", UserAction::Cancel(id), format!("stop {id}"))
        .with_question(question)
}
