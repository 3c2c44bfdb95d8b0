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
//! # What commands share
//! A command may run another through its `…Args` type. Everything else that two commands need is
//! in a module beside `commands`, named for its subject, such as `sending`, `team` or `health`.
//! # Output
//! `render` formats tables, key-value lists, times and JSON, and `qr` draws QR codes. `screen` describes the
//! terminal, and `prompt` and `progress` write to stderr. `error`, `remedy` and `exit` define
//! errors, next steps and exit statuses. `reference` generates pages from the help.
#![forbid(unsafe_code)]

mod access;
mod account;
mod address;
#[cfg(test)]
#[cfg(unix)]
mod advice_tests;
mod answering;
mod args;
mod asking;
mod authors;
mod body;
mod candidates;
mod chat_view;
mod commands;
mod complete;
mod config_file;
mod context;
mod control;
mod conversations;
mod demo;
mod devices;
mod earlier_questions;
mod environment;
mod error;
mod event_loop;
mod exit;
mod files;
mod globals;
mod grants;
mod groups;
mod harness_setup;
mod health;
mod history_retention;
mod home;
mod input;
mod item;
mod last_chat;
mod last_read;
mod mailbox;
#[cfg(test)]
#[cfg(unix)]
mod manual_tests;
mod network;
mod offers;
mod pager;
mod passages;
mod phone_page;
mod program;
mod progress;
mod prompt;
mod protected_folders;
mod qr;
mod reference;
mod remedy;
mod render;
mod screen;
mod sending;
mod shares;
mod shell_completion;
mod status_report;
mod tailscale;
mod team;
mod typo;
mod untrusted;
mod usage;
mod waiting;
mod why_page;
mod workers;

pub use messaging_worker::run_if_keeper;

pub use program::main;
pub use reference::SiblingProgramsFn;
