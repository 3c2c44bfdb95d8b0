//! Opens the `shares.json` that released versions wrote.

use std::fs;

use messaging_runtime::files;
use serde_json::{Value, json};

use crate::shares_file::SharesFile;

#[test]
fn shares_file_of_version_c68df36a_opens_intact() {
    let recordings = concat!(env!("CARGO_MANIFEST_DIR"), "/../daemon-engine/src/tests/released");
    let bytes = fs::read(format!("{recordings}/c68df36a/shares/shares.json")).unwrap();
    let home = tempfile::tempdir().unwrap();
    files::write_new(&home.path().join("shares.json"), &bytes).unwrap();

    let file = SharesFile::read(home.path()).unwrap();
    assert_eq!(file.shares.len(), 2);
    assert_has_members(&json!(file), &serde_json::from_slice(&bytes).unwrap());
}

fn assert_has_members(new: &Value, old: &Value) {
    match old.as_object() {
        Some(members) => members.iter().for_each(|(name, old)| assert_has_members(&new[name], old)),
        None => assert_eq!(new, old),
    }
}
