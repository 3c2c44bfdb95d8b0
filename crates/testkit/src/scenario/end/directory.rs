//! Final checks for a key directory: every device has accurate records of the persons it knows, and
//! raises no alarm.
//! Spec: §15.9

use super::{RelayChainSnapshot, has, texts};
use crate::world::SimWorld;
use messaging_store::StoreReader;
use serde_json::Value;
use std::collections::BTreeMap;

/// The directory's record of a person.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DirectoryPersonRecord {
    /// The entries, in order.
    entries: Vec<Value>,
    /// The sequence number of each current device's latest keys statement.
    keys: BTreeMap<String, u64>,
}

impl RelayChainSnapshot {
    /// Reads the directory's state. Current devices that have a key count as members.
    pub(super) fn of_directory(world: &SimWorld) -> Self {
        let mut chain = Self::default();
        let Some(rows) = world.relay().rows() else { return chain };
        let pairs = |sql: &str| {
            rows.rows(sql, (), |row| Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?)))
                .unwrap_or_default()
        };
        for (person, entry) in pairs("SELECT person, entry FROM dir_log ORDER BY person, seq") {
            let entry: Value = serde_json::from_str(&entry).unwrap_or_default();
            if entry["reason"] == "replaced"
                && let (Some(old), Some(new)) = (entry["device"].as_str(), entry["by"].as_str())
            {
                chain.successors.insert(old.to_owned(), new.to_owned());
            }
            chain.logs.entry(person).or_default().entries.push(entry);
        }
        let current = "SELECT k.person, k.stmt FROM dir_keys AS k JOIN dir_devices AS d ON d.device = k.device
                       WHERE d.unbound_seq IS NULL ORDER BY k.device, k.seq";
        for (person, statement) in pairs(current) {
            let statement: Value = serde_json::from_str(&statement).unwrap_or_default();
            let device = statement["device"].as_str().unwrap_or_default().to_owned();
            chain.members.insert(device.clone());
            let seq = statement["seq"].as_u64().unwrap_or_default();
            chain.logs.entry(person).or_default().keys.insert(device, seq);
        }
        chain
    }

    /// Returns the persons whose record on a device differs from the directory's. If a device
    /// looked a person up before the directory knew them, it stores nothing and gets no updates for
    /// that person.
    pub(super) fn stale_persons(&self, rows: &StoreReader<'_>) -> impl Iterator<Item = &str> {
        let held = rows.rows("SELECT person, log, keys FROM dir_persons", (), |row| {
            let json = |text: String| serde_json::from_str::<Value>(&text).unwrap_or_default();
            Ok((row.get::<_, String>(0)?, json(row.get(1)?), json(row.get(2)?)))
        });
        let held: BTreeMap<String, DirectoryPersonRecord> = held
            .unwrap_or_default()
            .into_iter()
            .map(|(person, log, keys)| (person, DirectoryPersonRecord::from_stored(log, &keys)))
            .filter(|(_, log)| !log.entries.is_empty())
            .collect();
        self.logs
            .iter()
            .filter(move |(person, log)| held.get(*person).is_some_and(|held| held != *log))
            .map(|(person, _)| person.as_str())
    }
}

impl DirectoryPersonRecord {
    fn from_stored(log: Value, keys: &Value) -> Self {
        let entries = if let Value::Array(entries) = log { entries } else { Vec::new() };
        let number = |statement: &Value| {
            Some((statement["device"].as_str()?.to_owned(), statement["seq"].as_u64()?))
        };
        Self { entries, keys: keys.as_array().into_iter().flatten().filter_map(number).collect() }
    }
}

/// Returns the alarms that a device raised about an honest directory or about itself.
pub(super) fn alarms(rows: &StoreReader<'_>) -> impl Iterator<Item = &'static str> {
    let accuses = has(rows, "SELECT 1 FROM kv WHERE key = ?1", "dir.alarm");
    let own = texts(rows, "SELECT value FROM kv WHERE key = 'dir.own'");
    let own: Value = own.first().and_then(|own| serde_json::from_str(own).ok()).unwrap_or_default();
    [
        (accuses, "accuses an honest directory"),
        (own["restored"].is_u64(), "takes itself for a copy"),
    ]
    .into_iter()
    .filter_map(|(is_so, what)| is_so.then_some(what))
}

/// Whether a device's own view of the directory shows that the device was removed.
pub(in crate::scenario) fn knows_its_removal(rows: &StoreReader<'_>) -> bool {
    let parse = |text: &String| serde_json::from_str::<Value>(text).unwrap_or_default();
    let own = texts(rows, "SELECT value FROM kv WHERE key = 'dir.own'").first().map(parse);
    let Some(device) = own.as_ref().and_then(|own| own["device"].as_str()) else { return false };
    let logs: Vec<Value> = texts(rows, "SELECT log FROM dir_persons").iter().map(parse).collect();
    let mut entries = logs.iter().filter_map(Value::as_array).flatten();
    entries.any(|entry| entry["op"] == "unbind" && entry["device"] == device)
}

/// The epochs that a lying directory currently serves.
pub(in crate::scenario) struct LyingDirectory {
    roots: BTreeMap<u64, String>,
}

impl LyingDirectory {
    pub(in crate::scenario) fn read(world: &SimWorld) -> Self {
        let heads = world.relay().rows().map(|rows| texts(&rows, "SELECT sth FROM dir_epochs"));
        let heads = heads.unwrap_or_default();
        let heads = heads.iter().filter_map(|sth| serde_json::from_str::<Value>(sth).ok());
        let roots =
            heads.filter_map(|sth| Some((sth["size"].as_u64()?, sth["root"].as_str()?.to_owned())));
        Self { roots: roots.collect() }
    }

    /// Returns a violation if a device accepted a different history than the directory serves, yet
    /// raised no alarm. A device that knows it was removed is exempt, because it no longer queries.
    pub(in crate::scenario) fn undetected_fork(&self, rows: &StoreReader<'_>) -> Option<String> {
        if knows_its_removal(rows) {
            return None;
        }
        let held = texts(rows, "SELECT value FROM kv WHERE key = 'dir.head'");
        let held: Value = serde_json::from_str(held.first()?).ok()?;
        let size = held["sth"]["size"].as_u64()?;
        let root = held["sth"]["root"].as_str()?;
        let accuses = has(rows, "SELECT 1 FROM kv WHERE key = ?1", "dir.alarm");
        let is_other = self.roots.get(&size).is_some_and(|told| told != root);
        (is_other && !accuses)
            .then(|| format!("was told two histories of {size}, and says nothing"))
    }
}
