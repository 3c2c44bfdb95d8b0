//! Tells an agent what became of a message that it sent, and what to expect next.
//! Spec: §11 "send"

use messaging_core::asked::Outcome;
use messaging_core::consent::ConsentClass;
use messaging_core::ids::Ulid;
use messaging_core::random::Random;
use messaging_core::stage::Stage;
use messaging_ipc::call::{ContactsList, InboxGet, OutboxStatus};
use messaging_ipc::methods::inbox::{GetItem, OneSent, OutboxState};
use messaging_ipc::methods::msg::Send as SendParams;
use messaging_ipc::methods::people::Contacts;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Delay, Expect, SendResult, TaskOrMessage, Waiting};

use crate::address::ResolvedToolAddress;
use crate::link::{AgentLink, ToolSession};
use crate::results::Notes;
use crate::results::mail::{ExpectedDelivery, SentMessage, WaitOutput};
use crate::{AgentTools, notes};

/// How long a send waits for the relay's answer, ms.
const RELAY_ANSWER_MS: u64 = 1_000;
const POLL_MS: u64 = 10;

/// A message that the daemon has taken.
pub(super) struct AcceptedSend<'a> {
    pub(super) session: &'a ToolSession,
    pub(super) recipient: ResolvedToolAddress,
    pub(super) params: SendParams,
    pub(super) result: SendResult,
    /// Until when the agent waits for an answer, if it does.
    pub(super) until: Option<u64>,
}

impl AcceptedSend<'_> {
    fn is_mail(&self) -> bool {
        self.recipient.agent().is_some()
    }

    fn is_task(&self) -> bool {
        self.params.kind == Some(TaskOrMessage::Task)
    }

    /// Whether it is a reply or a task's follow-up.
    fn is_continuation(&self) -> bool {
        self.params.reply_to.is_some() || self.params.task_id.is_some()
    }

    fn expects_reply(&self) -> bool {
        self.is_mail()
            && (self.is_task() || self.params.task_id.is_some() || self.params.metadata.is_some())
    }

    /// Whether it is new mail for a colleague's agent, and the sender does not wait to see what happens to it.
    fn may_need_approval(&self) -> bool {
        let own_person = self.session.person();
        self.recipient.agent().is_some_and(|agent| own_person.as_ref() != Some(&agent.person))
            && matches!(self.result.stage, Stage::Accepted | Stage::Relayed)
            && !self.is_continuation()
            && self.until.is_none()
    }
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Says where the message is, and when it will be seen.
    pub(super) async fn describe_send(&self, send: &AcceptedSend<'_>) -> SentMessage {
        let AcceptedSend { session, recipient, params, result, until } = send;
        if result.waiting.is_some() {
            return self.render_sent(result, recipient, send.is_task(), false, false);
        }
        let contacts = if send.may_need_approval() {
            // Ignore errors: the message has been sent either way.
            self.call_daemon::<ContactsList>(&Nothing {}).await.ok()
        } else {
            None
        };
        let seems_offline =
            result.expect == Some(Expect::Offline) && result.stage == Stage::Accepted;
        let is_offline = seems_offline && until.is_none() && self.is_device_offline().await;
        let is_suggested = params.request.is_some();
        let mut output =
            self.render_sent(result, recipient, send.is_task(), is_suggested, is_offline);

        if send.is_mail()
            && send.is_continuation()
            && !send.is_task()
            && let Some(note) = notes::reply_note(result)
        {
            let is_unasked = params.metadata.is_none()
                && self.link().can_be_woken()
                && self.is_others_answer(session, params.reply_to).await;
            // A reply may arrive sooner than the general note says.
            output.notes = Notes::one(if is_unasked { notes::NOT_A_FOLLOW_UP } else { note });
        }
        if let Some(contacts) = &contacts {
            add_recipient_advice(&mut output.notes, contacts, result);
        }
        output
    }

    /// Adds why the message is delayed, and the answer if the agent waits for one.
    pub(super) async fn add_outcome(&self, send: &AcceptedSend<'_>, output: &mut SentMessage) {
        let AcceptedSend { session, params, result, until, .. } = send;
        let key = params.idempotency_key.clone();
        let wakes_on_reply = send.expects_reply() && self.link().can_be_woken();
        if result.waiting == Some(Waiting::FOR_PERSON) {
            output.wait = until.map(|_| WaitOutput::pending(key));
            output.notes.extend(wakes_on_reply.then_some(notes::WAKES));
            return;
        }
        if let Some(state) = self.fetch_delay(session, result).await {
            let needs_person =
                state.held_for.is_some() || state.delay.is_some_and(Delay::stops_all);
            describe_delay(state, output);
            if until.is_some() && needs_person {
                output.wait = Some(WaitOutput::pending(key));
                return;
            }
        }

        if let Some(until) = *until
            && let Err(error) = self
                .wait_for_outcome(session, result, key.clone(), until, wakes_on_reply, output)
                .await
        {
            // The send succeeded, so a failed wait must not look like a failed send.
            output.wait = Some(WaitOutput::pending(key));
            output.notes = Notes::one(notes::wait_failed(error.code));
            return;
        }

        if self.link().can_be_woken() && may_still_be_answered(output) {
            if send.expects_reply() {
                output.notes.push(notes::WAKES);
            } else if send.is_mail() && params.reply_to.is_none() {
                output.notes.push(notes::NOT_A_QUESTION);
            }
        }
    }

    /// Whether an item is another person's answer that asks nothing back. A plain reply to it may wake nobody.
    async fn is_others_answer(&self, session: &ToolSession, id: Option<Ulid>) -> bool {
        let Some(id) = id else { return false };
        let params = GetItem { key: session.key.clone(), id, message: false };
        self.call_daemon::<InboxGet>(&params).await.map(|entry| entry.item).is_ok_and(|item| {
            item.reply_to.is_some()
                && item.require_reply.is_none()
                && item.task_id.is_none()
                && item.consent != Some(ConsentClass::Own)
        })
    }

    /// Returns why the relay or the judge is delaying the message just sent, if it is. In a team, it waits for the
    /// relay's answer only if a refusal is likely. Spec: §15.10
    async fn fetch_delay(&self, session: &ToolSession, sent: &SendResult) -> Option<OutboxState> {
        if !matches!(sent.stage, Stage::Accepted | Stage::Held) {
            return None;
        }
        let is_paced = session.person()?.is_hosted();
        let deadline = self.link.now().saturating_add(RELAY_ANSWER_MS);
        loop {
            let state =
                self.call_daemon::<OutboxStatus>(&OneSent { id: sent.envelope_id }).await.ok()?;
            let now = self.link.now();
            let is_pending = state.pending && (is_paced || state.delay.is_some());
            if state.waiting.is_some() || !is_pending || now >= deadline {
                return (state.waiting.is_some() || state.held_for.is_some()).then_some(state);
            }
            self.link.quiet(now.saturating_add(POLL_MS)).await;
        }
    }

    pub(crate) fn render_sent(
        &self,
        result: &SendResult,
        place: &ResolvedToolAddress,
        ask: bool,
        suggested: bool,
        is_offline: bool,
    ) -> SentMessage {
        let is_chat = !matches!(place, ResolvedToolAddress::Agent(_));
        let mut notes = Notes::one(match (is_chat, suggested) {
            _ if result.waiting.is_some() => notes::HELD_FOR_PERSON.to_owned(),
            (true, _) if result.code.is_some() => notes::send_note(result),
            (true, true) => notes::SUGGESTED.to_owned(),
            (true, false) => notes::POSTED.to_owned(),
            (false, _) if is_offline => notes::DEVICE_OFFLINE.to_owned(),
            (false, _) => notes::send_note(result),
        });
        if ask
            && !matches!(result.stage, Stage::Rejected | Stage::Expired)
            && !self.link().can_be_woken()
        {
            notes.push(notes::CHECK_TASK_STATE);
        }
        let from = result.to.as_str();
        let expect = match result.stage {
            _ if result.waiting.is_some() => None,
            Stage::Held => Some(ExpectedDelivery::OnConsent),
            _ => result.expect.map(ExpectedDelivery::Estimated),
        };

        SentMessage {
            to: result.to.clone(),
            id: result.envelope_id,
            stage: result.stage,
            message_id: self.a2a_id_text(&result.message_id, from),
            context_id: self.render_a2a_id(&result.context_id, from),
            task_id: result.task_id,
            code: result.code,
            expect,
            upload: None,
            waiting: result.waiting,
            wait: None,
            notes,
        }
    }
}

/// Replaces the notes on a message's arrival, which would mislead while it has not left this device.
fn describe_delay(state: OutboxState, output: &mut SentMessage) {
    output.notes = Notes::default();
    output.notes.extend(notes::delay_note(&state));
    output.waiting = state.waiting;
    if state.held_for.is_some() {
        output.expect = Some(ExpectedDelivery::OnConsent);
    }
}

/// Adds to a send's note that it may need approval, and names a share that could answer sooner.
fn add_recipient_advice(send_notes: &mut Notes, contacts: &Contacts, sent: &SendResult) {
    let needs_approval = contacts.may_ask_first(&sent.to);
    if needs_approval {
        if sent.expect == Some(Expect::NextPrompt) {
            *send_notes = Notes::one(notes::APPROVAL_WAKES);
        }
        send_notes.push_front(notes::MAY_NEED_APPROVAL);
    }

    let is_delayed = needs_approval
        || matches!(sent.expect, Some(Expect::Offline | Expect::Kept | Expect::NextPrompt));
    if is_delayed && sent.task_id.is_none() {
        send_notes.extend(contacts.alternative_share(&sent.to).map(notes::suggest_share));
    }
}

fn may_still_be_answered(sent: &SentMessage) -> bool {
    let outcome = sent.wait.as_ref().map(|wait| wait.outcome);
    !matches!(sent.stage, Stage::Rejected | Stage::Expired)
        && matches!(outcome, None | Some(Outcome::Pending | Outcome::Held))
}
