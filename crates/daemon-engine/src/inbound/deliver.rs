//! Stores a decrypted payload by the rules of its type, after checking its link to earlier traffic.
//! Spec: §5 "Counterpart binding", §6.4, §6.6, §6.9 "Enforcement", §8.3

use messaging_core::a2a::Message;
use messaging_core::code::Code;
use messaging_core::consent::{self, ConsentClass, Decision};
use messaging_core::delegation::Provenance;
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
use messaging_ipc::shapes::{Kinship, REPLY_EXTENSION, TypedIn};
use messaging_store::StoreError;
use serde_json::Value;

use super::recipient::session_for;
use super::reply::{FreeReply, replies_to_share};
use super::{judged, line, task};
use crate::access::permissions::decide_consent;
use crate::agents::{addresses, stages, wake};
use crate::clients::{causal_budget, lineage, subscriptions, views};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::chats::MemberListHint;
use crate::people::consent::holds::{self, RequestToApprove};
use crate::people::consent::requests::{self, ContactRequestDecision};
use crate::people::consent::{cards, chain_persons, sync};
use crate::people::{approvers, history, notices};
use crate::realm::{self, EnvelopeRecipient, RealmDevice};
use crate::store::inbox::{self, InboxRow, ItemKind};
use crate::store::sessions::{self, SessionRow};
use crate::store::{awaited, contacts, exposures, held, suggestions, workers};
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
        && approvers::is_typed_on_approver(engine, cx.tx, verified.envelope(), payload)?
        && let Some(item) = inbox::by_id(cx.tx, &verified.envelope().id)?
    {
        inbox::set_typed(cx.tx, &item.id, TypedIn::Approver)?;
        // Only agents can form a loop, so the person's words reset the wake budget.
        if engine.waiters.reset_wake_budget(item.session, cx.mono()) {
            engine.presence.mark_changed();
        }
    }
    let is_receipt = matches!(&opened.payload, Payload::Receipt(_));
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
        && let Some(device) = stored_item_sender(cx, &envelope.id)?
    {
        // From the same device, this is a duplicate whose replay record expired early, as after the
        // clock jumped ahead and back. Ids are random, so a different device must have chosen this
        // id to impersonate the stored item.
        let is_redelivery = device == Some(envelope.from.device);
        return Ok(if is_redelivery { Ok(()) } else { Err(Code::InvalidRequest) });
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
            Some(Meaning::Line) => line::receive(engine, cx, envelope, payload, None),
            Some(Meaning::Channel(conv)) => line::receive(
                engine,
                cx,
                envelope,
                payload,
                Some((conv, MemberListHint::read(&opened.raw))),
            ),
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
                        line::receive(engine, cx, envelope, payload, None)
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
pub(super) struct IncomingMail<'a> {
    pub(super) envelope: &'a Envelope,
    /// The envelope as it arrived.
    pub(super) wire: &'a Value,
    /// The decrypted payload.
    pub(super) raw: &'a Value,
    pub(super) payload: &'a MessagePayload,
    pub(super) from: &'a SessionName,
    pub(super) to: &'a SessionName,
}

impl IncomingMail<'_> {
    /// Builds the approval request for this message to `session`.
    pub(super) fn approval_request(&self, session: &SessionRow) -> RequestToApprove<'_> {
        RequestToApprove {
            envelope: self.envelope,
            wire: self.wire,
            payload: self.raw,
            message: self.payload,
            kind: item_kind(self.payload),
            session: Some(session.id),
            from: self.from,
            to: self.to,
        }
    }
}

/// The consent decision on a message to an agent that passed the policy.
pub(super) enum MailConsentDecision {
    /// Deliver it to the inbox.
    In(AdmittedMail),
    /// Hold it. With a `class`, it has passed consent and waits for the judge. Without one, it
    /// waits for the person's approval.
    Hold { sender: RealmDevice, session: SessionRow, class: Option<ConsentClass> },
    /// Refuse it.
    Refuse(Code),
}

/// A message that passed consent and policy, and is not stored yet.
pub(super) struct AdmittedMail {
    pub(super) sender: RealmDevice,
    pub(super) session: SessionRow,
    /// The message in its stored form.
    pub(super) message: Value,
    text: String,
    class: ConsentClass,
}

fn receive_mail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
) -> Result<StorePayloadResult, StoreError> {
    let id = &incoming.envelope.id;
    let mut is_prompt = false;
    if approvers::is_typed_on_approver(engine, cx.tx, incoming.envelope, incoming.payload)? {
        let message = &incoming.payload.message;
        let continue_result =
            crate::handlers::continue_for_approver(engine, cx, incoming.to, id, message);
        match split_refusal(continue_result)? {
            Ok(continue_result) => is_prompt = continue_result,
            Err(refusal) => return Ok(Err(refusal.as_code())),
        }
    }

    match check_consent_and_policy(engine, cx, incoming, EarlierMessageLink::ByReply)? {
        MailConsentDecision::In(admitted) => {
            let worker = is_prompt.then(|| admitted.session.clone());
            store_in_inbox(engine, cx, incoming, admitted, None)?;
            // The worker gets the text as its prompt, so its hooks must not show it again.
            if let Some(worker) = worker
                && let Some(item) = inbox::by_id(cx.tx, id)?
            {
                receipts::advance_item_stage(engine, cx, &worker, &item, ReceiptStage::Read)?;
            }
            Ok(Ok(()))
        }
        MailConsentDecision::Hold { session, class, .. } => {
            hold_mail(engine, cx, incoming, &session, class)
        }
        MailConsentDecision::Refuse(code) => Ok(Err(code)),
    }
}

/// Carries out [`MailConsentDecision::Hold`].
pub(super) fn hold_mail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    session: &SessionRow,
    class: Option<ConsentClass>,
) -> Result<StorePayloadResult, StoreError> {
    match class {
        Some(class) => judged::hold_for_verdict(engine, cx, incoming, session, class, None, None),
        None => holds::hold_for_approval(engine, cx, &incoming.approval_request(session)),
    }
}

/// The link from a message to this device's earlier traffic. Spec: §6.9
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EarlierMessageLink {
    /// A follow-up to a task that this device executes for the sender.
    FollowUp,
    /// No link, unless the message is a [`FreeReply`].
    ByReply,
}

/// Checks consent, then policy, in the order of §8.3. Stores no part of the message.
pub(super) fn check_consent_and_policy(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    tie: EarlierMessageLink,
) -> Result<MailConsentDecision, StoreError> {
    let envelope = incoming.envelope;
    let Some(sender) = engine.realm.device(&envelope.from.device).cloned() else {
        return Ok(MailConsentDecision::Refuse(engine.realm.unknown_device_code()));
    };
    // Check consent first, so that no rejection can reveal which sessions exist.
    let chain = chain_persons(incoming.payload);
    let is_for_share = sessions::by_name(cx.tx, incoming.to)?.is_some_and(|row| row.is_share());
    let reply = match (tie, engine.own_device_and_person()) {
        (EarlierMessageLink::ByReply, Some((_, own))) if !is_for_share => {
            FreeReply::of(&engine.realm, cx.tx, &own, incoming, cx.wall())?
        }
        _ => None,
    };
    let arrival_kind = if tie == EarlierMessageLink::FollowUp || reply.is_some() {
        consent::Arrived::Answer { chain: &chain }
    } else {
        consent::Arrived::Ask { chain: &chain }
    };
    let class =
        match decide_consent(engine, cx.tx, &envelope.from.person, &arrival_kind, cx.wall())? {
            Decision::Refuse(code) => return Ok(MailConsentDecision::Refuse(code)),
            Decision::Deliver { class: ConsentClass::Own, .. } => Some(ConsentClass::Own),
            // The share's list takes the place of the approval, in `session_for`.
            _ if is_for_share => Some(ConsentClass::Guarded),
            _ if replies_to_share(cx.tx, incoming)? => None,
            // Neither a standing permission nor a reply opens a conversation that may hold private text.
            Decision::Deliver { class: ConsentClass::Guarded, .. }
                if exposures::of_agent(cx.tx, incoming.to)?.is_some() =>
            {
                None
            }
            Decision::Deliver { class, .. } => Some(class),
            Decision::Hold => None,
        };
    let is_judged =
        judged::judge_for_mail(engine, cx, incoming)?.is_some_and(|judge| judge.enforces);
    let decision =
        match class {
            Some(class) if !is_judged => apply_inbound_policy(engine, cx, incoming, sender, class)?
                .map(MailConsentDecision::In),
            // A held message is not yet counted by the loop guard.
            _ => session_for(engine, cx, incoming, &sender)?
                .map(|session| MailConsentDecision::Hold { sender, session, class }),
        };

    if let (Ok(_), Some(reply)) = (&decision, reply) {
        reply.record(cx.tx)?;
    }
    Ok(decision.unwrap_or_else(MailConsentDecision::Refuse))
}

/// Applies the inbound policy of §8.3 to a message that passed consent. Changes nothing except the
/// loop guard's count and the alerts.
pub(super) fn apply_inbound_policy(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    sender: RealmDevice,
    class: ConsentClass,
) -> Result<Result<AdmittedMail, Code>, StoreError> {
    let session = match session_for(engine, cx, incoming, &sender)? {
        Ok(session) => session,
        Err(code) => return Ok(Err(code)),
    };
    let message = with_provenance(incoming.raw, &sender, incoming.from);
    let text = message.to_string();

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
    if quota.is_exceeded(quota_usage, text.len() as u64) {
        notices::alert_quota_full(engine, cx, &sender, &session.name, quota_usage.0)?;
        return Ok(Err(Code::RateLimited));
    }

    let needs_loop_guard =
        !session.is_cli() && !is_sender_terminal(engine, cx, &sender, incoming.from)?;
    let mut is_loop = || match is_local {
        true => {
            let limit = engine.config.local.per_pair;
            engine.budgets.take_pair((incoming.from, incoming.to), limit, cx.mono()).is_err()
        }
        false => {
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
    Ok(Ok(AdmittedMail { sender, session, message, text, class }))
}

/// Whether the sender's presence shows the session as a person's terminal.
pub(super) fn is_sender_terminal(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    sender: &RealmDevice,
    agent: &SessionName,
) -> Result<bool, StoreError> {
    let sender_endpoint = EnvelopeRecipient::of(sender, Some(agent.clone()));
    let known = addresses::find_recipient_session(engine, cx.tx, &sender_endpoint)?;
    Ok(known.is_some_and(|known| known.is_terminal()))
}

/// Stores an admitted message as an inbox item, sends the receipt, and notifies the
/// session. A task request includes its chain summary.
pub(super) fn store_in_inbox(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    admitted: AdmittedMail,
    chain: Option<Value>,
) -> Result<(), StoreError> {
    let IncomingMail { envelope, payload, .. } = incoming;
    let AdmittedMail { sender, session, text, class, .. } = admitted;
    let is_person = is_sender_terminal(engine, cx, &sender, incoming.from)?;
    let message = &payload.message;
    let reply_to = envelope.sealed().and_then(|sealed| sealed.reply_to);

    // Derive the sender's relation to the recipient only from this device's own rows, so that
    // nothing a sender writes can claim one.
    let local_sender_session = engine
        .is_this_device(&sender.machine)
        .then(|| sessions::by_name(cx.tx, incoming.from))
        .transpose()?
        .flatten();
    let is_from_guest = local_sender_session.as_ref().is_some_and(|from| from.is_guest);
    // A guest belongs to this device's person, but its text comes from a stranger.
    let class = if is_from_guest { ConsentClass::Guarded } else { class };
    let relation = local_sender_session
        .map(|from| lineage::kinship(cx.tx, &from, &session))
        .transpose()?
        .flatten();
    let steered_worker = (relation == Some(Kinship::Parent))
        .then(|| workers::get(cx.tx, session.id))
        .transpose()?
        .flatten();

    let row = InboxRow {
        relation,
        steer_key: steered_worker.map(|worker| worker.steer_key),
        require_reply: incoming.raw["message"]["metadata"][REPLY_EXTENSION]["required"].as_bool(),
        flags: match class {
            ConsentClass::Own => Vec::new(),
            ConsentClass::Guarded | ConsentClass::Trusted => {
                views::warnings(&incoming.raw["message"])
            }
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
        bytes: text.len() as u64,
        ts: envelope.ts,
        arrived_at: cx.wall(),
        exp: envelope.exp,
        task_ended: None,
    };

    if is_from_guest {
        // Do not store the wake hint. It would start a peer turn, which can access everything that
        // belongs to the sender's person, and for a guest that is this device's own person.
        inbox::insert(cx.tx, &InboxRow { wake_hint: false, ..row.clone() }, &text)?;
    } else {
        inbox::insert(cx.tx, &row, &text)?;
    }
    if is_awaited(cx, &row, &incoming.raw["message"])? {
        awaited::mark_awaited(cx.tx, &row.id)?;
    }
    if judged::judge_for_mail(engine, cx, incoming)?.is_some_and(|judge| !judge.enforces) {
        judged::queue_for_judge(engine, cx, incoming)?;
    }

    causal_budget::record_delivered_item(cx, &row, incoming.raw.get("delegation"), is_person)?;
    let receipt = Receipt::of(envelope.id, ReceiptStage::Delivered);
    receipts::send(engine, cx, &row.from_device, &receipt)?;
    if let Some(reply_to) = &reply_to {
        let task = message.task_id.as_ref();
        stages::mark_replied(engine, cx, &row.from_device, reply_to, task)?;
    }

    subscriptions::emit_inbox_event(&engine.ipc, cx, &row)?;
    if session.is_cli() {
        notices::record_mail_notice(engine, cx, &row)?;
    }
    cx.mark_session_changed(session.id);
    if session.is_share() {
        engine.shares.is_due = true;
        return Ok(());
    }
    wake::on_item_arrived(engine, cx, &row, &session)
}

/// Whether an item is the first answer to its agent's message, or to its question about a task.
fn is_awaited(
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    message: &Value,
) -> Result<bool, StoreError> {
    let is_automatic = message["metadata"][REPLY_EXTENSION]["automatic"] == true;
    match (item.kind, &item.task_id, &item.reply_to) {
        (ItemKind::Message, Some(task), _) => awaited::take_question(cx.tx, item.session, task),
        (ItemKind::Message, None, Some(_)) if is_automatic && !item.wake_hint => Ok(false),
        (ItemKind::Message, None, Some(sent)) => {
            awaited::take_reply(cx.tx, item.session, &item.from_device, sent, is_automatic)
        }
        _ => Ok(false),
    }
}

/// Returns the message with its verified sender, replacing any provenance that the peer claimed.
///
/// Spec: §6.6
fn with_provenance(payload: &Value, sender: &RealmDevice, agent: &SessionName) -> Value {
    let mut message = payload.get("message").cloned().unwrap_or_default();
    if let Some(metadata) = message.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove(approvers::EXTENSION);
    }
    let RealmDevice { machine, person, label, .. } = sender.clone();
    Provenance::new(person, machine, label, Some(agent.clone())).stamp(&mut message);
    message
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

fn count_attachments(message: &Message) -> u64 {
    message
        .parts
        .iter()
        .filter(|part| !matches!(part.content, messaging_core::a2a::Content::Text(_)))
        .count() as u64
}
