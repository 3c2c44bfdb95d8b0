//! The two local sockets: who may connect, one task per connection, lines both ways.
//!
//! Spec: §8.2

mod connection;
mod listener;
mod queue;

pub(crate) use listener::{Door, Shared};
pub(crate) use queue::LineQueue;
