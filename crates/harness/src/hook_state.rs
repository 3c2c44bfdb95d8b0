//! Stores what the hooks of one session remember between events.
//! Spec: §11 "After-tool delivery"

use std::collections::BTreeMap;
use std::io::{Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use messaging_client::Place;
use messaging_core::ids::{PersonId, SessionName};
use messaging_core::time::Ms;
use messaging_ipc::scalars::SessionKey;
use messaging_runtime::lock::FileLockGuard;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde::{Deserialize, Serialize};

use crate::input::{HookEvent, HookEventKind};
use crate::turn::{AgentTurnState, NewsDeliveryProof};
use crate::{folder, session_file};

/// The state that a session's hooks keep between events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HookState {
    /// The harness's id of the conversation that the session is in.
    pub conversation: Option<String>,
    /// Whether it has replaced another conversation, whose allowed follow-ups the daemon has yet to end.
    pub was_cleared: bool,
    /// What a prompt has proved about the unfinished turn before it, until the daemon has heard. A busy daemon can miss
    /// the prompt's hook, and would then take the new turn's words for the answer to the old turn's request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unreported_interruption: Option<NewsDeliveryProof>,
    /// Whether the conversation has been shown the introduction to the tools.
    pub introduced: bool,
    /// Whether the conversation has been shown the explanation of the tags around untrusted text.
    pub explained: bool,
    /// The key that marks the person's own words.
    pub key: Option<String>,
    /// The hash of the conversation's last summary, for harnesses in which nothing else reveals a
    /// compaction.
    pub summary: Option<String>,
    /// The harness's id of the last prompt that a hook has handled.
    pub prompt: Option<String>,
    /// The hashes of the questions about files that the harness was told to ask, newest first.
    pub tickets: Vec<String>,
    /// The number of prompts that programs have sent since the person last wrote.
    pub wakes: u32,
    /// The reminder to show with the next prompt. It is set when the hook starts a new turn instead
    /// of keeping the old one from ending.
    pub reminder: Option<PendingReminder>,
    /// How often a turn was kept from ending for an awaited answer or a chosen sender's mail, since
    /// the person last wrote.
    pub holds: u32,
    /// How often a turn was kept from ending for each other reason, since the person last wrote.
    pub stops: BlockedStopCounts,
    /// The start time of the latest worker permission prompt that the agent was told about.
    pub stuck_since: Option<Ms>,
    /// The start time of each worker's last permission prompt for which `messaging wait` returned.
    pub reported_prompts: BTreeMap<SessionName, Ms>,
    /// When each running background command was first seen, by the harness's id.
    pub background: BTreeMap<String, Ms>,
    /// Whether mail can start a turn once this one has ended.
    pub can_wake: bool,
    /// The lines about collisions that the next note shows.
    pub collisions: Vec<String>,
    /// The lines about other teams that the window has yet to show.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) team_lines: Vec<String>,
    /// The time of each other team's news that has had its line, by the number of its home.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) team_news: BTreeMap<u8, std::time::SystemTime>,
    /// The number of the other team in whose folder the agent works.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) visited_team: Option<u8>,
    /// The state of the conversation's turn.
    pub turn: AgentTurnState,
    /// The state of each separate turn that is running for a guarded sender, by person.
    pub peers: BTreeMap<PersonId, AgentTurnState>,
    /// The start of each prompt that the agent has scheduled.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scheduled_prompts: Vec<String>,
    /// The git folder of a window that has changed its worktree. That worktree may be gone when the window leaves it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository: Option<PathBuf>,
}

/// A reminder that waits for the next prompt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PendingReminder {
    /// The text for the model.
    pub(crate) text: String,
    /// The lines for the window.
    pub(crate) lines: Vec<String>,
    /// Whether a waiter has started a turn for it.
    pub(crate) has_woken: bool,
}

/// How often a turn was kept from ending, by reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BlockedStopCounts {
    /// For a parent's messages.
    pub steers: u32,
    /// For mail and results of workers.
    pub workers: u32,
}

const SCHEDULING_TOOLS: [&str; 3] = ["CronCreate", "ScheduleWakeup", "cron_create"];
const MAX_SCHEDULES: usize = 64;

/// Cuts a prompt, because Claude Code lists only the start of a long one.
fn prompt_start(prompt: &str) -> String {
    prompt.trim().chars().take(60).collect()
}

impl HookState {
    /// Resets the state for a new conversation.
    pub fn begin_conversation(&mut self, conversation: &str) {
        *self = Self {
            conversation: Some(conversation.to_owned()),
            was_cleared: self.conversation.is_some(),
            repository: self.repository.take(),
            ..Self::default()
        };
    }

    /// Records a prompt, and resets the introduction and explanation flags if the model's context
    /// may have lost those texts.
    pub(crate) fn record_event(&mut self, event: &HookEvent, proof: NewsDeliveryProof) {
        if let HookEventKind::Prompt(_) = event.kind {
            self.prompt.clone_from(&event.turn);
            self.wakes = if event.kind.is_human_prompt() { 0 } else { self.wakes.wrapping_add(1) };
        }
        let is_compacted = event.summary.is_some() && event.summary != self.summary;
        if is_compacted {
            self.summary.clone_from(&event.summary);
        }
        self.introduced &= !is_compacted && !matches!(event.kind, HookEventKind::Start { .. });
        self.explained &= !is_compacted && proof != NewsDeliveryProof::Lost;
        self.record_schedules(event);
    }

    fn record_schedules(&mut self, event: &HookEvent) {
        let calls = event.call.iter().chain(&event.batch);
        let created = calls
            .filter(|call| SCHEDULING_TOOLS.contains(&call.tool.as_str()))
            .filter_map(|call| call.input["prompt"].as_str());
        for start in
            created.chain(event.scheduled_prompts.iter().map(String::as_str)).map(prompt_start)
        {
            self.scheduled_prompts.retain(|known| *known != start);
            self.scheduled_prompts.insert(0, start);
        }
        self.scheduled_prompts.truncate(MAX_SCHEDULES);
    }

    /// Whether a timer has submitted this event's prompt. Not every version of a harness says so.
    pub(crate) fn is_scheduled(&self, event: &HookEvent) -> bool {
        let HookEventKind::Prompt(prompt) = &event.kind else { return event.is_scheduled };
        let start = prompt_start(prompt);
        // Claude Code expands a placeholder such as `<<autonomous-loop>>` into instructions under a heading.
        let has_placeholder = self.scheduled_prompts.iter().any(|known| known.starts_with("<<"));
        let is_expanded = start.starts_with("# ") && (has_placeholder || start.contains("loop"));
        event.is_scheduled || is_expanded || self.scheduled_prompts.contains(&start)
    }

    /// Records which background commands run at the end of a turn.
    pub(crate) fn set_background(&mut self, running: &[String], now: Ms) {
        self.background.retain(|id, _| running.contains(id));
        for id in running {
            self.background.entry(id.clone()).or_insert(now);
        }
    }
}

/// The file of a session's [`HookState`], locked for this process.
#[derive(Debug)]
pub struct LockedHookState {
    locked: FileLockGuard,
    /// The file's contents.
    pub shown: HookState,
}

impl LockedHookState {
    /// Opens and locks the file, creating it if needed. Returns `None` if another hook of the
    /// session holds the lock.
    #[must_use]
    pub fn open(path: &Path) -> Option<Self> {
        Self::open_by(path, Instant::now())
    }

    /// Like `open`, but waits until `until` for another hook of the session to finish.
    pub(crate) fn open_by(path: &Path, until: Instant) -> Option<Self> {
        let mut locked = loop {
            match FileLockGuard::take(folder::open(path, true)?) {
                Err(_) if Instant::now() < until => std::thread::sleep(Duration::from_millis(1)),
                taken => break taken.ok_or_log("lock the hook's state")?,
            }
        };

        let hook_state = parse(folder::read_open(locked.file()));
        Some(Self { locked, shown: hook_state })
    }

    /// Writes the state to the file.
    pub fn save(&mut self) -> std::io::Result<()> {
        let mut text = serde_json::to_vec(&self.shown)?;
        let file = self.locked.file();
        // Pad the file instead of truncating it, so that a reader without the lock never finds it
        // empty.
        let length = usize::try_from(file.metadata()?.len()).unwrap_or_default();
        text.resize(text.len().max(length), b' ');
        file.rewind()?;
        file.write_all(&text)
    }
}

/// Claims the pending wake for a reminder, and returns whether there was one. Only one of several
/// callers gets true.
pub(crate) fn take_wake(path: &Path) -> bool {
    let take_reminder = || {
        // Most calls find none, and need no lock.
        read_unlocked(path).reminder?;
        let mut locked_state =
            LockedHookState::open_by(path, Instant::now() + Duration::from_secs(1))?;
        locked_state.shown.reminder.as_mut().filter(|reminder| !reminder.has_woken)?.has_woken =
            true;
        locked_state.save().ok_or_log("save the hook's state")
    };
    take_reminder().is_some()
}

/// Records that an agent is told of its workers' permission prompts, and returns whether one is new
/// to it. Returns `None` if the session's state cannot be written.
#[must_use]
pub fn report_prompts(
    place: &Place,
    key: &SessionKey,
    prompts: &BTreeMap<SessionName, Ms>,
) -> Option<bool> {
    let session_file = session_file::all(place)
        .into_iter()
        .find(|session_file| session_file.record.key == *key)?;
    let reported_prompts = read_unlocked(&session_file.shown).reported_prompts;
    if prompts.iter().all(|(worker, since)| reported_prompts.get(worker) == Some(since)) {
        return Some(false);
    }

    let mut locked_state =
        LockedHookState::open_by(&session_file.shown, Instant::now() + Duration::from_secs(1))?;
    locked_state.shown.reported_prompts.extend(prompts.clone());
    locked_state.save().ok_or_log("save the hook's state").map(|()| true)
}

/// Reads a state file without locking it.
#[must_use]
pub fn read_unlocked(path: &Path) -> HookState {
    parse(folder::read(path))
}

/// Parses a state file. A partially written file gives the default state, so entries are shown
/// again.
fn parse(text: Option<String>) -> HookState {
    text.filter(|text| !text.is_empty())
        .and_then(|text| serde_json::from_str(&text).ok_or_log("parse the hook's state"))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shown_file_is_locked_by_one_hook_and_reads_as_empty_if_truncated() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.shown");
        let mut held = LockedHookState::open(&path).unwrap();
        assert!(LockedHookState::open(&path).is_none());
        held.shown.begin_conversation("conversation");
        held.save().unwrap();
        held.shown.begin_conversation("c");
        held.save().unwrap();
        drop(held);
        assert_eq!(LockedHookState::open(&path).unwrap().shown.conversation.as_deref(), Some("c"));
        std::fs::write(&path, "{\"conversation\":\"c").unwrap();
        assert_eq!(read_unlocked(&path), HookState::default());
    }
}
