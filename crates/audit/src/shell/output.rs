//! The program's output, as text for people or JSON for scripts.

use std::io::{self, Write as _};
use std::ops::{Range, RangeInclusive};
use std::path::Path;

use messaging_core::code::Failure;
use messaging_core::ids::MachineId;
use serde_json::{Value, json};

use super::error::AuditError;
use crate::auditor::DirectoryAuditor;
use crate::compare::AuditComparison;
use crate::evidence::{EvidenceStrength, MisbehaviorEvidence};

/// The output printer.
#[derive(Clone, Copy, Debug)]
pub(super) struct AuditPrinter {
    /// Whether to print JSON.
    pub(super) json: bool,
}

impl AuditPrinter {
    fn print(self, words: &str, value: &Value) {
        let line = if self.json { value.to_string() } else { words.to_owned() };
        // A closed stdout must not end the audit: the files are what matters.
        let _ = writeln!(io::stdout(), "{line}");
    }

    /// Reports the directory's key, and whether it was verified.
    pub(super) fn report_start(self, key: &MachineId, trusted: bool) {
        let message = if trusted {
            format!("Following the directory with key {}.", key.as_str())
        } else {
            format!(
                "Following the directory with key {}.\nThis key is unverified. Next: compare it \
                 with the one your client pins, or give it with --key.",
                key.as_str()
            )
        };
        self.print(&message, &json!({"event": "began", "key": key, "trusted": trusted}));
    }

    /// Reports the public key that the operator has to list.
    pub(super) fn report_auditor_key(self, key: &MachineId) {
        let message = format!("Auditing every person. The relay needs: --auditors {key}");
        self.print(&message, &json!({"event": "auditor", "key": key}));
    }

    /// Reports epochs whose changes could not be checked.
    pub(super) fn report_unaudited(self, epochs: &Range<u64>) {
        let first = epochs.start;
        let last = epochs.end.saturating_sub(1);
        let message = format!(
            "Epochs {first} to {last} are unaudited: the directory did not show all their \
             changes, so they could hide a rollback.\nNext: ask the operator why, then run: \
             messaging-audit acknowledge {first} {last}"
        );
        self.print(&message, &json!({"event": "unaudited", "first": first, "last": last}));
    }

    /// Reports how many gaps were acknowledged, and how many are left.
    pub(super) fn report_acknowledged(self, count: usize, left: usize) {
        let message = format!("Acknowledged {}; {left} left.", pluralize(count, "gap"));
        self.print(
            &message,
            &json!({"event": "acknowledged", "gaps": count, "unacknowledged": left}),
        );
    }

    /// Reports a completed check.
    pub(super) fn report_check(
        self,
        auditor: &DirectoryAuditor,
        unacknowledged: &[RangeInclusive<u64>],
    ) {
        let history = auditor.history();
        let counters = auditor.counters();
        let latest_size = history.latest_head().map_or(0, |(sth, _)| sth.size.get());
        let mut message = format!(
            "{} up to epoch {}. Recorded so far: {}, {}.",
            if unacknowledged.is_empty() { "No problems" } else { "Checked" },
            latest_size.saturating_sub(1),
            pluralize(history.heads().len(), "tree head"),
            pluralize(history.epoch_count(), "epoch"),
        );
        if counters.derived > 0 || counters.others > 0 {
            let total_count = counters.derived.saturating_add(counters.others);
            message.push_str(&format!(
                " Map changes: {total_count}, of which only for the people you follow: {}.",
                counters.derived
            ));
        }
        if counters.missed > 0 {
            message.push_str(&format!(
                " {} appeared and disappeared between two checks.",
                counters.missed
            ));
        }
        let mut event_json = json!({
            "event": "looked", "size": latest_size, "heads": history.heads().len(), "epochs": history.epoch_count(),
            "derived": counters.derived, "others": counters.others, "missed": counters.missed,
            "unacknowledged": unacknowledged.len(),
        });

        if let Some(map) = auditor.map() {
            let gaps = auditor.unaudited_epochs().len();
            message.push_str(&format!(
                " Audited {} up to epoch {}.",
                pluralize(map.person_count(), "person"),
                map.audited_epoch(),
            ));
            event_json["map"] =
                json!({"persons": map.person_count(), "epoch": map.audited_epoch(), "gaps": gaps});
        }
        if let Some(oldest) = unacknowledged.first() {
            message.push_str(&format!(
                " Not acknowledged: {}, starting with epochs {} to {}.",
                pluralize(unacknowledged.len(), "gap"),
                oldest.start(),
                oldest.end()
            ));
        }
        self.print(&message, &event_json);
    }

    /// Reports the result of comparing two files.
    pub(super) fn report_comparison(self, comparison: &AuditComparison) {
        let AuditComparison { compared, apart, evidence } = comparison;
        let mut message = match evidence {
            Some(_) => "The two files record different histories.".to_owned(),
            None if *compared == 0 => "The files cover no common period, so nothing was compared. \
                                       Next: compare again when both have more data."
                .to_owned(),
            None => format!("The files agree in {}.", pluralize(*compared, "tree head")),
        };
        if *apart > 0 && *compared > 0 {
            message.push_str(&format!(
                " {} could not be compared: the other file does not cover that period.",
                pluralize(*apart, "tree head")
            ));
        }
        let event_json = json!({"event": "compared", "compared": compared, "apart": apart, "agree": evidence.is_none()});
        self.print(&message, &event_json);
    }

    /// Reports a lie and where its evidence was saved.
    pub(super) fn report_misbehavior(self, evidence: &MisbehaviorEvidence, path: &Path) {
        let strength = evidence.lie.strength();
        let message = format!(
            "{}\n{}\nThe evidence is in {}.\nNext: keep a copy, and show it to the directory's \
             users and operator. Anyone can check it: messaging-audit verify {}",
            evidence.lie.description(),
            describe_strength(strength),
            path.display(),
            path.display(),
        );
        let event_json = json!({
            "event": "found", "kind": evidence.lie.kind(), "proven": strength == EvidenceStrength::Proven, "evidence": path,
        });
        self.print(&message, &event_json);
    }

    /// Prints evidence that could not be written to a file.
    pub(super) fn report_unsaved_evidence(self, evidence: &MisbehaviorEvidence) {
        let content = evidence.to_value();
        let message = format!(
            "{}\nThe evidence could not be saved.\nNext: copy this line to a file, and run: \
             messaging-audit verify FILE\n{content}",
            evidence.lie.description(),
        );
        self.print(&message, &json!({"event": "unsaved", "content": content}));
    }

    /// Reports that the evidence is valid.
    pub(super) fn report_valid_evidence(
        self,
        evidence: &MisbehaviorEvidence,
        weight: EvidenceStrength,
    ) {
        let message = format!(
            "{}\n{}\nThe evidence is about {}, whose first key is {}.",
            evidence.lie.description(),
            describe_strength(weight),
            evidence.realm.url.as_str(),
            evidence.realm.key.as_str()
        );
        let event_json = json!({
            "event": "verified", "kind": evidence.lie.kind(), "holds": true, "proven": weight == EvidenceStrength::Proven,
            "url": evidence.realm.url, "key": evidence.realm.key,
        });
        self.print(&message, &event_json);
    }

    /// Reports that the evidence proves nothing.
    pub(super) fn report_invalid_evidence(self, evidence: &MisbehaviorEvidence, failure: Failure) {
        let message = format!(
            "The evidence proves nothing against the directory: {} is invalid.",
            failure.at
        );
        let event_json = json!({"event": "verified", "kind": evidence.lie.kind(), "holds": false, "at": failure.at});
        self.print(&message, &event_json);
    }

    /// Reports an error on stderr.
    pub(super) fn report_error(self, error: &AuditError) {
        let mut stderr = io::stderr();
        let _ = if self.json {
            let event_json =
                json!({"event": "failed", "code": error.code(), "message": error.to_string()});
            writeln!(stderr, "{event_json}")
        } else {
            writeln!(stderr, "{}: {error}\nNext: {}", error.code(), error.remedy())
        };
    }
}

fn describe_strength(weight: EvidenceStrength) -> &'static str {
    match weight {
        EvidenceStrength::Proven => {
            "This is proven: the directory's own signatures contradict each other."
        }
        EvidenceStrength::Reported => {
            "Every part is authentic, but only the author of the evidence claims that the \
             directory served it."
        }
    }
}

fn pluralize(count: usize, what: &str) -> String {
    if count == 1 { format!("1 {what}") } else { format!("{count} {what}s") }
}
