//! Invites: a secret that admits one device of one person, and the two proofs of possessing it.
//! Spec: §4 "Invites", §2
//!
//! The secret is an Ed25519 seed that appears only in the invite ticket; the team's roster chain
//! stores its public key. The holder proves possession to the relay in order to read the chain (the
//! *join proof*, bound to one connection), and to the team in order to join (the *redeem proof*,
//! bound to the joining device).

use serde::Serialize;
use serde_json::{Value, json};

use crate::code::{Code, Failure};
use crate::domain::Domain;
use crate::ids::{Hash, Label, MachineId, Nonce32, RosterPerson, Secret32Text, Sig, Ulid};
use crate::jcs::{self, Canonical};
use crate::keys::{Identity, PublicKey, SigningKey};
use crate::limits::TTL_MS;
use crate::random::{self, Random};
use crate::relay_auth::Challenge;
use crate::roster::{Member, Op, Role};
use crate::ticket::InviteTicket;
use crate::time::Ms;

/// A new invite: the operation to append, and the secret for its ticket.
#[derive(Clone, Debug)]
pub struct NewInvite {
    /// The `invite.create` to sign and append.
    pub op: Op,
    /// The invite's id.
    pub id: Ulid,
    /// The expiry time.
    pub expires: Ms,
    /// The secret. It goes into the ticket and nowhere else.
    pub secret: Secret32Text,
}

/// Creates an invite for a device of `person`, valid for `ttl_ms` milliseconds from `now`.
///
/// Errors: `invalid_request` if the lifetime is zero or more than 7 days.
pub fn create(
    person: &RosterPerson,
    ttl_ms: u64,
    now: Ms,
    rng: &mut (impl Random + ?Sized),
) -> Result<NewInvite, Failure> {
    if ttl_ms == 0 || ttl_ms > TTL_MS {
        return Err(Failure::invalid("ttlMs"));
    }
    let id = random::ulid(now, rng);
    let seed = random::bytes(rng);
    let expires = now.plus(ttl_ms);
    let invite_pub = *SigningKey::from_seed(&seed).machine();
    let op = Op::InviteCreate { invite_id: id, invite_pub, person: person.clone(), expires };
    Ok(NewInvite { op, id, expires, secret: Secret32Text::from_bytes(&seed) })
}

impl InviteTicket {
    /// Builds the roster operation that adds this device to `team` under the name `label`. The
    /// operation must be signed with the same `identity`.
    ///
    /// Errors: `invite_invalid` for a ticket of another team.
    pub fn redeem(&self, team: &Hash, identity: &Identity, label: &Label) -> Result<Op, Failure> {
        if self.team != *team {
            return Err(Failure::new(Code::InviteInvalid, "team"));
        }
        let member = Member {
            machine: *identity.machine(),
            enc: *identity.enc.public(),
            person: self.person.clone(),
            role: Role::Member,
            label: label.clone(),
        };
        let raw = jcs::to_value(&member)?;
        let proof = redeem_proof(&self.secret_key(), team, &self.invite_id, &raw)?;
        Ok(Op::InviteRedeem { invite_id: self.invite_id, proof, member })
    }

    /// Signs the proof that lets the ticket's holder read the roster chain, on the connection that
    /// received `challenge`.
    ///
    /// Errors: none for a challenge that was received as a frame.
    pub fn join_proof(&self, challenge: &Challenge) -> Result<Sig, Failure> {
        let Challenge { relay, nonce } = challenge;
        join_proof(&self.secret_key(), relay, &self.team, &self.invite_id, nonce)
    }

    /// Returns the public key of the ticket's secret, as stored in the chain.
    #[must_use]
    pub fn invite_pub(&self) -> MachineId {
        *self.secret_key().machine()
    }

    fn secret_key(&self) -> SigningKey {
        SigningKey::from_seed(&self.secret.to_bytes())
    }
}

/// Signs the redeem proof for `member`, which must be exactly as it will appear in the entry.
///
/// Errors: `invalid_request` for a member that is not I-JSON.
pub fn redeem_proof(
    secret: &SigningKey,
    team: &Hash,
    invite_id: &Ulid,
    member: &Value,
) -> Result<Sig, Failure> {
    Ok(secret.sign(Domain::Invite, &redeem_text(team, invite_id, member)?))
}

/// Whether `proof` shows that the holder of the invite's secret admits exactly this `member`.
#[must_use]
pub fn redeem_is_proven(
    invite_pub: &PublicKey,
    team: &Hash,
    invite_id: &Ulid,
    member: &Value,
    proof: &Sig,
) -> bool {
    redeem_text(team, invite_id, member)
        .is_ok_and(|text| invite_pub.verify(Domain::Invite, &text, proof))
}

/// Returns the text that the redeem proof signs.
///
/// Errors: `invalid_request` for a member that is not I-JSON.
pub fn redeem_text(team: &Hash, invite_id: &Ulid, member: &Value) -> Result<Canonical, Failure> {
    jcs::canonical(&json!({"team": team, "inviteId": invite_id, "member": member}))
}

/// Signs the join proof for one connection: the relay's origin and the nonce of its challenge.
///
/// Errors: none for a text that came from JSON.
pub fn join_proof(
    secret: &SigningKey,
    relay: &str,
    team: &Hash,
    invite_id: &Ulid,
    nonce: &Nonce32,
) -> Result<Sig, Failure> {
    Ok(secret.sign(Domain::InviteJoin, &join_text(relay, team, invite_id, nonce)?))
}

/// Whether `proof` shows that the client on this connection has the invite's secret.
#[must_use]
pub fn join_is_proven(
    invite_pub: &PublicKey,
    relay: &str,
    team: &Hash,
    invite_id: &Ulid,
    nonce: &Nonce32,
    proof: &Sig,
) -> bool {
    join_text(relay, team, invite_id, nonce)
        .is_ok_and(|text| invite_pub.verify(Domain::InviteJoin, &text, proof))
}

/// Returns the text that the join proof signs.
///
/// Errors: none for a text that came from JSON.
pub fn join_text(
    relay: &str,
    team: &Hash,
    invite_id: &Ulid,
    nonce: &Nonce32,
) -> Result<Canonical, Failure> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Join<'a> {
        relay: &'a str,
        team: &'a Hash,
        invite_id: &'a Ulid,
        nonce: &'a Nonce32,
    }
    jcs::canonical(&jcs::to_value(&Join { relay, team, invite_id, nonce })?)
}
