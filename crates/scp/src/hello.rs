//! `hello`: binds a connection by the first mode that applies.

use std::rc::Rc;

use messaging_harness::caller::Caller;
use messaging_runtime::clock::wall;
use messaging_runtime::family::Family;
use serde_json::{Value, json};

use crate::broker::{Broker, HUMAN};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::params::{Members as _, with};
use crate::protocol::{CAPABILITIES, hash, secret, timestamp};
use crate::{claim, fleet, grants, link};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The endpoint itself, its tool shell, the person, or an observer.
    Full,
    /// Something that runs below the endpoint.
    Lineage,
    Hook,
    /// A hook of another process than the one that holds the endpoint. It gets empty results.
    ForeignHook,
}

#[derive(Clone)]
pub(crate) struct Binding {
    pub(crate) endpoint: Option<String>,
    pub(crate) mode: Mode,
    /// Whether it keeps its endpoint present.
    pub(crate) is_counted: bool,
}

pub(crate) async fn hello(broker: &Rc<Broker>, connection: &Connection, params: &Value) -> Result {
    let protocol = broker.options.protocol;
    if params["protocol"] != protocol.name() {
        return Err(Error::invalid(format!("protocol must be {}", protocol.name())));
    }
    params.refuse(&["join", "live"])?;
    let claiming = broker.claiming.lock().await;
    let (binding, wants_token) = bind(broker, connection, params).await?;
    let token = wants_token.then(|| secret("kre_"));
    if let Some(id) = &binding.endpoint {
        link::register(broker, id).await?;
        broker.touch(id);
        if let Some(token) = &token {
            broker.update(id, |row| row.token = Some(hash(token)))?;
        }
        broker.live(id, |live| {
            (live.connections, live.grace) =
                (live.connections + u32::from(binding.is_counted), Default::default())
        });
    }
    *connection.binding.borrow_mut() = Some(binding.clone());
    drop(claiming);
    let endpoint = match &binding.endpoint {
        Some(id) if binding.is_counted || binding.mode == Mode::Hook => {
            link::settle(broker, id).await.and(fleet::view_of(broker, id).await)?
        }
        Some(id) => fleet::view_of(broker, id).await?,
        None => Value::Null,
    };
    let result = json!({
        "endpoint": endpoint, "capabilities": CAPABILITIES, "server_time": timestamp(wall()), "limits": protocol.limits(),
        "preamble": protocol.preamble(), "broker": broker.about,
    });
    Ok(with(result, json!({"token": token})))
}

/// Returns the binding, and whether it gets a resume token.
async fn bind(
    broker: &Rc<Broker>,
    connection: &Connection,
    params: &Value,
) -> Result<(Binding, bool)> {
    let brief = |endpoint, mode| Ok((Binding { endpoint, mode, is_counted: false }, false));
    let (claim, is_counted) = (params.opt::<Value>("claim")?, !params.flag("brief")?);
    let bound = |id, wants_token| {
        Ok((Binding { endpoint: Some(id), mode: Mode::Full, is_counted }, wants_token))
    };
    let lands = |member| {
        Ok::<_, Error>(
            claim::holder(broker, &params.or_default::<Vec<String>>(member)?).map(|row| row.id),
        )
    };
    if let (true, Some(claim)) = (params.flag("transient")?, &claim) {
        let claimed = claim::claim(broker, connection, claim, true).await?;
        return brief(
            Some(claimed.id),
            if claimed.is_foreign { Mode::ForeignHook } else { Mode::Hook },
        );
    }
    if params.flag("observe")? {
        return match params.opt::<String>("grant")? {
            Some(token) => {
                let spender = grants::find(broker, &hash(&token))?
                    .filter(|grant| !grant.is_over)
                    .map(|grant| grant.spender);
                // A worker whose harness has no integration joins with its first command.
                let claim =
                    json!({"grant": token, "lineage": params["lineage"], "cwd": params["cwd"]});
                match spender
                    .ok_or_else(|| Error::unauthorized("grant refused: it is unknown or over"))?
                {
                    Some(id) => brief(Some(id), Mode::Full),
                    None => brief(
                        Some(claim::claim(broker, connection, &claim, false).await?.id),
                        Mode::Full,
                    ),
                }
            }
            None => brief(lands("self")?, Mode::Full),
        };
    }
    if let (true, Some(id)) = (params.flag("human")?, lands("lineage")?) {
        return brief(Some(id), Mode::Lineage);
    }
    if let Some(token) = params.opt::<String>("resume")?.map(|token| hash(&token)) {
        let row = broker.endpoints(|row| row.token.as_ref() == Some(&token)).pop();
        return bound(
            row.ok_or_else(|| Error::unauthorized("the resume token is unknown"))?.id,
            false,
        );
    }
    if params.flag("human")? {
        let family = connection.pid.and_then(Family::of);
        if !matches!(Caller::identify(Some(&broker.options.place), family.as_ref()), Caller::Person)
        {
            return Err(Error::unauthorized(
                "this process runs below an agent, or its parent is hidden, so it cannot act as the person",
            ));
        }
        broker.link()?;
        return bound(HUMAN.to_owned(), false);
    }
    let claim =
        claim.ok_or_else(|| Error::invalid("hello needs claim, resume, human or observe"))?;
    bound(claim::claim(broker, connection, &claim, false).await?.id, !claim.flag("exact")?)
}
