//! The exchanges that this device has opened. Receipts, presence and automatic notices show how far each has come.
//! Spec: §11 "Activity and approvals"

use messaging_core::code::Code;
use messaging_core::presence::{Activity, Tier};
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::methods::exchange::{ExchangeState, OpenExchange};
use messaging_ipc::shapes::{Direction, REPLY_EXTENSION, TaskRole};
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use super::state::{AgentCondition, ExchangeProgress};
use super::{LISTED, local_condition, status_text, within_limit};
use crate::access::Permit;
use crate::agents::addresses;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::inbox::{self, InboxRow};
use crate::store::reminders::AnswerDelayReason;
use crate::store::sent::{self, SentRow};
use crate::store::sessions::{self, SessionRow};
use crate::store::stalled::STUCK_MS;
use crate::store::tasks::{self, TaskRow};
use crate::store::{awaited, exchanges, held, mail_copies, news, sent_text, workers};
use crate::turn::ctx::TurnContext;

/// A sent request, with what has come back for it.
struct SentRequest {
    message: SentRow,
    session: SessionRow,
    task: Option<TaskRow>,
    reply: Option<InboxRow>,
}

/// Lists the open exchanges that this device has started, oldest first.
pub(super) fn list(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<OpenExchange>, StoreError> {
    let mut exchanges = Vec::new();
    for id in exchanges::sent_requests(cx.tx, cx.wall())? {
        let Some(message) = mail_copies::message(cx.tx, &id)? else { continue };
        let Some(request) = SentRequest::load(cx.tx, message)? else { continue };
        let Some(state) = request.state(engine, cx)? else { continue };
        exchanges.push(request.into_exchange(cx.tx, state)?);
    }

    // `received` already lists an exchange between two sessions of this device. List it here only if the person has to
    // act on the asking side.
    exchanges.retain(|exchange| {
        exchange.next_step().is_some() || !engine.is_this_device(&exchange.peer.device)
    });
    exchanges.retain(within_limit(LISTED));
    Ok(exchanges)
}

/// Returns why the answer to a question will be late, if the latest reply is a notice that says so.
pub(crate) fn announced_delay(
    view: &StoreReader<'_>,
    question: &SentRow,
) -> Result<Option<AnswerDelayReason>, StoreError> {
    if !awaited::expects_reply(view, &question.id)? {
        return Ok(None);
    }
    Ok(latest_reply(view, question)?.as_ref().and_then(super::stated_delay))
}

/// Whether the latest reply to a message is the notice of a denial.
pub(crate) fn was_denied(view: &StoreReader<'_>, message: &SentRow) -> Result<bool, StoreError> {
    Ok(latest_reply(view, message)?
        .is_some_and(|reply| reply["metadata"][REPLY_EXTENSION]["denied"] == true))
}

fn latest_reply(view: &StoreReader<'_>, message: &SentRow) -> Result<Option<Value>, StoreError> {
    let Some(reply) = exchanges::latest_reply(view, message)? else { return Ok(None) };
    inbox::message(view, &Permit::for_person(&reply))
}

impl SentRequest {
    fn load(view: &StoreReader<'_>, message: SentRow) -> Result<Option<Self>, StoreError> {
        let task = message
            .task_id
            .map(|id| tasks::get(view, &id, TaskRole::Requester))
            .transpose()?
            .flatten();
        let reply = if task.is_none() { exchanges::latest_reply(view, &message)? } else { None };

        // A window that takes over an address gets its tasks and replies, but not the sent messages.
        let session = task
            .as_ref()
            .map(|task| task.session)
            .or(reply.as_ref().map(|reply| reply.session))
            .or(message.session);
        let session = session.map(|id| sessions::get(view, id)).transpose()?.flatten();
        Ok(session.filter(|session| session.closed_at.is_none()).map(|session| Self {
            message,
            session,
            task,
            reply,
        }))
    }

    /// Returns `None` once the exchange has ended.
    fn state(
        &self,
        engine: &DaemonEngine,
        cx: &TurnContext<'_, '_>,
    ) -> Result<Option<ExchangeState>, StoreError> {
        let message = &self.message;
        if message.stage == Stage::Accepted
            && held::by_id(cx.tx, &message.id)?.is_some_and(|row| row.judged_in.is_none())
        {
            return Ok(Some(ExchangeState::HeldByJudge));
        }

        let asker = local_condition(engine, &self.session);
        let returned = |outcome, is_unread: bool| {
            is_unread.then_some(ExchangeProgress::Returned(asker, outcome))
        };
        let progress = match (&self.task, &self.reply) {
            // The agent that asked is closed, so show the denial to the person. It would otherwise stay hidden until
            // they open that window again.
            (None, _)
                if message.code == Some(Code::Declined) && asker == AgentCondition::Closed =>
            {
                let outcome =
                    ExchangeProgress::Returned(AgentCondition::Person, ExchangeState::Undelivered);
                exchanges::is_outcome_unread(cx.tx, &message.id)?.then_some(outcome)
            }
            _ if message.stage.is_final() => {
                returned(ExchangeState::Undelivered, self.is_outcome_unread(cx.tx)?)
            }
            (Some(task), _) if task.state.is_terminal() => {
                // A worker's result waits in the list of workers.
                let is_unread =
                    self.is_outcome_unread(cx.tx)? && workers::by_task(cx.tx, &task.id)?.is_none();
                returned(ExchangeState::Answered, is_unread)
            }
            (Some(task), _) => {
                let asks = matches!(task.state, TaskState::InputRequired | TaskState::AuthRequired);
                let delay = super::stated_delay(&task.status["message"]);
                let latest = sent::follow_ups(cx.tx, &task.id, &task.request_id, 1)?.pop();
                // Input that was denied or has expired never reached the agent, which still waits for some.
                let is_input_lost = latest.as_ref().is_some_and(|row| row.stage.is_final());
                if asks
                    && delay.is_none()
                    && (is_input_lost || awaited::has_open_question(cx.tx, &task.id)?)
                {
                    returned(ExchangeState::NeedsInput, true)
                } else {
                    let latest = latest.filter(|row| !row.stage.is_final());
                    on_its_way(engine, cx.tx, latest.as_ref().unwrap_or(message), delay, cx.wall())?
                }
            }
            (None, Some(reply)) => match announced_delay(cx.tx, message)? {
                // The exchange ends once the reply is seen. A reply that is itself a question starts a new exchange.
                None if reply.require_reply.is_some() || !inbox::is_unseen(cx.tx, &reply.id)? => {
                    None
                }
                None if asker == AgentCondition::Closed
                    && !engine.is_this_device(&reply.from_device)
                    && !exchanges::was_shown_to_person(cx.tx, &reply.id)? =>
                {
                    Some(ExchangeProgress::Returned(
                        AgentCondition::Person,
                        ExchangeState::Answered,
                    ))
                }
                None => returned(ExchangeState::Answered, true),
                delay => on_its_way(engine, cx.tx, message, delay, cx.wall())?,
            },
            // The reply was deleted.
            (None, None) if message.stage == Stage::Replied => None,
            // A note was read on one of the person's devices, and waits for approval on one that is off.
            (None, None)
                if message.stage == Stage::Read && !mail_copies::asks(cx.tx, &message.id)? =>
            {
                None
            }
            (None, None) => on_its_way(engine, cx.tx, message, None, cx.wall())?,
        };
        Ok(progress.map(ExchangeProgress::state))
    }

    fn is_outcome_unread(&self, view: &StoreReader<'_>) -> Result<bool, StoreError> {
        let id = self.message.task_id.unwrap_or(self.message.id);
        // Hooks show an agent the outcome without marking it as read, so for an agent it also has to be in the pending
        // news.
        Ok(exchanges::is_outcome_unread(view, &self.message.id)?
            && (self.session.is_cli()
                || news::pending_entries(view, self.session.id)?
                    .iter()
                    .any(|entry| entry.id == id)))
    }

    fn into_exchange(
        self,
        view: &StoreReader<'_>,
        state: ExchangeState,
    ) -> Result<OpenExchange, StoreError> {
        let Self { message, session, task, reply } = self;
        let answer = match (&task, &reply) {
            (Some(task), _) => Some(task.status["message"].clone()),
            (None, Some(reply)) => inbox::message(view, &Permit::for_person(reply))?,
            (None, None) => None,
        };
        let preview = match (task, &reply) {
            (Some(task), _)
                if matches!(task.state, TaskState::InputRequired | TaskState::AuthRequired) =>
            {
                status_text(&task)
            }
            (Some(task), _) => task.title,
            (None, Some(reply)) => reply.preview.clone(),
            (None, None) => {
                sent_text::get(view, &message.id)?.as_ref().map(views::preview).unwrap_or_default()
            }
        };

        let peer = views::peer(
            &message.to_person,
            message.to_device,
            &message.to_label,
            message.to_agent.as_ref(),
        );
        let mut exchange = OpenExchange::new(
            message.id,
            Direction::Out,
            peer,
            session.name,
            state,
            preview.into(),
        );
        exchange.task_id = message.task_id;
        exchange.denied = message.code == Some(Code::Declined);
        exchange.answered_by_person = answer.as_ref().is_some_and(views::is_persons_answer);
        exchange.answer = reply.map(|reply| reply.id);
        Ok(exchange)
    }
}

/// Returns how far an unanswered message has come, or `None` if its recipient, a person, has since written back without
/// `replyTo`.
fn on_its_way(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    message: &SentRow,
    delay: Option<AnswerDelayReason>,
    now: Ms,
) -> Result<Option<ExchangeProgress>, StoreError> {
    let agent = recipient_condition(engine, view, message)?;
    Ok(Some(match message.stage {
        stage @ (Stage::Accepted | Stage::Relayed) => {
            ExchangeProgress::Travelling { stage, is_late: now.since(message.ts) >= STUCK_MS }
        }
        Stage::Held if !sent::was_approved(view, &message.id)? => ExchangeProgress::Unapproved,
        _ if agent == AgentCondition::Person
            && exchanges::is_answered_implicitly(view, &message.id)? =>
        {
            return Ok(None);
        }
        Stage::Held | Stage::Delivered if delay.is_none() => ExchangeProgress::Unseen(agent),
        _ => ExchangeProgress::Seen(agent, delay),
    }))
}

fn recipient_condition(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    message: &SentRow,
) -> Result<AgentCondition, StoreError> {
    let Some(device) = engine.realm.device(&message.to_device) else {
        return Ok(AgentCondition::Closed);
    };
    let recipient = EnvelopeRecipient::of(device, message.to_agent.clone());

    Ok(match addresses::find_recipient_session(engine, view, &recipient)? {
        None => AgentCondition::Unreported,
        Some(known) if known.is_terminal() => AgentCondition::Person,
        Some(known) if known.session.kept => AgentCondition::Closed,
        Some(known) if !known.online => AgentCondition::Offline,
        Some(known)
            if known.is_offer()
                || known.session.client.as_str() == messaging_ipc::methods::share::CLIENT_KIND
                || known.session.state == Activity::Busy =>
        {
            AgentCondition::Active
        }
        // Presence cannot show that such an agent is idle: it fetches its own mail, or may answer in a turn outside its
        // window.
        Some(known) if known.session.tier == Tier::Pull || known.session.wake => {
            AgentCondition::Unreported
        }
        Some(_) => AgentCondition::Idle,
    })
}
