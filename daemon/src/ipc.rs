//! The two local sockets: access control, one task per connection, and line-based messages in both
//! directions.
//!
//! Spec: §8.2

mod connection;
mod listener;
mod queue;

pub(crate) use listener::{IpcListener, IpcServerState};
pub(crate) use queue::LineQueue;
