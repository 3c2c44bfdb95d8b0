//! Test vectors of the protocol messaging/1: reads them, runs them against core, and writes our own.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A vector file is a JSON list of cases, each with a kind of operation, its arguments and the
//! expected result or error code. [`check`] runs every file in a folder, [`ops`] implements the
//! kinds, and [`write`](mod@write) generates the files in `spec-vectors/`.

pub mod args;
pub mod check;
pub mod file;
pub mod ops;
pub mod write;
