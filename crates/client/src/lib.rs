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
//!
//! # Example
//! This prints a running daemon's version. The example `conversation` registers two agents, sends, receives and replies.
//! ```no_run
//! use std::path::Path;
//!
//! use messaging_client::{Client, ClientError, Place, Socket};
//! use messaging_ipc::call;
//! use messaging_ipc::params::Nothing;
//!
//! async fn print_version(home: &Path) -> Result<(), ClientError> {
//!     let (client, _events) = Client::connect(&Place::home(home), Socket::Agent).await?;
//!     let status = client.call::<call::DaemonStatus>(&Nothing {}).await?;
//!     println!("messagingd {}", status.version);
//!     Ok(())
//! }
//! ```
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
