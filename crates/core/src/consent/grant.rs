//! The consent grant format: its fields, subject, levels and validation rules.
//! Spec: §6.9 "Grants"

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::code::Failure;
use crate::ids::{Hash, MachineId, PersonId, Sig, Ulid};
use crate::json;
use crate::limits::TRUST_MAX_MS;
use crate::time::Ms;
use crate::version::Version;

/// The permissions that a person gives another person or a channel's members. The signature covers
/// the raw value.
///
/// A grant with no levels clears the earlier grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ConsentGrant {
    /// The protocol version.
    pub v: Version,
    /// The realm.
    pub realm: Hash,
    /// The grant's id, which is kept when another device re-signs it.
    pub id: Ulid,
    /// The grant's issuer.
    pub person: PersonId,
    /// The device of that person that signed it.
    pub by: MachineId,
    /// The signing time.
    pub ts: Ms,
    /// The person or channel that the grant applies to.
    pub subject: Subject,
    /// The level for chat messages from the subject.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat: Option<ChatLevel>,
    /// The level for chat messages from the subject's agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_mail: Option<AgentMailLevel>,
    /// The level for mail and tasks from the subject to the issuer's agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ask: Option<AskLevel>,
    /// The time until which the subject is trusted, so that their mail and tasks to agents run
    /// unattended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_until: Option<Ms>,
    /// Whether others may find the person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discoverable: Option<bool>,
    /// The time at which another device re-signed the grant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resigned_at: Option<Ms>,
    /// `by`'s signature over the other fields.
    pub sig: Sig,
}

/// The subject of a grant. Its JSON form has exactly one field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Subject {
    /// A person.
    Person(PersonId),
    /// The members of a channel.
    Channel(Ulid),
}

/// How chat messages are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ChatLevel {
    /// Shown.
    Open,
    /// Stored without a notification.
    Muted,
    /// Refused, along with the sender's channel changes, their agents' chat messages, and their
    /// mail and tasks to agents.
    Blocked,
}

/// How chat messages from agents are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum AgentMailLevel {
    /// Shown.
    Open,
    /// Refused.
    Blocked,
}

/// How mail and tasks to the person's agents are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum AskLevel {
    /// Delivered.
    Open,
    /// Held for the person's approval.
    Request,
    /// Refused.
    No,
}

impl ConsentGrant {
    /// Parses a grant and validates its structure.
    ///
    /// Does not check the size or the signature. Errors: `invalid_request`.
    pub fn read(value: &Value) -> Result<Self, Failure> {
        let grant: Self = json::decode(value)?;
        grant.check()?;
        Ok(grant)
    }

    /// Checks the rules of §6.9. Errors: `invalid_request`.
    pub fn check(&self) -> Result<(), Failure> {
        let sets_levels = self.chat.is_some() || self.agent_mail.is_some() || self.ask.is_some();
        let is_valid_for_subject = match &self.subject {
            Subject::Channel(_) => {
                self.chat.is_none() && self.trusted_until.is_none() && self.discoverable.is_none()
            }
            Subject::Person(person) if *person == self.person => {
                !sets_levels && self.trusted_until.is_none()
            }
            Subject::Person(_) => self.discoverable.is_none(),
        };
        if !is_valid_for_subject {
            return Err(Failure::invalid("grant.subject"));
        }
        if let Some(until) = self.trusted_until {
            let is_expiry_in_range = self.ts < until && until <= self.ts.plus(TRUST_MAX_MS);
            if self.ask != Some(AskLevel::Open) || !is_expiry_in_range {
                return Err(Failure::invalid("grant.trustedUntil"));
            }
        }
        if self.resigned_at.is_some_and(|at| at < self.ts) {
            return Err(Failure::invalid("grant.resignedAt"));
        }
        Ok(())
    }

    /// Whether the grant sets no levels, and so clears the earlier grant.
    #[must_use]
    pub fn is_clear(&self) -> bool {
        self.levels().is_empty()
    }

    /// Returns the grant's levels.
    #[must_use]
    pub fn levels(&self) -> Levels {
        Levels {
            chat: self.chat,
            agent_mail: self.agent_mail,
            ask: self.ask,
            trusted_until: self.trusted_until,
            discoverable: self.discoverable,
        }
    }

    /// Returns the time at which trust expires, unless it has passed.
    #[must_use]
    pub fn trusts_until(&self, now: Ms) -> Option<Ms> {
        self.trusted_until.filter(|until| self.ask == Some(AskLevel::Open) && *until > now)
    }
}

/// A grant's levels. An absent level uses the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Levels {
    /// The level for chat messages from the subject.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chat: Option<ChatLevel>,
    /// The level for chat messages from the subject's agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_mail: Option<AgentMailLevel>,
    /// The level for mail and tasks from the subject to the issuer's agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ask: Option<AskLevel>,
    /// The time until which the subject is trusted, so that their mail and tasks to agents run
    /// unattended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_until: Option<Ms>,
    /// Whether others may find the person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discoverable: Option<bool>,
}

impl Levels {
    /// Whether no level is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether these levels may allow more than `earlier`. An unset level's default is not known here, so a change
    /// counts unless it is to the strictest level, or mutes an open chat.
    #[must_use]
    pub fn may_widen(&self, earlier: &Self) -> bool {
        let mutes = (earlier.chat, self.chat) == (Some(ChatLevel::Open), Some(ChatLevel::Muted));
        (self.chat != earlier.chat && self.chat != Some(ChatLevel::Blocked) && !mutes)
            || (self.agent_mail != earlier.agent_mail
                && self.agent_mail != Some(AgentMailLevel::Blocked))
            || (self.ask != earlier.ask && self.ask != Some(AskLevel::No))
            || self.trusted_until > earlier.trusted_until
            || (self.discoverable != earlier.discoverable && self.discoverable != Some(false))
    }

    /// Returns the restrictive levels. These stay in effect after the signing device is removed.
    #[must_use]
    pub fn restricting(&self) -> Self {
        Self {
            chat: self.chat.filter(|level| *level != ChatLevel::Open),
            agent_mail: self.agent_mail.filter(|level| *level == AgentMailLevel::Blocked),
            ask: self.ask.filter(|level| *level == AskLevel::No),
            trusted_until: None,
            discoverable: self.discoverable.filter(|found| !found),
        }
    }

    /// Returns the permissive levels. These last only while the person still has the signing
    /// device.
    #[must_use]
    pub fn widening(&self) -> Self {
        Self {
            chat: self.chat.filter(|level| *level == ChatLevel::Open),
            agent_mail: self.agent_mail.filter(|level| *level == AgentMailLevel::Open),
            ask: self.ask.filter(|level| *level != AskLevel::No),
            trusted_until: self.trusted_until,
            discoverable: self.discoverable.filter(|found| *found),
        }
    }
}

impl<'de> Deserialize<'de> for Subject {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Shape {
            person: Option<PersonId>,
            channel: Option<Ulid>,
        }
        match Shape::deserialize(deserializer)? {
            Shape { person: Some(person), channel: None } => Ok(Self::Person(person)),
            Shape { person: None, channel: Some(channel) } => Ok(Self::Channel(channel)),
            _ => Err(serde::de::Error::custom("one subject")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const KEY: &str = "iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w";
    const ID: &str = "01HF7YAT00AAAAAAAAAAAAAAAA";

    fn grant(subject: Value, levels: Value) -> Value {
        let mut grant = json!({
            "v": "messaging/1", "realm": KEY, "id": ID, "person": "bob", "by": KEY, "ts": 1_000, "subject": subject,
            "sig": "A".repeat(86)
        });
        for (name, level) in levels.as_object().unwrap() {
            grant[name] = level.clone();
        }
        grant
    }

    #[track_caller]
    fn good(subject: Value, levels: Value) {
        let value = grant(subject, levels);
        let read = ConsentGrant::read(&value).unwrap_or_else(|e| panic!("{value}: {e}"));
        assert_eq!(serde_json::to_value(read).unwrap(), value);
    }

    #[track_caller]
    fn bad(subject: Value, levels: Value) {
        let value = grant(subject, levels);
        assert!(ConsentGrant::read(&value).is_err(), "{value}");
    }

    #[test]
    fn a_persons_grant_sets_every_level_but_discoverable() {
        let carol = json!({"person": "carol"});
        good(carol.clone(), json!({}));
        good(carol.clone(), json!({"chat": "muted", "agentMail": "blocked", "ask": "request"}));
        good(carol.clone(), json!({"ask": "open", "trustedUntil": 1_001, "resignedAt": 1_000}));
        good(carol.clone(), json!({"ask": "open", "trustedUntil": 1_000 + TRUST_MAX_MS}));
        bad(carol.clone(), json!({"discoverable": true}));
        bad(carol.clone(), json!({"trustedUntil": 2_000}));
        bad(carol.clone(), json!({"ask": "request", "trustedUntil": 2_000}));
        bad(carol.clone(), json!({"ask": "open", "trustedUntil": 1_000}));
        bad(carol.clone(), json!({"ask": "open", "trustedUntil": 1_001 + TRUST_MAX_MS}));
        bad(carol.clone(), json!({"resignedAt": 999}));
        bad(carol.clone(), json!({"chat": "open", "agentMail": "muted"}));
        bad(carol.clone(), json!({"chat": null}));
        bad(carol, json!({"v": "messaging/2"}));
    }

    #[test]
    fn a_channels_grant_sets_asks_and_agent_mail_only() {
        let channel = json!({"channel": ID});
        good(channel.clone(), json!({"ask": "no", "agentMail": "open"}));
        for levels in [
            json!({"chat": "open"}),
            json!({"discoverable": false}),
            json!({"ask": "open", "trustedUntil": 2_000}),
        ] {
            bad(channel.clone(), levels);
        }
    }

    #[test]
    fn ones_own_grant_sets_discoverable_only() {
        let own = json!({"person": "bob"});
        good(own.clone(), json!({"discoverable": false}));
        good(own.clone(), json!({}));
        for levels in [json!({"chat": "open"}), json!({"agentMail": "open"}), json!({"ask": "no"})]
        {
            bad(own.clone(), levels);
        }
    }

    #[test]
    fn a_subject_is_exactly_one_member() {
        for subject in [
            json!({}),
            json!({"person": "carol", "channel": ID}),
            json!({"person": "carol", "note": 1}),
            json!({"channel": "eng"}),
            json!("carol"),
        ] {
            bad(subject, json!({}));
        }
    }

    #[test]
    fn each_level_is_either_restricting_or_widening() {
        let all = |levels: Value| {
            let read: Levels = serde_json::from_value(levels).unwrap();
            (
                serde_json::to_value(read.restricting()).unwrap(),
                serde_json::to_value(read.widening()).unwrap(),
            )
        };
        for (level, restricts) in [
            (json!({"chat": "open"}), false),
            (json!({"chat": "muted"}), true),
            (json!({"chat": "blocked"}), true),
            (json!({"agentMail": "open"}), false),
            (json!({"agentMail": "blocked"}), true),
            (json!({"ask": "open"}), false),
            (json!({"ask": "request"}), false),
            (json!({"ask": "no"}), true),
            (json!({"trustedUntil": 1}), false),
            (json!({"discoverable": true}), false),
            (json!({"discoverable": false}), true),
        ] {
            let expected =
                if restricts { (level.clone(), json!({})) } else { (json!({}), level.clone()) };
            assert_eq!(all(level.clone()), expected, "{level}");
        }
    }

    #[test]
    fn trust_that_ended_reads_as_absent() {
        let value =
            grant(json!({"person": "carol"}), json!({"ask": "open", "trustedUntil": 2_000}));
        let read = ConsentGrant::read(&value).unwrap();
        assert_eq!(read.trusts_until(Ms(1_999)), Some(Ms(2_000)));
        assert_eq!(read.trusts_until(Ms(2_000)), None);
    }
}
