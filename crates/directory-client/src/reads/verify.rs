//! Verifies served views, and stores and reports changes.
//! Spec: §15.7, §15.9

use std::collections::BTreeSet;

use messaging_core::directory::{Evidence, LogRules, PersonState, PersonView, verify_person_view};
use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;
use serde_json::{Value, json};

use super::PersonReadBatch;
use crate::issuer::kid_of;
use crate::persons::{self, CachedPersonInfo, RequiredFreshness};
use crate::{
    ClientStepContext, DirectoryClient, DirectoryClientEffect, DirectoryClientEvent,
    DirectoryStoreRecord,
};

/// Maximum number of cached persons. Beyond it, persons who were only looked up are evicted.
/// Senders and recipients never are: without their cached state, the directory could undo a
/// device's removal.
const PERSONS: usize = 8_192;

impl DirectoryClient {
    /// Verifies the received views, once every key that they need has been looked up.
    pub(crate) fn verify_views(&mut self, step: &mut ClientStepContext<'_>) {
        let Some(PersonReadBatch { served: Some(served), .. }) = &self.reads.round else { return };
        let entries = served.iter().flat_map(|view| &view.log);
        let kids: BTreeSet<String> = entries.filter_map(kid_of).collect();
        let key_ids = kids.iter().map(String::as_str);
        if !self.issuer.are_keys_resolved(step, &self.pins.realm.issuer, key_ids) {
            return;
        }
        let Some(PersonReadBatch { persons, served: Some(served), .. }) = self.reads.round.take()
        else {
            return;
        };
        for view in served {
            if persons.contains(&view.person) {
                self.verify_served_view(step, &view);
            }
        }
        // Report finished reads last, once all persons are known: work that waits for one person
        // may depend on another.
        step.out.sort_by_key(|effect| {
            matches!(effect, DirectoryClientEffect::Told(DirectoryClientEvent::Read { .. }))
        });
    }

    fn verify_served_view(&mut self, step: &mut ClientStepContext<'_>, view: &PersonView) {
        let person = &view.person;
        let cached_state = self.state_of(person);
        let Some(head_context) = self.heads.verification_context() else { return };
        let rules = LogRules {
            realm: &self.pins.realm,
            keys: &self.issuer.keys,
            epoch_keys: self.heads.keys(),
        };
        match verify_person_view(view, person, head_context, cached_state.as_ref(), &rules) {
            Ok(state) => self.cache_person(step, person, cached_state.as_ref(), state),
            Err(refused) => {
                if let Some(evidence) = refused.evidence {
                    let sth = head_context.sth;
                    let head = head_context.head;
                    let (kind, parts) = match *evidence {
                        Evidence::Uncommitted { .. } => {
                            let view = view_for_evidence(view, cached_state.as_ref());
                            let parts =
                                json!({"asked": person, "sth": sth, "head": head, "view": view});
                            ("uncommitted", parts)
                        }
                        past => {
                            let past_json = past.to_value();
                            (
                                "past",
                                json!({"asked": person, "sth": sth, "head": head, "past": past_json}),
                            )
                        }
                    };
                    let now = step.now.wall;
                    let evidence = self.heads.build_evidence(&self.pins, kind, parts, now);
                    self.raise_directory_alarm(step, evidence);
                }
                self.fail_and_reschedule(step, person, refused.failure);
            }
        }
    }

    /// Caches a person's state that was verified at the adopted head.
    pub(crate) fn cache_person(
        &mut self,
        step: &mut ClientStepContext<'_>,
        person: &HostedPerson,
        before: Option<&PersonState>,
        state: PersonState,
    ) {
        let Some(fetched_at) = self.heads.adopted_head().map(|held| held.fetched) else { return };
        let tree_size = self.heads.size();
        let erased = state == PersonState::Erased;
        let known = self.persons.get(person);
        let last_contact_at = known.map_or(Ms(0), |known| known.dealt);
        // A change notification newer than this tree head stays pending.
        let changed_at = known
            .and_then(|known| known.changed)
            .filter(|since| !fetched_at.is_at_or_after(*since));
        let cached_info = CachedPersonInfo {
            size: tree_size,
            at: fetched_at,
            erased,
            changed: changed_at,
            dealt: last_contact_at,
        };
        let has_changed = self.companions.update(person, &state) || before != Some(&state);
        step.out.push(DirectoryClientEffect::Keep(if has_changed {
            DirectoryStoreRecord::Person(persons::to_row(
                person,
                &state,
                &cached_info,
                self.companions.to_text(person),
            ))
        } else {
            DirectoryStoreRecord::Verified {
                person: person.clone(),
                size: tree_size,
                verified_at: fetched_at.wall,
            }
        }));
        self.persons.insert(person.clone(), cached_info);
        if has_changed {
            if let Some(view) = &mut self.view {
                view.hold(person, state);
            }
            step.out
                .push(DirectoryClientEffect::Told(DirectoryClientEvent::Person(person.clone())));
            self.evict_persons(step);
        }

        // The view is stored either way, so that a removal applies.
        if self.lacks_companion(person) {
            self.fail_and_reschedule(step, person, crate::MISSING_COMPANION)
        } else {
            self.answer_read(step, person)
        }
    }

    /// Completes a caller's read of a person, if the head is as new as requested.
    fn answer_read(&mut self, step: &mut ClientStepContext<'_>, person: &HostedPerson) {
        let Some(pending_read) = self.reads.wants.get(person).copied() else { return };
        let head_fetched_at = self.heads.adopted_head().map(|held| held.fetched);
        if !head_fetched_at.is_some_and(|at| at.is_at_or_after(pending_read.since)) {
            return;
        }
        self.reads.wants.remove(person);
        let Some((fresh, _)) = pending_read.asked else { return };
        // If the directory serves no newer head, it may be hiding changes.
        let max_age_ms = fresh.min(RequiredFreshness::First).max_age_ms();
        let outcome = if self.heads.is_signed_within(max_age_ms, step.now.wall) {
            Ok(())
        } else {
            Err(super::unavailable_error("the tree head is too old"))
        };
        step.out.push(DirectoryClientEffect::Told(DirectoryClientEvent::Read {
            person: person.clone(),
            outcome,
        }));
    }

    /// Evicts persons who were only looked up once the cache is over its limit, starting with those
    /// absent from the directory.
    fn evict_persons(&mut self, step: &mut ClientStepContext<'_>) {
        while self.persons.len() > PERSONS {
            let others = self.persons.iter();
            let evictable_persons =
                others.filter(|(other, known)| known.dealt == Ms(0) && !self.is_own_person(other));
            let oldest = evictable_persons
                .min_by_key(|(other, known)| (!self.is_absent(other), known.at.wall));
            let Some(oldest) = oldest.map(|(other, _)| other.clone()) else { return };
            self.persons.remove(&oldest);
            self.companions.forget(&oldest);
            if let Some(view) = &mut self.view {
                view.hold(&oldest, PersonState::Erased);
            }
            step.out.push(DirectoryClientEffect::Keep(DirectoryStoreRecord::Forget(oldest)));
        }
    }
}

/// Returns a served view including its last entry, even if that entry was already cached. Anyone
/// who checks the evidence needs that entry and the keys statements to compute the value expected
/// in the Merkle map.
fn view_for_evidence(view: &PersonView, held: Option<&PersonState>) -> Value {
    let mut view = view.clone();
    if let (true, Some(PersonState::Live(held))) = (view.log.is_empty(), held) {
        view.log.extend(held.log.entries().last().map(|last| last.entry.clone()));
    }
    view.to_value().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use messaging_core::directory::testing::{ISSUER, RESOURCE, Realm};
    use messaging_core::ids::RelayUrl;
    use messaging_core::testing::SeededRandom;
    use messaging_core::time::{Mono, Now};

    use super::*;
    use crate::stamp::DualClockTime;
    use crate::{DirectoryPins, StoredDirectoryState};

    #[test]
    fn cache_eviction_keeps_correspondents_over_merely_looked_up_persons() {
        let realm = Realm::new();
        let url = RelayUrl::parse("wss://relay.example/v1/connect").unwrap();
        let issuer = ISSUER.to_owned();
        let resource = RESOURCE.to_owned();
        let pins =
            DirectoryPins::new(url, issuer, resource, realm.epoch_key(), Vec::new()).unwrap();
        let mut client =
            DirectoryClient::open(pins, StoredDirectoryState::default(), Ms(0)).unwrap();
        let now = Now { wall: Ms(9), mono: Mono(9) };
        let known = |dealt| CachedPersonInfo {
            size: 1,
            at: DualClockTime::from(now),
            erased: false,
            changed: None,
            dealt,
        };
        let friend = realm.person("bob");
        client.persons.insert(friend.clone(), known(Ms(1)));
        for number in 0..PERSONS + 10 {
            client.persons.insert(realm.person(&format!("ghost{number}")), known(Ms(0)));
        }
        let mut rng = SeededRandom::new(1);
        let mut out = Vec::new();
        client.evict_persons(&mut ClientStepContext {
            now,
            rng: &mut rng,
            keys: None,
            seeds: None,
            out: &mut out,
        });
        assert_eq!((client.persons.len(), out.len()), (PERSONS, 11));
        assert!(client.persons.contains_key(&friend));
        // Senders and recipients are never evicted, not even to make room for each other.
        for known in client.persons.values_mut() {
            known.dealt = Ms(5);
        }
        client.persons.insert(realm.person("carol"), known(Ms(6)));
        client.evict_persons(&mut ClientStepContext {
            now,
            rng: &mut rng,
            keys: None,
            seeds: None,
            out: &mut out,
        });
        assert_eq!(client.persons.len(), PERSONS + 1);
    }
}
