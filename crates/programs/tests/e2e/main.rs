//! The real programs end to end: relay, daemons and command line as processes, over real sockets, killed at will.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "every function here is part of a test"
)]

#[cfg(target_os = "linux")]
mod access;
mod agents;
mod answers;
mod asking;
mod backup;
mod bodies;
mod chaos;
mod chats;
mod consent;
mod debug_log;
mod defaults;
mod delegation;
mod deleting;
mod directory;
#[cfg(target_os = "linux")]
mod disks;
mod files;
mod groups;
mod harness;
#[cfg(target_os = "linux")]
mod held;
mod homes;
mod hooks;
mod init;
mod inputs;
mod invitations;
mod invites;
mod joining;
mod judge;
mod kept_files;
mod keychain;
mod limits;
mod mail;
mod members;
mod network;
mod notify;
mod oversight;
mod pairing;
mod protected_folders;
mod proxy;
mod queue;
mod recovery;
mod released;
mod relocation;
mod reports;
mod rotation;
mod scp;
mod secrets;
// Needs `setsid`, `unshare`, and a copy of /bin/sh that keeps its new name.
#[cfg(target_os = "linux")]
mod shells;
mod shown;
mod statuses;
mod stress;
mod tasks;
mod tau;
mod tau_spine;
mod ui;
mod uninstall;
mod upgrade;
mod users;
mod wake;
mod worker_tools;
mod workers;
mod worktrees;
