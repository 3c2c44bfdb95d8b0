//! Tests every consent rule, and the properties of merging and re-signing.
//! Spec: §6.9

mod decisions;
mod fixture;
mod merging;
mod policies;
mod resigning;
mod signing;
