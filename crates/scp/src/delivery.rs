//! Turns the daemon's mail into numbered deliveries, and adds the server's own notices.

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::json::utf16_cut;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{ConsentClass, InboxItem, Kinship, REPLY_EXTENSION, TaskOrMessage};
use messaging_runtime::clock::wall;

use crate::address::{MAILBOX, ScpAddress};
use crate::broker::ScpBroker;
use crate::envelope::{
    PLAIN_TEXT, ScpAttachment, ScpDataClass, ScpEnvelope, ScpMessageBody, ScpMessageKind,
    ScpMessageMetadata, ScpSender, ScpSenderClaims,
};
use crate::error::{ScpResult, not_found_as_none};
use crate::limits::{ATTACHMENTS, HOP_MAX, WEEK_S};
use crate::protocol::{ScpTimestamp, derived_id, is_message_id, new_id};
use crate::rules::native::{self, Admission};
use crate::store::{self, SYSTEM, ScpDelivery, ScpParticipant, ScpSentCopy};
use crate::watch::{self, ScpWatchEvent};

/// The daemon's record of a message. The sender writes the message's [`ScpMessageMetadata`], but cannot
/// forge `from` and `relation`.
pub(crate) struct ScpIncomingMail<'a> {
    pub(crate) envelope: Ulid,
    pub(crate) from: ScpAddress,
    pub(crate) message_id: &'a str,
    pub(crate) context: &'a str,
    pub(crate) reply_to: Option<Ulid>,
    /// Its kind, unless the extension has one.
    pub(crate) kind: ScpMessageKind,
    pub(crate) requires_reply: bool,
    pub(crate) relation: Option<Kinship>,
    pub(crate) task: Option<Ulid>,
    pub(crate) sent_at: Ms,
    pub(crate) expires: Ms,
}

/// Records an item that has reached an endpoint's session, after any that are still waiting.
pub(crate) async fn record_arrival(
    broker: &ScpBroker,
    row: &ScpParticipant,
    item: &InboxItem,
) -> ScpResult<()> {
    if !is_caught_up(broker, row) {
        // The periodic work looks again once the policy is valid.
        broker.policy.reload();
        if broker.policy.check().is_err() && !row.is_human() {
            return Ok(());
        }
        return crate::link::catch_up(broker, row).await;
    }
    if record_item(broker, row, item).await? == Admission::Deferred {
        broker.with_live_state(&row.id, |live| live.is_caught_up = false);
    }
    Ok(())
}

pub(crate) fn is_caught_up(broker: &ScpBroker, row: &ScpParticipant) -> bool {
    broker.with_live_state(&row.id, |live| live.is_caught_up)
}

/// Records an endpoint's unread items, which come oldest first. One that must wait holds back its sender's later ones.
pub(crate) async fn record_backlog(
    broker: &ScpBroker,
    row: &ScpParticipant,
    items: impl Iterator<Item = &InboxItem>,
) -> ScpResult<()> {
    let mut waiting_senders = Vec::new();
    for item in items {
        let sender = (&item.from.person, &item.from.label, &item.from.agent);
        if !waiting_senders.contains(&sender)
            && record_item(broker, row, item).await? == Admission::Deferred
        {
            waiting_senders.push(sender);
        }
    }
    broker.with_live_state(&row.id, |live| live.is_caught_up = waiting_senders.is_empty());
    Ok(())
}

/// Records an item as a delivery with a sequence number.
async fn record_item(
    broker: &ScpBroker,
    row: &ScpParticipant,
    item: &InboxItem,
) -> ScpResult<Admission> {
    let agent = item.from.agent.clone().map_or_else(|| MAILBOX.parse(), Ok)?;
    let from = broker.daemon_link()?.device.address(
        item.from.person.clone(),
        item.from.label.clone(),
        agent,
    );
    let message_id = item.message_id.as_untrusted();
    let is_being_sent = from.is_local() && broker.sending.borrow().contains(message_id);
    if is_being_sent || broker.db.delivery_by_envelope(&row.id, &item.id)?.is_some() {
        return Ok(Admission::Admitted);
    }

    let get_params = GetItem { key: row.key.clone(), id: item.id, message: true };
    let Some(entry) = not_found_as_none(broker.call::<ipc::InboxGet>(&get_params).await)? else {
        return Ok(Admission::Refused);
    };

    let metadata = entry.message.as_ref().and_then(|message| message.members().get("metadata"));
    let is_automatic =
        metadata.is_some_and(|metadata| metadata[REPLY_EXTENSION]["automatic"] == true);
    let admission = native::admit_arrival(broker, row, &from, item, is_automatic).await?;
    if admission != Admission::Admitted {
        return Ok(admission);
    }

    let is_task = item.kind == TaskOrMessage::Task;
    let kind = if item.reply_to.is_some() {
        ScpMessageKind::Reply
    } else if is_task || item.require_reply.is_some() {
        ScpMessageKind::Request
    } else {
        ScpMessageKind::Message
    };
    let mail = ScpIncomingMail {
        envelope: item.id,
        from,
        message_id,
        context: item.context_id.as_untrusted(),
        reply_to: item.reply_to,
        kind,
        requires_reply: item.require_reply == Some(true)
            && item.consent != Some(ConsentClass::Guarded),
        relation: item.relation,
        task: if is_task { item.task_id } else { None },
        sent_at: item.sent_at,
        expires: item.exp,
    };
    let delivery = build_delivery(
        broker,
        row,
        &mail,
        &entry.message.as_ref().map(ScpMessageMetadata::of).unwrap_or_default(),
    )?;

    let (_, is_new) = broker.db.write(|tx| store::insert_delivery(tx, &delivery))?;
    if is_new {
        announce(broker, &delivery).await;
    }
    Ok(admission)
}

pub(crate) fn build_delivery(
    broker: &ScpBroker,
    to: &ScpParticipant,
    mail: &ScpIncomingMail<'_>,
    extension: &ScpMessageMetadata,
) -> ScpResult<ScpDelivery> {
    let ScpIncomingMail { envelope, message_id, context, sent_at, .. } = *mail;
    let is_id_taken = broker
        .db
        .delivery_by_id(&to.id, message_id)?
        .is_some_and(|other| other.envelope != envelope)
        || !broker.db.sent_copies(&to.id, message_id)?.is_empty();
    let replied_to_copy =
        mail.reply_to.map(|id| broker.db.sent_copy(&to.id, &id)).transpose()?.flatten();
    let reply_to = match (replied_to_copy, &extension.reply_to) {
        (Some(sent), _) => Some(sent.id),
        (None, Some(id)) if broker.db.is_in_thread(id, context)? => Some(id.clone()),
        _ => None,
    };
    // A path means nothing on another machine, and a stranger must not point a model at a local file.
    let max_attachments = if mail.from.is_local() { ATTACHMENTS } else { 0 };
    let paths = extension.attachments.iter().take(max_attachments);
    let lifetime = extension.ttl_s.unwrap_or(WEEK_S).saturating_mul(1_000);
    let relation = to_kinship(mail, to);
    let grant = match &to.grant {
        Some(id) if relation == Some(Kinship::Parent) => broker.db.grant(id)?,
        _ => None,
    };

    let head = ScpEnvelope {
        seq: None,
        id: if is_message_id(message_id) && !is_id_taken {
            message_id.to_owned()
        } else {
            derived_id("msg", sent_at, envelope.as_str())
        },
        thread: thread_of(context),
        reply_to,
        kind: extension.kind.unwrap_or(mail.kind),
        from: build_sender(broker, &mail.from, extension)?,
        to: to.address(),
        body: ScpMessageBody {
            text: None,
            mime: truncate(&extension.mime).unwrap_or_else(|| PLAIN_TEXT.to_owned()),
        },
        data_class: extension.data_class.unwrap_or_default(),
        attachments: paths.map(|path| ScpAttachment { path: path.clone() }).collect(),
        hop: extension.hop.unwrap_or(0).min(HOP_MAX),
        created_at: ScpTimestamp(sent_at),
        expires_at: ScpTimestamp(mail.expires.min(sent_at.plus(lifetime))),
        require_reply: True::when(mail.requires_reply),
        relation,
        parent_key: grant.and_then(|grant| grant.steer_key),
    };
    Ok(ScpDelivery { task: mail.task, ..ScpDelivery::new(to, envelope, head) })
}

/// Returns the thread of the daemon's context id, which may be too long for one.
pub(crate) fn thread_of(context: &str) -> String {
    if context.len() <= 64 { context.to_owned() } else { derived_id("thr", Ms(0), context) }
}

/// Translates the daemon's relation. In SCP every ancestor is a parent, except above a spawned worker, whose parent is its spawner.
fn to_kinship(mail: &ScpIncomingMail<'_>, to: &ScpParticipant) -> Option<Kinship> {
    match mail.relation? {
        _ if mail.from.is_human() || to.is_human() => None,
        Kinship::Ancestor if to.keeper.is_none() => Some(Kinship::Parent),
        relation => Some(relation),
    }
}

fn truncate(word: &Option<String>) -> Option<String> {
    word.as_deref().map(|word| utf16_cut(word, 64).to_owned())
}

fn build_sender(
    broker: &ScpBroker,
    from: &ScpAddress,
    extension: &ScpMessageMetadata,
) -> ScpResult<ScpSender> {
    // A sender is believed that it has no terminal, but not that it has one.
    let tty = extension.tty.filter(|tty| !tty);
    if let Some(row) = broker.endpoint_at(from) {
        return Ok(ScpParticipant { is_script: tty.is_some(), ..row }.sender());
    }
    let claims = ScpSenderClaims {
        harness: truncate(&extension.harness),
        model: truncate(&extension.model),
        tty,
    };
    let sender = ScpSender {
        human: True::when(from.is_human()),
        ..ScpSender::local(broker.format_address(from), broker.id_of(from)?, claims)
    };
    let auth_label = |name: &str| format!("{}{name}", broker.options.protocol.pick("kyora-", ""));
    Ok(match from {
        ScpAddress::Local(_) => sender,
        ScpAddress::Own(label, _) => ScpSender {
            auth: auth_label("account+bridge"),
            machine: Some(label.to_string()),
            ..sender
        },
        ScpAddress::Other(person, label, _) => ScpSender {
            auth: auth_label("contact"),
            machine: Some(label.to_string()),
            user: person.to_string(),
            account: Some(person.to_string()),
            ..sender
        },
    })
}

/// Builds a notice from the server itself. An endpoint gets at most one for each `about`.
pub(crate) fn build_notice(
    to: &ScpParticipant,
    about: Ulid,
    thread: String,
    words: String,
) -> ScpDelivery {
    let head = ScpEnvelope {
        seq: None,
        id: new_id("msg"),
        thread,
        reply_to: None,
        kind: ScpMessageKind::Status,
        from: ScpSender::local(
            "me/relay".to_owned(),
            SYSTEM.to_owned(),
            ScpSenderClaims::default(),
        ),
        to: to.address(),
        body: ScpMessageBody { text: None, mime: PLAIN_TEXT.to_owned() },
        data_class: ScpDataClass::Public,
        attachments: Vec::new(),
        hop: 0,
        created_at: ScpTimestamp::now(),
        expires_at: ScpTimestamp(wall().plus(WEEK_S * 1_000)),
        require_reply: None,
        relation: None,
        parent_key: None,
    };
    ScpDelivery { notice: Some(words), ..ScpDelivery::new(to, about, head) }
}

/// Wakes the calls that wait for mail, and tells the watchers.
pub(crate) async fn announce(broker: &ScpBroker, ScpDelivery { head, endpoint, .. }: &ScpDelivery) {
    broker.wake_waiters();
    if let Ok(recipient) = broker.endpoint(endpoint) {
        let event = ScpWatchEvent::Message {
            id: &head.id,
            thread: &head.thread,
            kind: head.kind,
            from: &head.from.address,
            to: [&head.to],
            hop: head.hop,
        };
        let to = ScpAddress::Local(recipient.handle);
        // The server's own notices have no sender to hide.
        let from = if head.from.endpoint == SYSTEM {
            None
        } else {
            broker.parse_address(&head.from.address).ok()
        };
        watch::notify_message(broker, [from.as_ref().unwrap_or(&to), &to], &event).await;
    }
}

/// Records the stage of a message to another device. A refusal or an expiry becomes a notice to its sender.
pub(crate) fn record_stage(
    broker: &ScpBroker,
    sent: ScpSentCopy,
    stage: Stage,
    code: Option<Code>,
) -> ScpResult<()> {
    broker.wake_waiters();
    if !sent.is_pending || matches!(stage, Stage::Accepted | Stage::Relayed | Stage::Held) {
        return Ok(());
    }

    let notice_text =
        format!("your message {} to {} {}", sent.id, sent.address, describe_failure(stage, code));
    let mut notice = build_notice(
        &broker.endpoint(&sent.endpoint)?,
        sent.envelope,
        sent.thread.clone(),
        notice_text,
    );
    notice.head.reply_to = Some(sent.id.clone());
    Ok(broker.db.write(|tx| {
        if matches!(stage, Stage::Rejected | Stage::Expired) {
            store::insert_delivery(tx, &notice)?;
        }
        store::put_sent(tx, &ScpSentCopy { is_pending: false, ..sent })
    })?)
}

/// Describes a failed delivery. An expired message may have arrived, if only its receipt was lost.
fn describe_failure(stage: Stage, code: Option<Code>) -> String {
    let outcome =
        if stage == Stage::Expired { "may not have arrived" } else { "was not delivered" };
    format!("{outcome}: {}", code.map_or(stage.as_str(), Code::as_str))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rejection_is_reported_as_not_delivered() {
        assert_eq!(describe_failure(Stage::Expired, None), "may not have arrived: expired");
        assert_eq!(
            describe_failure(Stage::Rejected, Some(Code::Expired)),
            "was not delivered: expired"
        );
    }
}
