//! The demonstration: it works, shows no plaintext to the relay, and leaves nothing behind.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use messaging_testkit::programs::{WAIT_TIMEOUT, command_lines, until};
use rustix::process::{Pid, Signal, kill_process};

use crate::run::{OutputExt as _, clean, messaging, ran};

/// What is left in a folder.
fn left(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Processes that were started in a folder, by their command lines.
fn processes(folder: &Path) -> Vec<String> {
    command_lines(folder.to_str().unwrap()).unwrap()
}

#[test]
fn the_demonstration_works_and_leaves_nothing() {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let ran = ran(clean(&messaging()).env("TMPDIR", folder.path()).args(["demo", "--json"]));
    assert_eq!(ran.status, 0, "{ran:?}");
    let document = ran.json();
    assert_eq!(document["ok"], true);
    let stages: Vec<&str> =
        document["stages"].as_array().unwrap().iter().filter_map(|s| s.as_str()).collect();
    assert_eq!((stages.first(), stages.last()), (Some(&"accepted"), Some(&"read")));
    assert!(stages.contains(&"held"), "{stages:?}");
    assert_eq!(document["allowed"], "Deliver this request from alice to api once, guarded.");
    assert_eq!(document["task"]["state"], "completed");
    assert!(document["line"].as_str().unwrap().contains("Shipped"));
    assert_eq!(document["relaySaw"]["plaintext"], false);
    assert!(document["relaySaw"]["bodyChars"].as_u64().unwrap() > 100);
    assert_eq!(document["relaySaw"]["header"]["from"]["person"], "alice");
    assert!(document["relaySaw"]["header"].get("body").is_none());
    assert_eq!(left(folder.path()), Vec::<PathBuf>::new());
    assert_eq!(processes(folder.path()), Vec::<String>::new());
}

#[test]
fn demo_prints_a_narrative_and_can_keep_its_folder() {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let ran = ran(clean(&messaging()).env("TMPDIR", folder.path()).args(["demo", "--keep"]));
    assert_eq!(ran.status, 0, "{ran:?}");
    for words in [
        "creates a team",
        "waits for approval",
        "What the relay saw",
        "of ciphertext",
        "→ read",
        "Shipped",
        "kept: ",
    ] {
        assert!(ran.stdout.contains(words), "{words}: {}", ran.stdout);
    }
    let kept = left(folder.path());
    assert_eq!(kept.len(), 1);
    assert!(kept[0].join("relay.db").exists() && kept[0].join("alice/messaging.db").exists());
    assert_eq!(processes(folder.path()), Vec::<String>::new());
}

/// Interrupts the demo with a signal, and returns its exit status and leftovers.
fn interrupted(signal: Signal) -> (Option<i32>, Vec<PathBuf>, Vec<String>) {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let mut command = clean(&messaging());
    command.env("TMPDIR", folder.path()).arg("demo").stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    until("all three programs", WAIT_TIMEOUT, || {
        assert!(child.try_wait()?.is_none(), "it ended before it was interrupted");
        Ok((processes(folder.path()).len() >= 3).then_some(()))
    })
    .unwrap();
    kill_process(Pid::from_child(&child), signal).unwrap();
    let status = child.wait().unwrap().code();
    // The caller reports what is left.
    let _ =
        until("their end", WAIT_TIMEOUT, || Ok(processes(folder.path()).is_empty().then_some(())));
    (status, left(folder.path()), processes(folder.path()))
}

#[test]
fn interrupted_demo_stops_its_processes_and_removes_its_files() {
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let (status, files, processes) = interrupted(signal);
        assert_eq!(status, Some(130), "{signal:?}");
        assert_eq!((files, processes), (Vec::new(), Vec::new()), "{signal:?}");
    }
}

#[test]
fn even_a_killed_demonstration_leaves_no_process() {
    let (status, _, processes) = interrupted(Signal::KILL);
    assert_eq!(status, None);
    assert_eq!(processes, Vec::<String>::new());
}
