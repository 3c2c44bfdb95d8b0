//! Reads the output of the judge's command.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::json::{self, utf16_cut};
use messaging_core::peer_text::PeerText;

use super::redaction::JudgeRedactions;
use crate::store::judging::MailJudgeDecision;
use crate::turn::input::JUDGE_OUTPUT_BYTES;

/// The maximum length of a verdict's reason, in UTF-16 units.
const REASON_UNITS: usize = 200;
/// The verdict that lets a message pass without the passages that it quotes.
pub(super) const REDACT: &str = "redact";

/// The output of the judge's command.
pub(super) enum MailJudgeAnswer {
    /// A verdict, its reason, and the passages that the person may remove from a held message.
    Decide(MailJudgeDecision, String, Option<JudgeRedactions>),
    /// The message may pass without these passages. `None` if their list is invalid.
    Redact(Option<JudgeRedactions>),
}

impl MailJudgeAnswer {
    pub(super) fn parse(output: &PeerText) -> Option<Self> {
        let output = output.as_untrusted().trim();
        let Ok(answer) = json::parse(output.as_bytes(), JUDGE_OUTPUT_BYTES) else {
            // A sender can make the judge quote more than is read. That must not count as a failure.
            return output.contains("\"redact").then_some(Self::Redact(None));
        };
        let verdict = answer["verdict"].as_str()?;
        let redactions = &answer["redactions"];
        let has_redactions = !redactions.is_null() && redactions.as_array() != Some(&Vec::new());
        if verdict == REDACT || (verdict == MailJudgeDecision::Pass.as_str() && has_redactions) {
            return Some(Self::Redact(JudgeRedactions::parse(redactions)));
        }

        let reason = answer["reason"].as_str().filter(|reason| !reason.trim().is_empty());
        let reason = utf16_cut(reason.unwrap_or("the judge gave no reason"), REASON_UNITS);
        Some(Self::Decide(
            MailJudgeDecision::parse(verdict)?,
            reason.to_owned(),
            JudgeRedactions::parse(redactions),
        ))
    }
}
