//! How a command was invoked: who runs it, with which options and variables, and on which event loop.
//! Spec: §11

pub(crate) mod access;
pub(crate) mod environment;
pub(crate) mod event_loop;
pub(crate) mod evidence;
pub(crate) mod globals;
