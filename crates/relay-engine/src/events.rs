//! The relay engine's log events. They contain fixed words and numbers, never text that a peer
//! chose.
//! Spec: §7 "Store failures", "Limits"

use messaging_core::code::Code;
use messaging_core::ids::{HostedPerson, MachineId};
use messaging_store::StoreError;
use messaging_wire::CloseCode;

use crate::directory::HostWakeReason;
use crate::usage::LimitUsage;

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RelayLogEvent {
    /// An internal failure was caught.
    Internal {
        /// Where the failure happened.
        place: InternalErrorSite,
        /// The error's name.
        error: StoreError,
    },
    /// Writes fail; the store is probed.
    StoreFailing {
        /// The error's name.
        error: StoreError,
        /// The delay until the next probe, in ms.
        retry_ms: u64,
    },
    /// A write was committed again.
    StoreRecovered,
    /// A socket was dropped for falling behind.
    ConnSlow {
        /// The limit that was exceeded: the socket's own, or the total.
        reason: SlowSocketReason,
    },
    /// The whole queue is at its cap.
    QueueFull,
    /// A `hello` was accepted.
    ConnAuth,
    /// The relay closed a connection.
    ConnClosed {
        /// The close code.
        code: CloseCode,
    },
    /// A `hello` was refused.
    AuthRefused {
        /// The error code.
        code: Code,
    },
    /// The directory signs with another key.
    Rotated {
        /// The size of the first tree head that the new key signs.
        from_size: u64,
    },
    /// A stored device log does not verify: its person is not served.
    PersonRefused {
        /// The person.
        person: HostedPerson,
        /// The error code from verifying the log.
        code: Code,
    },
    /// Entries that waited too long for an epoch were dropped. Their devices submit them again.
    TailDropped {
        /// The person.
        person: HostedPerson,
        /// The number of the first dropped entry.
        seq: u64,
    },
    /// A wake ticket was presented.
    WakePresented {
        /// The device whose host is asleep.
        device: MachineId,
        /// Why the ticket was presented.
        why: HostWakeReason,
        /// The answer's status; 0 for none.
        status: u16,
    },
    /// The account service does not know this relay: no deletions are read.
    FeedUnauthorized,
    /// The wall clock jumped ahead of the monotonic clock. No tree head is signed until they agree
    /// or the relay is restarted.
    ClockLeapt {
        /// The size of the jump, in ms.
        ahead_ms: u64,
    },
    /// A limit is nearly used up.
    LimitNear(LimitUsage),
    /// Something was refused at a limit.
    LimitReached(LimitUsage),
}

/// Where an internal failure happened, as labelled in `relay_internal_errors_total{where}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InternalErrorSite {
    /// Handling a frame.
    Frame,
    /// Deleting what has expired.
    Purge,
    /// Probing the store.
    Probe,
    /// Reading what to deliver.
    Delivery,
    /// Making an epoch.
    Epoch,
    /// Writing the witness file.
    Witness,
    /// Waking hosts: an answer of the account service that did not come, or could not be stored.
    Wake,
    /// Making a heartbeat epoch, which contains no changed persons.
    Heartbeat,
    /// The account service's keys.
    Keys,
    /// The account service's deletions.
    Feed,
}

/// Why a socket was dropped. These are the label values of `relay_slow_terminations_total{reason}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SlowSocketReason {
    /// This socket's buffer exceeded its limit.
    Socket,
    /// The buffers of all sockets together exceeded their limit.
    Budget,
}

/// An event's log level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RelayLogLevel {
    /// A bug, or a failing store.
    Error,
    /// An operator may want to act.
    Warn,
    /// Rare and normal.
    Info,
    /// Individual connects and disconnects.
    Debug,
}

/// A field value of an event. It cannot contain untrusted text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogFieldValue {
    /// A person of the directory, who is named by a hash.
    Person(HostedPerson),
    /// A device.
    Device(MachineId),
    /// A word of a fixed vocabulary.
    Word(&'static str),
    /// A number.
    Number(u64),
}

impl InternalErrorSite {
    /// Every place.
    pub const ALL: [Self; 10] = [
        Self::Frame,
        Self::Purge,
        Self::Probe,
        Self::Delivery,
        Self::Epoch,
        Self::Witness,
        Self::Wake,
        Self::Heartbeat,
        Self::Keys,
        Self::Feed,
    ];

    /// Returns the name used in logs and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Frame => "frame",
            Self::Purge => "purge",
            Self::Probe => "probe",
            Self::Delivery => "delivery",
            Self::Epoch => "directory.epoch",
            Self::Witness => "directory.witness",
            Self::Wake => "wake",
            Self::Heartbeat => "directory.heartbeat",
            Self::Keys => "directory.keys",
            Self::Feed => "feed",
        }
    }
}

impl SlowSocketReason {
    /// Every reason.
    pub const ALL: [Self; 2] = [Self::Socket, Self::Budget];

    /// Returns the name used in logs and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Socket => "socket",
            Self::Budget => "budget",
        }
    }
}

impl RelayLogEvent {
    /// The event's name.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Internal { .. } => "relay.internal",
            Self::StoreFailing { .. } => "store.failing",
            Self::StoreRecovered => "store.recovered",
            Self::ConnSlow { .. } => "conn.slow",
            Self::QueueFull => "queue.full",
            Self::LimitNear(_) => "limit.near",
            Self::LimitReached(_) => "limit.reached",
            Self::ConnAuth => "conn.auth",
            Self::ConnClosed { .. } => "conn.closed",
            Self::AuthRefused { .. } => "auth.refused",
            Self::Rotated { .. } => "directory.rotated",
            Self::PersonRefused { .. } => "directory.person_refused",
            Self::TailDropped { .. } => "directory.tail_dropped",
            Self::ClockLeapt { .. } => "directory.clock_leapt",
            Self::WakePresented { .. } => "wake.presented",
            Self::FeedUnauthorized => "feed.unauthorized",
        }
    }

    /// Returns the event's log level.
    #[must_use]
    pub const fn level(&self) -> RelayLogLevel {
        match self {
            Self::Internal { .. }
            | Self::StoreFailing { .. }
            | Self::ClockLeapt { .. }
            | Self::FeedUnauthorized => RelayLogLevel::Error,
            Self::ConnSlow { .. }
            | Self::QueueFull
            | Self::LimitNear(_)
            | Self::LimitReached(_)
            | Self::PersonRefused { .. }
            | Self::TailDropped { .. } => RelayLogLevel::Warn,
            Self::StoreRecovered
            | Self::AuthRefused { .. }
            | Self::Rotated { .. }
            | Self::WakePresented { .. } => RelayLogLevel::Info,
            Self::ConnAuth | Self::ConnClosed { .. } => RelayLogLevel::Debug,
        }
    }

    /// Returns the event's fields, in order.
    #[must_use]
    pub fn fields(&self) -> Vec<(&'static str, LogFieldValue)> {
        match self {
            Self::Internal { place, error } => {
                vec![
                    ("where", LogFieldValue::Word(place.name())),
                    ("error", LogFieldValue::Word(error.name())),
                ]
            }
            Self::StoreFailing { error, retry_ms } => {
                vec![
                    ("error", LogFieldValue::Word(error.name())),
                    ("retryMs", LogFieldValue::Number(*retry_ms)),
                ]
            }
            Self::LimitNear(usage) | Self::LimitReached(usage) => vec![
                ("limit", LogFieldValue::Word(usage.name)),
                ("used", LogFieldValue::Number(usage.used.min(usage.limit))),
                ("max", LogFieldValue::Number(usage.limit)),
            ],
            Self::ConnSlow { reason } => vec![("reason", LogFieldValue::Word(reason.name()))],
            Self::ConnClosed { code } => {
                vec![("code", LogFieldValue::Number(code.number().into()))]
            }
            Self::AuthRefused { code } => vec![("code", LogFieldValue::Word(code.as_str()))],
            Self::Rotated { from_size } => vec![("fromSize", LogFieldValue::Number(*from_size))],
            Self::PersonRefused { person, code } => {
                vec![
                    ("person", LogFieldValue::Person(person.clone())),
                    ("code", LogFieldValue::Word(code.as_str())),
                ]
            }
            Self::TailDropped { person, seq } => {
                vec![
                    ("person", LogFieldValue::Person(person.clone())),
                    ("seq", LogFieldValue::Number(*seq)),
                ]
            }
            Self::ClockLeapt { ahead_ms } => vec![("aheadMs", LogFieldValue::Number(*ahead_ms))],
            Self::WakePresented { device, why, status } => vec![
                ("device", LogFieldValue::Device(*device)),
                ("why", LogFieldValue::Word(why.name())),
                ("status", LogFieldValue::Number((*status).into())),
            ],
            Self::StoreRecovered | Self::QueueFull | Self::ConnAuth | Self::FeedUnauthorized => {
                vec![]
            }
        }
    }
}
