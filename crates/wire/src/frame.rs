//! Code shared by client and relay frames: parsing a text into a frame type and its JSON object,
//! and the resulting errors.
//! Spec: §7, §2

use std::fmt;

use messaging_core::ids::Req;
use messaging_core::json::{self, Misshape};
use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Deserializer};
use serde_json::{Map, Value};

/// The error for a text that is not a valid frame in its direction. It keeps nothing of the text
/// except an ID to answer with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameError {
    /// Not wire JSON, over the limit, or not an object with a string `t`.
    NoFrame,
    /// A known `t` with malformed members.
    Shape {
        /// The frame's name.
        t: &'static str,
        /// The id that a `nack` of it carries, when the frame has a readable one.
        id: Option<Req>,
        /// The member at fault.
        misshape: Misshape,
    },
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoFrame => f.write_str("invalid_request: frame"),
            Self::Shape { t, misshape, .. } => write!(f, "{misshape} in {t}"),
        }
    }
}

impl std::error::Error for FrameError {}

/// One frame: its name and its object.
pub(crate) struct Named {
    pub(crate) t: String,
    pub(crate) object: Value,
}

impl Named {
    /// Reads a text of at most `max_bytes`.
    pub(crate) fn read(text: &[u8], max_bytes: usize) -> Result<Self, FrameError> {
        let object = json::parse(text, max_bytes).map_err(|_| FrameError::NoFrame)?;
        match object.get("t").and_then(Value::as_str) {
            Some(t) => Ok(Self { t: t.to_owned(), object }),
            None => Err(FrameError::NoFrame),
        }
    }

    /// Decodes the members into a type.
    pub(crate) fn decode<T: DeserializeOwned>(&self) -> Result<T, Misshape> {
        json::decode(&self.object)
    }

    /// Removes and returns the object at `member`.
    pub(crate) fn take_object(&mut self, member: &'static str) -> Result<Value, Misshape> {
        let member_value = self.object.as_object_mut().and_then(|members| members.remove(member));
        match member_value {
            Some(object @ Value::Object(_)) => Ok(object),
            _ => Err(shape_error(member)),
        }
    }

    /// Whether the frame has a member.
    pub(crate) fn has(&self, member: &str) -> bool {
        self.object.get(member).is_some()
    }

    /// Returns the member `req`, if it is valid as a nack's ID.
    pub(crate) fn request_id(&self) -> Option<Req> {
        self.object.as_object().and_then(|members| id_of(members, "req"))
    }
}

/// Returns an object's member `name`, if it is valid as a nack's ID. Envelope IDs have the same
/// grammar.
pub(crate) fn id_of(members: &Map<String, Value>, name: &str) -> Option<Req> {
    members.get(name).and_then(Value::as_str).and_then(|id| Req::parse(id).ok())
}

/// Creates a shape error for a member name defined by this crate.
pub(crate) fn shape_error(path: &str) -> Misshape {
    Misshape { path: path.to_owned() }
}

/// Reads a member that is `true` or absent.
pub(crate) fn deserialize_true_flag<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<bool, D::Error> {
    if bool::deserialize(deserializer)? {
        Ok(true)
    } else {
        Err(serde::de::Error::custom("only true"))
    }
}
