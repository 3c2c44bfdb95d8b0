//! Person views, person heads and successions.

use std::collections::BTreeMap;

use messaging_core::directory::{
    At, CommittedPerson, EpochProof, KeptHeads, KeysStatement, PersonHead, PersonState, PersonView,
    TreeHead, VerifiedPerson, check_succession, verify_person_head, verify_person_view,
};
use serde_json::{Value, json};

use super::VectorOpFn;
use super::bindings::{DeviceLogRealmArg, state};
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "person_view_verify" => person_view_verify,
        "person_head_verify" => person_head_verify,
        "person_succession" => person_succession,
        _ => return None,
    })
}

/// Parses a client's cached state: `{log, keys}`, both optional, or `{erased: true}`.
fn cached_person_state(
    context: &DeviceLogRealmArg,
    held: &VectorCaseArgs<'_>,
) -> Result<PersonState, VectorOpError> {
    if held.flag("erased")? {
        return Ok(PersonState::Erased);
    }
    let log = context.log(if held.opt("log").is_some() { held.list("log")? } else { &[] })?;
    let mut keys = BTreeMap::new();
    for raw in if held.opt("keys").is_some() { held.list("keys")? } else { &[] } {
        let statement = KeysStatement::read(raw).map_err(|_| VectorOpError::Case("keys"))?;
        statement.verify(&log).map_err(|_| VectorOpError::Case("keys"))?;
        keys.insert(statement.device, statement);
    }
    Ok(PersonState::Live(Box::new(VerifiedPerson { log, keys })))
}

fn read_tree_head(args: &VectorCaseArgs<'_>) -> Result<(TreeHead, EpochProof), VectorOpError> {
    let sth = TreeHead::read(args.value("sth")?).map_err(|_| VectorOpError::Case("sth"))?;
    Ok((sth, EpochProof::read(args.value("head")?)?))
}

fn person_view_verify(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let context = DeviceLogRealmArg::read(args)?;
    let held = match args.opt("held") {
        None => None,
        Some(_) => Some(cached_person_state(&context, &args.object("held")?)?),
    };
    let (sth, head) = read_tree_head(args)?;
    let view = PersonView::read(args.value("view")?)?;
    let kept = KeptHeads::new();
    let at = At { sth: &sth, head: &head, kept: &kept };
    let rules = context.rules();
    let verified = verify_person_view(&view, &context.person, at, held.as_ref(), &rules)
        .map_err(|refused| VectorOpError::from(refused.failure))?;
    Ok(match verified {
        PersonState::Erased => json!({"erased": true}),
        PersonState::Live(person) => {
            let keys: Vec<&KeysStatement> = person.keys.values().collect();
            json!({"log": state(&person.log), "keys": keys})
        }
    })
}

fn person_head_verify(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let (sth, head) = read_tree_head(args)?;
    let person = PersonHead::read(args.value("personHead")?)?;
    let kept = KeptHeads::new();
    verify_person_head(&person, At { sth: &sth, head: &head, kept: &kept })?;
    Ok(match &person.committed {
        CommittedPerson::Live { value } => json!(value),
        CommittedPerson::Erased { .. } | CommittedPerson::Absent {} => Value::Null,
    })
}

fn person_succession(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let context = DeviceLogRealmArg::read(args)?;
    let earlier = cached_person_state(&context, &args.object("earlier")?)?;
    let later = cached_person_state(&context, &args.object("later")?)?;
    check_succession(&earlier, &later).map_err(|refused| VectorOpError::from(refused.failure))?;
    Ok(json!(true))
}
