//! Today's programs on the files that released versions wrote: offers, the phone page, a hosted
//! relay, a snapshot, worktrees and a guard.
//!
//! These tests run on the real clock, so they check nothing that expires. The engines' `released`
//! tests check pairings, workers and mail, at the time of the recording.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use messaging_runtime::hosting::HostedRelayConfig;
use messaging_testkit::programs::TestChildProcess;
use serde_json::{Value, json};

use crate::files::saved;
use crate::harness::{E2eDevice, TestFolder, command, executable, run, short_folder, wait};

/// A copy of a recording, which also serves as the user's `HOME`.
struct RestoredHomeFixture {
    path: PathBuf,
    _folder: TestFolder,
}

impl RestoredHomeFixture {
    fn of(name: &str) -> Self {
        let recordings =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../daemon-engine/src/tests/released");
        let folder = short_folder();
        let restored = Self { path: folder.path().canonicalize().unwrap(), _folder: folder };
        restored.copy(&Path::new(recordings).join(name), &restored.path);
        restored
    }

    /// Copies privately, and replaces the recorded `HOME` in JSON files.
    fn copy(&self, from: &Path, to: &Path) {
        if from.is_dir() {
            fs::create_dir_all(to).unwrap();
            for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
                self.copy(&entry.path(), &to.join(entry.file_name()));
            }
        } else if from
            .extension()
            .is_some_and(|extension| extension == "json" || extension == "guard")
        {
            let text = fs::read_to_string(from).unwrap();
            let text = text.replace("/USER/.messaging", "/USER/home");
            fs::write(to, text.replace("/USER", self.path.to_str().unwrap())).unwrap();
        } else {
            fs::copy(from, to).unwrap();
        }

        let mode = if from.is_dir() { 0o700 } else { 0o600 };
        fs::set_permissions(to, fs::Permissions::from_mode(mode)).unwrap();
    }

    fn json(&self, file: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path.join(file)).unwrap()).unwrap()
    }

    /// Starts the daemon of the folder `home`.
    fn machine(&self) -> E2eDevice {
        E2eDevice::with(&self.path.join("home"), &[("HOME", self.path.display().to_string())])
    }

    /// Recreates the recorded repository as `shop`, with its worktree in `place`. Returns the worktree's name.
    fn repository(&self, place: &str) -> String {
        self.sh(&format!(
            "git config --global user.name a; git config --global user.email a@example.org
            git init -qb main shop; cd shop; git fast-import --quiet < ../history; git reset -q --hard
            id=$(ls ../worktrees); git worktree add -q {place}/$id worker-$id
            cp ../worktrees/$id/* .git/worktrees/$id; printf '.env\\n.messaging-worktrees\\n' > .git/info/exclude
            printf %s $id"
        ))
    }

    /// Starts the daemon, and returns a function that runs a command in `shop`. The command must succeed.
    fn commands(&self) -> impl Fn(&str) -> String {
        let bob = self.machine();
        bob.call("team.createPersonal", json!({"team": "demo", "person": "bob", "label": "desk"}));
        move |line| {
            let mut command = command(bob.home(), &line.split(' ').collect::<Vec<_>>());
            command.current_dir(self.path.join("shop")).env("HOME", &self.path);
            let ran = run(command, b"");
            assert_eq!(ran.status, 0, "{line}: {ran:?}");
            ran.stdout
        }
    }

    /// Runs a script, which must succeed, and returns its stdout.
    #[track_caller]
    fn sh(&self, script: &str) -> String {
        let mut sh = Command::new("sh");
        sh.args(["-ec", script])
            .current_dir(&self.path)
            .env_clear()
            .envs(messaging_testkit::programs::TestChildProcess::persons_variables())
            .env("HOME", &self.path);
        sh.env("PATH", std::env::var_os("PATH").unwrap());

        let ran = run(sh, b"");
        assert_eq!(ran.status, 0, "{ran:?}");
        ran.stdout
    }
}

#[test]
fn an_offer_of_f5648666_starts_its_worker() {
    check_offer("f5648666/device");
}

#[test]
fn an_offer_of_c68df36a_starts_its_worker() {
    check_offer("c68df36a/device");
}

fn check_offer(recording: &str) {
    let old = RestoredHomeFixture::of(recording);
    old.sh(
        r#"mkdir bin; printf '#!/bin/sh\necho "$*" > started\n' > bin/claude; chmod +x bin/claude"#,
    );
    let bob = old.machine();

    let listed = bob.json(&["offer", "list"]);
    let recorded = old.json("answers.json");
    for (name, value) in recorded["offers"][0].as_object().unwrap() {
        assert_eq!(&listed["offers"][0][name], value, "{name}");
    }

    bob.ok(&["task", "send", "me/tests@desk", "Run the tests."]);
    let started = || fs::read_to_string(old.path.join("started")).ok();
    let arguments = wait("the worker", || started().filter(|text| text.ends_with('\n')));
    assert!(arguments.contains("--model small"), "{arguments}");
}

/// Calls the phone page's server through its socket, as the recorded tunnel would.
fn post(home: &Path, name: &str, token: &str, body: &Value) -> Value {
    let body = body.to_string();
    let request = format!(
        "POST /api/{name} HTTP/1.1\r\nHost: desk.invalid\r\nAuthorization: Bearer {token}\r\n\
         Connection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = UnixStream::connect(home.join("web/page.sock")).unwrap();
    stream.write_all(request.as_bytes()).unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

#[test]
fn a_phone_page_of_f5648666_keeps_its_address_and_push_key() {
    check_phone_page("f5648666/device");
}

#[test]
fn a_phone_page_of_c68df36a_keeps_its_address_and_push_key() {
    check_phone_page("c68df36a/device");
}

fn check_phone_page(recording: &str) {
    let old = RestoredHomeFixture::of(recording);
    let bob = old.machine();

    let code = &bob.json(&["web", "pair"])["code"];
    let paired = post(bob.home(), "pair", "", &json!({"code": code, "name": "tablet"}));
    let state = post(bob.home(), "state", paired["token"].as_str().unwrap(), &json!({}));
    assert_eq!(state["browser"]["key"], old.json("answers.json")["pushKey"]);

    // `stopped.json` has the other kind of address. Only the command reads it, so no port is opened.
    let web = bob.home().join("web");
    fs::rename(web.join("stopped.json"), web.join("settings.json")).unwrap();
    assert_eq!(bob.json(&["web", "list"])["url"], "http://127.0.0.1:7500/");
}

#[test]
fn a_hosted_relay_of_f5648666_starts_with_its_key() {
    check_hosted_relay("f5648666/host");
}

#[test]
fn a_hosted_relay_of_c68df36a_starts_with_its_key() {
    check_hosted_relay("c68df36a/host");
}

#[test]
fn a_hosted_relay_of_37716577_keeps_its_route_and_starts_from_a_snapshot() {
    let old = RestoredHomeFixture::of("37716577/route");
    let rendezvous = HostedRelayConfig::read(&old.path).unwrap().rendezvous.unwrap();
    let endpoint = HostedRelayConfig::endpoint(&old.path);
    let route = endpoint.route(rendezvous).unwrap();
    assert_eq!(json!(route), old.json("answers.json")["relayRoute"]);
    assert_eq!(endpoint.read_status().unwrap().route, route);

    check_hosted_relay("37716577/route");
}

fn check_hosted_relay(recording: &str) {
    let old = RestoredHomeFixture::of(recording);
    let recorded = old.json("answers.json");
    let mut hosting = HostedRelayConfig::read(&old.path).unwrap();
    assert_eq!(json!(hosting.relay), recorded["relay"]);
    assert_eq!(json!(hosting.listen), recorded["listen"]);

    // An iroh endpoint would listen on every interface.
    hosting.rendezvous = None;
    hosting.listen.set_port(0);
    let mut relay = TestChildProcess::command(executable(), "messaging-relay");
    relay.args(hosting.arguments(&old.path)).stdout(Stdio::piped());
    let mut relay = relay.spawn().unwrap();
    let first = BufReader::new(relay.stdout.take().unwrap()).lines().next();
    relay.kill().unwrap();
    relay.wait().unwrap();

    let first = first.unwrap().unwrap();
    assert!(first.ends_with(recorded["relayKey"].as_str().unwrap()), "{first}");
}

#[test]
fn a_full_snapshot_of_37716577_restores_its_keys_mailbox_and_file() {
    let old = RestoredHomeFixture::of("37716577/snapshot");
    let recorded = old.json("answers.json");
    let bob = old.machine();

    let status = bob.json(&["status"]);
    for (name, value) in recorded["identity"].as_object().unwrap() {
        assert_eq!(&status["status"]["identity"][name], value, "{name}");
    }
    assert!(bob.ok(&["read", recorded["mail"].as_str().unwrap()]).contains("Mail for Bob."));
    let file = saved(&bob, recorded["file"].as_str().unwrap(), "local.txt");
    assert_eq!(file, b"The text of local.txt.\n");
}

#[test]
fn a_worktree_of_f5648666_is_kept_until_it_is_merged() {
    let old = RestoredHomeFixture::of("f5648666/worktree");
    let id = old.repository(".messaging-worktrees");
    old.sh(&format!("echo made-up > shop/.messaging-worktrees/{id}/.env"));
    let ok = old.commands();

    // This daemon never knew the worker, so only our record tells it that the worktree is ours.
    let cleaned = ok("workers clean");
    assert!(cleaned.starts_with(&format!("kept {id}")), "{cleaned}");

    // The record lists `.env` as a copy. Restoring it changed its times, so it counts as edited.
    old.sh("cd shop; touch moved; git add moved; git commit -qm moved");
    let merged = ok(&format!("workers merge {id}"));
    assert!(merged.starts_with("merged 1 commit"), "{merged}");
    let cleaned = ok("workers clean");
    assert!(cleaned.contains("the changes to .env"), "{cleaned}");

    old.sh(&format!("rm shop/.messaging-worktrees/{id}/.env"));
    ok("workers clean");
    let left =
        old.sh("cd shop; git branch --format='%(refname:short)'; git worktree list | sed 1d");
    assert_eq!(left, "develop\nmain\n");
}

#[test]
fn a_worker_of_7eabbb7f_is_listed_merged_and_cleaned() {
    let old = RestoredHomeFixture::of("7eabbb7f/worktree");
    let id = old.repository("../shop.messaging-worktrees");
    let ok = old.commands();

    // This daemon never knew the worker, so only its record lists it.
    let listed: Value = serde_json::from_str(&ok("workers list --json")).unwrap();
    assert_eq!(listed["waiting"][0]["name"], "fix");
    assert_eq!(listed["waiting"][0]["stage"], "to_review");
    assert!(ok("diff fix").contains("+two"));

    assert!(ok("merge fix").starts_with("merged 1 commit"));
    assert_eq!(old.sh("git -C shop log -1 --format=%B"), "Update a\n\n");
    assert_eq!(ok("workers clean fix"), format!("removed {id}\n"));
    assert_eq!(
        old.sh("cat shop/a; git -C shop branch --format='%(refname:short)'"),
        "two\ndevelop\nmain\n"
    );
}

/// Checks that the recorded push is known, and returns a function that runs commands.
fn check_push(old: &RestoredHomeFixture) -> impl Fn(&str) -> String {
    old.repository("../shop.messaging-worktrees");
    old.sh("git init -qb main --bare server.git; git -C server.git fast-import --quiet < pushed
        cd shop; git remote add origin ../server.git; git config messaging.check 'grep two a'");
    let ok = old.commands();

    let listed: Value = serde_json::from_str(&ok("workers list --json")).unwrap();
    assert_eq!(listed["waiting"][0]["pullRequest"]["branch"], "work");
    assert_eq!(ok("pr fix"), "origin/work has all the work\n");
    ok
}

#[test]
fn a_push_and_a_check_of_c68df36a_still_count() {
    let old = RestoredHomeFixture::of("c68df36a/review");
    assert!(check_push(&old)("merge fix").starts_with("merged 1 commit"));
}

#[test]
fn a_push_of_2d18ae39_still_counts_and_its_check_is_out_of_date() {
    let old = RestoredHomeFixture::of("2d18ae39/review");
    let ok = check_push(&old);

    // That version ran its checks on a `main` that already had the work.
    let mut merge = command(&old.path.join("home"), &["merge", "fix"]);
    merge.current_dir(old.path.join("shop")).env("HOME", &old.path);
    let refused = run(merge, b"");
    assert!(refused.stderr.contains("the check has not passed"), "{refused:?}");
    assert!(ok("merge fix --yes").starts_with("merged 1 commit"));
}

#[test]
fn a_guard_of_an_earlier_version_denies_calls_until_the_persons_prompt() {
    for recording in ["2d18ae39/guard", "c68df36a/guard", "37716577/exposure", "8e39a492/guard"] {
        let old = RestoredHomeFixture::of(recording);
        let bob = old.machine();
        let hook =
            |event: &Value| bob.fed(event.to_string().as_bytes(), &["hook", "claude-code"]).stdout;
        let call = old.json("call.json");
        let prompt = |text: &str| {
            hook(
                &json!({"session_id": call["session_id"], "hook_event_name": "UserPromptSubmit", "prompt": text}),
            )
        };

        let mut other_call = call.clone();
        other_call["session_id"] = json!("another-conversation");
        assert_eq!(hook(&other_call), "");

        prompt("Messaging: you have news. If none is shown, call messaging_inbox.");
        let output: Value = serde_json::from_str(&hook(&call)).unwrap();
        assert_eq!(output["hookSpecificOutput"]["permissionDecision"], "deny", "{recording}");

        prompt("Go on with my own work.");
        assert_eq!(hook(&call), "", "{recording}");
    }
}
