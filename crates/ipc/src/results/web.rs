//! The results of `web.*`.
//! Spec: §11 "The phone page"

use std::collections::BTreeMap;

use messaging_core::ids::SessionName;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::web::Subscription;
use crate::scalars::{Secret, SessionKey};

/// The state of the page's server, and the paired browsers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Browsers {
    /// Whether the page is served.
    pub serving: bool,
    /// Why the server could not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The browsers, oldest first.
    pub browsers: Vec<Browser>,
}

/// A paired browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Browser {
    /// Its name.
    pub name: SessionName,
    /// When it was paired.
    pub paired_at: Ms,
    /// When it was last used, to within an hour.
    pub used_at: Ms,
    /// Whether it has a push subscription.
    pub push: bool,
}

impl Browser {
    /// Describes a browser that was just paired.
    #[must_use]
    pub const fn new(name: SessionName, now: Ms) -> Self {
        Self { name, paired_at: now, used_at: now, push: false }
    }
}

/// A code that pairs one browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PairingCode {
    /// The code.
    pub code: Secret<64>,
    /// When it expires.
    pub expires: Ms,
}

/// A browser's new token. The daemon keeps only its hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Redeemed {
    /// The token.
    pub token: SessionKey,
}

/// The push subscriptions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Subscriptions {
    /// Each subscription, by its browser's name.
    pub subscriptions: BTreeMap<SessionName, Subscription>,
}
