//! What the person sees and does, once for the command line, the terminal interface and the phone page.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! # Seeing
//! [`feed`] follows the daemon and yields an [`overview`]; [`local`] adds what only files and git know. [`needs`] finds
//! what waits for the person, [`worker_rows`] lists the workers, [`content`] loads one conversation or task, and [`watch`] turns changes into events.
//! [`detail`] describes a request, a prompt, a task or an agent, with its choices. [`exchange`] says who wrote a message, what it
//! answers, and what a reply to it is. [`search`] finds messages. [`held_text`] adds its files to the text of a held message.
//! # Doing
//! [`action`] lists the actions. [`calls`] performs those that need only the daemon, [`workers`] those that need a
//! process, and [`review`], [`merge`] and [`pull_request`] those on an ended worker. A risky one first returns its
//! question. [`offer_result`] makes another device's result fit for them. [`namesakes`] chooses among workers of one name.
//! [`draft`] has a model draft the answer to a colleague, and [`copy`] has a worker do their task.
//! [`handoff`] describes work that is handed over.
//! # Wording
//! [`text`], [`time`], [`names`], [`spelling`], [`chat_text`] and [`wording`] format what is shown. [`permission`] lists what a
//! permission prompt shows, in the notation of [`lossless_text`].
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "the views read plain fields, whose names say what they hold")]

pub mod action;
pub mod calls;
pub mod chat_text;
pub mod content;
pub mod copy;
pub mod detail;
pub mod draft;
pub mod exchange;
pub mod feed;
mod forge;
pub mod handoff;
pub mod held_text;
pub mod local;
pub mod lossless_text;
pub mod merge;
pub mod names;
pub mod namesakes;
pub mod needs;
pub mod offer_result;
pub mod overview;
pub mod patch_whitespace;
pub mod permission;
pub mod pull_request;
pub mod question;
#[cfg(test)]
mod released;
pub mod request_text;
pub mod review;
pub mod search;
pub mod shares_file;
pub mod spelling;
pub mod team_repair;
pub mod text;
pub mod time;
pub mod watch;
pub mod wording;
pub mod worker_rows;
pub mod workers;

pub use calls::ActionError;
