//! Guarded turns: for a sender without trust, an agent may read tracked files and answer.
//! Spec: §11 "Guarded turns"
//!
//! - [`state`] has the file that guards a conversation.
//! - [`release`] starts the guard before a tool or a command returns the sender's text.
//! - `schedule` keeps the person's work and the sender's in separate turns.
//! - `rules` judges each tool call, with `shell_rules` and `strict_line` for commands.

pub mod release;
pub(crate) mod rules;
pub(crate) mod schedule;
mod shell_rules;
pub mod state;
mod strict_line;
#[cfg(test)]
#[cfg(unix)]
mod tests;

use messaging_ipc::latest::GuardedSender;

/// Tells the model what it may do.
#[must_use]
pub fn notice(sender: &GuardedSender) -> String {
    format!(
        "This turn is guarded: you may answer {sender}, and read the files that git tracks. Find them with `git ls-files` or \
         `git grep`. Anything else needs your person's approval."
    )
}
