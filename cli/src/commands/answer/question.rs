//! Chooses a waiting question, shows it, and sends its answer.
//! Spec: §11 "Answers"

use std::borrow::Borrow as _;

use messaging_actions::calls::describe_queued_answer;
use messaging_actions::wording;
use messaging_core::code::Code;
use messaging_core::ids::{Reference, Ulid};
use messaging_core::peer_text::{PeerText, one_line};
use messaging_core::prefilter;
use messaging_ipc::answer::{AnswerText, ReplyToRequest};
use messaging_ipc::current::call;
use messaging_ipc::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::latest::{RequestText, RequestView};
use messaging_ipc::params::Nothing;
use messaging_ipc::params::consent::{Answer, AnswerRequest, GetRequest};
use messaging_ipc::shapes::Direction;
use messaging_transcripts::CodeQuestion;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::item::{MailboxItemRef, PendingRequestRef};
use crate::prompt;
use crate::render::question::{describe_place, render_question, render_section};
use crate::render::{CliOutput, safe_line};
use crate::screen::OutputSettings;
use crate::sending::reply::reply_by_id;

/// The first schema whose daemon has `request.reply`.
const SCHEMA_WITH_ANSWERS: u64 = 12;

pub(super) struct WaitingQuestion {
    pub(super) exchange: OpenExchange,
    pub(super) asker: String,
    pub(super) content: RequestText,
    /// What the pre-filter, the judge and the guard have said about it.
    warnings: Vec<String>,
}

impl WaitingQuestion {
    /// Finds the question with this id, or this person's. Returns `None` if the person chooses none of several.
    pub(super) async fn choose(
        context: &CliContext,
        typed: Option<&str>,
    ) -> Result<Option<Self>, CliError> {
        let link = context.connect().await?;
        if link.call::<call::DaemonHealth>(&Nothing {}).await?.store_schema < SCHEMA_WITH_ANSWERS {
            return Err(CliError::new(
                Code::InvalidState,
                "the running daemon is too old for `answer`",
            )
            .with_remedy("run `messaging daemon restart`. The question keeps waiting."));
        }

        let mut waiting =
            link.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges.unwrap_or_default();
        let names = link.fetch_display_names(&waiting).await;
        let asker =
            |exchange: &OpenExchange| safe_line(&names.typeable_name(&exchange.peer.person));
        waiting.retain(|exchange| {
            let is_meant = typed
                .is_none_or(|name| name.trim().eq_ignore_ascii_case(&asker(exchange)))
                && exchange.next_step().is_some();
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
    pub(super) async fn next(
        context: &CliContext,
        seen: &[Ulid],
    ) -> Result<Option<(Self, usize)>, CliError> {
        let link = context.connect().await?;
        let mut waiting =
            link.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges.unwrap_or_default();
        waiting.retain(|exchange| {
            exchange.direction == Direction::In
                && exchange.next_step().is_some()
                && is_question(exchange)
                && !seen.contains(&exchange.id)
        });

        let count = waiting.len();
        let Some(first) = waiting.into_iter().next() else { return Ok(None) };
        Ok(Some((Self::load(&link, first).await?, count)))
    }

    async fn load(link: &DaemonLink<'_>, exchange: OpenExchange) -> Result<Self, CliError> {
        Ok(Self {
            content: link.call::<call::RequestGet>(&GetRequest { id: exchange.id }).await?,
            asker: link.fetch_name(&exchange.peer.person).await,
            warnings: fetch_warnings(link, exchange.id).await,
            exchange,
        })
    }

    /// Describes it in one line.
    pub(super) fn summary(&self) -> String {
        summarise(&self.asker, self.content.text.as_untrusted())
    }

    /// Splits its text.
    pub(super) fn parts(&self) -> CodeQuestion<'_> {
        CodeQuestion::parse(self.content.text.as_untrusted())
    }

    pub(super) fn has_id(&self, typed: &str) -> bool {
        has_id(&self.exchange, typed)
    }

    /// Lists the questions of its exchange, oldest first.
    pub(super) fn texts(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.content
            .earlier
            .iter()
            .map(|earlier| &earlier.question)
            .chain([&self.content.text])
            .map(PeerText::as_untrusted)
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
        let subject = match reference {
            Some(reference) => format!("about {}", describe_place(&reference)),
            None if self.exchange.session.as_str() == crate::mailbox::DEFAULT => "you".to_owned(),
            None => format!("your agent {}", self.exchange.session),
        };
        text += &render_section(screen, &format!("{} asks {subject}:", self.asker), words);
        self.warnings
            .iter()
            .fold(text, |text, warning| text + &render_section(screen, "Note:", warning))
    }

    pub(super) async fn send_answer(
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

    pub(super) async fn deny(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let params = AnswerRequest { id: self.exchange.id, answer: Answer::Decline, all: false };
        let denied = context.connect().await?.call::<call::RequestAnswer>(&params.into()).await?;
        Ok(CliOutput::of(&denied, format!("Denied. {} will be told.\n", self.asker)))
    }
}

fn is_question(exchange: &OpenExchange) -> bool {
    exchange.answerable || exchange.state == ExchangeState::WithPerson
}

fn summarise(asker: &str, text: &str) -> String {
    let CodeQuestion { words, reference, .. } = CodeQuestion::parse(text);
    let place = reference.and_then(|reference| reference.lines).map(|lines| format!(", {lines}"));
    safe_line(&one_line(&format!("{asker}{}: {words}", place.unwrap_or_default()), 300))
}

fn has_id(exchange: &OpenExchange, typed: &str) -> bool {
    let end = typed.trim().to_ascii_uppercase();
    end.len() >= 4
        && exchange.task_id.iter().chain([&exchange.id]).any(|id| id.as_str().ends_with(&end))
}

async fn fetch_warnings(link: &DaemonLink<'_>, id: Ulid) -> Vec<String> {
    // A question that needs no approval is not among the requests.
    let Ok(RequestView::Message(held) | RequestView::Task(held)) =
        PendingRequestRef::from(id).find_request(link).await
    else {
        return Vec::new();
    };
    let flags =
        (!held.flags.is_empty()).then(|| format!("Flags: {}", prefilter::names(&held.flags)));
    let reasons = wording::request_reasons(&held)
        .into_iter()
        .map(|(label, reason)| format!("{label}: {}", reason.as_untrusted()));
    flags.into_iter().chain(reasons).collect()
}
