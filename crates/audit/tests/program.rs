//! End-to-end tests of the program against a relay backed by the core's directory double, first
//! honest and then dishonest.
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

use std::path::Path;
use std::process::{Output, Stdio};
use std::sync::{Arc, Mutex};

use futures_util::{SinkExt as _, StreamExt as _};
use messaging_core::directory::PersonHead;
use messaging_core::directory::testing::{ISSUER, Realm};
use messaging_core::time::Ms;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::accept_hdr_async;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::{Request, Response};
use tokio_tungstenite::tungstenite::http::HeaderValue;

type SharedTestRealm = Arc<Mutex<Realm>>;

/// Serves a relay's HTTP and WebSocket endpoints for as long as the test's runtime lives.
async fn serve() -> (String, SharedTestRealm) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}/v1/connect", listener.local_addr().unwrap());
    let mut realm = Realm::at(&url);
    realm.clock = now();
    realm.bind("alice", 1);
    realm.epoch();
    let realm = Arc::new(Mutex::new(realm));
    let shared = Arc::clone(&realm);
    let at = url.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(connection(stream, Arc::clone(&shared), at.clone()));
        }
    });
    (url, realm)
}

fn now() -> Ms {
    messaging_runtime::clock::wall()
}

async fn connection(mut stream: TcpStream, realm: SharedTestRealm, url: String) {
    let mut head = [0; 64];
    let length = stream.peek(&mut head).await.unwrap();
    if head[..length].starts_with(b"GET /.well-known/") {
        let mut request = [0; 4_096];
        let _ = stream.read(&mut request).await.unwrap();
        let (id, key) = {
            let realm = realm.lock().unwrap();
            (realm.id(), realm.epoch_key())
        };
        let body = json!({
            "kind": "directory", "realm": id, "url": url, "issuer": ISSUER,
            "resource": "https://messaging.example", "key": key, "orgDomains": [],
        })
        .to_string();
        let head = format!(
            "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        return;
    }
    #[allow(clippy::result_large_err, reason = "the handshake's own type")]
    let choose = |_: &Request, mut response: Response| {
        let chosen = HeaderValue::from_static("messaging.relay.v1");
        response.headers_mut().insert("Sec-WebSocket-Protocol", chosen);
        Ok(response)
    };
    let mut socket = accept_hdr_async(stream, choose).await.unwrap();
    let challenge =
        json!({"t": "challenge", "proto": "messaging/1", "relay": url, "nonce": "A".repeat(43)});
    socket.send(Message::text(challenge.to_string())).await.unwrap();
    let mut room = 7;
    while let Some(Ok(Message::Text(text))) = socket.next().await {
        if room == 0 {
            return;
        }
        room -= 1;
        let frame: Value = serde_json::from_str(&text).unwrap();
        let reply = answer(&realm.lock().unwrap(), &frame);
        socket.send(Message::text(reply.to_string())).await.unwrap();
    }
}

fn answer(realm: &Realm, frame: &Value) -> Value {
    let sth = realm.sth();
    let head = realm.head();
    let req = &frame["req"];
    if frame["t"] == "dir.heads" {
        if frame["size"] != json!(sth.size) {
            return json!({"t": "nack", "id": req, "code": "invalid_request"});
        }
        let persons: Vec<PersonHead> = vec![realm.person_head("alice")];
        return json!({"t": "dir.headsAre", "req": req, "sth": sth, "head": head, "persons": persons});
    }
    let size = sth.size.get();
    let is_beyond = frame["from"].as_u64().is_some_and(|from| from > size)
        || frame["epoch"].as_u64().is_some_and(|epoch| epoch >= size);
    if is_beyond {
        return json!({"t": "nack", "id": req, "code": "invalid_request"});
    }
    let mut reply = json!({"t": "dir.sthIs", "req": req, "sth": sth, "head": head});
    if let Some(from) = frame["from"].as_u64() {
        reply["consistency"] = json!(realm.consistency(from));
    }
    if let Some(epoch) = frame["epoch"].as_u64() {
        reply["epoch"] = json!(realm.proof(epoch));
    }
    reply
}

async fn run(folder: &Path, args: &[&str]) -> (i32, String) {
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_messaging-audit"));
    command.args(args).current_dir(folder).stdin(Stdio::null());
    let Output { status, stdout, stderr } = command.output().await.unwrap();
    let said = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap()).concat();
    (status.code().unwrap(), said)
}

#[tokio::test]
async fn a_directory_is_followed_until_it_lies_and_a_stranger_can_check_it() {
    let (url, realm) = serve().await;
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let alice = realm.lock().unwrap().person("alice");
    let follow = ["follow", &url, "--once", "--person", alice.as_str()];

    let (status, said) = run(folder, &follow).await;
    assert_eq!(status, 0, "{said}");
    assert!(said.contains("This key is unverified") && said.contains("No problems"), "{said}");
    for _ in 0..9 {
        let mut realm = realm.lock().unwrap();
        realm.attest("alice", 1);
        realm.epoch();
    }
    let copy = realm.lock().unwrap().clone();
    let (status, said) = run(folder, &follow).await;
    assert_eq!(status, 0, "{said}");
    assert!(said.contains("10 epochs"), "all of them, over several connections: {said}");

    // Another auditor is shown a different history.
    realm.lock().unwrap().bind("mallory", 9);
    for _ in 0..2 {
        realm.lock().unwrap().epoch();
    }
    let (status, said) = run(folder, &["follow", &url, "--once", "--file", "theirs.jsonl"]).await;
    assert_eq!(status, 0, "{said}");
    *realm.lock().unwrap() = copy.clone();
    realm.lock().unwrap().attest("alice", 1);
    for _ in 0..3 {
        realm.lock().unwrap().epoch();
    }
    let (status, said) = run(folder, &follow).await;
    assert_eq!(status, 0, "{said}");
    let (status, said) = run(folder, &["compare", "audit.jsonl", "theirs.jsonl"]).await;
    assert_eq!(status, 3, "{said}");
    assert!(said.contains("two histories") && said.contains("messaging-audit verify"), "{said}");

    let (status, said) = run(folder, &["verify", "evidence.json", "--json"]).await;
    let verified: Value = serde_json::from_str(&said).unwrap();
    assert_eq!((status, &verified["kind"], &verified["proven"]), (0, &json!("fork"), &json!(true)));

    // The same auditor is shown a different history.
    let (status, said) =
        run(folder, &["follow", &url, "--once", "--file", "theirs.jsonl", "--json"]).await;
    assert_eq!(status, 3, "{said}");
    let found: Value = serde_json::from_str(said.lines().last().unwrap()).unwrap();
    assert_eq!(found["evidence"], "evidence-2.json", "no evidence is written over");

    // A directory restored from an old backup cannot prove consistency with the head that was seen.
    *realm.lock().unwrap() = copy;
    let (status, said) = run(folder, &follow).await;
    assert_eq!(status, 4, "{said}");
    assert!(said.contains("old tree head"), "{said}");

    // A newly created audit file covers no period in common with any other file.
    let seen = std::fs::read_to_string(folder.join("audit.jsonl")).unwrap();
    let begun = format!("{}\n", seen.lines().next().unwrap());
    std::fs::write(folder.join("begun.jsonl"), begun).unwrap();
    let (status, said) = run(folder, &["compare", "audit.jsonl", "begun.jsonl"]).await;
    assert!(status == 1 && said.contains("nothing was compared"), "{status}: {said}");
}

#[tokio::test]
async fn a_passing_lie_survives_a_failed_write_and_the_next_run() {
    let (url, realm) = serve().await;
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let follow = ["follow", &url, "--once", "--metrics-file", "audit.prom"];
    let is_stopped =
        || std::fs::read_to_string(folder.join("audit.prom")).unwrap().contains("audit_stopped 1");
    let backup = realm.lock().unwrap().clone();
    realm.lock().unwrap().epoch();
    assert_eq!((run(folder, &follow).await.0, is_stopped()), (0, false));

    let honest = std::mem::replace(&mut *realm.lock().unwrap(), backup);
    let (status, said) = run(folder, &[&follow[..], &["--evidence", "no/file"]].concat()).await;
    assert_eq!((status, is_stopped()), (4, true), "{said}");
    let printed = said.lines().find(|line| line.starts_with('{')).unwrap();
    std::fs::write(folder.join("evidence.json"), printed).unwrap();
    assert_eq!(run(folder, &["verify", "evidence.json"]).await.0, 4);

    *realm.lock().unwrap() = honest;
    assert_eq!((run(folder, &follow).await.0, is_stopped()), (0, true));
}

#[tokio::test]
async fn audit_errors_report_a_cause_a_remedy_and_an_exit_status() {
    let (url, realm) = serve().await;
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let other = "A".repeat(43);
    for (args, status, words) in [
        (&["follow", "ws://127.0.0.1:1", "--once"][..], 1, "relay_unavailable"),
        (&["follow", &url, "--once", "--key", &other], 1, "key differs"),
        (
            &["verify", "nothing.json"],
            1,
            "not_found: nothing.json: there is no such file or folder",
        ),
        (&["follow", "ws://relay.example"], 2, "wss://"),
    ] {
        let (code, said) = run(folder, args).await;
        assert_eq!(code, status, "{said}");
        assert!(said.contains(words) && (status == 2 || said.contains("Next: ")), "{said}");
    }
    // A clock that is hours off, on either side, proves nothing by itself.
    realm.lock().unwrap().clock = now().plus(7_200_000);
    realm.lock().unwrap().epoch();
    let (status, said) = run(folder, &["follow", &url, "--once"]).await;
    assert!(status == 1 && said.contains("minutes ahead of this computer's clock"), "{said}");
    assert!(!folder.join("evidence.json").exists());
    std::fs::write(folder.join("evidence.json"), "{}").unwrap();
    assert_eq!(run(folder, &["verify", "evidence.json"]).await.0, 1);
}
