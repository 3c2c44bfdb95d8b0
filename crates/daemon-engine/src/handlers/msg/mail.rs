//! Sends mail, a task request or a follow-up to an agent's address.
//! Spec: §8.2 "msg.send", §3, §6.1
//!
//! [`send`] lists the steps. Nothing is written until the recipient is known and every rule has
//! passed, except that a message which must wait for the person is stored as a held call.

use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionAddress};
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::msg::{Send, Sent};
use messaging_ipc::shapes::{
    Expect, HoldCause, REPLY_EXTENSION, SendResult, TaskOrMessage, TypedIn, Waiting,
};
use serde_json::{Map, Value, json};

use super::directory::is_local_in_directory;
use super::draft::MailDraft;
use super::reply_target::{self, RepliedToMessage, replies_to_answer};
use super::{
    MessageTaskRelation, ask_judge, causal_links, has_extension, prepare_own, refresh_if_held,
    request, resolve_recipient, task_relation, to_person,
};
use crate::access::holding::Readers;
use crate::access::outgoing::OutgoingContent;
use crate::agents::addresses::{self, KnownSession};
use crate::agents::tasks::follow_ups::OutgoingFollowUp;
use crate::agents::{offers, windows};
use crate::clients::causal_budget::{self};
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::handlers::held::{self, CallToHold, ReservedIds};
use crate::handlers::idempotency::IdempotentCall;
use crate::handlers::worker::follow_up::continue_for_message;
use crate::handlers::{IpcCallContext, invalid_field_error};
use crate::membership::key_directory;
use crate::people::{approvers, browsers, handoffs};
use crate::realm::EnvelopeRecipient;
use crate::store::held_sends::HeldCall;
use crate::store::inbox::ItemEvent;
use crate::store::sent::SentRow;
use crate::store::sessions::SessionRow;
use crate::store::{awaited, conversations, held_sends, inbox, news, reminders};
use crate::transport::outbound;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// A call of `msg.send` to an agent.
struct MailCall<'a> {
    call: &'a IpcCallContext,
    session: &'a SessionRow,
    address: &'a Address,
    params: Send,
    relation: MessageTaskRelation,
    /// The message that it replies to.
    answered: Option<RepliedToMessage>,
    /// Where the person typed it, if they did.
    typed_in: Option<TypedIn>,
}

/// Where a message goes.
struct MailRecipients {
    to: EnvelopeRecipient,
    /// When `to` will see it.
    expect: Option<Expect>,
    /// The same person's mailboxes on their other devices, which each get a copy.
    other_mailboxes: Vec<EnvelopeRecipient>,
}

/// Returns the result, and whether the message waits for the judge's verdict.
pub(in crate::handlers) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    address: &Address,
    params: Send,
) -> CallResult<(Sent, bool)> {
    let mut mail = MailCall::check(engine, cx, call, address, params)?;
    let idempotency_key = mail.params.idempotency_key.clone();
    let idempotent_call = IdempotentCall::new(
        &mail.session.key_hash,
        idempotency_key.as_ref(),
        "idempotencyKey",
        &idempotency_params(&mail.params),
    )?;
    if let Some(first) = idempotent_call.stored_result(cx)? {
        return Ok((refresh_if_held(cx, first)?, false));
    }

    // Checked after idempotency: the task may have ended since the first call, whose response was
    // lost.
    mail.relation.check_open()?;
    mail.infer_reply(cx)?;
    if let Some(sent) = continue_for_message(engine, cx, call, address, &mail.params)? {
        return Ok((sent, false));
    }

    let recipients = mail.resolve(engine, cx)?;
    mail.check_recipient(engine, cx, &recipients.to)?;
    if let Some(result) = mail.hold_if_needed(engine, cx, &recipients)? {
        idempotent_call.store_result(cx, &result)?;
        return Ok((result, false));
    }

    let draft = mail.draft(engine, cx, &recipients.to, call.released)?;
    let row = mail.write(engine, cx, &draft)?;
    let copies = to_person::send_copies(engine, cx, &draft, &row.id, &recipients.other_mailboxes)?;
    let awaits_judge = mail.record(engine, cx, &draft, &row)?;
    for copy in &copies {
        mail.record(engine, cx, &draft, copy)?;
    }

    let result = mail.result(row, recipients.expect);
    idempotent_call.store_result(cx, &result)?;
    Ok((result, awaits_judge))
}

impl<'a> MailCall<'a> {
    /// Checks the parameters, without looking at the recipient.
    fn check(
        engine: &DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        call: &'a IpcCallContext,
        address: &'a Address,
        params: Send,
    ) -> CallResult<Self> {
        if params.request.is_some() {
            return Err(invalid_field_error(
                "request",
                "applies only to a chat message to your own person",
            ));
        }
        let session = call.session()?;
        let relation = task_relation(cx, session, &params, kind_of(&params))?;
        let is_new_question = params.reply_to.is_none()
            && matches!(relation, MessageTaskRelation::Nothing)
            && address.session.as_str() == mailbox::NAME;
        if handoffs::is_sending(&params) && !is_new_question {
            return Err(invalid_field_error(
                "to",
                "a handoff is a new message to a person's mailbox",
            ));
        }
        let answered = RepliedToMessage::find(cx, session, params.reply_to.as_ref())?;
        // A guest's mail never leaves this device, so it is not scanned for secrets.
        if !session.is_guest {
            call.refuse_secrets(cx)?;
        }

        // The person who releases a script's message has not typed it.
        let is_persons = session.is_cli() && call.released.is_none();
        let typed_in = if is_persons { engine.ipc.person_input_source(call.conn()) } else { None };
        Ok(Self { call, session, address, params, relation, answered, typed_in })
    }

    /// Makes a message without `replyTo` a reply, if the session is answering a request from that address.
    ///
    /// As a new request, the answer could wait for the asker's approval or be refused, and the reply to it would
    /// count as awaited.
    fn infer_reply(&mut self, cx: &TurnContext<'_, '_>) -> CallResult<()> {
        // A person says what they reply to, and a held message answers nothing that came later.
        let may_answer = self.is_new_plain_message() && !handoffs::is_sending(&self.params);
        if may_answer && !self.session.is_cli() && self.call.released.is_none() {
            let Self { session, address, .. } = *self;
            let request = reply_target::request_being_answered(cx, session, address)?;
            self.answered = RepliedToMessage::find(cx, session, request.as_ref())?;
            self.params.reply_to = request;
        }
        Ok(())
    }

    fn is_new_plain_message(&self) -> bool {
        self.params.reply_to.is_none() && matches!(self.relation, MessageTaskRelation::Nothing)
    }

    /// Finds the device. A follow-up goes to its task's executor, and a reply to the device that it
    /// answers. A new message to a colleague's mailbox goes to all their devices, and any other to the one that lists the agent.
    fn resolve(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
    ) -> CallResult<MailRecipients> {
        let Self { address, relation, answered, params, .. } = self;
        let person = match relation {
            MessageTaskRelation::Task(task) => &task.peer_person,
            MessageTaskRelation::Nothing | MessageTaskRelation::NewTask { .. } => &address.person,
        };
        if !is_local_in_directory(engine, cx, address, relation, answered.as_ref())? {
            key_directory::check_records_fresh(engine, cx, [person])?;
        }
        prepare_own(engine, cx, address, self.typed_in.is_some())?;

        let mut mailboxes = Vec::new().into_iter();
        if self.is_new_plain_message() {
            mailboxes = to_person::mailboxes(engine, cx, address)?.into_iter();
        }
        let pinned = match answered {
            Some(answered) => answered.pinned_recipient(engine, address)?,
            None => mailboxes.next(),
        };
        let wakes = params.wake.unwrap_or(true);
        let (to, expect) =
            resolve_recipient(engine, cx, (address, pinned), relation, wakes, params.reply_to)?;
        Ok(MailRecipients { to, expect, other_mailboxes: mailboxes.collect() })
    }

    /// Refuses what this session may not send to this recipient.
    fn check_recipient(
        &self,
        engine: &DaemonEngine,
        cx: &TurnContext<'_, '_>,
        to: &EnvelopeRecipient,
    ) -> CallResult<()> {
        let purpose = self.relation.purpose();
        check_offer(engine, cx, self.session, to, &self.relation)?;
        check_share(engine, cx, to, &self.params)?;
        OutgoingContent::Mail { from: self.session, purpose, reply_to: self.params.reply_to }
            .check(&engine.rules(cx), to)?;
        Ok(())
    }

    /// Stores the call and returns its result, if the person must see it first.
    fn hold_if_needed(
        &self,
        engine: &DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        MailRecipients { to, expect, .. }: &MailRecipients,
    ) -> CallResult<Option<Sent>> {
        let readers = Readers::Session(to, self.params.reply_to);
        let cause = if handoffs::is_sending(&self.params) && !engine.rules(cx).is_own(&to.person) {
            held::if_from_agent(engine, cx, self.call, Some(HoldCause::Unseen))?
        } else {
            held::reason_to_hold(engine, cx, self.call, readers)?
        };
        let Some(cause) = cause else {
            return held::forget_identical(cx, self.call, &self.params).map(|()| None);
        };
        // The agent learns now if the message could never leave, for example because it is too large.
        let draft = self.draft(engine, cx, to, None)?;
        outbound::prepare(engine, cx, &draft.to_outgoing_mail(&draft.payload()))?;
        if let MessageTaskRelation::NewTask { parent: Some(parent) } = &self.relation {
            request::check_chain(engine, cx, &draft, parent)?;
        }

        let agent = to.agent.as_ref().unwrap_or(&self.address.session);
        let is_new_task = kind_of(&self.params) == TaskOrMessage::Task;
        let call = CallToHold {
            call: HeldCall::Send(Box::new(self.params.clone())),
            cause,
            readers,
            to: SessionAddress::new(&to.person, agent, &to.label).to_string(),
            answers: self.params.reply_to,
            is_new_task,
            asks: is_new_task || has_extension(&self.params, REPLY_EXTENSION),
        };
        let held = held::hold(engine, cx, self.call, call)?;

        let ids = ReservedIds { envelope: held.id, task: held.summary.new_task };
        let draft = self.draft(engine, cx, to, Some(ids))?;
        let result = SendResult {
            to: held.summary.to,
            envelope_id: held.id,
            message_id: draft.message_id,
            context_id: PeerText::new(draft.context_id),
            task_id: draft.task_id,
            stage: Stage::Accepted,
            code: None,
            expect: *expect,
            waiting: Some(Waiting::FOR_PERSON),
        };
        Ok(Some(Sent { results: vec![result] }))
    }

    fn draft<'d>(
        &'d self,
        engine: &DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        to: &'d EnvelopeRecipient,
        reserved: Option<ReservedIds>,
    ) -> CallResult<MailDraft<'d>> {
        let Self { session, params, relation, .. } = self;
        let context = self.answered.as_ref().map(|answered| answered.context.clone());
        let links = causal_links(params, relation);
        let place = causal_budget::chain_position(&engine.config, cx, session, to, &links)?;

        let mut draft =
            MailDraft::new(cx, session, to, params, relation, (context, reserved), place);
        if self.typed_in.is_some()
            && let Some(device) = approvers::other_own_device(engine, &to.device)
        {
            draft.marks_typed = approvers::is_supported(cx.tx, device)?;
        }
        Ok(draft)
    }

    /// Seals and queues the message. One for this device is delivered at once.
    fn write(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        draft: &MailDraft<'_>,
    ) -> CallResult<SentRow> {
        let follow_up = match &self.relation {
            MessageTaskRelation::Nothing => None,
            MessageTaskRelation::Task(task) => {
                Some(OutgoingFollowUp::prepare(cx, task.clone(), &draft.message())?)
            }
            MessageTaskRelation::NewTask { parent } => {
                let row = request::send(engine, cx, draft, parent.as_ref())?;
                let browser = engine.ipc.browser_token_hash(self.call.conn());
                if let (Some(browser), Some(task)) = (browser, row.task_id) {
                    browsers::add_task(cx, &browser, task)?;
                }
                return Ok(row);
            }
        };

        let prepared = outbound::prepare(engine, cx, &draft.to_outgoing_mail(&draft.payload()))?;
        if let Some(follow_up) = follow_up {
            follow_up.write(cx)?;
        }
        outbound::send(engine, cx, prepared)
    }

    /// Records what later replies, wakes and views need to know of a sent envelope. Returns whether it waits for the judge.
    fn record(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        draft: &MailDraft<'_>,
        row: &SentRow,
    ) -> CallResult<bool> {
        let Self { session, params, .. } = self;
        // An agent whose message was held does not get this call's result.
        if row.stage.is_final() && self.call.released.is_none() {
            news::forget_sent(cx.tx, row)?;
        } else if let Some(request) = &params.reply_to
            && self.call.released.is_none()
            && engine.windows.is_tracking(session.id)
            && !engine.rules(cx).is_own(&row.to_person)
        {
            windows::show_answer(engine, cx.tx, request, json!(params.parts))?;
        }
        if engine.is_this_device(&row.to_device)
            && let Some(place) = self.typed_in
        {
            inbox::apply(cx.tx, &row.id, ItemEvent::Typed(place))?;
        }
        if handoffs::is_sending(params) {
            to_person::record_handoff(cx, row)?;
        } else if session.is_cli() {
            to_person::record_persons_mail(engine, cx, row)?;
        }

        let expects_reply = has_extension(params, REPLY_EXTENSION)
            || (session.is_cli()
                && params.wake != Some(false)
                && replies_to_answer(engine, cx.tx, draft.to, params.reply_to)?);
        if expects_reply {
            reminders::set_asks(cx.tx, &row.id)?;
        }
        // A plain reply earns no wake, or two agents could keep waking each other.
        if expects_reply || params.reply_to.is_none() {
            awaited::expect_reply(cx.tx, &row.id)?;
            // A window can go on to another conversation while its message is held.
            let held = self.call.released.map(|ids| held_sends::get(cx.tx, &ids.envelope));
            let asker = match held.transpose()?.flatten() {
                Some(held) => held.summary.conversation,
                None => conversations::reported(cx.tx, session.id)?,
            };
            if let Some(conversation) = asker {
                awaited::set_asker(cx.tx, &row.id, &conversation)?;
            }
        }
        if let Some(task) = &params.task_id {
            awaited::take_question(cx.tx, session.id, task)?;
        }

        crate::clients::subscriptions::emit_agent_event(&engine.ipc, cx, &session.name);
        Ok(!row.stage.is_final() && ask_judge(engine, cx, draft, row, &self.full_address(row))?)
    }

    fn full_address(&self, row: &SentRow) -> SessionAddress {
        let agent = row.to_agent.as_ref().unwrap_or(&self.address.session);
        SessionAddress::new(&row.to_person, agent, &row.to_label)
    }

    fn result(&self, row: SentRow, expect: Option<Expect>) -> Sent {
        let result = SendResult {
            to: self.full_address(&row).to_string(),
            envelope_id: row.id,
            message_id: row.message_id,
            context_id: PeerText::new(row.context_id),
            task_id: row.task_id,
            stage: row.stage,
            code: row.code,
            expect: if row.stage.is_final() { None } else { expect },
            waiting: None,
        };
        Sent { results: vec![result] }
    }
}

fn kind_of(params: &Send) -> TaskOrMessage {
    params.kind.unwrap_or(TaskOrMessage::Message)
}

/// Refuses plain mail to an offer, and a task that could make two offers feed each other.
fn check_offer(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    from: &SessionRow,
    to: &EnvelopeRecipient,
    about: &MessageTaskRelation,
) -> CallResult<()> {
    let recipient_session = addresses::find_recipient_session(engine, cx.tx, to)?;
    let is_offer = recipient_session.as_ref().is_some_and(KnownSession::is_offer);
    // An address that no presence lists yet may be an offer.
    let may_start_one =
        recipient_session.is_none() && matches!(about, MessageTaskRelation::NewTask { .. });
    if (is_offer || may_start_one) && offers::is_below_offer(cx.tx, from)? {
        let error_message = "a worker of an offer cannot write to an offer, or give a task to an unlisted address; put what you have to say in your last output";
        return Err(CallError::refused(Code::Forbidden, error_message));
    }
    if is_offer && matches!(about, MessageTaskRelation::Nothing) {
        return Err(CallError::with_reason(Code::Refused, Reason::OnlyTasks));
    }
    Ok(())
}

/// Refuses a task or an attachment for a share at once, because the share's own refusal has no reason.
fn check_share(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    to: &EnvelopeRecipient,
    params: &Send,
) -> CallResult<()> {
    let recipient = addresses::find_recipient_session(engine, cx.tx, to)?;
    let is_share = recipient.is_some_and(|known| {
        known.session.client.as_str() == messaging_ipc::methods::share::CLIENT_KIND
    });
    let has_attachment = || params.parts.iter().any(|part| json!(part).get("text").is_none());

    if is_share && (params.kind == Some(TaskOrMessage::Task) || has_attachment()) {
        return Err(CallError::refused(
            Code::InvalidRequest,
            "this address is a share, which answers questions in text and accepts no tasks or attachments",
        ));
    }
    Ok(())
}

/// Returns the parameters that a retry with the same idempotency key must match.
fn idempotency_params(params: &Send) -> Value {
    let mut compared_params = Map::new();
    compared_params.insert("to".into(), params.to.to_string().into());
    compared_params.insert("kind".into(), json!(kind_of(params)));
    compared_params.insert("parts".into(), messaging_core::file::by_content(json!(params.parts)));
    for (name, id) in [("taskId", &params.task_id), ("replyTo", &params.reply_to)] {
        if let Some(id) = id {
            compared_params.insert(name.into(), id.as_str().into());
        }
    }
    if let Some(context) = &params.context_id {
        compared_params.insert("contextId".into(), context.as_str().into());
    }
    Value::Object(compared_params)
}
