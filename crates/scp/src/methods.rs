//! The method table: who may call each method, its parameters and its handler.

use std::rc::Rc;

use serde_json::Value;

use crate::broker::ScpBroker;
use crate::connection::ScpConnection;
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::hello::{self, ScpConnectionMode, ScpEndpointBinding};
use crate::params::{ScpEmptyParams, ScpEndpointParams, ScpIdParams, decode};
use crate::store::{HUMAN, ScpParticipant};
use crate::{
    activity, ask, audit, discovery, grants, groups, holds, inbox, inject, link, peek, policy,
    push, rules, send, titles, workers,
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
pub(crate) struct ScpCallContext<'a> {
    pub(crate) broker: &'a Rc<ScpBroker>,
    pub(crate) connection: &'a Rc<ScpConnection>,
    pub(crate) mode: ScpConnectionMode,
    /// The bound endpoint. An observer has the person's view.
    pub(crate) me: ScpParticipant,
}

/// Who may call a method. The person at a terminal is always allowed. Every variant except `Person`
/// also allows any bound agent.
#[derive(Clone, Copy, PartialEq)]
enum ScpMethodAccess {
    Bound,
    NoScripts,
    Hooks,
    Observers,
    Person,
}

macro_rules! methods {
    ($($name:literal $who:ident $params:ty => $handler:path;)*) => {
        pub(crate) const SERVED: &[&str] = &["hello", $($name),*];

        fn who(method: &str) -> ScpResult<ScpMethodAccess> {
            match method { $($name => Ok(ScpMethodAccess::$who),)* _ => Err(not_served_error()) }
        }

        /// Checks the types of a method's parameters.
        pub(crate) fn check(method: &str, params: Value) -> ScpResult<()> {
            match method {
                "hello" => decode::<hello::ScpHelloParams>(params).map(drop),
                $($name => decode::<$params>(params).map(drop),)*
                _ => Err(not_served_error()),
            }
        }

        async fn run(method: &str, call: &ScpCallContext<'_>, params: Value) -> ScpResult<Value> {
            match method {
                $($name => {
                    let result = Box::pin($handler(call, decode::<$params>(params)?)).await?;
                    Ok(serde_json::to_value(result)?)
                })*
                _ => Err(not_served_error()),
            }
        }
    };
}

methods! {
    "whoami" Hooks ScpEmptyParams => discovery::whoami;
    "status" Hooks discovery::ScpSetStatusParams => discovery::status;
    "list" Observers discovery::ScpEndpointFilter => discovery::list;
    "peers" Bound ScpEmptyParams => discovery::peers;
    "snapshot" Observers discovery::ScpEndpointFilter => discovery::snapshot;
    "watch" Observers discovery::ScpEndpointFilter => discovery::watch;
    "why" Bound discovery::ScpSenderAndRecipient => discovery::explain_reach;
    "title" Bound titles::ScpSetTitleParams => titles::set;
    "title_infer" Hooks titles::ScpInferTitleParams => titles::infer;
    "subagent_title" Hooks titles::ScpSubagentTitleParams => titles::infer_subagent_title;
    "log" Bound audit::ScpAuditQuery => audit::log;
    "send" Bound send::ScpSendParams => send::send;
    "ask" Bound send::ScpSendParams => ask::ask;
    "ask_wait" Bound ask::ScpAskResumeParams => ask::resume;
    "receipts" Bound ScpIdParams => ask::receipts;
    "inbox" Bound inbox::ScpInboxQuery => inbox::list;
    "ack" Bound inbox::ScpAckParams => inbox::ack;
    "message" Bound inbox::ScpMessageLookupParams => inbox::message;
    "inject" Hooks inject::ScpInjectParams => inject::inject;
    "injected" Hooks inject::ScpInjectedParams => inject::injected;
    "prompted" Hooks ScpEmptyParams => push::prompted;
    "stop_wait" Hooks push::ScpStopWaitParams => push::stop_wait;
    "event" Hooks activity::ScpActivityParams => activity::event;
    "wake" Hooks ScpEmptyParams => activity::wake;
    "grant" NoScripts grants::ScpGrantParams => grants::grant;
    "spawn_exit" NoScripts workers::ScpSpawnExitParams => workers::spawn_exit;
    "spawn_steers" NoScripts workers::ScpSteersParams => workers::spawn_steers;
    "group" Bound groups::ScpGroupParams => groups::group;
    "rules" Bound ScpEndpointParams => rules::show;
    "rules_set" NoScripts rules::ScpSetScopeParams => rules::set;
    "rules_widen" NoScripts rules::widening::ScpWidenScopeParams => rules::widening::widen;
    "rules_lift" NoScripts rules::ScpLiftCapParams => rules::lift_cap;
    "policy" Bound ScpEmptyParams => policy::show;
    "policy_check" Bound discovery::ScpSenderAndRecipient => policy::check_pair;
    "admin" Bound rules::admins::ScpAdminParams => rules::admins::admin;
    "peek" NoScripts peek::ScpPeekParams => peek::peek;
    "peek_set" NoScripts peek::ScpSetPeekParams => peek::set;
    "peek_turn" Hooks peek::ScpPostTurnParams => peek::post_turn;
    "peek_who" NoScripts ScpEndpointParams => peek::list_viewers;
    "holds" Person holds::ScpHoldQuery => holds::list;
    "hold_show" Person ScpIdParams => holds::show;
    "hold_release" Person holds::ScpHoldReleaseParams => holds::release;
    "hold_refuse" Person ScpIdParams => holds::refuse;
}

impl ScpCallContext<'_> {
    /// Returns the local session that `address` names, or the caller's.
    pub(crate) fn session_or_caller(
        &self,
        address: Option<&str>,
    ) -> ScpResult<messaging_core::ids::SessionName> {
        let Some(address) = address else { return Ok(self.me.handle.clone()) };
        self.broker.parse_address(address)?.local_name().cloned().ok_or_else(ScpError::not_found)
    }
}

fn not_served_error() -> ScpError {
    ScpErrorKind::MethodNotFound.error("this method is not served; see `messaging scp status`")
}

/// Runs a request, and audits its refusal.
pub(crate) async fn run_request(
    broker: &Rc<ScpBroker>,
    connection: &Rc<ScpConnection>,
    method: &str,
    params: Value,
) -> ScpResult<Value> {
    broker.policy.reload();
    let binding = connection.binding.borrow().clone();
    let result = match (&binding, method) {
        (None, "hello") => hello::hello(broker, connection, decode(params)?)
            .await
            .and_then(|hello| Ok(serde_json::to_value(hello)?)),
        (None, _) => return Err(ScpError::unauthorized("call hello first")),
        (Some(_), "hello") => return Err(ScpError::invalid("hello was already called")),
        (Some(binding), _) => run_bound_request(broker, connection, binding, method, params).await,
    };
    if method == "hello" && result.is_ok() {
        // The periodic work tries again.
        let _ = rules::native::sync_session_files(broker).await;
    }
    if let Err(error) = &result {
        let caller = binding.filter(|binding| binding.mode != ScpConnectionMode::Observer);
        audit::record_refusal(
            broker,
            caller.and_then(|binding| broker.endpoint(&binding.endpoint).ok()),
            method,
            error,
        );
    }
    result
}

async fn run_bound_request(
    broker: &Rc<ScpBroker>,
    connection: &Rc<ScpConnection>,
    binding: &ScpEndpointBinding,
    method: &str,
    params: Value,
) -> ScpResult<Value> {
    let ScpEndpointBinding { endpoint: id, mode, .. } = binding;
    let access = who(method)?;
    let is_allowed = match mode {
        ScpConnectionMode::Hook | ScpConnectionMode::ForeignHook => {
            access == ScpMethodAccess::Hooks
        }
        ScpConnectionMode::Observer => access == ScpMethodAccess::Observers,
        ScpConnectionMode::Script
            if matches!(access, ScpMethodAccess::NoScripts | ScpMethodAccess::Person) =>
        {
            return Err(ScpError::no_terminal());
        }
        ScpConnectionMode::Full | ScpConnectionMode::Script | ScpConnectionMode::Lineage => {
            access != ScpMethodAccess::Person || id == HUMAN
        }
    };
    if !is_allowed {
        return Err(ScpError::unauthorized("this connection may not call this method"));
    }
    let is_registered = broker.daemon_link()?.held.borrow().contains(id);
    if broker.endpoint(id)?.is_gone {
        return Err(ScpError::unauthorized("this endpoint has ended"));
    }
    if !is_registered {
        let _claiming = broker.claiming.lock().await;
        link::register(broker, id).await?;
    }
    if *mode != ScpConnectionMode::Observer {
        broker.touch(id);
    }
    run(
        method,
        &ScpCallContext { broker, connection, mode: *mode, me: binding.caller(broker)? },
        params,
    )
    .await
}
