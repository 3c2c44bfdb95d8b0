//! What a directory needs from outside, and what it is told.
//! Spec: §15.2, §15.10, §7
//!
//! | errand | done by | answer |
//! |---|---|---|
//! | [`Errand::Keys`] | a `GET` of [`KeyDocument::url`] | the text, or none |
//! | [`Errand::Feed`] | a `POST` to the issuer's `jelly_account_events`, if that is on its own origin | what it said |
//! | [`Errand::Wake`] | a `POST` of the ticket | what it said |
//! | [`Errand::Witness`] | lines appended to the witness file, then one `fsync` | whether that worked |
//! | [`Errand::Epoch`] | [`EpochPlan::make`] on another thread | the epoch |
//! | [`Errand::Resume`] | nothing: it is answered at once | the same |
//!
//! Requests follow no redirect, end after 10 s, those for keys after 4 s, and read at most 262,144 bytes. No errand waits for another: while one is
//! under way, further ones may come.

use std::fmt;

use messaging_core::directory::{KeyDocument, WitnessLine};
use messaging_core::ids::MachineId;

use super::epochs::{EpochPlan, PlannedEpoch};
use crate::input::ConnId;

/// Something to be done outside.
#[derive(Clone, Debug)]
pub enum Errand {
    /// Fetch a document of the account service's keys.
    Keys(KeyDocument),
    /// Fetch a page of the account service's deletions.
    Feed(FeedAsk),
    /// Present a wake ticket.
    Wake(WakeAsk),
    /// Append lines to the witness file, and flush it. Their tree heads are served when this is answered.
    Witness(Vec<WitnessLine>),
    /// Make an epoch. It costs CPU only: milliseconds, up to a second for 10,000 persons.
    Epoch(Box<EpochPlan>),
    /// Tell the brain to go on with a connection's frames.
    Resume(ConnId),
}

/// What became of an errand.
#[derive(Debug)]
pub enum Answer {
    /// A document's text, or none: not reached, another status than 200, or too large.
    Keys {
        /// Which.
        document: KeyDocument,
        /// Its text.
        text: Option<Vec<u8>>,
    },
    /// What the feed said.
    Feed(FeedAnswer),
    /// What the host's wake endpoint said.
    Wake {
        /// The device.
        device: MachineId,
        /// The answer.
        answer: WakeAnswer,
    },
    /// Whether the lines are on disk.
    Witness(bool),
    /// The epoch.
    Epoch(Box<PlannedEpoch>),
    /// Go on.
    Resume(ConnId),
}

/// A request to the deletion feed: `client_assertion_type`, `client_assertion` and `cursor` of its form (§15.2).
#[derive(Clone, PartialEq, Eq)]
pub struct FeedAsk {
    /// Where to go on; none at first.
    pub cursor: Option<String>,
    /// The relay's word for itself, good for a minute. Never logged.
    pub assertion: String,
}

/// What the deletion feed said.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedAnswer {
    /// 200, with this body.
    Page(Vec<u8>),
    /// 410: the cursor is too old.
    CursorExpired,
    /// 401.
    Unauthorized,
    /// Anything else, or nothing; also when the metadata names no feed on the issuer's origin.
    Failed,
}

/// A ticket to be presented: `POST url`, form `client_assertion_type=urn:jelly:wake&ticket=…`.
#[derive(Clone, PartialEq, Eq)]
pub struct WakeAsk {
    /// The device whose host sleeps.
    pub device: MachineId,
    /// The host's wake endpoint.
    pub url: String,
    /// The ticket. Never logged.
    pub ticket: String,
}

/// What a wake endpoint said.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeAnswer {
    /// This status.
    Status {
        /// The status.
        status: u16,
        /// Its `Retry-After`, in seconds or as a date, as ms from now.
        retry_after_ms: Option<u64>,
    },
    /// Nothing.
    Silence,
}

impl fmt::Debug for FeedAsk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FeedAsk")
    }
}

impl fmt::Debug for WakeAsk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WakeAsk({})", self.device)
    }
}
