//! What waits for the person, and the state of each agent. Every view draws these, and decides nothing itself.

mod exchanges;
mod kind;

use messaging_core::ids::Ulid;
use messaging_core::peer_text::one_line;
use messaging_ipc::methods::activity::UnconfirmedDevice;
use messaging_ipc::methods::people::{AgentState, AgentView};
use messaging_ipc::shapes::{
    Activity, ActivityState, Approval, LastWords, Notice, StuckMail, WorkState,
};
use messaging_runtime::program::quoted;
use messaging_tau_hub::TauContact;
use messaging_worker::{WorkerAwaitingReview, WorkerNextStep, WorkerStage};
use serde::Serialize;

use crate::overview::{DeviceOverview, work_state};
use crate::wording::count_with_noun;
use crate::worker_rows::StateTone;
pub use exchanges::{AwaitedExchange, ExchangeNeed, ExchangePlace};
pub use kind::AttentionKind;

/// The characters of a need's text that its summary keeps.
const TEXT_CHARS: usize = 100;

/// One thing that waits for the person. Match it without `_`, so that no view misses a new kind.
#[derive(Clone, Debug)]
pub enum AttentionItem<'a> {
    /// A fault of this device.
    Alarm(&'a str),
    /// A device that may not be the person's whose name it has.
    Device(&'a UnconfirmedDevice),
    /// An agent's permission prompt, question or plan.
    Permission(&'a Approval),
    /// A request, a question or a result.
    Exchange(Box<ExchangeNeed<'a>>),
    /// A peer on the tau network that asks to become a contact.
    Tau(&'a TauContact),
    /// An agent whose last turn failed, or ended with words for its person.
    Stopped(&'a AgentView, &'a LastWords),
    /// An agent that says that it needs help.
    Blocked(&'a AgentView),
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
    /// What it is.
    pub kind: AttentionKind,
    /// Identifies it among the needs of its kind.
    pub id: String,
    /// Whom it is from or about; empty if nobody.
    pub who: String,
    /// The start of its text, which may be a peer's.
    pub text: String,
    /// The command that answers it.
    pub command: String,
    /// The same as a person types it: with the short verb, and the last four characters of an id.
    #[serde(skip)]
    pub short_command: String,
    /// What that command does, if it is about a worker.
    #[serde(skip)]
    pub worker_step: Option<WorkerNextStep>,
    /// How a screen words it, if it is a question between two people.
    #[serde(skip)]
    as_question: Option<QuestionWording>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct QuestionWording {
    kind: AttentionKind,
    who: String,
    text: String,
}

impl AttentionItemSummary {
    fn new(kind: AttentionKind, id: &dyn ToString, who: &str, text: &str, command: &str) -> Self {
        Self {
            kind,
            id: id.to_string(),
            who: one_line(who, 300),
            text: one_line(text, if who.is_empty() { 600 } else { TEXT_CHARS }),
            command: format!("messaging {command}"),
            short_command: String::new(),
            worker_step: None,
            as_question: None,
        }
        .typed_as(command)
    }

    /// Returns it as a screen shows it. Scripts get the words that the manual gives for the JSON.
    #[must_use]
    pub fn for_screen(self) -> Self {
        match self.as_question {
            Some(QuestionWording { kind, who, text }) => {
                Self { kind, who, text, as_question: None, ..self }
            }
            None => self,
        }
    }

    /// Joins whom it is about and its text.
    #[must_use]
    pub fn summary_line(&self) -> String {
        let parts = [self.who.as_str(), self.text.as_str()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
    }

    fn typed_as(self, command: &str) -> Self {
        let id = &self.id;
        let command = match (Ulid::parse(id), id.get(id.len().saturating_sub(4)..)) {
            (Ok(_), Some(end)) => command.replace(id, end),
            _ => command.to_owned(),
        };
        Self { short_command: format!("messaging {command}"), ..self }
    }

    fn with_whole_id(self) -> Self {
        Self { short_command: self.command.clone(), ..self }
    }
}

impl DeviceOverview {
    /// Lists what waits for the person, the most urgent first.
    #[must_use]
    pub fn attention_items(&self) -> Vec<AttentionItem<'_>> {
        let mut items: Vec<_> = self.alarms.iter().map(|text| AttentionItem::Alarm(text)).collect();
        items.extend(self.attention.unconfirmed.iter().map(AttentionItem::Device));
        items.extend(self.approvals.approvals.iter().map(AttentionItem::Permission));
        let (urgent, others): (Vec<_>, Vec<_>) =
            self.exchange_needs().into_iter().map(Box::new).partition(|need| need.is_urgent);
        items.extend(urgent.into_iter().map(AttentionItem::Exchange));
        items.extend(self.tau_requests.iter().map(AttentionItem::Tau));

        for agent in self.agents() {
            match &agent.last_words {
                Some(words) => items.push(AttentionItem::Stopped(agent, words)),
                None if work_state(agent) == Some(WorkState::Blocked) => {
                    items.push(AttentionItem::Blocked(agent))
                }
                None => {}
            }
        }

        // A peer decides how much mail is unseen, so that must not push an alert off the screen.
        items.extend(self.alerts.iter().map(AttentionItem::Alert));
        items.extend(others.into_iter().map(AttentionItem::Exchange));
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
    pub fn summary(&self, overview: &DeviceOverview) -> AttentionItemSummary {
        let line = AttentionItemSummary::new;
        let send_command_for = |agent: &AgentView| format!("send me/{} TEXT", agent.agent);

        match *self {
            Self::Alarm(text) => line(AttentionKind::Alarm, &text, "", text, "doctor"),
            Self::Device(new) => {
                let who = format!("{}@{}", new.person, new.label);
                let text = if new.has_own_name {
                    "Is this device yours?"
                } else {
                    "Is this device theirs?"
                };
                line(
                    AttentionKind::Device,
                    &new.device,
                    &who,
                    text,
                    &format!("device confirm {who}"),
                )
            }
            Self::Permission(approval) => {
                let id = approval.id;
                let terminal_suffix = if approval.can_deny { "" } else { " (in its terminal)" };
                let tool_call_text =
                    format!("{} {}", approval.tool.as_untrusted(), approval.detail.as_untrusted());
                let (text, command) = match approval.questions().into_iter().next() {
                    _ if !approval.can_allow => (tool_call_text, format!("request show {id}")),
                    Some(first) => {
                        let options = first.options.iter().zip(1..);
                        let options: String = options
                            .map(|(option, number)| format!(" {number}. {}", option.label))
                            .collect();
                        let text = first.question.clone() + &options;
                        (text, format!("allow {id} --answer NUMBER"))
                    }
                    None => (tool_call_text, format!("allow {id}")),
                };
                line(
                    AttentionKind::Permit,
                    &id,
                    &format!("{}{terminal_suffix}", approval.asker()),
                    text.trim_end(),
                    &command,
                )
            }
            Self::Exchange(ref need) => need.summary.clone(),
            Self::Tau(TauContact { address, .. }) => {
                let address = address.as_str();
                line(
                    AttentionKind::Tau,
                    &address,
                    address,
                    "",
                    &format!("tau accept {}", quoted(address)),
                )
            }
            Self::Stopped(agent, words) => {
                let kind =
                    if words.has_failed { AttentionKind::Failed } else { AttentionKind::Said };
                let name = agent.agent.as_str();
                line(kind, &name, name, words.text.as_untrusted(), &send_command_for(agent))
            }
            Self::Blocked(agent) => {
                let note = agent.status.as_ref().and_then(|status| status.note.as_ref());
                let name = agent.agent.as_str();
                line(
                    AttentionKind::Blocked,
                    &name,
                    name,
                    note.map_or("", |note| note.as_untrusted()),
                    &send_command_for(agent),
                )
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
                    AttentionKind::Unsent,
                    &mail.to,
                    &mail_summary,
                    mail.delay.map_or(failure_reason, |delay| delay.meaning()),
                    "doctor",
                )
            }
            Self::Review(waiting) => {
                let kind = if waiting.stage == WorkerStage::ToReview {
                    AttentionKind::Review
                } else {
                    AttentionKind::Worker(waiting.stage)
                };
                let name = waiting.record.handle();
                let check_note =
                    waiting.facts.check.map(|check| format!("Check {}. ", check.as_str()));
                let conflict_note =
                    if waiting.facts.request_conflicts { "Its request conflicts. " } else { "" };
                let summary = line(
                    kind,
                    &waiting.record.worker.task,
                    name.as_str(),
                    &format!(
                        "{conflict_note}{}{}",
                        check_note.unwrap_or_default(),
                        waiting.report()
                    ),
                    &waiting.next_command(),
                );
                AttentionItemSummary { worker_step: Some(waiting.next_step()), ..summary }
            }
            Self::Alert(alert) => {
                let text = alert.line.as_deref().unwrap_or_default();
                line(
                    AttentionKind::Alert,
                    &alert.id,
                    "",
                    text,
                    &format!("notices ack {}", quoted(&alert.id)),
                )
                .with_whole_id()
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

    /// Returns its colour.
    #[must_use]
    pub const fn tone(self) -> StateTone {
        match self {
            Self::Failed => StateTone::Bad,
            Self::Approval | Self::Declared(WorkState::Blocked) => StateTone::Warn,
            Self::Working | Self::Busy | Self::Declared(WorkState::Working) => StateTone::Busy,
            Self::Declared(_) | Self::Idle | Self::Closed => StateTone::Plain,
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
