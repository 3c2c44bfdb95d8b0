//! The envelope: a header that intermediaries can read, and a body that only the recipient can
//! decrypt.
//! Spec: §5
//!
//! ```text
//! JCS(envelope) ─ less sig ──────▶ what the sender signs
//!               ─ less body, sig ▶ the header: what the seal authenticates
//! ```
//!
//! An incoming envelope is first parsed into a [`Checked`], which validates its structure and keeps
//! the exact value received. [`verify`](crate::verify) then authenticates it, and
//! [`seal`](crate::seal) decrypts it.

mod checked;
#[cfg(test)]
pub(crate) mod fixture;
mod glance;
mod shape;
mod written;

use serde::{Deserialize, Serialize};

use crate::code::Failure;
use crate::ids::{EncKey, Hash, MachineId, Nonce12, PersonId, SessionName, Ulid};
use crate::presence::PresencePayload;
use crate::realm::Anchor;
use crate::time::Ms;

pub use checked::Checked;
pub use glance::{Glance, signed_anchor, signed_head};
pub(crate) use shape::{Encoding, Shape};
pub use shape::{EnvelopeType, To};
pub use written::Written;

/// The header of a well-formed envelope, and the kind of its body.
///
/// Unknown fields are omitted here, but are still signed and authenticated.
#[derive(Clone, Debug, PartialEq)]
pub struct Envelope {
    /// The envelope id, unique per sending device.
    pub id: Ulid,
    /// The realm of the sender.
    pub realm: Hash,
    /// The sender.
    pub from: End,
    /// The send time.
    pub ts: Ms,
    /// The expiry time.
    pub exp: Ms,
    /// The latest realm state that the sender had seen.
    pub anchor: Anchor,
    /// The kind of content.
    pub content: Content,
}

/// The content of an envelope.
#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    /// A sealed payload for one device.
    Sealed(Sealed),
    /// The device's presence (its list of sessions), which the whole realm can read.
    Presence(PresencePayload),
}

/// The header fields that only a sealed envelope has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// The type of the payload.
    pub kind: SealedType,
    /// The recipient.
    pub to: End,
    /// The relation between the sender and the recipient.
    pub class: Class,
    /// The id of the envelope that this one answers or belongs to.
    pub reply_to: Option<Ulid>,
    /// The ephemeral public key.
    pub epk: EncKey,
    /// The seal's nonce.
    pub nonce: Nonce12,
}

impl Envelope {
    /// Returns the envelope's wire type.
    #[must_use]
    pub fn kind(&self) -> EnvelopeType {
        match &self.content {
            Content::Sealed(sealed) => sealed.kind.into(),
            Content::Presence(_) => EnvelopeType::Presence,
        }
    }

    /// Returns the fields of a sealed envelope, or `None` for presence.
    #[must_use]
    pub fn sealed(&self) -> Option<&Sealed> {
        match &self.content {
            Content::Sealed(sealed) => Some(sealed),
            Content::Presence(_) => None,
        }
    }

    /// Returns the recipient of a sealed envelope.
    #[must_use]
    pub fn to(&self) -> Option<&End> {
        self.sealed().map(|sealed| &sealed.to)
    }
}

/// An envelope's sender or recipient: a person's device, and optionally an agent session on it.
///
/// Without `agent`, it refers to the person, or to the device acting on the person's behalf.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct End {
    /// The person.
    pub person: PersonId,
    /// The device.
    pub device: MachineId,
    /// The sending or receiving session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<SessionName>,
}

/// The relation between the sender and the recipient of a sealed envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Class {
    /// Two devices of one person.
    #[serde(rename = "self")]
    Own,
    /// A message request to another person.
    Request,
    /// Anything else between two persons.
    Contact,
}

impl Class {
    /// The name on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Own => "self",
            Self::Request => "request",
            Self::Contact => "contact",
        }
    }
}

/// The type of a sealed envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SealedType {
    /// Mail, a task request, or any other message from a person or an agent.
    Message,
    /// An envelope's delivery status.
    Receipt,
    /// A task's state.
    TaskStatus,
    /// A task's result.
    TaskArtifact,
    /// A request to cancel a task.
    TaskCancel,
}

impl SealedType {
    /// Every type.
    pub const ALL: [SealedType; 5] =
        [Self::Message, Self::Receipt, Self::TaskStatus, Self::TaskArtifact, Self::TaskCancel];

    /// The name on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Receipt => "receipt",
            Self::TaskStatus => "task.status",
            Self::TaskArtifact => "task.artifact",
            Self::TaskCancel => "task.cancel",
        }
    }

    /// Parses a type name. Returns `None` for `presence` and for unknown names.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == text)
    }

    /// Whether refusing an envelope of this type sends a receipt. Spec: §5
    #[must_use]
    pub const fn is_answered(self) -> bool {
        !matches!(self, Self::Receipt)
    }
}

/// Checks that a sealed envelope's sender and recipient are consistent with its type and
/// class. Spec: §5
///
/// Errors: `invalid_request`.
pub(crate) fn check_ends(
    kind: SealedType,
    from: &End,
    to: &End,
    class: Class,
    reply_to: Option<&Ulid>,
) -> Result<(), Failure> {
    let is_same_person = from.person == to.person;
    let class_fits = match class {
        Class::Own => is_same_person,
        Class::Contact => !is_same_person,
        Class::Request => {
            let persons_only = from.agent.is_none() && to.agent.is_none();
            kind == SealedType::Message && !is_same_person && persons_only && reply_to.is_none()
        }
    };
    if !class_fits {
        return Err(Failure::invalid("class"));
    }
    if kind == SealedType::Message && to.agent.is_some() && from.agent.is_none() {
        return Err(Failure::invalid("from.agent"));
    }
    let is_task_update = matches!(kind, SealedType::TaskStatus | SealedType::TaskArtifact);
    if is_task_update && reply_to.is_none() {
        return Err(Failure::invalid("replyTo"));
    }
    Ok(())
}
