//! The `messaging` command-line program.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! It contains no messaging logic: most commands call the daemon over its socket and format the
//! results.
//!
//! # The program
//! [`main`] runs the program. `args` has its flags, `commands` has one file per command, whose doc
//! comment is its help, and `usage` reports usage errors.
//! # Command context
//! `context` holds the settings, the terminal and the daemon connection. `environment` reads the
//! variables, `mailbox` is the terminal's own session, and `control` manages the daemon's process.
//! `address` and `body` parse a message's recipient and content.
//! # Output
//! `render` formats tables, key-value lists, times and JSON, and `qr` draws QR codes. `screen` describes the
//! terminal, and `prompt` and `progress` write to stderr. `error`, `remedy` and `exit` define
//! errors, next steps and exit statuses. `reference` generates pages from the help.
#![forbid(unsafe_code)]

mod access;
mod address;
mod args;
mod body;
mod candidates;
mod commands;
mod complete;
mod context;
mod control;
mod demo;
mod environment;
mod error;
mod event_loop;
mod exit;
mod files;
mod globals;
mod groups;
mod guarded_text;
mod input;
mod item;
mod last_chat;
mod mailbox;
#[cfg(test)]
#[cfg(unix)]
mod manual_tests;
mod pager;
mod program;
mod progress;
mod prompt;
mod qr;
mod reference;
mod remedy;
mod render;
mod screen;
mod shell_completion;
mod tailscale;
mod typo;
mod untrusted;
mod usage;
mod waiting;

pub use messaging_worker::run_if_keeper;

pub use program::main;
pub use reference::SiblingProgramsFn;
