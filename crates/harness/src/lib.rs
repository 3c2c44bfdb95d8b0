//! Integration with coding harnesses such as Claude Code and Codex: setup, hooks and session files.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A harness starts an MCP server for an agent, and runs hooks during the agent's work. Both run as
//! the same person for the same agent, so they share one session with the daemon.
//!
//! The modules form five layers, which `crates/xtask/layers/harness.toml` lists:
//!
//! 0. Files and shells: [`folder`] has a session's files, [`workspace`] finds its checkout, and [`attach`] and [`save`] limit
//!    which files an agent may send and write.
//! 1. The [`table`], with one row and one folder for each harness. The rows are written in the types of [`settings`], [`input`],
//!    [`turn`], [`transcript`] and [`provider`]. [`session_file`] has the session's key, which the server writes for the hooks and
//!    the agent's shell, and [`hook_state`] what is kept between hooks. [`note`] writes the text for the model, and [`form`] that
//!    for the person. [`caller`] tells who runs a command, [`teams`] which team it is for, and [`approval`] which tool calls need the person.
//! 2. [`setup`] edits the harnesses' settings. [`collision`] finds other agents' uncommitted work that a call would overwrite.
//! 3. [`session_facts`] records what each window has really done, and [`shell_probe`] whether its hooks' shell prints text.
//! 4. The processes beside an agent: [`hook`] handles one event, [`wake`] starts a turn in an idle agent, and [`watch`] notices
//!    what no hook reports.
#![forbid(unsafe_code)]

pub mod approval;
pub mod attach;
pub mod caller;
pub mod collision;
pub mod confirmation;
pub mod folder;
pub mod form;
pub mod hook;
pub mod hook_state;
pub mod input;
pub mod note;
pub mod provider;
pub mod read_rules;
pub mod save;
pub mod session_facts;
pub mod session_file;
pub mod settings;
pub mod setup;
pub mod shell;
pub mod shell_probe;
pub mod table;
pub mod teams;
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
