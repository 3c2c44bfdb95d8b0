//! Starts, signals and watches process groups: the operating system's part of a worker.
//! Spec: §11 "Workers"

pub use crate::os::group::{Group, signal_of};
