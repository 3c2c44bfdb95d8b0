//! What the parameters of all methods have in common.
//! Spec: §8.2
//!
//! Parameters are strict: an undeclared field at any depth is `invalid_request` before the handler
//! runs. [`decode`] is the only way to parse a request's parameters.

// Without schemas, the bound asks for nothing more.
#[cfg(not(feature = "schema"))]
use std::marker::Sized as JsonSchema;

use messaging_core::json::{self, Misshape};
#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::scalars::SessionKey;

/// The parameters of one method.
pub trait Params: Serialize + DeserializeOwned + JsonSchema {
    /// Checks cross-field rules, which the fields' own types cannot express.
    ///
    /// Errors: the path of the member at fault.
    fn check(&self) -> Result<(), &'static str> {
        Ok(())
    }

    /// The session key that the call is scoped to, if it names one.
    fn key(&self) -> Option<&SessionKey> {
        None
    }
}

/// Parses a request's `params`, which default to `{}`.
///
/// Errors: a [`Misshape`] that names the member at fault, never the text of the request.
pub fn decode<P: Params>(params: Option<&Value>) -> Result<P, Misshape> {
    let empty = Value::Object(serde_json::Map::new());
    let params: P = json::decode(params.unwrap_or(&empty))?;
    match params.check() {
        Ok(()) => Ok(params),
        Err(path) => Err(Misshape { path: path.to_owned() }),
    }
}

/// The parameters of a method that has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Nothing {}

impl Params for Nothing {}

/// The parameters of a method that needs only a session key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KeyOnly {
    /// The session.
    pub key: SessionKey,
}

impl Params for KeyOnly {
    fn key(&self) -> Option<&SessionKey> {
        Some(&self.key)
    }
}

/// Implements [`Params::key`] for parameters whose `key` is required.
macro_rules! keyed {
    ($($name:ident),+) => {$(
        impl $crate::params::Params for $name {
            fn key(&self) -> Option<&$crate::scalars::SessionKey> {
                Some(&self.key)
            }
        }
    )+};
}
pub(crate) use keyed;
