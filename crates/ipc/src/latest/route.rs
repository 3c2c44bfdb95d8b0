//! The parameters that name a relay's route.
//! Spec: §7 "Routes"

use messaging_core::ids::Hash;
use messaging_core::route::RelayRoute;
use serde::{Deserialize, Serialize};

use crate::params::Params;
use crate::params::team::{Pair, SetRelay};

/// The parameters of a method that names a relay, and the only key to accept from that relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct WithKey<T> {
    /// The SHA-256 of the SubjectPublicKeyInfo of the relay's certificate.
    pub relay_key: Hash,
    /// The only way by which to reach the relay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route: Option<RelayRoute>,
    /// The parameters of the corresponding method that has no key pin.
    pub params: T,
}

impl<T> WithKey<T> {
    /// Adds a pin and a route to a method's parameters.
    pub const fn new(relay_key: Hash, route: Option<RelayRoute>, params: T) -> Self {
        Self { relay_key, route, params }
    }
}

impl Params for WithKey<Pair> {}
impl Params for WithKey<SetRelay> {}
