//! Operations for a supervising host: action grants, host-scope grants, session tickets and the
//! action key.

use messaging_core::host_grant::{ActionKey, Call, GrantLedger, params_digest};
use messaging_core::ids::MachineId;
use messaging_core::time::Ms;
use messaging_core::{jcs, json};
use messaging_ipc::methods::{Class, Method, Scope};
use serde_json::json;

use super::VectorOpFn;
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "params_digest" => digest,
        "action_class" => action_class,
        "action_key" => action_key,
        "action_grant_verify" => action_grant_verify,
        "session_ticket_verify" => session_ticket_verify,
        _ => return None,
    })
}

fn digest(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let params = args.opt("params");
    let canonical = jcs::canonical(params.unwrap_or(&json!({})))?;
    Ok(json!({"canonical": canonical.as_str(), "in": params_digest(params)?}))
}

/// Returns a method's class. An unknown name is treated like a method that changes state.
fn class(method: &str) -> &'static str {
    match Method::parse(method).map(|method| method.row().class) {
        Some(Class::View) => "view",
        Some(Class::Chat) => "chat",
        Some(Class::Local) | None => "local",
    }
}

fn action_class(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(class(args.text("method")?)))
}

fn action_key(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let text = args.text("text")?.as_bytes();
    ActionKey::read(text)?;
    Ok(json::parse(text, text.len())?)
}

fn key(args: &VectorCaseArgs<'_>) -> Result<ActionKey, VectorOpError> {
    let x = MachineId::parse(args.text("key")?).map_err(|_| VectorOpError::Case("key"))?;
    let kid = match args.opt("kid") {
        None => None,
        Some(_) => Some(args.text("kid")?.to_owned()),
    };
    ActionKey::new(&x, kid).map_err(|_| VectorOpError::Case("key"))
}

/// Returns an optional string argument.
fn maybe<'a>(
    args: &VectorCaseArgs<'a>,
    name: &'static str,
) -> Result<Option<&'a str>, VectorOpError> {
    args.opt(name).map(|_| args.text(name)).transpose()
}

fn action_grant_verify(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let key = key(args)?;
    let mut ledger = GrantLedger::default();
    let mut last = Err(VectorOpError::Case("calls"));
    for call in args.list("calls")? {
        let call = VectorCaseArgs::new(call.as_object().ok_or(VectorOpError::Case("calls"))?);
        // Every call before the last must succeed.
        if let Err(refusal) = &last
            && *refusal != VectorOpError::Case("calls")
        {
            return Err(VectorOpError::Case("an earlier call"));
        }
        last = one_call(&key, &call, &mut ledger);
    }
    last
}

fn one_call<'a>(
    key: &ActionKey,
    args: &VectorCaseArgs<'a>,
    ledger: &mut GrantLedger<&'a str>,
) -> VectorOpResult {
    let method = args.text("method")?;
    let now = Ms(args.int("now")?);
    let in_host_scope =
        Method::parse(method).is_some_and(|method| method.row().scope == Scope::Host);
    let call =
        Call { method, class: class(method), in_host_scope, params: args.opt("params"), now };
    let grant = key.verify_grant(maybe(args, "grant")?, &call)?;
    ledger.spend(&grant, maybe(args, "connection")?.unwrap_or("c1"), now)?;
    Ok(json!({"scope": grant.scope}))
}

fn session_ticket_verify(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let ticket = key(args)?.verify_ticket(
        maybe(args, "ticket")?,
        maybe(args, "name")?,
        Ms(args.int("now")?),
    )?;
    Ok(json!(ticket))
}
