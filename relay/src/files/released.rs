//! Opens the file stores that released versions wrote.

#[path = "../../../crates/daemon-engine/src/tests/released/recording.rs"]
mod recording;

use super::{FileObjectStore, FileSettings, FileStore, StoredFileIndex};
use recording::{ReleasedDataFixture, decrypt};

#[tokio::test]
async fn file_store_of_version_797eb4b6_opens_intact() {
    check_files("797eb4b6/team", "relay-files").await;
}

#[tokio::test]
async fn file_stores_of_version_f5648666_open_intact() {
    check_files("f5648666/team", "relay-files").await;
    check_files("f5648666/host", "relay/relay.db-files").await;
}

#[tokio::test]
async fn file_stores_of_version_c68df36a_open_intact() {
    check_files("c68df36a/team", "relay-files").await;
    check_files("c68df36a/host", "relay/relay.db-files").await;
}

async fn check_files(name: &str, folder: &str) {
    let fixture = ReleasedDataFixture::of(name);
    let folder = fixture.copy(folder);
    let mut index = StoredFileIndex::new(&FileSettings::default_for_db(&folder));
    let objects = FileObjectStore::open(&FileStore::Folder(folder)).unwrap().unwrap();
    // Git does not keep the time when a file was written.
    objects
        .list(|name, segment, _| index.restore_segment(name, segment, fixture.time()))
        .await
        .unwrap();

    let file = fixture.file("relayed.txt");
    let entry = index.get(file.id, fixture.time()).unwrap();
    assert_eq!((entry.name.layout.0, entry.first_missing_segment()), (file.size, 1));
    let bytes = objects.get(&entry.name, 0).await.unwrap().unwrap();
    assert_eq!(decrypt(&file, bytes.to_vec()), "The text of relayed.txt.\n");
}
