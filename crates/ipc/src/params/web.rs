//! `web.*`: the browsers that are paired with the phone page.
//! Spec: §11 "The phone page"

use messaging_core::ids::SessionName;
use serde::{Deserialize, Serialize};

use super::Params;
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
