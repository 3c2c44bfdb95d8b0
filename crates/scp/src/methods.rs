//! The method table: who may call each method, its parameters and its handler.

use std::rc::Rc;

use serde_json::Value;

use crate::broker::Broker;
use crate::connection::Connection;
use crate::error::{Error, Kind, Result};
use crate::hello::{self, Binding, Mode};
use crate::params::{ByEndpoint, ById, Nothing, decode};
use crate::store::{Endpoint, HUMAN};
use crate::{
    activity, ask, audit, fleet, grants, groups, holds, inbox, inject, link, peek, policy, push,
    rules, send, titles, workers,
};

/// The methods of SCP's published schemas that are not served.
pub(crate) const NOT_SERVED: [&str; 15] = [
    "adopt",
    "agents",
    "bridge_relink",
    "cloud_status",
    "hibernate",
    "hook",
    "hook_commit",
    "leave",
    "link_accept",
    "machine_wake",
    "relink",
    "rename",
    "spawn_end",
    "spawn_via",
    "unlink",
];

/// One request's context.
pub(crate) struct Call<'a> {
    pub(crate) broker: &'a Rc<Broker>,
    pub(crate) connection: &'a Rc<Connection>,
    pub(crate) mode: Mode,
    /// The bound endpoint. An observer has the person's view.
    pub(crate) me: Endpoint,
}

/// Who may call a method. The person at a terminal is always allowed. Every variant except `Person`
/// also allows any bound agent.
#[derive(Clone, Copy, PartialEq)]
enum Who {
    Bound,
    NoScripts,
    Hooks,
    Observers,
    Person,
}

macro_rules! methods {
    ($($name:literal $who:ident $params:ty => $handler:path;)*) => {
        pub(crate) const SERVED: &[&str] = &["hello", $($name),*];

        fn who(method: &str) -> Result<Who> {
            match method { $($name => Ok(Who::$who),)* _ => Err(not_served()) }
        }

        /// Checks the types of a method's parameters.
        pub(crate) fn check(method: &str, params: Value) -> Result<()> {
            match method {
                "hello" => decode::<hello::Params>(params).map(drop),
                $($name => decode::<$params>(params).map(drop),)*
                _ => Err(not_served()),
            }
        }

        async fn run(method: &str, call: &Call<'_>, params: Value) -> Result<Value> {
            match method {
                $($name => {
                    let result = Box::pin($handler(call, decode::<$params>(params)?)).await?;
                    Ok(serde_json::to_value(result)?)
                })*
                _ => Err(not_served()),
            }
        }
    };
}

methods! {
    "whoami" Hooks Nothing => fleet::whoami;
    "status" Hooks fleet::SetStatus => fleet::status;
    "list" Observers fleet::Filter => fleet::list;
    "peers" Bound Nothing => fleet::peers;
    "snapshot" Observers fleet::Filter => fleet::snapshot;
    "watch" Observers fleet::Filter => fleet::watch;
    "why" Bound fleet::Pair => fleet::why;
    "title" Bound titles::Set => titles::set;
    "title_infer" Hooks titles::Infer => titles::infer;
    "subagent_title" Hooks titles::OfSubagent => titles::of_subagent;
    "log" Bound audit::Query => audit::log;
    "send" Bound send::Params => send::send;
    "ask" Bound send::Params => ask::ask;
    "ask_wait" Bound ask::Resume => ask::resume;
    "receipts" Bound ById => ask::receipts;
    "inbox" Bound inbox::Query => inbox::list;
    "ack" Bound inbox::Ack => inbox::ack;
    "message" Bound inbox::Lookup => inbox::message;
    "inject" Hooks inject::Params => inject::inject;
    "injected" Hooks inject::Confirmation => inject::injected;
    "prompted" Hooks Nothing => push::prompted;
    "stop_wait" Hooks push::Params => push::stop_wait;
    "event" Hooks activity::Params => activity::event;
    "wake" Hooks Nothing => activity::wake;
    "grant" NoScripts grants::Params => grants::grant;
    "spawn_exit" NoScripts workers::Exit => workers::spawn_exit;
    "spawn_steers" NoScripts workers::GetSteers => workers::spawn_steers;
    "group" Bound groups::Params => groups::group;
    "rules" Bound ByEndpoint => rules::show;
    "rules_set" NoScripts rules::Set => rules::set;
    "rules_widen" NoScripts rules::Widen => rules::widen;
    "rules_lift" NoScripts rules::Lift => rules::lift;
    "policy" Bound Nothing => policy::show;
    "policy_check" Bound fleet::Pair => policy::check_pair;
    "admin" Bound policy::Admin => policy::admin;
    "peek" NoScripts peek::Params => peek::peek;
    "peek_set" NoScripts peek::Set => peek::set;
    "peek_turn" Hooks peek::Post => peek::turn;
    "peek_who" NoScripts ByEndpoint => peek::who;
    "holds" Person holds::Query => holds::list;
    "hold_show" Person ById => holds::show;
    "hold_release" Person holds::Release => holds::release;
    "hold_refuse" Person ById => holds::refuse;
}

impl Call<'_> {
    /// Returns the local session that `address` names, or the caller's.
    pub(crate) fn name_or_own(
        &self,
        address: Option<&str>,
    ) -> Result<messaging_core::ids::SessionName> {
        let Some(address) = address else { return Ok(self.me.handle.clone()) };
        self.broker.parse(address)?.local_name().cloned().ok_or_else(Error::not_found)
    }
}

fn not_served() -> Error {
    Kind::MethodNotFound.error("this method is not served; see `messaging scp status`")
}

/// Runs a request, and audits its refusal.
pub(crate) async fn call(
    broker: &Rc<Broker>,
    connection: &Rc<Connection>,
    method: &str,
    params: Value,
) -> Result<Value> {
    let binding = connection.binding.borrow().clone();
    let result = match (&binding, method) {
        (None, "hello") => hello::hello(broker, connection, decode(params)?)
            .await
            .and_then(|hello| Ok(serde_json::to_value(hello)?)),
        (None, _) => return Err(Error::unauthorized("call hello first")),
        (Some(_), "hello") => return Err(Error::invalid("hello was already called")),
        (Some(binding), _) => call_bound(broker, connection, binding, method, params).await,
    };
    if let Err(error) = &result {
        let caller = binding.filter(|binding| binding.mode != Mode::Observer);
        audit::refusal(
            broker,
            caller.and_then(|binding| broker.endpoint(&binding.endpoint).ok()),
            method,
            error,
        );
    }
    result
}

async fn call_bound(
    broker: &Rc<Broker>,
    connection: &Rc<Connection>,
    binding: &Binding,
    method: &str,
    params: Value,
) -> Result<Value> {
    let Binding { endpoint: id, mode, .. } = binding;
    let who = who(method)?;
    let is_allowed = match mode {
        Mode::Hook | Mode::ForeignHook => who == Who::Hooks,
        Mode::Observer => who == Who::Observers,
        Mode::Script if matches!(who, Who::NoScripts | Who::Person) => {
            return Err(Error::no_terminal());
        }
        Mode::Full | Mode::Script | Mode::Lineage => who != Who::Person || id == HUMAN,
    };
    if !is_allowed {
        return Err(Error::unauthorized("this connection may not call this method"));
    }
    let is_registered = broker.link()?.held.borrow().contains(id);
    if broker.endpoint(id)?.is_gone {
        return Err(Error::unauthorized("this endpoint has ended"));
    }
    if !is_registered {
        let _claiming = broker.claiming.lock().await;
        link::register(broker, id).await?;
    }
    if *mode != Mode::Observer {
        broker.touch(id);
    }
    run(method, &Call { broker, connection, mode: *mode, me: binding.caller(broker)? }, params)
        .await
}
