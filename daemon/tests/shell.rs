//! End-to-end tests of the daemon, with real homes, sockets and processes.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "every function here is part of a test"
)]

mod shell {
    mod damage;
    pub(crate) mod fixture;
    mod home;
    mod host;
    mod hosted;
    mod limits;
    mod page;
    mod privacy;
    mod process;
    mod snapshot;
    mod sockets;
    mod stores;
}
