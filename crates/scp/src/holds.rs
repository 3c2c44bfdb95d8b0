//! Oversight: the audit log, and mail that waits for the person because of consent or the judge.

use messaging_runtime::clock::wall;
use serde_json::{Value, json};

use crate::broker::{Broker, HUMAN};
use crate::error::{Error, Result};
use crate::fleet::{self, Address};
use crate::inbox;
use crate::methods::Call;
use crate::params::{Members as _, items, ms, text, with};
use crate::protocol::{derived_id, timestamp};

pub(crate) async fn log(call @ Call { broker, me, params, .. }: &Call<'_>) -> Result {
    let (since, limit): (i64, usize) =
        (params.or_default("since")?, params.opt("limit")?.unwrap_or(200));
    let seen: Vec<Value> = fleet::visible(call)
        .await?
        .into_iter()
        .map(|(node, _)| node.view["address"].clone())
        .collect();
    let kinds: Vec<&str> =
        ["scope", "judge", "peek"].into_iter().filter(|kind| params[kind] == true).collect();
    let is_shown = |row: &Value| {
        let named = [&row["endpoint"], &row["detail"]["to"], &row["detail"]["by"]];
        (me.id == HUMAN || named.iter().all(|address| address.is_null() || seen.contains(address)))
            && (kinds.is_empty() || kinds.iter().any(|kind| text(&row["event"]).starts_with(kind)))
    };
    let newest: Vec<Value> = broker.db.docs(
        "SELECT json_set(doc, '$.id', id) FROM audit WHERE id > ?1 ORDER BY id DESC LIMIT 10000",
        &[&since],
    )?;
    let mut rows: Vec<Value> = newest.into_iter().filter(is_shown).take(limit.min(1_000)).collect();
    rows.reverse();
    Ok(json!({"rows": rows}))
}

/// Returns the held mail and tasks, each with its preview.
async fn held(broker: &Broker) -> Result<Vec<(Value, Value)>> {
    let found = broker.call("request.list", json!({})).await?;
    let view = |one: &Value| {
        let view = json!({
            "id": one["id"], "from": Address::of(one).shown(broker), "to": [fleet::local(text(&one["to"]))], "state": "held",
            "created_at": timestamp(ms(&one["heldAt"])), "expires_at": timestamp(ms(&one["exp"])), "categories": items(&one["flags"]),
            "reason": one["reason"].as_str().unwrap_or("the sender needs your approval"), "boundary": "ingress",
            "source": if one["reason"].is_string() { "model" } else { "prefilter" }, "bytes": text(&one["preview"]).len(), "by": null, "resolved_at": null,
        });
        (view, one["preview"].clone())
    };
    Ok(items(&found["requests"]).iter().filter(|one| one["heldAt"].is_number()).map(view).collect())
}

async fn named(Call { broker, params, .. }: &Call<'_>) -> Result<(Value, Value)> {
    let id: String = params.need("id")?;
    held(broker)
        .await?
        .into_iter()
        .find(|(view, _)| view["id"] == id)
        .ok_or_else(|| Error::new("not_found", "no such hold"))
}

async fn answer(call: &Call<'_>, answer: &str) -> Result {
    let (view, _) = named(call).await?;
    call.broker.call("request.answer", json!({"id": view["id"], "answer": answer})).await?;
    call.broker.audit("judge_answered", "me/", view["id"].as_str(), &json!({"answer": answer}))?;
    Ok(view)
}

pub(crate) async fn list(Call { broker, params, .. }: &Call<'_>) -> Result {
    let is_wanted =
        params.opt::<String>("state")?.is_none_or(|state| state == "held" || state == "all");
    Ok(
        json!({"holds": held(broker).await?.into_iter().filter(|_| is_wanted).map(|(view, _)| view).collect::<Vec<_>>()}),
    )
}

pub(crate) async fn show(call: &Call<'_>) -> Result {
    let (view, _) = named(call).await?;
    let whole = call.broker.call("request.get", json!({"id": view["id"]})).await?;
    Ok(with(view, json!({"body": whole["text"]})))
}

pub(crate) async fn release(call @ Call { broker, .. }: &Call<'_>) -> Result {
    call.params.refuse(&["redacted"])?;
    let view = answer(call, "once").await?;
    let (to, id) = (Address::parse(broker, text(&view["to"][0]))?, text(&view["id"]));
    let mut delivery = None;
    if let Some(row) = to.endpoint(broker)
        && let Ok(entry) = broker.call_as(&row, "inbox.get", json!({"id": id})).await
    {
        inbox::arrived(broker, &row, &entry["item"]).await?;
        delivery = broker.db.delivery(&row.id, "envelope", &id)?;
    }
    let unnumbered = || (0, json!({"id": derived_id("msg", wall(), id), "thread": "", "hop": 0}));
    let (seq, head) = delivery.map_or_else(unnumbered, |one| (one.seq, one.head));
    let delivered = json!({"endpoint": to.id(broker), "address": view["to"][0], "seq": seq, "offline": false, "last_seen": null});
    Ok(
        json!({"id": head["id"], "thread": head["thread"], "hop": head["hop"], "deliveries": [delivered]}),
    )
}

pub(crate) async fn refuse(call: &Call<'_>) -> Result {
    Ok(with(
        answer(call, "decline").await?,
        json!({"state": "refused", "by": "me/", "resolved_at": timestamp(wall())}),
    ))
}
