//! Tests a home whose disk fills up or turns read-only while mail flows both ways.
//! Spec: §7 "Store failures", §8.4
//!
//! The tests mount small, real file systems. That needs root, so for other users they report that
//! they were skipped.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::harness::{E2eAgentSession, E2eDevice, E2eFixture, wait};

/// A dedicated file system, unmounted on drop.
pub(crate) struct TestFileSystem {
    at: PathBuf,
    image: Option<PathBuf>,
}

impl TestFileSystem {
    /// Mounts a tmpfs. Returns `None` if this user may not mount.
    pub(crate) fn in_memory(at: &Path, size: &str) -> Option<Self> {
        fs::create_dir(at).unwrap();
        let options = format!("size={size},mode=700");
        let at = at.to_owned();
        run("mount", &["-t", "tmpfs", "-o", &options, "tmpfs", text(&at)])
            .then_some(Self { at, image: None })
    }

    /// Mounts an image file that turns read-only on error. Returns `None` if this user may not
    /// mount or the file system is unsupported.
    fn in_a_file(at: &Path, bytes: u64) -> Option<Self> {
        fs::create_dir(at).unwrap();
        let image = at.with_extension("img");
        File::create(&image).unwrap().set_len(bytes).unwrap();
        let disk = Self { at: at.to_owned(), image: Some(image) };
        let made = run("mkfs.ext4", &["-q", "-F", text(disk.image.as_ref().unwrap())]);
        (made && disk.mount()).then(|| {
            // A new file system's `lost+found` does not belong in a home.
            fs::remove_dir(disk.at.join("lost+found")).unwrap();
            fs::set_permissions(&disk.at, std::os::unix::fs::PermissionsExt::from_mode(0o700))
                .unwrap();
            disk
        })
    }

    fn mount(&self) -> bool {
        let image = self.image.as_ref().unwrap();
        run("mount", &["-o", "loop,errors=remount-ro", text(image), text(&self.at)])
    }

    fn unmount(&self) -> bool {
        run("umount", &[text(&self.at)])
    }

    /// Triggers a file system error, which makes it read-only even while files are open for
    /// writing.
    fn fail(&self) {
        let found = Command::new("findmnt").args(["-n", "-o", "SOURCE"]).arg(&self.at).output();
        let device = String::from_utf8(found.unwrap().stdout).unwrap();
        let device = device.trim().rsplit('/').next().unwrap();
        fs::write(format!("/sys/fs/ext4/{device}/trigger_fs_error"), "1").unwrap();
    }
}

impl Drop for TestFileSystem {
    fn drop(&mut self) {
        // Unmount lazily: a daemon that still uses the disk is killed a moment later.
        run("umount", &["--lazy", text(&self.at)]);
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Runs a system command and returns whether it succeeded.
fn run(program: &str, args: &[&str]) -> bool {
    let mut command = Command::new(program);
    let status = command.args(args).stdout(Stdio::null()).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

/// Two agents that message each other, and the messages that their daemons accepted.
struct TwoWayMailLoad {
    here: E2eAgentSession,
    away: E2eAgentSession,
    tried: u32,
    /// The messages that the device with the small disk accepted for sending.
    taken: Vec<String>,
    /// The text and ID of each message sent to that device.
    sent: Vec<(String, String)>,
}

impl TwoWayMailLoad {
    fn begin(alice: &E2eDevice, bob: &E2eDevice) -> Self {
        let away = alice.terminal("away");
        let here = bob.terminal("here");
        alice.knows("bob/here@desk");
        bob.knows("alice/away@laptop");
        Self { here, away, tried: 0, taken: Vec::new(), sent: Vec::new() }
    }

    /// Sends one message each way. Returns whether the device with the small disk accepted its
    /// outgoing message.
    fn step(&mut self, bytes: usize) -> bool {
        let text = format!("to bob {}", self.sent.len());
        let id = self.away.send("bob/here", &text);
        self.sent.push((text, id));
        self.take(bytes)
    }

    /// Sends one message from the small disk's device. Returns whether it was accepted.
    fn take(&mut self, bytes: usize) -> bool {
        self.tried += 1;
        let text = format!("to alice {}", self.tried);
        let parts = json!([{"text": text}, {"text": "x".repeat(bytes)}]);
        match self.here.try_call("msg.send", json!({"to": "alice/away", "parts": parts})) {
            Ok(_) => {
                self.taken.push(text);
                true
            }
            Err(refused) => {
                assert_eq!(refused.code, "internal");
                false
            }
        }
    }

    /// Returns the messages to the small disk's device that are reported as delivered.
    fn delivered(&mut self) -> Vec<String> {
        let mut delivered = Vec::new();
        for (text, id) in &self.sent {
            if self.away.call("item.read", json!({"id": id}))["stage"] == "delivered" {
                delivered.push(text.clone());
            }
        }
        delivered
    }
}

fn first(texts: Vec<String>) -> Vec<String> {
    texts.into_iter().map(|text| text.lines().next().unwrap_or_default().to_owned()).collect()
}

fn sorted(mut texts: Vec<String>) -> Vec<String> {
    texts.sort();
    texts
}

#[test]
fn full_disk_refuses_sends_and_recovers_without_a_restart_once_freed() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let Some(disk) = TestFileSystem::in_memory(&fixture.path().join("bob-desk"), "24m") else {
        crate::harness::skip("this user may not mount a disk");
        return;
    };
    let mut bob = fixture.guest(&alice, "bob", "desk");
    let pid = bob.daemon().process().unwrap().pid();
    let mut load = TwoWayMailLoad::begin(&alice, &bob);
    for _ in 0..5 {
        assert!(load.step(10));
    }
    // Fill the remaining space while messages flow.
    let ballast = disk.at.join("ballast");
    let mut file = File::create(&ballast).unwrap();
    let block = vec![7; 64 * 1024];
    while file.write_all(&block).is_ok() {}
    while file.write_all(b"x").is_ok() {}
    drop(file);
    let mut refusals = 0;
    for _ in 0..40 {
        refusals += u32::from(!load.step(60_000));
        if refusals == 5 {
            break;
        }
    }
    assert_eq!(refusals, 5, "a full disk refuses");
    let promised = load.delivered();
    assert_eq!(bob.call("daemon.health", json!({}))["state"], "running");

    fs::remove_file(&ballast).unwrap();
    let freed = Instant::now();
    wait("a message that is taken", || load.take(10).then_some(()));
    let all = load.sent.len();
    let taken = load.taken.len();
    let here = load.here.holds(all);
    let away = first(load.away.holds(taken));
    assert!(freed.elapsed() < Duration::from_secs(60), "{:?}", freed.elapsed());
    let sent = load.sent.iter().map(|(text, _)| text.clone()).collect();
    assert_eq!(sorted(here.clone()), sorted(sent), "each once");
    assert!(promised.iter().all(|text| here.contains(text)));
    assert_eq!(sorted(away), sorted(load.taken.clone()), "what was refused never arrives");
    assert_eq!(bob.daemon().process().unwrap().pid(), pid);
    bob.stop();
}

#[test]
fn a_disk_that_turns_read_only_refuses_and_promises_nothing() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let Some(disk) = TestFileSystem::in_a_file(&fixture.path().join("bob-desk"), 64 << 20) else {
        crate::harness::skip("this user may not mount a disk, or there is no ext4");
        return;
    };
    let mut bob = fixture.guest(&alice, "bob", "desk");
    let mut load = TwoWayMailLoad::begin(&alice, &bob);
    for _ in 0..5 {
        assert!(load.step(10));
    }
    disk.fail();
    for _ in 0..5 {
        assert!(!load.step(10), "nothing is taken that cannot be kept");
    }
    assert_eq!(bob.call("daemon.health", json!({}))["state"], "running", "and it still answers");
    let promised = load.delivered();
    assert!(promised.len() <= 5, "{promised:?}");

    // Recover by remounting the disk and restarting the daemon.
    bob.kill();
    assert!(disk.unmount() && disk.mount());
    bob.start_connected();
    load.here = bob.terminal("here");
    wait("a message that is taken", || load.take(10).then_some(()));
    let here = load.here.holds(load.sent.len());
    let sent = load.sent.iter().map(|(text, _)| text.clone()).collect();
    assert_eq!(sorted(here), sorted(sent), "each once");
    let away = first(load.away.holds(load.taken.len()));
    assert_eq!(sorted(away), sorted(load.taken.clone()));
    bob.stop();
}
