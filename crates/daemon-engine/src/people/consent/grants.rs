//! Checks, signs and stores a grant, and sends it to the person's other devices.
//! Spec: §6.9 "Grants", §8.2

use messaging_core::code::Code;
use messaging_core::consent::{GrantDraft, Levels, Resigned, Subject, VerifiedGrant, resign};
use messaging_core::conv::Sync;
use messaging_core::limits::GRANTS_PER_PERSON;
use messaging_store::StoreError;

use super::{cards, previews, requests, sync};
use crate::access::permissions::levels_at;
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::notices::{self, NewAlert};
use crate::realm;
use crate::store::grants::{self, LapsedGrantRow, LapsedLevels};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Signs a grant that replaces the stored one for a subject. Writes nothing.
///
/// The grant is dated after the one it replaces and after the last lapsed one, even if the clock
/// went back. Otherwise a block could lose to the grant that it was meant to override. Errors:
/// `not_found` for a person who is not in the realm; `invalid_request` for a violation of §6.9;
/// `rate_limited` past the maximum number of grants.
pub(crate) fn sign_replacement_grant(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    subject: &Subject,
    levels: Levels,
) -> CallResult<VerifiedGrant> {
    let held = grants::get(cx.tx, subject)?;
    if let (Subject::Person(person), None) = (subject, &held)
        && !engine.realm.knows_person(person)
    {
        return Err(realm::unknown_person_error());
    }
    if held.is_none() && grants::count(cx.tx)? >= GRANTS_PER_PERSON as u64 {
        return Err(CallError::refused(
            Code::RateLimited,
            "the maximum number of grants is reached",
        ));
    }
    let active_member = engine.active_member()?;
    let own_person = &active_member.me.person;
    let realm = active_member.realm.id().ok_or(StoreError::Other)?;
    let now = cx.wall();
    let lapsed_grant_ts = grants::last_lapsed(cx.tx, subject)?.map(|lapsed| lapsed.ts);
    let before = held.map(|held| held.ts).max(lapsed_grant_ts);
    let ts = before.map_or(now, |before| now.max(before.plus(1)));
    let draft =
        GrantDraft { realm: *realm, id: cx.ulid(), person: own_person, ts, subject, levels };
    Ok(draft.sign(&active_member.keys.identity.signing)?)
}

/// Stores a grant prepared in this turn, sends it to the person's other devices, and sends a card
/// to its subject.
pub(crate) fn store_and_announce(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    grant: &VerifiedGrant,
) -> Result<(), StoreError> {
    store_and_sync(engine, cx, grant)?;
    cards::send_card_to_subject(engine, cx, &grant.subject)
}

/// Stores and synchronises a grant without sending a card.
pub(super) fn store_and_sync(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    grant: &VerifiedGrant,
) -> Result<(), StoreError> {
    // The warning that trust ends soon was about the grant that this one replaces.
    if let Some(old) = grants::get(cx.tx, &grant.subject)? {
        crate::store::notices::ack(cx.tx, &format!("a_trust{}", old.id), cx.now.wall)?;
    }
    grants::put(cx.tx, grant)?;
    grants::remove_from_review(cx.tx, grant)?;
    sync::send_to_own_devices(engine, cx, Sync::Grant, std::slice::from_ref(grant))?;
    if grant.subject == Subject::Person(grant.person.clone()) {
        key_directory::sync_discoverable(engine, cx)?;
    }
    requests::apply_grant(engine, cx, grant)
}

/// Resends this device's future-dated grants once their timestamp has passed, because the other
/// devices rejected them until then. This affects grants signed while the clock was ahead, or just
/// after it was corrected (§6.9).
pub(crate) fn resend_future_dated(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let Some((own, _)) = engine.own_device_and_person() else { return Ok(()) };
    let now = cx.wall();
    let matured_grants = grants::take_matured(cx.tx, &own, now)?;
    if matured_grants.is_empty() {
        Ok(())
    } else {
        sync::send_to_own_devices(engine, cx, Sync::Grant, &matured_grants)
    }
}

/// Warns the person, once per grant, of trust that expires soon.
pub(crate) fn warn_expiring_trust(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.wall();
    for grant in grants::unwarned_trust_grants(cx.tx)? {
        let (Some(until), Subject::Person(person)) = (grant.trusts_until(now), &grant.subject)
        else {
            continue;
        };
        if until.since(now) <= TRUST_WARNING_MS {
            let alert = NewAlert {
                source: format!("trust{}", grant.id),
                person: Some(person.clone()),
                device: None,
                text: previews::describe_expiring_trust(until),
                at: now,
            };
            notices::alert(engine, cx, alert)?;
            grants::mark_warned(cx.tx, &grant.subject)?;
        }
    }
    Ok(())
}

/// How long before trust expires the person is warned, in ms (7 days).
const TRUST_WARNING_MS: u64 = 7 * 86_400_000;

/// Returns the current permission levels for a subject. Expired trust is left out, because trust in
/// a new grant must expire in the future.
pub(crate) fn current_levels(
    cx: &TurnContext<'_, '_>,
    subject: &Subject,
) -> Result<Levels, StoreError> {
    Ok(grants::get(cx.tx, subject)?.map(|held| levels_at(&held, cx.wall())).unwrap_or_default())
}

/// Moves the levels of a grant that widen permissions to the review list. Its blocks stay in effect. Returns false if
/// it has no such level, or if this device cannot sign.
pub(crate) fn move_to_review(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    grant: &VerifiedGrant,
) -> Result<bool, StoreError> {
    let Ok(ready) = engine.active_member() else { return Ok(false) };
    let resigned = resign(grant, &ready.keys.identity.signing, cx.wall().max(grant.ts), false);
    let Some(Resigned { grant: kept, lapsed }) =
        resigned.ok().filter(|resigned| !resigned.lapsed.is_empty())
    else {
        return Ok(false);
    };
    match kept {
        Some(kept) => grants::put(cx.tx, &kept)?,
        None => grants::delete(cx.tx, &grant.subject)?,
    }
    let said = LapsedLevels { ts: grant.ts, id: grant.id, levels: lapsed };
    let row = LapsedGrantRow { subject: grant.subject.clone(), said, at: cx.wall() };
    grants::add_to_review(cx.tx, &row).map(|()| true)
}
