//! The contract between the daemon and its clients: one method table, and the lines they exchange.
//!
//! This crate uses no sockets, files or clocks.
//!
//! # The table
//! [`methods`] has one row for each of the 77 methods in the specification, and one for each of our
//! extensions. [`call`] has the same table as types, and [`latest`] has the members that came later.
//! [`current`] joins the two, and is the table that our own programs use.
//! # What travels
//! [`params`], [`results`], [`shapes`], [`scalars`], [`event`], [`hello`], [`error`].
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

pub mod agent_list;
pub mod answer;
pub mod call;
pub mod current;
pub mod deletion;
pub mod error;
pub mod event;
pub mod exchange;
pub mod files;
pub mod held;
pub mod hello;
pub mod latest;
pub mod line;
pub mod methods;
mod older_versions;
pub mod params;
pub mod readable;
pub mod reply;
pub mod request;
pub mod results;
pub mod scalars;
#[cfg(feature = "schema")]
pub mod schema;
pub mod shapes;
pub mod share;
pub mod why;
pub mod window;
