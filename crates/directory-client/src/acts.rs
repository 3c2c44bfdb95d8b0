//! What can be asked of the client, and how each of it ends.
//! Spec: §8.2 "Devices", §15.9, §8.11

use std::fmt;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{DeviceKind, KeysSeq, LinkRequest, LogSeq, UnbindReason};
use messaging_core::ids::{EncKey, Hash, HostedPerson, Label, MachineId};
use messaging_core::realm::Relation;
use messaging_wire::directory::{Arm, Found, Resolve, Search};

use crate::{AlarmKind, LoginState};

/// Names one [`Act`] until it has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u64);

/// Something that this device does at the directory.
#[derive(Clone, PartialEq)]
pub enum Act {
    /// Binds this device by a token of the account service: the first time by a first entry, later by another that vouches for it
    /// again. While this device is being replaced it is the same as [`Act::Replace`].
    Bind {
        /// The token, bound to this device's key.
        token: String,
        /// Its name; without one, as it is, or `device`.
        label: Option<Label>,
        /// What it is; without it, as it is, or a laptop.
        kind: Option<DeviceKind>,
    },
    /// Has the person sign in through the browser, and does something with the token. One at a time: a new one cancels the one
    /// before. [`Event::Login`] tells how far it is.
    Login {
        /// What for.
        purpose: LoginFor,
        /// As for [`Act::Bind`].
        label: Option<Label>,
        /// As for [`Act::Bind`].
        kind: Option<DeviceKind>,
    },
    /// Asks another device of the person to let this one in. [`link`](crate::DirectoryClient::link) has at once what that one is
    /// shown. A new one takes the place of the one before.
    Link {
        /// As for [`Act::Bind`].
        label: Option<Label>,
        /// As for [`Act::Bind`].
        kind: Option<DeviceKind>,
    },
    /// Lets in the device that made a link request. [`preview`](crate::DirectoryClient::preview) says first what it is.
    Approve {
        /// The request.
        link: Box<LinkRequest>,
        /// The six digits that the person read off the other device.
        sas: String,
    },
    /// Removes a device of this person.
    Remove {
        /// The device.
        device: MachineId,
        /// Why: `removed` or `lost`; `self` for this very device.
        reason: UnbindReason,
        /// A token for this device's key; none to remove itself.
        token: Option<String>,
    },
    /// Puts new keys in the place of this device's, one step at a time: see [`Replacing`].
    Replace {
        /// A token for the new keys, once there are some.
        token: Option<String>,
        /// The new device's name; without one, the old one's.
        label: Option<Label>,
        /// What it is; without it, what the old one was.
        kind: Option<DeviceKind>,
    },
    /// Erases this person: every device is removed, and the directory forgets them.
    Erase {
        /// A token for this device's key.
        token: String,
    },
    /// Publishes another encryption key for this device. The owner has saved it before.
    Publish {
        /// The key.
        enc: EncKey,
    },
    /// Asks for persons of a handle or an address.
    Resolve(Resolve),
    /// Asks for persons of one's organisation.
    Search(Search),
    /// Says whether others find this person by their address. It is said again on each connection; true until it was said.
    Discoverable(bool),
    /// Leaves a wake ticket. Errors at once without a connection: `relay_unavailable`.
    Arm(Box<Arm>),
    /// Takes the wake ticket back. Errors as [`Act::Arm`].
    Disarm,
}

/// What a sign-in is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginFor {
    /// To bind this device, or to vouch for it again.
    Bind,
    /// To remove another one.
    Remove {
        /// The device.
        device: MachineId,
        /// Why: `removed` or `lost`.
        reason: UnbindReason,
    },
    /// To go on with a replacement.
    Replace,
    /// To erase the person.
    Erase,
}

impl fmt::Debug for Act {
    // It may hold a token, or somebody's address.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bind { .. } => "Bind",
            Self::Login { .. } => "Login",
            Self::Link { .. } => "Link",
            Self::Approve { .. } => "Approve",
            Self::Remove { .. } => "Remove",
            Self::Replace { .. } => "Replace",
            Self::Erase { .. } => "Erase",
            Self::Publish { .. } => "Publish",
            Self::Resolve(_) => "Resolve",
            Self::Search(_) => "Search",
            Self::Discoverable(_) => "Discoverable",
            Self::Arm(_) => "Arm",
            Self::Disarm => "Disarm",
        })
    }
}

/// What an [`Act`] came to.
#[derive(Clone, Debug, PartialEq)]
pub enum Done {
    /// The directory took an entry of this person's log: a device was bound, vouched for again, let in or removed. The next epoch
    /// commits it.
    Entry {
        /// The person.
        person: HostedPerson,
        /// The device that it is about.
        device: MachineId,
        /// Its number.
        seq: LogSeq,
    },
    /// A replacement went on by a step.
    Replacing(Replacing),
    /// The directory forgets this person with the next epoch.
    Erased {
        /// The person.
        person: HostedPerson,
        /// How many devices they had.
        devices: usize,
        /// The number of the last entry, which removed this one.
        seq: LogSeq,
    },
    /// The directory took a keys statement. Others see the key with the next epoch: until then, and until the view names it, the
    /// one before is the device's.
    Published {
        /// Its number.
        seq: KeysSeq,
    },
    /// Whom the directory found. It is the directory's word: who they are, their log says.
    Found(Vec<Found>),
    /// The directory took it.
    Said,
}

/// How far a replacement is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replacing {
    /// New keys are to be made, and saved in the place of the old ones. The next step that is lent them goes on; until then,
    /// whatever happens, this is the answer.
    MakeKeys,
    /// A token for the new keys is wanted: to bind them, or, once they are bound, to remove the old ones.
    Token {
        /// The device of the new keys.
        device: MachineId,
        /// Whether it is bound.
        bound: bool,
    },
    /// The old device's successor is this one.
    Done {
        /// The person.
        person: HostedPerson,
        /// This device.
        device: MachineId,
        /// The one that it replaced.
        predecessor: MachineId,
        /// The number of the entry that says so.
        seq: LogSeq,
    },
}

/// Why something was refused, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The refusal.
    pub failure: Failure,
    /// When to ask again, ms, if the directory said so.
    pub retry_after_ms: Option<u64>,
}

impl From<Failure> for Refused {
    fn from(failure: Failure) -> Self {
        Self { failure, retry_after_ms: None }
    }
}

/// A refusal of this client's own.
pub(crate) fn refused(code: Code, at: &'static str) -> Refused {
    Refused::from(Failure::new(code, at))
}

/// What whoever owns the client wants to know.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// Envelopes may flow on this connection: the latest tree head is adopted, this device has checked itself there, and its key
    /// is committed. Told once a connection.
    Ready,
    /// A larger tree head was adopted.
    Adopted {
        /// How many epochs it covers.
        size: u64,
    },
    /// What is held of a person is another than before: devices, keys, profile, or they were erased.
    Person(HostedPerson),
    /// A read that was asked for has ended.
    Read {
        /// The person.
        person: HostedPerson,
        /// `directory_unavailable` when the directory did not answer, could not serve them, or serves no tree head that is new
        /// enough; `directory_inconsistent`; those of their log.
        outcome: Result<(), Failure>,
    },
    /// An anchor was settled, or could not be: see [`settle`](crate::DirectoryClient::settle).
    Settled {
        /// Its size.
        size: u64,
        /// Its root.
        root: Hash,
        /// How it stands to what is held.
        outcome: Result<Relation, Failure>,
    },
    /// An act has ended.
    Ended {
        /// Which.
        job: JobId,
        /// How.
        outcome: Result<Done, Refused>,
    },
    /// A sign-in went on. What its code is stands in [`login`](crate::DirectoryClient::login) alone, and belongs into no event of
    /// the owner's.
    Login(LoginState),
    /// The directory has this device as this person's from now on. While it takes another one's place, whatever that one signed for
    /// its person is to be signed again now: it is removed next. A process that ended meanwhile may be told again.
    Bound(HostedPerson),
    /// This device was removed, as its own verified log shows. It is never bound again.
    Removed,
    /// An alarm was raised: [`alarm`](crate::DirectoryClient::alarm) has it.
    Alarm(AlarmKind),
}
