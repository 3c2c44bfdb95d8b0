//! Creates the sessions of shares, and those that keep mail from an agent. No client can attach to them.
//! Spec: §11 "Shares"

use messaging_core::ids::{ClientKind, SessionName};
use messaging_core::presence::Tier;
use messaging_core::{b64, random};
use messaging_ipc::methods::share::CLIENT_KIND;
use messaging_store::StoreError;

use super::{NewSessionOptions, build_session_row, claim_name_and_key};
use crate::store::sessions::{self, SessionId, SessionRow};
use crate::store::shares;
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
