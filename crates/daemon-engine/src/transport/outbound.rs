//! Seals, records and queues an outgoing message in one transaction.
//! Spec: §5 "Sealing", §8.2 `msg.send`, §6.1
//!
//! Queuing only marks the outbox as due; `DaemonEngine::run_due` flushes it after the input. The
//! text that an agent sends is stored beside the delivery record, for its person to read, unless
//! `retention.sentText` is off.

use messaging_core::code::{Code, Failure};
use messaging_core::envelope::{Class, End, SealedType};
use messaging_core::ids::{MachineId, PersonId, SessionName, Ulid};
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};
use messaging_core::random;
use messaging_core::seal::{SealRequest, SealedEnvelope, seal, seal_padded, seal_xwing};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_directory_client::RequiredFreshness;
use messaging_ipc::error::{Reason, Refusal};
use messaging_store::StoreError;
use serde_json::Value;

use crate::access::Permit;
use crate::access::outgoing::{MailPurpose, OutgoingContent, Sealing};
use crate::clients::causal_budget::CausalPosition;
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::realm::{self, EnvelopeRecipient};
use crate::store::outbox::{NewOutboxRow, SealKeys};
use crate::store::sent::{self, SentRow, StageChange as Stepped};
use crate::store::sent_text;
use crate::store::sessions::SessionRow;
use crate::store::tasks::TaskRow;
use crate::transport::outbox;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::{access, inbound};

/// An envelope before it is sealed.
pub(crate) struct UnsealedEnvelope<'a> {
    pub(crate) kind: SealedType,
    /// The sending session, or `None` if the device or the person sends.
    pub(crate) from_agent: Option<&'a SessionName>,
    pub(crate) to: &'a EnvelopeRecipient,
    pub(crate) reply_to: Option<Ulid>,
    pub(crate) payload: &'a Value,
    /// The send time.
    pub(crate) at: Ms,
}

/// Mail from a session on this device to an agent.
pub(crate) struct OutgoingMail<'a> {
    /// The envelope's id, if its agent was given one while the message was held.
    pub(crate) id: Option<Ulid>,
    pub(crate) session: &'a SessionRow,
    /// The addressed session; `agent` is set.
    pub(crate) to: &'a EnvelopeRecipient,
    pub(crate) message_id: &'a str,
    pub(crate) context_id: &'a str,
    pub(crate) task_id: Option<Ulid>,
    pub(crate) reply_to: Option<Ulid>,
    pub(crate) purpose: MailPurpose,
    /// The mail's position in a message chain.
    pub(crate) place: &'a CausalPosition,
    /// The complete payload of the message.
    pub(crate) payload: &'a Value,
}

/// A sealed envelope, with the fields for its outbox row.
pub(crate) struct SealedOutboxEnvelope {
    pub(crate) id: Ulid,
    pub(crate) ts: Ms,
    pub(crate) exp: Ms,
    to: (MachineId, PersonId),
    kind: SealedType,
    class: Class,
    pub(crate) envelope: SealedEnvelope,
    pub(crate) keys: SealKeys,
}

/// Mail that is sealed, and not sent yet.
pub(crate) struct PreparedMail {
    /// The delivery record, in stage `accepted`.
    pub(crate) row: SentRow,
    place: CausalPosition,
    /// The text, if sent text is stored.
    copy: Option<String>,
    sealed: SealedOutboxEnvelope,
}

impl PreparedMail {
    /// Leaves out the text, which is stored with the message's first copy.
    pub(crate) fn without_stored_text(self) -> Self {
        Self { copy: None, ..self }
    }
}

/// Seals mail; nothing is written.
///
/// Errors: `no_identity`, `not_member`; `no_recipients` or `unknown_device` for a device that is not current; `invalid_request`,
/// `too_large`; `rate_limited` for a full outbox, or for the session's budget of local mail; `invalid_state` for a revoked key.
pub(crate) fn prepare(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &OutgoingMail<'_>,
) -> CallResult<PreparedMail> {
    if engine.realm.is_key_revoked(&mail.to.device) {
        return Err(Reason::KeyRevoked.refusal(Code::InvalidState).into());
    }

    let is_local = engine.home.machine.as_ref() == Some(&mail.to.device);
    if is_local {
        let rate_limit_wait_ms = engine.budgets.wait_local(&mail.session.name, 1, cx.mono());
        if rate_limit_wait_ms > 0 {
            return Err(Refusal::rate_limited(rate_limit_wait_ms).into());
        }
    } else {
        outbox::check_open(&engine.link, cx.tx)?;
    }
    let content = OutgoingContent::Mail {
        from: mail.session,
        purpose: mail.purpose,
        reply_to: mail.reply_to,
    };
    let envelope = UnsealedEnvelope {
        kind: SealedType::Message,
        from_agent: Some(&mail.session.name),
        to: mail.to,
        reply_to: mail.reply_to,
        payload: mail.payload,
        at: cx.wall(),
    };
    let permit = access::decide(&engine.rules(cx), cx, Sealing { content, envelope })??;
    let sealed = seal_until(engine, cx, &permit, mail.id, permit.at.plus(TTL_MS))?;
    // The mail was sealed to an outdated record of its recipient, and waits for a new lookup.
    let required_freshness =
        key_directory::pending_freshness(&engine.key_directory, &mail.to.person);
    let deferral_code = required_freshness.map(|_| Code::DirectoryUnavailable);
    let row =
        build_sent_row(mail, sealed.id, sealed.ts, sealed.exp, (Stage::Accepted, deferral_code));
    let keeps_sent_text = engine.config.retention.sent_text;
    let sent_text =
        if keeps_sent_text { mail.payload.get("message").map(Value::to_string) } else { None };
    Ok(PreparedMail { row, place: mail.place.clone(), copy: sent_text, sealed })
}

/// Records mail that this device refuses to send. Nothing is sealed or sent.
pub(crate) fn record_refused(
    cx: &mut TurnContext<'_, '_>,
    mail: &OutgoingMail<'_>,
    code: Code,
) -> Result<SentRow, StoreError> {
    let refused_at = cx.wall();
    let row = build_sent_row(
        mail,
        mail.id.unwrap_or_else(|| cx.ulid()),
        refused_at,
        refused_at.plus(TTL_MS),
        (Stage::Rejected, Some(code)),
    );
    sent::insert(cx.tx, &row)?;
    sent::set_stage(cx.tx, &row, Some(refused_at))?;
    mail.place.write(cx, &row.id, &row.context_id)?;
    Ok(row)
}

/// Stores a prepared message and queues its envelope. Mail to this device is delivered at once, and
/// its record has the resulting stage.
pub(crate) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    prepared: PreparedMail,
) -> CallResult<SentRow> {
    let PreparedMail { row, place, copy, sealed } = prepared;
    if !engine.is_this_device(&row.to_device) {
        place.write(cx, &row.id, &row.context_id)?;
        record_sent(cx, &row, copy.as_deref())?;

        queue(engine, cx, &sealed)?;
        return Ok(row);
    }
    let checked_envelope = sealed.envelope.into_checked()?;
    place.write(cx, &row.id, &row.context_id)?;
    record_sent(cx, &row, copy.as_deref())?;
    if let Some(from) = &row.session_name {
        // Cannot fail: `prepare` checked the session's budget in this same turn.
        let _ = engine.budgets.take_local(from, engine.config.local.per_minute, cx.mono());
    }
    inbound::process_local_envelope(engine, cx, checked_envelope)?;
    sent::get(cx.tx, &row.id)?.ok_or(CallError::Store(StoreError::Other))
}

fn record_sent(
    cx: &mut TurnContext<'_, '_>,
    row: &SentRow,
    copy: Option<&str>,
) -> Result<(), StoreError> {
    sent::insert(cx.tx, row)?;
    match copy {
        Some(message) => sent_text::insert(cx.tx, &row.id, message),
        None => Ok(()),
    }
}

/// Queues a sealed task update or cancel, with a delivery record. No session is notified of its
/// delivery.
pub(crate) fn queue_task_update(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: &EnvelopeRecipient,
    kind: SealedType,
    task: &TaskRow,
    sealed: SealedOutboxEnvelope,
) -> Result<(), StoreError> {
    let stage = Stage::Accepted;
    let row = SentRow {
        id: sealed.id,
        session: None,
        session_name: None,
        to_person: to.person.clone(),
        to_device: to.device,
        to_label: to.label.clone(),
        to_agent: None,
        r#type: kind,
        message_id: String::new(),
        context_id: task.context_id.clone(),
        task_id: Some(task.id),
        reply_to: Some(task.request_id),
        stage,
        code: None,
        history: vec![Stepped { stage, code: None, at: cx.wall() }],
        ts: sealed.ts,
        exp: sealed.exp,
        first_copy: None,
    };
    sent::insert(cx.tx, &row)?;
    queue(engine, cx, &sealed)
}

/// Seals an envelope and queues it. Errors: as [`prepare`], except for a session's sending limits.
pub(crate) fn seal_and_queue(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    unsealed: &Permit<'_, UnsealedEnvelope<'_>>,
) -> CallResult<Ulid> {
    let sealed = seal_envelope(engine, cx, unsealed)?;
    queue(engine, cx, &sealed)?;
    Ok(sealed.id)
}

fn build_sent_row(
    mail: &OutgoingMail<'_>,
    id: Ulid,
    ts: Ms,
    exp: Ms,
    (stage, code): (Stage, Option<Code>),
) -> SentRow {
    SentRow {
        id,
        session: Some(mail.session.id),
        session_name: Some(mail.session.name.clone()),
        to_person: mail.to.person.clone(),
        to_device: mail.to.device,
        to_label: mail.to.label.clone(),
        to_agent: mail.to.agent.clone(),
        r#type: SealedType::Message,
        message_id: mail.message_id.to_owned(),
        context_id: mail.context_id.to_owned(),
        task_id: mail.task_id,
        reply_to: mail.reply_to,
        stage,
        code,
        history: vec![Stepped { stage, code, at: ts }],
        ts,
        exp,
        first_copy: None,
    }
}

/// Seals an envelope. Writes nothing.
///
/// Errors: `no_identity`, `not_member`; `no_recipients`, or `unknown_device` in a directory, for a device that is not current;
/// `invalid_request`, `too_large`.
pub(crate) fn seal_envelope(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    unsealed: &Permit<'_, UnsealedEnvelope<'_>>,
) -> Result<SealedOutboxEnvelope, Failure> {
    seal_until(engine, cx, unsealed, None, unsealed.at.plus(TTL_MS))
}

/// Seals an envelope that expires at `exp`, reusing `id` if it replaces an earlier one.
pub(crate) fn seal_until(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    unsealed: &Permit<'_, UnsealedEnvelope<'_>>,
    id: Option<Ulid>,
    exp: Ms,
) -> Result<SealedOutboxEnvelope, Failure> {
    let signer = engine.signer()?;
    let in_directory = signer.realm.directory().is_some();
    let code = if in_directory { Code::UnknownDevice } else { Code::NoRecipients };
    let device_removed_error = Failure::new(code, "that device was removed");
    let recipient = signer.realm.device(&unsealed.to.device).ok_or(device_removed_error)?;
    let (realm, anchor) =
        signer.realm.id().zip(signer.realm.anchor()).ok_or(device_removed_error)?;

    let from = End {
        person: signer.me.person.clone(),
        device: signer.me.machine,
        agent: unsealed.from_agent.cloned(),
    };
    let to = End {
        person: unsealed.to.person.clone(),
        device: unsealed.to.device,
        agent: unsealed.to.agent.clone(),
    };
    let id = id.unwrap_or_else(|| cx.ulid());
    let ts = unsealed.at;
    let request = SealRequest {
        id,
        kind: unsealed.kind,
        realm: *realm,
        from: &from,
        to: &to,
        ts,
        exp,
        anchor,
        reply_to: unsealed.reply_to,
        payload: unsealed.payload,
        recipient: recipient.enc,
        identity: &signer.keys.identity.signing,
    };

    let ephemeral = random::bytes(cx.rng);
    let nonce = random::bytes(cx.rng);
    // Only the verified roster or statement chooses, so that no answer of a relay can cause a fallback.
    let (envelope, secret) = match &recipient.xwing {
        _ if to.device == from.device => (seal(&request, ephemeral, nonce)?, ephemeral),
        Some(xwing) => seal_xwing(&request, xwing, random::bytes(cx.rng), nonce)
            .map(|(envelope, key)| (envelope, *key))?,
        // If the device's companion is missing, the outbox keeps this copy until it can seal it again.
        None => (seal_padded(&request, ephemeral, nonce)?, ephemeral),
    };
    let keys = SealKeys { secret, recipient: recipient.enc };

    let conv_kind = unsealed.payload.get("conv").and_then(|conv| conv.get("kind"));
    let class = if from.person == to.person {
        Class::Own
    } else if conv_kind.is_some_and(|kind| kind == "request") {
        Class::Request
    } else {
        Class::Contact
    };
    Ok(SealedOutboxEnvelope {
        id,
        ts,
        exp,
        to: (to.device, to.person),
        kind: unsealed.kind,
        class,
        envelope,
        keys,
    })
}

/// Adds a sealed envelope to the outbox.
pub(crate) fn queue(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,

    sealed: &SealedOutboxEnvelope,
) -> Result<(), StoreError> {
    let (device, person) = &sealed.to;
    let kind = sealed.kind;
    crate::store::outbox::insert(
        cx.tx,
        &NewOutboxRow {
            id: &sealed.id,
            to_device: device,
            to_person: person,
            r#type: kind,
            class: sealed.class,
            created_at: sealed.ts,
            exp: sealed.exp,
            envelope: sealed.envelope.text.as_str(),
            fresh_needed: key_directory::pending_freshness(&engine.key_directory, person)
                == Some(RequiredFreshness::First),
            misdated: engine.clock.is_suspect(),
            keys: &sealed.keys,
        },
    )?;
    if kind == SealedType::Message {
        engine.outbox.never_sent.insert(sealed.id);
    }
    // A receipt goes to any sender automatically, so it does not count as contact.
    if kind != SealedType::Receipt {
        realm::note_contact(&mut engine.realm, cx, person);
    }
    engine.outbox.on_row_added();
    Ok(())
}

/// Returns `now`, or a time just after `last` if that is later and peers would accept it.
pub(crate) fn timestamp_after(last: Ms, now: Ms) -> Ms {
    let after = last.plus(1);
    if after > now && after.since(now) <= AHEAD_MS { after } else { now }
}

/// How far task updates may be dated ahead, in ms: the clock skew that peers accept, less a minute.
const AHEAD_MS: u64 = CLOCK_SKEW_MS - 60_000;
