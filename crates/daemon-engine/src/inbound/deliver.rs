//! Stores a decrypted payload by the rules of its type, after checking its link to earlier traffic.
//! Spec: §5 "Counterpart binding", §6.4, §6.6, §6.9 "Enforcement", §8.3

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::conv::ChannelOp;
use messaging_core::envelope::Envelope;
use messaging_core::history::signal_data;
use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::meaning::Meaning;
use messaging_core::payload::{MessageKind, MessagePayload, Payload};
use messaging_core::presence::Tier;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::seal::Opened;
use messaging_core::stage::Stage;
use messaging_core::verify::Verified;
use messaging_core::withdrawal::{closed_copy, withdrawal_conv};
use messaging_ipc::shapes::{Kinship, REPLY_EXTENSION, TypedIn};
use messaging_store::StoreError;
use serde_json::Value;

use super::{from_person, judged, line, task};
use crate::access::incoming::{ArrivalBasis, ArrivalDenial, ArrivingMail};
use crate::access::judge::judge_for_mail;
use crate::access::{self, AccessResult, Permit};
use crate::agents::{own_state, stages, wake};
use crate::clients::views::count_attachments;
use crate::clients::{causal_budget, lineage, subscriptions, views};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::chats::{retention, withdrawal};
use crate::people::consent::holds::{self, RequestToApprove};
use crate::people::consent::lifetime::MailLifetime;
use crate::people::consent::requests::{self, ContactRequestDecision};
use crate::people::consent::{cards, sync};
use crate::people::{approvers, history, notices};
use crate::realm::{self, RealmDevice, RealmState};
use crate::store::inbox::ItemState;
use crate::store::inbox::{self, AdmittedMail, InboxRow, ItemEvent, ItemKind};
use crate::store::sessions::{self, SessionRow};
use crate::store::{awaited, contacts, held, mail_copies, sent, suggestions, tombstones, workers};
use crate::transport::receipts;
use crate::turn::ctx::{TurnContext, split_refusal};

/// The result of storing a payload. The error is the rejection code.
pub(super) type StorePayloadResult = Result<(), Code>;

/// Stores one decrypted envelope. A rejection writes nothing.
pub(super) fn store_envelope(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    verified: &Verified<'_>,
    opened: &Opened,
) -> Result<StorePayloadResult, StoreError> {
    let store_result = store_by_kind(engine, cx, verified, opened)?;
    if let (Ok(()), Payload::Message(payload)) = (store_result, &opened.payload)
        && approvers::is_typed_on_approver(&engine.rules(cx), verified.envelope(), payload)?
        && let Some(item) = inbox::by_id(cx.tx, &verified.envelope().id)?
    {
        inbox::apply(cx.tx, &item.id, ItemEvent::Typed(TypedIn::Approver))?;
        // Only agents can form a loop, so the person's words reset the wake budget.
        if engine.waiters.reset_wake_budget(item.session, cx.mono()) {
            engine.presence.mark_changed();
        }
    }
    let is_receipt = matches!(&opened.payload, Payload::Receipt(_));
    if is_receipt {
        // Its queue at the relay was still full when it came online, and has room by now.
        crate::transport::outbox::on_device_back(
            &mut engine.outbox,
            cx,
            &verified.envelope().from,
        )?;
    }

    // A receipt is automatic, so it does not count as an answer from the sender's person. Any other
    // payload does.
    if is_receipt || engine.realm.directory().is_none() {
        return Ok(store_result);
    }
    let person = &verified.envelope().from.person;
    // The relay counts this envelope as an answer even if it is refused here.
    crate::transport::outbox::retry_after_peer_reply(&mut engine.outbox, cx, person)?;
    if store_result.is_ok() {
        contacts::record_reply(cx.tx, person, cx.now.wall)?;
        realm::note_contact(&mut engine.realm, cx, person);
    }
    Ok(store_result)
}

fn store_by_kind(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    verified: &Verified<'_>,
    opened: &Opened,
) -> Result<StorePayloadResult, StoreError> {
    let envelope = verified.envelope();
    if let Payload::Message(_) = &opened.payload
        && from_person::confirm_renewal(engine, cx, envelope)?
    {
        return Ok(Ok(()));
    }
    if let Payload::Message(_) = &opened.payload
        && let Some(device) = stored_item_sender(cx, &envelope.id)?
    {
        // From the same device, this is a duplicate whose replay record expired early, as after the
        // clock jumped ahead and back. Ids are random, so a different device must have chosen this
        // id to impersonate the stored item.
        let is_redelivery = device == Some(envelope.from.device);
        return Ok(if is_redelivery { Ok(()) } else { Err(Code::InvalidRequest) });
    }
    if let (Payload::Message(_), Some(copy)) = (&opened.payload, closed_copy(&opened.raw)) {
        return match from_person::on_closing_signal(engine, cx, envelope, &copy, &opened.raw)? {
            Ok(()) => line::send_delivered_receipt(engine, cx, envelope),
            Err(code) => Ok(Err(code)),
        };
    }

    match &opened.payload {
        Payload::Receipt(receipt) => {
            if !stages::apply_receipt(engine, cx, &envelope.from.device, receipt)? {
                return Ok(Err(Code::NotFound));
            }
            Ok(Ok(()))
        }
        Payload::TaskStatus(update) => {
            task::on_status_update(engine, cx, envelope, update, &opened.raw)
        }
        Payload::TaskArtifact(update) => {
            task::on_artifact_update(engine, cx, envelope, update, &opened.raw)
        }
        Payload::TaskCancel(cancel) => task::on_cancel(engine, cx, envelope, cancel),
        Payload::Message(_)
            if tombstones::get(cx.tx, &envelope.id, &envelope.from.person)?.is_some() =>
        {
            line::send_delivered_receipt(engine, cx, envelope)
        }
        Payload::Message(_) if withdrawal_conv(&opened.raw).is_some() => {
            match withdrawal::receive(engine, cx, envelope, &opened.raw)? {
                Ok(()) => line::send_delivered_receipt(engine, cx, envelope),
                Err(code) => Ok(Err(code)),
            }
        }
        Payload::Message(_) if signal_data(&opened.raw).is_some() => {
            history::receive(engine, cx, &envelope.from.device, &opened.raw).map(Ok)
        }
        Payload::Message(payload) => match opened.meaning(verified.checked()) {
            Some(Meaning::Mail { from, to }) => {
                let incoming = IncomingMail {
                    envelope,
                    wire: verified.checked().raw(),
                    raw: &opened.raw,
                    payload,
                    from,
                    to,
                };
                match &payload.message.task_id {
                    None => receive_mail(engine, cx, &incoming),
                    Some(id) => task::on_follow_up(engine, cx, &incoming, id),
                }
            }
            Some(Meaning::Task { from, to, task: id, .. }) => {
                let incoming = IncomingMail {
                    envelope,
                    wire: verified.checked().raw(),
                    raw: &opened.raw,
                    payload,
                    from,
                    to,
                };
                task::on_task_request(engine, cx, &incoming, &id)
            }
            Some(Meaning::Line) if approvers::extension_value(payload).is_some() => {
                approvers::receive(engine, cx, envelope, &opened.raw).map(Ok)
            }
            Some(Meaning::Line) if own_state::is_in(payload) => {
                own_state::receive(engine, cx, envelope, &opened.raw).map(Ok)
            }
            Some(Meaning::Line) => line::receive(engine, cx, envelope, payload, &opened.raw, None),
            Some(Meaning::Channel(conv)) => {
                // A permission for a channel ends with the membership.
                if conv.op != ChannelOp::Post {
                    engine.consent.recheck_mail();
                }
                line::receive(engine, cx, envelope, payload, &opened.raw, Some(conv))
            }
            Some(Meaning::Sync { grants, .. }) => {
                sync::receive(engine, cx, envelope, grants)?;
                Ok(Ok(()))
            }
            // Cards never get a receipt.
            Some(Meaning::Card(card)) => {
                cards::receive(engine, cx, envelope, card)?;
                key_directory::request_presence(engine, cx, &envelope.from.person).map(Ok)
            }
            Some(Meaning::CardWanted) => cards::on_card_request(engine, cx, envelope).map(Ok),
            Some(Meaning::Request { .. }) => {
                let raw_envelope = verified.checked().raw();
                match requests::receive(engine, cx, envelope, raw_envelope, &opened.raw)? {
                    ContactRequestDecision::Held => Ok(Ok(())),
                    ContactRequestDecision::Line => {
                        line::receive(engine, cx, envelope, payload, &opened.raw, None)
                    }
                    ContactRequestDecision::Refused(code) => Ok(Err(code)),
                }
            }
            None => Ok(Err(Code::InvalidRequest)),
        },
    }
}

/// Returns the device that sent the item stored under an envelope id. The inner value is `None` for
/// an item that this device created.
fn stored_item_sender(
    cx: &TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<Option<Option<MachineId>>, StoreError> {
    if let Some(item) = inbox::by_id(cx.tx, id)? {
        return Ok(Some(Some(item.from_device)));
    }
    if let Some(held) = held::by_id(cx.tx, id)? {
        return Ok(Some(Some(held.device)));
    }
    if let Some(request) = contacts::by_id(cx.tx, id)? {
        return Ok(Some(Some(request.device)));
    }
    Ok(suggestions::get(cx.tx, id)?.map(|_| None))
}

/// A message from an agent to an agent.
pub(crate) struct IncomingMail<'a> {
    pub(crate) envelope: &'a Envelope,
    /// The envelope as it arrived.
    pub(crate) wire: &'a Value,
    /// The decrypted payload.
    pub(crate) raw: &'a Value,
    pub(crate) payload: &'a MessagePayload,
    pub(crate) from: &'a SessionName,
    pub(crate) to: &'a SessionName,
}

impl IncomingMail<'_> {
    pub(crate) fn reply_to(&self) -> Option<Ulid> {
        self.envelope.sealed()?.reply_to
    }

    /// Returns the sending device, which the access decision has found to be current.
    pub(super) fn sender(&self, realm: &RealmState) -> Result<RealmDevice, StoreError> {
        realm.device(&self.envelope.from.device).cloned().ok_or(StoreError::Other)
    }

    /// Builds the approval request for this message to `session`.
    pub(super) fn approval_request(&self, session: &SessionRow) -> RequestToApprove<'_> {
        RequestToApprove {
            envelope: self.envelope,
            wire: self.wire,
            payload: self.raw,
            message: self.payload,
            kind: item_kind(self.payload),
            session: Some(session.id),
            is_reply: false,
            from: self.from,
            to: self.to,
        }
    }
}

fn receive_mail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
) -> Result<StorePayloadResult, StoreError> {
    if from_person::was_closed_elsewhere(cx, incoming)? {
        let receipt = Receipt::of(incoming.envelope.id, ReceiptStage::Read);
        return receipts::send(engine, cx, &incoming.envelope.from.device, &receipt).map(Ok);
    }
    let mailbox = from_person::mailbox_for_missing_session(engine, cx, incoming)?;
    let incoming = &IncomingMail { to: mailbox.as_ref().unwrap_or(incoming.to), ..*incoming };
    let id = &incoming.envelope.id;
    let mut is_prompt = false;
    if approvers::is_typed_on_approver(&engine.rules(cx), incoming.envelope, incoming.payload)? {
        let message = &incoming.payload.message;
        let continue_result =
            crate::handlers::continue_for_approver(engine, cx, incoming.to, id, message);
        match split_refusal(continue_result)? {
            Ok(continue_result) => is_prompt = continue_result,
            Err(refusal) => return Ok(Err(refusal.as_code())),
        }
    }

    let result = match admit(engine, cx, incoming, ArrivalBasis::New)? {
        Ok(admitted) => {
            let worker = is_prompt.then(|| admitted.session.clone());
            store_in_inbox(engine, cx, incoming, admitted, None)?;
            // The worker gets the text as its prompt, so its hooks must not show it again.
            if let Some(worker) = worker
                && let Some(item) = inbox::by_id(cx.tx, id)?
            {
                receipts::advance_item_stage(engine, cx, &worker, &item, ReceiptStage::Read)?;
            }
            Ok(())
        }
        Err(denial) => hold_or_refuse(engine, cx, incoming, denial)?,
    };
    if result.is_ok() {
        from_person::record_arrival(engine, cx, incoming)?;
    }
    Ok(result)
}

/// Asks for a permit, and then checks the limits, in the order of §8.3. Stores no part of the mail.
pub(super) fn admit<'turn>(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'turn, '_>,
    mail: &IncomingMail<'_>,
    basis: ArrivalBasis,
) -> AccessResult<Permit<'turn, AdmittedMail>, ArrivalDenial> {
    let decision = access::decide(&engine.rules(cx), cx, ArrivingMail { mail, basis })?;
    if let Ok(permit) = &decision
        && let Err(code) = check_limits(engine, cx, mail, permit)?
    {
        return Ok(Err(ArrivalDenial::Refused(code)));
    }
    Ok(decision)
}

/// Holds or refuses new mail that got no permit.
pub(super) fn hold_or_refuse(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &IncomingMail<'_>,
    denial: ArrivalDenial,
) -> Result<StorePayloadResult, StoreError> {
    match denial {
        ArrivalDenial::Refused(code) => Ok(Err(code)),
        ArrivalDenial::NeedsApproval(session) => {
            let mut request = mail.approval_request(&session);
            request.is_reply = engine.rules(cx).is_plain_reply(mail, &session)?;
            holds::hold_for_approval(engine, cx, &request)
        }
        ArrivalDenial::NeedsJudge(session, class) => {
            judged::hold_for_verdict(engine, cx, mail, &session, class, None)
        }
    }
}

/// Applies the sender's quota and the loop guard. Changes nothing except that guard's count and the alerts.
fn check_limits(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    admitted: &AdmittedMail,
) -> Result<StorePayloadResult, StoreError> {
    let session = &admitted.session;
    let sender = incoming.sender(&engine.realm)?;

    let quota = engine.config.quota;
    let is_local = engine.is_this_device(&sender.machine);
    let quota_usage = match (quota.items.or(quota.bytes), is_local) {
        (None, _) => (0, 0),
        // A guest never reads its mail, so its inbox would fill up.
        _ if session.is_guest => (0, 0),
        // Count local mail per sending session. Counted per device, all of a person's agents
        // together would use up the quota within minutes.
        (_, true) => inbox::unread_usage_from(cx.tx, session.id, &sender.machine, incoming.from)?,
        (_, false) => inbox::usage_by_device(cx.tx, &sender.machine)?,
    };
    if quota.is_exceeded(quota_usage, admitted.json.len() as u64) {
        notices::alert_quota_full(engine, cx, &sender, &session.name, quota_usage.0)?;
        return Ok(Err(Code::RateLimited));
    }

    if !is_local && retention::is_full(engine, cx, &sender)? {
        return Ok(Err(Code::RateLimited));
    }

    let needs_loop_guard =
        !session.is_cli() && !engine.rules(cx).is_terminal(&sender.machine, incoming.from)?;
    let mut is_loop = || {
        if is_local {
            let limit = engine.config.local.per_pair;
            engine.budgets.take_pair((incoming.from, incoming.to), limit, cx.mono()).is_err()
        } else {
            engine.loop_guard.count(&sender.machine, incoming.from, incoming.to, cx.mono()).is_err()
        }
    };
    // The last check before an item is created. A request whose delegation chain turns out to be
    // invalid (§6.7) is still counted.
    if needs_loop_guard && is_loop() {
        let (agent, from) =
            if is_local { (incoming.from, None) } else { (incoming.to, Some(&sender.person)) };
        notices::alert_loop_stopped(engine, cx, agent, from)?;
        return Ok(Err(Code::LoopGuard));
    }
    Ok(Ok(()))
}

/// Stores an admitted message as an inbox item, sends the receipt, and notifies the
/// session. A task request includes its chain summary.
pub(super) fn store_in_inbox(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    admitted: Permit<'_, AdmittedMail>,
    chain: Option<Value>,
) -> Result<(), StoreError> {
    let IncomingMail { envelope, payload, .. } = incoming;
    let session = &admitted.session;
    let class = admitted.class;
    let sender = incoming.sender(&engine.realm)?;
    let is_person = engine.rules(cx).is_terminal(&sender.machine, incoming.from)?;
    let message = &payload.message;
    let lifetime = MailLifetime::of(envelope, incoming.from, incoming.to, incoming.raw);

    // A reply counts against the copy that its sender got. Clients see the id of the whole message.
    let answered = match incoming.reply_to() {
        Some(id) => mail_copies::sent_to(cx.tx, &id, &sender.machine)?,
        None => None,
    };
    let reply_to = answered.as_ref().map(|copy| copy.id).or(incoming.reply_to());
    let shown_reply_to = answered.and_then(|copy| copy.first_copy).or(reply_to);

    // Derive the sender's relation to the recipient only from this device's own rows, so that
    // nothing a sender writes can claim one.
    let local_sender_session = engine
        .is_this_device(&sender.machine)
        .then(|| sessions::by_name(cx.tx, incoming.from))
        .transpose()?
        .flatten();
    let is_from_guest = local_sender_session.as_ref().is_some_and(|from| from.is_guest);

    let relation = local_sender_session
        .map(|from| lineage::kinship(cx.tx, &from, session))
        .transpose()?
        .flatten();
    let steered_worker = (relation == Some(Kinship::Parent))
        .then(|| workers::get(cx.tx, session.id))
        .transpose()?
        .flatten();

    let mut row = InboxRow {
        relation,
        steer_key: steered_worker.map(|worker| worker.steer_key),
        require_reply: incoming.raw["message"]["metadata"][REPLY_EXTENSION]["required"].as_bool(),
        flags: match class {
            ConsentClass::Own => Vec::new(),
            ConsentClass::Guarded | ConsentClass::Trusted => views::warnings(incoming.raw),
        },
        seq: 0,
        id: envelope.id,
        from_device: sender.machine,
        from_person: sender.person.clone(),
        from_label: sender.label,
        from_agent: Some(incoming.from.clone()),
        session: session.id,
        session_name: session.name.clone(),
        kind: item_kind(payload),
        message_id: message.message_id.as_str().to_owned(),
        context_id: message.context().as_str().to_owned(),
        task_id: message.task_id,
        reply_to,
        preview: views::preview(&incoming.raw["message"]),
        attachments: count_attachments(message),
        consent: Some(class),
        wake: payload.wake && session.tier == Tier::Push,
        wake_hint: payload.wake,
        chain,
        stage: Stage::Delivered,
        bytes: admitted.json.len() as u64,
        ts: lifetime.written_at,
        arrived_at: cx.wall(),
        exp: lifetime.expires_at,
        task_ended: None,
        state: ItemState::default(),
    };

    let has_right = admitted.is_free_reply || is_from_guest;
    let is_awaited = is_awaited(cx, &row, &incoming.raw["message"], has_right)?;
    if admitted.asks {
        row.require_reply.get_or_insert(false);
    }

    // A guest's wake hint is not stored. It would start a peer turn, which can access everything that
    // belongs to the sender's person, and for a guest that is this device's own person.
    let wake_hint = row.wake_hint && !is_from_guest;
    let stored = InboxRow { wake_hint, reply_to: shown_reply_to, ..row.clone() };
    inbox::insert(cx.tx, &admitted, &stored)?;
    if is_awaited {
        inbox::apply(cx.tx, &row.id, ItemEvent::Awaited)?;
    }
    if admitted.is_free_reply
        && let Some(answered) = &reply_to
    {
        sent::add_unapproved_replies(cx.tx, answered, 1)?;
    }
    row.reply_to = shown_reply_to;
    if class != ConsentClass::Own {
        row.state = inbox::by_id(cx.tx, &row.id)?.ok_or(StoreError::Other)?.state;
    }
    if judge_for_mail(&engine.rules(cx), incoming)?.is_some_and(|judge| !judge.enforces) {
        judged::queue_for_judge(engine, cx, incoming)?;
    }

    causal_budget::record_delivered_item(cx, &row, incoming.raw.get("delegation"), is_person)?;
    if admitted.sends_receipt {
        let receipt = Receipt::of(envelope.id, ReceiptStage::Delivered);
        receipts::send(engine, cx, &row.from_device, &receipt)?;
    }
    if let Some(reply_to) = &reply_to {
        let task = message.task_id.as_ref();
        stages::mark_replied(engine, cx, &row.from_device, reply_to, task)?;
    }

    subscriptions::emit_inbox_event(engine, cx, &row)?;
    if session.is_cli() {
        notices::record_mail_notice(engine, cx, &row)?;
    }
    cx.mark_session_changed(session.id);
    if session.is_share() {
        engine.shares.is_due = true;
        return Ok(());
    }
    wake::on_item_arrived(engine, cx, &row, session)
}

/// Whether an item is the first answer to its agent's message, or to its question about a task.
fn is_awaited(
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    message: &Value,
    has_right: bool,
) -> Result<bool, StoreError> {
    let is_automatic = message["metadata"][REPLY_EXTENSION]["automatic"] == true;
    match (item.kind, &item.task_id, &item.reply_to) {
        (ItemKind::Message, Some(task), _) => awaited::take_question(cx.tx, item.session, task),
        (ItemKind::Message, None, Some(_)) if is_automatic && !item.wake_hint => Ok(false),
        (ItemKind::Message, None, Some(sent)) => {
            // A guarded sender's reply that needed an approval wakes through that approval.
            Ok(awaited::take_reply(
                cx.tx,
                &item.session_name,
                &item.from_device,
                sent,
                is_automatic,
            )? && (item.consent != Some(ConsentClass::Guarded) || has_right))
        }
        _ => Ok(false),
    }
}

fn item_kind(payload: &MessagePayload) -> ItemKind {
    match payload.kind {
        MessageKind::Message => ItemKind::Message,
        MessageKind::Task => ItemKind::Task,
    }
}

/// Whether a message has no task and no attachment.
pub(crate) fn is_text_message(payload: &MessagePayload) -> bool {
    payload.kind == MessageKind::Message
        && payload.message.task_id.is_none()
        && count_attachments(&payload.message) == 0
}
