//! Waiting for the answer to something that was sent.
//! Spec: §11

use messaging_core::asked::{Outcome, Seen};
use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::random::Random;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::call::{ContactsList, InboxList, ItemRead, OutboxStatus};
use messaging_ipc::methods::inbox::{ItemRead as Item, ListItems, OneSent, ReadItem};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Printable};
use messaging_ipc::shapes::{Expect, InboxItem, SendResult, TaskRole};

use crate::arguments::state_word;
use crate::error::ToolError;
use crate::link::{AgentLink, ToolSession};
use crate::parts::PartReadPosition;
use crate::results::Notes;
use crate::results::mail::{SentMessage, WaitOutput};
use crate::{AgentTools, notes};

/// The maximum polling interval, in ms. It limits the delay if an event arrives between a poll and
/// the wait.
const POLL_INTERVAL_MS: u64 = 2_000;
/// The number of inbox items to search for the answer.
const ITEMS_SEARCHED: u64 = 200;

/// A question's status at one poll.
struct AwaitedAnswerStatus {
    stage: Stage,
    code: Option<Code>,
    state: Option<TaskState>,
    outcome: Outcome,
    is_approved: bool,
    /// The note to return instead of waiting, if further waiting is pointless.
    stop_reason: Option<&'static str>,
    /// Why the recipient is not answering, if `stop_reason` does not say so.
    obstacle: Option<&'static str>,
    /// A share to ask instead.
    share: Option<SessionAddress>,
    /// A question from the recipient.
    crossing_question: Option<Ulid>,
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Waits until a question has an outcome or the link's clock reaches `until`, and adds the
    /// outcome to `output`. An error leaves `output` unchanged.
    pub(crate) async fn wait_for_outcome(
        &self,
        session: &ToolSession,
        sent: &SendResult,
        key: Option<Printable<1, 128>>,
        until: u64,
        wakes_on_reply: bool,
        output: &mut SentMessage,
    ) -> Result<(), ToolError> {
        let started = self.link().now();
        let status = loop {
            let polled_status = self.poll_status(session, sent, started).await?;
            let now = self.link().now();
            if polled_status.outcome != Outcome::Pending
                || now >= until
                || polled_status.stop_reason.is_some()
            {
                break polled_status;
            }
            self.link().quiet(until.min(now.saturating_add(POLL_INTERVAL_MS))).await;
        };

        let mut wait = WaitOutput {
            outcome: status.outcome,
            state: status.state.map(state_word),
            question: status.crossing_question,
            answer: None,
            key: if status.outcome == Outcome::Pending { key } else { None },
        };

        let note = match status.outcome {
            Outcome::Reply => {
                let answer = match sent.task_id {
                    None => self.find_reply(session, sent).await?,
                    Some(_) => None,
                };
                match answer {
                    Some(answer) => {
                        let reply_content =
                            self.read_id(session, &answer.id, PartReadPosition::default()).await?;
                        wait.answer = Some(reply_content);
                        notes::ANSWER.to_owned()
                    }
                    None => notes::ANSWERED.to_owned(),
                }
            }
            Outcome::Pending => {
                // An agent that the answer will wake need not be told how to keep waiting.
                let unanswered =
                    if wakes_on_reply { notes::NO_ANSWER_YET } else { notes::KEEP_WAITING };
                status.stop_reason.unwrap_or(unanswered).to_owned()
            }
            Outcome::Ended if sent.stage == Stage::Rejected => notes::send_note(sent),
            Outcome::Ended if status.stage == Stage::Rejected => {
                notes::stage_note(status.stage, status.code)
            }
            Outcome::Ended if status.state.is_some_and(TaskState::is_terminal) => {
                notes::ENDED_WITHOUT_RESULT.to_owned()
            }
            Outcome::Ended => notes::GONE.to_owned(),
            Outcome::Held | Outcome::Expired => notes::stage_note(status.stage, status.code),
        };

        output.stage = status.stage;
        output.code = status.code.or(output.code);
        output.wait = Some(wait);

        // The send's notes predicted the delivery, so they are out of date now.
        output.notes = Notes::default();
        output.notes.extend(status.is_approved.then_some(notes::APPROVED));
        output.notes.push(note);
        output.notes.extend(status.obstacle);
        output.notes.extend(status.share.as_ref().map(notes::suggest_share));
        Ok(())
    }

    async fn poll_status(
        &self,
        session: &ToolSession,
        sent: &SendResult,
        started: u64,
    ) -> Result<AwaitedAnswerStatus, ToolError> {
        let params = ReadItem { key: session.key.clone(), id: sent.envelope_id };
        let (stage, code, sent_at) = match self.call_daemon::<ItemRead>(&params).await? {
            Item::Sent { stage, code, history, .. } => {
                (stage, code, history.first().map(|step| step.at))
            }
            // Should not happen: the id of a sent item never matches a received one.
            Item::Received { .. } => (sent.stage, sent.code, None),
        };
        let state = match &sent.task_id {
            Some(id) => self.find_task(session, id, TaskRole::Requester).await?,
            None => None,
        };
        let state = state.map(|task| task.status.state);
        let is_approved = stage == Stage::Held
            && self
                .call_daemon::<OutboxStatus>(&OneSent { id: sent.envelope_id })
                .await
                .is_ok_and(|state| state.approved);
        let seen = Seen {
            stage: if is_approved { Stage::Delivered } else { stage },
            task: state,
            present: true,
        };
        let outcome = Outcome::of(seen);
        let mut status = AwaitedAnswerStatus {
            stage,
            code,
            state,
            outcome,
            is_approved,
            stop_reason: None,
            obstacle: None,
            share: None,
            crossing_question: None,
        };
        if !matches!(outcome, Outcome::Pending | Outcome::Held) {
            return Ok(status);
        }

        let contacts = self.call_daemon::<ContactsList>(&Nothing {}).await?;
        let entry = contacts.entry(&sent.to);
        let waited_ms = self.link().now().saturating_sub(started);
        let present = entry.is_some() || sent.recipient_may_be_new(stage, waited_ms);
        status.outcome = Outcome::of(Seen { present, ..seen });

        // Prefer the contact list's current estimate of when the recipient will see the
        // message, because a repeated send returns the estimate from the first send.
        let current_expect = entry.and_then(|entry| entry.expect);
        let expect = current_expect.or(sent.expect);
        let is_offline = expect == Some(Expect::Offline) && self.is_device_offline().await;
        status.stop_reason = notes::recipient_unavailable(seen.stage, expect, is_offline);
        if status.stop_reason.is_none() {
            status.obstacle = notes::recipient_state(seen.stage, current_expect, is_offline);
        }
        if state.is_none()
            && (outcome == Outcome::Held
                || status.stop_reason.or(status.obstacle).is_some_and(|note| note != notes::BUSY))
        {
            status.share = contacts.alternative_share(&sent.to).cloned();
        }

        if status.outcome == Outcome::Pending && status.stop_reason.is_none() {
            let items = self.latest_items(session, true).await.unwrap_or_default();
            let question = items.iter().find(|item| item.is_crossing_question(sent, sent_at));
            status.crossing_question = question.map(|item| item.id);
            status.stop_reason = question.and(Some(notes::ASKED_BACK));
        }
        Ok(status)
    }

    /// Finds the inbox item that replies to the sent message.
    async fn find_reply(
        &self,
        session: &ToolSession,
        sent: &SendResult,
    ) -> Result<Option<InboxItem>, ToolError> {
        let items = self.latest_items(session, false).await?;
        Ok(items.into_iter().find(|item| item.reply_to == Some(sent.envelope_id)))
    }

    async fn latest_items(
        &self,
        session: &ToolSession,
        unread_only: bool,
    ) -> Result<Vec<InboxItem>, ToolError> {
        let params = ListItems {
            key: session.key.clone(),
            unread_only,
            limit: Count::clamped(ITEMS_SEARCHED),
            id_suffix: None,
            before: None,
            by_writing: false,
        };
        Ok(self.call_daemon::<InboxList>(&params).await?.items)
    }
}
