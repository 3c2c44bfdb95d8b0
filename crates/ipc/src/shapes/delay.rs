//! Why the relay does not accept a message yet.
//! Spec: §7 "Limits", §8.4

use serde::{Deserialize, Serialize};

/// Why a message waits on this device. The most serious cause sorts first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Delay {
    /// The directory's operator has suspended this person or this device.
    Suspended,
    /// This device has to sign in again.
    SignInLapsed,
    /// The relay cannot write its database.
    RelayFailing,
    /// The relay's queue or its table of ids is full.
    RelayFull,
    /// This device has used its share of the relay's table of ids.
    SenderQuota,
    /// The relay queues no more for the recipient's device.
    RecipientFull,
    /// The relay limits messages to a person who has not answered.
    Unanswered,
    /// This device is over its frames or bytes a minute.
    SenderRate,
    /// The relay gave no cause that this version knows.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Delay {
    /// Whether messages to everybody wait until somebody acts.
    #[must_use]
    pub fn stops_all(self) -> bool {
        self <= Self::SenderQuota
    }

    /// Describes the cause, for people and for agents.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::Suspended => "the directory's operator has suspended this account or device",
            Self::SignInLapsed => "this device's sign-in has lapsed",
            Self::RelayFailing => "the relay cannot store messages",
            Self::RelayFull => "the relay is full",
            Self::SenderQuota => "this device has sent as much as the relay allows in a week",
            Self::RecipientFull => "the recipient's queue at the relay is full",
            Self::Unanswered => "the relay limits messages to a person who has not answered",
            Self::SenderRate => "this device sends faster than the relay allows",
            Self::Unknown => "the relay does not accept it yet",
        }
    }
}
