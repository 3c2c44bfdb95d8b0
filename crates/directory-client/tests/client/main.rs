//! Tests of the directory client against the real directory and an account service on one clock,
//! and against a dishonest directory.
//! Spec: §15.6, §15.7, §15.9, §15.10
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on should stop")]

mod anchors;
mod binding;
mod double;
mod home;
mod hostile;
mod keys;
mod lies;
mod linking;
mod login;
mod reading;
mod relay;
mod removing;
mod replacing;
mod rules;
mod storm;
mod world;
