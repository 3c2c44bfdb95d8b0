//! Opens the auditor's files that released versions wrote.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::files;
use crate::AuditedMap;

#[test]
fn auditor_files_of_version_c68df36a_open_intact() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../daemon-engine/src/tests/released/c68df36a/audit");
    let read = |name| fs::read(folder.join(name)).unwrap();
    let read_json = |name| serde_json::from_slice::<Value>(&read(name)).unwrap();

    let key = files::read_or_create_key(&folder.join("auditor.key")).unwrap();
    assert_eq!(json!(key.machine()), read_json("answers.json")["key"]);

    let history = files::read_history(&folder.join("audit.jsonl")).unwrap();
    let map = AuditedMap::read(&read("audit.jsonl.map"), history.signers()).unwrap();
    assert_eq!(map.person_count(), 2);
    assert!(history.epoch(map.audited_epoch()).is_some());
    assert_eq!(json!(map), read_json("audit.jsonl.map"));
}
