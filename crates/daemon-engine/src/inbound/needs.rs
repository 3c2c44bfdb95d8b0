//! What this machine has to learn of its key directory before an envelope can be judged.
//! Spec: §15.9 "Its view", "The epoch anchor check", §5, §15.6
//!
//! An envelope that needs something waits, unacknowledged, while the directory is asked for it. What came of that is remembered for
//! a moment: without that, one envelope could have this machine ask for ever.

use std::collections::BTreeMap;

use messaging_core::code::{Code, Failure};
use messaging_core::envelope::Checked;
use messaging_core::ids::HostedPerson;
use messaging_core::realm::{Anchor, RealmView, Relation};
use messaging_core::time::Mono;

use crate::realm::Need;

/// What was asked for lately, and how that ended.
#[derive(Debug, Default)]
pub(super) struct Needs {
    asked: BTreeMap<Need, (Mono, Result<(), Code>)>,
}

impl Needs {
    /// The directory was asked.
    pub(super) fn ended(&mut self, need: Need, outcome: Result<(), Code>, now: Mono) {
        self.asked.retain(|_, (at, _)| now.since(*at) < REMEMBERED_MS);
        self.asked.insert(need, (now, outcome));
    }

    /// How asking for it ended a moment ago; none when it is to be asked for.
    pub(super) fn outcome(&self, need: &Need, now: Mono) -> Option<Result<(), Code>> {
        let (at, outcome) = self.asked.get(need)?;
        (now.since(*at) < REMEMBERED_MS).then_some(*outcome)
    }
}

/// What an envelope needs, by what the verifier said of it.
///
/// Of an envelope whose signature does not hold nothing is asked: a relay must not make this machine ask for whomever it names. The
/// sender of one from an unknown device cannot be checked before they are read.
pub(super) fn of(
    checked: &Checked,
    view: &dyn RealmView,
    failure: Option<&Failure>,
) -> Option<Need> {
    let envelope = checked.envelope();
    match failure {
        Some(failure) if failure.code == Code::UnknownDevice => {
            HostedPerson::parse(envelope.from.person.as_str()).ok().map(Need::Person)
        }
        Some(_) => None,
        None => match (view.relate(&envelope.anchor), envelope.anchor) {
            // Also of one that plainly names another history: that raises the directory's alarm.
            (
                Relation::Ahead | Relation::Unsettled | Relation::Diverged { .. },
                Anchor::Epoch { size, root },
            ) => Some(Need::Anchor(size, root)),
            _ => None,
        },
    }
}

/// How long an answer is remembered, ms. A relay delivers again after ten seconds.
const REMEMBERED_MS: u64 = 5_000;
