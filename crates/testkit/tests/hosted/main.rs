//! Persons and their devices at a key directory: real daemons, a real directory and an account service, under one clock.
//! Spec: §8.2 "Devices", §15.9, §15.10
//!
//! Each test drives one rule through the daemons' own methods. What goes wrong at random is a simulation's matter.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on should stop")]

mod alerts;
mod bench;
mod dying;
mod erasing;
mod linking;
mod login;
mod removing;
mod replacing;
mod standing;
mod talking;
