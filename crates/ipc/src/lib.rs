//! The contract between the daemon and its clients: one method table, and the lines they exchange.
//!
//! This crate uses no sockets, files or clocks.
//!
//! # The table
//! [`methods`] has one row for each of the 77 methods in the specification, and one for each of our
//! extensions. [`call`] has the same table as types. Below [`methods`], a module for each noun has the
//! parameters and results of that noun's methods.
//! # What methods share
//! [`params`], [`shapes`], [`scalars`], [`event`], [`hello`], [`error`].
//! # How it travels
//! [`mod@line`] handles framing, [`request`] is what a client sends, and [`reply`] is what a daemon
//! sends.
//! # For readers elsewhere
//! [`schema`] generates JSON Schemas for all of these.
//!
//! # Example
//! ```
//! use messaging_ipc::methods::Method;
//! use messaging_ipc::request::Request;
//!
//! let request = Request::parse(br#"{"jsonrpc":"2.0","id":1,"method":"daemon.status"}"#)?;
//! assert_eq!(Method::parse(&request.method), Some(Method::DaemonStatus));
//!
//! // Agents may ask for the status, but not stop the daemon.
//! assert!(Method::DaemonStatus.is_agent() && !Method::DaemonStop.is_agent());
//! # Ok::<(), messaging_ipc::request::BadRequest>(())
//! ```
#![forbid(unsafe_code)]

pub mod call;
pub mod error;
pub mod event;
pub mod files;
pub mod hello;
pub mod line;
pub mod methods;
pub mod params;
pub mod readable;
pub mod reply;
pub mod request;
pub mod scalars;
#[cfg(feature = "schema")]
pub mod schema;
pub mod shapes;
