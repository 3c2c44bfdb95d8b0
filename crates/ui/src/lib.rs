//! The terminal interface, `messaging ui`, and the line editor that it shares with `chat --follow`.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A key or an update from the daemon changes the state, and the state is drawn. Only `backend` calls the daemon,
//! through `messaging-actions`, so no key waits for it.
//!
//! [`run()`] is the loop. `app` holds the state and handles keys; `bindings` decides which keys the selection offers.
//! `lists` builds the rows of each view, `detail` the text beside them, `pane` scrolls that text, and `draw` lays out
//! a frame. [`editor`] and [`keyboard`] read what is typed.
//!
//! After each `changed` event the interface reads its lists again, because an event for each kind of change would need a
//! hook in every handler. So every list must be cheap to read, however long the history is.
#![forbid(unsafe_code)]

mod app;
mod backend;
mod bindings;
mod detail;
mod drafts;
mod draw;
pub mod editor;
pub mod keyboard;
mod lists;
mod other_teams;
mod pane;
mod paste;
mod patch;
mod run;
mod saver;
#[cfg(test)]
mod tests;
mod theme;

pub use run::{SaveAttachmentsFn, TuiExitReason, TuiOptions, run};
