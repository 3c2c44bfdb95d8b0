//! Delegation chains, which record who asked whom to run a task and within which limits, and
//! message provenance.
//! Spec: §6.6, §6.7
//!
//! A task request carries a chain of signed grants, root first. [`create_grant`] creates the next
//! grant. [`extend_chain`] builds the whole chain and checks it with [`verify_chain`], as the
//! receiver will. A verified chain is stored as a [`DelegationSummary`].

mod chain;
mod grant;

use alloc::vec::Vec;

#[cfg(feature = "schema")]
use schemars::{Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::bounded::List;
use crate::ids::{
    Hash, Label, MachineId, PersonId, ScopeLabel, SessionAddress, SessionName, Sig, Ulid,
};
use crate::limits::{DELEGATION_DEPTH, DELEGATION_SCOPES};
use crate::time::Ms;

pub use chain::{Hop, extend_chain, verify_chain};
pub use grant::{GrantRequest, create_grant, grant_hash};

/// One hop's statement: `from` asks `to` to run `task`. Signed and hashed over the raw value, unknown members included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DelegationGrant {
    /// The realm.
    pub realm: Hash,
    /// The requested task.
    pub task: Ulid,
    /// The requesting session.
    pub from: SessionAddress,
    /// The session that is asked to run the task.
    pub to: SessionAddress,
    /// The signing device, which must be the one in `from`.
    pub by: MachineId,
    /// The signing time.
    pub ts: Ms,
    /// The expiry time.
    pub exp: Ms,
    /// The maximum length of a chain that includes this grant, 1 to 4.
    #[serde(deserialize_with = "depth")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "depth_schema"))]
    pub max_depth: u8,
    /// Labels that limit the work's purpose. Absent means unrestricted, and empty is the narrowest
    /// scope. Duplicates count once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<List<ScopeLabel, 0, DELEGATION_SCOPES>>,
    /// The hash of the previous grant. Absent on a root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<Hash>,
    /// `by`'s signature over the other fields.
    pub sig: Sig,
}

/// A chain of grants, root first.
pub type Chain = List<DelegationGrant, 1, DELEGATION_DEPTH>;

/// The summary of a verified chain, for storage and display. It is never sent to peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DelegationSummary {
    /// The sessions in the chain, from the original requester to the executor.
    pub addresses: Vec<SessionAddress>,
    /// The number of grants.
    pub depth: u8,
    /// The smallest `max_depth` of any grant.
    pub max_depth: u8,
    /// The last grant's scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<Vec<ScopeLabel>>,
    /// The earliest expiry time.
    pub exp: Ms,
}

impl DelegationSummary {
    /// Summarizes a chain without verifying it. Returns `None` for an empty chain.
    #[must_use]
    pub fn of(grants: &[DelegationGrant]) -> Option<Self> {
        let root_grant = grants.first()?;
        let last_grant = grants.last()?;
        let mut addresses = Vec::with_capacity(grants.len().saturating_add(1));
        addresses.push(root_grant.from.clone());
        addresses.extend(grants.iter().map(|grant| grant.to.clone()));
        Some(Self {
            addresses,
            depth: u8::try_from(grants.len()).ok()?,
            max_depth: grants.iter().map(|grant| grant.max_depth).min()?,
            scope: last_grant.scope.as_ref().map(|scope| scope.to_vec()),
            exp: grants.iter().map(|grant| grant.exp).min()?,
        })
    }

    /// Returns the person of each session in the chain, from the root to the executor. A person may
    /// appear more than once.
    pub fn persons(&self) -> impl Iterator<Item = &str> {
        self.addresses.iter().map(SessionAddress::person)
    }
}

/// The sender of a message, as verified by this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Provenance {
    /// The sender.
    pub person: PersonId,
    /// The sending device.
    pub device: MachineId,
    /// The sending device's label.
    pub label: Label,
    /// The agent that wrote it; absent when the person did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<SessionName>,
    /// The agent's qualified address, or just the person's id if no agent wrote the message.
    pub from: From,
}

/// The sender address in a [`Provenance`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum From {
    /// An agent.
    Session(SessionAddress),
    /// A person.
    Person(PersonId),
}

/// The metadata key under which a message's provenance is stored.
pub const PROVENANCE: &str = "urn:messaging:ext:provenance:v1";

impl Provenance {
    /// Creates the provenance of a message sent by `person`'s `device`.
    #[must_use]
    pub fn new(
        person: PersonId,
        device: MachineId,
        label: Label,
        agent: Option<SessionName>,
    ) -> Self {
        let from = match &agent {
            Some(agent) => From::Session(SessionAddress::new(&person, agent, &label)),
            None => From::Person(person.clone()),
        };
        Self { person, device, label, agent, from }
    }

    /// Writes the provenance into a message's metadata, overwriting any value from the sender.
    ///
    /// Does nothing if the message is not an object. Replaces metadata that is not an object.
    pub fn stamp(&self, message: &mut Value) {
        let (Some(message), Ok(own)) = (message.as_object_mut(), serde_json::to_value(self)) else {
            return;
        };
        let metadata = message.entry("metadata").or_insert(Value::Null);
        if !metadata.is_object() {
            *metadata = Value::Object(serde_json::Map::new());
        }
        if let Some(metadata) = metadata.as_object_mut() {
            metadata.insert(PROVENANCE.into(), own);
        }
    }
}

fn depth<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    match u8::deserialize(deserializer)? {
        depth if (1..=DELEGATION_DEPTH).contains(&usize::from(depth)) => Ok(depth),
        _ => Err(serde::de::Error::custom("depth")),
    }
}

#[cfg(feature = "schema")]
fn depth_schema(_: &mut SchemaGenerator) -> Schema {
    schemars::json_schema!({ "type": "integer", "minimum": 1, "maximum": DELEGATION_DEPTH })
}

#[cfg(test)]
mod tests {
    mod chains;
    mod fixture;
    mod properties;

    use super::*;
    use crate::json::decode;
    use serde_json::json;

    fn grant() -> Value {
        json!({
            "realm": "SeGw5ik9q0MAP2h015KS9Y0HgNDdu7_OGEPhRLiJU5g", "task": "01HF7YAT00AAAAAAAAAAAAAAAA",
            "from": "bob/api@desk", "to": "alice/api@laptop", "by": "iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w",
            "ts": 1, "exp": 2, "maxDepth": 4, "sig": "A".repeat(86)
        })
    }

    fn with(name: &str, member: Value) -> Value {
        let mut value = grant();
        value[name] = member;
        value
    }

    #[test]
    fn grants_keep_their_shape() {
        for value in [
            grant(),
            with("scope", json!([])),
            with("scope", json!(["read", "repo:x/y"])),
            with("scope", json!(["read", "read"])),
            with("parent", json!("SeGw5ik9q0MAP2h015KS9Y0HgNDdu7_OGEPhRLiJU5g")),
        ] {
            assert_eq!(
                serde_json::to_value(decode::<DelegationGrant>(&value).unwrap()).unwrap(),
                value
            );
        }

        assert!(decode::<DelegationGrant>(&with("later", json!(1))).is_ok());
        for name in ["realm", "task", "from", "to", "by", "ts", "exp", "maxDepth", "sig"] {
            let mut value = grant();
            value.as_object_mut().unwrap().remove(name);
            assert_eq!(decode::<DelegationGrant>(&value).unwrap_err().path, name);
        }

        for (name, member) in [
            ("from", json!("bob/api")),
            ("to", json!("alice")),
            ("maxDepth", json!(0)),
            ("maxDepth", json!(5)),
            ("scope", json!(null)),
            ("scope", json!(["Read"])),
            ("scope", json!(std::vec!["x"; 9])),
            ("parent", json!("")),
        ] {
            assert!(decode::<DelegationGrant>(&with(name, member)).is_err(), "{name}");
        }
    }

    #[test]
    fn chains_hold_one_to_four_grants() {
        for (count, fits) in [(0, false), (1, true), (4, true), (5, false)] {
            assert_eq!(decode::<Chain>(&json!(std::vec![grant(); count])).is_ok(), fits);
        }
    }

    #[test]
    fn provenance_overwrites_peer_supplied_metadata() {
        let bob = PersonId::parse("bob").unwrap();
        let device = MachineId::from_bytes(&[7; 32]);
        let desk = Label::parse("desk").unwrap();
        let agent = SessionName::parse("api").unwrap();
        let own = Provenance::new(bob.clone(), device, desk.clone(), Some(agent));
        assert_eq!(serde_json::to_value(&own).unwrap()["from"], "bob/api@desk");
        let mut message = json!({"metadata": {PROVENANCE: {"person": "alice"}, "k": 1}});
        own.stamp(&mut message);
        assert_eq!(message["metadata"]["k"], 1);
        assert_eq!(message["metadata"][PROVENANCE]["person"], "bob");
        let person = Provenance::new(bob, device, desk, None);
        let mut plain = json!({"metadata": "no object"});
        person.stamp(&mut plain);
        assert_eq!(plain["metadata"][PROVENANCE]["from"], "bob");
        assert_eq!(plain["metadata"][PROVENANCE].get("agent"), None);
    }
}
