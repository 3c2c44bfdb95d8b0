//! What a batch has changed in memory, or will change once it is committed.
//! Spec: §7 "Group commit"
//!
//! Counts change immediately, because the batch's next frame must see them, and are reverted if the
//! write is rolled back. Externally visible changes wait for the commit.

use std::sync::Arc;

use messaging_core::ids::{Hash, HostedPerson, MachineId, Ulid};

use crate::deliver::FirstDelivery;
use crate::directory::{
    AccountFeedUpdate, DirRateLimitKind, ErasureCause, PacingCharge, RateLimitKey,
    UnreportedRemoval,
};
use crate::input::ConnId;
use crate::store::RealmDeviceId;
use crate::store::queue::{QueueEntry, QueuePosition};

/// One staged change.
#[derive(Debug)]
pub(crate) enum StagedChange {
    /// An envelope joined the queue; counted already.
    Queued { recipient: RealmDeviceId, row: FirstDelivery, deliver: Arc<str> },
    /// An envelope left the queue; counted already.
    Left { recipient: RealmDeviceId, place: QueueEntry },
    /// An id is remembered; counted already.
    Remembered { sender: RealmDeviceId, id: Ulid },
    /// An id is forgotten; counted already.
    Forgotten { sender: RealmDeviceId, id: Ulid },
    /// A delivery is over.
    Ended { conn: ConnId, pos: QueuePosition },
    /// An ack used up an exemption from the rate limit.
    Paid { conn: ConnId },
    /// Bytes were queued on a socket by an effect that is discarded if its input fails.
    Sent { conn: ConnId, bytes: usize },
    /// A presence was stored, and is to be sent to the other members or, in a directory, to the
    /// person's audience.
    Presence { realm_device: RealmDeviceId, deliver: Arc<str>, audience: Option<Vec<ConnId>> },
    /// A team's chain in memory was changed in place.
    Chain { team: Hash },
    /// An entry joined a team's chain.
    Appended(Box<AppendedRosterEntry>),
    /// All envelopes to and from a device were deleted.
    Emptied { machine: MachineId, recipients: Vec<RealmDeviceId>, rows: u64, bytes: u64 },
    /// Expired rows were deleted.
    Purged(PurgeResult),
    /// Activity was recorded for these newly connected persons, and for the persons of the
    /// connected devices up to `last`.
    Greeted { came: Vec<HostedPerson>, last: Option<MachineId> },
    /// A person in the directory changed, through a log entry with operation `op` or through a keys
    /// statement.
    Marked { person: HostedPerson, op: Option<&'static str> },
    /// A device of the directory was removed.
    Unbound { device: MachineId, leaving: UnreportedRemoval },
    /// A device or its person was suspended.
    Blocked(MachineId),
    /// An accepted request is to be charged to this budget.
    Spent(DirRateLimitKind, RateLimitKey),
    /// An envelope was counted against the pacing limits.
    Paced(PacingCharge),
    /// A person was erased.
    Erased(ErasureCause),
    /// A step of the deletion feed was stored.
    Read(Box<AccountFeedUpdate>),
    /// A sweep batch was stored, up to this person. `None` for the final, empty batch.
    Swept(Option<HostedPerson>),
    /// Keys of the account service were stored.
    Keys,
    /// A failing database was probed.
    Probed,
    /// An epoch was stored.
    Epoch,
    /// Entries that no epoch can commit before their token expires were dropped, along with the
    /// devices that they bound.
    Dropped { person: HostedPerson, from: u64, freed: Vec<MachineId> },
}

/// What a purge deleted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PurgeResult {
    pub(crate) queue: u64,
    pub(crate) seen: u64,
    pub(crate) presence: u64,
    /// More remains than one turn should delete.
    pub(crate) again: bool,
    /// This is the first batch of its period.
    pub(crate) scans: bool,
}

/// An entry appended to a chain, and the notifications to send.
#[derive(Debug)]
pub(crate) struct AppendedRosterEntry {
    pub(crate) team: Hash,
    /// The connection that submitted the entry. It gets `roster.ok` instead of the broadcast.
    pub(crate) author: ConnId,
    /// The answer to the author.
    pub(crate) ok: Arc<str>,
    /// The `roster` frame for all other members, or `None` if the entry is too old to broadcast.
    pub(crate) broadcast: Option<Arc<str>>,
    /// The device that the entry removed.
    pub(crate) removed: Option<MachineId>,
}
