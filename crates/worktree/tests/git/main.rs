//! Tests worktrees with real git, and without a daemon.
//! Spec: §11 "Workers"
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bases;
mod checks;
mod copies;
mod fixture;
mod handoffs;
mod imports;
mod interruptions;
mod leaks;
mod locations;
mod merge_detection;
mod merging;
mod planted;
mod private_states;
mod property;
mod pushes;
mod records;
mod removal;
mod requests;
mod review;
mod snapshots;
