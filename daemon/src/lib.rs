//! The daemon: one process per home that owns the keys, the store, the relay link and the two local
//! sockets. All decisions are made by the engine.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! # Starting
//! [`run_as_program`] is `messagingd`, and [`DaemonInstance::start`] starts the same daemon inside another
//! process. [`home`] and [`lock`] check that the home is private and not in use, and [`exit`] has
//! the startup errors. `host` handles starts by a supervising host.
//! # Running
//! `engine_thread` runs the engine on one thread, in its `reactor`. `ipc` serves the sockets, `link`
//! connects to the relay, and `web` calls the account service; all three only do I/O for the
//! engine. `connector` and `tls` open outgoing connections, through a proxy if one is set. `wake`
//! wakes idle clients, and `awake` detects that the device slept. `environment`, `config` and
//! `keys` read the daemon's inputs, and `log` writes its log.
#![forbid(unsafe_code)]

mod args;
mod awake;
mod children;
mod config;
mod connector;
mod daemon;
mod engine_thread;
mod environment;
pub mod exit;
mod files;
pub mod home;
mod host;
mod idle_sleep;
mod ipc;
mod keepers;
mod keys;
mod link;
pub mod lock;
mod log;
mod notify;
mod offers;
mod private_file;
mod program;
mod protected_folders;
mod reactor;
mod repair;
mod shares;
mod snapshot;
mod teams;
mod tls;
mod upgrade;
mod wake;
mod web;

pub use daemon::{DaemonInstance, DaemonStartOptions, STOP_GRACE};
pub use environment::DaemonEnvironment;
pub use host::SupervisingHostConfig;
pub use program::{command, run_as_program};
