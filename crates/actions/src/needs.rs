//! What waits for the person, and the state of each agent. Every view draws these, and decides nothing itself.

use messaging_core::ids::Ulid;
use messaging_core::peer_text::one_line;
use messaging_ipc::latest::{AgentView, Approval, Notice};
use messaging_ipc::results::people::AgentState;
use messaging_ipc::shapes::{
    Activity, ActivityState, InboxItem, LastWords, RequestView, StuckMail, TaskListItem, TaskRole,
    WorkState,
};
use messaging_runtime::program::quoted;
use messaging_tau_hub::TauContact;
use messaging_worker::{WorkerAwaitingReview, WorkerStage};
use serde::Serialize;

use crate::overview::{DeviceOverview, MAILBOX, work_state};
use crate::spelling;
use crate::wording::count_with_noun;

/// The characters of a need's text that its summary keeps.
const TEXT_CHARS: usize = 100;

/// One thing that waits for the person. Match it without `_`, so that no view misses a new kind.
#[derive(Clone, Copy, Debug)]
pub enum AttentionItem<'a> {
    /// A fault of this device.
    Alarm(&'a str),
    /// An agent's permission prompt, question or plan.
    Permission(&'a Approval),
    /// A request that waits for approval.
    Request(&'a RequestView),
    /// A peer on the tau network that asks to become a contact.
    Tau(&'a TauContact),
    /// An agent's newest question to the person.
    Question(&'a InboxItem),
    /// An agent whose last turn failed, or ended with words for its person.
    Stopped(&'a AgentView, &'a LastWords),
    /// An agent that says that it needs help.
    Blocked(&'a AgentView),
    /// A task that waits for its requester.
    Input(&'a TaskListItem),
    /// Another person's request that was delivered, but woke nobody.
    Unseen(&'a InboxItem),
    /// Mail that the relay has not accepted.
    Stuck(&'a StuckMail),
    /// A worker that has unmerged work, or was interrupted.
    Review(&'a WorkerAwaitingReview),
    /// An alert that was not acknowledged.
    Alert(&'a Notice),
}

/// A need as one line. Its texts are safe for a terminal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AttentionItemSummary {
    /// One word for its kind.
    pub kind: &'static str,
    /// Identifies it among the needs of its kind.
    pub id: String,
    /// Whom it is from or about; empty if nobody.
    pub who: String,
    /// The start of its text, which may be a peer's.
    pub text: String,
    /// The command that answers it.
    pub command: String,
}

impl AttentionItemSummary {
    /// Joins whom it is about and its text.
    #[must_use]
    pub fn summary_line(&self) -> String {
        let parts = [self.who.as_str(), self.text.as_str()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
    }

    /// Returns its command as a person types it: with the short verb, and the last four characters of an id.
    #[must_use]
    pub fn short_command(&self) -> String {
        let id = &self.id;
        let command = match self.command.strip_prefix("messaging request ") {
            Some(rest) if rest.starts_with("once --act") => format!("messaging allow {id} --act"),
            Some(rest) if !rest.starts_with("show") => format!("messaging allow {id}"),
            _ => self.command.clone(),
        };

        match (Ulid::parse(id), id.get(id.len().saturating_sub(4)..)) {
            // An alert is acknowledged by its whole id, and an agent is told the whole id.
            (Ok(_), Some(end)) if !["alert", "unseen"].contains(&self.kind) => {
                command.replace(id, end)
            }
            _ => command,
        }
    }
}

impl DeviceOverview {
    /// Lists what waits for the person, the most urgent first.
    #[must_use]
    pub fn attention_items(&self) -> Vec<AttentionItem<'_>> {
        let mut items: Vec<_> = self.alarms.iter().map(|text| AttentionItem::Alarm(text)).collect();
        items.extend(self.approvals.approvals.iter().map(AttentionItem::Permission));
        let unseen = &self.attention.unseen;
        let is_unseen = |request: &RequestView| unseen.iter().any(|item| item.id == request.id());
        items.extend(
            self.requests.iter().filter(|request| !is_unseen(request)).map(AttentionItem::Request),
        );
        items.extend(self.tau_requests.iter().map(AttentionItem::Tau));
        items.extend(self.questions().into_iter().map(|(_, item)| AttentionItem::Question(item)));

        for agent in self.agents() {
            match &agent.last_words {
                Some(words) => items.push(AttentionItem::Stopped(agent, words)),
                None if work_state(agent) == Some(WorkState::Blocked) => {
                    items.push(AttentionItem::Blocked(agent))
                }
                None => {}
            }
        }

        items.extend(self.tasks_awaiting_answer().map(AttentionItem::Input));
        // A peer decides how much mail is unseen, so that must not push an alert off the screen.
        items.extend(self.alerts.iter().map(AttentionItem::Alert));
        items.extend(unseen.iter().map(|item| {
            self.request(item.id).map_or(AttentionItem::Unseen(item), AttentionItem::Request)
        }));
        items.extend(self.attention.stuck.iter().map(AttentionItem::Stuck));
        items.extend(
            self.waiting.iter().filter(|ended| !ended.facts.in_review).map(AttentionItem::Review),
        );
        items
    }

    /// Returns the state of one of this device's agents.
    pub fn agent_state(&self, agent: &AgentView) -> AgentDisplayState {
        AgentDisplayState::of(agent, self.attention.activities.get(&agent.agent))
    }

    /// Lists the name and the state of each agent of this device.
    pub fn agent_states(&self) -> impl Iterator<Item = (&str, AgentDisplayState)> {
        self.agents().map(|agent| (agent.agent.as_str(), self.agent_state(agent)))
    }
}

impl AttentionItem<'_> {
    /// Describes the need in one line.
    #[must_use]
    pub fn summary(self, overview: &DeviceOverview) -> AttentionItemSummary {
        let line =
            |kind, id: &dyn ToString, who: &str, text: &str, command: &str| AttentionItemSummary {
                kind,
                id: id.to_string(),
                who: one_line(who, 300),
                text: one_line(text, if who.is_empty() { 600 } else { TEXT_CHARS }),
                command: format!("messaging {command}"),
            };
        let send_command_for = |agent: &AgentView| format!("send me/{} TEXT", agent.agent);

        match self {
            Self::Alarm(text) => line("alarm", &text, "", text, "doctor"),
            Self::Permission(approval) => {
                let id = approval.id;
                let terminal_suffix = if approval.can_deny { "" } else { " (in its terminal)" };
                let tool_call_text =
                    format!("{} {}", approval.tool.as_untrusted(), approval.detail.as_untrusted());
                let (text, command) = match approval.questions().into_iter().next() {
                    _ if !approval.can_allow => (tool_call_text, format!("request show {id}")),
                    Some(first) => {
                        let options = first.options.iter().zip(1..);
                        let options =
                            options.map(|(option, number)| format!(" {number}. {}", option.label));
                        let text =
                            first.question.clone() + &options.into_iter().collect::<String>();
                        (text, format!("allow {id} --answer NUMBER"))
                    }
                    None => (tool_call_text, format!("allow {id}")),
                };
                line(
                    "permit",
                    &id,
                    &format!("{}{terminal_suffix}", approval.asker()),
                    text.trim_end(),
                    &command,
                )
            }
            Self::Request(request) => {
                let id = request.id();
                let (kind, who, text, verb) = match request {
                    RequestView::Message(held) | RequestView::Task(held) => {
                        let from = overview.agent_name(&held.person, &held.agent);
                        // Only the reason of the person's own held message names its recipient.
                        let reason = if overview.is_me(&held.person) {
                            held.reason.as_ref().map(|reason| reason.one_line(400))
                        } else {
                            None
                        };
                        let outgoing = reason.as_deref().and_then(|reason| {
                            reason.strip_prefix("outgoing to ")?.split_once(": ")
                        });
                        let to = outgoing.map_or_else(
                            || overview.own_session_name(&held.to),
                            |(to, _)| to.to_owned(),
                        );
                        let sender_and_recipient = format!("{from} → {to}");
                        let is_task = matches!(request, RequestView::Task(_));
                        let verb = if is_task || held.is_stopped() { "once --act" } else { "once" };
                        let prompts = &overview.approvals.approvals;
                        let has_own_row = prompts.iter().any(|prompt| prompt.request == Some(id));
                        let text = if held.is_stopped() && !has_own_row {
                            held.reason.as_ref()
                        } else {
                            None
                        };
                        (
                            if is_task { "task" } else { "message" },
                            sender_and_recipient,
                            text.unwrap_or(&held.preview),
                            verb,
                        )
                    }
                    RequestView::Contact { person, email, text, .. } => {
                        let sender_name =
                            email.as_ref().map_or(person.as_str(), |email| email.as_untrusted());
                        ("contact", sender_name.to_owned(), text, "accept")
                    }
                    RequestView::Suggestion { agent, email, .. } => {
                        ("contact", format!("suggested by {agent}"), email, "show")
                    }
                };
                line(kind, &id, &who, text.as_untrusted(), &format!("request {verb} {id}"))
            }
            Self::Tau(TauContact { address, .. }) => {
                let address = address.as_str();
                line("tau", &address, address, "", &format!("tau accept {}", quoted(address)))
            }
            Self::Question(InboxItem { id, from, preview, .. }) => {
                let who = spelling::format_peer(overview, from);
                line("question", id, &who, preview.as_untrusted(), &format!("reply {id} TEXT"))
            }
            Self::Stopped(agent, words) => {
                let kind = if words.has_failed { "failed" } else { "said" };
                let name = agent.agent.as_str();
                line(kind, &name, name, words.text.as_untrusted(), &send_command_for(agent))
            }
            Self::Blocked(agent) => {
                let note = agent.status.as_ref().and_then(|status| status.note.as_ref());
                let name = agent.agent.as_str();
                line(
                    "blocked",
                    &name,
                    name,
                    note.map_or("", |note| note.as_untrusted()),
                    &send_command_for(agent),
                )
            }
            Self::Input(task) => {
                let id = task.id;
                let (from, to) = spelling::task_addresses(overview, task);
                let text =
                    task.status.message.as_ref().map(|message| message.text()).unwrap_or_default();
                let command =
                    match task.role == TaskRole::Requester && task.session.as_str() == MAILBOX {
                        true => format!("task reply {id} TEXT"),
                        false => format!("task show {id}"),
                    };
                line("input", &id, &format!("{to} asks {from}"), &text, &command)
            }
            Self::Unseen(item) => {
                let id = item.task_id.unwrap_or(item.id);
                let who = format!("{} → {}", spelling::format_peer(overview, &item.from), item.to);
                let command = format!("send me/{} \"Handle {id}.\"", item.to);
                line("unseen", &item.id, &who, item.preview.as_untrusted(), &command)
            }
            Self::Stuck(mail) => {
                let mail_summary = format!(
                    "{} to {}",
                    count_with_noun(mail.count, "message"),
                    overview.names.typeable_name(&mail.to)
                );
                let failure_reason =
                    mail.code.map_or("the relay has not been reached", |code| code.meaning());
                line(
                    "unsent",
                    &mail.to,
                    &mail_summary,
                    mail.delay.map_or(failure_reason, |delay| delay.meaning()),
                    "doctor",
                )
            }
            Self::Review(waiting) => {
                let kind = if waiting.stage == WorkerStage::ToReview {
                    "review"
                } else {
                    waiting.stage.as_str()
                };
                let name = waiting.record.handle();
                let check_note =
                    waiting.facts.check.map(|check| format!("Check {}. ", check.as_str()));
                let conflict_note =
                    if waiting.facts.request_conflicts { "Its request conflicts. " } else { "" };
                line(
                    kind,
                    &waiting.record.worker.task,
                    name.as_str(),
                    &format!(
                        "{conflict_note}{}{}",
                        check_note.unwrap_or_default(),
                        waiting.report()
                    ),
                    &waiting.next_command(),
                )
            }
            Self::Alert(alert) => {
                let text = alert.line.as_deref().unwrap_or_default();
                line("alert", &alert.id, "", text, &format!("notices ack {}", quoted(&alert.id)))
            }
        }
    }
}

/// The state of one of this device's agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentDisplayState {
    /// It waits for the answer to a permission prompt.
    Approval,
    /// Its last turn ended in an error.
    Failed,
    /// Its hooks report a running turn.
    Working,
    /// It has no hooks, and says that it is busy.
    Busy,
    /// It waits for a prompt.
    Idle,
    /// It has set this state itself.
    Declared(WorkState),
    /// Its harness has ended.
    Closed,
}

impl AgentDisplayState {
    /// Combines an agent's session, its own note and its hooks' activity.
    #[must_use]
    pub fn of(agent: &AgentView, activity: Option<&Activity>) -> Self {
        match activity.map(|activity| activity.state) {
            Some(ActivityState::Approval) => Self::Approval,
            _ if agent.last_words.as_ref().is_some_and(|words| words.has_failed) => Self::Failed,
            _ if agent.state == AgentState::Kept
                || work_state(agent) == Some(WorkState::Blocked) =>
            {
                Self::from_declared_state(agent)
            }
            Some(ActivityState::Working) => Self::Working,
            Some(ActivityState::Idle) => Self::Idle,
            None => Self::from_declared_state(agent),
        }
    }

    /// Returns the state without the hooks' activity. A note overrides idle and busy.
    pub(crate) fn from_declared_state(agent: &AgentView) -> Self {
        match (agent.state, work_state(agent)) {
            (_, Some(state @ WorkState::Blocked)) => Self::Declared(state),
            (AgentState::Kept, _) => Self::Closed,
            (_, Some(state)) => Self::Declared(state),
            (AgentState::Busy, None) => Self::Busy,
            (AgentState::Idle, None) => Self::Idle,
        }
    }

    /// Returns the word that every view shows.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Approval => "approval",
            Self::Failed => "failed",
            Self::Working => "working",
            Self::Busy => "busy",
            Self::Idle => "idle",
            Self::Declared(state) => state.as_str(),
            Self::Closed => "ended",
        }
    }
}
