//! Persons, realms and their addresses: ids, handles, organisations.

use messaging_core::code::Failure;
use messaging_core::directory::{directory_realm_id, email_org, hosted_handle, person_id};
use messaging_core::ids::{Email, MachineId};
use serde_json::{Value, json};

use super::VectorOpFn;
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "person_id" => of_account,
        "realm_id" => realm_id,
        "hosted_handle" => handle,
        "email_org" => org,
        _ => return None,
    })
}

fn of_account(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(person_id(args.text("iss")?, args.text("sub")?)?))
}

fn realm_id(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let key = MachineId::parse(args.text("key")?)?;
    Ok(json!(directory_realm_id(args.text("url")?, args.text("issuer")?, &key)?))
}

fn email(args: &VectorCaseArgs<'_>) -> Result<Email, VectorOpError> {
    Ok(Email::parse(args.text("email")?)?)
}

fn handle(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(json!(hosted_handle(&email(args)?)))
}

fn org(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let domains: Vec<&str> = args.list("orgDomains")?.iter().filter_map(Value::as_str).collect();
    Ok(email_org(&email(args)?, domains).map_or(Value::Null, Value::String))
}

/// Converts a parse failure of the input under test to a refusal.
pub(super) fn shape<T, E>(result: Result<T, E>, at: &'static str) -> Result<T, VectorOpError> {
    result.map_err(|_| Failure::invalid(at).into())
}
