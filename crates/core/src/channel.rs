//! Channel records, and how incoming operations change them.
//! Spec: §6.8 "Receiver rules"
//!
//! [`judge`] checks an incoming operation against local state, rule by rule, and returns the change
//! to apply. If it refuses, nothing must be stored. The methods of [`ChannelRecord`] apply the same
//! rules individually, for changes that originate on this device.
//!
//! ```text
//! let verdict = judge(&conv, &Facts { own, sender, admin, held, left, count, taken: &|name| …, admissible: &|person| … })?;
//! match verdict {
//!     Verdict::Created { record, local } => …   // store it under its local name
//!     Verdict::Invited { record, added } => …   // the new record, and who is new in it
//!     Verdict::Left { record } => …             // the sender is out
//!     Verdict::Removed { record, removed } => …
//!     Verdict::Deleted => …                     // this person is out
//!     Verdict::Post => …                        // a line may be filed
//! }
//! ```

use alloc::format;
use alloc::vec::Vec;

use crate::code::{Code, Failure};
use crate::conv::{ChannelConv, ChannelOp};
use crate::ids::{ChannelName, PersonId, Ulid};
use crate::limits::{CHANNEL_PERSONS, CHANNELS};

/// A channel as stored on one device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelRecord {
    /// The id, which its creator chose.
    pub id: Ulid,
    /// The channel's original name, which every envelope carries. A device may show a different
    /// local name.
    pub name: ChannelName,
    /// The creator, who may no longer be a member.
    pub creator: PersonId,
    /// The members, in the order in which they joined.
    pub persons: Vec<PersonId>,
}

/// The local state needed to validate an incoming operation.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// This device's person.
    pub own: &'a PersonId,
    /// The verified sender's person.
    pub sender: &'a PersonId,
    /// Whether the sending device is a team admin on the verified roster. Always false in a
    /// directory realm.
    pub admin: bool,
    /// The stored channel with the operation's id, if any.
    pub held: Option<&'a ChannelRecord>,
    /// Whether this person left the channel, or was removed from it, within the last [`FORGET_MS`].
    pub left: bool,
    /// The number of channels stored on this device.
    pub count: usize,
    /// Whether a stored channel already uses this local name.
    pub taken: &'a dyn Fn(&ChannelName) -> bool,
    /// Whether a person can be a member. In a roster realm the person must have a current device;
    /// in a directory realm the id must be that of a person hosted by the directory.
    pub admissible: &'a dyn Fn(&PersonId) -> bool,
}

/// The local effect of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The channel is new on this device.
    Created {
        /// The channel.
        record: ChannelRecord,
        /// The channel's local name on this device.
        local: ChannelName,
    },
    /// Members joined.
    Invited {
        /// The channel afterwards.
        record: ChannelRecord,
        /// The new members. Empty if another member had already invited the same persons.
        added: Vec<PersonId>,
    },
    /// The sender left.
    Left {
        /// The channel afterwards.
        record: ChannelRecord,
    },
    /// Members were removed.
    Removed {
        /// The channel afterwards.
        record: ChannelRecord,
        /// The removed members.
        removed: Vec<PersonId>,
    },
    /// This device's person left or was removed.
    Deleted,
    /// A chat message between members. The record is unchanged.
    Post,
}

/// How long a device remembers a channel that its person has left, in ms, so that an in-flight
/// `create` does not restore the channel.
pub const FORGET_MS: u64 = crate::limits::TTL_MS + crate::limits::CLOCK_SKEW_MS;

/// Validates an incoming operation. The first rule that fails determines the error code.
///
/// Errors: `not_found` if the channel is unknown or has a different original name, or a person
/// cannot be a member; `forbidden` if the sender lacks permission; `invalid_request` for more than
/// 32 members or self-removal; `rate_limited` if the device's channel limit is reached or the name
/// and all its numbered variants are in use.
pub fn judge(conv: &ChannelConv, facts: &Facts<'_>) -> Result<Verdict, Failure> {
    let stored_channel = match &conv.op {
        ChannelOp::Create { .. } => None,
        _ => Some(
            facts
                .held
                .filter(|held| held.id == conv.id && held.name == conv.name)
                .ok_or(Failure::new(Code::NotFound, "conv.id"))?,
        ),
    };

    let named_persons: &[PersonId] = match &conv.op {
        ChannelOp::Create { persons, .. }
        | ChannelOp::Invite { persons }
        | ChannelOp::Remove { persons } => persons,
        ChannelOp::Leave | ChannelOp::Post => &[],
    };
    if !named_persons.iter().all(facts.admissible) {
        return Err(Failure::new(Code::NotFound, "conv.persons"));
    }

    match (&conv.op, stored_channel) {
        (ChannelOp::Create { persons, creator }, _) => {
            let record = ChannelRecord {
                id: conv.id,
                name: conv.name.clone(),
                creator: creator.clone(),
                persons: persons.to_vec(),
            };
            validate_create(record, facts)
        }
        (ChannelOp::Invite { persons }, Some(stored_channel)) => {
            let (record, added) = stored_channel.invite(facts.sender, persons)?;
            Ok(Verdict::Invited { record, added })
        }
        (ChannelOp::Leave, Some(stored_channel)) => {
            let record = stored_channel.leave(facts.sender)?;
            Ok(if facts.sender == facts.own { Verdict::Deleted } else { Verdict::Left { record } })
        }
        (ChannelOp::Remove { persons }, Some(stored_channel)) => {
            let record = stored_channel.remove(facts.sender, facts.admin, persons)?;
            let removed = persons.to_vec();
            Ok(if removed.contains(facts.own) {
                Verdict::Deleted
            } else {
                Verdict::Removed { record, removed }
            })
        }
        (ChannelOp::Post, Some(stored_channel)) => {
            stored_channel.may_post(facts.sender)?;
            stored_channel.may_post(facts.own)?;
            Ok(Verdict::Post)
        }
        (_, None) => Err(Failure::new(Code::NotFound, "conv.id")),
    }
}

/// Validates the creation of a channel on this device.
fn validate_create(record: ChannelRecord, facts: &Facts<'_>) -> Result<Verdict, Failure> {
    if facts.held.is_some() || facts.left {
        return Err(Failure::new(Code::Forbidden, "conv.id"));
    }
    if !record.has(facts.sender) || !record.has(facts.own) {
        return Err(Failure::new(Code::Forbidden, "conv.persons"));
    }
    if facts.count >= CHANNELS {
        return Err(Failure::new(Code::RateLimited, "channels"));
    }
    let local = local_name(&record.name, facts.taken)?;
    Ok(Verdict::Created { record, local })
}

/// Picks the local name for a channel: `name` if it is free, otherwise its first 28 characters, a
/// hyphen and the lowest free number from 2 to 99.
///
/// Errors: `rate_limited` when all of them are taken.
pub fn local_name(
    name: &ChannelName,
    taken: impl Fn(&ChannelName) -> bool,
) -> Result<ChannelName, Failure> {
    if !taken(name) {
        return Ok(name.clone());
    }
    // A name is ASCII: a byte is a character.
    let name_prefix = name.as_str().get(..LOCAL_NAME_CHARS).unwrap_or(name.as_str());
    (2..=99)
        .filter_map(|number| ChannelName::parse(&format!("{name_prefix}-{number}")).ok())
        .find(|local| !taken(local))
        .ok_or(Failure::new(Code::RateLimited, "conv.name"))
}

/// The number of characters of a name that are kept before a numeric suffix.
const LOCAL_NAME_CHARS: usize = 28;

impl ChannelRecord {
    /// Whether a person is a member.
    #[must_use]
    pub fn has(&self, person: &PersonId) -> bool {
        self.persons.contains(person)
    }

    /// Returns the record after `by` invites `persons`, and the persons who are new members.
    ///
    /// Errors: `forbidden` if `by` is not a member; `invalid_request` for more than 32 members.
    pub fn invite(
        &self,
        by: &PersonId,
        persons: &[PersonId],
    ) -> Result<(Self, Vec<PersonId>), Failure> {
        self.require_member(by)?;
        let new_members: Vec<PersonId> =
            persons.iter().filter(|person| !self.has(person)).cloned().collect();
        if self.persons.len().saturating_add(new_members.len()) > CHANNEL_PERSONS {
            return Err(Failure::invalid("conv.persons"));
        }
        let mut record = self.clone();
        record.persons.extend(new_members.iter().cloned());
        Ok((record, new_members))
    }

    /// Returns the record after `by` leaves.
    ///
    /// Errors: `forbidden` if `by` is not a member.
    pub fn leave(&self, by: &PersonId) -> Result<Self, Failure> {
        self.require_member(by)?;
        Ok(self.without(core::slice::from_ref(by)))
    }

    /// Returns the record after `by` removes `persons`. `admin` is whether `by` is a team admin.
    ///
    /// Errors: `forbidden` if `by` is not a member, or is neither the creator nor an admin;
    /// `invalid_request` for self-removal; `not_found` if a listed person is not a member.
    pub fn remove(
        &self,
        by: &PersonId,
        admin: bool,
        persons: &[PersonId],
    ) -> Result<Self, Failure> {
        self.require_member(by)?;
        if self.creator != *by && !admin {
            return Err(Failure::new(Code::Forbidden, "conv.op"));
        }
        if persons.contains(by) {
            return Err(Failure::invalid("conv.persons"));
        }
        if !persons.iter().all(|person| self.has(person)) {
            return Err(Failure::new(Code::NotFound, "conv.persons"));
        }
        Ok(self.without(persons))
    }

    /// Checks that a person may send or receive posts.
    ///
    /// Errors: `forbidden` for a non-member.
    pub fn may_post(&self, person: &PersonId) -> Result<(), Failure> {
        self.require_member(person)
    }

    /// Returns the record without these persons, who left, were removed, or no longer have a
    /// device.
    #[must_use]
    pub fn without(&self, gone: &[PersonId]) -> Self {
        let mut record = self.clone();
        record.persons.retain(|person| !gone.contains(person));
        record
    }

    fn require_member(&self, person: &PersonId) -> Result<(), Failure> {
        if self.has(person) { Ok(()) } else { Err(Failure::new(Code::Forbidden, "from.person")) }
    }
}

#[cfg(test)]
mod tests;
