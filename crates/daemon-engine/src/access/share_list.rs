//! Decides who may ask a share.
//! Spec: §11 "Shares"

use messaging_core::consent::{Arrived, Decision, Relation};
use messaging_core::ids::PersonId;
use messaging_core::time::Ms;
use messaging_store::StoreError;

use super::AccessRules;
use crate::people::consent::names::last_departure_times;
use crate::realm::RealmDevice;
use crate::realm::RealmState;
use crate::store::sessions::SessionRow;
use crate::store::shares::{self, ShareAskers};

impl AccessRules<'_> {
    /// Whether a share may answer a person now.
    pub(super) fn share_serves(
        &self,
        share: &SessionRow,
        asker: &PersonId,
    ) -> Result<bool, StoreError> {
        let Some(policy) = shares::policy(self.view, share.id)? else { return Ok(false) };
        let is_shared = share.closed_at.is_none() && is_listed(self, &policy.askers, asker);
        let is_refused =
            matches!(self.consent(asker, &Arrived::Ask { chain: &[] })?, Decision::Refuse(_));
        Ok(is_shared && !is_refused && self.lists_admit_mail(asker, &[], share, false)?)
    }

    /// Whether a device may ask in its person's name. One that is not confirmed may only if the whole team may.
    pub(super) fn share_accepts_device(
        &self,
        share: &SessionRow,
        device: &RealmDevice,
    ) -> Result<bool, StoreError> {
        Ok(self.realm.is_confirmed(&device.machine)
            || shares::policy(self.view, share.id)?.is_some_and(|policy| policy.askers.team))
    }
}

/// Whether a share's list includes a person now. It always includes the owner.
pub(crate) fn is_listed(rules: &AccessRules<'_>, askers: &ShareAskers, person: &PersonId) -> bool {
    let is_same_holder = |left_at: &Option<Ms>| *left_at == last_departure(rules.realm, person);
    match relation(rules, person) {
        Relation::Own => true,
        Relation::Org => askers.team || askers.people.get(person).is_some_and(is_same_holder),
        // An answer would reveal the owner's presence to another organisation.
        Relation::Contact | Relation::Stranger => false,
    }
}

/// Returns a person's relation to the owner. Somebody without a device is a stranger.
pub(crate) fn relation(rules: &AccessRules<'_>, person: &PersonId) -> Relation {
    match rules.own_person() {
        Some(own) if rules.realm.has_current_device(person) => {
            rules.realm.relation(own, person, false)
        }
        _ => Relation::Stranger,
    }
}

/// Returns when a person with this name last left the team. Lists store this time, so that somebody who later gets the
/// same name does not inherit access.
pub(crate) fn last_departure(realm: &RealmState, person: &PersonId) -> Option<Ms> {
    last_departure_times(realm.team_roster()?).remove(person)
}
