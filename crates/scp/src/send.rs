//! `send`: checks a message for all its recipients, and then hands one copy for each to the daemon.

mod draft;
mod recipients;
mod thread;

use messaging_core::ids::{self, Ulid};
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::{msg, task};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{List, Metadata, Target, True};
use messaging_ipc::shapes::{Kinship, Part, REPLY_EXTENSION, SendResult};
use messaging_runtime::clock::wall;
use serde::Serialize;
use serde_json::{Map, to_value};

use self::draft::ScpMessageDraft;
use crate::address::ScpAddress;
use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::ScpBroker;
use crate::delivery::{self, ScpIncomingMail};
use crate::envelope::{EXTENSION, ScpMessageKind};
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::holds::ScpHoldRef;
use crate::limits::{HOP_MAX, THREAD_MAX, WEEK_S};
use crate::methods::ScpCallContext;
use crate::protocol::{ScpTimestamp, hash, new_id};
use crate::store::{self, ScpDelivery, ScpDeliveryStage, ScpParticipant, ScpSentCopy};
use crate::{inbox, watch};

pub(crate) use draft::ScpSendParams;

/// The maximum number of bytes that the daemon stores in addition to a message's text.
const OVERHEAD_BYTES: usize = 2_048;

struct ScpRecipient {
    address: ScpAddress,
    is_offline: bool,
    last_seen: Option<ScpTimestamp>,
}

#[derive(Serialize)]
pub(crate) struct ScpSendResult {
    pub(crate) id: String,
    pub(crate) thread: String,
    pub(crate) hop: u64,
    pub(crate) deliveries: Vec<ScpSendDelivery>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) duplicate: Option<True>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) held: Option<ScpHoldRef>,
    /// Warnings about recipients that were refused after the message had already been sent to
    /// another recipient.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct ScpSendDelivery {
    pub(crate) endpoint: String,
    pub(crate) address: String,
    /// 0 for a recipient that is no endpoint of this server, or that does not have the message yet.
    pub(crate) seq: i64,
    pub(crate) offline: bool,
    pub(crate) last_seen: Option<ScpTimestamp>,
}

/// A message on its way.
struct ScpOutgoingMessage<'a> {
    broker: &'a ScpBroker,
    sender: &'a ScpParticipant,
    draft: ScpMessageDraft,
    /// The delivery that it answers.
    parent: Option<ScpDelivery>,
    /// A newly generated message id. A repeated call keeps the id from the first call instead.
    new_id: String,
    thread: String,
    digest: String,
}

pub(crate) async fn send(
    call: &ScpCallContext<'_>,
    params: ScpSendParams,
) -> ScpResult<ScpSendResult> {
    post(call, params, false).await
}

pub(crate) async fn post(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpSendParams,
    is_ask: bool,
) -> ScpResult<ScpSendResult> {
    let mut draft = ScpMessageDraft::new(me, params, is_ask)?;
    broker.policy.check()?;
    recipients::check_list(broker, &draft.to)?;

    let parent = draft
        .reply_to
        .as_ref()
        .map(|reference| inbox::resolve_reference(broker, me, reference))
        .transpose()?
        .flatten();
    let replied_to = draft
        .reply_to
        .as_ref()
        .map(|id| thread::replied_to_message(broker, me, id, parent.as_ref()))
        .transpose()?;
    let recipients = recipients::resolve(broker, me, &draft.to, parent.as_ref()).await?;
    if draft.must_stay_local() && recipients.iter().any(|to| !to.address.is_local()) {
        return Err(ScpErrorKind::DataClassRefused
            .error("private data and attachments never leave this machine"));
    }
    let (thread, parent_hop) = match &replied_to {
        Some(posted) => (posted.thread.clone(), Some(posted.hop)),
        None => (thread::thread_for_new_message(broker, me, &draft)?, None),
    };

    let link = broker.daemon_link()?;
    let addresses: Vec<_> =
        recipients.iter().map(|to| link.device.to_session_address(&to.address)).collect();
    let parent_id = replied_to.as_ref().map(|posted| &posted.id);
    let digests = draft.dedup_digests(me, &thread, parent_id, &addresses)?;
    let earlier_copies =
        if digests.is_empty() { Vec::new() } else { broker.db.sent_in_thread(&me.id, &thread)? };
    let original_copy = earlier_copies.into_iter().find(|sent| digests.contains(&sent.digest));
    let digest = original_copy.as_ref().map(|sent| &sent.digest).or(digests.first()).cloned();

    let causal_hop = broker.with_live_state(&me.id, |live| live.causal_hop(wall()));
    let hop = match causal_hop.max(parent_hop) {
        Some(hop) if !me.is_at_terminal() => hop + 1,
        _ => 0,
    };
    if original_copy.is_none() && (hop > HOP_MAX || broker.db.thread_length(&thread)? >= THREAD_MAX)
    {
        if !me.is_human() {
            // The sender must get this refusal, also from a daemon that is too old for the alert.
            let _ = broker.call::<ipc::SessionReportLoop>(&KeyOnly { key: me.key.clone() }).await;
        }
        return Err(loop_guard_error());
    }

    // Also check in advance if there is a `client_id`, because after a rejected send the daemon
    // would answer every retry with the same rejection.
    if original_copy.is_none() && (recipients.len() > 1 || digest.is_some()) {
        let bytes = (draft.body.len() + OVERHEAD_BYTES) as u64;
        let check_params = msg::Check {
            key: me.key.clone(),
            to: List::new(addresses)?,
            bytes,
            reply_to: parent.as_ref().and_then(ScpDelivery::mail_id),
        };
        broker.call::<ipc::MsgCheck>(&check_params).await.map_err(
            |error| match &recipients[..] {
                [only] => error.with_recipient(broker.format_address(&only.address)),
                _ => error,
            },
        )?;
    }
    draft.extension.hop = Some(original_copy.map_or(hop, |sent| sent.hop));
    draft.extension.reply_to = replied_to.map(|posted| posted.id);

    let outgoing = ScpOutgoingMessage {
        broker,
        sender: me,
        draft,
        parent,
        new_id: new_id("msg"),
        thread,
        digest: digest.unwrap_or_default(),
    };
    broker.sending.borrow_mut().insert(outgoing.new_id.clone());
    let outcome = outgoing.send_all(&recipients).await;
    broker.sending.borrow_mut().remove(&outgoing.new_id);
    let outcome = outcome?;

    // A copy that the judge passed while the others were being sent has no number yet.
    let waiting = outcome.deliveries.iter().filter(|delivery| delivery.seq == 0);
    for row in waiting.filter_map(|delivery| broker.endpoint(&delivery.endpoint).ok()) {
        // An absent endpoint catches up when it returns.
        let _ = crate::link::catch_up(broker, &row).await;
    }

    outgoing.close_parent().await?;
    Ok(outcome)
}

/// Whether the last message that an endpoint read has ended its chain.
pub(crate) fn has_no_hop_left(broker: &ScpBroker, sender: &ScpParticipant) -> bool {
    !sender.is_human()
        && broker.with_live_state(&sender.id, |live| live.causal_hop(wall())) >= Some(HOP_MAX)
}

pub(crate) fn loop_guard_error() -> ScpError {
    ScpErrorKind::LoopGuard
        .error(format!("a chain has at most {HOP_MAX} hops, and a thread {THREAD_MAX} messages"))
}

/// Returns the refusal that a rate limit, a loop guard or a list of agents would now give a message. Nothing is sent or counted.
pub(crate) async fn predict_refusal(
    broker: &ScpBroker,
    from: &ScpParticipant,
    to: &ScpAddress,
    reply_to: Option<Ulid>,
) -> ScpResult<Option<ScpError>> {
    let to = List::new(vec![broker.daemon_link()?.device.to_session_address(to)])?;
    let check_params = msg::Check { key: from.key.clone(), to, bytes: 0, reply_to };
    let refusal = broker.call::<ipc::MsgCheck>(&check_params).await.err();
    if let Some(error) = refusal.as_ref().filter(|error| error.kind == ScpErrorKind::NotOnAgentList)
    {
        return Ok(Some(error.kind.error(
            "the person has limited this contact to other agents; see `messaging grant list`",
        )));
    }
    Ok(refusal
        .filter(|error| matches!(error.kind, ScpErrorKind::LoopGuard | ScpErrorKind::RateLimited)))
}

impl ScpOutgoingMessage<'_> {
    async fn send_all(&self, recipients: &[ScpRecipient]) -> ScpResult<ScpSendResult> {
        let mut outcome = ScpSendResult {
            id: self.new_id.clone(),
            thread: self.thread.clone(),
            hop: self.draft.extension.hop.unwrap_or(0),
            deliveries: Vec::new(),
            duplicate: None,
            held: None,
            warnings: Vec::new(),
        };

        for (number, ScpRecipient { address, is_offline, last_seen }) in
            recipients.iter().enumerate()
        {
            let display_address = self.broker.format_address(address);
            let copy_result = match self.send_copy(number, address, &outcome.id).await {
                Ok(result) => {
                    if is_undelivered(&result) && outcome.held.is_none() {
                        outcome.held = ScpHoldRef::fetch(self.broker, result.envelope_id).await;
                    }
                    self.record_sent_copy(address, result).await
                }
                Err(error) => Err(error),
            };
            let (id, seq) = match copy_result {
                Ok(copy_result) => copy_result,
                // Once one recipient has the message, returning an error would make the client send
                // it again. That is only safe with a `client_id`.
                Err(error)
                    if number == 0
                        || (self.draft.client_id.is_some()
                            && error.kind == ScpErrorKind::Unavailable) =>
                {
                    return Err(error.with_recipient(display_address));
                }
                Err(error) => {
                    outcome
                        .warnings
                        .push(format!("not delivered to {display_address}: {}", error.kind.code()));
                    continue;
                }
            };
            outcome.id = id;
            outcome.deliveries.push(ScpSendDelivery {
                endpoint: self.broker.id_of(address)?,
                address: display_address,
                seq,
                offline: *is_offline,
                last_seen: *last_seen,
            });
        }

        outcome.duplicate = True::when(outcome.id != self.new_id);
        Ok(outcome)
    }

    /// If `to` sent the message that this one replies to, returns the daemon's id of that message.
    fn replied_to_id(&self, to: &ScpAddress) -> Option<Ulid> {
        self.parent
            .as_ref()
            .filter(|parent| parent.head.from.address == self.broker.format_address(to))?
            .mail_id()
    }

    async fn send_copy(&self, number: usize, to: &ScpAddress, id: &str) -> ScpResult<SendResult> {
        #[derive(Serialize)]
        struct ScpReplyMetadata {
            required: bool,
        }
        let ScpMessageDraft { body, client_id, extension, requires_reply, .. } = &self.draft;
        let mut metadata = Map::from_iter([(EXTENSION.to_owned(), to_value(extension)?)]);
        if extension.kind == Some(ScpMessageKind::Request) {
            metadata.insert(
                REPLY_EXTENSION.to_owned(),
                to_value(ScpReplyMetadata { required: *requires_reply })?,
            );
        }
        let target = Target::Agent(ids::Address::parse(
            self.broker.daemon_link()?.device.to_session_address(to).as_str(),
        )?);
        let send_params = msg::Send {
            message_id: Some(id.parse()?),
            context_id: Some(self.thread.parse()?),
            metadata: Some(Metadata::parse(metadata)?),
            reply_to: self.replied_to_id(to),
            idempotency_key: client_id
                .as_ref()
                .map(|id| hash(&format!("{number} {id}")).parse())
                .transpose()?,
            ..msg::Send::new(self.sender.key.clone(), target, List::new(vec![Part::text(body)])?)
        };
        let result = self
            .broker
            .call::<ipc::MsgSend>(&send_params)
            .await?
            .results
            .pop()
            .ok_or_else(ScpError::unavailable)?;
        match result.code {
            Some(code) if result.stage == Stage::Rejected => {
                // A rejected result has no time to wait, so ask the guard for it.
                let rejection_error = ScpError::rejected(code);
                let timed =
                    predict_refusal(self.broker, self.sender, to, send_params.reply_to).await?;
                Err(timed
                    .filter(|timed| timed.kind == rejection_error.kind)
                    .unwrap_or(rejection_error))
            }
            _ => Ok(result),
        }
    }

    /// Stores a copy that the daemon has accepted, and its delivery if the recipient is an endpoint. Returns its id and `seq`.
    async fn record_sent_copy(
        &self,
        to: &ScpAddress,
        result: SendResult,
    ) -> ScpResult<(String, i64)> {
        let Self { broker, sender, draft, .. } = self;
        let is_pending = !to.is_local() || is_undelivered(&result);
        let sent_copy =
            broker.db.sent_copy(&sender.id, &result.envelope_id)?.unwrap_or_else(|| ScpSentCopy {
                envelope: result.envelope_id,
                endpoint: sender.id.clone(),
                id: result.message_id,
                thread: self.thread.clone(),
                address: broker.format_address(to),
                hop: draft.extension.hop.unwrap_or(0),
                digest: self.digest.clone(),
                sent_at: Some(wall()),
                expires: wall().plus(draft.extension.ttl_s.unwrap_or(WEEK_S).min(WEEK_S) * 1_000),
                is_pending,
            });
        if sent_copy.digest != self.digest {
            return Err(ScpError::invalid("this client_id was used for another message"));
        }

        let delivery_for = |row: ScpParticipant| {
            let mail = ScpIncomingMail {
                envelope: sent_copy.envelope,
                from: ScpAddress::Local(sender.handle.clone()),
                message_id: &sent_copy.id,
                context: &sent_copy.thread,
                reply_to: self.replied_to_id(to),
                kind: ScpMessageKind::Message,
                requires_reply: draft.requires_reply,
                relation: kinship(broker, sender, &row),
                task: None,
                sent_at: wall(),
                expires: sent_copy.expires,
            };
            delivery::build_delivery(broker, &row, &mail, &draft.extension)
        };
        let receiver = if is_pending { None } else { broker.endpoint_at(to) };
        if let Some(row) = &receiver
            && broker.daemon_link()?.held.borrow().contains(&row.id)
            && !delivery::is_caught_up(broker, row)
        {
            crate::link::catch_up(broker, row).await?;
        }
        let delivery = receiver.map(delivery_for).transpose()?;

        let detail = ScpAuditDetail {
            to: Some(sent_copy.address.clone()),
            kind: draft.extension.kind,
            hop: Some(sent_copy.hop),
            ..ScpAuditDetail::default()
        };
        let stored_delivery = broker.db.write(|tx| {
            store::put_sent(tx, &sent_copy)?;
            if sent_copy.id == self.new_id {
                store::append_audit_entry(
                    tx,
                    &ScpAuditEntry::new("send", sender.address(), detail)
                        .with_reference(&sent_copy.id),
                )?;
            }
            delivery.as_ref().map(|one| store::insert_delivery(tx, one)).transpose()
        })?;

        if let (Some(one), Some((_, true))) = (&delivery, stored_delivery) {
            delivery::announce(broker, one).await;
        } else if broker.endpoint_at(to).is_none() && sent_copy.id == self.new_id {
            let event = watch::ScpWatchEvent::Message {
                id: &sent_copy.id,
                thread: &sent_copy.thread,
                kind: draft.extension.kind.unwrap_or_default(),
                from: &sender.address(),
                to: [&sent_copy.address],
                hop: sent_copy.hop,
            };
            let from = ScpAddress::Local(sender.handle.clone());
            watch::notify_message(broker, [&from, to], &event).await;
        }
        Ok((sent_copy.id, stored_delivery.map_or(0, |(seq, _)| seq)))
    }

    /// Acknowledges the message that this one answers, and completes its task.
    async fn close_parent(&self) -> ScpResult<()> {
        let Self { broker, sender, parent: Some(parent), .. } = self else { return Ok(()) };
        if !parent.is_answered
            && let Some(task_id) = parent.task
        {
            let update = task::Update {
                key: sender.key.clone(),
                task_id,
                state: Some(TaskState::Completed),
                message: Some(List::new(vec![Part::text(&self.draft.body)])?),
                artifact: None,
                append: false,
                last_chunk: None,
                metadata: None,
            };
            // The requester may have cancelled it; the reply is sent all the same.
            let _ = broker.call::<ipc::TaskUpdate>(&update).await;
        }
        inbox::acknowledge(broker, sender, &[parent.seq]).await?;
        inbox::mark_stage(broker, sender, &[parent.seq], ScpDeliveryStage::Answered).map(drop)
    }
}

/// Whether a message still waits on this device: in the outbox, or for the judge or the person.
fn is_undelivered(result: &SendResult) -> bool {
    matches!(result.stage, Stage::Accepted | Stage::Held)
}

/// Returns the relation that the daemon gives a message between two endpoints, without asking it.
fn kinship(broker: &ScpBroker, from: &ScpParticipant, to: &ScpParticipant) -> Option<Kinship> {
    if to.keeper.is_some() && to.parent.as_ref() == Some(&from.id) {
        Some(Kinship::Parent)
    } else if broker.ancestors(to).contains(&from.id) {
        Some(Kinship::Ancestor)
    } else {
        broker.ancestors(from).contains(&to.id).then_some(Kinship::Child)
    }
}
