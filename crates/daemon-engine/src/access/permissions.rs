//! Works out what the person's grants and links allow another person or device.
//! Spec: §6.9 "Evaluation"

use messaging_core::consent::{
    Arrived, AskLevel, ConsentClass, ConsentGrant, Decision, EffectiveChat, EffectivePolicy,
    Levels, Relation, Sender, Subject, decide,
};
use messaging_core::ids::{MachineId, PersonId};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};

use super::AccessRules;
use crate::realm::RealmState;
use crate::store::grants as rows;
use crate::store::history_links;

impl AccessRules<'_> {
    /// Decides whether to deliver, hold or refuse something from `from`, according to the current grants.
    ///
    /// Cost: two reads, plus one for each channel with a grant; none for this device's own person.
    pub(crate) fn consent(
        &self,
        from: &PersonId,
        what: &Arrived<'_>,
    ) -> Result<Decision, StoreError> {
        let (relation, policy) = self.policy_for(from)?;
        let receiver = self.own_person().map_or("", |own| own.as_str());
        Ok(decide(what, &Sender { relation, policy, person: from.as_str(), receiver }))
    }

    /// Like [`Self::consent`], for one of the person's devices. One that is not confirmed gets neither trust nor the
    /// owner's rights.
    pub(crate) fn consent_for_device(
        &self,
        from: &PersonId,
        device: &MachineId,
        what: &Arrived<'_>,
    ) -> Result<Decision, StoreError> {
        let (mut relation, mut policy) = self.policy_for(from)?;
        if !self.realm.is_confirmed(device) {
            if relation == Relation::Own {
                relation = Relation::Org;
                policy = EffectivePolicy::of(relation, None, &[], self.now);
            } else if self.class_of(from)? == ConsentClass::Trusted {
                // No time is later, so the trust has expired by then.
                let own = self.own_person().ok_or(StoreError::Other)?;
                (_, policy) = relation_and_policy(self.realm, self.view, own, from, Ms(u64::MAX))?;
            }
        }
        let receiver = self.own_person().map_or("", |own| own.as_str());
        Ok(decide(what, &Sender { relation, policy, person: from.as_str(), receiver }))
    }

    /// Like [`Self::class_of`], for one of the person's devices.
    pub(crate) fn class_of_device(
        &self,
        person: &PersonId,
        device: &MachineId,
    ) -> Result<ConsentClass, StoreError> {
        if self.realm.is_confirmed(device) {
            self.class_of(person)
        } else {
            Ok(ConsentClass::Guarded)
        }
    }

    /// Returns a person's relation and permissions. If this device is not a current member, everybody is a stranger.
    pub(super) fn policy_for(
        &self,
        person: &PersonId,
    ) -> Result<(Relation, EffectivePolicy), StoreError> {
        match self.own_person() {
            Some(own) => relation_and_policy(self.realm, self.view, own, person, self.now),
            None => Ok((
                Relation::Stranger,
                EffectivePolicy::of(Relation::Stranger, None, &[], self.now),
            )),
        }
    }

    /// Returns the consent class that a person's messages get now, unless they pass on somebody else's request.
    pub(crate) fn class_of(&self, person: &PersonId) -> Result<ConsentClass, StoreError> {
        Ok(match self.consent(person, &Arrived::Answer { chain: &[] })? {
            Decision::Deliver { class, .. } => class,
            Decision::Hold | Decision::Refuse(_) => ConsentClass::Guarded,
        })
    }

    pub(crate) fn is_blocked(&self, person: &PersonId) -> Result<bool, StoreError> {
        Ok(self.policy_for(person)?.1.chat == EffectiveChat::Blocked)
    }

    /// Whether `person` is muted. Nothing that a muted person sends wakes an agent.
    pub(crate) fn is_muted(&self, person: &PersonId) -> Result<bool, StoreError> {
        Ok(self.policy_for(person)?.1.chat == EffectiveChat::Muted)
    }

    /// Whether this device syncs chat history with `device`.
    pub(super) fn is_linked(&self, device: &MachineId) -> Result<bool, StoreError> {
        Ok(history_links::linked(self.view)?.contains(device))
    }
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
    let mut policy = EffectivePolicy::of(relation, grant, &channel_grants, now);
    if let Some(grant) = grant
        && grant.ask != levels_at(grant, now).ask
    {
        policy.ask = AskLevel::Request;
    }
    Ok((relation, policy))
}

/// Returns a grant's levels without what has expired.
///
/// Trust sets `ask: open`, which ends with it. Otherwise the requests of a person who is no longer trusted would go on
/// reaching an agent unread, although nobody has chosen that.
pub(crate) fn levels_at(grant: &ConsentGrant, now: Ms) -> Levels {
    let levels = grant.levels();
    match levels.trusted_until {
        Some(until) if until <= now => {
            Levels { trusted_until: None, ask: Some(AskLevel::Request), ..levels }
        }
        _ => levels,
    }
}

/// Whether a grant is in effect, which requires its signer to be a current device of the
/// person. Spec: §6.9 "Signers"
pub(crate) fn is_grant_effective(realm: &RealmState, own: &PersonId, grant: &ConsentGrant) -> bool {
    is_device_of_person(realm, own, &grant.by)
}

/// Whether `machine` is a current device of the person.
pub(crate) fn is_device_of_person(realm: &RealmState, own: &PersonId, machine: &MachineId) -> bool {
    realm.device(machine).is_some_and(|device| device.person == *own)
}
