//! The persons whose changes and presence this device subscribes to.
//! Spec: §7 "Watching", §15.9 "Who it watches"

use std::collections::BTreeSet;

use messaging_core::ids::HostedPerson;
use messaging_core::limits::WATCH_PERSONS;
use messaging_core::time::{Mono, Ms};
use messaging_wire::directory::DirAsk;

use crate::connection::DirectoryRequestPurpose;
use crate::{ClientStepContext, DirectoryClient, DirectoryOpError};

/// The watch list of the present connection.
#[derive(Debug, Default)]
pub(crate) struct PersonWatchList {
    /// The list that the directory accepted.
    list: BTreeSet<HostedPerson>,
    /// The list that was sent and is still unanswered.
    asked: Option<BTreeSet<HostedPerson>>,
    /// Whether to send the list even if it has not changed.
    needs_renewal: bool,
    rest_until: Mono,
}

/// Minimum interval between sending two watch lists, in ms. A device may send thirty lists a
/// minute.
const BETWEEN_MS: u64 = 2_100;
/// Retry delay for a refused list, in ms.
const REFUSED_MS: u64 = 10_000;

impl DirectoryClient {
    /// Sends the watch list if it has changed.
    ///
    /// Newly watched persons are read after the list is sent, because earlier changes trigger no
    /// notification. The relay handles frames in order, so a tree head requested after the list is
    /// new enough.
    pub(crate) fn poll_watches(&mut self, step: &mut ClientStepContext<'_>) {
        let now = step.now.mono;
        if self.line.authenticated_at().is_none() || self.watches.asked.is_some() {
            return;
        }
        let persons = self.persons_to_watch();
        if persons == self.watches.list && !self.watches.needs_renewal {
            return;
        }
        if self.watches.rest_until > now {
            return self.wake_at(self.watches.rest_until);
        }
        self.watches.needs_renewal = false;
        self.watches.rest_until = now.plus(BETWEEN_MS);
        self.line.try_send(step, DirectoryRequestPurpose::Watch, DirAsk::Watch(persons.clone()));
        self.line.try_send(
            step,
            DirectoryRequestPurpose::WatchPresence,
            DirAsk::WatchPresence(persons.clone()),
        );
        self.mark_before(now);
        let newly_watched: Vec<HostedPerson> =
            persons.difference(&self.watches.list).cloned().collect();
        for person in &newly_watched {
            self.schedule_read(person, now);
        }
        self.watches.asked = Some(persons);
    }

    /// Sends the watch list again, which the relay answers with each presence that this device may now see.
    pub fn renew_watches(&mut self, step: &mut ClientStepContext<'_>) {
        self.watches.needs_renewal = true;
        self.run_pending(step);
    }

    /// Returns the persons to watch: this device's person, then cached persons who exist, by most
    /// recent interaction, then those about to be read.
    fn persons_to_watch(&self) -> BTreeSet<HostedPerson> {
        let own_person = self.own.binding_person().cloned();
        let held = self.persons.iter();
        let cached_persons =
            held.filter(|(person, known)| !known.erased && !self.is_absent(person));
        let mut others: Vec<(&HostedPerson, Ms)> =
            cached_persons.map(|(person, known)| (person, known.dealt)).collect();
        let uncached_persons =
            self.reads.queued_persons().filter(|person| !self.persons.contains_key(*person));
        others.extend(uncached_persons.map(|person| (person, Ms(0))));
        if others.len() >= WATCH_PERSONS {
            others.sort_by_key(|(_, dealt)| std::cmp::Reverse(*dealt));
        }
        let others = others.into_iter().map(|(person, _)| person.clone());
        own_person.into_iter().chain(others).take(WATCH_PERSONS).collect()
    }

    /// Records a message to or from a person. With more than 500 persons, those with the most
    /// recent interactions are watched.
    pub fn record_contact(&mut self, person: &HostedPerson, at: Ms) {
        if let Some(known) = self.persons.get_mut(person) {
            known.dealt = known.dealt.max(at);
        }
    }
}

impl PersonWatchList {
    /// Resets the list, which applies to one connection only.
    pub(crate) fn on_disconnected(&mut self) {
        *self = Self::default();
    }

    /// Records that the directory accepted the list.
    pub(crate) fn on_accepted(&mut self) {
        if let Some(asked) = self.asked.take() {
            self.list = asked;
        }
    }

    /// Records that the directory refused a list. The previous list stays in effect.
    pub(crate) fn on_refused(&mut self, now: Mono, refused: DirectoryOpError) {
        self.asked = None;
        self.rest_until = now.plus(refused.retry_after_ms.unwrap_or(REFUSED_MS));
    }
}
