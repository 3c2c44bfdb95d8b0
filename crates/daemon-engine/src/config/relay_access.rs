//! What a device needs, besides the URL, to connect to its relay.
//! Spec: §7 "TLS", "Routes"

use messaging_core::ids::Hash;
use messaging_core::route::RelayRoute;
use messaging_core::ticket::Pinned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// A relay's pin and route. The default connects to the URL's host, and asks certificate authorities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayAccess {
    /// The only key to accept from the relay.
    #[serde(rename = "relay_key", default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Hash>,
    /// The only way by which to reach it. It needs the key.
    #[serde(rename = "relay_route", default, skip_serializing_if = "Option::is_none")]
    pub route: Option<RelayRoute>,
}

impl RelayAccess {
    /// Sets or removes `relayKey` and `relayRoute` in a file, and preserves the rest.
    pub fn write_into(&self, file: &mut Map<String, Value>) {
        for (name, value) in [("relayKey", json!(self.key)), ("relayRoute", json!(self.route))] {
            match value {
                Value::Null => file.remove(name),
                value => file.insert(name.to_owned(), value),
            };
        }
    }

    /// Adds both to a ticket or a team card.
    pub(crate) fn add_to<T>(&self, inner: T) -> Pinned<T> {
        Pinned::new(inner, self.key).with_route(self.route.clone())
    }
}
