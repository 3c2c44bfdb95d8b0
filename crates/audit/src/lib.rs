//! The auditor of a key directory: it follows what the directory signs, and keeps what shows that it lied.
//! Spec: §15.6, §15.7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! ```text
//!              ┌──── Auditor ────┐
//!  answers ──▶ │  History        │ ──▶ what to ask next
//!              │  every head,    │ ──▶ records, for the file
//!              │  epoch, person  │ ──▶ Evidence: a lie, and all that it takes to check it
//!              └─────────────────┘
//! ```
//!
//! [`Auditor`] decides and holds no socket, no file and no clock. [`History`] is what it has seen, as a file of lines that
//! another auditor can be given: [`compare`] finds what the directory told only one of the two. [`Evidence`] stands alone:
//! whoever has the file can check it offline, with the realm's pinned key and nothing else. [`main`] is the program around
//! them.
#![forbid(unsafe_code)]

mod auditor;
mod compare;
mod evidence;
mod frames;
mod history;
#[cfg(any(test, feature = "testing"))]
pub mod liar;
mod realm;
mod shell;

pub use auditor::{Answer, Ask, Auditor, Heard, Tally};
pub use compare::{Comparison, compare};
pub use evidence::{Committed, Evidence, Lie, Placed, Served, Weight};
pub use history::{History, Known, Record, Torn};
pub use realm::{Pin, Signers};
pub use shell::main;
