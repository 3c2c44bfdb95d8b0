//! The delivery stages of a sent envelope, as its sender sees them.
//! Spec: §8.4, §6.4

use serde::{Deserialize, Serialize};

/// The delivery stage of an envelope that this device sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Stored in the outbox.
    Accepted,
    /// Stored by the relay.
    Relayed,
    /// Stored by the recipient's device.
    Delivered,
    /// Waiting for approval by the receiving person.
    Held,
    /// Handed to the agent.
    HandedToAgent,
    /// Read.
    Read,
    /// Answered by a message.
    Replied,
    /// Refused, with a code. Final.
    Rejected,
    /// Expired. Final.
    Expired,
}

/// The kind of envelope, which determines the order of its stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Track {
    /// Mail, a task or a chat message, which is delivered first and may then be held.
    Mail,
    /// One recipient device's copy of a message request. It is held first, and counts as delivered
    /// when the person accepts it.
    Request,
}

impl Stage {
    /// Every stage.
    pub const ALL: [Stage; 9] = [
        Self::Accepted,
        Self::Relayed,
        Self::Delivered,
        Self::Held,
        Self::HandedToAgent,
        Self::Read,
        Self::Replied,
        Self::Rejected,
        Self::Expired,
    ];

    /// Returns the name used on the wire and in the database.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Relayed => "relayed",
            Self::Delivered => "delivered",
            Self::Held => "held",
            Self::HandedToAgent => "handed_to_agent",
            Self::Read => "read",
            Self::Replied => "replied",
            Self::Rejected => "rejected",
            Self::Expired => "expired",
        }
    }

    /// Parses a stage name. Returns `None` if it is unknown.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|stage| stage.as_str() == text)
    }

    /// Whether the stage can no longer change.
    #[must_use]
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Rejected | Self::Expired)
    }

    /// Whether this stage may change to `next`. Stages only move forward, and never leave a final
    /// stage.
    #[must_use]
    pub const fn advances_to(self, next: Self, track: Track) -> bool {
        match (self.rank(track), next.rank(track)) {
            (None, _) => false,
            (Some(_), None) => true,
            (Some(from), Some(to)) => to > from,
        }
    }

    /// Returns the stage's position in a track, or `None` for a final stage, which may follow any
    /// other.
    #[must_use]
    pub const fn rank(self, track: Track) -> Option<u8> {
        Some(match (self, track) {
            (Self::Accepted, _) => 0,
            (Self::Relayed, _) => 1,
            (Self::Delivered, Track::Mail) | (Self::Held, Track::Request) => 2,
            (Self::Held, Track::Mail) | (Self::Delivered, Track::Request) => 3,
            (Self::HandedToAgent, _) => 4,
            (Self::Read, _) => 5,
            (Self::Replied, _) => 6,
            (Self::Rejected | Self::Expired, _) => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Stage::*;
    use super::*;

    #[test]
    fn stages_only_move_forward() {
        let mail = [Accepted, Relayed, Delivered, Held, HandedToAgent, Read, Replied];
        let request = [Accepted, Relayed, Held, Delivered, HandedToAgent, Read, Replied];
        for (track, order) in [(Track::Mail, mail), (Track::Request, request)] {
            for (i, from) in order.into_iter().enumerate() {
                for (j, to) in order.into_iter().enumerate() {
                    assert_eq!(from.advances_to(to, track), j > i, "{from:?} to {to:?}");
                }
                assert!(from.advances_to(Rejected, track) && from.advances_to(Expired, track));
            }
        }
    }

    #[test]
    fn rejected_and_expired_are_final() {
        for end in [Rejected, Expired] {
            assert!(end.is_final());
            for to in Stage::ALL {
                assert!(!end.advances_to(to, Track::Mail));
                assert!(!end.advances_to(to, Track::Request));
            }
        }
    }

    #[test]
    fn stage_names_round_trip() {
        for stage in Stage::ALL {
            assert_eq!(Stage::parse(stage.as_str()), Some(stage));
            assert_eq!(serde_json::to_value(stage).unwrap(), stage.as_str());
        }
        assert_eq!(Stage::parse("sent"), None);
    }
}
