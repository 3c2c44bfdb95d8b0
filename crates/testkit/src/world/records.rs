//! Per-turn invariants for a daemon's records: a task ends only once, the pieces of its results
//! arrive once and in order, and nothing is accepted from a removed device.
//! Spec: §4 "Removal", §6.2, §6.3, §5

use messaging_core::task::TaskState;
use messaging_store::{StoreReader, params};
use serde_json::Value;
use std::collections::BTreeMap;

use super::removals::DeviceRemovalTracker;

/// Each device's state after its last turn.
#[derive(Debug, Default)]
pub(super) struct RecordInvariantChecker {
    machines: BTreeMap<usize, DaemonRecordsSnapshot>,
}

#[derive(Debug, Default)]
struct DaemonRecordsSnapshot {
    tasks: BTreeMap<(String, String), ObservedTaskRecord>,
    /// The position of the newest inbox item seen so far.
    item: i64,
    /// The devices that are removed according to this device's roster.
    removed: DeviceRemovalTracker,
}

/// The requester's or the executor's record of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ObservedTaskRecord {
    state: String,
    said: String,
    peer: String,
    updated: i64,
    touched: i64,
    follow_ups: usize,
    pieces: Vec<(String, String)>,
}

impl RecordInvariantChecker {
    /// Discards the state recorded for a device.
    pub(super) fn forget(&mut self, machine: usize) {
        self.machines.remove(&machine);
    }

    /// Whether a device knew before its last turn that `other` was removed.
    pub(super) fn knew_removed(&self, machine: usize, other: &str) -> bool {
        self.machines.get(&machine).is_some_and(|kept| kept.removed.was_removed(other))
    }

    /// Checks a device's committed rows and returns the violations.
    pub(super) fn check(&mut self, machine: usize, rows: &StoreReader<'_>) -> Vec<String> {
        let kept = self.machines.entry(machine).or_default();
        let mut found = Vec::new();
        kept.check_tasks(rows, &mut found);
        kept.check_items(rows, &mut found);
        // Read removals last, because items from the same turn may have arrived before the removal.
        kept.removed.read_new_entries(rows);
        found.into_iter().map(|what| format!("machine {machine}: {what}")).collect()
    }
}

impl DaemonRecordsSnapshot {
    fn check_tasks(&mut self, rows: &StoreReader<'_>, found: &mut Vec<String>) {
        let heads = rows.rows("SELECT id, role, updated_at FROM tasks", (), |row| {
            Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?, row.get::<_, i64>(2)?))
        });
        for (id, role, updated) in heads.unwrap_or_default() {
            let key = (id, role);
            if self.tasks.get(&key).is_some_and(|known| known.updated == updated) {
                continue;
            }
            let Some(task) = ObservedTaskRecord::read(rows, &key) else { continue };
            let before = self.tasks.insert(key.clone(), task.clone());
            let from_removed = self.removed.is_removed(&task.peer);
            let mut report =
                |what: String| found.push(format!("task {} ({}): {what}", key.0, key.1));
            if let Some(fault) = in_order(&task.pieces) {
                report(fault);
            }
            let Some(before) = before else { continue };
            if let Some(fault) = check_transition(&before, &task, &key.1) {
                report(fault);
            }
            if from_removed && task.came_from_peer(&before, &key.1) {
                report("took something from a machine that was removed".to_owned());
            }
        }
    }

    fn check_items(&mut self, rows: &StoreReader<'_>, found: &mut Vec<String>) {
        let newer = rows.rows(
            "SELECT seq, from_device, id FROM inbox WHERE seq > ?1 ORDER BY seq",
            params![self.item],
            |row| Ok((row.get::<_, i64>(0)?, row.get::<_, String>(1)?, row.get::<_, String>(2)?)),
        );
        for (seq, device, id) in newer.unwrap_or_default() {
            self.item = seq;
            if self.removed.is_removed(&device) {
                found.push(format!("took {id} from a machine that was removed"));
            }
        }
    }
}

impl ObservedTaskRecord {
    fn read(rows: &StoreReader<'_>, (id, role): &(String, String)) -> Option<Self> {
        let sql = "SELECT state, status, peer_device, updated_at, touched_at, history, artifacts FROM tasks
                   WHERE id = ?1 AND role = ?2";
        let read = |row: &messaging_store::Row<'_>| {
            let history: Value = json(&row.get::<_, String>(5)?);
            let status: Value = json(&row.get::<_, String>(1)?);
            let said = status["message"]["parts"][0]["text"].as_str().unwrap_or_default();
            Ok(Self {
                state: row.get(0)?,
                said: said.to_owned(),
                peer: row.get(2)?,
                updated: row.get(3)?,
                touched: row.get(4)?,
                follow_ups: history.as_array().map_or(0, Vec::len),
                pieces: pieces(&row.get::<_, String>(6)?),
            })
        };
        rows.row(sql, params![id, role], read).ok().flatten()
    }

    /// Whether the change can only have come from the peer.
    fn came_from_peer(&self, before: &Self, role: &str) -> bool {
        if role == "requester" {
            return self.touched != before.touched || self.pieces != before.pieces;
        }
        let was_cancelled =
            self.state != before.state && self.state == CANCELED && self.said != BY_PERSON;
        self.follow_ups != before.follow_ups || was_cancelled
    }
}

/// Returns the pieces of a record's artifacts in order, each as an artifact ID and a text.
pub(crate) fn pieces(text: &str) -> Vec<(String, String)> {
    let pieces = json(text);
    let mut found = Vec::new();
    for piece in pieces.as_array().into_iter().flatten() {
        let artifact = &piece["artifact"];
        let id = artifact["artifactId"].as_str().unwrap_or_default();
        for part in artifact["parts"].as_array().into_iter().flatten() {
            found.push((id.to_owned(), part["text"].as_str().unwrap_or_default().to_owned()));
        }
    }
    found
}

/// Checks the order of the pieces, and returns a violation if there is one. Each piece's text is
/// its position in send order.
fn in_order(pieces: &[(String, String)]) -> Option<String> {
    let mut last: BTreeMap<&str, &str> = BTreeMap::new();
    for (artifact, text) in pieces {
        if let Some(before) = last.insert(artifact, text)
            && before >= text.as_str()
        {
            return Some(format!("{artifact} holds {text} behind {before}"));
        }
    }
    None
}

/// Checks a state transition, and returns a violation if it is invalid.
fn check_transition(
    before: &ObservedTaskRecord,
    after: &ObservedTaskRecord,
    role: &str,
) -> Option<String> {
    let (Some(old), Some(new)) = (TaskState::parse(&before.state), TaskState::parse(&after.state))
    else {
        return Some("a state that is none".to_owned());
    };
    // The requester may miss intermediate updates, so any transition is allowed for it except
    // leaving a terminal state. The executor must follow the task state machine.
    let may_follow = match role {
        "executor" => old == new || old.may_become(new),
        _ => old == new || !old.is_terminal(),
    };
    let again = old == new && old.is_terminal() && before.said != after.said;
    (!may_follow || again)
        .then(|| format!("went from {} ({}) to {}", before.state, before.said, after.state))
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

const CANCELED: &str = "TASK_STATE_CANCELED";
const BY_PERSON: &str = "canceled by the agent's person";

#[cfg(test)]
mod tests {
    use super::*;

    fn task(state: &str, said: &str) -> ObservedTaskRecord {
        ObservedTaskRecord {
            state: format!("TASK_STATE_{state}"),
            said: said.to_owned(),
            peer: "m".to_owned(),
            updated: 1,
            touched: 1,
            follow_ups: 0,
            pieces: Vec::new(),
        }
    }

    #[test]
    fn checker_flags_a_task_that_leaves_its_final_state() {
        let ok = |before: &ObservedTaskRecord, after: &ObservedTaskRecord, role| {
            check_transition(before, after, role).is_none()
        };
        let working = task("WORKING", "");
        let done = task("COMPLETED", "done");
        for role in ["executor", "requester"] {
            assert!(ok(&working, &done, role));
            assert!(ok(&working, &working, role));
            assert!(!ok(&done, &working, role));
            assert!(!ok(&done, &task("COMPLETED", "done again"), role));
        }
        assert!(!ok(&working, &task("REJECTED", ""), "executor"));
        let expired = task("FAILED", "delivery failed: expired");
        assert!(!ok(&expired, &done, "requester"));
        assert!(!ok(&expired, &done, "executor"));
    }

    #[test]
    fn a_piece_twice_or_out_of_order_is_found() {
        let of = |texts: &[&str]| -> Vec<(String, String)> {
            texts.iter().map(|text| ("a".to_owned(), (*text).to_owned())).collect()
        };
        assert_eq!(in_order(&of(&["001", "002", "010"])), None);
        assert!(in_order(&of(&["001", "001"])).is_some());
        assert!(in_order(&of(&["002", "001"])).is_some());
        let artifacts =
            r#"[{"ts":1,"append":false,"artifact":{"artifactId":"a","parts":[{"text":"001"}]}}]"#;
        assert_eq!(pieces(artifacts), of(&["001"]));
    }
}
