//! Works out what the person's grants and links allow another person or device.
//! Spec: §6.9 "Evaluation"

use messaging_core::consent::{
    Arrived, ConsentGrant, Decision, EffectiveChat, EffectivePolicy, Relation, Sender, Subject,
    decide,
};
use messaging_core::ids::{MachineId, PersonId};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};

use super::AccessRules;
use crate::engine::DaemonEngine;
use crate::realm::RealmState;
use crate::store::grants as rows;
use crate::store::history_links;
use crate::turn::ctx::TurnContext;

impl AccessRules<'_> {
    pub(super) fn consent(
        &self,
        from: &PersonId,
        what: &Arrived<'_>,
    ) -> Result<Decision, StoreError> {
        decide_consent(self.engine, self.view, from, what, self.now)
    }

    pub(super) fn is_own(&self, person: &PersonId) -> bool {
        self.engine.own_device_and_person().is_some_and(|(_, own)| own == *person)
    }

    pub(super) fn is_blocked(&self, person: &PersonId) -> Result<bool, StoreError> {
        let Some((_, own)) = self.engine.own_device_and_person() else { return Ok(false) };
        let (_, policy) =
            relation_and_policy(&self.engine.realm, self.view, &own, person, self.now)?;
        Ok(policy.chat == EffectiveChat::Blocked)
    }

    /// Whether the person exchanges their chats with a device.
    pub(super) fn is_linked(&self, device: &MachineId) -> Result<bool, StoreError> {
        Ok(history_links::linked(self.view)?.contains(device))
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
    cx: &TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    AccessRules::of(engine, cx).is_blocked(person)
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
pub(crate) fn is_device_of_person(realm: &RealmState, own: &PersonId, machine: &MachineId) -> bool {
    realm.device(machine).is_some_and(|device| device.person == *own)
}

/// Whether the person's chat is muted. Nothing that a muted person sends wakes an agent.
pub(crate) fn is_muted(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    let Some((_, own)) = engine.own_device_and_person() else { return Ok(false) };
    let (_, policy) = relation_and_policy(&engine.realm, cx.tx, &own, person, cx.wall())?;
    Ok(policy.chat == EffectiveChat::Muted)
}
