//! What every process of the stack does once: clocks, randomness, log lines, signals, and an honest end after a panic.
//! Spec: §7, §8.1
//!
//! Shells use this crate, engines do not: an engine is lent time and randomness and never asks for them.
//!
//! [`clock`] reads time, [`entropy`] random bytes, [`log`] writes JSON lines, [`fatal`] ends the process when it can no
//! longer trust itself, [`stop`] hears that it should end, [`files`] asks for room for sockets, [`process`] tells what this one
//! uses, [`family`] who started whom, [`follow`] ends a child with its parent, [`group`] controls process groups,
//! [`command`] runs a configured command; [`lock`] keeps others off a file; [`variables`] reads the environment.
#![forbid(unsafe_code)]

pub mod clock;
#[cfg(unix)]
pub mod command;
pub mod entropy;
pub mod family;
pub mod fatal;
pub mod files;
#[cfg(unix)]
pub mod follow;
pub mod group;
pub mod lock;
pub mod log;
pub mod process;
pub mod stop;
mod table;
pub mod variables;
