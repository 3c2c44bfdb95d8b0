//! Tracks, turn by turn, which devices are removed according to one device's roster or directory
//! view.
//! Spec: §4 "Removal", §15.3

use messaging_store::{StoreReader, params};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The removals read so far from a device's roster.
#[derive(Debug, Default)]
pub(super) struct DeviceRemovalTracker {
    /// The sequence number of the next entry to read.
    next: i64,
    machines: BTreeSet<String>,
    /// The devices that were already removed at the previous read.
    before: BTreeSet<String>,
    /// The length in bytes of each person's device log when it was last read.
    logs: BTreeMap<String, i64>,
}

impl DeviceRemovalTracker {
    /// Reads the entries added since the last call.
    pub(super) fn read_new_entries(&mut self, rows: &StoreReader<'_>) {
        if self.before.len() < self.machines.len() {
            self.before.clone_from(&self.machines);
        }
        let newer = rows.rows(
            "SELECT seq, entry FROM roster WHERE seq >= ?1 ORDER BY seq",
            params![self.next],
            |row| Ok((row.get::<_, i64>(0)?, row.get::<_, String>(1)?)),
        );
        for (seq, entry) in newer.unwrap_or_default() {
            self.next = seq + 1;
            let Ok(entry) = serde_json::from_str::<Value>(&entry) else { continue };
            if entry["op"] == "member.remove"
                && let Some(machine) = entry["machine"].as_str()
            {
                self.machines.insert(machine.to_owned());
            }
        }
        self.read_device_logs(rows);
    }

    fn read_device_logs(&mut self, rows: &StoreReader<'_>) {
        let sql = "SELECT person, length(log) FROM dir_persons";
        let read = |row: &messaging_store::Row<'_>| Ok((row.get(0)?, row.get(1)?));
        for (person, length) in rows.rows::<(String, i64)>(sql, (), read).unwrap_or_default() {
            if self.logs.get(&person) == Some(&length) {
                continue;
            }
            let sql = "SELECT log FROM dir_persons WHERE person = ?1";
            let log = rows.row(sql, params![person], |row| row.get::<_, String>(0)).ok().flatten();
            let log: Value = serde_json::from_str(&log.unwrap_or_default()).unwrap_or_default();
            let gone = log.as_array().into_iter().flatten().filter(|entry| entry["op"] == "unbind");
            self.machines
                .extend(gone.filter_map(|device| device["device"].as_str().map(str::to_owned)));
            self.logs.insert(person, length);
        }
    }

    /// Whether a device was removed before the last turn.
    pub(super) fn was_removed(&self, machine: &str) -> bool {
        self.before.contains(machine)
    }

    /// Whether a device has been removed.
    pub(super) fn is_removed(&self, machine: &str) -> bool {
        self.machines.contains(machine)
    }
}
