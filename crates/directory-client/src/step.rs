//! What a step of the client is lent, and what it wishes for.
//! Spec: §15.9

use std::fmt;

use messaging_core::ids::HostedPerson;
use messaging_core::keys::Identity;
use messaging_core::random::Random;
use messaging_core::relay_auth::HostedHello;
use messaging_core::time::{Ms, Now};
use messaging_wire::directory::DirRequest;

use crate::{Event, WebAsk, WebId};

/// What is lent to each step.
pub struct Step<'a> {
    /// The clocks, read once.
    pub now: Now,
    /// Randomness.
    pub rng: &'a mut dyn Random,
    /// This device's keys; none while there are none, or while they are missing.
    pub keys: Option<&'a Identity>,
    /// Where the step puts its wishes, in their order. None of them may leave before every [`Effect::Keep`] of the step is
    /// on disk.
    pub out: &'a mut Vec<Effect>,
}

/// What the client wishes for.
#[derive(Clone, PartialEq)]
pub enum Effect {
    /// Say this on the present connection.
    Ask(DirRequest),
    /// Greet on the present connection: the device is bound.
    Hello(HostedHello),
    /// End this connection and begin another one at once: a visitor has used up what one may say, the keys are other ones now,
    /// or the relay does not answer.
    Redial,
    /// Ask the account service. The answer, or that there is none, comes to
    /// [`answered`](crate::DirectoryClient::answered).
    Web {
        /// Names it.
        id: WebId,
        /// What is asked.
        ask: WebAsk,
    },
    /// Store this in the same transaction as whatever else the step leads to.
    Keep(Record),
    /// What whoever owns the client wants to know.
    Told(Event),
}

impl fmt::Debug for Effect {
    // A request may hold a token or a wake ticket.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ask(request) => write!(f, "Ask({} {})", request.req, request.ask.t()),
            Self::Hello(_) => f.write_str("Hello"),
            Self::Redial => f.write_str("Redial"),
            Self::Web { id, ask } => write!(f, "Web({} {ask:?})", id.0),
            Self::Keep(record) => record.fmt(f),
            Self::Told(event) => event.fmt(f),
        }
    }
}

/// Something to be stored. Texts are JSON.
#[derive(Clone, PartialEq, Eq)]
pub enum Record {
    /// The row `dir.head`: the adopted tree head, and the keys that are trusted.
    Head(String),
    /// The row `dir.archive`: the account service's keys.
    Archive(String),
    /// The row `dir.own`: what this device signed, and what it is about to do.
    Own(String),
    /// The row `dir.alarm`: the directory contradicted itself.
    Alarm(String),
    /// A row of `dir_persons`, new or changed.
    Person(PersonRow),
    /// A person's row is as it was, and was verified again: its `size` and `verified_at` alone change.
    Verified {
        /// The person.
        person: HostedPerson,
        /// The size of the tree head.
        size: u64,
        /// When that was the latest one.
        verified_at: Ms,
    },
    /// A person's row is deleted.
    Forget(HostedPerson),
}

impl fmt::Debug for Record {
    // Entries hold tokens, and tokens names and addresses.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Head(_) => f.write_str("Keep(dir.head)"),
            Self::Archive(_) => f.write_str("Keep(dir.archive)"),
            Self::Own(_) => f.write_str("Keep(dir.own)"),
            Self::Alarm(_) => f.write_str("Keep(dir.alarm)"),
            Self::Person(row) => write!(f, "Keep({row:?})"),
            Self::Verified { person, size, .. } => write!(f, "Verified({person} at {size})"),
            Self::Forget(person) => write!(f, "Forget({person})"),
        }
    }
}

/// A row of the table `dir_persons`.
#[derive(Clone, PartialEq, Eq)]
pub struct PersonRow {
    /// The person.
    pub person: HostedPerson,
    /// Their device log: an array of entries.
    pub log: String,
    /// The keys statements of their current devices: an array.
    pub keys: String,
    /// The size of the tree head at which they were verified last.
    pub size: u64,
    /// When that was the latest one.
    pub verified_at: Ms,
    /// They were erased.
    pub tombstone: bool,
}

impl fmt::Debug for PersonRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PersonRow({} at {})", self.person, self.size)
    }
}

/// What a store kept: the rows of [`Record`] as they were written last.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Kept {
    /// `dir.head`.
    pub head: Option<String>,
    /// `dir.archive`.
    pub archive: Option<String>,
    /// `dir.own`.
    pub own: Option<String>,
    /// `dir.alarm`.
    pub alarm: Option<String>,
    /// `dir_persons`.
    pub persons: Vec<PersonRow>,
}

impl fmt::Debug for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kept({} persons)", self.persons.len())
    }
}
