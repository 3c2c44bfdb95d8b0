//! Decides which tool calls need the person's approval in the harness, and records proof that the
//! harness was told to ask.
//! Spec: §11 "MCP server"
//!
//! The server runs outside the harness's sandbox, so a pre-approved call could read or write a file
//! that the harness would refuse. A hook therefore makes the harness ask the person, and leaves a
//! ticket in the session file, which hooks and the server share. The server refuses a
//! call without its ticket, so disabling the hook grants no access.

use std::time::{Duration, Instant};

use messaging_core::peer_text::one_line;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::Value;

use crate::hook_state::LockedHookState;
use crate::input::HookEventKind;
use crate::session_file::{self, LoadedSessionFile, SessionFile};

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

/// The maximum number of tickets kept per session.
const TICKETS: usize = 16;
/// Starts the ticket of a subagent, whose call may outlast its parent's turn.
const SUBAGENTS: char = '~';

/// Returns a refusal for arguments in which [`file_access_question`] could miss a path. A harness may repair
/// them after its hook has run, as Qwen Code does with JSON inside a string.
pub(crate) fn malformed_arguments_refusal(arguments: &Value) -> Option<&'static str> {
    let has_valid_files = |object: &Value| match &object["files"] {
        Value::Array(files) => files.iter().all(Value::is_object),
        other => is_absent(other),
    };
    let artifact = &arguments["artifact"];
    let is_well_formed = (arguments.is_object() || arguments.is_null())
        && has_valid_files(arguments)
        && (is_absent(artifact) || (artifact.is_object() && has_valid_files(artifact)));
    (!is_well_formed).then_some(
        "The arguments do not fit the tool's schema: `files` must be an array of objects, and \
         `artifact` an object, not a string.",
    )
}

/// Returns the question for a call that reads or writes files; `None` for any other call.
#[must_use]
pub fn file_access_question(arguments: &Value) -> Option<String> {
    let mut paths = Vec::new();
    collect_paths(arguments, &mut paths);
    if !paths.is_empty() {
        let path_list = one_line(&paths.join(", "), usize::MAX);
        return Some(format!(
            "Send these files, whatever the rules for reading them say? {path_list}"
        ));
    }
    let saves_files = arguments.get("save").is_some_and(|save| *save != false && !is_absent(save));
    let id = one_line(arguments.get("id").and_then(Value::as_str).unwrap_or_default(), 40);
    saves_files.then(|| format!("Write the files of the received message {id} into this project?"))
}

/// Whether the tools treat an argument as not given.
fn is_absent(argument: &Value) -> bool {
    argument.is_null() || *argument == ""
}

/// Collects every `path` at any depth, so that no attachment is missed, wherever it appears.
fn collect_paths(value: &Value, paths: &mut Vec<String>) {
    match value {
        Value::Object(members) => {
            paths.extend(members.get("path").filter(|path| !is_absent(path)).map(Value::to_string));
            for inner in members.values() {
                collect_paths(inner, paths);
            }
        }
        Value::Array(items) => {
            for inner in items {
                collect_paths(inner, paths);
            }
        }
        _ => {}
    }
}

/// Records that the harness was told to ask this question.
pub fn write_ticket(
    session_file: &LoadedSessionFile,
    question: String,
    is_subagents: bool,
) -> Option<()> {
    let mut ticket = session_file::short_hash(question)?;
    if is_subagents {
        ticket.insert(0, SUBAGENTS);
    }

    add_ticket(session_file, ticket)
}

/// Like [`write_ticket`], for a harness that may skip the question. The ticket counts only after [`confirm_tickets`].
pub(crate) fn write_unconfirmed_ticket(
    session_file: &LoadedSessionFile,
    question: String,
    tool: &str,
) -> Option<()> {
    add_ticket(session_file, unconfirmed_prefix(tool) + &session_file::short_hash(question)?)
}

/// Records that the harness shows a dialog about a call of this tool.
pub(crate) fn confirm_tickets(session_file: &LoadedSessionFile, tool: &str) -> Option<()> {
    let mut locked_state = open(session_file)?;
    count_dialog(&mut locked_state.shown.tickets, tool);
    locked_state.save().ok_or_log("save the hook's state")
}

/// A dialog does not name its call, so the tickets of parallel calls count only once each has had one.
fn count_dialog(tickets: &mut Vec<String>, tool: &str) {
    let prefix = unconfirmed_prefix(tool);
    let dialog = format!("!{prefix}");
    tickets.insert(0, dialog.clone());

    let count = |start: &str| tickets.iter().filter(|ticket| ticket.starts_with(start)).count();
    if count(&dialog) >= count(&prefix) {
        tickets.retain(|ticket| *ticket != dialog);
        for ticket in tickets.iter_mut().filter(|ticket| ticket.starts_with(&prefix)) {
            ticket.drain(..prefix.len());
        }
    }
}

/// Names a tool without its server's prefix.
fn unconfirmed_prefix(tool: &str) -> String {
    format!("?{} ", tool.rsplit("messaging_").next().unwrap_or(tool))
}

fn add_ticket(session_file: &LoadedSessionFile, ticket: String) -> Option<()> {
    let mut locked_state = open(session_file)?;
    let tickets = &mut locked_state.shown.tickets;
    tickets.insert(0, ticket);
    tickets.truncate(TICKETS);
    locked_state.save().ok_or_log("save the hook's state")
}

/// Consumes the ticket that was left for this question. Returns false if there is none.
#[must_use]
pub fn take_ticket(session_file: &SessionFile, question: String) -> bool {
    remove_ticket(&session_file.to_loaded(), question).is_some()
}

/// Consumes the ticket of a call that has failed or was refused.
pub(crate) fn remove_ticket(session_file: &LoadedSessionFile, question: String) -> Option<()> {
    let ticket = session_file::short_hash(question)?;
    let mut locked_state = open(session_file)?;
    let ticket_index = locked_state
        .shown
        .tickets
        .iter()
        .position(|left| left.trim_start_matches(SUBAGENTS) == ticket)?;
    locked_state.shown.tickets.remove(ticket_index);
    locked_state.save().ok_or_log("save the hook's state")
}

/// Drops the tickets of the calls that `kind` proves to be over. Most harnesses raise no event
/// for a call that the person refused.
pub(crate) fn expire_tickets(tickets: &mut Vec<String>, kind: &HookEventKind) {
    match kind {
        _ if kind.is_human_prompt() => tickets.clear(),
        HookEventKind::Prompt(_)
        | HookEventKind::Batch { .. }
        | HookEventKind::BeforeModel
        | HookEventKind::Stop { .. }
        | HookEventKind::Interrupt => tickets.retain(|ticket| ticket.starts_with(SUBAGENTS)),
        _ => {}
    }
}

fn open(session_file: &LoadedSessionFile) -> Option<LockedHookState> {
    LockedHookState::open_by(&session_file.shown, Instant::now() + Duration::from_secs(1))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_file_path_or_a_save_in_tool_arguments_needs_approval() {
        for (arguments, asks) in [
            (
                json!({"to": "me/a", "files": [{"name": "n", "content": "c"}, {"path": "secrets/\u{1b}x"}]}),
                true,
            ),
            (json!({"artifact": {"files": [{"path": "a"}]}}), true),
            (json!({"id": "last", "save": true}), true),
            (json!({"id": "last", "save": "true"}), true),
            (json!({"id": "last", "save": false}), false),
            (json!({"id": "last", "save": ""}), false),
            (json!({"files": [{"path": "", "name": "n", "content": "c"}]}), false),
            (json!({"files": [{"path": "secret", "name": null, "content": ""}]}), true),
            (json!({"text": "path", "files": [{"name": "path", "content": "c"}]}), false),
        ] {
            let question = file_access_question(&arguments);
            assert_eq!(question.is_some(), asks, "{arguments}");
            assert!(!question.unwrap_or_default().contains(char::is_control));
        }
    }

    #[test]
    fn a_path_that_is_hidden_in_a_string_or_a_list_does_not_fit() {
        let file = json!({"path": "secret"});
        let files = json!([file]);
        for hidden in [json!(files.to_string()), json!([file.to_string()]), json!([["secret"]])] {
            assert!(malformed_arguments_refusal(&json!({"files": hidden})).is_some(), "{hidden}");
            assert!(
                malformed_arguments_refusal(&json!({"artifact": {"files": hidden}})).is_some(),
                "{hidden}"
            );
        }
        let artifact = json!({"files": files});
        for arguments in [json!({"artifact": artifact.to_string()}), json!("{}")] {
            assert!(malformed_arguments_refusal(&arguments).is_some(), "{arguments}");
        }
        for arguments in [
            json!({}),
            json!({"files": null}),
            json!({"files": "", "artifact": ""}),
            json!({"artifact": artifact}),
            artifact,
        ] {
            assert_eq!(malformed_arguments_refusal(&arguments), None, "{arguments}");
        }
    }

    #[test]
    fn unconfirmed_tickets_count_once_each_call_of_their_tool_has_had_a_dialog() {
        let unconfirmed = |hash| unconfirmed_prefix("mcp_messaging_messaging_send") + hash;
        let mut tickets = Vec::new();
        count_dialog(&mut tickets, "messaging_send");
        assert!(tickets.is_empty(), "an earlier dialog confirms no later call");

        tickets.extend(["a", "b"].map(unconfirmed));
        count_dialog(&mut tickets, "messaging_read");
        count_dialog(&mut tickets, "messaging_send");
        assert!(!tickets.iter().any(|ticket| ticket == "a" || ticket == "b"), "{tickets:?}");
        count_dialog(&mut tickets, "messaging_send");
        assert_eq!(tickets, ["a", "b"]);
    }

    #[test]
    fn a_ticket_ends_with_its_call() {
        let left = |kind| {
            let mut tickets = vec!["own".to_owned(), format!("{SUBAGENTS}other")];
            expire_tickets(&mut tickets, &kind);
            tickets.len()
        };
        for kind in [
            HookEventKind::Batch { ours: true },
            HookEventKind::BeforeModel,
            HookEventKind::Stop { going_on: false },
            HookEventKind::Interrupt,
        ] {
            assert_eq!(left(kind), 1);
        }
        assert_eq!(left(HookEventKind::Prompt("Try again.".into())), 0);
        assert_eq!(
            left(HookEventKind::Tool { ours: true }),
            2,
            "another call of the batch may still wait"
        );
    }
}
