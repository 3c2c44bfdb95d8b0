//! The terminal interface, `messaging ui`, and the text formatting that it shares with the command line.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A key or an update from the daemon changes the state, and the state is drawn. Only `backend` and [`feed`] call the
//! daemon, so no key waits for it.
//!
//! # The program
//! [`run()`] is the loop. `app` holds the state and handles keys; `actions` lists what the selection offers.
//! # Data
//! [`feed`] follows the daemon and yields an [`Overview`](overview::Overview). `local` adds what only files and git
//! know, and [`needs`] finds what waits for the person. `content` loads one
//! conversation or task. `backend` runs both, and performs the person's actions. `workers`
//! implements the actions that need git or a process, and [`review`] those on an ended worker.
//! # Drawing
//! `lists` builds the rows of each view, `detail` the text beside them, `pane` scrolls that text, `draw` lays out a frame.
//! # The phone page
//! [`page`] builds the page's views from the same overview, and `calls` performs the actions that both offer.
//! # Shared with the command line
//! [`editor`] and [`keyboard`] read what is typed; [`text`], [`time`], [`names`] and [`words`] format what is shown;
//! [`permission`] lists what a permission prompt shows, in the notation of [`exact`]; [`watch`] turns changes into events.
#![forbid(unsafe_code)]

mod actions;
mod app;
mod backend;
mod calls;
mod content;
mod detail;
mod drafts;
mod draw;
pub mod editor;
pub mod exact;
pub mod feed;
pub mod keyboard;
mod lists;
mod local;
pub mod names;
pub mod needs;
pub mod overview;
pub mod page;
mod pane;
mod paste;
pub mod permission;
pub mod review;
mod run;
mod saver;
mod spelling;
#[cfg(test)]
mod tests;
pub mod text;
mod theme;
pub mod time;
pub mod watch;
pub mod words;
mod workers;

pub use calls::Failure;
pub use run::{End, Options, Save, run};
