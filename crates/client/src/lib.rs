//! A client of the daemon. It checks that a socket can be trusted, reads the hello, and makes typed
//! calls.
//!
//! This crate does not interpret calls, and does not use terminals or environment variables. It
//! never reconnects; that is up to the caller.
//!
//! - [`place`]: locates the sockets and checks that they can be trusted.
//! - [`Client`]: one connection. [`Events`] is its event stream.
//! - [`blocking`]: a blocking connection, for programs that must exit quickly.
//! - [`ClientError`]: all errors, each with its code.
#![forbid(unsafe_code)]

pub mod blocking;
mod connection;
mod error;
pub mod files;
pub mod place;
#[cfg(feature = "testing")]
pub mod testing;

pub use connection::{Client, Events, hello};
pub use error::ClientError;
pub use place::{Place, Socket};
