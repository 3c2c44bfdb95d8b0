//! Chooses a waiting question, shows it, and sends its answer.
//! Spec: §11 "Answers"

use std::borrow::Borrow as _;

use messaging_actions::calls::describe_queued_answer;
use messaging_actions::exchange::{MessageRole, reply_heading};
use messaging_actions::wording;
use messaging_core::code::Code;
use messaging_core::ids::{Reference, Ulid};
use messaging_core::peer_text::one_line;
use messaging_core::prefilter;
use messaging_ipc::call;
use messaging_ipc::methods::answer::{AnswerText, ReplyToRequest};
use messaging_ipc::methods::consent::{Answer, AnswerRequest, GetRequest, RequestText};
use messaging_ipc::methods::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Direction, RequestView};
use messaging_transcripts::CodeQuestion;

use super::menu::RequestMenu;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::item::{MailboxItemRef, PendingRequestRef};
use crate::mail::sending::reply::reply_by_id;
use crate::terminal::prompt;
use crate::terminal::render::question::{describe_place, render_question, render_section};
use crate::terminal::render::{CliOutput, safe_line};
use crate::terminal::screen::OutputSettings;

pub(crate) struct WaitingQuestion {
    pub(crate) exchange: OpenExchange,
    pub(super) asker: String,
    pub(super) content: RequestText,
    /// What the pre-filter and the judge have said about it.
    warnings: Vec<String>,
    /// Whether it waits for an approval.
    is_request: bool,
}

impl WaitingQuestion {
    /// Finds the question with this id, or this person's. Returns `None` if the person chooses none of several.
    pub(crate) async fn choose(
        context: &CliContext,
        typed: Option<&str>,
    ) -> Result<Option<Self>, CliError> {
        let link = context.connect().await?;
        let mut waiting = link.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges;
        let names = link.fetch_display_names(&waiting).await;
        let asker =
            |exchange: &OpenExchange| safe_line(&names.typeable_name(&exchange.peer.person));
        waiting.retain(|exchange| {
            let is_meant = typed
                .is_none_or(|name| name.trim().eq_ignore_ascii_case(&asker(exchange)))
                && needs_person(exchange);
            exchange.direction == Direction::In
                && (is_meant || typed.is_some_and(|id| has_id(exchange, id)))
        });
        let has_other_request = !waiting.is_empty();
        waiting.retain(is_question);

        let index = match waiting.len() {
            0 if has_other_request => return Err(CliError::new(
                Code::InvalidRequest,
                "the waiting request is neither a colleague's question nor a task with only text",
            )
            .with_remedy("use `messaging allow` or `messaging deny`.")),
            0 => {
                let why = typed.map_or("no question is waiting".to_owned(), |typed| {
                    format!(
                        "no waiting question has the id or the sender \"{}\"",
                        one_line(typed, 40)
                    )
                });
                return Err(
                    CliError::new(Code::NotFound, why).with_remedy("see `messaging status`.")
                );
            }
            1 => Some(0),
            _ => {
                let mut options = Vec::new();
                for exchange in &waiting {
                    let content =
                        link.call::<call::RequestGet>(&GetRequest { id: exchange.id }).await;
                    let text =
                        content.map_or(exchange.preview.clone(), |content| content.text.clone());
                    options.push(summarise(&asker(exchange), text.as_untrusted()));
                }
                context.print_to_stderr(&format!("{} questions wait:\n", options.len()));
                prompt::pick("Which question?", &options).await?
            }
        };
        match index {
            Some(index) => Self::load(&link, waiting.swap_remove(index)).await.map(Some),
            None => Ok(None),
        }
    }

    /// Returns the first waiting question that is not among `seen`, and how many such there are.
    pub(crate) async fn next(
        context: &CliContext,
        seen: &[Ulid],
    ) -> Result<Option<(Self, usize)>, CliError> {
        let link = context.connect().await?;
        let mut waiting = link.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges;
        waiting.retain(|exchange| {
            exchange.direction == Direction::In
                && needs_person(exchange)
                && is_question(exchange)
                && !seen.contains(&exchange.id)
        });

        let count = waiting.len();
        let Some(first) = waiting.into_iter().next() else { return Ok(None) };
        Ok(Some((Self::load(&link, first).await?, count)))
    }

    pub(super) async fn load(
        link: &DaemonLink<'_>,
        exchange: OpenExchange,
    ) -> Result<Self, CliError> {
        // A question that needs no approval is not among the requests.
        let request = PendingRequestRef::from(exchange.id).find_request(link).await.ok();
        Ok(Self {
            content: link.call::<call::RequestGet>(&GetRequest { id: exchange.id }).await?,
            asker: link.fetch_name(&exchange.peer.person).await,
            warnings: request.as_ref().map(list_warnings).unwrap_or_default(),
            is_request: request.is_some(),
            exchange,
        })
    }

    /// Describes it in one line.
    pub(crate) fn summary(&self) -> String {
        summarise(&self.asker, self.content.text.as_untrusted())
    }

    /// Says what an answer to it answers.
    pub(crate) fn reply_heading(&self) -> String {
        let summary = messaging_actions::question::summarise(self.content.text.as_untrusted());
        reply_heading(MessageRole::Question, &self.asker, &summary)
    }

    /// Splits its text.
    pub(super) fn parts(&self) -> CodeQuestion<'_> {
        CodeQuestion::parse(self.content.text.as_untrusted())
    }

    pub(crate) fn has_id(&self, typed: &str) -> bool {
        has_id(&self.exchange, typed)
    }

    pub(super) fn is_for_person(&self) -> bool {
        self.exchange.session.as_str() == crate::mail::mailbox::DEFAULT
    }

    /// Returns the choices that need no search.
    pub(super) fn menu(&self) -> RequestMenu {
        let exchange = &self.exchange;
        let agent = (self.is_request && !self.is_for_person()).then(|| exchange.session.clone());
        RequestMenu {
            is_reply: exchange.is_reply && agent.is_some(),
            has_separate_session: exchange.separate_session && agent.is_some(),
            agent,
            can_write: is_question(exchange),
            can_deny: exchange.answerable || self.is_request,
            ..RequestMenu::default()
        }
    }

    /// Renders the exchange so far. The quote is left out, because this clone's copy of the line is more reliable.
    pub(super) fn render(&self, screen: &OutputSettings) -> String {
        let mut text = String::new();
        for earlier in &self.content.earlier {
            text += &render_question(
                screen,
                &format!("{} asked", self.asker),
                earlier.question.as_untrusted(),
            );
            text += &render_section(screen, "The answer was:", earlier.answer.as_untrusted());
        }

        let CodeQuestion { words, reference, .. } = self.parts();
        let whom = if self.is_for_person() { "you" } else { self.exchange.session.as_str() };
        let action = match reference {
            Some(reference) => format!("asks about {}", describe_place(&reference)),
            None if self.exchange.is_reply && !self.is_for_person() => format!("replies to {whom}"),
            None if self.exchange.task_id.is_some() => format!("has a task for {whom}"),
            None => format!("asks {whom}"),
        };
        text += &render_section(screen, &format!("{} {action}:", self.asker), words);
        self.warnings
            .iter()
            .fold(text, |text, warning| text + &render_section(screen, "Note:", warning))
    }

    pub(crate) async fn send_answer(
        &self,
        context: &CliContext,
        text: String,
    ) -> Result<CliOutput, CliError> {
        let OpenExchange { id, session, answerable, .. } = &self.exchange;
        // The person's own agent takes an ordinary reply as their instruction.
        if !answerable {
            return reply_by_id(
                context,
                &MailboxItemRef(Reference::Whole(*id)),
                text,
                Vec::new(),
                session.clone(),
            )
            .await;
        }

        let text = AnswerText::new(text)
            .or(Err(CliError::usage("an answer has 1 to 32,000 characters", "change the text.")))?;
        let link = context.connect().await?;
        let queued = link
            .call::<call::RequestReply>(&ReplyToRequest::new(*id, text))
            .await
            .map_err(|fault| match fault.code {
                Code::NotFound => CliError::new(
                    fault.code,
                    "the question was withdrawn or answered meanwhile, so nothing was sent",
                )
                .with_remedy("see `messaging status`."),
                _ => fault.with_remedy_for_code(
                    Code::Forbidden,
                    "type the command in your own terminal, without a pipe.",
                ),
            })?;
        Ok(CliOutput::of(
            &queued,
            context.screen.wrap(&describe_queued_answer(link.borrow(), &queued).await) + "\n",
        ))
    }

    /// Approves it for its agent, which may `act` on it or only gets it.
    pub(super) async fn give_to_agent(
        &self,
        context: &CliContext,
        act: bool,
    ) -> Result<CliOutput, CliError> {
        let OpenExchange { id, session, is_reply, .. } = &self.exchange;
        let params = AnswerRequest { act, ..AnswerRequest::new(*id, Answer::Once) };
        let answered = context
            .connect()
            .await?
            .call::<call::RequestAnswer>(&params)
            .await
            .map_err(|fault| {
                fault
                    .with_remedy_for_code(Code::Forbidden, "type the command in your own terminal.")
            })?;
        if let Some(code) = answered.undelivered.get(id) {
            let why =
                format!("the request was not delivered: {}", wording::undelivered_reason(*code));
            return Err(CliError::new(*code, why).with_remedy("see `messaging status`."));
        }

        let text = match (act, is_reply) {
            (true, _) => {
                format!("Handed to {session}. To take that back, run `messaging deny {id}`.")
            }
            (_, true) => format!("Shown to {session}."),
            _ => format!(
                "A session beside {session} drafts the answer, which then waits in `messaging allow`."
            ),
        };
        Ok(CliOutput::of(&answered, context.screen.wrap(&text) + "\n"))
    }

    pub(super) async fn deny(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let params = AnswerRequest::new(self.exchange.id, Answer::Decline);
        let denied = context.connect().await?.call::<call::RequestAnswer>(&params).await?;
        Ok(CliOutput::of(&denied, format!("Denied. {} will be told.\n", self.asker)))
    }
}

fn needs_person(exchange: &OpenExchange) -> bool {
    exchange.next_step().is_some() || exchange.draft.is_some()
}

fn is_question(exchange: &OpenExchange) -> bool {
    exchange.answerable || exchange.state == ExchangeState::WithPerson
}

fn summarise(asker: &str, text: &str) -> String {
    let CodeQuestion { words, reference, .. } = CodeQuestion::parse(text);
    let place = reference.and_then(|reference| reference.lines).map(|lines| format!(", {lines}"));
    safe_line(&one_line(&format!("{asker}{}: {words}", place.unwrap_or_default()), 300))
}

pub(crate) fn has_id(exchange: &OpenExchange, typed: &str) -> bool {
    let end = typed.trim().to_ascii_uppercase();
    end.len() >= 4
        && exchange.task_id.iter().chain([&exchange.id]).any(|id| id.as_str().ends_with(&end))
}

fn list_warnings(request: &RequestView) -> Vec<String> {
    let (RequestView::Message(held) | RequestView::Task(held)) = request else { return Vec::new() };
    let flags =
        (!held.flags.is_empty()).then(|| format!("Flags: {}", prefilter::names(&held.flags)));
    let reasons = wording::request_reasons(held)
        .into_iter()
        .map(|(label, reason)| format!("{label}: {}", reason.as_untrusted()));
    flags.into_iter().chain(reasons).collect()
}
