//! Joins a directory realm: shows what the relay reports about its directory, and pins exactly
//! that.
//! Spec: §15.8, §8.5 `realm`. Ours: the specification says nothing of how the settings come to name a realm.

use std::collections::BTreeMap;

use messaging_core::code::{Code, Failure};
use messaging_core::ids::{Hash, RelayUrl};
use messaging_core::keys::fingerprint;
use messaging_core::peer_text::PeerText;
use messaging_directory_client::{DirectoryPins, IssuerHttpResponse, WebRequestId};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::directory::Directory;
use messaging_store::StoreError;

use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::membership::flows;
use crate::realm::RealmState;
use crate::turn::calls::CallKey;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SaveToken};

/// Calls that wait for a relay's answer or for the settings to be saved.
#[derive(Debug, Default)]
pub(super) struct DirectoryJoinFlow {
    asked: BTreeMap<WebRequestId, PendingRealmQuery>,
    saving: Option<PendingRealmSave>,
    last: u64,
}

/// A pending query for the directory that a relay serves.
#[derive(Debug)]
struct PendingRealmQuery {
    reply: ReplyHandle,
    url: RelayUrl,
    /// The realm to join, or `None` to only show the directory.
    realm: Option<Hash>,
}

/// A realm that is being saved to the settings.
#[derive(Debug)]
struct PendingRealmSave {
    token: SaveToken,
    reply: ReplyHandle,
    pins: Box<DirectoryPins>,
}

impl DirectoryJoinFlow {
    pub(super) fn drop_failed_call(&mut self, call: &CallKey) {
        self.asked.retain(|_, asked| !asked.reply.is_for_call(call));
        self.saving.take_if(|saving| saving.reply.is_for_call(call));
    }
}

/// Asks a relay which directory it serves. With `realm`, joins that directory if it matches.
///
/// Errors: `invalid_state` for a join if this home is already in a realm or joining one.
pub(crate) fn query_realm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    url: RelayUrl,
    realm: Option<Hash>,
) -> CallResult<()> {
    if realm.is_some() {
        check_free(engine)?;
    }
    let join_flow = &mut engine.key_directory.joining;
    join_flow.last += 1;
    // Set a marker bit, because the realm's client numbers its own requests from 1.
    let id = WebRequestId(OWN | join_flow.last);
    cx.emit(DaemonEffect::Web { id, ask: DirectoryPins::build_realm_request(&url) });
    join_flow.asked.insert(id, PendingRealmQuery { reply, url, realm });
    Ok(())
}

fn check_free(engine: &DaemonEngine) -> CallResult<()> {
    let has_realm = engine.realm.kind().is_some();
    if has_realm || engine.key_directory.joining.saving.is_some() {
        return Err(CallError::refused(
            Code::InvalidState,
            "this device is already in a team or a key directory",
        ));
    }
    flows::check_free(engine)
}

/// Handles a relay's answer or its absence. Returns whether this module had asked.
pub(super) fn on_relay_response(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: WebRequestId,
    answer: Option<&IssuerHttpResponse>,
) -> bool {
    let Some(PendingRealmQuery { reply, url, realm }) =
        engine.key_directory.joining.asked.remove(&id)
    else {
        return id.0 & OWN != 0;
    };
    let pins = match DirectoryPins::from_realm_response(&url, answer) {
        Ok(pins) => pins,
        Err(failure) => {
            reply.refuse(cx, to_refusal(failure));
            return true;
        }
    };
    let Some(realm) = realm else {
        reply.send_result(cx, &directory_view(&pins));
        return true;
    };
    if realm != pins.realm.realm {
        let error_message = "the relay's directory differs from the one that was shown";
        reply.refuse(cx, Refusal::new(Code::BindingInvalid, error_message));
        return true;
    }
    if let Err(CallError::Refused(refusal)) = check_free(engine) {
        reply.refuse(cx, refusal);
        return true;
    }
    let save_token = engine.save_tokens.next();
    let pins = Box::new(pins);
    cx.emit(DaemonEffect::SaveRealm { token: save_token, realm: pins.clone() });
    engine.key_directory.joining.saving = Some(PendingRealmSave { token: save_token, reply, pins });
    true
}

fn to_refusal(failure: Failure) -> Refusal {
    let error_message = match failure.code {
        Code::DirectoryUnavailable => "no key directory responds at that address",
        _ => "the server at that address is not a key directory",
    };
    Refusal::new(failure.code, error_message)
}

/// Enters the realm once the settings are saved.
pub(super) fn on_settings_saved(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) -> Result<(), StoreError> {
    let Some(PendingRealmSave { reply, pins, .. }) =
        engine.key_directory.joining.saving.take_if(|saving| saving.token == token)
    else {
        return Ok(());
    };
    if !ok {
        reply.refuse(cx, Refusal::code(Code::Internal));
        return Ok(());
    }
    engine.realm = RealmState::of_directory(cx.tx, (*pins).clone(), cx.wall())?;
    reply.send_result(cx, &directory_view(&pins));
    engine.config.realm = Some(*pins);
    Ok(())
}

fn directory_view(pins: &DirectoryPins) -> Directory {
    Directory {
        realm: pins.realm.realm,
        relay: pins.url.clone(),
        issuer: PeerText::new(pins.realm.issuer.as_str()),
        resource: PeerText::new(pins.realm.resource.as_str()),
        key: pins.key,
        fingerprint: fingerprint(&pins.key),
        org_domains: pins.org_domains.iter().map(PeerText::new).collect(),
    }
}

/// The id bit that marks this module's requests.
const OWN: u64 = 1 << 63;
