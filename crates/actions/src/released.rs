//! Opens the files in a home that released versions wrote: shares, teams, handoffs, providers, sessions' facts, unsent answers and the rendezvous token.

use std::fs;
use std::path::Path;

use messaging_client::Place;
use messaging_core::file::{FileCipher, Layout, StoredFile};
use messaging_harness::provider::window::WindowProvider;
use messaging_harness::session_facts::{SessionFact, SessionFacts};
use messaging_harness::teams::TeamTable;
use messaging_harness::unsent_answer::UnsentAnswer;
use messaging_ipc::shapes::Part;
use messaging_runtime::files;
use messaging_runtime::hosting::RendezvousToken;
use serde_json::{Value, json};

use crate::handoff::HandoffManifest;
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
fn table_of_teams_of_version_4edf6576_opens_intact() {
    let bytes = fs::read(format!("{RECORDINGS}/4edf6576/teams/home/teams.json")).unwrap();
    let home = tempfile::tempdir().unwrap();
    files::write_new(&home.path().join("teams.json"), &bytes).unwrap();

    let table = TeamTable::read(home.path()).unwrap().unwrap();
    assert_eq!(
        json!({"teams": Vec::from_iter(table.rows())}),
        serde_json::from_slice::<Value>(&bytes).unwrap()
    );
    assert_eq!(table.rows().count(), 3);
}

#[test]
fn handoff_files_of_version_4edf6576_open_intact() {
    let recording = Path::new(RECORDINGS).join("4edf6576/handoff");
    let parts: Vec<Part> =
        serde_json::from_slice(&fs::read(recording.join("files.json")).unwrap()).unwrap();
    let [manifest, bundle] = [0, 1].map(|index| {
        let file = StoredFile::of_part(parts[index].members()).unwrap();
        let mut bytes = fs::read(recording.join(format!("chat-files/{}.kept", file.id))).unwrap();
        FileCipher::new(file.id, &file.key, Layout(file.size)).open(0, &mut bytes).unwrap();
        bytes
    });

    let read: HandoffManifest = serde_json::from_slice(&manifest).unwrap();
    assert_has_members(&json!(read), &serde_json::from_slice(&manifest).unwrap());
    assert_eq!(read.last_words(), Some("Rounding is not the cause. I suspect the fee."));
    assert!(String::from_utf8_lossy(&bundle).contains(&format!("\n-{}", read.root_commit)));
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

#[test]
fn session_facts_of_version_99c3fbd2_open_intact() {
    let recording = Path::new(RECORDINGS).join("99c3fbd2/facts");
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("harness/guards");
    files::create_private_folders(&folder).unwrap();
    for entry in fs::read_dir(recording.join("home/harness/guards")).unwrap().map(Result::unwrap) {
        files::write_new(&folder.join(entry.file_name()), &fs::read(entry.path()).unwrap())
            .unwrap();
    }

    let recorded: Value =
        serde_json::from_slice(&fs::read(recording.join("answers.json")).unwrap()).unwrap();
    let key = serde_json::from_value(recorded["key"].clone()).unwrap();
    let facts = SessionFacts::of_key(&Place::home(home.path()), &key);
    assert_eq!(json!(facts.name()), recorded["name"]);
    assert!(facts.has(SessionFact::HookRan));
}

#[test]
fn unsent_answer_of_version_8e39a492_opens_intact() {
    let recording = Path::new(RECORDINGS).join("8e39a492/unsent");
    let recorded: Value =
        serde_json::from_slice(&fs::read(recording.join("answers.json")).unwrap()).unwrap();
    let request = recorded["request"].as_str().unwrap();
    let name = format!("harness/unsent-answers/{request}.txt");
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join(&name);
    files::create_private_folders(files::folder_of(&path)).unwrap();
    files::write_new(&path, &fs::read(recording.join("home").join(name)).unwrap()).unwrap();

    let answer = UnsentAnswer::of(&Place::home(home.path()), request.parse().unwrap()).unwrap();
    assert_eq!(json!(answer.load()), recorded["text"]);
}

#[test]
fn rendezvous_token_of_version_99c3fbd2_opens_intact() {
    let home = Path::new(RECORDINGS).join("99c3fbd2/token");
    let token = RendezvousToken::saved(&home, &"https://127.0.0.1:8443".parse().unwrap());
    assert_eq!(token.unwrap().expose(), "made-up-token");
}

fn assert_has_members(new: &Value, old: &Value) {
    match old.as_object() {
        Some(members) => {
            for (name, old) in members {
                assert_has_members(&new[name], old);
            }
        }
        None => assert_eq!(new, old),
    }
}
