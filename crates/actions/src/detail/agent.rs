//! Describes an agent of this device or of another.
//! Spec: §11

use messaging_core::ids::SessionName;
use messaging_ipc::methods::offer::OFFER_CLIENT;
use messaging_ipc::methods::people::AgentView;
use messaging_ipc::shapes::{Activity, DirectoryEntry, TaskListItem, TaskRole};

use super::task::cancel_choice;
use super::{DetailBody, DetailChoice, FactValue, ItemDetail};
use crate::action::{MessageDestination, UserAction};
use crate::overview::{DeviceOverview, MAILBOX};
use crate::worker_rows::StateTone;
use crate::{spelling, wording};

impl DeviceOverview {
    /// Describes an agent of this device.
    pub fn describe_agent(&self, agent: &AgentView) -> ItemDetail {
        let name = &agent.agent;
        let is_worker = agent.worker.is_some();
        let title = format!("{} {name}", if is_worker { "Worker" } else { "Agent" });
        let mut detail = ItemDetail::new(&title, &title);

        let state = self.agent_state(agent);
        let activity = self.attention.activities.get(name);
        detail.add("State", state.as_str()).tone = state.tone();
        if let Some(activity) = activity {
            detail.add_value("Since", FactValue::Past(activity.since));
        }
        detail.add_optional("Tool", activity.and_then(Activity::call).as_ref());
        detail.add_optional("Now", agent.status.as_ref().and_then(|status| status.note.as_ref()));
        detail.add_optional("Title", agent.title.as_ref());
        for task in self.open_tasks(name) {
            let state = wording::task_state(task.status.state);
            let (from, _) = spelling::task_addresses(self, task);
            detail.add("Task", format!("{state}, from {from}: {}", task.title.as_untrusted()));
        }
        for edit in self.overlapping_edits(name) {
            detail
                .add("Overlap", format!("{} also edits {}", edit.agent, edit.file.path.as_str()))
                .tone = StateTone::Warn;
        }

        detail.add_optional("Folder", agent.folder.as_ref());
        detail.add_optional("Branch", agent.branch.as_ref());
        if let Some(entry) = self.directory_entry(name) {
            self.add_address(&mut detail, entry, is_worker);
        }
        detail.add("Unread", agent.unread);
        if let Some(parent) = &agent.parent {
            detail.add("Parent", self.own_session_name(parent));
        }
        if !agent.groups.is_empty() {
            let groups: Vec<_> = agent.groups.iter().map(|group| group.as_str()).collect();
            detail.add("Groups", groups.join(", "));
        }
        if let Some(words) = &agent.last_words {
            let heading =
                if words.has_failed { "Its turn failed:" } else { "Its turn ended with:" };
            detail.sections.push((heading.to_owned(), DetailBody::Text(words.text.clone())));
        }

        if is_worker {
            let stop = DetailChoice::new(
                "stop worker",
                UserAction::Stop(name.clone()),
                format!("stop {name}"),
            );
            detail.choices.push(stop.with_question(format!(
                "Stop the worker {name}, and every worker that it started."
            )));
        }
        if let Some(task) = self.open_tasks(name).next() {
            let (from, to) = spelling::task_addresses(self, task);
            detail.choices.push(cancel_choice(task.id, &from, &to, &task.title));
        }
        detail
    }

    /// Describes an agent on another device.
    pub fn describe_peer(&self, entry: &DirectoryEntry) -> ItemDetail {
        let title = format!("Agent {}", spelling::format_address(self, &entry.address));
        let mut detail = ItemDetail::new(&title, &title);
        detail.add("State", wording::presence_label(entry));
        detail.add_optional("Doing", entry.doing.as_ref());
        detail.add_optional("Repo", entry.repo.as_ref());
        detail.add_optional("Branch", entry.branch.as_ref());
        self.add_address(&mut detail, entry, false);
        detail
    }

    /// Adds how an agent is reached, and the ways to write to it.
    fn add_address(&self, detail: &mut ItemDetail, entry: &DirectoryEntry, is_worker: bool) {
        let client = entry.client.as_str();
        let typed_address = self.names.format_address(&entry.address);
        detail.add("Address", &typed_address);
        if client != OFFER_CLIENT && entry.expect.is_some() {
            detail.add("Reads", wording::describe_expected_delivery(entry.expect));
        }
        detail.add("Harness", client);

        let name = spelling::format_address(self, &entry.address);
        let send = |label, destination, verb| {
            DetailChoice::new(
                label,
                UserAction::Send(destination, String::new()),
                format!("{verb} {typed_address} TEXT"),
            )
        };
        if client != OFFER_CLIENT {
            let destination = MessageDestination::Agent {
                address: entry.address.to_string(),
                reply_to: None,
                task: None,
            };
            detail
                .choices
                .push(send("send", destination, "send").with_question(format!("To {name}")));
        }
        if client != MAILBOX && !is_worker {
            let destination = MessageDestination::Task(entry.address.to_string());
            detail.choices.push(
                send("send as task", destination, "task send")
                    .with_question(format!("Task for {name}")),
            );
        }
    }

    /// Lists the unfinished tasks that an agent of this device is doing, newest first.
    fn open_tasks(&self, name: &SessionName) -> impl Iterator<Item = &TaskListItem> {
        let device = self.status.identity.as_ref().map(|identity| identity.device);
        self.tasks.iter().filter(move |task| {
            let is_executor = match task.role {
                TaskRole::Executor => task.session == *name,
                TaskRole::Requester => {
                    Some(task.peer.device) == device && task.peer.agent.as_ref() == Some(name)
                }
            };
            is_executor && !task.status.state.is_terminal()
        })
    }
}
