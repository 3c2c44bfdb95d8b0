//! What `directory.find` and `directory.join` return.
//! Spec: §15.8

use messaging_core::ids::{Hash, MachineId, RelayUrl};
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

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
