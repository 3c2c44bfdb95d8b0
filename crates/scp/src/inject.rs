//! What hooks call: offers of fresh mail within a budget, the holds of a stop, and the wait for workers.

use messaging_core::json::utf16_cut;
use messaging_core::output;
use messaging_runtime::clock::wall;
use serde_json::{Value, json};

use crate::broker::Broker;
use crate::error::{Error, Result};
use crate::hello::Mode;
use crate::methods::Call;
use crate::params::{Members as _, text, with};
use crate::protocol::{PUSH_BYTES, PUSHES, new_id, timestamp};
use crate::store::{Budgets, Delivery, Endpoint};
use crate::{fleet, grants, inbox, link};

/// The bytes of a block's tags and attribute names, and of the line after it.
const FRAME_BYTES: usize = 200;

pub(crate) fn is_fresh(broker: &Broker, one: &Delivery) -> bool {
    one.injected_at.is_none()
        && broker.offers.borrow().get(&one.seq).is_none_or(|until| *until <= wall())
}

/// Keeps other hooks from these deliveries for 10 s. Returns the id of the hold, if there are any.
pub(crate) fn offer(broker: &Broker, seqs: impl IntoIterator<Item = i64>) -> Option<String> {
    let held: Vec<_> = seqs.into_iter().map(|seq| (seq, wall().plus(10_000))).collect();
    let hold = (!held.is_empty()).then(|| new_id("hld"));
    broker.offers.borrow_mut().extend(held);
    hold
}

/// Estimates the size of an envelope's block, as a client renders it.
fn block_bytes(envelope: &Value) -> usize {
    let body = text(&envelope["body"]["text"]);
    let attributes = [
        &envelope["id"],
        &envelope["thread"],
        &envelope["reply_to"],
        &envelope["from"]["address"],
        &envelope["attachments"],
    ];
    FRAME_BYTES
        + body.len()
        + 4 * body.matches(['&', '<']).count()
        + attributes.iter().map(|value| value.to_string().len()).sum::<usize>()
}

/// Offers the oldest deliveries that fit. One that could never fit is offered, and not shown.
async fn fill(
    Call { broker, me, .. }: &Call<'_>,
    candidates: &[&Delivery],
    most: usize,
    budget: usize,
) -> Result<(Vec<Value>, Vec<i64>)> {
    let (mut shown, mut offered, mut left) = (Vec::new(), Vec::new(), budget);
    // Held while their text is fetched, so that a hook in parallel gets others.
    let candidates = &candidates[..candidates.len().min(most)];
    offer(broker, candidates.iter().map(|one| one.seq));
    for one in candidates {
        let Some(envelope) = inbox::envelope(broker, me, one).await? else { continue };
        match block_bytes(&envelope) {
            bytes if bytes <= left => {
                left -= bytes;
                inbox::received(broker, me, &envelope);
                shown.push(envelope);
            }
            bytes if bytes <= budget => break,
            _ => {}
        }
        offered.push(one.seq);
    }
    broker
        .offers
        .borrow_mut()
        .retain(|seq, _| offered.contains(seq) || candidates.iter().all(|one| one.seq != *seq));
    Ok((shown, offered))
}

/// Returns the addresses of an endpoint's workers that a stop waits for, and how many have not joined yet.
fn workers(broker: &Broker, me: &Endpoint) -> Result<(Vec<String>, usize)> {
    let spawns: Vec<_> = grants::spawns(broker)?
        .into_iter()
        .filter(|grant| grant.issuer == me.id && !grant.no_push)
        .collect();
    let running = spawns.iter().filter_map(|grant| {
        Some(fleet::local(&broker.endpoint(grant.spender.as_ref()?).ok()?.handle))
    });
    Ok((running.collect(), spawns.iter().filter(|grant| grant.spender.is_none()).count()))
}

fn is_from_worker(one: &Delivery) -> bool {
    one.is_handback || one.head["relation"] == "child"
}

fn unread(call: &Call<'_>) -> Result<Vec<Delivery>> {
    Ok(if call.mode == Mode::ForeignHook {
        Vec::new()
    } else {
        call.broker.db.unread(&call.me.id)?
    })
}

pub(crate) async fn inject(
    call @ Call { broker, connection, me, params, .. }: &Call<'_>,
) -> Result {
    let (until, is_stop, mut all) = (params.deadline(0.0)?, params.flag("stop")?, unread(call)?);
    while !all.iter().any(|one| is_fresh(broker, one)) && broker.wait(connection, until).await {
        all = unread(call)?;
    }
    let fresh: Vec<&Delivery> = all.iter().filter(|one| is_fresh(broker, one)).collect();
    let most = if is_stop || params.flag("count")? { 0 } else { 5 };
    let (messages, offered) =
        fill(call, &fresh, most, broker.options.protocol.inject_bytes()).await?;
    let mut result = json!({
        "more": fresh.len() - messages.len(), "messages": messages, "hold": offer(broker, offered.clone()), "offered": offered, "unread": all.len(), "block": false,
    });
    let grant = me
        .grant
        .as_ref()
        .filter(|_| !me.budgets.is_introduced)
        .map(|id| grants::find(broker, id))
        .transpose()?
        .flatten();
    let (issuer, key) = grant
        .and_then(|grant| {
            Some((fleet::local(&broker.endpoint(&grant.issuer).ok()?.handle), grant.steer_key?))
        })
        .unzip();
    result = with(
        result,
        json!({"brief": me.budgets.is_briefed.then_some(true), "intro": issuer, "intro_key": key}),
    );
    Ok(if is_stop && call.mode != Mode::ForeignHook {
        with(result, stop(call, &all).await?)
    } else {
        result
    })
}

/// Decides whether a stop is held: for a required reply, a question that was never pointed out, or a late steer.
async fn stop(call @ Call { broker, me, params, .. }: &Call<'_>, unread: &[Delivery]) -> Result {
    let open = "endpoint = ?1 AND expires > ?2 AND (doc ->> '$.head.kind' = 'request' OR doc ->> '$.head.relation' = 'parent') ORDER BY seq";
    let open = broker.db.deliveries(open, &[&me.id, &wall().as_i64()])?;
    let requests = || open.iter().filter(|one| one.head["kind"] == "request" && !one.is_answered);
    let awaiting = requests().filter(|one| one.head["require_reply"] == true).count();
    let forced = me.budgets.stops < 3
        && (awaiting > 0 || (params.flag("hold_unread")? && !unread.is_empty()));
    let nudges: Vec<Value> = requests()
        .filter(|one| one.head["require_reply"] != true && !one.is_nudged)
        .map(|one| json!({"seq": one.seq, "from": one.head["from"]["address"], "id": one.head["id"], "unread": !one.is_acked}))
        .collect();
    let tool_at = broker.live(&me.id, |live| live.tool_at);
    let is_late = |one: &&Delivery| {
        one.head["relation"] == "parent"
            && !one.is_restated
            && (!one.is_acked || one.injected_at.is_some_and(|at| at >= tool_at))
    };
    let most = if params.flag("directives")? && me.budgets.directives < 5 { 100 } else { 0 };
    let (directives, seqs) =
        fill(call, &open.iter().filter(is_late).collect::<Vec<_>>(), most, PUSH_BYTES).await?;
    let (running, starting) = workers(broker, me)?;
    Ok(json!({
        "block": forced || !nudges.is_empty() || !directives.is_empty(), "awaiting": awaiting, "forced": forced, "nudge": nudges[..nudges.len().min(5)],
        "nudge_more": nudges.len().saturating_sub(5), "directives": directives, "hold": offer(broker, seqs.clone()), "directive_seqs": seqs,
        "workers": running.len() + starting, "worker_unread": unread.iter().filter(|one| is_from_worker(one)).count(),
        "pushes_left": PUSHES.saturating_sub(me.budgets.pushes), "prompts": me.budgets.prompts,
    }))
}

pub(crate) async fn injected(Call { broker, me, params, mode, .. }: &Call<'_>) -> Result {
    params.need::<Value>("seqs")?;
    let (seqs, restated) = (params.seqs("seqs")?, params.seqs("restated")?);
    if *mode == Mode::ForeignHook {
        return Ok(json!({"injected": 0}));
    }
    inbox::report(broker, me, &seqs, "handed_to_agent").await?;
    let injected = inbox::mark(broker, me, &seqs, "injected_at", &json!(wall()))?;
    inbox::acknowledge(broker, me, &[params.seqs("read")?, restated.clone()].concat()).await?;
    inbox::mark(broker, me, &params.seqs("nudged")?, "is_nudged", &json!(true))?;
    let restated = inbox::mark(broker, me, &restated, "is_restated", &json!(true))?;
    let before = broker.endpoint(&me.id)?.budgets;
    let budgets = Budgets {
        stops: before.stops + u64::from(params.flag("stop")?),
        directives: before.directives + u64::from(restated > 0),
        pushes: before.pushes + u64::from(params.flag("push")?),
        is_briefed: before.is_briefed || params.flag("preamble")?,
        is_introduced: before.is_introduced || params.flag("intro")?,
        ..before
    };
    if budgets != before {
        broker.update(&me.id, |row| row.budgets = budgets)?;
    }
    Ok(json!({"injected": injected}))
}

pub(crate) async fn prompted(Call { broker, me, mode, .. }: &Call<'_>) -> Result {
    if *mode != Mode::ForeignHook {
        // For the daemon this is the person's act, unless the session has a parent.
        broker.call_as(me, "session.update", json!({})).await?;
        broker.update(&me.id, |row| {
            (row.budgets.prompts, row.budgets.pushes) = (row.budgets.prompts + 1, 0)
        })?;
        broker.stir();
    }
    Ok(json!({"prompted": *mode != Mode::ForeignHook}))
}

pub(crate) async fn stop_wait(
    call @ Call { broker, connection, me, params, mode }: &Call<'_>,
) -> Result {
    let (until, prompts) =
        (params.deadline(0.0)?, params.opt("prompts")?.unwrap_or(me.budgets.prompts));
    loop {
        let (budgets, all, (running, starting)) =
            (broker.endpoint(&me.id)?.budgets, unread(call)?, workers(broker, me)?);
        let (is_prompted, left) =
            (budgets.prompts != prompts, PUSHES.saturating_sub(budgets.pushes));
        // Also what an injection offered and could not show.
        let news: Vec<&Delivery> = all
            .iter()
            .filter(|one| {
                is_from_worker(one)
                    && is_fresh(broker, &Delivery { injected_at: None, ..(*one).clone() })
            })
            .collect();
        let is_over = is_prompted || left == 0 || *mode == Mode::ForeignHook;
        if is_over
            || !news.is_empty()
            || running.len() + starting == 0
            || !broker.wait(connection, until).await
        {
            let (messages, offered) =
                fill(call, &news, if is_over { 0 } else { 100 }, PUSH_BYTES).await?;
            let result = json!({
                "more": news.len() - messages.len(), "messages": messages, "hold": offer(broker, offered.clone()), "offered": offered, "workers": running,
                "starting": starting, "others": all.iter().filter(|one| !is_from_worker(one)).count(), "pushes_left": left,
            });
            return Ok(with(
                result,
                json!({"prompted": is_prompted.then_some(true), "brief": budgets.is_briefed.then_some(true)}),
            ));
        }
    }
}

pub(crate) async fn event(Call { broker, me, params, mode, .. }: &Call<'_>) -> Result {
    let kind = params
        .word("kind", &["session_start", "tool", "stop", "note", "session_end"])?
        .ok_or_else(|| Error::invalid("kind is required"))?;
    let short = |name| {
        Ok::<_, Error>(
            params
                .opt::<String>(name)?
                .map(|words| utf16_cut(&output::clean(&words), 200).to_owned()),
        )
    };
    let number =
        broker.activity.borrow().back().and_then(|last| last["id"].as_u64()).unwrap_or(0) + 1;
    let row = json!({
        "id": number, "at": timestamp(wall()), "endpoint": fleet::local(&me.handle), "kind": kind, "tool": short("tool")?, "summary": short("summary")?, "agent": short("agent")?,
    });
    if *mode == Mode::ForeignHook {
        return Ok(row);
    }
    broker.activity.borrow_mut().push_back(row.clone());
    if number > 5_000 {
        broker.activity.borrow_mut().pop_front();
    }
    fleet::notify(broker, me, with(row.clone(), json!({"type": "activity"})));
    match &*kind {
        "tool" if row["agent"].is_null() => broker.live(&me.id, |live| live.tool_at = wall()),
        "session_start" | "session_end" => {
            let is_start = kind == "session_start";
            broker.live(&me.id, |live| live.ended_at = (!is_start).then(wall));
            let fresh = Budgets {
                is_introduced: me.budgets.is_introduced,
                prompts: me.budgets.prompts,
                ..Budgets::default()
            };
            broker.update(&me.id, |row| {
                (row.hook_at, row.budgets) = ((is_start && *mode == Mode::Hook).then(wall), fresh)
            })?;
            link::settle(broker, &me.id).await?;
        }
        _ => {}
    }
    Ok(row)
}
