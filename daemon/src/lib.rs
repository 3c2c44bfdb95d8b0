//! The daemon: one process per home that owns the keys, the store, the relay link and the two
//! local sockets, and decides nothing: the decisions are the engine's.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! # Starting
//! [`run_as_program`] is `messagingd`; [`Daemon::start`] is the same start inside another process.
//! [`home`] and [`lock`] prove that the home is ours, [`exit`] says why a start ended. A
//! supervising `host` starts it its own way.
//! # Running
//! `owner` runs the engine on one thread, in its `reactor`; `ipc` serves the sockets, `link` the relay, `web` asks the
//! account service; all three only translate. `ways` lead out, past a `proxy` and by `tls`. `wake` calls clients that are
//! away, `awake` notices that the machine slept. `environment`, `config`, `keys` and `log` are what it reads,
//! `os` the door to the system.
#![forbid(unsafe_code)]

mod args;
mod awake;
mod children;
mod config;
mod connector;
mod daemon;
mod environment;
pub mod exit;
mod files;
pub mod home;
mod host;
mod ipc;
mod keepers;
mod keys;
mod link;
pub mod lock;
mod log;
mod notify;
mod owner;
mod private_file;
mod program;
mod reactor;
mod repair;
mod snapshot;
mod tls;
mod wake;
mod web;

pub use daemon::{Daemon, Options, STOP_GRACE};
pub use environment::Environment;
pub use host::Supervision;
pub use messaging_egress::Proxies;
pub use program::{command, run_as_program};
