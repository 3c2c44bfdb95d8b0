//! `directory.find` and `directory.join`: joining a directory realm.
//! Spec: §15.8
//!
//! These are our extensions. The specification says that a directory is pinned in the settings, but
//! not how a person puts the pin there.

use messaging_core::ids::{Hash, MachineId, RelayUrl};
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::params::Params;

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

/// A key directory's pinned parameters. The text fields are unverified claims from the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Directory {
    /// The realm's id, derived from the relay's origin, the issuer and the key.
    pub realm: Hash,
    /// The relay's connect address.
    pub relay: RelayUrl,
    /// The account service where its persons sign in.
    pub issuer: PeerText,
    /// The audience of the account service's tokens.
    pub resource: PeerText,
    /// The key that signs what the directory publishes.
    pub key: MachineId,
    /// The key's fingerprint.
    pub fingerprint: String,
    /// The email domains that define organisations.
    pub org_domains: Vec<PeerText>,
}
