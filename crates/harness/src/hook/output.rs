//! Gives the harness a hook's answer in a way that it will not ignore.
//! Spec: §11 "Clients"
//!
//! Text from a shell's start-up file spoils the JSON on standard output. A refusal then goes to standard error, with status 2.

use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use super::HookHandler;
use crate::input::{HookEvent, HookEventKind};

const CONTEXT: &str = "/hookSpecificOutput/additionalContext";

/// The standard streams of a hook, which can answer only once.
#[derive(Default)]
pub(super) struct HookStreams {
    is_claimed: AtomicBool,
    has_refused: AtomicBool,
}

/// What a hook writes.
pub(super) struct HookOutput {
    text: String,
    refusal: Option<String>,
}

impl HookStreams {
    /// Returns true for the first caller only.
    pub(super) fn claim(&self) -> bool {
        !self.is_claimed.swap(true, Ordering::SeqCst)
    }

    pub(super) fn write(&self, output: &HookOutput) -> bool {
        if let Some(reason) = &output.refusal {
            self.has_refused.store(true, Ordering::SeqCst);
            let _ = writeln!(std::io::stderr(), "{reason}");
        }

        let mut stdout = std::io::stdout().lock();
        writeln!(stdout, "{}", output.text).and_then(|()| stdout.flush()).is_ok()
    }

    pub(super) fn exit(&self) -> ! {
        std::process::exit(if self.has_refused.load(Ordering::SeqCst) { 2 } else { 0 })
    }
}

impl HookEvent {
    /// Gives up what only JSON can do. `takes_plain_text` says whether the harness passes a prompt hook's other output to the model.
    pub(super) fn limit_to_plain_output(&mut self, takes_plain_text: bool) {
        self.takes_json = false;
        match &mut self.kind {
            HookEventKind::Start { .. } | HookEventKind::Prompt(_) => {
                self.takes_text &= takes_plain_text
            }
            HookEventKind::Tool { .. } | HookEventKind::Batch { .. } => self.takes_text = false,
            HookEventKind::Permission { can_answer } => *can_answer = false,
            _ => {}
        }
    }
}

impl HookHandler<'_> {
    /// Returns `None` if the harness could not be told what the document says.
    pub(super) fn encode(&self, document: &Value) -> Option<HookOutput> {
        let mut output = HookOutput {
            text: document.to_string(),
            refusal: self.refusal_in(document).map(str::to_owned),
        };

        if self.event.takes_json {
            // A start-up file may print only now and then, and a refusal must hold then too.
            let uses_login_shell = self.harness.row().hooks.uses_login_shell;
            let needs_status = || {
                if self.is_before_tool() {
                    uses_login_shell || self.harness.runs_persons_script()
                } else {
                    uses_login_shell && self.event.kind.is_line_prompt()
                }
            };
            output.refusal.take_if(|_| !needs_status());
        } else if output.refusal.is_none() {
            output.text = document.pointer(CONTEXT)?.as_str()?.to_owned();
        }
        Some(output)
    }

    /// Returns the reason with which a document stops a call, a prompt or a turn's end.
    fn refusal_in<'d>(&self, document: &'d Value) -> Option<&'d str> {
        let specific = document.get("hookSpecificOutput").unwrap_or(document);
        let reason = if specific["permissionDecision"] == "deny" {
            &specific["permissionDecisionReason"]
        } else if matches!(self.event.kind, HookEventKind::Stop { .. }) {
            document.get("reason").or(document.pointer(CONTEXT))?
        } else {
            document.get("reason")?
        };
        reason.as_str()
    }
}
