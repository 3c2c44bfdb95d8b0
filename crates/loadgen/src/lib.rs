//! The load generator: machines of teams that sign, send and take envelopes as fast as they are told, and what a relay makes
//! of it, beside what the same machine can do at all.
//! Spec: §7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! ```text
//! program ─ flags ─▶ load ─ rounds ─▶ crew ─┬─ send ─▶ relay ─▶ take
//!                      │                    └─ sheet: sent, acknowledged, delivered, a line a message
//!                      ├─ process: the relay's CPU and memory         ┐
//!                      └─ yardsticks: bare checks, syncs and commits  ┴─▶ report, goals
//! ```
//!
//! Every envelope is signed before the clock starts. The load shares the machine's cores with the relay, so the relay's own
//! CPU is asked of the system, and ratios to the yardsticks say more than rates.
//!
//! `directory`, which only a build for development has, loads a key directory instead.
//!
//! [`party`], [`skeleton`], [`steal`] and [`yardsticks`] serve tests and other measurements too.
#![forbid(unsafe_code)]

mod crew;
#[cfg(feature = "dev")]
mod directory;
mod goals;
mod idle;
mod load;
pub mod party;
mod process;
mod program;
mod progress;
mod relay;
mod report;
mod send;
mod sheet;
pub mod skeleton;
pub mod steal;
mod take;
pub mod yardsticks;

pub use program::main;
