//! The account service's signing keys and their validity periods.
//! Spec: §15.2 "Finding the key"

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeMap;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::code::{Code, Failure};
use crate::ids::MachineId;
use crate::keys::PublicKey;

/// A key's validity period, in Unix seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyWindow {
    /// The start of the period, inclusive.
    #[serde(default)]
    pub nbf: u64,
    /// The retirement time, exclusive. `None` while the key is published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retired_at: Option<u64>,
    /// The revocation time, exclusive, if the key was revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked_at: Option<u64>,
}

impl KeyWindow {
    /// Whether the key was valid for a token issued at `iat`.
    #[must_use]
    pub fn covers(&self, iat: u64) -> bool {
        self.nbf <= iat
            && self.retired_at.is_none_or(|end| iat < end)
            && self.revoked_at.is_none_or(|end| iat < end)
    }
}

/// One key of the account service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JellyKey {
    /// The public key, as in the JWK's `x`.
    pub x: MachineId,
    /// The validity period. `None` if the key history does not list the key.
    pub window: Option<KeyWindow>,
    key: Option<PublicKey>,
}

impl JellyKey {
    /// Creates a key. An unusable key fails every verification.
    #[must_use]
    pub fn new(x: MachineId, window: Option<KeyWindow>) -> Self {
        Self { x, window, key: PublicKey::of(&x) }
    }

    /// Returns the public key if it is valid for a token issued at `iat`.
    #[must_use]
    pub fn at(&self, iat: u64) -> Option<&PublicKey> {
        if self.window.is_none_or(|window| window.covers(iat)) { self.key.as_ref() } else { None }
    }
}

/// A source of the account service's keys. Lookups use local data and never block.
pub trait JellyKeys {
    /// Looks up the key with id `kid`.
    ///
    /// Errors: `binding_invalid` if no source has the key, `jelly_unavailable` if a source that
    /// might have it could not be reached.
    fn key(&self, kid: &str) -> Result<JellyKey, Failure>;
}

/// A set of previously verified keys, treated as complete. Used to replay a log from the database
/// or in an audit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JellyKeyArchive(BTreeMap<String, JellyKey>);

impl JellyKeyArchive {
    /// Creates an archive of these keys, indexed by `kid`.
    pub fn new(keys: impl IntoIterator<Item = (String, JellyKey)>) -> Self {
        Self(keys.into_iter().collect())
    }

    /// Adds or replaces a key.
    pub fn insert(&mut self, kid: &str, key: JellyKey) {
        self.0.insert(kid.to_owned(), key);
    }

    /// Iterates over the keys in `kid` order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &JellyKey)> {
        self.0.iter().map(|(kid, key)| (kid.as_str(), key))
    }
}

impl JellyKeys for JellyKeyArchive {
    fn key(&self, kid: &str) -> Result<JellyKey, Failure> {
        self.0.get(kid).copied().ok_or(Failure::new(Code::BindingInvalid, "token.kid"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_closed_below_and_open_above() {
        let window = KeyWindow { nbf: 10, retired_at: Some(20), revoked_at: None };
        for (iat, covered) in [(9, false), (10, true), (19, true), (20, false), (21, false)] {
            assert_eq!(window.covers(iat), covered, "{iat}");
        }
        let revoked = KeyWindow { revoked_at: Some(15), ..window };
        assert!(revoked.covers(14) && !revoked.covers(15));
        let published = KeyWindow { nbf: 10, ..KeyWindow::default() };
        assert!(published.covers(u64::MAX));
    }

    #[test]
    fn a_key_without_a_window_covers_all_times_and_an_unusable_one_none() {
        let good = *crate::keys::SigningKey::from_seed(&[1; 32]).machine();
        assert!(JellyKey::new(good, None).at(0).is_some());
        assert!(JellyKey::new(MachineId::from_bytes(&[0; 32]), None).at(0).is_none());
    }
}
