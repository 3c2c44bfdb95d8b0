//! The roster: applying, replaying and signing entries, and comparing a head with a chain.

use messaging_core::code::Failure;
use messaging_core::domain::Domain;
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::roster::{HeadRelation, Invite, Live, Roster, RosterHead};
use messaging_core::time::Ms;
use messaging_core::{jcs, json};
use serde_json::{Value, json};

use super::{VectorOpFn, keys};
use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult};

pub(super) fn lookup(kind: &str) -> Option<VectorOpFn> {
    Some(match kind {
        "roster_apply" => roster_apply,
        "roster_replay" => roster_replay,
        "roster_check_at" => roster_check_at,
        "roster_sign" => roster_sign,
        "head_relation" => head_relation,
        "xwing_select" => xwing_select,
        _ => return None,
    })
}

/// Builds a roster from `entries`, which must be valid. An empty list gives the empty roster.
pub(super) fn roster(args: &VectorCaseArgs<'_>) -> Result<Roster, VectorOpError> {
    match args.list("entries")? {
        [] => Ok(Roster::new()),
        entries => Roster::from_entries(entries).map_err(|_| VectorOpError::Case("entries")),
    }
}

fn roster_apply(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let mut roster = roster(args)?;
    let before = roster.clone();
    match roster.apply(args.value("entry")?, live(args)?) {
        Ok(_) => Ok(state(&roster)),
        Err(_) if roster != before => Err(VectorOpError::Case("a failed apply changed the roster")),
        Err(failure) => Err(failure.into()),
    }
}

/// Reads the arguments for checking a newly received entry's timestamp: `now` and an optional
/// `skewMs`.
fn live(args: &VectorCaseArgs<'_>) -> Result<Option<Live>, VectorOpError> {
    let integer = |name: &'static str| match args.opt(name) {
        None => Ok(None),
        Some(value) => json::decode::<u64>(value).map(Some).map_err(|_| Failure::invalid(name)),
    };
    let skew_ms = integer("skewMs")?.unwrap_or(CLOCK_SKEW_MS);
    Ok(integer("now")?.map(|now| Live { now: Ms(now), skew_ms }))
}

fn roster_replay(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    Ok(state(&Roster::from_entries(args.list("entries")?)?))
}

fn state(roster: &Roster) -> Value {
    let invites: Vec<Value> = roster.open_invites().map(|Invite { id, .. }| json!(id)).collect();
    json!({
        "team": roster.team_id(),
        "head": roster.head(),
        "members": roster.members().collect::<Vec<_>>(),
        "removed": roster.removed().collect::<Vec<_>>(),
        "openInvites": invites,
    })
}

fn roster_check_at(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    roster(args)?.check_at(args.value("entry")?)?;
    Ok(json!(true))
}

fn roster_sign(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let mut entry = args.value("fields")?.clone();
    let key = keys::seed(args)?;
    let signed = keys::signed(Domain::Roster, &jcs::canonical(&entry)?)?;
    let sig = key.sign_value(Domain::Roster, &entry)?;
    entry
        .as_object_mut()
        .ok_or(VectorOpError::Case("fields"))?
        .insert("sig".to_owned(), json!(sig));
    let hash = jcs::canonical(&entry)?.hash();
    Ok(json!({"signed": signed, "entry": entry, "hash": hash}))
}

fn xwing_select(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let machine = args.text("machine")?.parse().map_err(|_| VectorOpError::Case("machine"))?;
    Ok(json!({"xwing": roster(args)?.xwing_key(&machine).map(|key| key.encode())}))
}

fn head_relation(args: &VectorCaseArgs<'_>) -> VectorOpResult {
    let head: RosterHead =
        json::decode(args.value("head")?).map_err(|_| VectorOpError::Case("head"))?;
    Ok(json!(match roster(args)?.relation(&head) {
        HeadRelation::Ahead => "ahead",
        HeadRelation::Consistent => "consistent",
        HeadRelation::Diverged { .. } => "diverged",
    }))
}
