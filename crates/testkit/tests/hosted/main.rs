//! Persons and their devices at a key directory: real daemons, a real directory and an account service, under one clock.
//! Spec: §8.2 "Devices", §15.9, §15.10
//!
//! Each test exercises one rule through the daemons' own methods. Random faults are left to the
//! simulation.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on should stop")]

mod alerts;
mod crashes;
mod erasing;
mod fixture;
mod linking;
mod login;
mod mail;
mod membership;
mod removing;
mod replacing;
