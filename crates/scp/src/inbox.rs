//! An endpoint's inbox: fetches the text of its deliveries, resolves references, and acknowledges.

use messaging_core::ids::Ulid;
use messaging_core::json::utf16_cut;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::inbox::{self, AckStage, GetItem};
use messaging_ipc::methods::task;
use messaging_ipc::scalars::List;
use messaging_ipc::shapes::{A2aObject, Content};
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::broker::ScpBroker;
use crate::envelope::{ScpEnvelope, ScpMessageKind};
use crate::error::{ScpError, ScpResult, not_found_as_none};
use crate::inject;
use crate::limits::{BODY_BYTES, INBOX_PAGE};
use crate::methods::ScpCallContext;
use crate::params::{ScpSequenceNumbers, ScpWaitSeconds};
use crate::protocol::ScpTimestamp;
use crate::store::{self, ScpDelivery, ScpDeliveryStage, ScpParticipant, ScpThreadPosition};

/// The maximum text in one page, in bytes. It keeps a page below the limit on a connection's queued
/// output.
const PAGE_BYTES: usize = 2 << 20;
/// The bytes reserved for the line that lists what was omitted from a body.
const NOTE_BYTES: usize = 4_096;

/// Fetches a delivery with its text. `None` if the daemon no longer has it.
pub(crate) async fn fetch(
    broker: &ScpBroker,
    row: &ScpParticipant,
    one: &ScpDelivery,
) -> ScpResult<Option<ScpEnvelope>> {
    let key = row.key.clone();
    let text = match &one.notice {
        None => {
            let get_request = GetItem { key, id: one.envelope, message: true };
            let Some(entry) = not_found_as_none(broker.call::<ipc::InboxGet>(&get_request).await)?
            else {
                mark_stage(broker, row, &[one.seq], ScpDeliveryStage::Acked)?;
                return Ok(None);
            };
            message_text(&entry.message.unwrap_or_default(), one.envelope)
        }
        Some(heading) if one.is_handback => {
            let get = task::Get { key, task_id: one.envelope, role: None };
            let found = not_found_as_none(broker.call::<ipc::TaskGet>(&get).await)?;
            let artifacts = found.map(|found| found.task.artifacts).unwrap_or_default();
            let outputs: Vec<String> = artifacts
                .iter()
                .filter(|artifact| is_output(artifact))
                .map(A2aObject::text)
                .collect();
            format!("{heading}{}", outputs.join("\n")).trim_end().to_owned()
        }
        Some(notice) => notice.clone(),
    };
    let mut envelope = ScpEnvelope { seq: Some(one.seq), ..one.head.clone() };
    envelope.body.text = Some(text);
    Ok(Some(envelope))
}

fn is_output(artifact: &A2aObject) -> bool {
    artifact.members().get("artifactId").is_some_and(|id| id == "output" || id == "stderr")
}

/// Returns a message's text. If the message has files, or text beyond SCP's size limit, a final
/// line says what was omitted.
fn message_text(message: &A2aObject, id: Ulid) -> String {
    let mut text = message.text();
    let non_text_parts =
        message.parts().filter(|(content, _)| !matches!(content, Content::Text(_)));
    let name = |(_, part): (_, &serde_json::Map<_, _>)| {
        utf16_cut(
            part.get("filename")
                .and_then(|name: &serde_json::Value| name.as_str())
                .unwrap_or("data"),
            64,
        )
        .to_owned()
    };
    let mut omitted_part_names: Vec<String> = non_text_parts.take(16).map(name).collect();
    if omitted_part_names.is_empty() && text.len() <= BODY_BYTES {
        return text;
    }
    if text.len() > BODY_BYTES - NOTE_BYTES {
        text.truncate(
            (0..=BODY_BYTES - NOTE_BYTES).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0),
        );
        omitted_part_names.insert(0, "more text".to_owned());
    }
    format!("{text}\n[not shown: {}; run `messaging read {id}`]", omitted_part_names.join(", "))
}

/// Fetches a page of deliveries for their reader.
pub(crate) async fn read(
    broker: &ScpBroker,
    row: &ScpParticipant,
    deliveries: impl IntoIterator<Item = ScpDelivery>,
) -> ScpResult<Vec<ScpEnvelope>> {
    let mut page = Vec::new();
    let mut bytes = 0;
    for one in deliveries {
        let Some(envelope) = fetch(broker, row, &one).await? else { continue };
        record_received(broker, row, &envelope);
        bytes += envelope.text().len();
        page.push(envelope);
        if bytes > PAGE_BYTES {
            break;
        }
    }
    Ok(page)
}

/// Records that the endpoint read this message, so that the next message it sends has a hop count
/// one higher.
pub(crate) fn record_received(broker: &ScpBroker, row: &ScpParticipant, envelope: &ScpEnvelope) {
    broker.with_live_state(&row.id, |live| live.received = Some((envelope.hop, wall())));
}

pub(crate) fn seqs(envelopes: &[ScpEnvelope]) -> Vec<i64> {
    envelopes.iter().filter_map(|envelope| envelope.seq).collect()
}

/// Reports the stage of deliveries to the daemon. Call it before updating this server's database,
/// so that a crash in between shows a message again instead of losing it.
pub(crate) async fn report_stage(
    broker: &ScpBroker,
    row: &ScpParticipant,
    seqs: &[i64],
    stage: AckStage,
) -> ScpResult<()> {
    let mut ids = Vec::new();
    for seq in seqs {
        ids.extend(
            broker
                .db
                .delivery_by_seq(&row.id, *seq)?
                .filter(|one| !one.is_acked)
                .and_then(|one| one.mail_id()),
        );
    }
    report_mail_stage(broker, row, &ids, stage).await
}

/// Reports the stage of mail, by the daemon's ids.
pub(crate) async fn report_mail_stage(
    broker: &ScpBroker,
    row: &ScpParticipant,
    ids: &[Ulid],
    stage: AckStage,
) -> ScpResult<()> {
    for ids in ids.chunks(INBOX_PAGE) {
        broker
            .call::<ipc::InboxAck>(&inbox::Ack {
                key: row.key.clone(),
                ids: List::new(ids.to_vec())?,
                stage,
            })
            .await?;
    }
    Ok(())
}

/// Acknowledges deliveries, and returns how many were not acknowledged before.
pub(crate) async fn acknowledge(
    broker: &ScpBroker,
    row: &ScpParticipant,
    seqs: &[i64],
) -> ScpResult<usize> {
    report_stage(broker, row, seqs, AckStage::Read).await?;
    mark_stage(broker, row, seqs, ScpDeliveryStage::Acked)
}

pub(crate) fn mark_stage(
    broker: &ScpBroker,
    row: &ScpParticipant,
    seqs: &[i64],
    mark: ScpDeliveryStage,
) -> ScpResult<usize> {
    Ok(broker.db.write(|tx| store::mark_stage(tx, &row.id, seqs, mark))?)
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpInboxQuery {
    after: i64,
    limit: Option<usize>,
    wait_s: ScpWaitSeconds,
    offer: bool,
}

#[derive(Serialize)]
pub(crate) struct ScpInboxPage {
    messages: Vec<ScpEnvelope>,
    next: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<String>,
}

pub(crate) async fn list(
    call @ ScpCallContext { broker, connection, me, .. }: &ScpCallContext<'_>,
    query: ScpInboxQuery,
) -> ScpResult<ScpInboxPage> {
    let deadline = query.wait_s.deadline();
    let limit = query.limit.unwrap_or(INBOX_PAGE).clamp(1, INBOX_PAGE);
    let is_wanted = |one: &ScpDelivery| {
        one.seq > query.after && (!query.offer || inject::is_offerable(broker, one))
    };
    let page = loop {
        let page: Vec<ScpDelivery> = broker
            .db
            .unread_deliveries(&me.id)?
            .into_iter()
            .filter(is_wanted)
            .take(limit)
            .collect();
        if !page.is_empty() || !broker.wait_for_change(connection, deadline).await {
            break page;
        }
    };
    let hold = if query.offer {
        inject::reserve_deliveries(call, page.iter().map(|one| one.seq))
    } else {
        None
    };
    let messages = read(broker, me, page).await?;
    Ok(ScpInboxPage { next: seqs(&messages).pop().unwrap_or(query.after), messages, hold })
}

#[derive(Deserialize)]
pub(crate) struct ScpAckParams {
    seqs: ScpSequenceNumbers,
}

#[derive(Serialize)]
pub(crate) struct ScpAckResult {
    acked: usize,
}

pub(crate) async fn ack(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpAckParams,
) -> ScpResult<ScpAckResult> {
    Ok(ScpAckResult { acked: acknowledge(broker, me, &params.seqs).await? })
}

/// Resolves a reference to one of an endpoint's deliveries: an id, `last`, a `seq`, or the end of an id.
pub(crate) fn resolve_reference(
    broker: &ScpBroker,
    row: &ScpParticipant,
    reference: &str,
) -> ScpResult<Option<ScpDelivery>> {
    if reference == "last" {
        return match broker.db.newest_delivery(&row.id)? {
            Some(last) if !last.is_acked && last.injected_at.is_none() => {
                Err(ScpError::invalid("a newer message arrived; read it first or name the id"))
            }
            last => Ok(last),
        };
    }
    let seq = if reference.len() <= 15 { reference.parse().ok() } else { None };
    let delivery_by_seq =
        seq.map(|seq| broker.db.delivery_by_seq(&row.id, seq)).transpose()?.flatten();
    if let Some(found) = broker.db.delivery_by_id(&row.id, reference)?.or(delivery_by_seq) {
        return Ok(Some(found));
    }
    if reference.len() < 4
        || !reference.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_lowercase())
    {
        return Ok(None);
    }
    at_most_one(broker.db.deliveries_by_id_suffix(&row.id, reference)?, |one| &one.head.id)
}

/// Resolves an id, or the end of one, to any message in the threads of which an endpoint is a member.
pub(crate) fn resolve_in_threads(
    broker: &ScpBroker,
    row: &ScpParticipant,
    reference: &str,
) -> ScpResult<Option<ScpThreadPosition>> {
    if reference.len() < 4 {
        return Ok(None);
    }
    at_most_one(broker.db.thread_messages_by_suffix(&row.id, reference)?, |one| &one.id)
}

fn at_most_one<T>(mut found: Vec<T>, id: fn(&T) -> &str) -> ScpResult<Option<T>> {
    if found.len() > 1 {
        let ids: Vec<&str> = found.iter().map(id).collect();
        return Err(ScpError::invalid(format!("several messages match: {}", ids.join(", "))));
    }
    Ok(found.pop())
}

#[derive(Deserialize)]
pub(crate) struct ScpMessageLookupParams {
    id: String,
    #[serde(default)]
    member: bool,
}

#[derive(Serialize)]
pub(crate) struct ScpMessageLookupResult {
    message: Option<ScpMessageView>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum ScpMessageView {
    Own(Box<ScpEnvelope>),
    /// Another endpoint's message in one of the caller's threads.
    Header {
        id: String,
        thread: String,
        kind: ScpMessageKind,
        created_at: ScpTimestamp,
        from: ScpMessageAuthor,
    },
}

#[derive(Serialize)]
struct ScpMessageAuthor {
    address: String,
    endpoint: String,
}

pub(crate) async fn message(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpMessageLookupParams,
) -> ScpResult<ScpMessageLookupResult> {
    if let Some(one) = resolve_reference(broker, me, &params.id)?.filter(|one| one.expires > wall())
    {
        return Ok(ScpMessageLookupResult {
            message: fetch(broker, me, &one)
                .await?
                .map(|envelope| ScpMessageView::Own(Box::new(envelope))),
        });
    }
    let thread_message =
        if params.member { resolve_in_threads(broker, me, &params.id)? } else { None };
    let other = thread_message
        .map(|one| broker.db.find_in_member_threads(&me.id, &one.id))
        .transpose()?
        .flatten();
    let to_header = |other: ScpDelivery| {
        let ScpEnvelope { id, thread, kind, created_at, from, .. } = other.head;
        ScpMessageView::Header {
            id,
            thread,
            kind,
            created_at,
            from: ScpMessageAuthor { address: from.address, endpoint: from.endpoint },
        }
    };
    Ok(ScpMessageLookupResult { message: other.map(to_header) })
}

#[cfg(test)]
mod tests {
    use messaging_ipc::shapes::Part;

    use super::*;

    #[test]
    fn body_stays_within_scps_limit_and_lists_omitted_parts() {
        let id = "01ARZ3NDEKTSV4RRFFQ69G5FAV".parse().unwrap();
        let shown = |parts: Vec<Part>| {
            message_text(&A2aObject::of_parts(parts.into_iter().map(Part::into_value)), id)
        };
        let longest = "x".repeat(BODY_BYTES);
        assert_eq!(shown(vec![Part::text(&*longest)]), longest);
        let cut = shown(vec![Part::text("€".repeat(BODY_BYTES)), Part::file(b"1", "a.txt", None)]);
        assert!(cut.len() <= BODY_BYTES);
        assert!(
            cut.ends_with(&format!("€\n[not shown: more text, a.txt; run `messaging read {id}`]"))
        );
    }
}
