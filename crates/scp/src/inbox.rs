//! An endpoint's inbox: numbers the daemon's mail, shows it as envelopes, and acknowledges it.

use messaging_core::json::utf16_cut;
use messaging_core::time::Ms;
use messaging_runtime::clock::wall;
use serde_json::{Value, json};

use crate::broker::{Broker, MAILBOX, SYSTEM};
use crate::error::{Error, Result};
use crate::fleet::{self, Address};
use crate::methods::Call;
use crate::params::{Members as _, items, ms, text, with};
use crate::protocol::{
    BODY_BYTES, EXTENSION, HOP_MAX, WEEK_S, derived_id, is_message_id, new_id, timestamp,
};
use crate::store::{self, Delivery, Endpoint, Sent};
use crate::{grants, inject};

/// Numbers an item that has reached an endpoint's session.
pub(crate) async fn arrived(broker: &Broker, row: &Endpoint, item: &Value) -> Result<()> {
    let is_being_sent = Address::of(&item["from"]).is_local(broker)
        && broker.sending.borrow().contains(text(&item["messageId"]));
    if is_being_sent || broker.db.delivery(&row.id, "envelope", &text(&item["id"]))?.is_some() {
        return Ok(());
    }
    let entry =
        match broker.call_as(row, "inbox.get", json!({"id": item["id"], "message": true})).await {
            Err(error) if error.code == "not_found" => return Ok(()),
            entry => entry?,
        };
    let delivery = describe(broker, row, item, &entry["message"]["metadata"][EXTENSION])?;
    if broker.db.write(|tx| store::deliver(tx, &delivery))?.1 {
        announce(broker, &delivery);
    }
    Ok(())
}

/// Builds a delivery. `item` is the daemon's word; `extension` is the sender's, and says nothing of who they are.
pub(crate) fn describe(
    broker: &Broker,
    row: &Endpoint,
    item: &Value,
    extension: &Value,
) -> Result<Delivery> {
    let (envelope, at, from) = (text(&item["id"]), ms(&item["sentAt"]), Address::of(&item["from"]));
    let (wished, context) = (text(&item["messageId"]), text(&item["contextId"]));
    let is_taken =
        broker.db.delivery(&row.id, "id", &wished)?.is_some_and(|other| other.envelope != envelope)
            || !broker.db.sent(&row.id, "id", wished)?.is_empty();
    let id = if is_message_id(wished) && !is_taken {
        wished.to_owned()
    } else {
        derived_id("msg", at, envelope)
    };
    let thread =
        if context.len() <= 64 { context.to_owned() } else { derived_id("thr", Ms(0), context) };
    let reply_to =
        broker.db.sent(&row.id, "envelope", text(&item["replyTo"]))?.pop().map(|sent| sent.id);
    let kind = match extension["kind"].as_str() {
        Some(kind @ ("message" | "request" | "reply" | "status")) => kind,
        _ if item["replyTo"].is_string() => "reply",
        _ if item["kind"] == "task" || item["requireReply"].is_boolean() => "request",
        _ => "message",
    };
    let (is_local, is_own, protocol) =
        (from.is_local(broker), from.is_own(broker), broker.options.protocol);
    let auth = match (is_local, is_own) {
        (true, _) => "local-uid",
        (_, true) => protocol.pick("kyora-account+bridge", "account+bridge"),
        _ => protocol.pick("kyora-contact", "contact"),
    };
    let word = |name| extension[name].as_str().map(|word| utf16_cut(word, 64));
    let sender = from.endpoint(broker).map_or_else(
        || {
            let sender = json!({"address": from.shown(broker), "endpoint": from.id(broker), "user": if is_own { "me" } else { &from.person },
                "auth": auth, "claims": {"harness": word("harness"), "model": word("model")}});
            with(sender, json!({"machine": (!is_local).then_some(&from.label), "account": (!is_own).then_some(&from.person), "human": (from.name == MAILBOX).then_some(true)}))
        },
        |sender| fleet::sender_of(&sender),
    );
    // A path means nothing on another machine, and a stranger must not point a model at a local file.
    let paths = items(&extension["attachments"])
        .iter()
        .filter_map(Value::as_str)
        .filter(|_| is_local)
        .take(16);
    let expires = ms(&item["exp"])
        .min(at.plus(extension["ttl_s"].as_u64().unwrap_or(WEEK_S).saturating_mul(1_000)));
    let head = json!({
        "id": id, "thread": thread, "reply_to": reply_to, "kind": kind, "from": sender, "to": fleet::local(&row.handle),
        "body": {"mime": word("mime").unwrap_or("text/plain")}, "data_class": if extension["data_class"] == "private" { "private" } else { "public" },
        "attachments": paths.map(|path| json!({"kind": "path", "path": path})).collect::<Vec<_>>(),
        "hop": extension["hop"].as_u64().unwrap_or(0).min(HOP_MAX), "created_at": timestamp(at), "expires_at": timestamp(expires),
    });
    let grant = row
        .grant
        .as_ref()
        .filter(|_| item["relation"] == "parent")
        .map(|id| grants::find(broker, id))
        .transpose()?
        .flatten();
    let is_required = item["requireReply"] == true && item["consent"] != "guarded";
    let head = with(
        head,
        json!({"require_reply": is_required.then_some(true), "relation": item["relation"], "parent_key": grant.and_then(|grant| grant.steer_key)}),
    );
    let task = item["taskId"].as_str().filter(|_| item["kind"] == "task").map(str::to_owned);
    Ok(Delivery {
        endpoint: row.id.clone(),
        envelope: envelope.to_owned(),
        head,
        task,
        expires,
        ..Delivery::default()
    })
}

/// Builds a message of the server's own. There is at most one for each `about`.
pub(crate) fn notice(to: &Endpoint, about: &str, thread: &str, words: String) -> Delivery {
    let expires = wall().plus(WEEK_S * 1_000);
    let head = json!({
        "id": new_id("msg"), "thread": thread, "reply_to": null, "kind": "status", "to": fleet::local(&to.handle), "body": {"mime": "text/plain"},
        "from": {"address": "me/relay", "endpoint": SYSTEM, "user": "me", "auth": "local-uid", "claims": {"harness": null, "model": null}},
        "data_class": "public", "attachments": [], "hop": 0, "created_at": timestamp(wall()), "expires_at": timestamp(expires),
    });
    Delivery {
        endpoint: to.id.clone(),
        envelope: about.to_owned(),
        head,
        notice: Some(words),
        expires,
        ..Delivery::default()
    }
}

pub(crate) fn announce(broker: &Broker, Delivery { head, endpoint, .. }: &Delivery) {
    broker.stir();
    if let Ok(to) = broker.endpoint(endpoint) {
        let event = json!({"type": "message", "id": head["id"], "thread": head["thread"], "kind": head["kind"], "from": head["from"]["address"], "to": [head["to"]], "hop": head["hop"]});
        fleet::notify(broker, &to, event);
    }
}

/// Takes in the stage of a message to another device. A refusal or an expiry becomes a notice to its sender.
pub(crate) fn advanced(broker: &Broker, sent: Sent, news: &Value) -> Result<()> {
    let stage = text(&news["stage"]);
    broker.stir();
    if !sent.is_pending || ["accepted", "relayed", "held"].contains(&stage) {
        return Ok(());
    }
    let words = format!(
        "your message {} to {} was not delivered: {}",
        sent.id,
        sent.address,
        news["code"].as_str().unwrap_or(stage)
    );
    let mut notice = notice(&broker.endpoint(&sent.endpoint)?, &sent.envelope, &sent.thread, words);
    notice.head["reply_to"] = json!(sent.id);
    broker.db.write(|tx| {
        store::put_sent(tx, &Sent { is_pending: false, ..sent })?;
        if ["rejected", "expired"].contains(&stage) {
            store::deliver(tx, &notice).map(drop)
        } else {
            Ok(())
        }
    })?;
    Ok(())
}

/// Fetches the text of a delivery. `None` if the daemon no longer has it.
pub(crate) async fn envelope(
    broker: &Broker,
    row: &Endpoint,
    one: &Delivery,
) -> Result<Option<Value>> {
    let fetched = match &one.notice {
        None => broker
            .call_as(row, "inbox.get", json!({"id": one.envelope, "message": true}))
            .await
            .map(|mut entry| entry["message"]["parts"].take()),
        Some(_) if one.is_handback => {
            broker.call_as(row, "task.get", json!({"taskId": one.envelope})).await.map(|found| {
                let results = items(&found["task"]["artifacts"]).iter().filter(|artifact| {
                    artifact["artifactId"] == "output" || artifact["artifactId"] == "stderr"
                });
                results.flat_map(|artifact| items(&artifact["parts"]).to_vec()).collect()
            })
        }
        Some(_) => Ok(Value::Null),
    };
    let parts = match fetched {
        Err(error) if error.code == "not_found" && one.notice.is_none() => {
            broker.db.write(|tx| store::mark(tx, &row.id, one.seq, "is_acked", &json!(true)))?;
            return Ok(None);
        }
        Err(error) if error.code == "not_found" => Value::Null,
        parts => parts?,
    };
    let mut body = items(&parts)
        .iter()
        .filter_map(|part| part["text"].as_str())
        .collect::<Vec<_>>()
        .join("\n");
    if let Some(notice) = &one.notice {
        body = format!("{notice}{body}").trim_end().to_owned();
    }
    let others: Vec<&str> = items(&parts)
        .iter()
        .filter(|part| part["text"].is_null())
        .map(|part| utf16_cut(part["filename"].as_str().unwrap_or("data"), 64))
        .collect();
    if body.len() > BODY_BYTES || !others.is_empty() {
        let what = (body.len() > BODY_BYTES - 4_096)
            .then_some("more text")
            .into_iter()
            .chain(others.into_iter().take(16))
            .collect::<Vec<_>>()
            .join(", ");
        body.truncate(
            (0..=body.len().min(BODY_BYTES - 4_096))
                .rfind(|at| body.is_char_boundary(*at))
                .unwrap_or(0),
        );
        body += &format!("\n[not shown: {what}; run `messaging read {}`]", one.envelope);
    }
    let mut envelope = with(one.head.clone(), json!({"seq": one.seq}));
    envelope["body"]["text"] = json!(body);
    Ok(Some(envelope))
}

/// Fetches deliveries for their reader, whose next message then counts one hop more.
pub(crate) async fn envelopes(
    broker: &Broker,
    row: &Endpoint,
    deliveries: Vec<Delivery>,
) -> Result<Vec<Value>> {
    let (mut found, mut bytes) = (Vec::new(), 0);
    for one in deliveries {
        let Some(envelope) = envelope(broker, row, &one).await? else { continue };
        received(broker, row, &envelope);
        bytes += text(&envelope["body"]["text"]).len();
        found.push(envelope);
        // A page stays below the limit of a connection's output.
        if bytes > 2 << 20 {
            break;
        }
    }
    Ok(found)
}

pub(crate) fn received(broker: &Broker, row: &Endpoint, envelope: &Value) {
    broker.live(&row.id, |live| live.received = envelope["hop"].as_u64().map(|hop| (hop, wall())));
}

pub(crate) fn seqs(envelopes: &[Value]) -> Vec<i64> {
    envelopes.iter().filter_map(|envelope| envelope["seq"].as_i64()).collect()
}

/// Tells the daemon how far deliveries got. It comes first, so that a crash in between shows a message again instead of losing it.
pub(crate) async fn report(
    broker: &Broker,
    row: &Endpoint,
    seqs: &[i64],
    stage: &str,
) -> Result<()> {
    let mut ids = Vec::new();
    for seq in seqs {
        ids.extend(
            broker
                .db
                .delivery(&row.id, "seq", seq)?
                .filter(|one| one.notice.is_none() && !one.is_acked)
                .map(|one| one.envelope),
        );
    }
    for ids in ids.chunks(100) {
        broker.call_as(row, "inbox.ack", json!({"ids": ids, "stage": stage})).await?;
    }
    Ok(())
}

/// Acknowledges deliveries, and returns how many were new.
pub(crate) async fn acknowledge(broker: &Broker, row: &Endpoint, seqs: &[i64]) -> Result<usize> {
    report(broker, row, seqs, "read").await?;
    mark(broker, row, seqs, "is_acked", &json!(true))
}

pub(crate) fn mark(
    broker: &Broker,
    row: &Endpoint,
    seqs: &[i64],
    member: &str,
    value: &Value,
) -> Result<usize> {
    Ok(broker.db.write(|tx| {
        seqs.iter().map(|seq| store::mark(tx, &row.id, *seq, member, value).map(usize::from)).sum()
    })?)
}

pub(crate) async fn inbox(Call { broker, connection, me, params, .. }: &Call<'_>) -> Result {
    let (after, limit, until): (i64, usize, _) =
        (params.or_default("after")?, params.opt("limit")?.unwrap_or(100), params.deadline(0.0)?);
    let offers = params.flag("offer")?;
    let mut page: Vec<Delivery>;
    loop {
        page = broker
            .db
            .unread(&me.id)?
            .into_iter()
            .filter(|one| one.seq > after && (!offers || inject::is_fresh(broker, one)))
            .take(limit.clamp(1, 100))
            .collect();
        if !page.is_empty() || !broker.wait(connection, until).await {
            break;
        }
    }
    let hold = offers.then(|| inject::offer(broker, page.iter().map(|one| one.seq))).flatten();
    let messages = envelopes(broker, me, page).await?;
    Ok(with(
        json!({"next": seqs(&messages).pop().unwrap_or(after), "messages": messages}),
        json!({"hold": hold}),
    ))
}

pub(crate) async fn ack(Call { broker, me, params, .. }: &Call<'_>) -> Result {
    params.need::<Value>("seqs")?;
    Ok(json!({"acked": acknowledge(broker, me, &params.seqs("seqs")?).await?}))
}

/// Resolves a reference to one of an endpoint's deliveries: an id, `last`, a `seq`, or the end of an id.
pub(crate) fn resolve(
    broker: &Broker,
    row: &Endpoint,
    reference: &str,
) -> Result<Option<Delivery>> {
    let now = wall().as_i64();
    if reference == "last" {
        return match broker
            .db
            .deliveries(
                "endpoint = ?1 AND expires > ?2 ORDER BY seq DESC LIMIT 1",
                &[&row.id, &now],
            )?
            .pop()
        {
            Some(last) if !last.is_acked && last.injected_at.is_none() => {
                Err(Error::invalid("a newer message arrived; read it first or name the id"))
            }
            last => Ok(last),
        };
    }
    let by_seq = reference
        .parse::<i64>()
        .ok()
        .filter(|_| reference.len() <= 15)
        .map(|seq| broker.db.delivery(&row.id, "seq", &seq))
        .transpose()?;
    if let Some(found) = broker.db.delivery(&row.id, "id", &reference)?.or(by_seq.flatten()) {
        return Ok(Some(found));
    }
    if reference.len() < 4
        || !reference.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_lowercase())
    {
        return Ok(None);
    }
    let mut found = broker
        .db
        .deliveries("endpoint = ?1 AND id LIKE '%' || ?2 LIMIT 5", &[&row.id, &reference])?;
    if found.len() > 1 {
        return Err(Error::invalid(format!(
            "several messages match: {}",
            found.iter().map(|one| text(&one.head["id"])).collect::<Vec<_>>().join(", ")
        )));
    }
    Ok(found.pop())
}

pub(crate) async fn message(Call { broker, me, params, .. }: &Call<'_>) -> Result {
    let reference: String = params.need("id")?;
    if let Some(one) = resolve(broker, me, &reference)?.filter(|one| one.expires > wall()) {
        return Ok(json!({"message": envelope(broker, me, &one).await?}));
    }
    let of_thread = "id = ?2 AND (thread IN (SELECT thread FROM deliveries WHERE endpoint = ?1) OR thread IN (SELECT thread FROM sent WHERE endpoint = ?1)) LIMIT 1";
    let other = if params.flag("member")? {
        broker.db.deliveries(of_thread, &[&me.id, &reference])?.pop()
    } else {
        None
    };
    Ok(json!({"message": other.map(|Delivery { head, .. }| json!({
        "id": head["id"], "thread": head["thread"], "kind": head["kind"], "created_at": head["created_at"],
        "from": {"address": head["from"]["address"], "endpoint": head["from"]["endpoint"]},
    }))}))
}
