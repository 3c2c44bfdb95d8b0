//! Decides which tool calls need the person's approval in the harness, and records proof that the
//! harness was told to ask.
//! Spec: §11 "MCP server"
//!
//! The server runs outside the harness's sandbox, so a pre-approved call could read or write a file
//! that the harness would refuse. A hook therefore makes the harness ask the person, and leaves a
//! ticket in the seat (the session state that hooks and the server share). The server refuses a
//! call without its ticket, so disabling the hook grants no access.

use std::time::{Duration, Instant};

use messaging_core::peer_text::one_line;
use serde_json::Value;

use crate::seat::{self, Found, Seat};
use crate::shown::Held;

/// The tools that `--allow` approves. They are listed individually, so that a tool added later is
/// not approved without review.
pub const TOOLS: [&str; 8] = [
    "messaging_contacts",
    "messaging_send",
    "messaging_inbox",
    "messaging_read",
    "messaging_search",
    "messaging_tasks",
    "messaging_task_update",
    "messaging_task_cancel",
];

/// The tools that `--allow` also approves with `--workers`. `messaging_spawn` is never approved,
/// because it starts a program outside the harness's sandbox.
pub const WORKER_TOOLS: [&str; 2] = ["messaging_workers", "messaging_note"];

/// The maximum number of tickets kept per session. A call that the person refuses leaves its ticket
/// behind.
const TICKETS: usize = 16;

/// Returns the question for a call that reads or writes files; `None` for any other call.
#[must_use]
pub fn question(arguments: &Value) -> Option<String> {
    let mut paths = Vec::new();
    collect_paths(arguments, &mut paths);
    if !paths.is_empty() {
        let list = one_line(&paths.join(", "), usize::MAX);
        return Some(format!("Send these files, whatever the rules for reading them say? {list}"));
    }
    let saves =
        arguments.get("save").is_some_and(|save| !matches!(save, Value::Bool(false) | Value::Null));
    let id = one_line(arguments.get("id").and_then(Value::as_str).unwrap_or_default(), 40);
    saves.then(|| format!("Write the files of the received message {id} into this project?"))
}

/// Collects every `path` at any depth, so that no attachment is missed, wherever it appears.
fn collect_paths(value: &Value, paths: &mut Vec<String>) {
    match value {
        Value::Object(members) => {
            paths.extend(members.get("path").filter(|path| !path.is_null()).map(Value::to_string));
            members.values().for_each(|inner| collect_paths(inner, paths));
        }
        Value::Array(items) => items.iter().for_each(|inner| collect_paths(inner, paths)),
        _ => {}
    }
}

/// Records that the harness was told to ask this question.
pub(crate) fn leave_ticket(seat: &Found, question: String) -> Option<()> {
    let mut held = open(seat)?;
    let tickets = &mut held.shown.tickets;
    tickets.insert(0, seat::short_hash(question)?);
    tickets.truncate(TICKETS);
    held.save().ok()
}

/// Consumes the ticket that was left for this question. Returns false if there is none.
#[must_use]
pub fn take_ticket(seat: &Seat, question: String) -> bool {
    let take = || {
        let ticket = seat::short_hash(question)?;
        let mut held = open(&seat.found())?;
        let at = held.shown.tickets.iter().position(|it| *it == ticket)?;
        held.shown.tickets.remove(at);
        held.save().ok()
    };
    take().is_some()
}

fn open(seat: &Found) -> Option<Held> {
    Held::open_by(&seat.shown, Instant::now() + Duration::from_secs(1))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_path_anywhere_or_a_save_needs_a_question_and_nothing_else_does() {
        for (arguments, asks) in [
            (
                json!({"to": "me/a", "files": [{"name": "n", "content": "c"}, {"path": "secrets/\u{1b}x"}]}),
                true,
            ),
            (json!({"artifact": {"files": [{"path": "a"}]}}), true),
            (json!({"id": "last", "save": true}), true),
            (json!({"id": "last", "save": "true"}), true),
            (json!({"id": "last", "save": false}), false),
            (json!({"text": "path", "files": [{"name": "path", "content": "c"}]}), false),
        ] {
            let question = question(&arguments);
            assert_eq!(question.is_some(), asks, "{arguments}");
            assert!(!question.unwrap_or_default().contains(char::is_control));
        }
    }
}
