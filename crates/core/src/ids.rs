//! Validated types for names, keys and ids.
//! Spec: §2, §3
//!
//! Every type here except [`Reference`] has a private field and one constructor (`parse`), and is
//! compared by its text.

mod address;
mod encoded;
mod named;
mod reference;
mod ulid;

pub use address::{Address, SessionAddress};
pub use encoded::{EncKey, Hash, MachineId, Nonce12, Nonce16, Nonce32, Secret32Text, Sig};
pub use named::{
    AccountId, ChannelName, ClientKind, Email, GroupName, HostId, HostedPerson, Label, PersonId,
    RelayUrl, Req, RosterPerson, ScopeLabel, SessionName, TeamName,
};
pub use reference::Reference;
pub use ulid::Ulid;

/// Implements serde, schema and string traits for an id that is stored as text.
macro_rules! text_id_traits {
    ($name:ident, $schema:expr) => {
        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                self.as_str()
            }
        }

        impl core::str::FromStr for $name {
            type Err = crate::code::Failure;
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                Self::parse(text)
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_str(crate::ids::FromText(core::marker::PhantomData))
            }
        }

        #[cfg(feature = "schema")]
        impl schemars::JsonSchema for $name {
            fn schema_name() -> alloc::borrow::Cow<'static, str> {
                stringify!($name).into()
            }
            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $schema
            }
        }
    };
}
pub(crate) use text_id_traits;

/// A visitor that parses an id from borrowed text. An envelope has a dozen ids, so this avoids
/// copying each one.
pub(crate) struct FromText<T>(pub(crate) core::marker::PhantomData<T>);

impl<T: core::str::FromStr<Err = crate::code::Failure>> serde::de::Visitor<'_> for FromText<T> {
    type Value = T;

    fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("an id")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }
}
