//! Grants, and the workers that they become. This server is the keeper of each, and hands its result back once.

use std::rc::Rc;

use messaging_core::output;
use messaging_core::time::Ms;
use messaging_runtime::clock::wall;
use messaging_runtime::process::{kill, terminate};
use serde_json::{Value, json};

use crate::broker::{Broker, HUMAN};
use crate::error::{Error, Result};
use crate::hello::Mode;
use crate::methods::Call;
use crate::params::{Members as _, items, one_line, refuse_secret, text, with};
use crate::protocol::{WEEK_S, derived_id, hash, new_id, secret};
use crate::store::{self, Delivery, Endpoint, Grant};
use crate::{claim, fleet, inbox, link};

pub(crate) fn find(broker: &Broker, id: &str) -> Result<Option<Grant>> {
    Ok(broker.db.docs("SELECT doc FROM grants WHERE id = ?1", &[&id])?.pop())
}

/// Returns the spawns that have not ended.
pub(crate) fn spawns(broker: &Broker) -> Result<Vec<Grant>> {
    Ok(broker.db.docs(
        "SELECT doc FROM grants WHERE NOT doc ->> 'is_over' AND doc ->> 'steer_key' IS NOT NULL",
        &[],
    )?)
}

pub(crate) async fn grant(Call { broker, me, params, mode, .. }: &Call<'_>) -> Result {
    params.refuse(&["in", "out", "allow"])?;
    let (protocol, is_spawn, token) =
        (broker.options.protocol, params.flag("spawn")?, secret("krt_"));
    let under = params
        .opt::<String>("under")?
        .map_or(Ok(me.clone()), |address| fleet::endpoint_at(broker, &address))?;
    if under.id != me.id
        && (is_spawn || (me.id != HUMAN && !broker.ancestors(&under).contains(&me.id)))
    {
        return Err(Error::new(
            "scope_refused",
            "a grant places an endpoint below its issuer, and a spawn directly below it",
        ));
    }
    let (name, prompt): (Option<String>, Option<String>) =
        (params.opt("name")?, params.opt("prompt")?);
    name.as_deref().map_or(Ok(()), claim::check_handle)?;
    let ttl_s =
        Some(params.opt("ttl_s")?.unwrap_or(WEEK_S)).filter(|ttl| (1..=WEEK_S).contains(ttl));
    let grant = Grant {
        id: hash(&token),
        issuer: me.id.clone(),
        under: under.id,
        name,
        title: params
            .opt::<String>("title")?
            .map(|title| one_line("title", &title, 64))
            .transpose()?
            .filter(|title| !title.is_empty()),
        labels: params.or_default("labels")?,
        scope: claim::scope(
            params,
            if is_spawn { protocol.pick("parent", "open") } else { "open" },
        )?,
        groups: if *mode == Mode::Lineage { Vec::new() } else { params.or_default("groups")? },
        expires: wall()
            .plus(ttl_s.ok_or_else(|| Error::invalid("ttl_s is from 1 to 604800"))? * 1_000),
        bind_process: params.opt("bind_process")?,
        steer_key: is_spawn.then(|| format!("{:.6}", secret(""))),
        no_push: params.flag("no_push")?,
        peek: params["peek"] == "local" || params["peek"] == true,
        ..Grant::default()
    };
    refuse_secret(&json!(grant.labels).to_string())?;
    if grant.groups.len() > 16
        || grant.groups.iter().any(|group| claim::check_handle(group).is_err())
    {
        return Err(Error::invalid("groups holds at most 16 names"));
    }
    broker.db.write(|tx| {
        store::put(tx, "grants", &grant.id, &grant).and(store::audit(
            tx,
            "grant",
            &fleet::local(&me.handle),
            None,
            &json!({"spawn": is_spawn}),
        ))
    })?;
    if let Some(prompt) = prompt.filter(|prompt| is_spawn && !prompt.is_empty()) {
        broker
            .prompts
            .borrow_mut()
            .insert(grant.id.clone(), output::tail(&output::clean(&prompt), 65_536).to_owned());
    }
    let prefix = protocol.pick("KYORA_RELAY", "SCP");
    let env = with(
        json!({}),
        json!({format!("{prefix}_GRANT"): token, format!("{prefix}_NAME"): grant.name}),
    );
    let steer = grant.steer_key.map(|key| json!({"key": key, "parent": fleet::local(&me.handle)}));
    Ok(with(json!({"token": token, "env": env}), json!({"steer": steer})))
}

/// Creates the worker of a spawn grant, and spends the grant.
pub(crate) async fn spawn(broker: &Rc<Broker>, mut row: Endpoint, mut grant: Grant) -> Result<()> {
    let issuer = link::register(broker, &grant.issuer).await?;
    // Both secrets follow from the grant, so that a repeat after a crash finds the same worker.
    let [key, keeper] = ["worker", "keeper"]
        .map(|purpose| format!("{:.43}", hash(&format!("{purpose} {} {}", issuer.key, grant.id))));
    let prompt = broker.prompts.borrow().get(&grant.id).cloned();
    let spawn = json!({
        "workerKey": key, "keeperKey": keeper, "name": row.handle, "title": grant.title.as_ref().unwrap_or(&row.handle), "prompt": prompt,
        "scope": row.scope.map_or(json!("team"), |scope| json!(scope)), "harness": if row.harness == "cli" { "scp" } else { &row.harness },
        "cwd": row.cwd, "noPush": grant.no_push, "peek": grant.peek, "idempotencyKey": grant.id,
        "external": {"stoppable": row.seat.is_some()},
    });
    let worker = broker.call_as(&issuer, "worker.spawn", spawn).await?["worker"].take();
    (row.key, row.keeper, row.handle, row.is_present) =
        (key, Some(keeper.clone()), text(&worker["name"]).to_owned(), true);
    (grant.spender, grant.task) = (Some(row.id.clone()), Some(text(&worker["task"]).to_owned()));
    broker.db.write(|tx| {
        store::put(tx, "endpoints", &row.id, &row).and(store::put(tx, "grants", &grant.id, &grant))
    })?;
    broker.remember(&row);
    broker.prompts.borrow_mut().remove(&grant.id);
    keep(broker, &row, grant.id);
    broker.call("worker.start", json!({"keeperKey": keeper})).await.map(drop)
}

/// Gives a new endpoint the groups, title and peek of its claim and its grant.
pub(crate) async fn equip(
    broker: &Broker,
    id: &str,
    grant: Option<Grant>,
    mut groups: Vec<String>,
) -> Result<()> {
    let row = link::register(broker, id).await?;
    if let Some(grant) = grant {
        groups.extend(grant.groups.clone());
        if grant.steer_key.is_none() {
            broker.db.write(|tx| {
                store::put(
                    tx,
                    "grants",
                    &grant.id,
                    &Grant { spender: Some(id.to_owned()), ..grant.clone() },
                )
            })?;
            broker.call_as(&row, "session.note", json!({"title": grant.title})).await?;
        }
    }
    for group in groups {
        broker
            .call_as(
                &row,
                "group.change",
                json!({"action": "add", "group": group, "agents": [row.handle]}),
            )
            .await?;
    }
    Ok(())
}

/// Takes away what an endpoint's earlier holder had: its groups and its peek.
pub(crate) async fn strip(broker: &Broker, row: &Endpoint) -> Result<()> {
    let groups = broker.call_as(row, "group.list", json!({})).await?;
    for group in items(&groups["groups"])
        .iter()
        .filter(|group| items(&group["members"]).contains(&json!(row.handle)))
    {
        broker
            .call_as(
                row,
                "group.change",
                json!({"action": "remove", "group": group["name"], "agents": [row.handle]}),
            )
            .await?;
    }
    broker
        .call_as(row, "agents.peek", json!({"agent": row.handle, "turns": 0, "set": false}))
        .await?;
    broker.audit("scope_reset", &fleet::local(&row.handle), None, &json!({}))
}

/// Watches the running workers again, on a new connection to the daemon.
pub(crate) fn resume(broker: &Rc<Broker>) -> Result<()> {
    for grant in spawns(broker)? {
        if let Some(row) = grant.spender.as_ref().and_then(|id| broker.endpoint(id).ok()) {
            keep(broker, &row, grant.id);
        }
    }
    Ok(())
}

/// Waits until the daemon wants a worker stopped, or has its result, and then ends it.
fn keep(broker: &Rc<Broker>, row: &Endpoint, grant: String) {
    let (broker, keeper, id) = (Rc::clone(broker), row.keeper.clone(), row.id.clone());
    tokio::task::spawn_local(async move {
        broker.call("worker.watch", json!({"keeperKey": keeper})).await?;
        // After a `spawn_exit` that is under way.
        drop(broker.claiming.lock().await);
        let row = broker.endpoint(&id)?;
        if let Some(process) = row.seat.filter(|_| !row.is_gone) {
            for (signal, waits) in [(terminate as fn(u32) -> _, 50), (kill, 10)] {
                let _ = process.lives().then(|| signal(process.pid));
                for _ in (0..waits).take_while(|_| process.lives()) {
                    tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                }
            }
        }
        end(&broker, &grant, "stopped", 143, ["", ""]).await
    });
}

/// Ends the spawns whose spawner has died, and those that expired before anybody joined.
pub(crate) async fn end_orphans(broker: &Rc<Broker>) -> Result<()> {
    for mut grant in spawns(broker)? {
        let is_orphan =
            grant.bind_process.as_deref().is_some_and(|process| !claim::is_alive(process));
        if grant.spender.is_some() && is_orphan {
            end(broker, &grant.id, "lost", 1, ["", ""]).await?;
        } else if grant.spender.is_none() && (is_orphan || grant.expires <= wall()) {
            grant.is_over = true;
            broker.prompts.borrow_mut().remove(&grant.id);
            broker.db.write(|tx| store::put(tx, "grants", &grant.id, &grant))?;
        }
    }
    Ok(())
}

/// Finds a spawn that the caller may end or look at.
fn own_spawn(Call { broker, me, params, .. }: &Call<'_>) -> Result<Grant> {
    let is_above = |grant: &Grant| {
        grant.issuer == me.id
            || broker
                .endpoint(&grant.issuer)
                .is_ok_and(|issuer| broker.ancestors(&issuer).contains(&me.id))
    };
    let grant = find(broker, &hash(&params.need::<String>("grant")?))?
        .filter(|grant| grant.steer_key.is_some() && is_above(grant));
    grant.ok_or_else(|| Error::unauthorized("grant refused: it is no spawn of yours"))
}

pub(crate) async fn spawn_exit(call: &Call<'_>) -> Result {
    let (output, stderr): (String, String) =
        (call.params.or_default("output")?, call.params.or_default("stderr")?);
    end(call.broker, &own_spawn(call)?.id, "exited", call.params.need("code")?, [&output, &stderr])
        .await
}

/// Reports a worker's end to the daemon, which keeps its output, and delivers the hand-back.
async fn end(broker: &Rc<Broker>, id: &str, reason: &str, code: u8, texts: [&str; 2]) -> Result {
    let _claiming = broker.claiming.lock().await;
    let mut grant = find(broker, id)?.ok_or_else(Error::not_found)?;
    let (is_repeat, name) =
        (grant.is_over, grant.name.clone().unwrap_or_else(|| format!("worker-{id:.6}")));
    if grant.spender.is_none() && !is_repeat {
        // It never joined, but its output needs a place in the daemon.
        let handle = format!("{name:.56}-{id:.6}");
        let (parent, scope) =
            (Some(grant.issuer.clone()), Some(messaging_ipc::shapes::WorkerScope::None));
        spawn(
            broker,
            Endpoint {
                id: new_id("ep"),
                handle,
                harness: "cli".to_owned(),
                parent,
                scope,
                ..Endpoint::default()
            },
            grant,
        )
        .await?;
        grant = find(broker, id)?.ok_or_else(Error::not_found)?;
    }
    let worker = grant.spender.as_ref().map(|id| broker.endpoint(id)).transpose()?;
    let joined = worker.as_ref().filter(|row| row.grant.is_some());
    // The daemon's session ends with the report, so the grant gives the title.
    let last = json!({"title": grant.title, "status": {"state": "done"}});
    let view =
        joined.map(|row| fleet::view(broker, &Endpoint { is_gone: true, ..row.clone() }, &last));
    let result = |handback: Option<String>| {
        let name = joined.map_or(&name, |row| &row.handle);
        json!({"joined": joined.is_some(), "name": name, "endpoint": view, "handback": handback})
    };
    let Some(mut row) = worker.clone().filter(|_| !is_repeat) else { return Ok(result(None)) };
    let ([output, stderr], issuer) = (texts.map(output::clean), broker.endpoint(&grant.issuer)?);
    let (tail, end) = (
        output::tail(&output, output::OUTPUT_BYTES),
        json!({"reason": reason, "exit": code, "stderr": output::tail(&stderr, output::STDERR_BYTES)}),
    );
    broker.call("worker.report", json!({"keeperKey": row.keeper, "output": tail, "cut": tail.len() < output.len(), "end": end})).await?;

    let address = fleet::local(&row.handle);
    let from_worker = broker
        .db
        .deliveries(
            "endpoint = ?1 AND doc ->> '$.head.from.endpoint' = ?2 ORDER BY seq DESC LIMIT 1",
            &[&issuer.id, &row.id],
        )?
        .pop();
    let mut notice = match (joined, tail.trim().is_empty(), &from_worker) {
        (None, ..) => format!("worker {name} never joined the relay (exit {code})"),
        (_, false, _) => format!("worker {address} finished (exit {code})"),
        (_, true, Some(_)) => format!("worker {address} exited (exit {code}) with no final output"),
        (_, true, None) => format!("worker {address} exited without replying (exit {code})"),
    };
    let unread = broker.db.unread(&row.id)?;
    let late: Vec<&str> = unread
        .iter()
        .filter(|one| one.head["from"]["endpoint"] == issuer.id)
        .filter_map(|one| text(&one.head["id"]).get(23..))
        .collect();
    if !late.is_empty() {
        notice += &format!(
            "\n{} of your messages to it arrived after it finished and were not applied: {}",
            late.len(),
            late.join(", ")
        );
    }
    notice += if tail.len() < output.len() { "\n\n[...]" } else { "\n\n" };
    let thread = from_worker
        .map_or_else(|| derived_id("thr", Ms(0), id), |one| text(&one.head["thread"]).to_owned());
    let mut handback = Delivery {
        is_handback: true,
        ..inbox::notice(&issuer, grant.task.as_deref().unwrap_or_default(), &thread, notice)
    };
    handback.head = with(
        handback.head,
        json!({"kind": "message", "from": joined.map(fleet::sender_of), "relation": joined.map(|_| "child")}),
    );
    (grant.is_over, row.is_gone, row.is_present) = (true, true, false);
    broker.db.write(|tx| {
        store::deliver(tx, &handback)?;
        store::audit(
            tx,
            "spawn_exit",
            &address,
            handback.head["id"].as_str(),
            &json!({"code": code}),
        )?;
        store::put(tx, "grants", id, &grant).and(store::put(tx, "endpoints", &row.id, &row))
    })?;
    broker.remember(&row);
    broker.live(&row.id, |live| live.seat = None);
    inbox::announce(broker, &handback);
    Ok(result(Some(text(&handback.head["id"]).to_owned())))
}

pub(crate) async fn spawn_steers(call: &Call<'_>) -> Result {
    let (broker, grant) = (call.broker, own_spawn(call)?);
    let worker =
        grant.spender.and_then(|id| broker.endpoint(&id).ok()).filter(|row| row.grant.is_some());
    let mut steers = Vec::<Value>::new();
    if let Some(row) = worker.as_ref().filter(|row| !row.is_gone) {
        let unread = broker
            .db
            .unread(&row.id)?
            .into_iter()
            .filter(|one| one.head["from"]["endpoint"] == call.me.id);
        steers = inbox::envelopes(broker, row, unread.collect()).await?;
        if call.params.flag("take")? {
            inbox::acknowledge(broker, row, &inbox::seqs(&steers)).await?;
        }
    }
    Ok(
        json!({"joined": worker.is_some(), "session": worker.and_then(|row| row.harness_session), "steers": steers, "transcript": null}),
    )
}
