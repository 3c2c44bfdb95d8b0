//! Decides whether a hook event proves that the model received the text that earlier hooks offered
//! it.
//! Spec: §11 "After-tool delivery"
//!
//! An offer is text that a hook printed for the model. Offers are *sealed* when the harness is
//! about to send a request that contains them. The next event that the model caused then proves
//! that the request was sent. Without sealing, a later event proves nothing, because both events
//! may belong to one batch of tools.

use std::path::{Path, PathBuf};

use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::input::{Harness, HookEvent, HookEventKind};
use crate::table::codex;

/// The state of a conversation's current turn.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AgentTurnState {
    /// A turn began and did not end normally.
    open: bool,
    /// That turn was stopped or failed.
    interrupted: bool,
    /// It failed, so its person did not stop it.
    failed: bool,
    /// Its stop hook waits for workers.
    waiting: bool,
    /// The harness's id of the running turn.
    id: Option<String>,
    /// The conversation's transcript, and its length at this turn's prompt.
    transcript: Option<(PathBuf, u64)>,
    /// Set if mail started the turn, and the harness may skip its stop hook.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) woken: Option<WokenTurn>,
    /// The daemon's mark (a position in the news) up to which offers are sealed.
    sealed: Option<u64>,
    /// The transcript's length when the offers were sealed, if that happened inside a script.
    sealed_at: Option<u64>,
    /// The highest mark up to which the model is known to have received the offers.
    confirmed: u64,
    /// Running subagents whose events look like the agent's own.
    subagents: u32,
}

/// A turn that mail started, and whose stop hook has not run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WokenTurn {
    pub(crate) began: Ms,
    /// The conversation's transcript, and when the harness last reported that it is idle.
    pub(crate) idle: Option<(PathBuf, Ms)>,
}

/// An end of a turn for which the harness runs no hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum UnreportedTurnEnd {
    Interrupted,
    /// The turn failed with this error.
    Failed(String),
    /// The model finished with this text.
    Answered(String),
}

/// What an event proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NewsDeliveryProof {
    /// Nothing new.
    None,
    /// The model got the offers up to this mark, or all of them for `None`.
    Sent(Option<u64>),
    /// The model may never get the unconfirmed offers.
    Lost,
}

/// What a hook does at an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HookTurnStep {
    pub(crate) proof: NewsDeliveryProof,
    /// Text printed now reaches the agent's model.
    pub(crate) shows: bool,
    /// The next request contains everything that was offered so far.
    pub(crate) seals: bool,
}

const SILENT: HookTurnStep =
    HookTurnStep { proof: NewsDeliveryProof::None, shows: false, seals: false };

impl AgentTurnState {
    /// Whether a turn began and did not end normally.
    pub(crate) const fn is_unfinished(&self) -> bool {
        self.open
    }

    /// Whether the agent is busy.
    pub(crate) const fn is_running(&self) -> bool {
        (self.open || self.waiting) && !self.interrupted
    }

    /// Whether Esc ended the last turn.
    pub(crate) const fn is_interrupted(&self) -> bool {
        self.interrupted && !self.failed
    }

    /// Returns the conversation's transcript, and its length at this turn's prompt.
    pub(crate) fn transcript(&self) -> Option<(&Path, u64)> {
        self.transcript.as_ref().map(|(path, length)| (path.as_path(), *length))
    }

    /// Updates the turn for an event, and returns what the hook should do.
    pub(crate) fn apply_event(&mut self, harness: Harness, event: &HookEvent) -> HookTurnStep {
        let hooks = &harness.row().hooks;
        match &event.kind {
            HookEventKind::Start { .. } => {
                self.sealed = None;
                HookTurnStep {
                    proof: NewsDeliveryProof::Lost,
                    shows: event.takes_text,
                    seals: false,
                }
            }
            // A prompt typed during a turn waits in a queue, and can be withdrawn.
            HookEventKind::Prompt(_) if event.turn.is_some() && event.turn == self.id => SILENT,
            HookEventKind::Prompt(_) => {
                let proof = if !self.open {
                    NewsDeliveryProof::None
                } else if hooks.keeps_interrupted_text && event.turn.is_none() {
                    // Without turn ids an interrupted turn looks like a running one, but the text
                    // of either is sent along with this prompt.
                    NewsDeliveryProof::Sent(None)
                } else {
                    NewsDeliveryProof::Lost
                };
                let path = if hooks.silent_end.is_some() { event.transcript.clone() } else { None };
                let transcript_len = path
                    .as_ref()
                    .and_then(|path| path.metadata().ok())
                    .map_or(0, |metadata| metadata.len());
                let transcript = path.map(|path| (path, transcript_len));
                *self = Self {
                    open: true,
                    id: event.turn.clone(),
                    transcript,
                    confirmed: self.confirmed,
                    ..Self::default()
                };
                HookTurnStep { proof, shows: event.takes_text, seals: true }
            }
            HookEventKind::SubagentStart => {
                let proof = if self.subagents == 0 {
                    self.proof_from_model_event(event)
                } else {
                    NewsDeliveryProof::None
                };
                self.subagents = self.subagents.saturating_add(1);
                HookTurnStep { proof, ..SILENT }
            }
            // The subagent's start was not reported, so it may have received the offers instead.
            HookEventKind::SubagentEnd if self.subagents == 0 => {
                self.sealed = None;
                HookTurnStep {
                    proof: NewsDeliveryProof::Lost,
                    shows: event.takes_text,
                    seals: false,
                }
            }
            HookEventKind::SubagentEnd => {
                self.subagents -= 1;
                HookTurnStep { shows: self.subagents == 0 && event.takes_text, ..SILENT }
            }
            HookEventKind::Tool { .. } | HookEventKind::BeforeModel if self.subagents > 0 => SILENT,
            HookEventKind::Tool { ours } | HookEventKind::Batch { ours } => {
                self.open = true;
                self.interrupted = false;
                self.id = event.turn.clone();
                let is_batch = matches!(event.kind, HookEventKind::Batch { .. });
                HookTurnStep {
                    proof: self.proof_from_model_event(event),
                    // The results of our own tools already include the news.
                    shows: !ours && event.takes_text,
                    seals: is_batch || hooks.runs_scripts,
                }
            }
            HookEventKind::BeforeModel => HookTurnStep { seals: true, ..SILENT },
            HookEventKind::Stop { .. } => {
                *self = Self { confirmed: self.confirmed, ..Self::default() };
                HookTurnStep {
                    proof: NewsDeliveryProof::Sent(None),
                    shows: event.takes_text,
                    seals: true,
                }
            }
            // Leave the offers unconfirmed until the next prompt. Retracting them now would wake
            // the agent right after its person stopped it.
            HookEventKind::Interrupt => {
                self.interrupted = true;
                self.failed |= event.failure.is_some();
                self.id = None;
                self.sealed = None;
                self.subagents = 0;
                SILENT
            }
            HookEventKind::End
            | HookEventKind::FolderChanged
            | HookEventKind::FormAnswer(_)
            | HookEventKind::BeforeStop
            | HookEventKind::BeforeTool { .. }
            | HookEventKind::Permission { .. } => SILENT,
        }
    }

    /// Records when mail starts a turn, and when the harness becomes idle without having stopped that turn.
    pub(crate) fn track_wake(&mut self, event: &HookEvent, now: Ms) {
        match (&event.kind, &mut self.woken) {
            (HookEventKind::Prompt(_), _) if !event.kind.is_human_prompt() => {
                self.woken = Some(WokenTurn { began: now, idle: None });
            }
            (HookEventKind::Interrupt, _) if event.failure.is_some() => self.woken = None,
            (HookEventKind::Interrupt, Some(woken)) => {
                woken.idle = event.transcript.clone().map(|path| (path, now));
            }
            _ => {}
        }
    }

    /// Returns the proof given by an event that the model caused.
    fn proof_from_model_event(&mut self, event: &HookEvent) -> NewsDeliveryProof {
        let is_new_request = |length| {
            event
                .transcript
                .as_ref()
                .is_some_and(|path| codex::inspect::was_model_called_since(path, length))
        };
        match self.sealed.take() {
            Some(mark) if self.sealed_at.is_none_or(is_new_request) => {
                self.confirmed = mark;
                NewsDeliveryProof::Sent(Some(mark))
            }
            _ => NewsDeliveryProof::None,
        }
    }

    /// Records that the stop is waiting for workers, until the next prompt or stop.
    pub(crate) const fn mark_waiting(&mut self) {
        self.waiting = true;
    }

    /// Records that a stop was held. If the harness may ignore a hold, the turn stays open, so that
    /// a following prompt shows the text again.
    pub(crate) fn record_held_stop(&mut self, harness: Harness, event: &HookEvent) {
        if harness.row().hooks.may_ignore_hold {
            self.open = true;
            self.id = event.turn.clone();
        }
    }

    /// Seals the offers up to `mark`.
    pub(crate) fn seal_pending_deliveries(
        &mut self,
        harness: Harness,
        event: &HookEvent,
        mark: u64,
    ) {
        // Most events offer nothing new. Sealing nothing then saves the next hook a call to the
        // daemon.
        self.sealed = (mark > self.confirmed).then_some(mark);
        let is_in_script =
            harness.row().hooks.runs_scripts && matches!(event.kind, HookEventKind::Tool { .. });
        let transcript_len = || Some(std::fs::metadata(event.transcript.as_ref()?).ok()?.len());
        self.sealed_at =
            (is_in_script && self.sealed.is_some()).then(|| transcript_len().unwrap_or(u64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs events, sealing with the event's number, and returns each event's proof.
    fn proofs(
        harness: Harness,
        events: &[(HookEventKind, Option<&str>)],
    ) -> Vec<NewsDeliveryProof> {
        let mut turn = AgentTurnState::default();
        let run = |((kind, id), number): (&(HookEventKind, Option<&str>), u64)| {
            let event =
                HookEvent { turn: id.map(Into::into), ..HookEvent::new("c", "x", kind.clone()) };
            let step = turn.apply_event(harness, &event);
            if step.seals {
                turn.seal_pending_deliveries(harness, &event, number);
            }
            step.proof
        };
        events.iter().zip(1..).map(run).collect()
    }

    const TOOL: HookEventKind = HookEventKind::Tool { ours: false };
    const BATCH: HookEventKind = HookEventKind::Batch { ours: false };
    const STOP: HookEventKind = HookEventKind::Stop { going_on: false };
    const PROMPT: HookEventKind = HookEventKind::Prompt(String::new());
    const NONE: NewsDeliveryProof = NewsDeliveryProof::None;

    fn sent(mark: u64) -> NewsDeliveryProof {
        NewsDeliveryProof::Sent(Some(mark))
    }

    #[test]
    fn tool_of_the_same_batch_does_not_prove_the_model_saw_the_mail() {
        let events = [PROMPT, TOOL, TOOL, BATCH, TOOL, TOOL, STOP].map(|kind| (kind, Some("a")));
        assert_eq!(
            proofs(Harness::ClaudeCode, &events),
            [NONE, sent(1), NONE, NONE, sent(4), NONE, NewsDeliveryProof::Sent(None)]
        );
        let events =
            [PROMPT, TOOL, TOOL, HookEventKind::BeforeModel, TOOL].map(|kind| (kind, None));
        assert_eq!(proofs(Harness::Gemini, &events), [NONE, sent(1), NONE, NONE, sent(4)]);
        let events = [PROMPT, TOOL, TOOL, TOOL].map(|kind| (kind, Some("a")));
        assert_eq!(proofs(Harness::Codex, &events), [NONE, sent(1), NONE, NONE], "no transcript");
    }

    /// OpenCode also asks after a compaction's summary, and after a stream that has only an error.
    #[test]
    fn asking_about_a_stop_does_not_prove_the_model_saw_the_mail() {
        let events = [PROMPT, HookEventKind::BeforeModel, HookEventKind::BeforeStop];
        assert_eq!(proofs(Harness::Opencode, &events.map(|kind| (kind, None))), [NONE, NONE, NONE]);
    }

    #[test]
    fn an_interrupted_turn_loses_its_offers_and_a_queued_prompt_does_not() {
        let events = [(PROMPT, Some("a")), (PROMPT, Some("a")), (PROMPT, Some("b"))];
        assert_eq!(proofs(Harness::ClaudeCode, &events), [NONE, NONE, NewsDeliveryProof::Lost]);
        let events =
            [PROMPT, HookEventKind::Interrupt, PROMPT, STOP, PROMPT].map(|kind| (kind, None));
        assert_eq!(
            proofs(Harness::Opencode, &events),
            [NONE, NONE, NewsDeliveryProof::Lost, NewsDeliveryProof::Sent(None), NONE]
        );
    }

    #[test]
    fn a_hold_that_claude_code_ignores_loses_its_offers() {
        let event =
            |kind, id: &str| HookEvent { turn: Some(id.into()), ..HookEvent::new("c", "x", kind) };
        let mut turn = AgentTurnState::default();
        turn.apply_event(Harness::ClaudeCode, &event(STOP, "a"));
        turn.record_held_stop(Harness::ClaudeCode, &event(STOP, "a"));
        assert_eq!(
            turn.apply_event(Harness::ClaudeCode, &event(PROMPT, "b")).proof,
            NewsDeliveryProof::Lost
        );
    }

    #[test]
    fn subagent_events_do_not_prove_the_model_saw_the_mail() {
        let start = HookEventKind::SubagentStart;
        let end = HookEventKind::SubagentEnd;
        let model = HookEventKind::BeforeModel;
        let events = [PROMPT, TOOL, start, model, TOOL, end.clone(), TOOL].map(|kind| (kind, None));
        assert_eq!(proofs(Harness::Gemini, &events), [NONE, sent(1), NONE, NONE, NONE, NONE, NONE]);
        let events = [PROMPT, TOOL, end].map(|kind| (kind, None));
        assert_eq!(proofs(Harness::Gemini, &events), [NONE, sent(1), NewsDeliveryProof::Lost]);
    }
}
