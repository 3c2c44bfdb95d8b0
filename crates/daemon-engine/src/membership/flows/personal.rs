//! Creates a personal team: a roster of one entry, which no relay has seen.
//! Spec: §4
//!
//! Beyond the specification: see `docs/decisions/0065-personal-team-without-relay.md`.
//!
//! The keys are written first, then the roster, then the settings. Keys that the home has already are used again, so a run that
//! was interrupted can be repeated and no key is ever overwritten.

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::roster::Roster;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::team::{CreatePersonal, Created};
use messaging_store::StoreError;

use super::intent::JoinIntent;
use super::joining::{check_free, founders_keys, genesis_error, sign_genesis_entry};
use super::{guest, pairing};
use crate::clients::ipc::ReplyHandle;
use crate::config::RelayAccess;
use crate::engine::DaemonEngine;
use crate::identity::IdentityFile;
use crate::realm;
use crate::store::kv;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SaveToken};

/// A personal team that waits for a file write.
#[derive(Debug)]
pub(super) struct PendingPersonalTeam {
    token: SaveToken,
    reply: ReplyHandle,
    created: Created,
    /// The keys being written and their roster. `None` once the settings are being written.
    unsaved: Option<Box<(IdentityFile, Roster)>>,
}

/// Starts creating a personal team.
///
/// Errors: `invalid_state` in a home that has a team, or had one on a relay.
pub(crate) fn create_personal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    params: &CreatePersonal,
) -> CallResult<()> {
    check_free(engine)?;
    if engine.config.relay.is_some() {
        let error_message =
            "config.json names a team's relay, but the database has no team; restore messaging.db";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }
    let keys = founders_keys(&engine.home, cx)?;
    let genesis =
        sign_genesis_entry(&keys, &params.team, &params.person, &params.label, cx.wall())?;
    let roster = Roster::from_entries([&genesis])?;
    let created = Created {
        team: *roster.team_id().ok_or_else(genesis_error)?,
        device: *keys.machine(),
        person: PersonId::from(&params.person),
        label: params.label.clone(),
    };
    guest::drop_if_unattended(engine, cx);
    JoinIntent::delete(cx)?;
    let save_token = engine.save_tokens.next();
    cx.emit(DaemonEffect::SaveIdentity { token: save_token, identity: Box::new(keys.clone()) });
    let unsaved_keys_and_roster = Some(Box::new((keys, roster)));
    engine.flows.creation = Some(PendingPersonalTeam {
        token: save_token,
        reply,
        created,
        unsaved: unsaved_keys_and_roster,
    });
    Ok(())
}

/// Takes the next step after a file write.
pub(super) fn on_file_saved(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) -> Result<(), StoreError> {
    let Some(PendingPersonalTeam { reply, created, unsaved, .. }) =
        engine.flows.creation.take_if(|creation| creation.token == token)
    else {
        return Ok(());
    };
    match unsaved {
        // Succeed even if this write failed: the team works without the names in the settings.
        None => reply.send_result(cx, &created),
        Some(_) if !ok => {
            reply.refuse(cx, Refusal::new(Code::Internal, "the keys could not be saved"));
        }
        Some(unsaved) => {
            let (keys, roster) = *unsaved;
            let person = created.person.clone();
            let label = created.label.clone();
            engine.home.set_keys(keys);
            let config = kv::IdentityConfig {
                relay: None,
                relay_access: RelayAccess::default(),
                person,
                label,
            };
            realm::adopt_roster(engine, cx, roster, &config)?;
            pairing::erase_if_member(engine, cx);
            let save_token = engine.save_tokens.next();
            cx.emit(DaemonEffect::SaveNames {
                token: save_token,
                person: config.person,
                label: config.label,
            });
            engine.flows.creation =
                Some(PendingPersonalTeam { token: save_token, reply, created, unsaved: None });
        }
    }
    Ok(())
}
