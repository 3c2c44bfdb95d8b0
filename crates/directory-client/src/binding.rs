//! Where this device stands: whose it is, as its person's verified log says.
//! Spec: §15.9 "Binding", "Self-monitoring"

use messaging_core::directory::{
    BoundDevice, CommittedPerson, DeviceKind, LogEntry, LogOp, MintedBy, PersonState,
    VerifiedPerson, Vouch,
};
use messaging_core::ids::{Hash, HostedPerson, Label, MachineId};
use messaging_core::limits::{ATTEST_AFTER_MS, SELF_MONITOR_MS};
use messaging_core::relay_auth::HostedHello;
use messaging_core::time::{Mono, Ms, Now};

use crate::own::place_of;
use crate::{DirectoryClient, Effect, Event, Record, Step};

/// What a connection is wanted for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visit {
    /// Nothing.
    Nothing,
    /// To bind this device, to link it, or to find out whether it was removed: it says no `hello` yet, and may.
    Visitor,
    /// This device is bound.
    Device,
}

/// This device in its realm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindingState {
    /// It is nobody's.
    Unbound,
    /// A binding left, and whether the directory took it is not known yet.
    Binding {
        /// The person.
        person: HostedPerson,
    },
    /// It is a person's. Until the first epoch after its binding, what it is called is its own word.
    Bound(Seat),
    /// It was removed, or its person erased. It is never bound again.
    Removed {
        /// Whose it was.
        person: HostedPerson,
    },
    /// New keys take the place of older ones.
    Replacing {
        /// The device that is replaced.
        predecessor: MachineId,
        /// Whether the new keys were made.
        has_keys: bool,
        /// Whether they are bound.
        bound: bool,
    },
}

/// A bound device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seat {
    /// Whose it is.
    pub person: HostedPerson,
    /// Its name.
    pub label: Label,
    /// What it is.
    pub kind: DeviceKind,
    /// Who vouches for it; none before the first epoch.
    pub vouch: Option<Vouch>,
    /// How it came.
    pub via: Option<Via>,
    /// When it is to be vouched for again; none for one that the account service never vouched for.
    pub attest_due: Option<Ms>,
}

/// How a device came to its person.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Via {
    /// Its host asked the account service.
    Host,
    /// Its person signed in through the browser.
    Browser,
    /// Another device approved it.
    Link,
}

/// What the person's log says of this device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BindingPhase {
    /// It is not named, and nothing is under way.
    #[default]
    Unbound,
    /// It may be: what became of a binding is to be found out.
    Unknown,
    /// The directory took its binding; no epoch that was seen commits it.
    Admitted,
    Current,
    Removed,
}

/// Whether the directory still has this device, asked at this time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    since: Mono,
    /// It may not read its person's log: it was never named there, or the person was erased.
    forbidden: bool,
}

/// For so long self-monitoring may fail before the directory counts as unreachable, ms. Spec: §15.9
const UNCHECKED_MS: u64 = 2 * SELF_MONITOR_MS;

impl DirectoryClient {
    /// This home's device at the directory, with or without its keys.
    #[must_use]
    pub fn device(&self) -> Option<&MachineId> {
        self.own.device.as_ref()
    }

    /// Whose device this home's is, was, or is about to be.
    #[must_use]
    pub fn person(&self) -> Option<&HostedPerson> {
        self.own.subject()
    }

    /// Where this device stands.
    #[must_use]
    pub fn binding(&self) -> BindingState {
        let place = self.place();
        let person = self.own.subject().cloned();
        if let (Some(replace), false) = (&self.own.replace, place == BindingPhase::Removed) {
            return BindingState::Replacing {
                predecessor: replace.predecessor,
                has_keys: replace.device.is_some() && self.has_keys(),
                bound: replace.bound,
            };
        }
        match (place, person) {
            (BindingPhase::Unbound, _) | (_, None) => BindingState::Unbound,
            (BindingPhase::Unknown, Some(person)) => BindingState::Binding { person },
            (BindingPhase::Removed, Some(person)) => BindingState::Removed { person },
            (BindingPhase::Admitted | BindingPhase::Current, Some(person)) => {
                BindingState::Bound(self.seat(person))
            }
        }
    }

    fn seat(&self, person: HostedPerson) -> Seat {
        let Some((state, bound)) = self.bound() else {
            return Seat {
                person,
                label: self.own.label.clone().unwrap_or_else(|| self.nameless.clone()),
                kind: self.own.kind.unwrap_or(DeviceKind::Laptop),
                vouch: None,
                via: None,
                attest_due: None,
            };
        };
        let (via, vouched) = how(state, &bound.device);
        Seat {
            person,
            label: bound.label.clone(),
            kind: bound.kind,
            vouch: Some(bound.vouch),
            via,
            attest_due: vouched.map(|at| at.plus(ATTEST_AFTER_MS)),
        }
    }

    /// Whether the directory could be asked about this device within the last two hours.
    #[must_use]
    pub fn is_reachable(&self, now: Now) -> bool {
        if !matches!(self.place(), BindingPhase::Current | BindingPhase::Admitted) {
            return true;
        }
        let checked = self.own.subject().and_then(|person| self.persons.get(person));
        let is_recent = |at: crate::stamp::Stamp| at.age(now).is_some_and(|age| age < UNCHECKED_MS);
        is_recent(self.opened) || checked.is_some_and(|known| is_recent(known.at))
    }

    /// What the verified log of this device's person says of it.
    pub(crate) fn place(&self) -> BindingPhase {
        let (Some(device), Some(person)) = (&self.own.device, self.own.subject()) else {
            return BindingPhase::Unbound;
        };
        let is_erased = self.persons.get(person).is_some_and(|known| known.erased);
        if is_erased {
            return if self.own.person.is_some() {
                BindingPhase::Removed
            } else {
                BindingPhase::Unbound
            };
        }
        let held = self.view.as_ref().and_then(|view| view.person(person));
        match held.and_then(|state| state.log.ever_bound(device)) {
            Some(bound) if bound.current => return BindingPhase::Current,
            Some(_) => return BindingPhase::Removed,
            None => {}
        }
        if self.admitted.is_some() {
            return BindingPhase::Admitted;
        }
        let is_new = self.own.replace.as_ref().is_some_and(|replace| !replace.bound);
        if self.own.trying.is_some() || (held.is_none() && !is_new) {
            BindingPhase::Unknown
        } else {
            BindingPhase::Unbound
        }
    }

    /// This device as its person's verified log has it, while it is current.
    pub(crate) fn bound(&self) -> Option<(&VerifiedPerson, &BoundDevice)> {
        let state = self.view.as_ref()?.person(self.own.subject()?)?;
        Some((state, state.log.current(self.own.device.as_ref()?)?))
    }

    /// Whether somebody is this device's person, or may be: then a visitor may read their log with this device's key.
    pub(crate) fn is_own(&self, person: &HostedPerson) -> bool {
        self.own.subject().or(self.linked_person()) == Some(person)
    }

    /// Notes entries before they leave: an entry that is not noted was signed by another copy of this home.
    pub(crate) fn signs(&mut self, entries: impl IntoIterator<Item = Hash>) {
        let held = self.own.subject().and_then(|it| self.view.as_ref()?.person(it));
        for entry in entries {
            self.own.signs(entry, |old| {
                held.is_some_and(|held| place_of(&held.log, &[*old]).is_some())
            });
        }
    }

    /// Stores what this device knows of itself.
    pub(crate) fn keep_own(&self, step: &mut Step<'_>) {
        step.out.push(Effect::Keep(Record::Own(self.own.row())));
    }

    /// Looks whose keys are lent. A home that was never bound may have others than before.
    pub(crate) fn know_keys(&mut self, step: &mut Step<'_>) {
        let machine = step.keys.map(|keys| *keys.machine());
        if machine != self.machine {
            // What the connection was for is over with the keys.
            self.redial(step);
            self.machine = machine;
        }
        if let Some(machine) = machine
            && self.own.device != Some(machine)
            && self.own.subject().is_none()
        {
            self.own.device = Some(machine);
        }
        self.see_replacement(step);
    }

    /// Whether the keys that are lent are this device's.
    pub(crate) fn has_keys(&self) -> bool {
        self.machine.is_some() && self.machine == self.own.device
    }

    /// Draws what follows from what the log says of this device now.
    pub(crate) fn see_self(&mut self, step: &mut Step<'_>) {
        self.see_replacement(step);
        let place = self.place();
        if matches!(place, BindingPhase::Current | BindingPhase::Removed) {
            self.admitted = None;
            if let Some(person) = self.own.trying.take() {
                self.own.person = Some(person);
                self.keep_own(step);
            }
        }
        let held = self.own.person.as_ref().and_then(|it| self.view.as_ref()?.person(it));
        if self.restored.is_none() && held.is_some_and(|state| self.own.has_twin(state)) {
            self.raise_restored(step);
        }
        let is_in = |place| matches!(place, BindingPhase::Admitted | BindingPhase::Current);
        if place == BindingPhase::Removed && self.told != BindingPhase::Removed {
            step.out.push(Effect::Told(Event::Removed));
        } else if is_in(place)
            && !is_in(self.told)
            && let Some(person) = self.own.subject()
        {
            step.out.push(Effect::Told(Event::Bound(person.clone())));
        }
        self.told = place;
    }

    /// Something says that this device is not the person's any more: its own log has to say so.
    pub(crate) fn doubt(&mut self, now: Mono) {
        self.question = Some(Question { since: now, forbidden: false });
        self.reads.precede();
    }

    /// The directory has no log that names this device. Says whether that is an answer to something.
    pub(crate) fn was_forbidden(&mut self) -> bool {
        if let Some(question) = &mut self.question {
            question.forbidden = true;
        }
        self.question.is_some()
    }

    /// Finds out whether the directory has this device: its person's log tells, which a visitor may read with the device's key.
    /// Says whether that is found out now.
    pub(crate) fn tend_question(&mut self, step: &mut Step<'_>) -> bool {
        let now = step.now.mono;
        if self.question.is_none() && self.place() == BindingPhase::Unknown && self.has_keys() {
            self.doubt(now);
        }
        let (Some(question), Some(person)) = (self.question, self.own.subject().cloned()) else {
            self.question = None;
            return false;
        };
        let known = self.persons.get(&person);
        if known.is_some_and(|known| known.at.is_since(question.since)) {
            self.question = None;
            if self.place() == BindingPhase::Unknown {
                // Whoever may read the log is named in it, if not at this epoch.
                self.admitted = Some(now);
            }
            return true;
        }
        if !self.line.is_up() {
            return false;
        }
        if !question.forbidden {
            self.want(&person, question.since);
            return false;
        }
        match self.person_head(step, &person, question.since) {
            None => return false,
            Some(CommittedPerson::Erased { .. }) => {
                let before = self.state_of(&person);
                self.hold(step, &person, before.as_ref(), PersonState::Erased);
                self.see_self(step);
            }
            Some(_) => {
                // The binding did not arrive, or was dropped: new keys are to be bound again.
                self.admitted = None;
                let was_trying = self.own.trying.take().is_some();
                let replace = self.own.replace.as_mut();
                let was_bound = replace.is_some_and(|it| std::mem::take(&mut it.bound));
                if was_trying || was_bound {
                    self.keep_own(step);
                }
            }
        }
        self.question = None;
        true
    }

    /// What a connection is for now.
    pub(crate) fn visits(&self) -> Visit {
        if !self.has_keys() {
            return Visit::Nothing;
        }
        match self.place() {
            BindingPhase::Removed => Visit::Nothing,
            BindingPhase::Unbound if self.jobs.needs_visit() => Visit::Visitor,
            BindingPhase::Unbound => Visit::Nothing,
            _ if self.question.is_some() && !self.is_frozen() => Visit::Visitor,
            _ => Visit::Device,
        }
    }

    /// Greets as soon as this device is bound, and ends a visit before the relay does.
    pub(crate) fn tend_visit(&mut self, step: &mut Step<'_>) {
        let Some(challenge) = self.line.challenge().cloned() else { return };
        let now = step.now;
        match (self.visits(), self.own.subject().cloned(), step.keys) {
            (Visit::Device, Some(person), Some(keys)) => {
                if !self.line.greets(now.mono) {
                    return self.redial(step);
                }
                let realm = &self.pins.realm.realm;
                let hello = HostedHello::sign(&challenge, realm, &person, now.wall, &keys.signing);
                if let Ok(hello) = hello {
                    step.out.push(Effect::Hello(hello));
                }
            }
            (Visit::Visitor, ..) if !self.line.waits() => match self.line.visit_ends() {
                Some(at) if at <= now.mono => self.redial(step),
                at => self.wake_at_some(at),
            },
            _ => {}
        }
    }

    /// Has this device's own person read once a connection, and each hour.
    pub(crate) fn monitor(&mut self, now: Mono) {
        let (Some(linked), Some(person)) = (self.line.linked(), self.own.subject().cloned()) else {
            return;
        };
        let checked = self.persons.get(&person).and_then(|known| known.at.mono);
        let checked = checked.filter(|at| *at >= linked);
        let due = checked.map_or(linked, |at| at.plus(SELF_MONITOR_MS));
        if due <= now { self.want(&person, due) } else { self.wake_at(due) }
    }

    /// Says once a connection that envelopes may flow.
    pub(crate) fn tell_ready(&mut self, step: &mut Step<'_>) {
        let (Some(linked), Some(person)) = (self.line.linked(), self.own.subject().cloned()) else {
            return;
        };
        let checked = self.persons.get(&person).map(|known| known.at);
        let is_checked = checked.is_some_and(|at| at.is_since(linked))
            && self.heads.size() >= self.line.welcomed_at();
        let is_seated = self.machine.as_ref().is_some_and(|device| {
            use messaging_core::realm::RealmView as _;
            self.view.as_ref().is_some_and(|view| view.device(device).is_some())
        });
        // Over a contradiction nothing is adopted, and what is held goes on.
        if !self.ready && is_seated && (is_checked || self.is_frozen()) {
            self.ready = true;
            step.out.push(Effect::Told(Event::Ready));
        }
    }

    /// Whether envelopes may flow on the present connection.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.ready
    }
}

/// How a device came, and when the account service last vouched for it.
fn how(state: &VerifiedPerson, device: &MachineId) -> (Option<Via>, Option<Ms>) {
    let about =
        |entry: &LogEntry| entry.device() == device && !matches!(entry.op(), LogOp::Unbind { .. });
    let mut entries = state.log.entries().iter().rev().filter(|logged| about(&logged.entry));
    let vouched = entries.clone().find(|logged| logged.claims.is_some());
    let via = match vouched.and_then(|logged| logged.claims.as_ref()?.minted_by()) {
        Some(MintedBy::Host(_)) => Some(Via::Host),
        Some(MintedBy::SignIn) => Some(Via::Browser),
        None => entries.next().map(|_| Via::Link),
    };
    (via, vouched.map(|logged| logged.entry.ts()))
}
