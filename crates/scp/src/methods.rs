//! The methods: who may call each, and its handler. `messaging scp status` lists them from here.

use std::rc::Rc;

use serde_json::{Value, json};

use crate::broker::{Broker, HUMAN};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::hello::{self, Binding, Mode};
use crate::store::Endpoint;
use crate::{fleet, grants, groups, holds, inbox, inject, link, peek, send};

/// The methods of the specification that are not served.
pub(crate) const NOT_SERVED: [&str; 7] =
    ["rules", "rules_set", "rules_widen", "rules_lift", "admin", "policy", "policy_check"];

/// One request.
pub(crate) struct Call<'a> {
    pub(crate) broker: &'a Rc<Broker>,
    pub(crate) connection: &'a Rc<Connection>,
    pub(crate) mode: Mode,
    /// The bound endpoint; the default for an observer.
    pub(crate) me: Endpoint,
    pub(crate) params: &'a Value,
}

#[derive(Clone, Copy, PartialEq)]
enum Who {
    Bound,
    Hooks,
    Observers,
    Person,
}

macro_rules! methods {
    ($($name:literal $who:ident $handler:path;)*) => {
        pub(crate) const SERVED: &[&str] = &["hello", $($name),*];

        fn who(method: &str) -> Option<Who> {
            match method { $($name => Some(Who::$who),)* _ => None }
        }

        async fn run(method: &str, call: &Call<'_>) -> Result {
            match method { $($name => Box::pin($handler(call)).await,)* _ => Err(Error::not_found()) }
        }
    };
}

methods! {
    "whoami" Hooks fleet::whoami;
    "title" Bound fleet::title;
    "status" Hooks fleet::status;
    "list" Observers fleet::list;
    "peers" Bound fleet::peers;
    "snapshot" Observers fleet::snapshot;
    "watch" Observers fleet::watch;
    "why" Bound fleet::why;
    "log" Bound holds::log;
    "send" Bound send::send;
    "ask" Bound send::ask;
    "ask_wait" Bound send::ask_wait;
    "receipts" Bound send::receipts;
    "inbox" Bound inbox::inbox;
    "ack" Bound inbox::ack;
    "message" Bound inbox::message;
    "inject" Hooks inject::inject;
    "injected" Hooks inject::injected;
    "prompted" Hooks inject::prompted;
    "stop_wait" Hooks inject::stop_wait;
    "event" Hooks inject::event;
    "grant" Bound grants::grant;
    "spawn_exit" Bound grants::spawn_exit;
    "spawn_steers" Bound grants::spawn_steers;
    "group" Bound groups::group;
    "peek" Bound peek::peek;
    "peek_set" Bound peek::set;
    "peek_turn" Hooks peek::turn;
    "peek_who" Bound peek::who;
    "holds" Person holds::list;
    "hold_show" Person holds::show;
    "hold_release" Person holds::release;
    "hold_refuse" Person holds::refuse;
    "title_infer" Hooks unchanged;
    "subagent_title" Hooks unchanged;
    "wake" Hooks unchanged;
}

pub(crate) async fn call(
    broker: &Rc<Broker>,
    connection: &Rc<Connection>,
    method: &str,
    params: &Value,
) -> Result {
    let binding = connection.binding.borrow().clone();
    if binding.is_none() && method != "hello" {
        return Err(Error::unauthorized("call hello first"));
    }
    if !params.is_object() && !params.is_null() {
        return Err(Error::invalid("params must be an object"));
    }
    let Some(Binding { endpoint, mode, .. }) = binding else {
        return hello::hello(broker, connection, params).await;
    };
    if method == "hello" {
        return Err(Error::invalid("hello was already called"));
    }
    let who = who(method).ok_or_else(|| {
        Error::new("method_not_found", "this method is not served; see `messaging scp status`")
    })?;
    let is_allowed = match (mode, &endpoint) {
        (Mode::Hook | Mode::ForeignHook, _) => who == Who::Hooks,
        (_, None) => who == Who::Observers,
        (_, Some(id)) => who != Who::Person || id == HUMAN,
    };
    if !is_allowed {
        return Err(Error::unauthorized("this connection may not call this method"));
    }
    let me = match &endpoint {
        Some(id) if broker.endpoint(id)?.is_gone => {
            return Err(Error::unauthorized("this endpoint has ended"));
        }
        Some(id) if broker.link()?.held.borrow().contains(id) => broker.endpoint(id)?,
        Some(id) => {
            let _claiming = broker.claiming.lock().await;
            link::register(broker, id).await?
        }
        None => Endpoint::default(),
    };
    broker.touch(&me.id);
    run(method, &Call { broker, connection, mode, me, params }).await
}

async fn unchanged(_: &Call<'_>) -> Result {
    Ok(json!({"changed": false}))
}
