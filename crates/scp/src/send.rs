//! `send` and `ask`: checks a message in SCP's order, and hands one copy for each recipient to the daemon.

use std::path::Path;

use messaging_core::code::Code;
use messaging_core::time::Ms;
use messaging_ipc::shapes::REPLY_EXTENSION;
use messaging_runtime::clock::wall;
use serde_json::{Value, json};

use crate::broker::{Broker, HUMAN};
use crate::error::{Error, Result};
use crate::fleet::{self, Address, Node};
use crate::inbox;
use crate::methods::Call;
use crate::params::{Members as _, items, ms, present, refuse_secret, text, with};
use crate::protocol::{
    BODY_BYTES, EXTENSION, HOP_MAX, WEEK_S, derived_id, hash, new_id, timestamp,
};
use crate::store::{self, Delivery, Endpoint, Sent};

const SERVER_ONLY: [&str; 8] =
    ["from", "id", "seq", "hop", "created_at", "auth", "expires_at", "relation"];

/// A message that has passed the checks that need no other endpoint.
struct Draft {
    body: String,
    client_id: Option<String>,
    is_required: bool,
    /// What travels in the metadata.
    extension: Value,
}

fn draft(me: &Endpoint, params: &Value, is_ask: bool) -> Result<Draft> {
    if let Some(name) = SERVER_ONLY.iter().find(|name| params.get(name).is_some()) {
        return Err(Error::invalid(format!("{name} is set by the server")));
    }
    params.refuse(&["live"])?;
    let attachments = params.or_default::<Vec<Value>>("attachments")?;
    let paths: Vec<&str> = attachments
        .iter()
        .map(|one| one["path"].as_str().or(one.as_str()).unwrap_or_default())
        .collect();
    let folder = me.cwd.as_ref().and_then(|cwd| Path::new(cwd).canonicalize().ok());
    let is_below = |path: &&str| {
        path.starts_with('/')
            && Path::new(path).canonicalize().is_ok_and(|real| {
                me.id == HUMAN || folder.as_ref().is_some_and(|folder| real.starts_with(folder))
            })
    };
    if paths.len() > 16 || !paths.iter().all(is_below) {
        return Err(Error::invalid(
            "attachments are at most 16 absolute paths that exist below the sender's cwd",
        ));
    }
    let client_id = params.opt::<String>("client_id")?;
    if client_id.as_ref().is_some_and(|id| id.is_empty() || id.chars().count() > 128) {
        return Err(Error::invalid("client_id has 1 to 128 characters"));
    }
    let body: String = params.need("body")?;
    if body.len() > BODY_BYTES {
        return Err(Error::new("too_large", "body has at most 65536 bytes"));
    }
    let kind = params
        .word("kind", &["message", "request", "reply", "status"])?
        .unwrap_or_else(|| "message".to_owned());
    let (kind, data_class) = (
        if is_ask { "request" } else { &kind },
        params.word("data_class", &["public", "private"])?,
    );
    let (is_required, mime) = (params.flag("require_reply")?, params.opt::<String>("mime")?);
    let ttl_s = params.opt::<u64>("ttl_s")?;
    for (is_wrong, rule) in [
        (body.is_empty(), "body must not be empty"),
        (is_required && kind != "request", "require_reply is only for requests"),
        (mime.as_ref().is_some_and(|mime| mime.len() > 64), "mime has at most 64 characters"),
        (
            ttl_s.is_some_and(|ttl| !(1..=30 * 86_400).contains(&ttl)),
            "ttl_s is from 1 second to 30 days",
        ),
    ] {
        if is_wrong {
            return Err(Error::invalid(rule));
        }
    }
    paths.iter().chain([&&*body]).try_for_each(|text| refuse_secret(text))?;
    let harness = Some(&me.harness).filter(|harness| !harness.is_empty());
    let extension = json!({"kind": kind, "mime": mime, "data_class": data_class, "ttl_s": ttl_s, "attachments": paths, "harness": harness, "model": me.model});
    Ok(Draft { body, client_id, is_required, extension: present(extension) })
}

/// Reads `to`, without looking anybody up.
fn addresses(broker: &Broker, params: &Value) -> Result<Vec<String>> {
    let to: Vec<String> =
        if params["to"].is_string() { vec![params.need("to")?] } else { params.need("to")? };
    let remote = to
        .iter()
        .filter(|to| Address::parse(broker, to).is_ok_and(|address| !address.is_local(broker)))
        .count();
    if !(1..=16).contains(&to.len()) || (remote != 0 && remote != to.len()) {
        return Err(Error::invalid(
            "to names 1 to 16 recipients, all on this machine or all on others",
        ));
    }
    Ok(to)
}

/// Resolves every recipient, and checks that the sender reaches each. The sender of `parent` may always be answered.
async fn recipients(
    Call { broker, me, .. }: &Call<'_>,
    to: &[String],
    parent: Option<&Delivery>,
) -> Result<Vec<Node>> {
    let is_answer = |node: &Node| {
        parent.is_some_and(|parent| parent.head["from"]["address"] == node.address.shown(broker))
    };
    // The common case needs no list from the daemon, which checks the scopes itself.
    if let [only] = to
        && let Ok(row) = fleet::endpoint_at(broker, only)
    {
        let view = json!({"presence": broker.presence(&row), "last_seen": (row.last_seen > Ms(0)).then(|| timestamp(row.last_seen))});
        return Ok(vec![Node::of(broker, &row).with_view(view)]);
    }
    let (nodes, mut found) = (fleet::nodes(broker).await?, Vec::<Node>::new());
    let sender = nodes.iter().find(|node| node.view["id"] == me.id).ok_or_else(Error::not_found)?;
    let reached = |address: Address| {
        // An agent of another device may be unknown here; its daemon answers for it.
        let unlisted = || (!address.is_local(broker)).then(|| Node::at(address.clone()));
        nodes
            .iter()
            .find(|node| node.address == address)
            .cloned()
            .or_else(unlisted)
            .filter(|node| is_answer(node) || sender.reaches(broker, node).is_ok())
    };
    for to in to {
        let mut members = Vec::new();
        if let Some(group) = to.strip_prefix("group:") {
            let groups = broker.call_as(me, "group.list", json!({})).await?;
            let group = items(&groups["groups"])
                .iter()
                .find(|one| one["name"] == group)
                .map_or(&[][..], |one| items(&one["members"]));
            if me.id == HUMAN || group.contains(&json!(me.handle)) {
                members.extend(
                    group
                        .iter()
                        .filter(|name| **name != me.handle)
                        .filter_map(|name| reached(Address::parse(broker, text(name)).ok()?)),
                );
            }
        } else if to == "tree:children" {
            members.extend(
                nodes
                    .iter()
                    .filter(|node| node.view["parent"] == fleet::local(&me.handle))
                    .cloned(),
            );
        } else {
            members.extend(reached(Address::parse(broker, to)?));
        }
        if members.is_empty() || members.len() > 32 {
            return Err(if members.is_empty() {
                Error::not_found()
            } else {
                Error::new("too_large", "a group reaches at most 32 endpoints")
            });
        }
        found.extend(members);
    }
    found.sort_by(|one, two| one.address.cmp(&two.address));
    found.dedup_by(|one, two| one.address == two.address);
    if found.len() > 64 {
        Err(Error::new("too_large", "a message reaches at most 64 endpoints"))
    } else {
        Ok(found)
    }
}

fn thread(
    broker: &Broker,
    me: &Endpoint,
    params: &Value,
    client_id: Option<&str>,
) -> Result<String> {
    // A repeat has to name the same thread, also after a crash.
    let Some(name) = params.opt::<String>("thread")? else {
        return Ok(client_id.map_or_else(
            || new_id("thr"),
            |id| derived_id("thr", Ms(0), &format!("{} {id}", me.id)),
        ));
    };
    if broker.db.thread_length(&name)? > 0 {
        return Ok(name);
    }
    let received = if name == "last" || name.parse::<i64>().is_ok() {
        None
    } else {
        inbox::resolve(broker, me, &name)?
    };
    match received.map(|one| text(&one.head["thread"]).to_owned()).or(broker
        .db
        .sent(&me.id, "id", &name)?
        .pop()
        .map(|sent| sent.thread))
    {
        Some(thread) => Ok(thread),
        None if name.starts_with("msg_") => Err(Error::new("not_found", "no such message")),
        None if name.is_empty() || name.len() > 64 => {
            Err(Error::invalid("thread has 1 to 64 characters"))
        }
        None => Ok(name),
    }
}

async fn post(call @ Call { broker, me, params, .. }: &Call<'_>, is_ask: bool) -> Result {
    let (mut draft, to) = (draft(me, params, is_ask)?, addresses(broker, params)?);
    let (mut parent, mut inherited) = (None, None);
    if let Some(reference) = params.opt::<String>("reply_to")? {
        parent = inbox::resolve(broker, me, &reference)?;
        let of_parent = parent.as_ref().map(|one| {
            (text(&one.head["thread"]).to_owned(), one.head["hop"].as_u64().unwrap_or(0))
        });
        let own =
            broker.db.sent(&me.id, "id", &reference)?.pop().map(|sent| (sent.thread, sent.hop));
        inherited =
            Some(of_parent.or(own).ok_or_else(|| Error::new("not_found", "no such message"))?);
    }
    let recipients = recipients(call, &to, parent.as_ref()).await?;
    let is_local = recipients.iter().all(|node| node.address.is_local(broker));
    if !is_local
        && (draft.extension["data_class"] == "private"
            || !items(&draft.extension["attachments"]).is_empty())
    {
        return Err(Error::new(
            "data_class_refused",
            "private data and attachments never leave this machine",
        ));
    }
    let thread = inherited.as_ref().map_or_else(
        || thread(broker, me, params, draft.client_id.as_deref()),
        |(thread, _)| Ok(thread.clone()),
    )?;
    let asked = json!([
        draft.extension,
        draft.body,
        thread,
        params["reply_to"],
        recipients.iter().map(|node| node.address.ours()).collect::<Vec<_>>()
    ]);
    // Keyed, so that a stored hash says nothing of a short body.
    let digest =
        draft.client_id.as_ref().map(|_| hash(&format!("{} {asked}", me.key))).unwrap_or_default();
    let repeated = broker
        .db
        .sent(&me.id, "thread", &thread)?
        .into_iter()
        .find(|sent| !digest.is_empty() && sent.digest == digest);
    let causal = broker
        .live(&me.id, |live| live.received)
        .filter(|(_, at)| wall().since(*at) <= 120_000)
        .map(|(hop, _)| hop);
    let hop = if me.id == HUMAN {
        0
    } else {
        causal.max(inherited.map(|(_, hop)| hop)).map_or(0, |hop| hop + 1)
    };
    if repeated.is_none() && (hop > HOP_MAX || broker.db.thread_length(&thread)? >= 200) {
        return Err(Error::new(
            "loop_guard",
            "a chain has at most 64 hops, and a thread 200 messages",
        ));
    }
    draft.extension["hop"] = json!(repeated.map_or(hop, |sent| sent.hop));
    let id = new_id("msg");
    broker.sending.borrow_mut().insert(id.clone());
    let result = hand_over(
        call,
        &draft,
        Sent { endpoint: me.id.clone(), id: id.clone(), thread, hop, digest, ..Sent::default() },
        &recipients,
        parent.as_ref(),
    )
    .await;
    broker.sending.borrow_mut().remove(&id);
    if let (Ok(_), Some(parent)) = (&result, parent) {
        if let Some(task) = parent.task.filter(|_| !parent.is_answered) {
            // The requester may have cancelled it; the reply is sent all the same.
            let _ = broker.call_as(me, "task.update", json!({"taskId": task, "state": "TASK_STATE_COMPLETED", "message": [{"text": draft.body}]})).await;
        }
        inbox::acknowledge(broker, me, &[parent.seq]).await?;
        inbox::mark(broker, me, &[parent.seq], "is_answered", &json!(true))?;
    }
    result
}

/// Sends each copy, and records it. `sent` has what all copies share.
async fn hand_over(
    Call { broker, me, .. }: &Call<'_>,
    draft: &Draft,
    mut sent: Sent,
    recipients: &[Node],
    parent: Option<&Delivery>,
) -> Result {
    let (fresh, mut deliveries) = (sent.id.clone(), Vec::new());
    let reply =
        (draft.extension["kind"] == "request").then(|| json!({"required": draft.is_required}));
    let metadata = present(json!({EXTENSION: draft.extension, REPLY_EXTENSION: reply}));
    for (number, Node { address, view, .. }) in recipients.iter().enumerate() {
        let shown = address.shown(broker);
        let answered = parent
            .filter(|parent| parent.notice.is_none() && parent.head["from"]["address"] == shown);
        let send = json!({
            "to": address.ours(), "parts": [{"text": draft.body}], "messageId": sent.id, "contextId": sent.thread, "metadata": metadata,
            "replyTo": answered.map(|parent| &parent.envelope), "idempotencyKey": draft.client_id.as_ref().map(|id| hash(&format!("{number} {id}"))),
        });
        let result = broker.call_as(me, "msg.send", send).await?["results"][0].take();
        if let Some(code) = result.opt::<Code>("code")?.filter(|_| result["stage"] == "rejected") {
            return Err(Error::of(
                code,
                if code == Code::RateLimited {
                    "the recipient's inbox is full"
                } else {
                    code.as_str()
                },
            ));
        }
        (sent.id, sent.envelope, sent.address) =
            (text(&result["messageId"]).to_owned(), text(&result["envelopeId"]).to_owned(), shown);
        sent.expires =
            wall().plus(draft.extension["ttl_s"].as_u64().unwrap_or(WEEK_S).min(WEEK_S) * 1_000);
        sent.is_pending = !address.is_local(broker);
        let first = broker.db.sent(&me.id, "envelope", &sent.envelope)?.pop();
        if first.as_ref().is_some_and(|first| first.digest != sent.digest) {
            return Err(Error::invalid("this client_id was used for another message"));
        }
        sent = first.unwrap_or(sent);
        let mut delivery = None;
        if let Some(row) = address.endpoint(broker) {
            let (person, label) = broker.me.borrow().clone();
            // What the daemon says of its own item, without asking it.
            let relation = match () {
                () if row.keeper.is_some() && row.parent.as_ref() == Some(&me.id) => Some("parent"),
                () if me.id != HUMAN && broker.ancestors(&row).contains(&me.id) => Some("ancestor"),
                () => {
                    (row.id != HUMAN && broker.ancestors(me).contains(&row.id)).then_some("child")
                }
            };
            let item = json!({
                "id": sent.envelope, "from": {"person": person, "label": label, "agent": me.handle}, "messageId": sent.id, "contextId": sent.thread,
                "replyTo": answered.map(|parent| &parent.envelope), "requireReply": draft.is_required, "relation": relation, "sentAt": wall(), "exp": sent.expires,
            });
            delivery = Some(inbox::describe(broker, &row, &item, &draft.extension)?);
        }
        let numbered = broker.db.write(|tx| {
            store::put_sent(tx, &sent)?;
            if sent.id == fresh {
                store::audit(
                    tx,
                    "send",
                    &fleet::local(&me.handle),
                    Some(&sent.id),
                    &json!({"to": sent.address, "kind": draft.extension["kind"], "hop": sent.hop}),
                )?;
            }
            delivery.as_ref().map(|one| store::deliver(tx, one)).transpose()
        })?;
        if let (Some(one), Some((_, true))) = (&delivery, numbered) {
            inbox::announce(broker, one);
        }
        deliveries.push(json!({
            "endpoint": address.id(broker), "address": sent.address, "seq": numbered.map_or(0, |(seq, _)| seq),
            "offline": view["presence"].as_str().is_none_or(|presence| presence == "offline"), "last_seen": view["last_seen"],
        }));
    }
    Ok(with(
        json!({"id": sent.id, "thread": sent.thread, "hop": sent.hop, "deliveries": deliveries}),
        json!({"duplicate": (sent.id != fresh).then_some(true)}),
    ))
}

pub(crate) async fn send(call: &Call<'_>) -> Result {
    post(call, false).await
}

pub(crate) async fn ask(call: &Call<'_>) -> Result {
    let until = call.params.deadline(50.0)?;
    let sent = post(call, true).await?;
    let outcome = outcome(call, text(&sent["id"]), until, true).await?;
    Ok(with(sent, outcome))
}

pub(crate) async fn ask_wait(call: &Call<'_>) -> Result {
    let id: String = call.params.need("id")?;
    Ok(with(json!({"id": id}), outcome(call, &id, call.params.deadline(50.0)?, false).await?))
}

fn copies(Call { broker, me, .. }: &Call<'_>, id: &str) -> Result<Vec<Sent>> {
    Some(broker.db.sent(&me.id, "id", id)?)
        .filter(|copies| !copies.is_empty())
        .ok_or_else(|| Error::new("not_found", "no such message"))
}

/// Waits for what becomes of a request. With `returns_held`, a request that waits for the other person ends the wait.
async fn outcome(
    call @ Call { broker, connection, me, .. }: &Call<'_>,
    id: &str,
    until: tokio::time::Instant,
    returns_held: bool,
) -> Result {
    loop {
        let (copies, mut held) = (copies(call, id)?, None);
        for sent in copies.iter().filter(|sent| sent.is_pending) {
            let item = broker.call_as(me, "item.read", json!({"id": sent.envelope})).await?;
            held = held.or((item["stage"] == "held")
                .then(|| json!({"held": {"hold_id": sent.envelope, "side": "ingress"}})));
            if ["rejected", "expired"].contains(&text(&item["stage"])) {
                inbox::advanced(broker, sent.clone(), &item)?;
            }
        }
        let answers = "endpoint = ?1 AND thread = ?2 AND doc ->> '$.head.reply_to' = ?3 AND expires > ?4 ORDER BY seq";
        let answers = broker.db.deliveries(
            answers,
            &[&me.id, &copies.first().map(|sent| &sent.thread), &id, &wall().as_i64()],
        )?;
        let refusals = answers.iter().filter(|one| one.notice.is_some()).count();
        let reply = answers
            .into_iter()
            .filter(|one| {
                one.head["kind"] == "reply"
                    && copies.iter().any(|sent| one.head["from"]["address"] == sent.address)
            })
            .take(1);
        if let Some(reply) = inbox::envelopes(broker, me, reply.collect()).await?.pop() {
            inbox::acknowledge(broker, me, &inbox::seqs(std::slice::from_ref(&reply))).await?;
            return Ok(json!({"reply": reply}));
        }
        if refusals == copies.len() || copies.iter().all(|sent| sent.expires <= wall()) {
            return Ok(json!({"expired": true}));
        }
        let ended = |sent: &Sent| {
            let row = broker
                .endpoint(
                    &broker
                        .db
                        .deliveries("id = ?1 AND envelope = ?2", &[&id, &sent.envelope])
                        .ok()?
                        .pop()?
                        .endpoint,
                )
                .ok()?;
            let has_left = row.is_gone
                || (broker.presence(&row) == "offline" && wall().since(row.last_seen) >= 10_000);
            has_left
                .then(|| json!({"address": sent.address, "state": row.is_gone.then_some("done")}))
        };
        if let Some(ended) = copies.iter().map(ended).collect::<Option<Vec<_>>>() {
            return Ok(json!({"pending": true, "ended": ended}));
        }
        if (returns_held && held.is_some()) || !broker.wait(connection, until).await {
            return Ok(held.unwrap_or(json!({"pending": true})));
        }
    }
}

pub(crate) async fn receipts(call @ Call { broker, me, params, .. }: &Call<'_>) -> Result {
    let (copies, mut recipients) = (copies(call, &params.need::<String>("id")?)?, Vec::new());
    for sent in &copies {
        let item = broker.call_as(me, "item.read", json!({"id": sent.envelope})).await?;
        let at = |stages: &[&str]| {
            items(&item["history"])
                .iter()
                .find(|step| stages.contains(&text(&step["stage"])))
                .map(|step| timestamp(ms(&step["at"])))
        };
        recipients.push(json!({"address": sent.address, "read_at": at(&["read", "replied"]), "shown_at": at(&["handed_to_agent"])}));
    }
    Ok(
        json!({"id": params["id"], "thread": copies.first().map(|sent| &sent.thread), "recipients": recipients}),
    )
}
