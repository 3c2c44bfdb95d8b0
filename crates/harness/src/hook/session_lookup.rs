//! Finds the session file that a hook acts for.
//! Spec: §11 "After-tool delivery"

use messaging_client::Place;
use messaging_runtime::log::diagnostics::LogFailure as _;

use crate::hook_state::read_unlocked;
use crate::input::{Harness, HookEvent, HookEventKind};
use crate::session_file::{self, LoadedSessionFile, conversations};
use crate::table::WakeMethod;

/// Finds an event's session file: that of an MCP server started by the same harness, or of the worker that
/// is an ancestor of this process.
pub(super) fn find_session_file(
    harness: Harness,
    place: &Place,
    event: &HookEvent,
) -> Option<LoadedSessionFile> {
    let mut servers = session_file::of_this_host(place);
    servers.retain(|session_file| !session_file.is_held_by_keeper());
    if servers.is_empty() && event.failure.is_some() {
        // Qwen Code runs the hook for a failure below a process of its own.
        servers = session_file::of_conversations(place, std::slice::from_ref(&event.conversation));
    }

    // A harness that runs another's hooks would drop their output, and the mail in it.
    servers.retain(|session_file| {
        Harness::parse(session_file.record.agent.as_str()).is_none_or(|own| own == harness)
    });

    let candidates = servers.len();
    let chosen = choose_session_file(harness, servers, event);
    let found = chosen
        .filter(|session_file| !session_file.record.is_worker)
        .or_else(|| session_file::worker::find_hook_worker(place));
    if found.is_none() {
        let cause = match candidates {
            0 => "this harness has started no MCP server of ours, or its session file is unusable",
            _ => "none of this harness's MCP servers belongs to this conversation",
        };
        tracing::debug!(event = "hook.no_session", cause);
    }
    // An ACP worker's keeper raises its events, so its own hooks would repeat them.
    found.filter(|session_file| !session_file::worker::speaks_acp(&session_file.record))
}

/// Chooses an event's session file from those whose servers this harness runs. Returns `None` if it is
/// ambiguous.
pub(super) fn choose_session_file(
    harness: Harness,
    mut session_files: Vec<LoadedSessionFile>,
    event: &HookEvent,
) -> Option<LoadedSessionFile> {
    if let Some(at) = session_files
        .iter()
        .position(|session_file| session_file.is_for_conversation(&event.conversation))
    {
        return Some(session_files.swap_remove(at));
    }
    if harness.row().hooks.shares_server {
        return claim_session_file(harness, session_files, event);
    }
    let (mut free, mut taken): (Vec<_>, Vec<_>) = session_files
        .into_iter()
        .partition(|session_file| read_unlocked(&session_file.shown).conversation.is_none());
    let starts_afresh = match event.kind {
        HookEventKind::Start { afresh } => Some(afresh),
        _ => None,
    };
    match (free.len(), taken.len(), starts_afresh) {
        (1, 0, _) | (1, _, Some(true)) => free.pop(),
        // The process switched to another conversation.
        (0, 1, Some(false)) => taken.pop(),
        // A subagent may have a conversation id of its own.
        (0, 1, _) if event.is_subagents => taken.pop(),
        (0, 1, _) if harness.row().hooks.follows_prompts && event.kind.is_human_prompt() => {
            taken.pop()
        }
        _ => None,
    }
}

/// Claims a session file for a new conversation, at the server that runs in its folder.
fn claim_session_file(
    harness: Harness,
    mut servers: Vec<LoadedSessionFile>,
    event: &HookEvent,
) -> Option<LoadedSessionFile> {
    if matches!(
        event.kind,
        HookEventKind::Stop { .. } | HookEventKind::Interrupt | HookEventKind::End
    ) {
        return None;
    }
    servers.retain(|session_file| session_file.record.beside.is_none());
    // A Codex process that serves a single window has only one MCP server, so use it whichever
    // folder the settings make it run in.
    let is_sole_standalone_server = harness.row().wake == Some(WakeMethod::Queue)
        && servers.len() == 1
        && servers.first()?.host().is_some_and(|host| !host.has_argument(&["app-server"]));
    if !is_sole_standalone_server && let Some(cwd) = &event.cwd {
        let cwd = messaging_runtime::files::real(cwd).ok_or_log("find the agent's folder")?;
        servers
            .retain(|session_file| session_file.record.cwd.as_ref().is_none_or(|own| *own == cwd));
    }
    // If each conversation starts its own server, the new conversation's server is the one that has
    // no conversation yet.
    let unclaimed_file = servers
        .iter()
        .find(|session_file| read_unlocked(&session_file.shown).conversation.is_none());
    conversations::claim_session_file(unclaimed_file.or(servers.first())?, &event.conversation)
}
