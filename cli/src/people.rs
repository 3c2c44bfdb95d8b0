//! People, their accounts, devices and teams, and what they may do.
//! Spec: §11

pub(crate) mod account;
pub(crate) mod devices;
pub(crate) mod grants;
pub(crate) mod team;
