//! Controls the daemon's process: starts it, stops it, and finds its pid.
//! Spec: §11, §8.1

mod launchd;
mod lock;
pub(crate) mod logout;
pub(crate) mod service;
pub(crate) mod start;
pub(crate) mod startup;
pub(crate) mod stop;
mod upgrade;

pub(crate) use lock::{is_alive, locked_pid};
pub(crate) use start::{DaemonStartOutcome, is_running, run_offline_maintenance, start};
pub(crate) use stop::{DaemonStopOutcome, stop};
pub(crate) use upgrade::restart_if_older;
