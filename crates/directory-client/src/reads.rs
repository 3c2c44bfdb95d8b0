//! Reading the directory: fetches the latest tree head, then persons at exactly that head.
//! Spec: §15.7, §15.9 "Adopting", "One tree head per view"
//!
//! ```text
//! wants ─▶ dir.sth ─▶ adopt ─▶ dir.lookup at its size ─▶ the account service's keys ─▶ verify ─▶ store, tell
//! ```
//!
//! Only one read runs at a time, and it covers all persons wanted at that moment. So a view is
//! verified against the same cached state and tree head that it was requested with, and no two
//! views ever race.

mod replies;
mod verify;

use std::collections::BTreeMap;

use messaging_core::bounded::List;
use messaging_core::code::{Code, Failure};
use messaging_core::directory::{CommittedPerson, PersonState, PersonView};
use messaging_core::ids::HostedPerson;
use messaging_core::limits::DIR_LOOKUP_PERSONS;
use messaging_core::relay_auth::DirReadProof;
use messaging_core::time::{Mono, Now};
use messaging_wire::directory::{Asked, DirAsk, HeadsAsk, Lookup, SthAsk};

use crate::connection::DirectoryRequestPurpose;
use crate::persons::RequiredFreshness;
use crate::{ClientStepContext, DirectoryClient, DirectoryClientEffect, DirectoryClientEvent};

/// The persons to read, and the read in progress.
#[derive(Debug, Default)]
pub(crate) struct PersonReadQueue {
    wants: BTreeMap<HostedPerson, PendingPersonRead>,
    /// If set, a tree head must be fetched at or after this time.
    head_since: Option<Mono>,
    round: Option<PersonReadBatch>,
    /// No read is sent before this time, because the directory failed or asked for a delay.
    rest_until: Mono,
    /// The directory had no consistency proof from the adopted head, so request only its latest
    /// head.
    bare: bool,
    /// The directory no longer answers at the adopted head's size, so adopt the latest head first.
    is_head_stale: bool,
    /// The read has already been retried once at the latest head.
    again: bool,
    person_head: Option<PersonHeadResult>,
}

/// A pending read of one person.
#[derive(Clone, Copy, Debug)]
struct PendingPersonRead {
    /// The tree head must have been the latest at this time.
    since: Mono,
    /// The freshness that a waiting caller requested, and the caller's deadline.
    asked: Option<(RequiredFreshness, Mono)>,
    not_before: Mono,
}

/// A batch of persons requested at the adopted tree head.
#[derive(Debug)]
struct PersonReadBatch {
    persons: Vec<HostedPerson>,
    /// The served views. They may be waiting for an account service key.
    served: Option<Vec<PersonView>>,
    /// A check of this device's binding began after the request, so a refusal does not answer that
    /// check.
    is_old: bool,
}

/// The value that the directory's Merkle map committed to for a person.
#[derive(Clone, Debug)]
pub(crate) struct PersonHeadResult {
    pub(crate) person: HostedPerson,
    pub(crate) asked: Mono,
    pub(crate) committed: CommittedPerson,
}

/// Read timeout, in ms. Spec: §15.9
const WAIT_MS: u64 = 30_000;
/// How long a fetched head counts as the latest, in ms. The directory answers queries for its last
/// 32 epochs, and creates at most one epoch every five seconds.
const HEAD_GOOD_MS: u64 = 60_000;

impl DirectoryClient {
    /// Reads persons, unless their cached state is fresh enough. Each read ends with an
    /// [`DirectoryClientEvent::Read`], at most 30 seconds after the person was last requested.
    ///
    /// [`RequiredFreshness::Latest`] always queries the directory. Until this device's connection is
    /// authenticated, reads of other persons wait.
    pub fn read(
        &mut self,
        step: &mut ClientStepContext<'_>,
        persons: impl IntoIterator<Item = HostedPerson>,
        fresh: RequiredFreshness,
    ) {
        let now = step.now.mono;
        for person in persons {
            if fresh != RequiredFreshness::Latest && self.is_fresh(&person, fresh, step.now) {
                step.out.push(DirectoryClientEffect::Told(DirectoryClientEvent::Read {
                    person,
                    outcome: Ok(()),
                }));
                continue;
            }
            let is_latest = fresh == RequiredFreshness::Latest;
            let is_head_fresh = self.heads.is_signed_within(fresh.max_age_ms(), step.now.wall);
            let since = if is_latest || !is_head_fresh { now } else { Mono(0) };
            let pending_read = self.reads.enqueue(person, since);
            let previous_freshness = pending_read.asked.map_or(fresh, |(before, _)| before);
            // A later caller gets the same full timeout as the first.
            pending_read.asked = Some((previous_freshness.max(fresh), now.plus(WAIT_MS)));
            pending_read.not_before = Mono(0);
        }
        self.run_pending(step);
    }

    /// Whether a cached person is fresh enough to encrypt to. They must have been verified within
    /// `bound` and after the last change notification, at a tree head signed within `bound` plus
    /// one heartbeat, and lack no companion.
    #[must_use]
    pub fn is_fresh(&self, person: &HostedPerson, bound: RequiredFreshness, now: Now) -> bool {
        // Absent persons are not watched, so there is no notification when they appear.
        let required_freshness =
            if self.is_absent(person) { bound.max(RequiredFreshness::First) } else { bound };
        let max_age_ms = required_freshness.max_age_ms();
        self.persons.get(person).is_some_and(|known| {
            known.at.age(now).is_some_and(|age| age <= max_age_ms)
                && known.changed.is_none_or(|since| known.at.is_at_or_after(since))
        }) && self.heads.is_signed_within(max_age_ms, now.wall)
            && !self.lacks_companion(person)
    }

    /// Schedules an internal read of a person, at a tree head that was the latest at `since`.
    pub(crate) fn schedule_read(&mut self, person: &HostedPerson, since: Mono) {
        self.reads.enqueue(person.clone(), since);
    }

    /// Schedules fetching a tree head that was the latest at `since`.
    pub(crate) fn schedule_head_fetch(&mut self, since: Mono) {
        self.reads.head_since = self.reads.head_since.max(Some(since));
    }

    /// Returns the value that the directory's Merkle map commits to for a person at the adopted
    /// tree head, if it was requested at or after `since`. Otherwise requests it.
    pub(crate) fn person_head(
        &mut self,
        step: &mut ClientStepContext<'_>,
        person: &HostedPerson,
        since: Mono,
    ) -> Option<CommittedPerson> {
        let found = self.reads.person_head.as_ref();
        if let Some(found) = found.filter(|found| found.person == *person && found.asked >= since) {
            return Some(found.committed.clone());
        }
        let is_request_pending = self.line.has_pending_matching(|about| {
            matches!(about, DirectoryRequestPurpose::PersonHead { .. })
        });
        let is_backing_off = self.reads.rest_until > step.now.mono;
        if is_backing_off {
            self.wake_at(self.reads.rest_until);
        }
        if let (false, false, Ok(persons)) =
            (is_request_pending, is_backing_off, List::new(vec![person.clone()]))
        {
            let purpose = DirectoryRequestPurpose::PersonHead {
                person: person.clone(),
                asked: step.now.mono,
            };
            let tree_size = Some(self.heads.size());
            self.line.try_send(step, purpose, DirAsk::Heads(HeadsAsk { persons, size: tree_size }));
        }
        None
    }

    /// Returns a person's cached state.
    pub(crate) fn state_of(&self, person: &HostedPerson) -> Option<PersonState> {
        if self.persons.get(person)?.erased {
            return Some(PersonState::Erased);
        }
        let cached_state = self.view.as_ref()?.person(person)?;
        Some(PersonState::Live(Box::new(cached_state.clone())))
    }

    /// Whether the directory proved that it has no record of a person, who therefore never had a
    /// device.
    pub(crate) fn is_absent(&self, person: &HostedPerson) -> bool {
        let held = self.view.as_ref().and_then(|view| view.person(person));
        held.is_some_and(|held| held.log.head().is_none())
    }

    /// Fails the reads that have timed out.
    pub(crate) fn expire_reads(&mut self, step: &mut ClientStepContext<'_>) {
        let now = step.now.mono;
        let is_overdue = |want: &PendingPersonRead| want.asked.is_some_and(|(_, by)| by <= now);
        let persons: Vec<HostedPerson> = self
            .reads
            .wants
            .iter()
            .filter(|(_, want)| is_overdue(want))
            .map(|(person, _)| person.clone())
            .collect();
        for person in persons {
            self.fail_read(step, &person, unavailable_error("directory"));
            if !self.persons.contains_key(&person) {
                self.reads.wants.remove(&person);
            }
        }
        let next_deadline =
            self.reads.wants.values().filter_map(|want| want.asked.map(|(_, by)| by)).min();
        self.wake_at_if_set(next_deadline);
    }

    /// Sends the next needed request.
    pub(crate) fn poll_reads(&mut self, step: &mut ClientStepContext<'_>) {
        if self.is_directory_inconsistent() {
            // Nothing is adopted after a contradiction.
            let failure = Failure::new(Code::DirectoryInconsistent, "alarm");
            for person in self.reads.wants.keys().cloned().collect::<Vec<_>>() {
                self.fail_read(step, &person, failure);
            }
            self.reads.wants.clear();
            return;
        }
        let is_request_pending = self.line.has_pending_matching(|about| {
            matches!(about, DirectoryRequestPurpose::Head(_) | DirectoryRequestPurpose::Views)
        });
        if is_request_pending || self.reads.waits_for_keys() || !self.line.is_up() {
            return;
        }
        // A request sent on a lost connection is sent again.
        self.reads.round = None;
        let now = step.now.mono;
        if self.reads.rest_until > now {
            return self.wake_at(self.reads.rest_until);
        }
        let persons = self.next_persons(step.now);
        let pending_reads = persons.iter().filter_map(|person| self.reads.wants.get(person));
        let since = pending_reads.map(|want| want.since).max();
        let head_fetched_at = self.heads.adopted_head().map(|held| held.fetched);
        let was_fetched_since = |since| head_fetched_at.is_some_and(|at| at.is_at_or_after(since));
        // A head fetched before the clock was set back cannot make a person fresh.
        let has_valid_fetch_time = head_fetched_at.is_some_and(|at| at.age(step.now).is_some());
        let is_head_fresh =
            has_valid_fetch_time && was_fetched_since(Mono(now.0.saturating_sub(HEAD_GOOD_MS)));
        if self.reads.head_since.is_some_and(was_fetched_since) {
            self.reads.head_since = None;
        }
        let needs_head = since.is_some_and(|at| !is_head_fresh || !was_fetched_since(at));
        if self.reads.is_head_stale || self.reads.head_since.is_some() || needs_head {
            self.ask_head(step);
        } else if !persons.is_empty() {
            self.ask_views(step, persons);
        }
    }

    fn ask_head(&mut self, step: &mut ClientStepContext<'_>) {
        let held = if self.reads.bare { None } else { self.heads.adopted_head() };
        let ask = SthAsk {
            size: None,
            from: held.map(|held| held.sth.size.get()),
            // If the two heads belong to different logs, this proof shows it to anyone.
            epoch: held.map(|held| held.sth.last_epoch()),
        };
        self.line.try_send(step, DirectoryRequestPurpose::Head(step.now), DirAsk::Sth(ask));
    }

    fn ask_views(&mut self, step: &mut ClientStepContext<'_>, persons: Vec<HostedPerson>) {
        let proof = match (self.line.challenge(), step.keys) {
            (Some(challenge), Some(keys)) => {
                DirReadProof::sign(challenge, &self.pins.realm.realm, &keys.signing).ok()
            }
            _ => None,
        };
        let asked = persons.iter().map(|person| Asked {
            person: person.clone(),
            known_seq: self
                .view
                .as_ref()
                .and_then(|view| view.person(person)?.log.head())
                .map(|head| head.seq.0),
        });
        let Ok(requested_persons) = List::new(asked.collect()) else { return };
        let lookup = Lookup {
            persons: requested_persons,
            size: Some(self.heads.size()),
            proof,
            xwing: true,
        };
        if self.line.try_send(step, DirectoryRequestPurpose::Views, DirAsk::Lookup(lookup)) {
            self.reads.round = Some(PersonReadBatch { persons, served: None, is_old: false });
        }
    }

    /// Returns the next persons to read: this device's own person first, then those that a caller
    /// waits for. A visitor reads only its own person.
    fn next_persons(&mut self, now: Now) -> Vec<HostedPerson> {
        let is_visitor = self.line.challenge().is_some();
        let mut own_persons = Vec::new();
        let mut awaited_persons = Vec::new();
        let mut background_persons = Vec::new();
        let mut next_retry_at: Option<Mono> = None;
        for (person, want) in &self.reads.wants {
            let is_own = self.is_own_person(person);
            if is_visitor && !is_own {
                continue;
            }
            if want.not_before > now.mono {
                next_retry_at =
                    Some(next_retry_at.map_or(want.not_before, |at| at.min(want.not_before)));
            } else if is_own {
                own_persons.push(person.clone());
            } else if want.asked.is_some() {
                awaited_persons.push(person.clone());
            } else {
                background_persons.push(person.clone());
            }
        }
        self.wake_at_if_set(next_retry_at);
        own_persons.append(&mut awaited_persons);
        own_persons.append(&mut background_persons);
        own_persons.truncate(DIR_LOOKUP_PERSONS);
        own_persons
    }

    /// Reports a failed read to the caller waiting for this person.
    fn fail_read(
        &mut self,
        step: &mut ClientStepContext<'_>,
        person: &HostedPerson,
        failure: Failure,
    ) {
        let Some(pending_read) = self.reads.wants.get_mut(person) else { return };
        if pending_read.asked.take().is_some() {
            let event =
                DirectoryClientEvent::Read { person: person.clone(), outcome: Err(failure) };
            step.out.push(DirectoryClientEffect::Told(event));
        }
    }
}

impl PersonReadQueue {
    fn enqueue(&mut self, person: HostedPerson, since: Mono) -> &mut PendingPersonRead {
        let pending_read = self.wants.entry(person).or_insert(PendingPersonRead {
            since,
            asked: None,
            not_before: Mono(0),
        });
        pending_read.since = pending_read.since.max(since);
        pending_read
    }

    /// Marks the request in flight as older than whatever happens next.
    pub(crate) fn mark_before(&mut self) {
        if let Some(round) = &mut self.round {
            round.is_old = true;
        }
    }

    fn waits_for_keys(&self) -> bool {
        self.round.as_ref().is_some_and(|round| round.served.is_some())
    }

    /// Pauses requests until the given time.
    fn pause_until(&mut self, until: Mono) {
        self.rest_until = self.rest_until.max(until);
    }

    /// The persons who are to be read.
    pub(crate) fn queued_persons(&self) -> impl Iterator<Item = &HostedPerson> {
        self.wants.keys()
    }
}

fn unavailable_error(at: &'static str) -> Failure {
    Failure::new(Code::DirectoryUnavailable, at)
}
