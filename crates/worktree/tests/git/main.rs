//! Tests worktrees with real git, and without a daemon.
//! Spec: §11 "Workers"
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod arrival;
mod interruptions;
mod merging;
mod places;
mod planted;
mod property;
mod records;
mod removal;
mod review;
mod shop;
mod snapshots;
