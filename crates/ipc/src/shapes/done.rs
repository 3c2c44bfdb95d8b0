//! The result of a method that has nothing to return.
//! Spec: §8.2

use serde::{Deserialize, Serialize};

use crate::scalars::True;

/// The result of a method that only reports success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Done {
    /// Always true; a failure is an error.
    pub ok: True,
}

impl Done {
    /// The only value.
    pub const OK: Self = Self { ok: True };
}
