//! The states of a contact, and how an incoming envelope changes them.

use serde::{Deserialize, Serialize};

use crate::Kind;

/// The contact state of another tau.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// They asked, and the owner has not answered.
    PendingIn,
    /// The owner asked, and they have not answered.
    PendingOut,
    /// Messages pass, and the keys are pinned.
    Accepted,
    /// Everything is dropped.
    Blocked,
}

/// The effect of an envelope that is not dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The contact's state afterwards.
    pub state: State,
    /// Whether to reply with a `contact_accept`.
    pub accepts: bool,
}

impl State {
    /// Returns the state's name.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::PendingIn => "pending_in",
            Self::PendingOut => "pending_out",
            Self::Accepted => "accepted",
            Self::Blocked => "blocked",
        }
    }
}

/// Returns the effect of an envelope from a sender in `state`. `None` drops it, before any card is fetched.
pub const fn step(state: Option<State>, kind: Kind) -> Option<Step> {
    let (state, accepts) = match (kind, state) {
        (Kind::ContactRequest, None | Some(State::PendingIn)) => (State::PendingIn, false),
        (Kind::ContactRequest, Some(State::PendingOut | State::Accepted)) => {
            (State::Accepted, true)
        }
        (Kind::ContactAccept, Some(State::PendingOut | State::Accepted))
        | (Kind::Message, Some(State::Accepted)) => (State::Accepted, false),
        _ => return None,
    };
    Some(Step { state, accepts })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_envelope_makes_a_contact_that_the_owner_did_not_want() {
        for kind in [Kind::ContactRequest, Kind::ContactAccept, Kind::Message, Kind::Visit] {
            assert_eq!(step(Some(State::Blocked), kind), None);
            for state in [None, Some(State::PendingIn)] {
                let waits = (kind == Kind::ContactRequest)
                    .then_some(Step { state: State::PendingIn, accepts: false });
                assert_eq!(step(state, kind), waits);
            }
        }
        assert_eq!(step(Some(State::PendingOut), Kind::Message), None);
    }
}
