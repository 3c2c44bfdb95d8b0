//! `identity.replace`, `directory.erase` and their previews.
//! Spec: §8.2

use messaging_core::ids::Label;
use serde::{Deserialize, Serialize};

use super::Params;
use super::device::Token;

/// Replaces this device's keys, or previews the replacement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Replace {
    /// A token of the account service for the new device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
    /// The new device's label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
}

impl Params for Replace {}

/// Erases the account, or previews the erasure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Erase {
    /// A fresh token of the account service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
}

impl Params for Erase {}
