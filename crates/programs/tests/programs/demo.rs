//! The demonstration: it works, shows no plaintext to the relay, and leaves nothing behind.

use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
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
    assert_eq!(
        document["allowed"],
        "Give this request from alice to api, which has all its tools for it."
    );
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
fn protocol_demo_prints_a_narrative_and_can_keep_its_folder() {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let ran = ran(clean(&messaging()).env("TMPDIR", folder.path()).args([
        "demo",
        "--protocol",
        "--keep",
    ]));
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

/// Checks that the output has these texts, in this order.
#[track_caller]
fn assert_in_order(output: &str, texts: &[&str]) {
    texts.iter().fold(output, |rest, text| {
        rest.split_once(text).unwrap_or_else(|| panic!("{text}: {output}")).1
    });
}

const STORY_PARTS: [&str; 7] = [
    "the new endpoint?",
    "POST /refunds",
    "Which port does staging use?",
    "Staging uses 9443.",
    "from alice/api to bob/ops",
    "of ciphertext",
    "is in none of the",
];
const AGENT_PARTS: [&str; 2] = ["the new endpoint?", "POST /refunds"];

#[test]
fn demo_tells_the_readmes_story_on_one_screen() {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let own = tempfile::tempdir().unwrap();
    let settings =
        "[core]\nattributesFile = ~/all\n[filter \"x\"]\nclean = false\nrequired = true\n";
    std::fs::write(own.path().join(".gitconfig"), settings).unwrap();
    std::fs::write(own.path().join("all"), "* filter=x\n").unwrap();
    let mut demo = clean(&messaging());
    demo.env("HOME", own.path());

    let ran = ran(demo.env("TMPDIR", folder.path()).env("PATH", "/usr/bin:/bin").arg("demo"));

    assert_eq!(ran.status, 0, "{ran:?}");
    assert_in_order(&ran.stdout, &STORY_PARTS);
    assert!(
        ran.stdout.contains("your uncommitted price.py") && ran.stderr.contains("`messaging init"),
        "{ran:?}"
    );
    let lines = ran.stdout.lines().chain(ran.stderr.lines());
    let rows: usize = lines.map(|line| line.chars().count().div_ceil(80).max(1)).sum();
    assert!(rows <= 23, "{ran:?}");
}

#[test]
fn demo_merges_two_workers_without_the_persons_harnesses_or_git_settings() {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let own = tempfile::tempdir().unwrap();
    for harness in ["claude", "codex"] {
        std::os::unix::fs::symlink("/usr/bin/false", own.path().join(harness)).unwrap();
    }
    let wrapper = own.path().join("git");
    std::fs::write(&wrapper, "#!/usr/bin/env sh\nPATH=${PATH#*:} exec git \"$@\"\n").unwrap();
    std::fs::set_permissions(wrapper, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::write(own.path().join(".gitconfig"), "not a valid file").unwrap();
    let mut demo = clean(&messaging());
    demo.env("PATH", format!("{}:{}", own.path().display(), std::env::var("PATH").unwrap()));
    demo.env("HOME", own.path()).env("GIT_DIR", own.path());
    demo.current_dir(folder.path()).env("TMPDIR", ".");

    let ran = ran(demo.args(["demo", "--agents", "--keep"]));

    assert_eq!(ran.status, 0, "{ran:?}");
    let workers = [
        "$ git config messaging.check",
        "merged 1 commit",
        "the fee is negative",
        "continued fee",
        "merged 2 commits",
    ];
    assert_in_order(&ran.stdout, &[&AGENT_PARTS[..], &workers].concat());
    let project = left(folder.path())[0].join("shop");
    let merged =
        ["tax.txt", "fee.txt"].map(|name| std::fs::read_to_string(project.join(name)).unwrap());
    assert_eq!(merged, ["20\n", "5\n"]);
    assert_eq!(left(own.path()).len(), 4);
}

#[test]
fn demo_without_git_shows_all_but_the_handoff_and_the_workers() {
    let without_workers = [&AGENT_PARTS[..], &["git is not installed"]].concat();
    for (args, parts) in
        [(&["demo"][..], &STORY_PARTS[..]), (&["demo", "--agents"], &without_workers)]
    {
        let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
        let mut demo = clean(&messaging());

        let ran = ran(demo.env("TMPDIR", folder.path()).env("PATH", folder.path()).args(args));

        assert_eq!(ran.status, 0, "{ran:?}");
        assert_in_order(&ran.stdout, parts);
        assert_eq!(left(folder.path()), Vec::<PathBuf>::new());
    }
}

#[test]
fn demo_with_an_empty_tmpdir_writes_nothing_to_the_current_folder() {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let mut demo = clean(&messaging());

    let ran =
        ran(demo.current_dir(folder.path()).env("TMPDIR", "").args(["demo", "--json", "--keep"]));

    assert_eq!(left(folder.path()), Vec::<PathBuf>::new());
    std::fs::remove_dir_all(ran.json()["folder"].as_str().unwrap()).unwrap();
}

/// Signals the demo once it has printed `after`, and returns its exit status and leftovers.
fn interrupted(signal: Signal, after: &str) -> (Option<i32>, Vec<PathBuf>, Vec<String>) {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let mut command = clean(&messaging());
    command
        .env("TMPDIR", folder.path())
        .args(["demo", "--agents"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains(after)), "it ended before {after}");

    kill_process(Pid::from_child(&child), signal).unwrap();
    let status = child.wait().unwrap().code();
    // The caller reports what is left.
    let _ =
        until("their end", WAIT_TIMEOUT, || Ok(processes(folder.path()).is_empty().then_some(())));
    (status, left(folder.path()), processes(folder.path()))
}

#[test]
fn interrupted_demo_stops_its_processes_and_removes_its_files() {
    for (signal, after) in
        [(Signal::INT, "You are Alice"), (Signal::TERM, "started tax"), (Signal::HUP, "check fee")]
    {
        let (status, files, processes) = interrupted(signal, after);
        assert_eq!(status, Some(130), "{signal:?}");
        assert_eq!((files, processes), (Vec::new(), Vec::new()), "{signal:?}");
    }
}

#[test]
fn killed_demo_leaves_no_process_and_no_home_that_a_worker_would_wait_for() {
    let (status, files, processes) = interrupted(Signal::KILL, "check fee");

    assert_eq!(status, None);
    assert_eq!(processes, Vec::<String>::new());
    assert!(files.iter().all(|folder| !folder.join("alice").exists()), "{files:?}");
}

#[test]
fn directory_demo_fits_one_screen_and_leaves_nothing() {
    let folder = tempfile::Builder::new().prefix("d").tempdir_in("/tmp").unwrap();
    let ran = ran(clean(&messaging()).env("TMPDIR", folder.path()).args(["demo", "--directory"]));

    assert_eq!(ran.status, 0, "{ran:?}");
    assert_in_order(
        &ran.stdout,
        &[
            "outside your team",
            "alice@shop.example: We use your API.",
            "Version 3.",
            "raises an alarm",
        ],
    );
    assert!(
        ran.stdout.lines().filter(|line| !line.contains("waiting")).count() < 24,
        "{}",
        ran.stdout
    );
    assert!(left(folder.path()).is_empty() && processes(folder.path()).is_empty());
}
