//! Integration with coding harnesses such as Claude Code and Codex: setup, hooks and session files.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A harness starts an MCP server for an agent, and runs hooks during the agent's work. Both run as
//! the same person for the same agent, so they share one session with the daemon.
//!
//! - [`table`]: the facts about each harness. [`settings`]: its settings files. [`setup`] edits them.
//! - [`session_file`]: the session's key, which the server writes for the hooks and the agent's shell.
//!   [`folder`]: where it is stored.
//! - [`hook`]: handles one hook event. [`input`]: each harness's event format. [`note`]: the text
//!   for the model. [`hook_state`]: state kept between hooks. [`turn`]: what an event confirms about
//!   delivery.
//! - [`wake`] starts a turn in an idle agent; [`watch`] notices what no hook reports; [`workspace`] finds its folder.
//! - [`caller`]: who runs a command. [`approval`]: which tool calls need the person's approval.
//!   [`attach`]: which files an agent may attach by path.
//! - [`transcript`] collects a worker's output, with each harness's reader from the table. `messaging-worker` runs workers.
//! - [`provider`] works out where a harness sends its requests.
//! - [`form`] and `window_line` show the person a request in the agent's window.
//! - [`guard`] limits a turn that serves an untrusted sender.
//! - [`collision`] finds the uncommitted work of other agents that a tool call would overwrite.
#![forbid(unsafe_code)]

pub mod approval;
pub mod attach;
pub mod caller;
pub mod collision;
pub mod folder;
pub mod form;
pub mod guard;
pub mod hook;
pub mod hook_state;
pub mod input;
pub mod note;
pub mod provider;
pub mod save;
pub mod session_facts;
pub mod session_file;
pub mod settings;
pub mod setup;
pub mod shell;
pub mod shell_probe;
pub mod table;
#[cfg(test)]
mod testing;
pub mod tool_input;
pub mod transcript;
pub mod turn;
pub mod unsent_answer;
pub mod version;
pub mod wake;
pub mod watch;
pub mod why_tool;
mod window_line;
pub mod workspace;
