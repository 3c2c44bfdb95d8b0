//! The present connection as the directory sees it: a visitor's, of which it takes few frames and ten seconds, or this device's.
//! Spec: §7 "Pre-auth frames", "Directory frames"
//!
//! Requests are named `d` and a number: the names of whoever shares the connection are ULIDs, so the two never meet.

use std::collections::BTreeMap;

use messaging_core::ids::{HostedPerson, Req};
use messaging_core::limits::{HELLO_TIMEOUT_MS, PRE_AUTH_FRAMES};
use messaging_core::relay_auth::Challenge;
use messaging_core::time::{Mono, Now};
use messaging_wire::directory::{DirAsk, DirRequest};

use crate::anchors::Asked;
use crate::{Effect, JobId, Step};

/// A connection, or none.
#[derive(Debug, Default)]
pub(crate) struct Line {
    phase: Phase,
    pending: BTreeMap<Req, Pending>,
    last: u64,
}

#[derive(Debug, Default)]
enum Phase {
    /// There is none, or it is about to be another one.
    #[default]
    Down,
    Visiting(Visit),
    /// The `hello` is out.
    Greeting,
    Linked {
        since: Mono,
        /// The size of the tree head that it was welcomed with.
        size: u64,
    },
}

#[derive(Debug)]
struct Visit {
    challenge: Challenge,
    since: Mono,
    said: u32,
}

#[derive(Debug)]
struct Pending {
    about: About,
    by: Mono,
}

/// What an answer is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum About {
    /// The latest tree head, asked for at this time.
    Head(Now),
    /// Persons' views: `reads` knows which.
    Views,
    /// What the map holds of a person.
    PersonHead { person: HostedPerson, asked: Mono },
    /// Whose this device is.
    Owner,
    /// Whether an envelope's anchor is of the adopted log.
    Anchor(Box<Asked>),
    /// What a job asked for.
    Job(JobId),
    /// This device's keys statement.
    Statement,
    /// Whose changes are told.
    Watch,
    /// Whose presence is told.
    WatchPresence,
    /// Whether this person is found by their address.
    Discoverable(bool),
}

impl Line {
    /// A connection stands, and the relay has sent its challenge.
    pub(crate) fn visit(&mut self, challenge: Challenge, since: Mono) {
        self.end();
        self.phase = Phase::Visiting(Visit { challenge, since, said: 0 });
    }

    /// The relay welcomed this device. Says whether that was due.
    pub(crate) fn welcome(&mut self, since: Mono, size: u64) -> bool {
        let is_due = matches!(self.phase, Phase::Greeting);
        if is_due {
            self.phase = Phase::Linked { since, size };
        }
        is_due
    }

    /// The connection is gone, with every answer that was due on it.
    pub(crate) fn end(&mut self) {
        self.phase = Phase::Down;
        self.pending.clear();
    }

    /// The challenge, while this device has not said who it is.
    pub(crate) fn challenge(&self) -> Option<&Challenge> {
        match &self.phase {
            Phase::Visiting(visit) => Some(&visit.challenge),
            _ => None,
        }
    }

    /// Since when this device is linked.
    pub(crate) fn linked(&self) -> Option<Mono> {
        match self.phase {
            Phase::Linked { since, .. } => Some(since),
            _ => None,
        }
    }

    /// The size of the tree head that this device was welcomed with.
    pub(crate) fn welcomed_at(&self) -> u64 {
        match self.phase {
            Phase::Linked { size, .. } => size,
            _ => 0,
        }
    }

    /// Whether a `hello` is out.
    pub(crate) fn is_greeting(&self) -> bool {
        matches!(self.phase, Phase::Greeting)
    }

    /// Whether anything can be asked.
    pub(crate) fn is_up(&self) -> bool {
        matches!(self.phase, Phase::Visiting(_) | Phase::Linked { .. })
    }

    /// When a visit that has nothing more to say is over: in time for the relay not to end it.
    pub(crate) fn visit_ends(&self) -> Option<Mono> {
        match &self.phase {
            Phase::Visiting(visit) => Some(visit.since.plus(VISIT_MS)),
            _ => None,
        }
    }

    /// Whether an answer is due.
    pub(crate) fn waits(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether an answer for this is due.
    pub(crate) fn waits_for(&self, is_it: impl Fn(&About) -> bool) -> bool {
        self.pending.values().any(|pending| is_it(&pending.about))
    }

    /// When the first answer is overdue.
    pub(crate) fn overdue_at(&self) -> Option<Mono> {
        self.pending.values().map(|pending| pending.by).min()
    }

    /// Takes the place of the answer to `req`.
    pub(crate) fn answered(&mut self, req: &Req) -> Option<About> {
        self.pending.remove(req).map(|pending| pending.about)
    }

    /// Asks. When that is more than a visitor may say, it says that the connection is to be another one instead, and nothing was
    /// asked: whoever wanted to will want to again.
    pub(crate) fn ask(&mut self, step: &mut Step<'_>, about: About, ask: DirAsk) -> bool {
        let now = step.now.mono;
        match &mut self.phase {
            Phase::Linked { .. } => {}
            Phase::Visiting(visit) => {
                // One frame is left for the `hello`.
                let has_room = visit.said.saturating_add(1) < PRE_AUTH_FRAMES;
                if !has_room || now.since(visit.since) >= VISIT_MS {
                    self.redial(step);
                    return false;
                }
                visit.said = visit.said.saturating_add(1);
            }
            Phase::Down | Phase::Greeting => return false,
        }
        self.last = self.last.saturating_add(1);
        let Ok(req) = Req::parse(&format!("d{}", self.last)) else { return false };
        self.pending.insert(req.clone(), Pending { about, by: now.plus(ANSWER_MS) });
        step.out.push(Effect::Ask(DirRequest { req, ask }));
        true
    }

    /// Whether a `hello` can still be said; if so, it is out from now on.
    pub(crate) fn greets(&mut self, now: Mono) -> bool {
        let can = match &self.phase {
            Phase::Visiting(visit) => now.since(visit.since) < GREET_MS,
            _ => false,
        };
        if can {
            self.phase = Phase::Greeting;
        }
        can
    }

    /// Ends the connection for another one.
    pub(crate) fn redial(&mut self, step: &mut Step<'_>) {
        if !matches!(self.phase, Phase::Down) {
            self.end();
            step.out.push(Effect::Redial);
        }
    }
}

/// How long a visitor asks, ms: the relay gives ten seconds, and answers may take some of them.
const VISIT_MS: u64 = 7_000;
/// How long a visitor may still greet, ms.
const GREET_MS: u64 = HELLO_TIMEOUT_MS - 1_000;
/// An answer that takes longer does not come, ms. The relay may ask the account service first.
const ANSWER_MS: u64 = 20_000;
