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

use super::{cards, sync};
use crate::access::permissions::is_grant_effective;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::key_directory;
use crate::people::notices::{self, NewAlert};
use crate::realm::home::HomeIdentity;
use crate::store::grants::{self, LapsedGrantRow, LapsedLevels};
use crate::store::kv;
use crate::turn::ctx::TurnContext;

/// Runs the checks that `ConsentState::mark_due` scheduled.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.consent.due || engine.active_member().is_err() {
        return Ok(());
    }
    engine.consent.due = false;
    if std::mem::take(&mut engine.consent.parted) {
        // Devices may disagree on whether the removed device's grant replaced an older one. They
        // converge when each sends all its remaining grants.
        grants::mark_all_unsynced(cx.tx)?;
    }
    review_restored_grants(engine, cx)?;
    super::names::lapse_departed_grants(engine, cx)?;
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
    send_due_snapshots(engine, cx)
}

/// Moves the permissions that a restore has brought back to the review list, because the person may have ended them
/// since the backup. Those that are still in effect on another of their devices return from there.
fn review_restored_grants(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if kv::take(cx.tx, kv::GRANTS_RESTORED)?.is_none() {
        return Ok(());
    }
    let mut has_moved_any = false;
    for grant in grants::all(cx.tx)? {
        has_moved_any |= super::grants::move_to_review(engine, cx, &grant)?;
    }
    if !has_moved_any {
        return Ok(());
    }

    engine.consent.recheck_mail();
    key_directory::sync_discoverable(engine, cx)?;
    let text = "Since a restore, the permissions that you gave wait for your yes, because you may have ended some after \
                the backup. Blocks still apply. See `messaging grant review`.";
    let source = format!("restored_grants_{}", cx.wall().0);
    notices::alert(engine, cx, NewAlert::new(source, text.to_owned(), cx.wall()))
}

/// Re-signs the grants of the device that this one replaces, with all their levels. The person's
/// other devices get them once they are reachable.
pub(crate) fn take_over(
    home: &HomeIdentity,
    cx: &mut TurnContext<'_, '_>,
    predecessor: &MachineId,
) -> Result<(), StoreError> {
    let Some(keys) = &home.keys else { return Ok(()) };
    let mut re_signed_count = 0;
    for grant in grants::all(cx.tx)?.into_iter().filter(|grant| grant.by == *predecessor) {
        let re_signed_grant = resign(&grant, &keys.identity.signing, cx.wall().max(grant.ts), true);
        if let Ok(Resigned { grant: Some(grant), .. }) = re_signed_grant {
            grants::put(cx.tx, &grant)?;
            re_signed_count += 1;
        }
    }
    if re_signed_count > 0 {
        grants::mark_all_unsynced(cx.tx)?;
        cx.log(LogEvent::GrantsResigned { kept: re_signed_count, lapsed: 0 });
    }
    Ok(())
}

/// Re-signs the restricting part of a removed device's grants. Returns the grants to send and the
/// subjects that changed.
fn re_sign(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(Vec<VerifiedGrant>, Vec<Subject>), StoreError> {
    let Ok(active_member) = engine.active_member() else { return Ok(Default::default()) };
    let own_person = &active_member.me.person;
    let orphaned_grants: Vec<VerifiedGrant> = grants::all(cx.tx)?
        .into_iter()
        .filter(|grant| !is_grant_effective(&engine.realm, own_person, grant))
        .collect();
    if orphaned_grants.is_empty() {
        return Ok(Default::default());
    }

    let mut re_signed_grants = Vec::new();
    let mut affected_subjects = Vec::new();
    let mut re_signed_count = 0;
    let mut lapsed = 0;
    for orphan in orphaned_grants {
        // If the clock is behind the grant's timestamp, sign with that timestamp.
        let signed_at = cx.wall().max(orphan.ts);
        // A replaced device is not lost, so its grants do not lapse.
        let is_replaced = active_member.realm.successor(&orphan.by).is_some();
        let outcome = resign(&orphan, &active_member.keys.identity.signing, signed_at, is_replaced);
        // Re-signing only removes levels from a verified grant, so it succeeds. If it fails anyway,
        // the grant stays stored but has no effect.
        let Ok(Resigned { grant, lapsed: levels }) = outcome else { continue };

        let mut was_deleted = false;
        match grant {
            Some(grant) => {
                grants::put(cx.tx, &grant)?;
                re_signed_count += 1;
                re_signed_grants.push(grant);
            }
            None => {
                grants::delete(cx.tx, &orphan.subject)?;
                was_deleted = true;
                // Announce the lapse, because a device that missed this grant still has the one
                // that it replaced.
                re_signed_grants.extend(sign_lapse(
                    &orphan,
                    &active_member.keys.identity.signing,
                    signed_at,
                ));
            }
        }

        lapsed += u64::from(!levels.is_empty());
        affected_subjects.push(orphan.subject.clone());
        if was_deleted || !levels.is_empty() {
            // Also record the lapse of a grant that cleared all levels. It has nothing to review,
            // but the permissions that it withdrew must not come back.
            let lapsed_levels = LapsedLevels { ts: orphan.ts, id: orphan.id, levels };
            let subject = orphan.subject.clone();
            grants::add_to_review(
                cx.tx,
                &LapsedGrantRow { subject, said: lapsed_levels, at: cx.wall() },
            )?;
        }
    }

    cx.log(LogEvent::GrantsResigned { kept: re_signed_count, lapsed });
    Ok((re_signed_grants, affected_subjects))
}

/// Sends all grants to each of the person's devices that never got a snapshot, or got it so long
/// ago that later updates may have expired in transit.
pub(crate) fn send_due_snapshots(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    // Grants of a removed device must be signed again first.
    if engine.consent.due || engine.active_member().is_err() {
        return Ok(());
    }

    let now = cx.wall();
    let last_snapshot_times = grants::last_snapshot_times(cx.tx)?;
    let is_recent = |at: &Ms| now.since(*at) < AGAIN_MS;
    let due_devices: Vec<_> = sync::other_own_devices(engine)
        .into_iter()
        .filter(|to| {
            !last_snapshot_times.iter().any(|(device, at)| *device == to.device && is_recent(at))
        })
        .collect();
    if due_devices.is_empty() {
        return Ok(());
    }
    let mut all_grants = grants::all(cx.tx)?;
    all_grants.extend(sync::lapsed_grants(engine, cx)?);
    for to in due_devices {
        sync::send(engine, cx, &to, Sync::Snapshot, &all_grants)?;
        grants::mark_synced(cx.tx, &to.device, now)?;
    }
    Ok(())
}

/// The interval between snapshots, in ms (6 days). It is shorter than an envelope's lifetime.
const AGAIN_MS: u64 = 6 * 86_400_000;
