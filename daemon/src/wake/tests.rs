//! Tests single wake attempts against scripted services and commands.

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use messaging_core::ids::{SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_daemon_engine::wake::{WakeAttemptOutcome, WakeCommand};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::{WakeEnvironment, command, opencode};
use crate::environment::DaemonEnvironment;

/// How a mock service responds to a request.
#[derive(Clone, Copy)]
enum MockWakeBehavior {
    Prints(&'static str),
    /// Sends this and keeps the connection open.
    Holds(&'static str),
    /// Sends this repeatedly.
    Floods(&'static str),
}

/// A mock local service, with its recorded requests and the folder of its registration.
struct MockWakeService {
    port: u16,
    asked: Arc<Mutex<Vec<String>>>,
    folder: TempDir,
}

impl MockWakeService {
    async fn new(manner: MockWakeBehavior) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&asked);
        tokio::spawn(async move {
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"}}") {
                    request.push(client.read_u8().await.unwrap());
                }
                seen.lock().unwrap().push(String::from_utf8(request).unwrap());
                match manner {
                    MockWakeBehavior::Prints(words) => {
                        client.write_all(words.as_bytes()).await.unwrap()
                    }
                    MockWakeBehavior::Holds(words) => {
                        client.write_all(words.as_bytes()).await.unwrap();
                        tokio::spawn(async move {
                            std::future::pending::<()>().await;
                            drop(client);
                        });
                    }
                    MockWakeBehavior::Floods(words) => {
                        while client.write_all(words.as_bytes()).await.is_ok() {}
                    }
                }
            }
        });
        let double = Self { port, asked, folder: tempfile::tempdir().unwrap() };
        double.registers(&json!({"pid": std::process::id(), "url": double.url()}));
        double
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    fn file(&self) -> PathBuf {
        self.folder.path().join("service.json")
    }

    fn registers(&self, value: &Value) {
        std::fs::write(self.file(), value.to_string()).unwrap();
        std::fs::set_permissions(self.file(), Permissions::from_mode(0o600)).unwrap();
    }

    async fn called(&self) -> WakeAttemptOutcome {
        call(Some(&self.file()), std::process::id()).await
    }

    fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }
}

fn id() -> Ulid {
    Ulid::from_parts(Ms(1_800_000_000_000), [7; 10])
}

async fn call(file: Option<&Path>, pid: u32) -> WakeAttemptOutcome {
    opencode::wake_session(file, pid, "/home/bob/my shop", "ses_1", &[id()]).await
}

#[tokio::test]
async fn wake_call_sends_the_specified_http_request() {
    let double = MockWakeService::new(MockWakeBehavior::Prints(
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}",
    ))
    .await;
    assert_eq!(double.called().await, WakeAttemptOutcome::Done);
    let asked = double.asked();
    let (head, body) = asked[0].split_once("\r\n\r\n").unwrap();
    let line = "POST /api/rpc/messaging.opencode/wake?location[directory]=%2Fhome%2Fbob%2Fmy%20shop HTTP/1.1";
    assert_eq!(head.lines().next(), Some(line));
    let head = head.to_ascii_lowercase();
    assert!(head.contains(&format!("host: 127.0.0.1:{}", double.port)), "{head}");
    assert!(head.contains("content-type: application/json") && !head.contains("authorization"));
    let body: Value = serde_json::from_str(body).unwrap();
    assert_eq!(body, json!({"input": {"sessionID": "ses_1", "envelopeIds": [id().as_str()]}}));
    // A registered password is sent in the request.
    let url = double.url();
    let pid = std::process::id();
    double.registers(&json!({"pid": pid, "url": url, "password": "pw"}));
    assert_eq!(double.called().await, WakeAttemptOutcome::Done);
    let words = "authorization: basic b3blbmnvzgu6chc=";
    assert!(double.asked()[1].to_ascii_lowercase().contains(words));
}

#[tokio::test]
async fn an_answer_counts_by_its_status_and_nothing_else() {
    for (words, end) in [
        ("HTTP/1.1 204 No Content\r\n\r\n", WakeAttemptOutcome::Done),
        ("HTTP/1.1 500 Oh\r\ncontent-length: 0\r\n\r\n", WakeAttemptOutcome::ServerError),
        ("HTTP/1.1 503 Oh\r\n\r\n", WakeAttemptOutcome::ServerError),
        ("HTTP/1.1 404 None\r\ncontent-length: 0\r\n\r\n", WakeAttemptOutcome::Refused),
        ("HTTP/1.1 401 Who\r\ncontent-length: 0\r\n\r\n", WakeAttemptOutcome::Refused),
        ("HTTP/1.1 304 Same\r\n\r\n", WakeAttemptOutcome::Refused),
        // The response is cut off in the body, in the headers, or before the headers.
        ("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{", WakeAttemptOutcome::Done),
        ("HTTP/1.1 200 OK\r\ncontent-le", WakeAttemptOutcome::Unreachable),
        ("", WakeAttemptOutcome::Unreachable),
        ("SSH-2.0-x\r\n\r\n", WakeAttemptOutcome::Refused),
    ] {
        let double = MockWakeService::new(MockWakeBehavior::Prints(words)).await;
        assert_eq!(double.called().await, end, "{words}");
        assert_eq!(double.asked().len(), 1);
    }
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    let elsewhere = MockWakeService::new(MockWakeBehavior::Prints("HTTP/1.1 200 OK\r\n\r\n")).await;
    for status in ["301 Moved", "302 Found", "307 There", "308 There"] {
        let words = format!("HTTP/1.1 {status}\r\nlocation: {}/\r\n\r\n", elsewhere.url());
        let double = MockWakeService::new(MockWakeBehavior::Prints(words.leak())).await;
        assert_eq!(double.called().await, WakeAttemptOutcome::Refused, "{status}");
    }
    assert!(elsewhere.asked().is_empty());
}

#[tokio::test]
async fn huge_response_body_is_not_read_and_a_huge_head_is_a_failure() {
    let body = MockWakeService::new(MockWakeBehavior::Floods(
        "HTTP/1.1 200 OK\r\ncontent-length: 9000000000\r\n\r\n",
    ))
    .await;
    assert_eq!(body.called().await, WakeAttemptOutcome::Done);
    let head = MockWakeService::new(MockWakeBehavior::Floods(
        "HTTP/1.1 200 OK\r\nx: y\r\nx: y\r\nx: y\r\n",
    ))
    .await;
    let end = head.called().await;
    assert!(
        matches!(end, WakeAttemptOutcome::Refused | WakeAttemptOutcome::Unreachable),
        "{end:?}"
    );
}

#[tokio::test]
async fn a_service_that_is_slow_is_left_after_10_s() {
    for words in ["", "HTTP/1.1 200 OK\r\n", "HTTP/1.1 103 Early\r\n\r\n"] {
        let double = MockWakeService::new(MockWakeBehavior::Holds(words)).await;
        tokio::time::pause();
        let began = tokio::time::Instant::now();
        assert_eq!(double.called().await, WakeAttemptOutcome::TimedOut, "{words}");
        assert!(began.elapsed() <= super::LIMIT + std::time::Duration::from_millis(100));
        tokio::time::resume();
    }
}

#[tokio::test]
async fn absent_wake_service_is_a_connection_failure() {
    let double = MockWakeService::new(MockWakeBehavior::Prints("")).await;
    let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    double.registers(&json!({"pid": std::process::id(), "url": format!("http://{nobody}")}));
    assert_eq!(double.called().await, WakeAttemptOutcome::Unreachable);
}

#[tokio::test]
async fn wake_registration_must_be_private_and_from_a_live_process() {
    let double = MockWakeService::new(MockWakeBehavior::Prints("HTTP/1.1 200 OK\r\n\r\n")).await;
    let own = std::process::id();
    assert_eq!(call(None, own).await, WakeAttemptOutcome::NoRegistration);
    assert_eq!(
        call(Some(Path::new("/nonexistent/x")), own).await,
        WakeAttemptOutcome::NoRegistration
    );

    for mode in [0o620, 0o602, 0o666] {
        std::fs::set_permissions(double.file(), Permissions::from_mode(mode)).unwrap();
        assert_eq!(double.called().await, WakeAttemptOutcome::NotPrivate, "{mode:o}");
    }
    std::fs::set_permissions(double.file(), Permissions::from_mode(0o644)).unwrap();
    assert_eq!(double.called().await, WakeAttemptOutcome::Done, "others may read it");

    let link = double.folder.path().join("link");
    symlink(double.file(), &link).unwrap();
    assert_eq!(call(Some(&link), own).await, WakeAttemptOutcome::NotPrivate);
    assert_eq!(call(Some(double.folder.path()), own).await, WakeAttemptOutcome::NotPrivate);

    // The registration names a different process than the session's, and then one that has exited.
    assert_eq!(call(Some(&double.file()), own + 1).await, WakeAttemptOutcome::OtherProcess);
    let mut gone = std::process::Command::new("true").spawn().unwrap();
    gone.wait().unwrap();
    double.registers(&json!({"pid": gone.id(), "url": double.url()}));
    assert_eq!(call(Some(&double.file()), gone.id()).await, WakeAttemptOutcome::OtherProcess);

    double.registers(&json!({"pid": own, "url": "http://192.0.2.1:80"}));
    assert_eq!(double.called().await, WakeAttemptOutcome::NotLoopback);
    double.registers(&json!({"pid": own, "url": double.url(), "pad": "x".repeat(4_096)}));
    assert_eq!(double.called().await, WakeAttemptOutcome::Malformed);
    assert_eq!(double.asked().len(), 1, "nobody else was called");

    if rustix::process::geteuid().is_root() {
        double.registers(&json!({"pid": own, "url": double.url()}));
        std::os::unix::fs::chown(double.file(), Some(65_534), None).unwrap();
        assert_eq!(double.called().await, WakeAttemptOutcome::NotPrivate);
    }
}

/// A script, run as the command of a session.
struct WakeScriptFixture {
    folder: TempDir,
    places: WakeEnvironment,
}

impl WakeScriptFixture {
    fn new(text: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("wake");
        std::fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o700)).unwrap();
        let at = folder.path().to_str().unwrap().to_owned();
        let environment = DaemonEnvironment::read(|name| match name {
            "HOME" => Some(at.clone().into()),
            "PATH" => Some("/usr/bin:/bin".into()),
            "API_TOKEN" => Some("secret".into()),
            _ => None,
        });
        let home = folder.path().join("home");
        Self { folder, places: WakeEnvironment { environment, home } }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("wake")
    }

    async fn run(&self, more: &[&str]) -> WakeAttemptOutcome {
        let mut argv = vec![self.path().to_str().unwrap().to_owned()];
        argv.extend(more.iter().map(|word| (*word).to_owned()));
        let session = SessionName::parse("web").unwrap();
        command::run(&WakeCommand { argv, folder: None }, &session, &[id()], &self.places).await
    }

    fn wrote(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(name)).unwrap()
    }
}

#[tokio::test]
async fn wake_command_gets_pending_mail_on_stdin_and_a_minimal_environment() {
    let script = WakeScriptFixture::new(
        "cat > told; env > given; printf '%s|' \"$@\" > words; pwd > where; echo noise; echo noise >&2",
    );
    assert_eq!(
        script.run(&["two words", "$(touch pwned)", "; touch pwned"]).await,
        WakeAttemptOutcome::Done
    );
    let told: Value = serde_json::from_str(script.wrote("told").trim_end()).unwrap();
    assert_eq!(told, json!({"session": "web", "envelopeIds": [id().as_str()]}));
    assert_eq!(script.wrote("words"), "two words|$(touch pwned)|; touch pwned|");
    let folder = script.folder.path();
    assert!(!folder.join("pwned").exists(), "no shell reads the words");
    assert_eq!(Path::new(script.wrote("where").trim_end()), folder.canonicalize().unwrap());
    let given = script.wrote("given");
    assert!(given.contains(&format!("MESSAGING_HOME={}", folder.join("home").display())));
    assert!(!given.contains("API_TOKEN"), "{given}");
    for line in given.lines() {
        let (name, _) = line.split_once('=').unwrap();
        // Also allow the variables that a shell sets by itself.
        let known = ["HOME", "PATH", "MESSAGING_HOME", "PWD", "OLDPWD", "SHLVL", "_"];
        assert!(known.contains(&name), "{line}");
    }
}

#[tokio::test]
async fn a_commands_status_says_how_it_went() {
    for (text, end) in [
        ("exit 0", WakeAttemptOutcome::Done),
        ("exit 1", WakeAttemptOutcome::Failed),
        ("exit 75", WakeAttemptOutcome::AgainLater),
        ("kill -9 $$", WakeAttemptOutcome::Failed),
        // A command that ignores its input and leaves a background process running.
        ("exec <&-; sleep 600 >/dev/null 2>&1 & exit 0", WakeAttemptOutcome::Done),
    ] {
        assert_eq!(WakeScriptFixture::new(text).run(&[]).await, end, "{text}");
    }
}

#[tokio::test]
async fn hanging_wake_command_is_killed_with_its_children() {
    let script = WakeScriptFixture::new("sleep 600 & echo $! > child; wait");
    let child = script.folder.path().join("child");
    let began = Instant::now();
    let running = script.run(&[]);
    tokio::pin!(running);
    // Advance the clock only once the script has reached the point where it hangs.
    loop {
        tokio::select! {
            end = &mut running => panic!("{end:?}"),
            () = tokio::time::sleep(std::time::Duration::from_millis(5)) => {}
        }
        if std::fs::read_to_string(&child).is_ok_and(|text| text.ends_with('\n')) {
            break;
        }
    }
    tokio::time::pause();
    assert_eq!(running.await, WakeAttemptOutcome::Killed);
    assert!(began.elapsed() < super::LIMIT, "the test waited for the clock");
    let pid: u32 = script.wrote("child").trim().parse().unwrap();
    let gone = |pid| {
        messaging_runtime::ancestry::ProcessAncestry::of(pid)
            .is_none_or(|family| !family.me.is_running())
    };
    if !gone(pid) {
        messaging_runtime::process::wait_for_exit(pid, super::LIMIT);
    }
    assert!(gone(pid), "process {pid} still runs");
}

#[tokio::test]
async fn a_command_that_others_may_write_is_not_run() {
    let script = WakeScriptFixture::new("touch ran");
    for mode in [0o720, 0o702] {
        std::fs::set_permissions(script.path(), Permissions::from_mode(mode)).unwrap();
        assert_eq!(script.run(&[]).await, WakeAttemptOutcome::UnsafeCommand, "{mode:o}");
    }
    std::fs::set_permissions(script.path(), Permissions::from_mode(0o600)).unwrap();
    assert_eq!(script.run(&[]).await, WakeAttemptOutcome::NotStarted);
    if rustix::process::geteuid().is_root() {
        std::fs::set_permissions(script.path(), Permissions::from_mode(0o700)).unwrap();
        std::os::unix::fs::chown(script.path(), Some(65_534), None).unwrap();
        assert_eq!(script.run(&[]).await, WakeAttemptOutcome::UnsafeCommand);
    }
    std::fs::remove_file(script.path()).unwrap();
    assert_eq!(script.run(&[]).await, WakeAttemptOutcome::NotStarted);
    std::fs::create_dir(script.path()).unwrap();
    assert_eq!(script.run(&[]).await, WakeAttemptOutcome::UnsafeCommand);
    assert!(!script.folder.path().join("ran").exists());
}
