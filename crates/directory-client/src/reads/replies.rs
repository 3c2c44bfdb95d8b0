//! What the directory answered to a read, or why it did not.
//! Spec: §15.9

use std::collections::BTreeMap;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{PersonHead, PersonView, verify_person_head};
use messaging_core::ids::HostedPerson;
use messaging_core::limits::EPOCH_MIN_MS;
use messaging_core::time::{Mono, Now};
use messaging_wire::directory::{PersonsAt, SthIs};
use serde_json::{Value, json};

use super::{HeadFound, Round};
use crate::line::About;
use crate::{DirectoryClient, Effect, Event, Record, Refused, Step};

/// Until a directory that failed is asked again, ms.
pub(super) const REST_MS: u64 = 5_000;
/// Longest time for which nothing is read because the directory says so, ms.
const LONGEST_REST_MS: u64 = 600_000;
/// Until somebody is read again who could not be served, ms: the next epoch may say why.
const LEFT_OUT_MS: u64 = EPOCH_MIN_MS + 1_000;

impl DirectoryClient {
    /// A tree head came: it is adopted, or the directory contradicted itself.
    pub(crate) fn head_came(&mut self, step: &mut Step<'_>, asked: Now, is: &SthIs) {
        let held = self.heads.size();
        if self.reads.bare && is.sth.size.get() > held && held > 0 {
            // It is longer after all, so there is a proof.
            self.reads.bare = false;
            return self.reads.rest(step.now.mono.plus(REST_MS));
        }
        match self.heads.adopt(&self.pins, is, asked) {
            Ok(()) => {
                self.compare_told(step);
                self.reads.bare = false;
                self.reads.anew = false;
                match &mut self.view {
                    Some(view) => view.adopt(&is.sth),
                    None => self.view = Some(messaging_core::realm::DirectoryView::new(&is.sth)),
                }
                if let Some(row) = self.heads.row() {
                    step.out.push(Effect::Keep(Record::Head(row)));
                }
                if self.heads.size() > held {
                    step.out.push(Effect::Told(Event::Adopted { size: self.heads.size() }));
                }
            }
            Err(_) => {
                let evidence = self.heads.lie(&self.pins, is, step.now.wall);
                self.raise(step, evidence);
            }
        }
    }

    /// Views came. They are judged when the account service's keys are at hand.
    pub(crate) fn views_came(&mut self, step: &mut Step<'_>, reply: PersonsAt) {
        let Some(round) = self.reads.round.take() else { return };
        if !self.is_adopted(&reply) {
            let failure = Failure::new(Code::DirectoryInconsistent, "view.sth");
            return self.fail_round(step, &round.persons, failure);
        }
        self.reads.again = false;
        let mut served = Vec::new();
        let mut misread = BTreeMap::new();
        for raw in &reply.persons {
            let named = raw.get("person").and_then(Value::as_str);
            let Some(asked) = round.persons.iter().find(|it| Some(it.as_str()) == named) else {
                continue;
            };
            match PersonView::read(raw) {
                Ok(view) => served.push(view),
                Err(failure) => {
                    misread.insert(asked.clone(), failure);
                }
            }
        }
        // Whoever comes after the last one served did not fit; those before were left out.
        let is_there = |person: &HostedPerson| served.iter().any(|view| view.person == *person);
        let last = round.persons.iter().rposition(|it| is_there(it) || misread.contains_key(it));
        let through = last.map_or(round.persons.len(), |at| at.saturating_add(1));
        let later = step.now.mono.plus(LEFT_OUT_MS);
        for person in round.persons.iter().take(through).filter(|person| !is_there(person)) {
            match misread.get(person) {
                Some(failure) => self.put_off(step, person, *failure),
                None => {
                    if let Some(want) = self.reads.wants.get_mut(person) {
                        want.not_before = later;
                    }
                }
            }
        }
        if !served.is_empty() {
            self.reads.round = Some(Round { served: Some(served), ..round });
        }
    }

    /// A head came: what the map holds of a person.
    pub(crate) fn person_head_came(
        &mut self,
        step: &mut Step<'_>,
        person: HostedPerson,
        asked: Mono,
        reply: &PersonsAt,
    ) {
        let head = reply.persons.first().map(PersonHead::read);
        let (Some(Ok(head)), Some(at), true) = (head, self.heads.at(), self.is_adopted(reply))
        else {
            return self.reads.rest(step.now.mono.plus(REST_MS));
        };
        if head.person != person {
            return self.reads.rest(step.now.mono.plus(REST_MS));
        }
        if verify_person_head(&head, at).is_err() {
            let parts = json!({
                "asked": person, "sth": reply.sth, "head": reply.head, "person": head,
            });
            let evidence = self.heads.evidence(&self.pins, "uncommitted", parts, step.now.wall);
            return self.raise(step, evidence);
        }
        self.reads.person_head = Some(HeadFound { person, asked, committed: head.committed });
    }

    /// The directory refused a read.
    pub(crate) fn read_refused(&mut self, step: &mut Step<'_>, about: &About, refused: Refused) {
        let now = step.now.mono;
        let Refused { failure, retry_after_ms } = refused;
        let round = self.reads.round.take();
        let is_old = round.as_ref().is_some_and(|round| round.is_old);
        let persons = round.map(|round| round.persons).unwrap_or_default();
        match (failure.code, about) {
            // So answers a directory whose log does not reach the adopted head: its own head tells.
            (Code::InvalidRequest, About::Head(_)) if self.heads.size() > 0 && !self.reads.bare => {
                self.reads.bare = true;
            }
            // The size is none of its last epochs any more: the latest one is.
            (Code::InvalidRequest, About::Views) if !self.reads.again => {
                self.reads.again = true;
                self.reads.anew = true;
            }
            (Code::InvalidRequest, About::PersonHead { .. }) => {
                self.reads.anew = true;
                self.reads.rest(now.plus(REST_MS));
            }
            (Code::InvalidRequest, About::Views) => {
                self.reads.again = false;
                let failure = Failure::new(Code::DirectoryUnavailable, "size");
                self.fail_round(step, &persons, failure);
            }
            (Code::Forbidden, About::Views) => {
                // This device was never named in that log, or whoever had it was forgotten.
                if !is_old && !self.was_forbidden() {
                    self.reads.rest(now.plus(REST_MS));
                }
                self.reads.wants.retain(|person, _| !persons.contains(person));
            }
            (Code::TooLarge, About::Views) => {
                if let Some(person) = persons.first() {
                    self.put_off(step, person, failure);
                }
            }
            _ => self.reads.rest(now.plus(retry_after_ms.unwrap_or(REST_MS).min(LONGEST_REST_MS))),
        }
    }

    fn fail_round(&mut self, step: &mut Step<'_>, persons: &[HostedPerson], failure: Failure) {
        for person in persons {
            self.put_off(step, person, failure);
        }
    }

    /// A person could not be read: whoever waits is told, and it is tried again later if the client itself wants to know.
    pub(super) fn put_off(&mut self, step: &mut Step<'_>, person: &HostedPerson, failure: Failure) {
        self.fail_read(step, person, failure);
        let is_known = self.persons.contains_key(person) || self.is_own(person);
        if let Some(want) = self.reads.wants.get_mut(person).filter(|_| is_known) {
            want.not_before = step.now.mono.plus(PUT_OFF_MS);
        } else {
            self.reads.wants.remove(person);
        }
    }

    /// Whether an answer is of the very head that is adopted.
    fn is_adopted(&self, reply: &PersonsAt) -> bool {
        let held = self.heads.held();
        held.is_some_and(|held| held.sth == reply.sth && held.head == reply.head)
    }
}

/// Until somebody is read again whose view was not to be believed, or not to be verified yet, ms.
const PUT_OFF_MS: u64 = 60_000;
