//! Why the relay cannot be reached.
//! Spec: §8.2

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::error::RpcError;

/// A reason for not reaching the relay that waiting does not fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Cause {
    /// The two clocks are too far apart, or a certificate is not valid at this device's current
    /// time.
    Clock,
    /// The proxy refused the connection.
    ProxyRefused,
    /// The proxy requires credentials, or rejected the given ones.
    ProxyPassword,
    /// The proxy is unreachable, or its address is invalid.
    ProxyUnusable,
    /// The relay's certificate has an unknown issuer.
    CertificateUnknown,
    /// The relay's certificate is for another host name, or is invalid.
    CertificateWrong,
    /// The relay's certificate has expired.
    CertificateExpired,
    /// The relay uses a CA certificate as its server certificate.
    CertificateIsCa,
    /// The relay reports a different identity.
    OtherRelay,
    /// The relay does not count this device as a member: it was probably removed while it was offline.
    TurnedAway,
    /// The home has lost its database, and its settings do not say which team to recover.
    NoTeamId,
    /// The relay is missing roster entries, and refuses mail from members who have them.
    Behind,
    /// The server at the relay's address does not have the pinned key.
    OtherKey,
    /// The directory at this address is not the one that the home joined.
    OtherDirectory,
    /// The directory's operator has suspended this person or this device.
    Suspended,
    /// The directory withholds this device's mail until the device signs in again.
    SignInLapsed,
    /// A cause from a later version.
    #[serde(other)]
    Unknown,
}

impl RpcError {
    /// Returns why the relay cannot be reached, if this error says so in `data.kind`.
    #[must_use]
    pub fn cause(&self) -> Option<Cause> {
        let kind = json!(self.data.as_ref()?.kind);
        Cause::deserialize(kind).ok().filter(|cause| *cause != Cause::Unknown)
    }

    /// Adds a cause, unless the error has a reason already.
    #[must_use]
    pub fn caused_by(mut self, cause: Cause) -> Self {
        if let Some(data) = self.data.as_mut().filter(|data| data.kind.is_none()) {
            data.kind = json!(cause).as_str().map(str::to_owned);
        }
        self
    }
}
