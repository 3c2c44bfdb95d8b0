//! End-to-end tests of the relay, with real sockets, a real store, and a third-party WebSocket
//! client.
//!
//! No test waits for a fixed time. Every wait is for a frame, a close or a response, and fails
//! after half a minute.
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

mod audited;
mod commands;
mod connecting;
mod deploy;
mod directory;
mod disk;
mod harness;
mod hostile;
mod http;
mod limits;
mod mail;
mod metrics;
mod path_routing;
mod program;
mod stopping;
mod table;
mod teams;
mod tls;
mod variables;
