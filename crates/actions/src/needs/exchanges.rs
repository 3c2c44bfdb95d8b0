//! Divides the open exchanges into those that need the person, and those that they wait for.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeSet;

use messaging_core::ids::{SessionAddress, SessionName, Ulid};
use messaging_core::peer_text::one_line;
use messaging_ipc::methods::exchange::{ExchangeParty, ExchangeState, ExchangeStep, OpenExchange};
use messaging_ipc::methods::people::AgentState;
use messaging_ipc::shapes::{Direction, HoldCause, InboxStage, RequestView};
use serde::Serialize;

use super::{AttentionItemSummary, AttentionKind, QuestionWording, TEXT_CHARS};
use crate::content::ConversationRef;
use crate::detail::RequestRecipient;
use crate::handoff::HandoffSender;
use crate::overview::{ASKING, DeviceOverview, MAILBOX};
use crate::{question, spelling};

/// The text with which a daemon reports the denial of a question that it had delivered.
const DECLINED_NOTICE: &str = "[automatic] The agent's person declined the work.";

/// A request, a question or a result for which it is the person's move.
#[derive(Clone, Debug)]
pub struct ExchangeNeed<'a> {
    pub summary: AttentionItemSummary,
    pub place: ExchangePlace<'a>,
    /// Whether it is listed before the alerts.
    pub(super) is_urgent: bool,
}

/// Where the person makes their move.
#[derive(Clone, Debug)]
pub enum ExchangePlace<'a> {
    Request(&'a RequestView),
    /// A colleague's question that is in the person's mailbox.
    Question(Ulid),
    Task(Ulid),
    /// A task that leaves the list as soon as it is loaded.
    EndedTask(Ulid),
    /// The person's own conversation with the agent at this address.
    Conversation(ConversationRef, Option<SessionAddress>),
    /// A conversation of this agent, which needs a prompt.
    Agent(ConversationRef, SessionName),
    /// A message that was refused or has expired. Its summary says all.
    Undelivered(Ulid),
}

/// An exchange that waits for somebody else. Its texts are safe for a terminal.
#[derive(Clone, Debug, Serialize)]
pub struct AwaitedExchange {
    pub id: Ulid,
    pub state: ExchangeState,
    /// The party that is waited for.
    pub who: String,
    pub text: String,
    /// Whose move it is, as a clause.
    pub reason: String,
    /// The whole entry as a screen shows it.
    #[serde(skip)]
    pub line: String,
}

impl DeviceOverview {
    /// Lists the requests, and then the other exchanges for which it is the person's move.
    pub(super) fn exchange_needs(&self) -> Vec<ExchangeNeed<'_>> {
        let requests = self.requests.iter().map(|request| ExchangeNeed {
            summary: request_summary(self, request),
            place: ExchangePlace::Request(request),
            is_urgent: self.attention.unseen.iter().all(|item| item.id != request.id()),
        });

        let mut exchanges = self.attention.exchanges.clone();
        // One reply answers all the questions of the person's own agent, so only the newest is listed.
        let mut askers = BTreeSet::new();
        exchanges.reverse();
        exchanges.retain(|exchange| {
            (exchange.direction, exchange.state) != (Direction::In, ExchangeState::WithPerson)
                || !self.is_me(&exchange.peer.person)
                || exchange.handoff
                || askers.insert((exchange.session.clone(), exchange.peer.address.clone()))
        });
        let others = exchanges.iter().rev().filter_map(|exchange| self.exchange_need(exchange));
        let mut needs: Vec<_> = requests.chain(others).collect();
        for need in &mut needs {
            let is_its_exchange = |exchange: &&OpenExchange| {
                [Some(exchange.id), exchange.answer]
                    .iter()
                    .flatten()
                    .any(|id| id.as_str() == need.summary.id)
            };
            // A question back is the answer to one exchange, and opens another.
            let exchange = exchanges.iter().find(is_its_exchange);
            match exchange {
                Some(handoff) if handoff.handoff && handoff.direction == Direction::In => {
                    need.summary = self.handoff_summary(handoff);
                }
                other => {
                    need.summary.as_question = other.and_then(|open| self.word_question(open));
                }
            }
        }
        needs
    }

    fn handoff_summary(&self, exchange: &OpenExchange) -> AttentionItemSummary {
        let OpenExchange { id, preview, .. } = exchange;
        let who = self.handoff_sender(exchange).name();
        let command = format!("continue {id}");
        AttentionItemSummary::new(
            AttentionKind::Handoff,
            id,
            &who,
            preview.as_untrusted(),
            &command,
        )
    }

    pub(crate) fn handoff_sender(&self, OpenExchange { peer, .. }: &OpenExchange) -> HandoffSender {
        if self.is_me(&peer.person) {
            HandoffSender::OwnDevice(peer.label.to_string())
        } else {
            HandoffSender::Colleague(self.names.typeable_name(&peer.person))
        }
    }

    /// Words an exchange by its question, if that is for the person or from them.
    fn word_question(&self, exchange: &OpenExchange) -> Option<QuestionWording> {
        let question = question::summarise(exchange.question.as_ref()?.as_untrusted());
        let preview = exchange.preview.as_untrusted();
        let is_denied = exchange.denied || preview == DECLINED_NOTICE;
        let (kind, text) = match (exchange.direction, exchange.state) {
            (Direction::In, _) if exchange.session.as_str() == MAILBOX => {
                (AttentionKind::Question, question)
            }
            (Direction::Out, ExchangeState::Answered | ExchangeState::Undelivered) if is_denied => {
                (AttentionKind::Denied, question)
            }
            (Direction::Out, ExchangeState::Answered) if exchange.handoff => {
                (AttentionKind::Answer, format!("{preview} ({question})"))
            }
            (Direction::Out, ExchangeState::Answered) => {
                (AttentionKind::Answer, format!("{question} → {preview}"))
            }
            (Direction::Out, ExchangeState::Undelivered) => (AttentionKind::Unsent, question),
            _ => return None,
        };
        let who = self.answering_colleague(exchange);
        let who = who.unwrap_or_else(|| spelling::format_author(self, &exchange.peer));
        Some(QuestionWording { kind, who: one_line(&who, 300), text: one_line(&text, 300) })
    }

    /// Names the colleague who has answered, if that was in place of their agent.
    fn answering_colleague(&self, exchange: &OpenExchange) -> Option<String> {
        let peer = &exchange.peer;
        (exchange.answered_by_person
            && !self.is_me(&peer.person)
            && !spelling::is_person(self, peer))
        .then(|| self.names.typeable_name(&peer.person))
    }

    /// Counts the person's unread messages that are listed as a result or a question.
    pub fn count_unread_in_needs(&self) -> u64 {
        let exchanges = self.attention.exchanges.iter();
        let answers = exchanges
            .filter(|exchange| exchange.state == ExchangeState::Answered)
            .filter_map(|exchange| exchange.answer);
        let questions =
            self.attention.questions.iter().filter(|item| {
                matches!(item.stage, InboxStage::Delivered | InboxStage::HandedToAgent)
            });
        let unread: BTreeSet<_> =
            answers.chain(questions.map(|item| item.id)).map(|id| id.to_string()).collect();

        self.exchange_needs().iter().filter(|need| unread.contains(&need.summary.id)).count() as u64
    }

    /// Lists what the person and their agents are waiting for.
    pub fn awaited_exchanges(&self) -> Vec<AwaitedExchange> {
        let describe = |exchange: &OpenExchange| {
            let peer = &exchange.peer;
            let is_senders_move = exchange.state.whose_move() == ExchangeParty::Sender;
            let who = match exchange.direction {
                // Its held answer is among the needs.
                _ if exchange.draft.is_some() => return None,
                _ if exchange.next_step().is_some() && !self.is_own_unseen_mail(exchange) => {
                    return None;
                }
                _ if exchange.next_step().is_some() => self.own_session_name(&exchange.session),
                Direction::In if self.is_me(&peer.person) == is_senders_move => return None,
                Direction::In if !is_senders_move => self.own_session_name(&exchange.session),
                _ => spelling::format_peer(self, peer),
            };
            let text = exchange.preview.one_line(TEXT_CHARS);
            let reason = describe_move(exchange.state, &self.names.typeable_name(&peer.person))?;
            let line = match &exchange.question {
                Some(question)
                    if exchange.direction == Direction::Out && spelling::is_person(self, peer) =>
                {
                    let person = spelling::format_author(self, peer);
                    let note = match exchange.state {
                        ExchangeState::Unsent => " (sending)",
                        ExchangeState::InTransit => " (waiting for their device)",
                        _ => "",
                    };
                    format!("{person}{note}: {}", question::summarise(question.as_untrusted()))
                }
                _ => format!("{who} ({reason}): {text}"),
            };
            let id = exchange.task_id.unwrap_or(exchange.id);
            Some(AwaitedExchange { id, state: exchange.state, who, text, reason, line })
        };
        self.attention.exchanges.iter().filter_map(describe).collect()
    }

    /// Whether the person's own message waits for their agent's next turn. Writing again would only add another.
    fn is_own_unseen_mail(&self, exchange: &OpenExchange) -> bool {
        let is_unseen = match exchange.state {
            ExchangeState::NotWoken | ExchangeState::AgentClosed => true,
            ExchangeState::AskerStopped => exchange.task_id.is_none(),
            _ => false,
        };
        // A guest writes under the person's name, but the daemon lists its mail as somebody else's.
        let is_from_guest = self.attention.unseen.iter().any(|item| item.id == exchange.id);
        is_unseen && self.is_me(&exchange.peer.person) && !is_from_guest
    }

    /// Returns `None` if it is somebody else's move, or if a request, a prompt or a stopped agent stands for it.
    fn exchange_need(&self, exchange: &OpenExchange) -> Option<ExchangeNeed<'_>> {
        let &OpenExchange { id, ref session, task_id, state, .. } = exchange;
        let step = exchange.next_step()?;
        if self.request(id).is_some() || self.is_own_unseen_mail(exchange) {
            return None;
        }

        let peer = spelling::format_peer(self, &exchange.peer);
        let author = self.answering_colleague(exchange).unwrap_or_else(|| peer.clone());
        let thread = ConversationRef::Mail {
            session: session.clone(),
            person: exchange.peer.person.clone(),
            agent: exchange.peer.agent.clone()?,
        };
        let own_conversation =
            ExchangePlace::Conversation(thread.clone(), exchange.peer.address.clone());
        let mailbox_flag =
            if session.as_str() == MAILBOX { String::new() } else { format!(" --as {session}") };
        let has_prompt = self.approvals.approvals.iter().any(|prompt| prompt.agent == *session);
        let has_last_words = self.session(session).is_some_and(|agent| agent.last_words.is_some());
        let is_closed_agent =
            self.session(session).is_some_and(|agent| agent.state == AgentState::Kept);
        let is_asking =
            |task| self.task(task).is_some_and(|task| ASKING.contains(&task.status.state));
        let prompt_command =
            format!("send me/{session} \"Handle {}.\"", exchange.answer.or(task_id).unwrap_or(id));

        let (kind, id, who, command, place) = match (step, task_id) {
            (ExchangeStep::Allow | ExchangeStep::Reconnect, _) => return None,
            (ExchangeStep::Permit, _) if has_prompt => return None,
            _ if state == ExchangeState::AgentStopped && has_last_words => return None,
            (ExchangeStep::Reply, None) => {
                let place = if exchange.answerable || exchange.handoff {
                    ExchangePlace::Question(id)
                } else {
                    own_conversation
                };
                (AttentionKind::Question, id, peer, format!("reply {id} TEXT{mailbox_flag}"), place)
            }
            (ExchangeStep::Reply, Some(task)) => (
                AttentionKind::Input,
                task,
                format!("{peer} asks you"),
                format!("task reply {task} TEXT{mailbox_flag}"),
                ExchangePlace::Task(task),
            ),
            (ExchangeStep::Prompt, Some(task))
                if state == ExchangeState::AskerStopped && is_asking(task) =>
            {
                (
                    AttentionKind::Input,
                    task,
                    format!("{peer} asks {session}"),
                    prompt_command,
                    ExchangePlace::Task(task),
                )
            }
            (ExchangeStep::Read, None) if is_closed_agent => (
                AttentionKind::Result,
                exchange.answer.unwrap_or(id),
                format!("{author} → {session} (closed)"),
                format!("agents read {session} {peer}"),
                ExchangePlace::Agent(thread, session.clone()),
            ),
            (ExchangeStep::Read, _) => {
                let who = if exchange.denied {
                    format!("denied by {}", self.names.typeable_name(&exchange.peer.person))
                } else if state == ExchangeState::Undelivered {
                    format!("not delivered to {peer}")
                } else {
                    author
                };
                let (verb, id, place) = match (task_id, exchange.answer) {
                    (Some(task), _) => ("task show", task, ExchangePlace::EndedTask(task)),
                    (None, Some(answer)) => ("read", answer, own_conversation),
                    (None, None) => ("read", id, ExchangePlace::Undelivered(id)),
                };
                (AttentionKind::Result, id, who, format!("{verb} {id}{mailbox_flag}"), place)
            }
            _ => {
                let note = match state {
                    ExchangeState::AgentClosed => " (start it first)",
                    ExchangeState::AgentStopped | ExchangeState::NeedsPermission => " (stopped)",
                    _ => "",
                };
                (
                    AttentionKind::Unseen,
                    id,
                    format!("{author} → {session}{note}"),
                    prompt_command,
                    ExchangePlace::Agent(thread, session.clone()),
                )
            }
        };
        let summary =
            AttentionItemSummary::new(kind, &id, &who, exchange.preview.as_untrusted(), &command);
        // An agent is told the whole id.
        let summary = if exchange.answerable
            && matches!(step, ExchangeStep::Reply | ExchangeStep::StartAgent)
        {
            summary.typed_as(&format!("answer {id}"))
        } else if matches!(step, ExchangeStep::Reply | ExchangeStep::Read) {
            summary
        } else {
            summary.with_whole_id()
        };
        Some(ExchangeNeed {
            summary,
            place,
            is_urgent: matches!(kind, AttentionKind::Question | AttentionKind::Input),
        })
    }
}

/// Says whose move it is, unless the outcome has arrived. `person` is the other side's.
fn describe_move(state: ExchangeState, person: &str) -> Option<String> {
    Some(match state {
        ExchangeState::WithAsker => return None,
        ExchangeState::Unsent => "your device is sending it".to_owned(),
        ExchangeState::InTransit => format!("waiting for {person}'s device"),
        ExchangeState::NeedsApproval => format!("{person} has to answer or allow it"),
        // The other device does not say whether the request or its answer waits for a further approval.
        ExchangeState::NotWoken => format!("the agent has not picked it up, and may need {person}"),
        ExchangeState::AgentStopped | ExchangeState::AskerStopped => {
            format!("the agent has stopped, and waits for {person}")
        }
        ExchangeState::AgentClosed => format!("{person} has to start the agent"),
        ExchangeState::NeedsPermission => format!("{person} has to approve a step, or the answer"),
        ExchangeState::Queued => "the agent is busy, and has yet to open it".to_owned(),
        ExchangeState::Working => "the agent is working".to_owned(),
        _ => format!("{person} has to answer"),
    })
}

fn request_summary(overview: &DeviceOverview, request: &RequestView) -> AttentionItemSummary {
    let id = request.id();
    let (kind, who, text, step) = match request {
        RequestView::Message(held) | RequestView::Task(held) => {
            let from = if held.hold.unconfirmed {
                format!("unconfirmed {}@{}", held.person, held.label)
            } else {
                overview.agent_name(&held.person, &held.agent)
            };
            let to = held
                .hold
                .outgoing_to
                .as_ref()
                .map_or_else(|| overview.own_session_name(&held.to), |to| to.one_line(400));
            let cause = held.hold.cause;
            let note = match cause {
                Some(HoldCause::RemovedDevice) => &format!(" (removed device {})", held.label),
                Some(HoldCause::Restored) => " (restored)",
                Some(HoldCause::Draft) => " (draft)",
                _ if held.hold.is_held_message() => " (not sent yet)",
                _ => "",
            };
            let sender_and_recipient = format!("{from} → {to}{note}");
            let is_task = matches!(request, RequestView::Task(_));
            let step = if cause == Some(HoldCause::RemovedDevice) {
                RequestStep::Deny
            } else if is_task && !overview.is_me(&held.person) {
                RequestStep::Act
            } else {
                RequestStep::Once
            };
            (
                if is_task { AttentionKind::Task } else { AttentionKind::Message },
                sender_and_recipient,
                &held.preview,
                step,
            )
        }
        RequestView::Contact { person, email, text, .. } => {
            let sender_name = email.as_ref().map_or(person.as_str(), |email| email.as_untrusted());
            (AttentionKind::Contact, sender_name.to_owned(), text, RequestStep::Accept)
        }
        RequestView::Suggestion { agent, email, .. } => {
            (AttentionKind::Contact, format!("suggested by {agent}"), email, RequestStep::Show)
        }
    };

    let recipient = match request {
        RequestView::Message(held) | RequestView::Task(held) => overview.request_recipient(held),
        RequestView::Contact { .. } | RequestView::Suggestion { .. } => RequestRecipient::Person,
    };
    let answer = match (overview.is_answerable(id), recipient) {
        (true, _) => format!("answer {id}"),
        (false, RequestRecipient::Offer) if matches!(step, RequestStep::Act) => {
            format!("allow {id} --act")
        }
        (false, _) => format!("allow {id}"),
    };
    let (verb, typed) = match step {
        RequestStep::Once => ("once", answer),
        RequestStep::Act => ("once --act", answer),
        RequestStep::Accept => ("accept", format!("allow {id}")),
        RequestStep::Deny => ("decline", format!("deny {id}")),
        RequestStep::Show => ("show", format!("request show {id}")),
    };
    AttentionItemSummary::new(kind, &id, &who, text.as_untrusted(), &format!("request {verb} {id}"))
        .typed_as(&typed)
}

/// The answer that a summary proposes.
enum RequestStep {
    Once,
    Act,
    Accept,
    Deny,
    Show,
}
