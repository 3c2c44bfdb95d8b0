//! Opens the `shares.json` and the records of providers that released versions wrote.

use std::fs;

use messaging_client::Place;
use messaging_harness::provider::window::WindowProvider;
use messaging_runtime::files;
use serde_json::{Value, json};

use crate::shares_file::SharesFile;

const RECORDINGS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../daemon-engine/src/tests/released");

#[test]
fn shares_file_of_version_c68df36a_opens_intact() {
    let bytes = fs::read(format!("{RECORDINGS}/c68df36a/shares/shares.json")).unwrap();
    let home = tempfile::tempdir().unwrap();
    files::write_new(&home.path().join("shares.json"), &bytes).unwrap();

    let file = SharesFile::read(home.path()).unwrap();
    assert_eq!(file.shares.len(), 2);
    assert_has_members(&json!(file), &serde_json::from_slice(&bytes).unwrap());
}

#[test]
fn provider_record_of_version_37716577_opens_intact() {
    let name = "harness/providers/agent-api.json";
    let bytes = fs::read(format!("{RECORDINGS}/37716577/exposure/home/{name}")).unwrap();
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join(name);
    files::create_private_folders(files::folder_of(&path)).unwrap();
    files::write_new(&path, &bytes).unwrap();

    let provider = WindowProvider::of(&Place::home(home.path()), &"api".parse().unwrap()).unwrap();
    assert_eq!(provider.route.host, "models.invalid");
    let recorded: Value = serde_json::from_slice(&bytes).unwrap();
    assert_has_members(&json!(provider), &recorded["provider"]);
}

fn assert_has_members(new: &Value, old: &Value) {
    match old.as_object() {
        Some(members) => members.iter().for_each(|(name, old)| assert_has_members(&new[name], old)),
        None => assert_eq!(new, old),
    }
}
