//! Re-signs the grants of a removed device. Their restrictions stay, and their permissions lapse.
//! Spec: §6.9 "Signers"
//!
//! This runs when the realm changes and when the relay connects. Several devices may re-sign the
//! same grant at once; merging grants on sync resolves that.

use messaging_core::consent::{Resigned, Subject, VerifiedGrant, resign, sign_lapse};
use messaging_core::conv::Sync;
use messaging_core::ids::MachineId;
use messaging_core::time::Ms;
use messaging_store::StoreError;

use super::{cards, counts, sync};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::key_directory;
use crate::realm::home::HomeIdentity;
use crate::store::grants::{self, LapsedGrantRow, LapsedLevels};
use crate::turn::ctx::TurnContext;

/// Runs the checks that `ConsentState::mark_due` scheduled.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.consent.due || engine.ready().is_err() {
        return Ok(());
    }
    engine.consent.due = false;
    if std::mem::take(&mut engine.consent.parted) {
        // Devices may disagree on whether the removed device's grant replaced an older one. They
        // converge when each sends all its remaining grants.
        grants::mark_all_unsynced(cx.tx)?;
    }
    super::names::review(engine, cx)?;
    let (again, about) = re_sign(engine, cx)?;
    if !about.is_empty() {
        key_directory::sync_discoverable(engine, cx)?;
    }
    if !again.is_empty() {
        sync::send_to_own_devices(engine, cx, Sync::Grant, &again)?;
    }
    for subject in &about {
        cards::send_card_to_subject(engine, cx, subject)?;
    }
    snapshots(engine, cx)
}

/// Re-signs the grants of the device that this one replaces, with all their levels. The person's
/// other devices get them once they are reachable.
pub(crate) fn take_over(
    home: &HomeIdentity,
    cx: &mut TurnContext<'_, '_>,
    predecessor: &MachineId,
) -> Result<(), StoreError> {
    let Some(keys) = &home.keys else { return Ok(()) };
    let mut kept = 0;
    for grant in grants::all(cx.tx)?.into_iter().filter(|grant| grant.by == *predecessor) {
        let again = resign(&grant, &keys.identity.signing, cx.wall().max(grant.ts), true);
        if let Ok(Resigned { grant: Some(grant), .. }) = again {
            grants::put(cx.tx, &grant)?;
            kept += 1;
        }
    }
    if kept > 0 {
        grants::mark_all_unsynced(cx.tx)?;
        cx.log(LogEvent::GrantsResigned { kept, lapsed: 0 });
    }
    Ok(())
}

/// Re-signs the restricting part of a removed device's grants. Returns the grants to send and the
/// subjects that changed.
fn re_sign(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(Vec<VerifiedGrant>, Vec<Subject>), StoreError> {
    let Ok(ready) = engine.ready() else { return Ok(Default::default()) };
    let own = &ready.me.person;
    let orphans: Vec<VerifiedGrant> = grants::all(cx.tx)?
        .into_iter()
        .filter(|grant| !counts(&engine.realm, own, grant))
        .collect();
    if orphans.is_empty() {
        return Ok(Default::default());
    }

    let mut again = Vec::new();
    let mut about = Vec::new();
    let mut kept = 0;
    let mut lapsed = 0;
    for orphan in orphans {
        // If the clock is behind the grant's timestamp, sign with that timestamp.
        let at = cx.wall().max(orphan.ts);
        // A replaced device is not lost, so its grants do not lapse.
        let is_replaced = ready.realm.successor(&orphan.by).is_some();
        let outcome = resign(&orphan, &ready.keys.identity.signing, at, is_replaced);
        // Re-signing only removes levels from a verified grant, so it succeeds. If it fails anyway,
        // the grant stays stored but has no effect.
        let Ok(Resigned { grant, lapsed: levels }) = outcome else { continue };

        let mut gone = false;
        match grant {
            Some(grant) => {
                grants::put(cx.tx, &grant)?;
                kept += 1;
                again.push(grant);
            }
            None => {
                grants::delete(cx.tx, &orphan.subject)?;
                gone = true;
                // Announce the lapse, because a device that missed this grant still has the one
                // that it replaced.
                again.extend(sign_lapse(&orphan, &ready.keys.identity.signing, at));
            }
        }

        lapsed += u64::from(!levels.is_empty());
        about.push(orphan.subject.clone());
        if gone || !levels.is_empty() {
            // Also record the lapse of a grant that cleared all levels. It has nothing to review,
            // but the permissions that it withdrew must not come back.
            let said = LapsedLevels { ts: orphan.ts, id: orphan.id, levels };
            let subject = orphan.subject.clone();
            grants::review(cx.tx, &LapsedGrantRow { subject, said, at: cx.wall() })?;
        }
    }

    cx.log(LogEvent::GrantsResigned { kept, lapsed });
    Ok((again, about))
}

/// Sends all grants to each of the person's devices that never got a snapshot, or got it so long
/// ago that later updates may have expired in transit.
pub(crate) fn snapshots(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    // Grants of a removed device must be signed again first.
    if engine.consent.due || engine.ready().is_err() {
        return Ok(());
    }

    let now = cx.wall();
    let told = grants::peers(cx.tx)?;
    let recent = |at: &Ms| now.since(*at) < AGAIN_MS;
    let due: Vec<_> = sync::others(engine)
        .into_iter()
        .filter(|to| !told.iter().any(|(device, at)| *device == to.device && recent(at)))
        .collect();
    if due.is_empty() {
        return Ok(());
    }
    let mut all = grants::all(cx.tx)?;
    all.extend(sync::lapsed_grants(engine, cx)?);
    for to in due {
        sync::send(engine, cx, &to, Sync::Snapshot, &all)?;
        grants::mark_synced(cx.tx, &to.device, now)?;
    }
    Ok(())
}

/// The interval between snapshots, in ms (6 days). It is shorter than an envelope's lifetime.
const AGAIN_MS: u64 = 6 * 86_400_000;
