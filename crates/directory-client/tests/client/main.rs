//! Tests of the directory client against the real directory and an account service on one clock,
//! and against a dishonest directory.
//! Spec: §15.6, §15.7, §15.9, §15.10
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on should stop")]

mod anchors;
mod binding;
mod home;
mod hostile;
mod keys;
mod linking;
mod login;
mod misbehavior;
mod random_failures;
mod reading;
mod relay;
mod removing;
mod replacing;
mod rules;
mod scripted_directory;
mod world;
