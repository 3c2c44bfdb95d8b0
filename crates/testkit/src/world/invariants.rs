//! Per-step invariants: nothing is sent before it is on disk, and a refusal changes nothing.

use super::persons::PersonInvariantChecker;
use super::records::RecordInvariantChecker;
use super::sealing::SealingCoverageCase;
use crate::network::SimLinkId;
use messaging_core::roster::Entry;
use messaging_daemon_engine::events::{DaemonLogLevel, LogEvent};
use messaging_relay_engine::RelayLogEvent as RelayEvent;
use messaging_store::{StoreReader, params};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Checks every output of a process against that process's committed rows.
#[derive(Debug, Default)]
pub struct InvariantChecker {
    violations: Vec<String>,
    /// The device that sent `hello` on each connection.
    machines: BTreeMap<SimLinkId, String>,
    /// The submitted roster entries, by connection and request.
    appended: BTreeMap<(SimLinkId, String), String>,
    /// Each device's last presence sequence number.
    presence: BTreeMap<String, u64>,
    /// The withdrawals and channel changes that were in their outbox at an earlier attempt.
    stored_changes: BTreeSet<String>,
    records: RecordInvariantChecker,
    /// The checks for grants and chat messages.
    pub(crate) persons: PersonInvariantChecker,
    /// The kind that each key's statement demands, by `enc`.
    pub(super) stated_keys: BTreeMap<String, super::SealingKeyKind>,
    /// The combinations of classical and hybrid keys that the run has reached.
    pub mixes: BTreeSet<SealingCoverageCase>,
    /// Whether this run copies homes, so that a device may repeat earlier state or numbers.
    pub copies: bool,
    /// Whether the directory lies, which makes alarms legitimate.
    pub lies: bool,
    /// Whether somebody has blocked somebody, so that a daemon may refuse to write to that person.
    pub has_block: bool,
    /// Whether the world is making stores fail.
    pub store_faults: bool,
}

impl InvariantChecker {
    /// Records an invariant violation.
    pub fn violation(&mut self, what: impl Into<String>) {
        let what = what.into();
        if self.violations.len() < 20 && !self.violations.contains(&what) {
            self.violations.push(what);
        }
    }

    /// Returns the violations in the order they were found.
    #[must_use]
    pub fn violations(&self) -> &[String] {
        &self.violations
    }

    pub(super) fn relay_hears(&mut self, link: SimLinkId, text: &str) {
        let Ok(frame) = serde_json::from_str::<Value>(text) else { return };
        match str_field(&frame, "t") {
            "hello" => {
                self.machines.insert(link, hello_device(&frame).to_owned());
            }
            "roster.append" => {
                if let Ok(entry) = Entry::read(&frame["entry"]) {
                    let key = (link, str_field(&frame, "req").to_owned());
                    self.appended.insert(key, entry.hash().as_str().to_owned());
                }
            }
            _ => {}
        }
    }

    pub(super) fn check_relay_frame(
        &mut self,
        link: SimLinkId,
        text: &str,
        rows: &StoreReader<'_>,
    ) {
        let Ok(frame) = serde_json::from_str::<Value>(text) else {
            return self.violation("the relay said something that is no JSON");
        };
        match str_field(&frame, "t") {
            "ack" => {
                let sender = self.machines.get(&link).cloned().unwrap_or_default();
                let id = str_field(&frame, "id");
                if !has(rows, "SELECT 1 FROM seen WHERE sender = ?1 AND id = ?2", &[&sender, id]) {
                    self.violation(format!("the relay acked {id} before it was on disk"));
                }
            }
            "roster.ok" => {
                let req = (link, str_field(&frame, "req").to_owned());
                if let Some(hash) = self.appended.remove(&req)
                    && !has(rows, "SELECT 1 FROM roster WHERE hash = ?1", &[&hash])
                {
                    self.violation("the relay took an entry before it was on disk");
                }
            }
            "nack" => {
                let req = (link, str_field(&frame, "id").to_owned());
                if let Some(hash) = self.appended.remove(&req)
                    // A write that was reported lost may have been applied: then the answer is `internal`, not a refusal.
                    && str_field(&frame, "code") != "internal"
                    && str_field(&frame, "code") != "roster_conflict"
                    && has(rows, "SELECT 1 FROM roster WHERE hash = ?1", &[&hash])
                {
                    self.violation("the relay refused an entry and keeps it");
                }
            }
            "roster" => {
                for entry in frame["entries"].as_array().into_iter().flatten() {
                    let hash = Entry::read(entry).map(|entry| entry.hash().as_str().to_owned());
                    let kept = hash.is_ok_and(|hash| {
                        has(rows, "SELECT 1 FROM roster WHERE hash = ?1", &[&hash])
                    });
                    if !kept {
                        self.violation("the relay showed an entry that is not on disk");
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn check_daemon_frame(
        &mut self,
        machine: usize,
        link: SimLinkId,
        text: &str,
        rows: &StoreReader<'_>,
    ) {
        let Ok(frame) = serde_json::from_str::<Value>(text) else {
            return self.violation("a daemon said something that is no JSON");
        };
        match str_field(&frame, "t") {
            "dir.keys" => self.record_statement(&frame),
            "send" => {
                self.check_sealing(machine, &frame["env"], rows);
                let id = str_field(&frame["env"], "id");
                let device = str_field(&frame["env"]["from"], "device");
                if self.records.knew_removed(machine, str_field(&frame["env"]["to"], "device")) {
                    self.violation(format!("machine {machine} sent {id} to one that was removed"));
                }
                // A removal in the same turn empties the outbox.
                let removal = format!("%\"machine\":\"{device}\",\"op\":\"member.remove\"%");
                // The recipient's response also removes an envelope from the outbox, while it is
                // being resent because its ack was lost.
                let answered = "SELECT 1 FROM sent WHERE id = ?1 AND stage NOT IN ('accepted', 'relayed', 'expired')
                    UNION SELECT 1 FROM line_copies WHERE envelope_id = ?1 AND state NOT IN ('sent', 'expired')";
                if has(rows, "SELECT 1 FROM outbox WHERE id = ?1", &[id]) {
                    // A confirmed withdrawal or channel change leaves no row with its envelope's id.
                    if has(
                        rows,
                        "SELECT 1 FROM unconfirmed WHERE envelope_id = ?1 AND kind = 'change'",
                        &[id],
                    ) {
                        self.stored_changes.insert(id.to_owned());
                    }
                } else if !self.stored_changes.contains(id)
                    && !has(rows, answered, &[id])
                    && !has(rows, "SELECT 1 FROM roster WHERE entry LIKE ?1", &[&removal])
                {
                    self.violation(format!("machine {machine} sent {id} before it was on disk"));
                }
            }
            "presence" => {
                let env = &frame["env"];
                let device = str_field(&env["from"], "device").to_owned();
                let seq = env["body"]["seq"].as_u64().unwrap_or_default();
                let last = self.presence.insert(device, seq);
                if last.is_some_and(|last| last >= seq) && !self.copies {
                    self.violation(format!("machine {machine} used presence {seq} twice"));
                }
            }
            "hello" => {
                self.machines.insert(link, hello_device(&frame).to_owned());
            }
            _ => {}
        }
    }

    pub(super) fn daemon_answers(&mut self, machine: usize, line: &str, rows: &StoreReader<'_>) {
        let Ok(answer) = serde_json::from_str::<Value>(line) else {
            return self.violation("a daemon answered with something that is no JSON");
        };
        for result in answer["result"]["results"].as_array().into_iter().flatten() {
            let id = str_field(result, "envelopeId");
            if !has(rows, "SELECT 1 FROM sent WHERE id = ?1", &[id])
                && !has(rows, "SELECT 1 FROM lines WHERE id = ?1", &[id])
                && !has(rows, "SELECT 1 FROM held_sends WHERE id = ?1", &[id])
            {
                self.violation(format!("machine {machine} promised {id} before it was on disk"));
            }
        }
        let event = &answer["params"];
        if str_field(event, "type") == "conv"
            && let Some(what) = self.persons.check_change_seq(machine, event)
        {
            self.violation(what);
        }
        if str_field(event, "type") == "inbox" {
            let id = str_field(&event["item"], "id");
            if !has(rows, "SELECT 1 FROM inbox WHERE id = ?1", &[id]) {
                self.violation(format!("machine {machine} showed {id} before it was on disk"));
            }
        }
    }

    /// Discards the state recorded for a device, because its home was replaced.
    pub(super) fn forget(&mut self, machine: usize) {
        self.records.forget(machine);
        self.persons.forget(machine);
    }

    /// Runs the per-turn checks after a daemon's turn.
    pub(super) fn check_daemon_turn(&mut self, machine: usize, rows: &StoreReader<'_>) {
        for what in self.records.check(machine, rows) {
            self.violation(what);
        }
        for what in self.persons.check(machine, rows) {
            self.violation(what);
        }
    }

    pub(super) fn daemon_logs(&mut self, machine: usize, event: &LogEvent) {
        if event.level() == DaemonLogLevel::Error
            && !self.store_faults
            && !self.copies
            && !self.lies
        {
            self.violation(format!("machine {machine} logs an error: {}", event.name()));
        }
    }

    pub(super) fn relay_logs(&mut self, event: &RelayEvent) {
        if event.level() == messaging_relay_engine::RelayLogLevel::Error && !self.store_faults {
            self.violation(format!("the relay logs an error: {}", event.name()));
        }
    }
}

/// Returns the device ID in a `hello`. Teams and directories use different field names.
fn hello_device(frame: &Value) -> &str {
    let team = str_field(frame, "machine");
    if team.is_empty() { str_field(frame, "device") } else { team }
}

fn str_field<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

fn has(rows: &StoreReader<'_>, sql: &str, texts: &[&str]) -> bool {
    let found = match *texts {
        [one] => rows.row(sql, params![one], |_| Ok(())),
        [one, two] => rows.row(sql, params![one, two], |_| Ok(())),
        _ => Ok(None),
    };
    found.is_ok_and(|found| found.is_some())
}
