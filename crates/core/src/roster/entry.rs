//! A roster entry: its typed fields and the exact signed value.
//! Spec: §4

use alloc::string::String;
use core::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::code::{Code, Failure};
use crate::domain::Domain;
use crate::ids::{EncKey, Hash, Label, MachineId, RosterPerson, Sig, TeamName, Ulid};
use crate::jcs::{self, Canonical};
use crate::json;
use crate::keys::PublicKey;
use crate::limits;
use crate::time::Ms;
use crate::version::Version;

/// A member's role. An admin manages the membership; a member manages only itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Can add, remove and invite members, and change roles.
    Admin,
    /// Can only remove and rekey itself.
    Member,
}

/// A team's device. The roster stores exactly these five fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Member {
    /// The device id, which is its public signing key.
    pub machine: MachineId,
    /// The public key to encrypt to.
    pub enc: EncKey,
    /// The device's owner.
    pub person: RosterPerson,
    /// The device's role.
    pub role: Role,
    /// The device's name among its person's devices.
    pub label: Label,
}

/// A position in the chain: an entry's `seq` and hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RosterHead {
    /// The entry's number; the genesis is 0.
    pub seq: u64,
    /// The entry's hash, its signature included.
    pub hash: Hash,
}

/// An entry's operation. It serializes as the fields that it adds to an entry, including `op`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "op", rename_all_fields = "camelCase")]
pub enum Op {
    /// Starts a team with its first admin.
    #[serde(rename = "genesis")]
    Genesis {
        /// The team's name.
        name: TeamName,
        /// The first member, an admin.
        founder: Member,
    },
    /// Adds a device.
    #[serde(rename = "member.add")]
    MemberAdd {
        /// The new member.
        member: Member,
    },
    /// Removes a device permanently.
    #[serde(rename = "member.remove")]
    MemberRemove {
        /// The device to remove.
        machine: MachineId,
    },
    /// Changes a device's role.
    #[serde(rename = "member.role")]
    MemberRole {
        /// The device.
        machine: MachineId,
        /// Its new role.
        role: Role,
    },
    /// Replaces only a device's encryption key.
    #[serde(rename = "member.rekey")]
    MemberRekey {
        /// The device.
        machine: MachineId,
        /// Its new key.
        enc: EncKey,
    },
    /// Creates an invite.
    #[serde(rename = "invite.create")]
    InviteCreate {
        /// The invite's id, which must be new.
        invite_id: Ulid,
        /// The public key of the invite's secret.
        invite_pub: MachineId,
        /// The person whose device may join.
        person: RosterPerson,
        /// The expiry time.
        expires: Ms,
    },
    /// Revokes an open invite.
    #[serde(rename = "invite.revoke")]
    InviteRevoke {
        /// The invite.
        invite_id: Ulid,
    },
    /// Joins the team with an open invite.
    #[serde(rename = "invite.redeem")]
    InviteRedeem {
        /// The invite.
        invite_id: Ulid,
        /// The proof that the joiner holds the invite's secret.
        proof: Sig,
        /// The joining device.
        member: Member,
    },
}

impl Op {
    /// The name of the operation, as in the entry.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Op::Genesis { .. } => "genesis",
            Op::MemberAdd { .. } => "member.add",
            Op::MemberRemove { .. } => "member.remove",
            Op::MemberRole { .. } => "member.role",
            Op::MemberRekey { .. } => "member.rekey",
            Op::InviteCreate { .. } => "invite.create",
            Op::InviteRevoke { .. } => "invite.revoke",
            Op::InviteRedeem { .. } => "invite.redeem",
        }
    }

    /// Returns the member that the operation adds, if any.
    #[must_use]
    pub fn admits(&self) -> Option<&Member> {
        match self {
            Op::Genesis { founder: member, .. }
            | Op::MemberAdd { member }
            | Op::InviteRedeem { member, .. } => Some(member),
            Op::MemberRemove { .. }
            | Op::MemberRole { .. }
            | Op::MemberRekey { .. }
            | Op::InviteCreate { .. }
            | Op::InviteRevoke { .. } => None,
        }
    }

    /// Returns the signing key that the operation adds, for a new member or invite. The key must be
    /// usable. Spec: §3
    fn added_signing_key(&self) -> Option<&MachineId> {
        match self {
            Op::InviteCreate { invite_pub, .. } => Some(invite_pub),
            _ => self.admits().map(|member| &member.machine),
        }
    }

    /// Parses the fields of the operation called `name`.
    fn read(name: &str, raw: &Value) -> Result<Op, Failure> {
        Ok(match name {
            "genesis" => {
                let Genesis { name, founder } = json::decode(raw)?;
                Op::Genesis { name, founder }
            }
            "member.add" => {
                let MemberAdd { member } = json::decode(raw)?;
                Op::MemberAdd { member }
            }
            "member.remove" => {
                let MemberRemove { machine } = json::decode(raw)?;
                Op::MemberRemove { machine }
            }
            "member.role" => {
                let MemberRole { machine, role } = json::decode(raw)?;
                Op::MemberRole { machine, role }
            }
            "member.rekey" => {
                let MemberRekey { machine, enc } = json::decode(raw)?;
                Op::MemberRekey { machine, enc }
            }
            "invite.create" => {
                let InviteCreate { invite_id, invite_pub, person, expires } = json::decode(raw)?;
                Op::InviteCreate { invite_id, invite_pub, person, expires }
            }
            "invite.revoke" => {
                let InviteRevoke { invite_id } = json::decode(raw)?;
                Op::InviteRevoke { invite_id }
            }
            "invite.redeem" => {
                let InviteRedeem { invite_id, proof, member } = json::decode(raw)?;
                Op::InviteRedeem { invite_id, proof, member }
            }
            _ => return Err(Failure::invalid("op")),
        })
    }
}

/// An entry with a valid structure and size that adds only usable keys. Its signature, position and
/// authority have not been checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    seq: u64,
    prev: Option<Hash>,
    team: Option<Hash>,
    ts: Ms,
    by: MachineId,
    sig: Sig,
    op: Op,
    canonical: Canonical,
    hash: Hash,
}

impl Entry {
    /// Its number in the chain.
    #[must_use]
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// Returns the previous entry's hash, or `None` for a genesis.
    #[must_use]
    pub fn prev(&self) -> Option<&Hash> {
        self.prev.as_ref()
    }

    /// Returns the team id, or `None` for a genesis, whose own hash is the id.
    #[must_use]
    pub fn team(&self) -> Option<&Hash> {
        self.team.as_ref()
    }

    /// Returns the signing time claimed by the author.
    #[must_use]
    pub fn ts(&self) -> Ms {
        self.ts
    }

    /// Returns the signing device.
    #[must_use]
    pub fn by(&self) -> &MachineId {
        &self.by
    }

    /// Returns the operation.
    #[must_use]
    pub fn op(&self) -> &Op {
        &self.op
    }

    /// The whole entry in canonical form, unknown members included.
    #[must_use]
    pub fn canonical(&self) -> &Canonical {
        &self.canonical
    }

    /// The hash of the whole entry, its signature included.
    #[must_use]
    pub fn hash(&self) -> &Hash {
        &self.hash
    }

    /// Returns the entry's sequence number and hash.
    #[must_use]
    pub fn head(&self) -> RosterHead {
        RosterHead { seq: self.seq, hash: self.hash }
    }

    /// Parses an entry and checks its structure, its size and any key that it adds. Spec: §4
    ///
    /// Errors: `invalid_request` for a malformed entry, a value that is not I-JSON or an unusable
    /// key; `too_large` over [`ROSTER_ENTRY_BYTES`](limits::ROSTER_ENTRY_BYTES).
    pub fn read(raw: &Value) -> Result<Entry, Failure> {
        Reading::new(raw).map(|reading| reading.entry)
    }

    /// Returns the decoded signing key of the member or invite that the entry adds.
    pub(super) fn admitted_key(&self) -> Option<PublicKey> {
        self.op.added_signing_key().and_then(PublicKey::of)
    }
}

/// A parsed entry, with the temporary data needed to verify it.
pub(super) struct Reading<'a> {
    pub(super) entry: Entry,
    /// The decoded signing key of the member or invite that the entry adds.
    pub(super) key: Option<PublicKey>,
    /// The exact value.
    pub(super) raw: &'a Value,
    sig_at: Range<usize>,
}

impl<'a> Reading<'a> {
    /// As [`Entry::read`].
    pub(super) fn new(raw: &'a Value) -> Result<Self, Failure> {
        let Base { op, seq, team, ts, by, sig, .. } = json::decode(raw)?;
        let op = Op::read(&op, raw)?;
        let prev = read_prev(raw)?;
        let is_genesis = matches!(op, Op::Genesis { .. });
        if is_genesis != (seq == 0) {
            return Err(Failure::invalid("seq"));
        }
        if is_genesis != prev.is_none() {
            return Err(Failure::invalid("prev"));
        }
        if is_genesis != team.is_none() {
            return Err(Failure::invalid("team"));
        }
        let members = raw.as_object().ok_or(Failure::invalid("entry"))?;
        let (canonical, [sig_at]) = jcs::canonical_spans(members, ["sig"])?;
        if canonical.len() > limits::ROSTER_ENTRY_BYTES {
            return Err(Failure::new(Code::TooLarge, "entry"));
        }
        let hash = canonical.hash();
        let entry = Entry { seq, prev, team, ts, by, sig, op, canonical, hash };
        let key = entry.admitted_key();
        if key.is_none() && entry.op.added_signing_key().is_some() {
            return Err(Failure::invalid("key"));
        }
        Ok(Self { entry, key, raw, sig_at })
    }

    /// Whether `key` signed the entry.
    pub(super) fn is_signed_by(&self, key: &PublicKey) -> bool {
        // `ts` and `v` sort after `sig`, so cutting it out leaves the canonical form of the other
        // fields.
        let signed_text = self.entry.canonical.without_spans(core::slice::from_ref(&self.sig_at));
        key.verify(Domain::Roster, &signed_text, &self.entry.sig)
    }
}

/// Parses `prev`, which is required and is either `null` or a hash.
fn read_prev(raw: &Value) -> Result<Option<Hash>, Failure> {
    let missing_error = Failure::invalid("prev");
    match raw.get("prev").ok_or(missing_error)? {
        Value::Null => Ok(None),
        Value::String(text) => Hash::parse(text).map(Some).map_err(|_| missing_error),
        _ => Err(missing_error),
    }
}

/// The fields common to all entries, except `prev`.
#[derive(Deserialize)]
struct Base {
    #[serde(rename = "v")]
    _v: Version,
    op: String,
    seq: u64,
    team: Option<Hash>,
    ts: Ms,
    by: MachineId,
    sig: Sig,
}

#[derive(Deserialize)]
struct Genesis {
    name: TeamName,
    founder: Member,
}

#[derive(Deserialize)]
struct MemberAdd {
    member: Member,
}

#[derive(Deserialize)]
struct MemberRemove {
    machine: MachineId,
}

#[derive(Deserialize)]
struct MemberRole {
    machine: MachineId,
    role: Role,
}

#[derive(Deserialize)]
struct MemberRekey {
    machine: MachineId,
    enc: EncKey,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct InviteCreate {
    invite_id: Ulid,
    invite_pub: MachineId,
    person: RosterPerson,
    expires: Ms,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct InviteRevoke {
    invite_id: Ulid,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct InviteRedeem {
    invite_id: Ulid,
    proof: Sig,
    member: Member,
}
