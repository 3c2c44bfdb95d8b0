//! `directory.find` and `directory.join`: joining a directory realm.
//! Spec: §15.8
//!
//! These are our extensions: the specification pins a directory in the settings, but does not say
//! how a person puts it there.

use messaging_core::ids::{Hash, RelayUrl};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Params;

/// Fetches a relay's description of its directory. Changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Find {
    /// The relay's connect address.
    pub url: RelayUrl,
}

impl Params for Find {}

/// Pins a directory in a home that is in no realm yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The relay's connect address.
    pub url: RelayUrl,
    /// The realm that [`Find`] returned. If the relay now reports a different one, the call fails
    /// with `binding_invalid`.
    pub realm: Hash,
}

impl Params for Join {}
