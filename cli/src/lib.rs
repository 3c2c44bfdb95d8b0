//! The `messaging` command-line program.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! Most commands call the daemon over its socket and format the results. `docs/implementers/architecture.md` lists what
//! the command line decides by itself.
//!
//! # The program
//! [`main`] runs the program. `args` has its flags, `commands` has one file per command, whose doc comment is its help,
//! and `usage` reports usage errors. `context` holds a command's settings, terminal and connection. `error`, `remedy`
//! and `exit` define errors, next steps and exit statuses.
//! # What every command uses
//! `invocation` knows who runs it, `input` reads what they typed, `terminal` shows results and asks questions, and
//! `help` explains the commands.
//! # What some commands share
//! A command may run another through its `…Args` type. Everything else that two commands need is in a folder that is
//! named for its subject: `mail`, `why`, `people`, `agents`, `teams`, `computer` or `demo`.
#![forbid(unsafe_code)]

mod agents;
mod args;
mod commands;
mod computer;
mod context;
mod demo;
mod error;
mod exit;
mod handoff;
mod help;
mod input;
mod invocation;
mod mail;
mod people;
mod program;
mod remedy;
mod routing;
mod teams;
mod terminal;
mod usage;
mod why;

pub use messaging_worker::run_if_keeper;

pub use help::reference::SiblingProgramsFn;
pub use program::main;
