//! Opens the auditor's files that released versions wrote.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::files;
use super::gaps::GapFolder;
use crate::AuditedMap;

#[test]
fn auditor_files_of_version_c68df36a_open_intact() {
    check_files(&recording("c68df36a/audit"), 2);
}

#[test]
fn a_gap_of_version_37716577_stays_unacknowledged() {
    let folder = recording("37716577/audit_gaps");
    let answers = check_files(&folder, 4);

    let gaps = GapFolder::beside(&folder.join("audit.jsonl")).list().unwrap();
    assert_eq!(json!(gaps), answers["gaps"]);
}

fn recording(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../daemon-engine/src/tests/released").join(name)
}

/// Checks the key, the history and the map, and returns the recorded answers.
fn check_files(folder: &Path, person_count: usize) -> Value {
    let read = |name| fs::read(folder.join(name)).unwrap();
    let read_json = |name| serde_json::from_slice::<Value>(&read(name)).unwrap();

    let key = files::read_or_create_key(&folder.join("auditor.key")).unwrap();
    assert_eq!(json!(key.machine()), read_json("answers.json")["key"]);

    let history = files::read_history(&folder.join("audit.jsonl")).unwrap();
    let map = AuditedMap::read(&read("audit.jsonl.map"), history.signers()).unwrap();
    assert_eq!(map.person_count(), person_count);
    assert!(history.epoch(map.audited_epoch()).is_some());
    assert_eq!(json!(map), read_json("audit.jsonl.map"));
    read_json("answers.json")
}
