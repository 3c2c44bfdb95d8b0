//! Per-turn invariants for grants and the chat transcript. Only a later grant lifts a restriction,
//! permissions granted by a removed device lapse, sequence numbers are unique, and cursors only
//! advance.
//! Spec: §6.8 "Order and read state", §6.9 "Merging", "Signers"

use messaging_store::{StoreReader, params};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

use super::removals::DeviceRemovalTracker;

/// Each device's state after its last turn, and every grant ever seen.
#[derive(Debug, Default)]
pub(crate) struct PersonInvariantChecker {
    machines: BTreeMap<usize, PersonStateSnapshot>,
    said: BTreeMap<(String, String), BTreeMap<GrantMergeOrder, SimConsentGrant>>,
    /// Whether persons set grants and chat in this run.
    pub(crate) are_there: bool,
}

/// A grant's position in the merge order: its time and its ID.
pub(crate) type GrantMergeOrder = (u64, String);

/// One grant that a person set for a subject.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimConsentGrant {
    /// The device that first signed the grant.
    pub(crate) origin: Option<String>,
    /// The levels, as that device signed them.
    pub(crate) levels: Map<String, Value>,
    /// The indices of the devices that ever stored the grant.
    pub(crate) holders: BTreeSet<usize>,
}

/// A grant, as a device stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredGrantSnapshot {
    raw: String,
    person: String,
    pub(crate) place: GrantMergeOrder,
    pub(crate) by: String,
    resigned: bool,
    pub(crate) levels: Map<String, Value>,
}

#[derive(Debug, Default)]
struct PersonStateSnapshot {
    own: Option<String>,
    grants: BTreeMap<String, StoredGrantSnapshot>,
    cursors: BTreeMap<String, i64>,
    seq: i64,
    changes: BTreeMap<String, i64>,
    /// The message ID reported for each change number. Empty for a removed channel.
    told: BTreeMap<u64, String>,
    removed: DeviceRemovalTracker,
}

impl PersonInvariantChecker {
    /// Discards the state recorded for a device.
    pub(super) fn forget(&mut self, machine: usize) {
        self.machines.remove(&machine);
    }

    /// Checks a device's committed rows and returns the violations.
    pub(super) fn check(&mut self, machine: usize, rows: &StoreReader<'_>) -> Vec<String> {
        if !self.are_there {
            return Vec::new();
        }
        let kept = self.machines.entry(machine).or_default();
        let mut found = Vec::new();
        kept.read_roster(rows);
        let grants = StoredGrantSnapshot::all(rows);
        kept.check_messages(rows, &grants, &mut found);
        kept.check_cursors(rows, &mut found);
        if kept.grants != grants {
            kept.check_grants(rows, &grants, &mut found);
            for (subject, grant) in &grants {
                let about = (grant.person.clone(), subject.clone());
                let said = self.said.entry(about).or_default().entry(grant.place.clone());
                let said = said.or_default();
                said.holders.insert(machine);
                if !grant.resigned && said.origin.is_none() {
                    said.origin = Some(grant.by.clone());
                    said.levels = grant.levels.clone();
                }
            }
            kept.grants = grants;
        }
        // A grant that arrived and lapsed within one turn still counts as stored.
        for (subject, place) in lapsed(rows) {
            for ((_, about), said) in &mut self.said {
                if *about == subject
                    && let Some(said) = said.get_mut(&place)
                {
                    said.holders.insert(machine);
                }
            }
        }
        found.into_iter().map(|what| format!("machine {machine}: {what}")).collect()
    }

    /// Checks that the sequence number of a change event was not used for another change.
    pub(super) fn check_change_seq(&mut self, machine: usize, event: &Value) -> Option<String> {
        let kept = self.machines.entry(machine).or_default();
        let seq = event["seq"].as_u64()?;
        let line = event["id"].as_str().unwrap_or_default().to_owned();
        let before = kept.told.entry(seq).or_insert_with(|| line.clone());
        (*before != line).then(|| format!("machine {machine} told number {seq} of two changes"))
    }

    /// Returns every grant ever seen, by person and subject.
    pub(crate) fn said(
        &self,
    ) -> impl Iterator<Item = (&(String, String), &BTreeMap<GrantMergeOrder, SimConsentGrant>)>
    {
        self.said.iter()
    }
}

impl PersonStateSnapshot {
    /// Checks that messages and changes are numbered consecutively, and that no message from a
    /// blocked person is stored.
    fn check_messages(
        &mut self,
        rows: &StoreReader<'_>,
        grants: &BTreeMap<String, StoredGrantSnapshot>,
        found: &mut Vec<String>,
    ) {
        let seq = number(rows, "SELECT CAST(value AS INTEGER) FROM kv WHERE key = 'chat.seq'");
        if seq < self.seq {
            found.push(format!("the chat's number went back from {} to {seq}", self.seq));
        }
        if seq == self.seq {
            return;
        }
        let changed = rows.rows(
            "SELECT id, seq, change_seq, direction, person, notice FROM lines WHERE change_seq > \
             ?1",
            params![self.seq],
            |row| {
                let line = (row.get::<_, String>(0)?, row.get::<_, i64>(1)?, row.get::<_, i64>(2)?);
                let is_in = row.get::<_, String>(3)? == "in" && !row.get::<_, bool>(5)?;
                Ok((line, is_in.then_some(row.get::<_, String>(4)?)))
            },
        );
        let mut used = BTreeSet::new();
        for ((id, place, change), from) in changed.unwrap_or_default() {
            if change > seq
                || !used.insert(change)
                || (place != change && place > self.seq && !used.insert(place))
            {
                found.push(format!("line {id} has number {place} and {change} of {seq}"));
            }
            let is_new = match self.changes.insert(id.clone(), place) {
                Some(before) if before != place => {
                    found.push(format!("line {id} moved from {before} to {place}"));
                    false
                }
                Some(_) => false,
                None => true,
            };
            if is_new && place <= self.seq {
                found.push(format!("line {id} was filed under {place}, which was used"));
            }
            let Some(from) = from else { continue };
            if !is_new {
                continue;
            }
            let subject = format!("person:{from}");
            // A grant change within the turn may have allowed the message.
            let block = |grants: &BTreeMap<String, StoredGrantSnapshot>| {
                let grant = grants.get(&subject)?;
                (grant.levels.get("chat")? == "blocked").then(|| grant.place.clone())
            };
            if block(&self.grants).is_some_and(|place| block(grants) == Some(place)) {
                found.push(format!("line {id} of {from}, who is blocked, was filed"));
            }
        }
        self.seq = seq;
    }

    fn check_cursors(&mut self, rows: &StoreReader<'_>, found: &mut Vec<String>) {
        let cursors: BTreeMap<String, i64> = rows
            .rows("SELECT room, up_to FROM read_cursors", (), |row| {
                Ok((row.get::<_, String>(0)?, row.get::<_, i64>(1)?))
            })
            .unwrap_or_default()
            .into_iter()
            .collect();
        for (room, up_to) in &cursors {
            if self.cursors.get(room).is_some_and(|before| before > up_to) || *up_to > self.seq {
                found.push(format!("the cursor of {room} is {up_to} of {}", self.seq));
            }
        }
        for room in self.cursors.keys().filter(|room| !cursors.contains_key(*room)) {
            let id = room.strip_prefix("channel:").unwrap_or_default();
            let held = rows.row("SELECT 1 FROM channels WHERE id = ?1", params![id], |_| Ok(()));
            if id.is_empty() || !held.is_ok_and(|held| held.is_none()) {
                found.push(format!("the cursor of {room} is gone, and the room is not"));
            }
        }
        self.cursors = cursors;
    }

    fn check_grants(
        &self,
        rows: &StoreReader<'_>,
        grants: &BTreeMap<String, StoredGrantSnapshot>,
        found: &mut Vec<String>,
    ) {
        for (subject, before) in &self.grants {
            let Some(after) = grants.get(subject) else {
                // Within one turn, a later grant may replace this one and then lapse because its
                // device was removed.
                let was_replaced = waiting(rows, subject).0 > before.place;
                if !restricting(&before.levels).is_empty() && !was_replaced {
                    found.push(format!("what was kept out of {subject} lapsed"));
                }
                self.check_review(rows, subject, before, found);
                continue;
            };
            // An older restriction applies again when a later grant lapses.
            if after.place < before.place && waiting(rows, subject).0 < before.place {
                found.push(format!("what is said of {subject} went back"));
            }
            if after.place == before.place && after.levels != before.levels {
                if after.levels != restricting(&before.levels) {
                    found.push(format!("{subject}: {:?} became {:?}", before.levels, after.levels));
                }
                self.check_review(rows, subject, before, found);
            }
        }
        let is_in = self.own.as_ref().is_some_and(|own| !self.removed.is_removed(own));
        if is_in {
            for (subject, grant) in grants {
                if self.removed.is_removed(&grant.by) {
                    found.push(format!("{subject} is said by a machine that was removed"));
                }
            }
        }
    }

    /// Checks that permissions granted by a removed device are queued for the person's review.
    fn check_review(
        &self,
        rows: &StoreReader<'_>,
        subject: &str,
        before: &StoredGrantSnapshot,
        found: &mut Vec<String>,
    ) {
        let (place, waits) = waiting(rows, subject);
        let was_removed = self.removed.is_removed(&before.by);
        // A grant that was replaced before it lapsed is not the one under review.
        if place < before.place {
            found.push(format!("{subject}: {:?} lapsed and does not wait", before.levels));
        }
        if was_removed && place == before.place {
            let missing = before
                .levels
                .iter()
                .filter(|(name, _)| !restricting(&before.levels).contains_key(*name))
                .any(|(name, level)| waits.get(name) != Some(level));
            if missing {
                found.push(format!("{subject}: of {:?} only {waits} waits", before.levels));
            }
        }
    }

    fn read_roster(&mut self, rows: &StoreReader<'_>) {
        if self.own.is_none() {
            let sql = "SELECT value FROM kv WHERE key = 'identity.machine'";
            self.own = rows.row(sql, (), |row| row.get(0)).ok().flatten();
        }
        self.removed.read_new_entries(rows);
    }
}

impl StoredGrantSnapshot {
    /// Returns a device's grants, by subject.
    pub(crate) fn all(rows: &StoreReader<'_>) -> BTreeMap<String, Self> {
        let grants = rows.rows("SELECT subject, grant FROM grants", (), |row| {
            Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?))
        });
        let grants = grants.unwrap_or_default().into_iter();
        grants.filter_map(|(subject, raw)| Some((subject, Self::read(raw)?))).collect()
    }

    fn read(raw: String) -> Option<Self> {
        let value: Value = serde_json::from_str(&raw).ok()?;
        let grant = value.as_object()?;
        let levels = grant.iter().filter(|(name, _)| LEVELS.contains(&name.as_str()));
        Some(Self {
            person: grant.get("person")?.as_str()?.to_owned(),
            place: (grant.get("ts")?.as_u64()?, grant.get("id")?.as_str()?.to_owned()),
            by: grant.get("by")?.as_str()?.to_owned(),
            resigned: grant.contains_key("resignedAt"),
            levels: levels.map(|(name, level)| (name.clone(), level.clone())).collect(),
            raw,
        })
    }
}

/// Returns the restricting levels, which survive the removal of the device that set them.
pub(crate) fn restricting(levels: &Map<String, Value>) -> Map<String, Value> {
    let keeps = |name: &str, level: &Value| match name {
        "chat" => matches!(level.as_str(), Some("blocked" | "muted")),
        "agentMail" => level == "blocked",
        "ask" => level == "no",
        "discoverable" => *level == Value::Bool(false),
        _ => false,
    };
    let kept = levels.iter().filter(|(name, level)| keeps(name, level));
    kept.map(|(name, level)| (name.clone(), level.clone())).collect()
}

/// Returns the last lapsed grant for each subject.
fn lapsed(rows: &StoreReader<'_>) -> Vec<(String, GrantMergeOrder)> {
    rows.rows("SELECT subject, levels FROM grant_review", (), |row| {
        let said: Value = serde_json::from_str(&row.get::<_, String>(1)?).unwrap_or_default();
        Ok((row.get::<_, String>(0)?, merge_order(&said)))
    })
    .unwrap_or_default()
}

/// Returns the lapsed grant that awaits review for a subject, with its merge position.
fn waiting(rows: &StoreReader<'_>, subject: &str) -> (GrantMergeOrder, Value) {
    let sql = "SELECT levels FROM grant_review WHERE subject = ?1";
    let waits = rows.row(sql, params![subject], |row| row.get::<_, String>(0)).ok().flatten();
    let waits = waits.and_then(|waits| serde_json::from_str(&waits).ok()).unwrap_or_default();
    (merge_order(&waits), waits)
}

fn merge_order(said: &Value) -> GrantMergeOrder {
    let id = said["id"].as_str().unwrap_or_default();
    (said["ts"].as_u64().unwrap_or_default(), id.to_owned())
}

fn number(rows: &StoreReader<'_>, sql: &str) -> i64 {
    rows.row(sql, (), |row| row.get(0)).ok().flatten().unwrap_or(0)
}

const LEVELS: [&str; 5] = ["chat", "agentMail", "ask", "trustedUntil", "discoverable"];

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_daemon_engine::LAYOUT;
    use messaging_store::SqlStore;
    use serde_json::json;

    fn said(ts: u64, levels: Value) -> BTreeMap<String, StoredGrantSnapshot> {
        let mut grant = json!({ "person": "alice", "ts": ts, "id": "g", "by": "m" });
        for (name, level) in levels.as_object().unwrap() {
            grant[name] = level.clone();
        }
        [("person:bob".to_owned(), StoredGrantSnapshot::read(grant.to_string()).unwrap())].into()
    }

    fn faults(
        before: BTreeMap<String, StoredGrantSnapshot>,
        after: &BTreeMap<String, StoredGrantSnapshot>,
    ) -> usize {
        let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
        let kept = PersonStateSnapshot { grants: before, ..PersonStateSnapshot::default() };
        let mut found = Vec::new();
        kept.check_grants(&store.view(), after, &mut found);
        found.len()
    }

    #[test]
    fn checker_allows_a_block_to_end_only_by_a_later_grant() {
        let blocks = || said(5, json!({ "chat": "blocked" }));
        assert_eq!(faults(blocks(), &blocks()), 0);
        assert_eq!(faults(blocks(), &said(6, json!({ "chat": "open" }))), 0);
        assert!(faults(blocks(), &BTreeMap::new()) > 0);
        assert!(faults(blocks(), &said(5, json!({ "chat": "open" }))) > 0);
        assert!(faults(blocks(), &said(4, json!({ "chat": "blocked" }))) > 0);
    }

    #[test]
    fn checker_flags_a_permission_that_lapses_without_review() {
        let both = || said(5, json!({ "chat": "blocked", "ask": "open" }));
        assert!(faults(both(), &said(5, json!({ "chat": "blocked" }))) > 0);
        assert!(faults(said(5, json!({ "ask": "open" })), &BTreeMap::new()) > 0);
    }

    #[test]
    fn checker_flags_one_seq_used_for_two_changes() {
        let mut persons = PersonInvariantChecker::default();
        let event = |seq: u64, id: &str| json!({ "seq": seq, "id": id });
        assert_eq!(persons.check_change_seq(0, &event(1, "a")), None);
        assert_eq!(persons.check_change_seq(0, &event(1, "a")), None);
        assert_eq!(persons.check_change_seq(1, &event(1, "b")), None);
        assert!(persons.check_change_seq(0, &event(1, "b")).is_some());
    }
}
