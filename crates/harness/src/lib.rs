//! What the programs of one coding harness share.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A harness starts an MCP server for an agent and runs hooks at moments of the agent's work. Both are this person's programs
//! and act for one agent, so both act as one session with the daemon.
//!
//! - [`table`] the facts about each harness; [`settings`] its files.
//! - [`seat`] the session's key, written by the server for the hooks and for the agent's shell; [`folder`] where it is written.
//! - [`hook`] what is said at a moment of the agent's work; [`input`] how each harness puts it, [`note`] the words, [`shown`]
//!   what hooks remember, [`turn`] what an event proves.
//! - [`wake`] starts a turn in an idle agent; [`watch`] notices what no hook reports; [`workspace`] finds the folder that it works in.
//! - [`caller`] who runs a command; [`approval`] which tool calls need the person; [`attach`] which files an agent may attach by their path.
//! - [`collision`] finds the uncommitted work of other agents that a tool call would overwrite.
#![forbid(unsafe_code)]

pub mod approval;
pub mod attach;
pub mod caller;
mod codex;
pub mod collision;
pub mod folder;
mod git;
pub mod hook;
pub mod input;
pub mod note;
pub mod save;
pub mod seat;
pub mod settings;
pub mod shell;
pub mod shown;
pub mod table;
#[cfg(test)]
mod testing;
pub mod tool_input;
pub mod turn;
pub mod wake;
pub mod watch;
pub mod worker;
pub mod workspace;
