//! The parameters of `offer.tasks`.
//! Spec: §11 "Offers"

use serde::{Deserialize, Serialize};

use crate::params::{KeyOnly, keyed};
use crate::scalars::SessionKey;

/// The parameters of `offer.tasks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ListOfferTasks {
    /// The offer's session.
    pub key: SessionKey,
    /// Declares, until the next `offer.set`, that each worker gets a worktree. The person may then
    /// allow single tasks of people whom they do not trust.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worktree: bool,
}

impl From<KeyOnly> for ListOfferTasks {
    fn from(KeyOnly { key }: KeyOnly) -> Self {
        Self { key, worktree: false }
    }
}

keyed!(ListOfferTasks);
