//! The steps that bring a device into an account at a key directory.
//! Spec: §11, §15.9 "Signing in through the browser"

pub(crate) mod realm;
pub(crate) mod sign_in;
pub(crate) mod staging;
