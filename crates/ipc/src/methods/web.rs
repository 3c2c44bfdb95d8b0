//! `web.*`: the browsers that are paired with the phone page.
//! Spec: §11 "The phone page"

use std::collections::BTreeMap;

use messaging_core::ids::SessionName;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::scalars::{Secret, SessionKey, Str};

/// Names a paired browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OneBrowser {
    /// Its name.
    pub name: SessionName,
}

/// Tells the daemon how the page's server started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReportServer {
    /// Why the page is not served. Without it, the page is served while this connection is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Str<1, 600>>,
    /// Whether another program has the port, and so may have collected tokens.
    #[serde(default)]
    pub port_taken: bool,
}

/// Exchanges the pairing code for a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Redeem {
    /// The code, as it was typed.
    pub code: Secret<64>,
    /// The browser's name. A suffix is added if the name is taken.
    pub name: SessionName,
}

/// Checks a browser's token, and counts that as a use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Authenticate {
    /// The token.
    pub token: SessionKey,
}

/// Replaces or deletes a browser's push subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetPush {
    /// The browser.
    pub name: SessionName,
    /// The new subscription.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscription: Option<Subscription>,
}

/// A Web Push subscription (RFC 8291).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Subscription {
    /// The URL at the push service.
    pub endpoint: Secret<2_048>,
    /// The browser's P-256 public key, in base64url.
    pub p256dh: Str<1, 128>,
    /// The authentication secret, in base64url.
    pub auth: Secret<64>,
}

impl Params for OneBrowser {}

impl Params for ReportServer {}

impl Params for Redeem {}

impl Params for Authenticate {}

impl Params for SetPush {}

/// The state of the page's server, and the paired browsers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
