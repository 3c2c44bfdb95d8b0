//! Decides whether incoming mail is delivered, held for approval or refused, by the person's
//! grants.
//! Spec: §6.9
//!
//! [`decide_consent`] decides for one envelope. [`holds`] and [`requests`] store what waits for approval,
//! and [`answers`] applies the person's answer. [`grants`] sets permissions, [`signers`] re-signs
//! those of a removed device, [`sync`] sends them to the person's other devices, and [`cards`] to
//! contacts. [`previews`] writes the previews.

pub(crate) mod answers;
pub(crate) mod cards;
pub(crate) mod grants;
pub(crate) mod holds;
pub(crate) mod names;
pub(crate) mod outgoing;
mod previews;
pub(crate) mod requests;
pub(crate) mod signers;
pub(crate) mod sync;
pub(crate) mod views;

use messaging_core::consent::{
    Arrived, ConsentGrant, Decision, EffectivePolicy, Relation, Sender, Subject, decide,
};
use messaging_core::ids::{MachineId, PersonId};
use messaging_core::payload::MessagePayload;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};

use crate::engine::DaemonEngine;
use crate::realm::RealmState;
use crate::store::grants as rows;

/// The in-memory state of consent.
#[derive(Debug)]
pub(crate) struct ConsentState {
    /// Whether the grants' signers and their synchronisation must be checked.
    due: bool,
    /// Whether one of the person's devices was removed. The others may then disagree, so each sends
    /// all its grants.
    parted: bool,
}

impl Default for ConsentState {
    fn default() -> Self {
        Self { due: true, parted: false }
    }
}

impl ConsentState {
    /// Schedules a full check by [`signers::run_due`], after the realm changed or the relay
    /// connected.
    pub(crate) fn mark_due(&mut self) {
        self.due = true;
    }

    /// Records that one of this person's own devices left the team.
    pub(crate) fn on_own_device_left(&mut self) {
        self.parted = true;
        self.due = true;
    }
}

/// Decides whether to deliver, hold or refuse something from `from`, according to the current
/// grants.
///
/// The caller says in `what` which kind of message arrived. Cost: two reads, plus one for each
/// channel with a grant; none for this device's own person.
pub(crate) fn decide_consent(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    from: &PersonId,
    what: &Arrived<'_>,
    now: Ms,
) -> Result<Decision, StoreError> {
    // Only a member verifies envelopes, so this device normally has a person. If it has none, the
    // default policy applies.
    let own = engine.own_device_and_person().map(|(_, person)| person);
    let (relation, policy) = match &own {
        Some(own) => relation_and_policy(&engine.realm, view, own, from, now)?,
        None => {
            let relation = Relation::Stranger;
            (relation, EffectivePolicy::of(relation, None, &[], now))
        }
    };
    let receiver = own.as_ref().map_or("", |own| own.as_str());
    Ok(decide(what, &Sender { relation, policy, person: from.as_str(), receiver }))
}

/// Whether the person has blocked a sender.
pub(crate) fn is_blocked(
    engine: &DaemonEngine,
    cx: &crate::turn::ctx::TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    let Some((_, own)) = engine.own_device_and_person() else { return Ok(false) };
    let (_, policy) = relation_and_policy(&engine.realm, cx.tx, &own, person, cx.wall())?;
    Ok(policy.chat == messaging_core::consent::EffectiveChat::Blocked)
}

/// Returns the relation of `from` to this person, and the sender's permissions.
pub(crate) fn relation_and_policy(
    realm: &RealmState,
    view: &StoreReader<'_>,
    own: &PersonId,
    from: &PersonId,
    now: Ms,
) -> Result<(Relation, EffectivePolicy), StoreError> {
    if own == from {
        return Ok((Relation::Own, EffectivePolicy::of(Relation::Own, None, &[], now)));
    }
    let grant = rows::get(view, &Subject::Person(from.clone()))?;
    let grant = grant.as_deref().filter(|grant| is_grant_effective(realm, own, grant));
    let channels = rows::channel_grants_for_person(view, from)?;
    let channel_grants: Vec<&ConsentGrant> = channels
        .iter()
        .map(|grant| &**grant)
        .filter(|grant| is_grant_effective(realm, own, grant))
        .collect();
    let has_grant = grant.is_some_and(|grant| !grant.is_clear());
    let relation = realm.relation(own, from, has_grant);
    Ok((relation, EffectivePolicy::of(relation, grant, &channel_grants, now)))
}

/// Whether a grant is in effect, which requires its signer to be a current device of the
/// person. Spec: §6.9 "Signers"
pub(crate) fn is_grant_effective(realm: &RealmState, own: &PersonId, grant: &ConsentGrant) -> bool {
    is_device_of_person(realm, own, &grant.by)
}

/// Whether `machine` is a current device of the person.
fn is_device_of_person(realm: &RealmState, own: &PersonId, machine: &MachineId) -> bool {
    realm.device(machine).is_some_and(|device| device.person == *own)
}

/// Returns the persons in a task request's delegation chain, root first. The chain is verified
/// separately, before anything is stored.
pub(crate) fn chain_persons(payload: &MessagePayload) -> Vec<&str> {
    let Some(chain) = &payload.delegation else { return Vec::new() };
    let root_person = chain.first().map(|grant| grant.from.person());
    root_person.into_iter().chain(chain.iter().map(|grant| grant.to.person())).collect()
}
