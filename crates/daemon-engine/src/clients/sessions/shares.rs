//! Creates the sessions of shares and of fresh answers. No client can attach to them.
//! Spec: §11 "Shares"

use messaging_core::ids::{ClientKind, SessionName, Ulid};
use messaging_core::presence::Tier;
use messaging_core::{b64, random};
use messaging_ipc::share::CLIENT_KIND;
use messaging_store::StoreError;

use super::{NewSessionOptions, build_session_row, claim_name_and_key};
use crate::store::sessions::{self, SessionId, SessionRow};
use crate::store::shares::{self, SharePolicy};
use crate::turn::ctx::{CallResult, TurnContext};

/// Returns the share with exactly this name, which is added if it is new.
///
/// Errors: `invalid_state` for an agent's name; `rate_limited` past 200 sessions.
pub(crate) fn find_or_add(
    cx: &mut TurnContext<'_, '_>,
    name: &SessionName,
) -> CallResult<SessionId> {
    if let Some(share) = sessions::by_name(cx.tx, name)?
        && shares::policy(cx.tx, share.id)?.is_some()
    {
        return Ok(share.id);
    }

    let row = build_row(cx, name)?;
    claim_name_and_key(cx, name, &row.key_hash)?;
    Ok(sessions::insert(cx.tx, &row)?)
}

/// Adds the session in which a new conversation answers one question to an agent.
pub(crate) fn add_for_fresh_answer(
    cx: &mut TurnContext<'_, '_>,
    agent: &SessionRow,
    settings: Ulid,
) -> Result<SessionRow, StoreError> {
    let row = add_ended_beside(cx, agent)?;
    shares::set_policy(cx.tx, row.id, &SharePolicy { settings, askers: None })?;
    Ok(row)
}

/// Adds an ended session at an agent's address. The person's log shows its mail, and the agent cannot read it.
pub(crate) fn add_ended_beside(
    cx: &mut TurnContext<'_, '_>,
    agent: &SessionRow,
) -> Result<SessionRow, StoreError> {
    let mut row = build_row(cx, &agent.name)?;
    row.closed_at = Some(cx.wall());
    row.folder.clone_from(&agent.folder);
    row.id = sessions::insert(cx.tx, &row)?;
    Ok(row)
}

fn build_row(cx: &mut TurnContext<'_, '_>, name: &SessionName) -> Result<SessionRow, StoreError> {
    let hash_of_no_key = b64::encode(&random::bytes::<32>(cx.rng));
    let kind = ClientKind::parse(CLIENT_KIND).map_err(|_| StoreError::Other)?;
    let options = NewSessionOptions {
        tier: Tier::Push,
        ..NewSessionOptions::minimal(hash_of_no_key, kind, name.clone())
    };
    Ok(build_session_row(options, name.clone(), cx.wall()))
}
