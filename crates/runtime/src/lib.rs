//! Process-level services for every program: clocks, randomness, logging, signals, and a safe exit
//! after a panic.
//! Spec: §7, §8.1
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! Only the I/O layers around the engines use this crate. Engines get time and randomness from
//! their caller.
//!
//! It is also the one interface to the operating system: [`access`], [`files`], [`lock`], [`local`], [`process`], [`ancestry`],
//! [`program`], [`group`], [`command`], [`exit_with_parent`], [`stop`] and [`terminal`] have the same items on Linux, macOS and Windows.
#![forbid(unsafe_code)]

pub mod access;
pub mod ancestry;
pub mod clock;
pub mod command;
pub mod entropy;
pub mod exit_with_parent;
pub mod fatal;
pub mod files;
pub mod group;
pub mod home_file;
pub mod hosting;
pub mod local;
pub mod lock;
pub mod log;
pub mod network;
mod os;
pub mod process;
pub mod program;
pub mod protected_folders;
pub mod secret_service;
pub mod stop;
mod table;
pub mod terminal;
pub mod variables;
