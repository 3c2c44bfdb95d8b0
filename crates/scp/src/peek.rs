//! Peeks. The daemon has the turns, and decides who may read them.

use messaging_runtime::clock::wall;
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::fleet::{self, Address};
use crate::hello::Mode;
use crate::methods::Call;
use crate::params::{Members as _, items, ms, text, with};
use crate::protocol::timestamp;

/// Asks the daemon about the endpoint that the call names, or the caller. Returns its address and the answer.
async fn look(Call { broker, me, params, .. }: &Call<'_>, how: Value) -> Result<(Address, Value)> {
    let address =
        Address::parse(broker, &params.opt("endpoint")?.unwrap_or_else(|| me.handle.clone()))?;
    let name =
        Some(&address.name).filter(|_| address.is_local(broker)).ok_or_else(Error::not_found)?;
    let found = broker.call_as(me, "agents.peek", with(how, json!({"agent": name}))).await?;
    Ok((address, found))
}

fn level(found: &Value) -> Option<&'static str> {
    (found["peek"] == true).then_some("local")
}

pub(crate) async fn peek(call @ Call { broker, me, params, .. }: &Call<'_>) -> Result {
    let (address, found) = look(call, json!({"turns": params.opt::<u64>("turns")?.unwrap_or(3).min(10), "full": params.flag("full")?})).await?;
    let (shown, mut turns) = (address.shown(broker), items(&found["turns"]));
    while turns.len() > 1
        && turns.iter().map(|turn| text(&turn["text"]).len()).sum::<usize>() > 8_192
    {
        turns = &turns[1..];
    }
    broker.audit(
        "peek",
        &shown,
        None,
        &json!({"by": fleet::local(&me.handle), "auth": "local-uid", "turns": turns.len()}),
    )?;
    let activity = broker.activity.borrow();
    let tools: Vec<&Value> = activity
        .iter()
        .rev()
        .filter(|row| row["endpoint"] == shown && row["tool"].is_string())
        .take(10)
        .map(|row| &row["tool"])
        .collect();
    Ok(json!({
        "endpoint": shown, "at": timestamp(wall()), "level": level(&found), "source": if turns.is_empty() { "status" } else { "digest" },
        "turns": turns.iter().map(|turn| json!({"role": turn["role"], "at": timestamp(ms(&turn["at"])), "text": turn["text"], "tools": []})).collect::<Vec<_>>(),
        "recent_tools": tools, "status": fleet::status_of(&found), "title": found["title"], "unread": broker.db.unread(&address.id(broker))?.len(),
        "truncated": turns.len() < items(&found["turns"]).len(),
    }))
}

pub(crate) async fn set(call: &Call<'_>) -> Result {
    let is_on = call
        .params
        .word("level", &["on", "local", "off"])?
        .ok_or_else(|| Error::invalid("level is required"))?
        != "off";
    if is_on && call.mode == Mode::Lineage {
        return Err(Error::new(
            "scope_refused",
            "only the endpoint itself or the person turns peek on",
        ));
    }
    let (address, found) = look(call, json!({"turns": 0, "set": is_on})).await?;
    Ok(json!({"endpoint": address.shown(call.broker), "peek": level(&found)}))
}

pub(crate) async fn turn(call @ Call { broker, me, params, mode, .. }: &Call<'_>) -> Result {
    let turn = json!({"role": params.word("role", &["user", "assistant"])?, "text": params.need::<String>("text")?});
    let is_stored = *mode == Mode::Hook
        && params["endpoint"].is_null()
        && level(&look(call, json!({"turns": 0})).await?.1).is_some();
    if is_stored {
        broker.call_as(me, "session.turn", turn).await?;
    }
    Ok(json!({"stored": is_stored}))
}

pub(crate) async fn who(call: &Call<'_>) -> Result {
    let shown = look(call, json!({"turns": 0})).await?.0.shown(call.broker);
    let sql = "SELECT json_set(doc -> 'detail', '$.at', doc ->> 'at') FROM audit WHERE doc ->> 'event' = 'peek' AND doc ->> 'endpoint' = ?1 ORDER BY id DESC LIMIT 50";
    Ok(json!({"peeked_by": call.broker.db.docs::<Value>(sql, &[&shown])?}))
}
