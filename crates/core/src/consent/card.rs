//! The contact card format, and how a card is derived from a grant.
//! Spec: §6.9 "Contact cards"

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{AgentMailLevel, AskLevel, ConsentGrant, EffectiveChat, EffectivePolicy, Relation};
use crate::code::Failure;
use crate::ids::{Hash, MachineId, PersonId, Sig, Ulid};
use crate::json;
use crate::time::Ms;
use crate::version::Version;

/// A person's statement of what another person may send them. The signature covers the raw value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ContactCard {
    /// The protocol version.
    pub v: Version,
    /// The realm.
    pub realm: Hash,
    /// The card's issuer.
    pub from: PersonId,
    /// The card's recipient.
    pub to: PersonId,
    /// The device of `from` that signed it.
    pub by: MachineId,
    /// A sequence number that increases with every card from `from` to `to`.
    pub seq: CardSeq,
    /// The signing time.
    pub ts: Ms,
    /// The grant that the card describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grant_id: Option<Ulid>,
    /// What `to` may send.
    pub can: CardCan,
    /// `by`'s signature over the other fields.
    pub sig: Sig,
}

/// What the holder of a card may send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CardCan {
    /// Chat messages.
    pub chat: bool,
    /// Chat messages from the holder's agents.
    pub agent_mail: bool,
    /// How the holder's mail and tasks to the issuer's agents are handled.
    pub ask: AskLevel,
    /// The time until which the holder is trusted, so that their mail and tasks to agents run
    /// unattended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_until: Option<Ms>,
}

/// A card's sequence number. It increases with every card that a person's devices send to another
/// person.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct CardSeq(pub u64);

impl ContactCard {
    /// Parses a card and validates its structure.
    ///
    /// Does not check the size or the signature. Errors: `invalid_request`.
    pub fn read(value: &Value) -> Result<Self, Failure> {
        let card: Self = json::decode(value)?;
        if card.from == card.to {
            return Err(Failure::invalid("card.to"));
        }
        if card.can.trusted_until.is_some() && card.can.ask != AskLevel::Open {
            return Err(Failure::invalid("card.can.trustedUntil"));
        }
        Ok(card)
    }
}

/// Computes a card's permissions from its recipient's relation to the issuer, and from the issuer's
/// grant about that recipient.
///
/// Channel grants are omitted, since the recipient knows their own channels. Expired trust is
/// omitted too.
#[must_use]
pub fn card_can(relation: Relation, grant: Option<&ConsentGrant>, now: Ms) -> CardCan {
    let policy = EffectivePolicy::of(relation, grant, &[], now);
    CardCan {
        chat: matches!(policy.chat, EffectiveChat::Open | EffectiveChat::Muted),
        agent_mail: policy.agent_mail == AgentMailLevel::Open,
        ask: policy.ask,
        trusted_until: grant.and_then(|grant| grant.trusts_until(now)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const KEY: &str = "iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w";

    #[test]
    fn contact_cards_follow_their_validation_rules() {
        let card = |to: &str, can: Value| {
            ContactCard::read(&json!({
                "v": "messaging/1", "realm": KEY, "from": "bob", "to": to, "by": KEY, "seq": 1, "ts": 1, "can": can,
                "sig": "A".repeat(86)
            }))
        };
        let can = |ask: &str| json!({"chat": true, "agentMail": false, "ask": ask});
        assert!(card("alice", can("no")).is_ok());
        assert!(card("bob", can("no")).is_err());
        let mut trusted = can("open");
        trusted["trustedUntil"] = json!(5);
        assert!(card("alice", trusted.clone()).is_ok());
        trusted["ask"] = json!("request");
        assert!(card("alice", trusted).is_err());
        assert!(card("alice", json!({"chat": true, "ask": "no"})).is_err());
    }
}
