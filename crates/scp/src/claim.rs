//! Claims: finds, takes over or creates the endpoint that a client asks for, and places it in its tree.

use std::collections::BTreeMap;
use std::rc::Rc;

use messaging_core::ids::{ClientKind, SessionName};
use messaging_harness::seat::{self, fresh_key};
use messaging_ipc::shapes::WorkerScope;
use messaging_runtime::clock::wall;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::family::Family;
use serde_json::{Value, json};

use crate::broker::{Broker, HUMAN, MAILBOX};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::params::{Members as _, refuse_secret, text};
use crate::protocol::{hash, new_id};
use crate::store::{Budgets, Endpoint, Grant};
use crate::{grants, link};

pub(crate) struct Claimed {
    pub(crate) id: String,
    /// Another process holds the endpoint.
    pub(crate) is_foreign: bool,
}

/// Returns the endpoint of a claim. The caller holds `claiming`.
pub(crate) async fn claim(
    broker: &Rc<Broker>,
    connection: &Connection,
    claim: &Value,
    is_hook: bool,
) -> Result<Claimed> {
    let mut wish = read(claim, is_hook)?;
    let family = connection.pid.and_then(Family::of);
    let ancestors =
        || family.iter().flat_map(|family| &family.ancestors).map(|(process, _)| *process);
    wish.seat = ancestors().find(|process| {
        Some(process.pid) == wish.process.as_deref().and_then(pid) && process.pid > 1
    });
    let (lineage, is_exact) = (claim.or_default::<Vec<String>>("lineage")?, claim.flag("exact")?);
    let above = holder(
        broker,
        &lineage
            .iter()
            .filter(|key| Some(*key) != wish.process.as_ref())
            .cloned()
            .collect::<Vec<_>>(),
    );
    let joined = broker
        .endpoints(|row| row.session.is_some() && row.session == wish.session)
        .pop()
        .filter(|row| broker.presence(row) != "offline");
    if let Some(subagent) = claim.opt::<Value>("subagent")? {
        let root = joined
            .or_else(|| holder(broker, &lineage))
            .filter(|root| is_hook && root.process == wish.process);
        return subagent_of(
            broker,
            &root.ok_or_else(|| {
                Error::unauthorized("only a hook of the root's own process claims a subagent")
            })?,
            &subagent,
            wish,
        )
        .await;
    }
    let token = claim.opt::<String>("grant")?.map(|token| hash(&token));
    let grant = token
        .as_ref()
        .map(|id| grants::find(broker, id))
        .transpose()?
        .flatten()
        .filter(|grant| !grant.is_over);
    let spender = grant
        .as_ref()
        .and_then(|grant| broker.endpoint(grant.spender.as_ref()?).ok())
        .filter(|row| match &row.process {
            Some(process) if !lineage.is_empty() || wish.process.is_some() => {
                wish.process.as_ref() == Some(process) || lineage.contains(process)
            }
            _ => row.cwd.is_none() || (&row.harness, &row.cwd) == (&wish.harness, &wish.cwd),
        });
    let grant = grant.filter(|grant| grant.spender.is_none() && grant.expires > wall());
    let is_free = |row: &Endpoint| {
        is_hook
            || (row.process == wish.process && broker.live(&row.id, |live| live.connections) == 0)
    };
    if let Some(row) = spender.or(joined.filter(|row| grant.is_none() && !is_exact && is_free(row)))
    {
        return join(broker, row, &wish);
    }
    if token.is_some() && grant.is_none() && above.is_none() {
        return Err(Error::unauthorized("grant refused: it is unknown, spent or over"));
    }
    // Below a worker of the daemon, a claim must not escape that worker's scope.
    let natives = family
        .as_ref()
        .map(|family| seat::above(&broker.options.place, family))
        .unwrap_or_default();
    if natives.iter().any(|seat| seat.is_worker) {
        return Err(Error::unauthorized(
            "a worker of `messaging spawn` uses its own tools, not this socket",
        ));
    }
    wish.parent = above.as_ref().map(|above| above.id.clone());
    if let Some(grant) = &grant {
        if grant
            .name
            .as_ref()
            .is_some_and(|name| claim["handle"].is_string() && *name != wish.handle)
        {
            return Err(Error::unauthorized("grant refused: it is for another name"));
        }
        let under = broker.endpoint(&grant.under).ok().filter(|under| !under.is_gone);
        let under =
            under.ok_or_else(|| Error::unauthorized("grant refused: its parent has ended"))?;
        if above.is_some_and(|above| {
            above.id != under.id
                && !broker.ancestors(&under).contains(&above.id)
                && under.id != HUMAN
        }) {
            return Err(Error::unauthorized(
                "grant refused: it places the claim outside its lineage",
            ));
        }
        (wish.parent, wish.grant) = (Some(under.id), Some(grant.id.clone()));
        wish.handle = grant.name.clone().unwrap_or(wish.handle);
        wish.scope = wish.scope.into_iter().chain(grant.scope).min();
        wish.labels.extend(grant.labels.clone());
    }
    let groups = claim.or_default("groups")?;
    let claimed = place(broker, wish, grant.as_ref(), is_exact).await?;
    grants::equip(broker, &claimed.id, grant, groups).await?;
    Ok(claimed)
}

/// Checks a claim, and returns the endpoint that it would create.
fn read(claim: &Value, is_hook: bool) -> Result<Endpoint> {
    claim.refuse(&["in", "out", "allow"])?;
    let harness = claim.opt::<String>("harness")?.unwrap_or_else(|| "cli".to_owned());
    if ClientKind::parse(&harness).is_err() || harness.contains(['.', '_']) || harness.len() > 32 {
        return Err(Error::invalid("harness must have 1 to 32 lower-case letters, digits or `-`"));
    }
    let labels: BTreeMap<String, String> = claim.or_default("labels")?;
    let (model, cwd): (Option<String>, Option<String>) = (claim.opt("model")?, claim.opt("cwd")?);
    let handle = claim.opt::<String>("handle")?.unwrap_or_else(|| harness.clone());
    for text in labels
        .iter()
        .flat_map(|(name, value)| [name, value])
        .chain(&model)
        .chain(&cwd)
        .chain([&handle])
    {
        refuse_secret(text)?;
        if text.len() > 4_096 || labels.len() > 16 {
            return Err(Error::new(
                "too_large",
                "a claim has at most 16 labels, and 4,096 bytes in each text",
            ));
        }
    }
    check_handle(&handle)?;
    Ok(Endpoint {
        id: new_id("ep"),
        key: key()?,
        handle,
        harness,
        model,
        cwd,
        labels,
        session: claim.opt("session")?,
        harness_session: claim.opt("harness_session")?,
        process: claim.opt("process")?,
        scope: scope(claim, "open")?,
        last_seen: wall(),
        hook_at: is_hook.then(wall),
        ..Endpoint::default()
    })
}

pub(crate) fn check_handle(handle: &str) -> Result<()> {
    let is_good = SessionName::parse(handle).is_ok()
        && handle.len() <= 63
        && !["user", "me", "relay"].contains(&handle);
    is_good.then_some(()).ok_or_else(|| Error::invalid("a handle has 1 to 63 lower-case letters, digits, `.`, `_` or `-`, and is not user, me or relay"))
}

/// Reads a preset. SCP's `tree` becomes the narrower `parent`, and `open` sets no scope of its own.
pub(crate) fn scope(params: &Value, default: &str) -> Result<Option<WorkerScope>> {
    Ok(
        match params
            .word("scope", &["none", "parent", "tree", "open"])?
            .as_deref()
            .unwrap_or(default)
        {
            "none" => Some(WorkerScope::None),
            "open" => None,
            _ => Some(WorkerScope::Parent),
        },
    )
}

pub(crate) fn key() -> Result<String> {
    Ok(text(&json!(fresh_key(&mut SystemRandom).ok_or_else(Error::unavailable)?)).to_owned())
}

fn pid(key: &str) -> Option<u32> {
    key.strip_prefix("pid:")?.split(':').next()?.parse().ok()
}

pub(crate) fn is_alive(key: &str) -> bool {
    pid(key).and_then(Family::of).is_some_and(|family| family.me.lives())
}

/// Returns the shallowest, then oldest, agent that holds the first key of a lineage that any agent holds.
pub(crate) fn holder(broker: &Broker, lineage: &[String]) -> Option<Endpoint> {
    let holders = |key: &String| broker.endpoints(|row| row.process.as_ref() == Some(key));
    lineage
        .iter()
        .filter(|key| key.matches(':').count() >= 2)
        .take(64)
        .find_map(|key| holders(key).into_iter().min_by_key(|row| broker.ancestors(row).len()))
}

/// Joins an endpoint as it is.
fn join(broker: &Broker, mut row: Endpoint, wish: &Endpoint) -> Result<Claimed> {
    let (id, is_moved) = (row.id.clone(), wish.process.is_some() && row.process != wish.process);
    if is_moved && row.process.as_deref().is_some_and(is_alive) {
        return Ok(Claimed { id, is_foreign: true });
    }
    if wish.scope.is_some_and(|wished| row.scope.is_none_or(|scope| wished < scope)) {
        return Err(Error::invalid(
            "the scope of an endpoint that exists cannot be narrowed; claim another handle",
        ));
    }
    let has_ended =
        broker.live(&id, |live| live.ended_at).is_some_and(|at| wall().since(at) < 30_000);
    let is_news = is_moved
        || (row.hook_at.is_none() && wish.hook_at.is_some())
        || (row.session.is_none() && wish.session.is_some());
    row.hook_at = wish.hook_at.filter(|_| !has_ended).or(row.hook_at);
    (row.session, row.model) =
        (row.session.or(wish.session.clone()), wish.model.clone().or(row.model));
    row.harness_session = wish.harness_session.clone().or(row.harness_session);
    if is_moved {
        (row.process, row.seat) = (wish.process.clone(), wish.seat);
        link::take_seat(broker, &row);
    }
    if is_news {
        broker.save(&row)?
    } else {
        broker.remember(&row)
    }
    Ok(Claimed { id, is_foreign: false })
}

/// Takes the first handle that is free, or whose offline endpoint this claim restarts in place.
async fn place(
    broker: &Rc<Broker>,
    mut wish: Endpoint,
    grant: Option<&Grant>,
    is_exact: bool,
) -> Result<Claimed> {
    if let Some(parent) = wish.parent.as_ref().map(|id| broker.endpoint(id)).transpose()? {
        if broker.ancestors(&parent).iter().filter(|id| *id != HUMAN).count() >= 4 {
            return Err(Error::new("scope_refused", "endpoints can be nested at most 4 deep"));
        }
        wish.scope = wish.scope.into_iter().chain(parent.scope).min();
    }
    let (wanted, spawn) = (wish.handle.clone(), grant.filter(|grant| grant.steer_key.is_some()));
    for number in 1..=if is_exact { 1 } else { 99 } {
        wish.handle = if number == 1 { wanted.clone() } else { format!("{wanted:.58}-{number}") };
        let Some(old) = broker.named(&wish.handle) else {
            match create(broker, &wish, spawn, is_exact).await {
                Err(error) if error.message.contains("in use") && !is_exact => continue,
                created => return created.map(|()| Claimed { id: wish.id, is_foreign: false }),
            }
        };
        let is_in_place = (&old.harness, &old.parent, old.scope)
            == (&wish.harness, &wish.parent, wish.scope)
            && old.keeper.is_none()
            && spawn.is_none();
        if !is_in_place || wish.handle == MAILBOX {
            continue;
        }
        if broker.presence(&old) != "offline"
            && broker.live(&old.id, |live| {
                live.connections > 0 || old.hook_at.is_some() || live.grace <= wall()
            })
        {
            if is_exact
                && (old.process.is_none() && old.session.is_none() || old.process == wish.process)
            {
                return Ok(Claimed { id: old.id, is_foreign: false });
            }
            continue;
        }
        let is_incarnation = old.process != wish.process;
        let (budgets, token) =
            if is_incarnation { (Budgets::default(), None) } else { (old.budgets, old.token) };
        let row = Endpoint {
            id: old.id,
            key: old.key,
            is_present: old.is_present,
            budgets,
            token,
            ..wish
        };
        broker.save(&row)?;
        link::register(broker, &row.id).await?;
        link::take_seat(broker, &row);
        if is_incarnation {
            grants::strip(broker, &row).await?;
        }
        return Ok(Claimed { id: row.id, is_foreign: false });
    }
    Err(Error::unauthorized(
        "this handle is held by another session, harness or tree; act as it from that session's own shell",
    ))
}

async fn create(
    broker: &Rc<Broker>,
    wish: &Endpoint,
    spawn: Option<&Grant>,
    is_exact: bool,
) -> Result<()> {
    if let Some(grant) = spawn {
        return grants::spawn(broker, wish.clone(), grant.clone()).await;
    }
    broker.save(wish)?;
    let registered = link::register(broker, &wish.id).await;
    if is_exact
        && let Ok(row) = &registered
        && row.handle != wish.handle
    {
        broker.call_as(row, "session.unregister", json!({})).await?;
        return broker
            .forget(&wish.id)
            .and(Err(Error::unauthorized("another agent of this device has this handle")));
    }
    registered.map(drop).or_else(|error| broker.forget(&wish.id).and(Err(error)))
}

async fn subagent_of(
    broker: &Rc<Broker>,
    root: &Endpoint,
    subagent: &Value,
    wish: Endpoint,
) -> Result<Claimed> {
    let (id, kind): (String, String) = (subagent.need("id")?, subagent.or_default("type")?);
    let letters: String = id
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(6)
        .collect::<String>()
        .to_ascii_lowercase();
    if letters.is_empty()
        || id.len() > 64
        || kind.chars().count() > 64
        || id.contains(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c))
    {
        return Err(Error::invalid(
            "a subagent's id has 1 to 64 letters, digits, `_` or `-`, and its type at most 64 characters",
        ));
    }
    let session = Some(format!("sub:{id}:{}", root.session.as_deref().unwrap_or(&root.id)));
    if let Some(row) = broker.endpoints(|row| row.session == session).pop() {
        return join(broker, row, &wish);
    }
    if subagent.flag("stop")? {
        return Err(Error::not_found());
    }
    let slug = kind
        .to_ascii_lowercase()
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-");
    let tail = format!("-{:.16}-{letters}", if slug.is_empty() { "agent" } else { &slug });
    let handle = format!("{:.*}{tail}", 63 - tail.len(), root.handle);
    place(
        broker,
        Endpoint { handle, session, parent: Some(root.id.clone()), seat: None, ..wish },
        None,
        false,
    )
    .await
}
