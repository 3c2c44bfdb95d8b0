//! `people.*`, `contact.*`, `card.get`, `agents.*`: persons, and the person's view of their own agents.
//! Spec: §8.2

use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::limits::{PRESENCE_TEXT, REQUEST_CHARS};
use serde::{Deserialize, Serialize};

use super::Params;
use crate::scalars::{Conversation, Count, Email, Str};
use crate::shapes::EntryCursor;

/// Finds persons by a name prefix or a complete email address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Search {
    /// 1 to 64 UTF-16 units, or an email.
    pub query: PeopleQuery,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 25, 10>,
    /// Search only the persons known on this device, without asking the directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub local: bool,
}

impl Params for Search {}

/// Searches the person's colleagues and contacts, and the person themself. Strangers are never
/// found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FindContacts {
    /// The start of a name, handle or email. A whole email is looked up on this device only.
    pub query: PeopleQuery,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 25, 10>,
    /// Search only the persons known on this device, without asking the directory.
    #[serde(default)]
    pub local: bool,
}

impl Params for FindContacts {}

/// A search query: a name prefix or a complete email address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
#[cfg_attr(feature = "schema", schemars(inline))]
pub enum PeopleQuery {
    /// A whole email, which may be longer than a name.
    Email(Email),
    /// The start of a name.
    Name(Str<1, 64>),
}

impl<'de> Deserialize<'de> for PeopleQuery {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        if let Ok(email) = Email::parse(&text) {
            return Ok(Self::Email(email));
        }
        Str::new(text).map(Self::Name).map_err(|_| serde::de::Error::custom("a name or an email"))
    }
}

/// Names one person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OnePerson {
    /// The person.
    pub person: PersonId,
}

impl Params for OnePerson {}

/// Sends a message request to a stranger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContactRequest {
    /// Their exact email.
    pub email: Email,
    /// The request's text.
    pub text: Str<1, REQUEST_CHARS>,
    /// The agent's suggestion that this request resolves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<Ulid>,
}

impl Params for ContactRequest {}

/// Checks whether a message request would find a recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContactPreview {
    /// Their exact email.
    pub email: Email,
    /// Ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Str<1, REQUEST_CHARS>>,
    /// Ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<Ulid>,
}

impl Params for ContactPreview {}

/// Reads the conversations of one of the person's agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReadAgent {
    /// The agent.
    pub agent: SessionName,
    /// The conversation to read, as `agent:<person>/<agent>`. If omitted, lists all conversations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<Conversation>,
    /// Returns the latest entries before this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<EntryCursor>,
    /// The maximum number of results.
    #[serde(default)]
    pub limit: Count<1, 100, 30>,
}

/// One message that an agent of this device sent or received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OneMessage {
    /// The envelope id.
    pub id: messaging_core::ids::Ulid,
}

impl Params for OneMessage {}

impl Params for ReadAgent {
    fn check(&self) -> Result<(), &'static str> {
        match &self.conversation {
            Some(Conversation::Room(_)) => Err("conversation"),
            Some(Conversation::Agent { .. }) | None => Ok(()),
        }
    }
}

/// Describes an agent's address. The description is published in presence, which the relay can read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DescribeAgent {
    /// The agent on this device.
    pub agent: SessionName,
    /// One line. An empty text removes the description.
    pub about: Str<0, PRESENCE_TEXT>,
}

impl DescribeAgent {
    /// Creates the parameters.
    #[must_use]
    pub const fn new(agent: SessionName, about: Str<0, PRESENCE_TEXT>) -> Self {
        Self { agent, about }
    }
}

impl Params for DescribeAgent {}
