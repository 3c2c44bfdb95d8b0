//! Test doubles for tests, vectors and simulations: an account service and an honest directory.
//! Spec: §15.10, §2

#![allow(clippy::expect_used, reason = "a fixture fails loudly")]

mod issuer;
mod realm;

pub use issuer::{ISSUER, Issuer, RESOURCE, host_claims, person, realm};
pub use realm::{Realm, START, device, key};
