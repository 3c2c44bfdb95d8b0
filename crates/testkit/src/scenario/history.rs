//! Links each person's first two devices in the chat scenario. A third adds both, and neither adds it.
//! Spec: §6.8 "Linked devices"

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::{SimRequestPurpose, SimScenario};

const LINKED: &str = "SELECT device FROM history_links";
/// Each direct message that a device shows, with whether it is unread.
const DIRECT_MESSAGES: &str = "SELECT id || text || (direction = 'in' AND read_seq IS NULL
        AND seq > coalesce((SELECT up_to FROM read_cursors WHERE room = 'dm:' || room_id), 0)) FROM lines WHERE room_kind = 'dm'
    UNION SELECT id || text || (direction = 'in' AND read_seq IS NULL) FROM copied_lines
        WHERE room_kind = 'dm' AND id NOT IN (SELECT id FROM lines)";

impl SimScenario {
    /// Adds the links that a device lacks.
    pub(super) fn link_own_devices(&mut self, device: usize) {
        let linked = self.stored_texts(device, LINKED);
        for other in self.linked_pair(device).into_iter().filter(|other| *other != device) {
            if let Some(id) = self.devices[other].machine.clone().filter(|id| !linked.contains(id))
            {
                self.ask_at(
                    device,
                    "history.set",
                    json!({"device": id, "linked": true}),
                    SimRequestPurpose::Said,
                );
            }
        }
    }

    /// Checks that linked devices show the same direct messages and read marks, and that no other device has a copy.
    pub(super) fn verify_history(
        &self,
        members: &BTreeMap<String, Vec<usize>>,
        found: &mut Vec<String>,
    ) {
        for devices in members.values() {
            let (pair, unlinked): (Vec<usize>, Vec<usize>) =
                devices.iter().partition(|device| self.linked_pair(**device).contains(device));
            for device in unlinked {
                let copies = self.stored_texts(device, "SELECT text FROM copied_lines");
                found.extend(
                    copies
                        .iter()
                        .map(|text| format!("the unlinked machine {device} has a copy of {text}")),
                );
            }

            let [first, second] = pair[..] else { continue };
            let [shown, others] =
                [first, second].map(|device| self.stored_texts(device, DIRECT_MESSAGES));
            let differences = shown.symmetric_difference(&others);
            found.extend(differences.map(|message| {
                format!("the linked machines {first} and {second} differ about {message}")
            }));
        }
    }

    fn linked_pair(&self, device: usize) -> Vec<usize> {
        (0..self.devices.len())
            .filter(|other| self.devices[*other].person == self.devices[device].person)
            .take(2)
            .collect()
    }

    /// Runs a query on a device. A failure is returned as a text, so that it is reported.
    fn stored_texts(&self, device: usize, sql: &str) -> BTreeSet<String> {
        let texts = self.rows(device).map(|rows| rows.rows(sql, (), |row| row.get(0)));
        texts
            .and_then(Result::ok)
            .unwrap_or_else(|| vec![format!("the unreadable database of {device}")])
            .into_iter()
            .collect()
    }
}
