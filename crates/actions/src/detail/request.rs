//! Describes a request that waits for approval, and the answers that fit it.
//! Spec: §6.9, §11

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::{self, Flag};
use messaging_draft::DraftAgent;
use messaging_ipc::methods::consent::{Answer, RequestText};
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::methods::offer::OFFER_CLIENT;
use messaging_ipc::shapes::{HeldAsk, HoldCause, RequestView};
use messaging_transcripts::CodeQuestion;

use super::held_message::{self, held_message};
use super::{DetailBody, DetailChoice, FactAudience, FactValue, ItemDetail};
use crate::action::{MessageDestination, UserAction};
use crate::exchange::{MessageRole, reply_heading};
use crate::names::DisplayNames;
use crate::overview::{DeviceOverview, MAILBOX};
use crate::question::{describe_place, summarise};
use crate::worker_rows::StateTone;
use crate::{spelling, wording};

const DRAFT: &str = "draft an answer";

/// Who gets a message or task once it is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestRecipient {
    Agent,
    Person,
    Offer,
}

impl ItemDetail {
    /// Describes a request without its choices. `content` is the whole of a message or task.
    pub fn of_request(
        names: &DisplayNames,
        request: &RequestView,
        content: Option<&RequestText>,
    ) -> Self {
        if let Some(held) = held_message(request) {
            return Self::of_held_message(held, content);
        }

        let text = content.map(|content| &content.text);
        let (title, kind, subject) = match request {
            RequestView::Message(held) => {
                ("Message waiting for approval", "message", names.format_address(&held.address))
            }
            RequestView::Task(held) => {
                ("Task waiting for approval", "task", names.format_address(&held.address))
            }
            RequestView::Contact { person, .. } => {
                ("Contact request", "message request", names.typeable_name(person))
            }
            RequestView::Suggestion { agent, .. } => {
                ("Contact suggestion", "suggestion", agent.to_string())
            }
        };
        let mut detail = Self::new(title, &subject);
        detail.add("Id", request.id()).audience = FactAudience::Script;
        detail.add("Kind", kind).audience = FactAudience::Script;

        match request {
            RequestView::Message(held) | RequestView::Task(held) => {
                detail.add("From", subject);
                detail.add("Device", held.device).audience = FactAudience::Script;
                detail.add("For", &held.to);
                if let Some(recipient) = &held.hold.outgoing_to {
                    detail.add("Outgoing to", recipient.one_line(400));
                }
                detail.add_value("Arrived", FactValue::Past(held.held_at));
                detail.add_value("Answer by", FactValue::Future(held.exp));
                detail.add_chain(names, held.chain.as_ref());
                detail.add_text(text.unwrap_or(&held.preview), &held.flags);
                detail.add_earlier_answers(content);
                for (label, reason) in wording::request_reasons(held) {
                    detail.add(label, reason.one_line(usize::MAX));
                }
                if held.hold.unconfirmed {
                    detail.warnings.push(
                        "Its device has your name, but you have not confirmed that it is yours.",
                    );
                }
                if text.is_none() {
                    detail.warnings.push("Only its start could be read, so it cannot be allowed.");
                }
            }
            RequestView::Contact {
                device, label, name, email, org, text, flags, at, exp, ..
            } => {
                let org = org.as_ref().map_or("none", PeerText::as_untrusted);
                detail.add("Person", subject);
                detail.add("Name", name.as_untrusted());
                detail.add("Email", email.as_ref().map_or("none", PeerText::as_untrusted));
                detail.add("Organisation", org.strip_prefix("domain:").unwrap_or(org));
                detail.add("Device", format!("{label} ({device})"));
                detail.add_value("Arrived", FactValue::Past(*at));
                detail.add_value("Answer by", FactValue::Future(*exp));
                detail.add_text(text, flags);
            }
            RequestView::Suggestion { email, at, .. } => {
                detail.add("Agent", subject);
                detail.add("Contact", email.as_untrusted());
                detail.add_value("Arrived", FactValue::Past(*at));
                detail.add("To write", "messaging contact request").audience = FactAudience::Person;
            }
        }
        detail
    }

    /// Rewords it as a question from a person, and keeps its warnings.
    fn show_as_question(&mut self, asker: &str, text: &PeerText, content: Option<&RequestText>) {
        "Question".clone_into(&mut self.title);
        asker.clone_into(&mut self.subject);
        self.facts.retain(|fact| !["From", "For"].contains(&fact.label));
        let other_facts = std::mem::take(&mut self.facts);

        let question = CodeQuestion::parse(text.as_untrusted());
        self.add("From", asker);
        if let Some(reference) = &question.reference {
            self.add("About", describe_place(reference));
        }
        self.facts.extend(other_facts);

        self.sections = vec![(String::new(), DetailBody::Text(question.words.into()))];
        if let Some(quote) = question.quote {
            self.sections.push(("They quote this line".to_owned(), DetailBody::Text(quote.into())));
        }
        self.add_earlier_answers(content);
    }

    /// Puts the exchange so far above a follow-up.
    fn add_earlier_answers(&mut self, content: Option<&RequestText>) {
        let earlier = content.map_or(&[][..], |content| &content.earlier);
        if !earlier.is_empty()
            && let Some((heading, _)) = self.sections.first_mut()
        {
            "Now they ask".clone_into(heading);
        }
        let sections = earlier.iter().flat_map(|earlier| {
            [("They asked", &earlier.question), ("The answer was", &earlier.answer)]
                .map(|(heading, text)| (heading.to_owned(), DetailBody::Text(text.clone())))
        });
        self.sections.splice(..0, sections);
    }

    fn add_text(&mut self, text: &PeerText, flags: &[Flag]) {
        if !flags.is_empty() {
            self.add("Flags", prefilter::names(flags)).tone = StateTone::Bad;
        }
        if !text.is_empty() {
            self.sections.push((String::new(), DetailBody::Text(text.clone())));
        }
    }
}

impl DeviceOverview {
    /// Describes a request with its choices.
    pub fn describe_request(&self, request: &RequestView) -> ItemDetail {
        let id = request.id();
        let content = self.request_texts.get(&id);
        let mut detail = ItemDetail::of_request(&self.names, request, content);
        if let Some(held) = held_message(request) {
            return ItemDetail { choices: held_message::choices(held, content), ..detail };
        }
        if let Some(handoff) = self.describe_handoff(id) {
            return ItemDetail { warnings: detail.warnings, ..handoff };
        }

        let answer = |label, answer, command| {
            DetailChoice::new(label, UserAction::Answer(id, answer), command)
        };
        let once = answer("allow once", Answer::Once, format!("request once {id}"));
        let always = answer("always", Answer::Always, format!("allow {id} --always"));
        let deny = answer("deny", Answer::Decline, format!("deny {id}"));
        let block = answer("block", Answer::Block, format!("request block {id}"));
        let act =
            DetailChoice::new("hand over", UserAction::Instruct(id), format!("allow {id} --act"));

        let write = self.answer_choice(id);
        detail.choices = match request {
            RequestView::Contact { .. } => {
                vec![answer("allow", Answer::Accept, format!("allow {id}")), deny, block]
            }
            RequestView::Suggestion { .. } => vec![deny],
            RequestView::Message(held) | RequestView::Task(held) => match self
                .request_recipient(held)
            {
                _ if held.hold.cause == Some(HoldCause::RemovedDevice) => vec![deny],
                _ if content.is_none() => vec![deny, block],
                _ if self.is_me(&held.person) && held.reason.is_some() => vec![once, deny],
                RequestRecipient::Person if write.is_some() && self.question(id).is_some() => {
                    let text = content.map_or(&held.preview, |content| &content.text);
                    detail.show_as_question(&self.names.typeable_name(&held.person), text, content);
                    [write, self.draft_choice(id)]
                        .into_iter()
                        .flatten()
                        .chain([deny, block])
                        .collect()
                }
                RequestRecipient::Person => {
                    "Message for you".clone_into(&mut detail.title);
                    let question = format!(
                        "Put this message from {} in your inbox. No agent gets it.",
                        detail.subject
                    );
                    write.into_iter().chain([once.with_question(question), deny, block]).collect()
                }
                RequestRecipient::Offer => {
                    let act = self.offer_question(held).map(|question| act.with_question(question));
                    act.into_iter().chain([deny, block]).collect()
                }
                RequestRecipient::Agent => {
                    let first = match (self.exchange(id), self.draft_choice(id)) {
                        (Some(open), _) if open.is_reply => {
                            let question = format!("Show this reply to {}.", held.to);
                            DetailChoice {
                                label: "show it to the agent",
                                ..once.with_question(question)
                            }
                        }
                        (Some(open), _) if open.separate_session => {
                            let question = format!(
                                "Have a restricted session beside {} draft the answer. {}",
                                held.to,
                                wording::REPLY_WAITS
                            );
                            DetailChoice { label: DRAFT, ..once.with_question(question) }
                        }
                        (_, Some(draft)) => draft,
                        (_, None) => {
                            let question = format!(
                                "Give this request from {} to {}, which has all its tools for it. {}",
                                detail.subject,
                                held.to,
                                wording::REPLY_WAITS
                            );
                            once.with_question(question)
                        }
                    };
                    let rest = [act.with_question(wording::ACT), deny, always, block];
                    [first]
                        .into_iter()
                        .chain(self.copy_choice(id))
                        .chain(write)
                        .chain(rest)
                        .collect()
                }
            },
        };
        detail
    }

    /// Describes a colleague's question that needed no approval.
    pub fn describe_question(&self, id: Ulid) -> Option<ItemDetail> {
        let exchange = self.exchange(id)?;
        if exchange.handoff {
            return self.describe_handoff(id);
        }
        let content = self.request_texts.get(&id);
        let text = content.map_or(&exchange.preview, |content| &content.text);
        let mut detail = ItemDetail::default();
        detail.show_as_question(&spelling::format_author(self, &exchange.peer), text, content);

        let deny = DetailChoice::new(
            "deny",
            UserAction::Answer(id, Answer::Decline),
            format!("deny {id}"),
        );
        let confirmation = format!("Tell {} that you will not answer.", detail.subject);
        detail.choices.extend(self.answer_choice(id));
        detail.choices.extend(self.draft_choice(id));
        detail.choices.push(deny.with_question(confirmation));
        Some(detail)
    }

    /// Only a terminal can continue a handoff, so its detail names the command.
    fn describe_handoff(&self, id: Ulid) -> Option<ItemDetail> {
        let exchange = self.exchange(id).filter(|open| open.handoff)?;
        let sender = self.handoff_sender(exchange).name();
        let mut detail = ItemDetail::new("Handoff", &sender);
        detail.add("Id", id).audience = FactAudience::Script;
        detail.add("Kind", "handoff").audience = FactAudience::Script;
        detail.add("From", &sender);
        detail.add("To continue", format!("messaging continue {id}"));
        detail.add_text(exchange.question.as_ref()?, &[]);

        let deny = DetailChoice::new(
            "deny",
            UserAction::Answer(id, Answer::Decline),
            format!("deny {id}"),
        );
        detail.choices = vec![
            deny.with_question(format!("Tell {sender} that you will not continue this work.")),
        ];
        Some(detail)
    }

    fn question(&self, id: Ulid) -> Option<&PeerText> {
        self.exchange(id)?.question.as_ref()
    }

    fn exchange(&self, id: Ulid) -> Option<&OpenExchange> {
        self.attention.exchanges.iter().find(|open| open.id == id)
    }

    /// Says who gets a request once it is allowed.
    pub fn request_recipient(&self, held: &HeldAsk) -> RequestRecipient {
        let client = self.session(&held.to).and_then(|session| session.client.as_ref());
        match client.map(|client| client.as_str()) {
            Some(MAILBOX) => RequestRecipient::Person,
            Some(OFFER_CLIENT) => RequestRecipient::Offer,
            _ => RequestRecipient::Agent,
        }
    }

    /// Whether the person can answer a request in place of its agent.
    pub fn is_answerable(&self, id: Ulid) -> bool {
        self.attention.exchanges.iter().any(|exchange| exchange.id == id && exchange.answerable)
    }

    fn answer_choice(&self, id: Ulid) -> Option<DetailChoice> {
        let open = self.exchange(id).filter(|open| open.answerable)?;
        let mut asker = spelling::format_author(self, &open.peer);
        if open.session.as_str() != MAILBOX {
            asker += &format!(", in place of {}", open.session);
        }
        let text = self.request_texts.get(&id).map_or(&open.preview, |content| &content.text);
        let heading = reply_heading(MessageRole::Question, &asker, &summarise(text.as_untrusted()));

        let action = UserAction::Send(MessageDestination::Answer(id), String::new());
        Some(
            DetailChoice::new("write an answer", action, format!("answer {id}"))
                .with_question(heading),
        )
    }

    /// Offers a draft for a question to the person, or to an agent of Claude Code or Codex.
    fn draft_choice(&self, id: Ulid) -> Option<DetailChoice> {
        let asked = &self.exchange(id).filter(|exchange| exchange.answerable)?.session;
        (asked.as_str() == MAILBOX || self.session(asked).and_then(DraftAgent::of).is_some())
            .then(|| DetailChoice::new(DRAFT, UserAction::Draft(id, None), format!("answer {id}")))
    }

    /// Offers a copy for a task with only text to an agent of Claude Code or Codex.
    fn copy_choice(&self, id: Ulid) -> Option<DetailChoice> {
        let task = self.exchange(id).filter(|open| open.answerable && open.task_id.is_some())?;
        DraftAgent::of(self.session(&task.session)?)?;
        Some(DetailChoice::new(
            "do it in a copy",
            UserAction::Copy(id, None),
            format!("allow {id}"),
        ))
    }

    fn offer_question(&self, held: &HeldAsk) -> Option<String> {
        Some(wording::offer_question(
            &self.names.typeable_name(&held.person),
            self.offers.get(&held.to)?,
        ))
    }
}
