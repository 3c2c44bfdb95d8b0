//! Tests that the files of a chat last as long as their messages.
//! Spec: §6.10 "Kept files"

use std::fs;
use std::time::{Duration, SystemTime};

use crate::files::{arrived, names, sample, saved, send};
use crate::harness::{E2eDevice, E2eFixture, wait};

fn is_kept(device: &E2eDevice, id: &str) -> bool {
    !arrived(device, id).contains("attachment 1 expires by 2")
}

/// Lists the files that a device keeps, without the copies of its uploads.
fn kept(device: &E2eDevice) -> Vec<String> {
    let mut names = names(&device.home().join("chat-files"));
    names.retain(|name| name.ends_with(".kept"));
    names
}

#[track_caller]
fn wait_until_kept(device: &E2eDevice, id: &str) {
    wait("the kept file", || is_kept(device, id).then_some(()));
}

#[test]
fn a_kept_file_is_saved_offline_and_goes_with_its_message() {
    let (mut fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    alice.ok(&["channel", "create", "ops", "bob"]);
    let (path, bytes) = sample(fixture.path(), "a.bin", 3 << 20);
    let [deleted, withdrawn] = ["bob", "#ops"].map(|to| send(&alice, to, &path));
    for device in [&alice, &bob] {
        wait_until_kept(device, &deleted);
        wait_until_kept(device, &withdrawn);
    }
    let on_disk = fs::read(bob.home().join("chat-files").join(&kept(&bob)[0])).unwrap();
    assert_ne!(on_disk[..16], bytes[..16]);

    alice.ok(&["withdraw", &withdrawn, "--yes"]);
    wait("one file each", || (kept(&alice).len() == 1 && kept(&bob).len() == 1).then_some(()));

    fixture.relay.kill().unwrap();
    bob.kill();
    bob.start();
    assert!(saved(&bob, &deleted, "a.bin") == bytes && saved(&alice, &deleted, "a.bin") == bytes);

    bob.ok(&["delete", &deleted, "--yes"]);
    wait("no file", || kept(&bob).is_empty().then_some(()));
}

#[test]
fn a_file_of_any_size_is_kept_within_the_quota_also_from_a_muted_person() {
    let (fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    let carol = fixture.guest(&alice, "carol", "desk");
    bob.stop();
    bob.ok(&["config", "set", "files.keepBytes", "1200000"]);
    bob.start_connected();
    wait("carol", || (bob.run(&["grant", "mute", "carol", "--yes"]).status == 0).then_some(()));
    let send_bytes = |from, size| {
        let id = send(from, "bob", &sample(fixture.path(), "a.bin", size).0);
        arrived(&bob, &id);
        id
    };

    let muted = send_bytes(&carol, 200_000);
    let ids = [(10 << 20) + 1, 200_000, 200_000, 16].map(|size| send_bytes(&alice, size));
    for (device, expected) in [(&alice, [true; 4]), (&bob, [false, true, false, true])] {
        wait("the kept files", || {
            (ids.each_ref().map(|id| is_kept(device, id)) == expected).then_some(())
        });
    }
    wait_until_kept(&bob, &muted);
    assert_eq!(kept(&bob).len(), 3);

    bob.stop();
    bob.start();
    let advice = "does not fit into `files.keepBytes`";
    wait("the alert", || bob.ok(&["status"]).contains(advice).then_some(()));
}

#[test]
fn the_files_of_mail_are_kept_until_it_is_deleted() {
    let (mut fixture, alice, bob) = E2eFixture::alice_and_bob();
    bob.ok(&["inbox"]);
    alice.knows("bob/cli@desk");
    let (path, bytes) = sample(fixture.path(), "a.bin", 3 << 20);
    let remote = send(&alice, "bob/cli", &path);
    let local =
        bob.json(&["send", "me/cli", "--file", &path, "--as", "notes"])["envelopeId"].take();
    let count = |expected| wait("the kept files", || (kept(&bob).len() == expected).then_some(()));
    count(2);
    // The sender holds the delivered file for a week, in case the team moves to another relay.
    let at_sender = alice.home().join("chat-files");
    let is_upload = |name: &String| {
        name.ends_with(".sent") && at_sender.join(name).metadata().is_ok_and(|file| file.len() > 0)
    };
    wait("the sender's copy", || {
        (kept(&alice).is_empty() && names(&at_sender).iter().any(is_upload)).then_some(())
    });

    fixture.relay.kill().unwrap();
    wait("an empty spool", || names(&bob.home().join("files")).is_empty().then_some(()));
    for (left, id) in [(1, remote.as_str()), (0, local.as_str().unwrap())] {
        assert!(saved(&bob, id, "a.bin") == bytes);
        bob.ok(&["delete", id, "--yes"]);
        count(left);
    }
}

#[test]
fn a_resent_message_renews_its_files_whether_or_not_the_relay_has_them() {
    let (mut fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    bob.stop();
    fixture.relay.kill().unwrap();
    let backup = ["relay.db", "relay.db-wal"]
        .map(|name| (name, fs::read(fixture.path().join(name)).unwrap_or_default()));
    fixture.relay.restart().unwrap();
    alice.connected();
    let (path, bytes) = sample(fixture.path(), "a.bin", 16);
    let ids = [(); 2].map(|()| send(&alice, "bob", &path));
    for id in &ids {
        wait_until_kept(&alice, id);
    }

    // The relay loses both messages and one file. The other upload is six days old.
    fixture.relay.kill().unwrap();
    for (name, bytes) in &backup {
        fs::write(fixture.path().join(name), bytes).unwrap();
    }
    let at_relay = fixture.path().join("relay.db-files");
    let at_home = alice.home().join("chat-files");
    let old_segment = at_relay.join(&names(&at_relay)[1]).join("0");
    fs::remove_dir_all(at_relay.join(&names(&at_relay)[0])).unwrap();
    let now = SystemTime::now();
    for path in [&old_segment, &at_home.join(&kept(&alice)[1])] {
        fs::File::open(path).unwrap().set_modified(now - Duration::from_secs(6 * 86_400)).unwrap();
    }
    fixture.relay.restart().unwrap();
    bob.start();

    for id in &ids {
        wait_until_kept(&bob, id);
        assert_eq!(saved(&bob, id, "a.bin"), bytes);
    }
    wait("the new upload", || (old_segment.metadata().ok()?.modified().ok()? > now).then_some(()));
}

#[test]
fn a_kept_file_is_uploaded_however_long_the_relay_was_down() {
    let (mut fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    fixture.relay.kill().unwrap();
    let id = send(&alice, "bob", &sample(fixture.path(), "a.bin", 16).0);
    wait_until_kept(&alice, &id);
    alice.stop();
    let spool = alice.home().join("files");
    let upload = fs::File::open(spool.join(&names(&spool)[0])).unwrap();
    upload.set_modified(SystemTime::now() - Duration::from_secs(21 * 86_400)).unwrap();

    alice.start();
    fixture.relay.restart().unwrap();
    wait_until_kept(&bob, &id);
    assert!(!alice.ok(&["notices"]).contains("could not be uploaded"));
}
