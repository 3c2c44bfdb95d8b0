//! Converts stored rows to IPC results.
//! Spec: §8.2

use messaging_core::delegation::DelegationGrant;
use messaging_core::ids::{Label, MachineId, PersonId, SessionAddress, SessionName, Ulid};
use messaging_core::json::utf16_cut;
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::{self, Flag};
use messaging_core::stage::Stage;
use messaging_ipc::readable::ReadableText;
use messaging_ipc::shapes::{
    A2aObject, DelegationSummary, InboxItem, InboxStage, PeerRef, REPLY_EXTENSION, StageAt,
    TaskOrMessage,
};
use messaging_store::{StoreError, StoreReader};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::reading::ReadingItem;
use crate::access::{self, Permit};
use crate::engine::DaemonEngine;
use crate::store::held;
use crate::store::inbox::{self, InboxRow, ItemKind};
use crate::store::sent::SentRow;
use crate::turn::ctx::TurnContext;

/// Builds a fully qualified reference to a message's peer. It has no address if the peer is a
/// person rather than an agent.
pub(crate) fn peer(
    person: &PersonId,
    device: MachineId,
    label: &Label,
    agent: Option<&SessionName>,
) -> PeerRef {
    PeerRef {
        person: person.clone(),
        device,
        label: label.clone(),
        agent: agent.cloned(),
        address: agent.map(|agent| SessionAddress::new(person, agent, label)),
    }
}

/// Returns all delivery stages of a sent message.
pub(crate) fn stage_history(row: &SentRow) -> Vec<StageAt> {
    let to_stage_at = |step: &crate::store::sent::StageChange| StageAt {
        stage: step.stage,
        code: step.code,
        at: step.at,
    };
    row.history.iter().map(to_stage_at).collect()
}

fn to_a2a_object(message: &Value) -> A2aObject {
    A2aObject::new(message.as_object().cloned().unwrap_or_default())
}

/// Whether a message says that a person gave it as an answer, in place of an agent.
pub(crate) fn is_persons_answer(message: &Value) -> bool {
    message["metadata"][REPLY_EXTENSION]["byPerson"] == true
}

/// Returns a received message, whether it is held or delivered, for the person.
pub(crate) fn received_message(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<Value>, StoreError> {
    if let Some(item) = inbox::by_id(view, id)? {
        return inbox::message(view, &Permit::for_person(&item));
    }
    let Some(request) = held::by_id(view, id)? else { return Ok(None) };
    Ok(held::contents(view, &request)?.map(|(_, mut payload)| payload["message"].take()))
}

/// Returns the text parts of an A2A message, joined by newlines.
pub(crate) fn message_text(message: &Value) -> String {
    to_a2a_object(message).text()
}

/// Returns all that a model could read of a payload: its message, and what its delegation chain adds.
pub(crate) fn readable_content(payload: &Value) -> String {
    let chain = Vec::<DelegationGrant>::deserialize(&payload["delegation"]).ok();
    let summary = chain.as_deref().and_then(messaging_core::delegation::DelegationSummary::of);
    readable_with_chain(
        &payload["message"],
        summary.and_then(|summary| DelegationSummary::deserialize(json!(summary)).ok()),
    )
}

/// Like [`readable_content`], for a stored message.
pub(crate) fn readable_with_chain(message: &Value, chain: Option<DelegationSummary>) -> String {
    let scope = json!(chain.as_ref().map(|chain| &chain.scope));
    // The sender and the recipient are shown anyway.
    let addresses = json!(chain.filter(|chain| chain.depth > 1).map(|chain| chain.addresses));
    ReadableText::of(&to_a2a_object(message))
        .with("scope", &scope)
        .with("chain", &addresses)
        .into_untrusted()
}

/// Returns the pre-filter's warnings about a payload.
pub(crate) fn warnings(payload: &Value) -> Vec<Flag> {
    prefilter::warnings(&readable_content(payload))
}

/// Returns the start of an A2A message's text. Spec: §8.2
pub(crate) fn preview(message: &Value) -> String {
    utf16_cut(&message_text(message), PREVIEW_UNITS).to_owned()
}

/// Converts the rows that their sessions may read, and skips the others.
pub(crate) fn readable_items(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    rows: &[InboxRow],
) -> Result<Vec<InboxItem>, StoreError> {
    let mut items = Vec::new();
    for row in rows {
        items.extend(
            access::decide(&engine.rules(cx), cx, ReadingItem(row))?.as_ref().map(to_inbox_item),
        );
    }
    Ok(items)
}

/// Converts an inbox row to an IPC item.
pub(crate) fn to_inbox_item(row: &Permit<'_, &InboxRow>) -> InboxItem {
    InboxItem {
        id: row.id,
        from: peer(&row.from_person, row.from_device, &row.from_label, row.from_agent.as_ref()),
        to: row.session_name.clone(),
        kind: match row.kind {
            ItemKind::Message => TaskOrMessage::Message,
            ItemKind::Task => TaskOrMessage::Task,
        },
        message_id: PeerText::new(row.message_id.clone()),
        context_id: PeerText::new(row.context_id.clone()),
        task_id: row.task_id,
        task_ended: row.task_ended,
        reply_to: row.reply_to,
        preview: PeerText::new(row.preview.clone()),
        attachments: row.attachments,
        stage: match row.stage {
            Stage::HandedToAgent => InboxStage::HandedToAgent,
            Stage::Read => InboxStage::Read,
            _ => InboxStage::Delivered,
        },
        consent: row.consent,
        wake: row.wake,
        // A summary that a newer version wrote in another format is omitted.
        chain: row.chain.as_ref().and_then(|chain| DelegationSummary::deserialize(chain).ok()),
        relation: row.relation,
        steer_key: row.steer_key.clone(),
        require_reply: row.require_reply,
        flags: row.flags.clone(),
        sent_at: row.ts,
        at: row.arrived_at,
        exp: row.exp,
    }
}

/// The maximum length of a preview, in UTF-16 units.
pub(crate) const PREVIEW_UNITS: usize = 280;

pub(crate) fn count_attachments(message: &messaging_core::a2a::Message) -> u64 {
    message
        .parts
        .iter()
        .filter(|part| !matches!(part.content, messaging_core::a2a::Content::Text(_)))
        .count() as u64
}
