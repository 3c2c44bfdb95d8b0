//! What the hook and the server share about `messaging_why`: who gets it, its refusals, and its tickets.
//! Spec: §11 "Answers"
//!
//! Only the hook can tell a subagent's call from its parent's. So it leaves a ticket for each call that it lets pass, and the
//! server refuses a call without one. That also covers a window whose hooks do not run.

use messaging_ipc::methods::why::WhyRefusal;
use serde_json::Value;

use crate::approval;
use crate::session_file::LoadedSessionFile;
use crate::table::Harness;

/// The tool's name.
pub const TOOL: &str = "messaging_why";

/// Codex does not name its tools to the model, so the introduction has to.
pub(crate) const INTRODUCTION: &str = " Asked why code is as it is, call messaging_why with a file, FILE:LINE or commit: it finds the conversation that wrote it.";

pub(crate) const IN_SUBAGENT: &str = "messaging_why is not for subagents. The main conversation can call it, or your person can run `messaging why FILE:LINE` in a terminal.";

/// Whether a harness has saved conversations that we can read.
#[must_use]
pub const fn is_offered_by(harness: Harness) -> bool {
    matches!(harness, Harness::ClaudeCode | Harness::Codex)
}

/// Returns the cause of a refusal, and what the person can do.
#[must_use]
pub const fn describe_refusal(refusal: WhyRefusal) -> (&'static str, &'static str) {
    match refusal {
        WhyRefusal::NotOwnWindow => (
            "saved conversations are shown only in a window that your person has started, and not to a worker",
            "tell your person to run `messaging why FILE:LINE` in a terminal.",
        ),
        WhyRefusal::ColleaguesTurn => (
            "saved conversations are not shown in a turn that has another person's message",
            "tell your person to ask again in a new prompt, or to run `messaging why FILE:LINE` in a terminal. They can answer a colleague with `messaging answer`.",
        ),
        WhyRefusal::UntrustedText => (
            "saved conversations are not shown in a conversation that has a colleague's request",
            "tell your person to type /clear and ask again, or to run `messaging why FILE:LINE` in a terminal. They can answer a colleague with `messaging answer`.",
        ),
        _ => (
            "messaging cannot tell whose turn this is, so it shows no saved conversations",
            "tell your person to run `messaging why FILE:LINE` in a terminal, and `messaging doctor` to check this window's hooks and the daemon.",
        ),
    }
}

/// Consumes the ticket of a call. Returns false if the hook has left none.
#[must_use]
pub fn take_ticket(session_file: &LoadedSessionFile, arguments: &Value) -> bool {
    approval::remove_ticket(session_file, ticket_text(arguments)).is_some()
}

pub(crate) fn ticket_text(arguments: &Value) -> String {
    format!("{TOOL} {}", arguments["place"])
}
