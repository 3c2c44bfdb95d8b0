//! Reads and writes the sentences that versions before 0.6.0 use in place of fields.
//! Spec: §8.2

use messaging_core::peer_text::PeerText;

use crate::exposure::WARNING;
use crate::latest::{HoldReasons, ListRequests};
use crate::shapes::{HeldAsk, TaskStatus};

const OUTGOING: &str = "outgoing to ";
const JUDGE: &str = "Judge: ";

/// Words the reasons as a released client expects them.
pub(crate) fn write_hold_reason(reasons: &HoldReasons) -> Option<PeerText> {
    if let Some(call) = &reasons.stopped_call {
        return Some(format!("{} {}", ListRequests::STOPPED, call.as_untrusted()).into());
    }

    // Such a client would take the judge's words for ours if they started like ours.
    let verdict = reasons.describe_verdict().map(|verdict| {
        let imitates = [ListRequests::STOPPED, WARNING, OUTGOING]
            .iter()
            .any(|start| verdict.starts_with(start));
        if imitates || reasons.exposed || reasons.cause.is_some() {
            format!("{JUDGE}{verdict}")
        } else {
            verdict
        }
    });
    let parts = [
        reasons.exposed.then(|| WARNING.to_owned()),
        reasons.outgoing_to.as_ref().map(|to| format!("{OUTGOING}{}:", to.as_untrusted())),
        reasons.cause.map(|cause| cause.meaning().to_owned()),
        verdict,
    ];
    parts.into_iter().flatten().reduce(|text, part| text + " " + &part).map(PeerText::new)
}

/// Splits an older daemon's `reason`.
pub(crate) fn read_hold_reason(request: &HeldAsk) -> HoldReasons {
    let mut reasons = HoldReasons::default();
    let Some(mut text) = request.reason.as_ref().map(PeerText::as_untrusted) else {
        return reasons;
    };
    if let Some(call) = text.strip_prefix(ListRequests::STOPPED) {
        reasons.stopped_call = Some(call.trim_start().into());
        return reasons;
    }

    if let Some(rest) = text.strip_prefix(WARNING) {
        reasons.exposed = true;
        text = rest.trim_start().trim_start_matches(JUDGE);
    }
    if let Some((to, rest)) = text.strip_prefix(OUTGOING).and_then(|rest| rest.split_once(": ")) {
        reasons.outgoing_to = Some(to.into());
        text = rest;
    }
    reasons.judge = (!text.is_empty()).then(|| text.into());
    reasons
}

/// Whether an older daemon's status text says that a cancel is unconfirmed.
pub(crate) fn says_cancel_pending(text: &str) -> bool {
    text.ends_with(TaskStatus::CANCEL_PENDING)
}
