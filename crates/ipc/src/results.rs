//! The results of every method, one module for each noun.
//! Spec: §8.2
//!
//! Unknown fields in results are ignored, because a later version may add optional ones.

pub mod activity;
pub mod archive;
pub mod conv;
pub mod daemon;
pub mod device;
pub mod directory;
pub mod group;
pub mod history;
pub mod identity;
pub mod inbox;
pub mod news;
pub mod notice;
pub mod offer;
pub mod peek;
pub mod people;
pub mod request;
pub mod scope;
pub mod session;
pub mod task;
pub mod team;
pub mod web;
pub mod worker;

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
