//! `directory.find` and `directory.join`: joining a directory realm.
//! Spec: §15.8
//!
//! These are our extensions. The specification says that a directory is pinned in the settings, but
//! not how a person puts the pin there.

use messaging_core::ids::{Hash, RelayUrl};
use serde::{Deserialize, Serialize};

use super::Params;

/// Fetches a relay's description of its directory. Changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Find {
    /// The relay's connect address.
    pub url: RelayUrl,
}

impl Params for Find {}

/// Pins a directory, on a device that is not in a realm yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The relay's connect address.
    pub url: RelayUrl,
    /// The realm that [`Find`] returned. If the relay now reports a different one, the call fails
    /// with `binding_invalid`.
    pub realm: Hash,
}

impl Params for Join {}
