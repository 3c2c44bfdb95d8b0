//! `messaging uninstall`: what a purge deletes, and what stays off afterwards.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::harness::wait;
use crate::init::InitUserFixture;

/// Files of the person's, many with a name that is ours or like ours.
const THEIRS: [&str; 29] = [
    "notes.txt",
    ".tmpabcdef",
    "messaging.db.bak",
    "drafts.json",
    "archive/2023/config.json",
    "archive/2023/identity.json",
    "cli/server.key",
    "files/photo.local",
    "harness/main.c",
    "harness/guards/night.session",
    "harness/logs/run.log",
    "harness/merges/202612302318.json.bak",
    "harness/merges/202612302318.lock",
    "harness/messaging-scratch-pad/notes.txt",
    "harness/workers/windows/build.lock",
    "harness/worktrees/shop/location.json",
    "harness/worktrees/shop/lock",
    "joining/letter.txt",
    "logs/scp.log",
    "logs/app.log",
    "relay/relay.db",
    "relay/host.json",
    "run/start.sh",
    "run/snapshot/disk.img",
    "scp/scp.json",
    "setup/install.sh",
    "tau/settings.json",
    "web/index.html",
    "project/messaging.db",
];

fn entries(folder: &Path) -> BTreeSet<PathBuf> {
    let below = |path: PathBuf| {
        let inner =
            if path.is_dir() && !path.is_symlink() { entries(&path) } else { BTreeSet::new() };
        inner.into_iter().chain([path])
    };
    fs::read_dir(folder).unwrap().flat_map(|entry| below(entry.unwrap().path())).collect()
}

/// Returns a user who has a stand-in for Claude Code.
fn user() -> InitUserFixture {
    let user = InitUserFixture::new();
    user.write("bin/claude", "#!/bin/sh\necho 2.1.358\n");
    fs::set_permissions(user.path("bin/claude"), fs::Permissions::from_mode(0o755)).unwrap();
    user
}

/// Sets up a home with an offer, the page, a worker and a mailbox.
fn fill(user: &InitUserFixture, home: &Path) {
    let home = home.to_str().unwrap();
    let socket = format!("{home}/web/page.sock");
    for args in [
        &["init", "--no-setup", "--label", "desk", "--yes"][..],
        &["offer", "add", "tests", "--harness", "claude-code", "--from", "desk", "--yes"],
        &["web", "start", "--socket", &socket, "--origin", "desk.example", "--yes"],
        &["send", "me/cli", "keep this", "--as", "notes"],
    ] {
        user.json(&[args, &["--home", home]].concat());
    }
    let ran = user.run(&["spawn", "--home", home, "--wait", "--", "/bin/echo", "done"]);
    assert_eq!(ran.status, 0, "{ran:?}");
}

#[test]
fn a_purge_deletes_our_files_and_names_the_others() {
    for below in ["", "shared"] {
        let user = user();
        let home: PathBuf = user.path(below).components().collect();
        let theirs = THEIRS.map(|name| Path::new(below).join(name).display().to_string());
        for name in &theirs {
            user.write(name, r#"{"mine": true}"#);
        }
        fs::write(home.join("config.json"), r#"{"theme": "dark"}"#).unwrap();
        fs::create_dir(home.join("joined")).unwrap();
        symlink(home.join("project"), home.join("archive/1")).unwrap();
        for private in ["harness", "harness/logs", "harness/workers"] {
            fs::set_permissions(home.join(private), fs::Permissions::from_mode(0o700)).unwrap();
        }
        let before = entries(&home);
        fill(&user, &home);

        let ran = user.run(&["uninstall", "--purge", "--yes", "--home", home.to_str().unwrap()]);
        assert_eq!(ran.status, 0, "{ran:?}");
        // The record of agents' processes belongs to all homes.
        let mut after = entries(&home);
        after.retain(|path| !path.starts_with(user.path(".local")));
        assert_eq!(after, before);
        assert!(
            ran.stdout.contains("are kept") && ran.stdout.contains("cli/server.key"),
            "{ran:?}"
        );
    }
}

#[test]
fn a_purge_leaves_nothing_of_a_home_that_is_all_ours() {
    let user = user();
    fill(&user, &user.path(".messaging"));
    let purged = user.json(&["uninstall", "--purge", "--yes"]);
    assert_eq!(purged["left"], json!([]));
    assert!(entries(&user.path("")).iter().all(|path| path.starts_with(user.path("bin"))));
}

#[test]
fn init_resumes_no_offer_or_page_after_uninstall_and_names_them_after_a_stop() {
    for stops_first in [false, true] {
        let user = user();
        fill(&user, &user.path(".messaging"));
        user.json(&["daemon", "stop", "--yes"]);
        let resumed = user.json(&["init", "--no-setup", "--yes"])["resumed"].take();
        assert_eq!(resumed, json!(["the offer tests", "the phone page at https://desk.example/"]));
        wait("the page", || (user.json(&["web", "list"])["serving"] == true).then_some(()));

        if stops_first {
            user.json(&["daemon", "stop", "--yes"]);
        }
        let plan = user.run(&["uninstall", "--yes"]).stderr;
        assert!(plan.contains("Remove the offer tests") && plan.contains("phone page"), "{plan}");
        assert_eq!(user.json(&["init", "--no-setup", "--yes"])["resumed"], json!([]));
        assert_eq!(user.json(&["offer", "list"])["offers"], json!([]));
        assert_eq!(user.json(&["web", "list"])["url"], json!(null));
        assert_ne!(user.run(&["task", "send", "me/tests", "Fix it."]).status, 0);
    }
}
