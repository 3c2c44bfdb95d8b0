//! Opens the spools and kept files that released versions wrote.

#[path = "../../../crates/daemon-engine/src/tests/released/recording.rs"]
mod recording;

use messaging_core::file::Layout;

use super::kept::KeptFileFolder;
use super::spool::{FileSpool, read_segment};
use recording::{ReleasedDataFixture, decrypt};

#[test]
fn spool_of_version_797eb4b6_opens_intact() {
    check_spool("797eb4b6/team");
}

#[test]
fn spool_of_version_f5648666_opens_intact() {
    check_spool("f5648666/team");
}

#[test]
fn spool_of_version_c68df36a_opens_intact() {
    check_spool("c68df36a/team");
}

fn check_spool(name: &str) {
    let fixture = ReleasedDataFixture::of(name);
    let spool = FileSpool { folder: fixture.copy("spool"), limit: 0 };
    assert_eq!(spool.leftovers(), [(fixture.file("waiting.txt").id, true)]);
    for name in ["local.txt", "waiting.txt"] {
        let file = fixture.file(name);
        let spooled_file = spool.open(file.id).unwrap();
        // An upload takes the size from the file's length.
        let layout = Layout::of_sealed(spooled_file.metadata().unwrap().len());
        assert_eq!(layout, Layout(file.size));
        let bytes = read_segment(&spooled_file, layout, 0).unwrap();
        assert_eq!(decrypt(&file, bytes), format!("The text of {name}.\n"));
    }
}

#[test]
fn kept_files_of_version_37716577_open_intact() {
    let fixture = ReleasedDataFixture::of("37716577/chats");
    let kept = KeptFileFolder { folder: fixture.copy("chat-files"), limit: 0 };
    assert_eq!(kept.list().len(), 2);
    for name in ["received.txt", "sent.txt"] {
        let file = fixture.file(name);
        assert!(kept.list().contains(&(file.id, file.size)), "{name}");
        let bytes = read_segment(&kept.open(file.id).unwrap(), Layout(file.size), 0).unwrap();
        assert_eq!(decrypt(&file, bytes), format!("The text of {name}.\n"));
    }
}
