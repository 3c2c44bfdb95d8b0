//! The relay terminates TLS: mail over it, limits on handshakes, bad files, and reloading.
//! Spec: §7 "HTTP"

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;

use messaging_relay::TlsFiles;
use messaging_wire::{ClientFrame, RelayFrame};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::{ConnectableRelay, TestRelay, WebSocketTestClient, get, soon, two_members};
use crate::program::program;

/// A self-signed certificate for 127.0.0.1 and its key.
struct TestCertAndKey {
    cert: String,
    key: String,
    der: CertificateDer<'static>,
}

impl TestCertAndKey {
    fn new() -> Self {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let cert = made.cert.pem();
        let der = made.cert.der().clone();
        Self { cert, key: made.signing_key.serialize_pem(), der }
    }

    fn save(&self, folder: &Path) -> TlsFiles {
        save(folder, &self.cert, &self.key)
    }

    /// Returns the relay at `address`, as reached by a client that trusts only this certificate.
    fn at(&self, address: SocketAddr) -> TlsTestEndpoint {
        let mut roots = RootCertStore::empty();
        roots.add(self.der.clone()).unwrap();
        let config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
        TlsTestEndpoint { address, config: Arc::new(config) }
    }
}

struct TlsTestEndpoint {
    address: SocketAddr,
    config: Arc<ClientConfig>,
}

impl ConnectableRelay for TlsTestEndpoint {
    fn reached_at(&self) -> SocketAddr {
        self.address
    }

    fn tls(&self) -> Option<Arc<ClientConfig>> {
        Some(Arc::clone(&self.config))
    }
}

fn save(folder: &Path, cert: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> TlsFiles {
    let files = TlsFiles { cert: folder.join("relay.crt"), key: folder.join("relay.key") };
    std::fs::write(&files.cert, cert).unwrap();
    std::fs::write(&files.key, key).unwrap();
    files
}

/// Returns a command that runs the program in `folder`, with these arguments first.
fn relay_in(folder: &Path, args: &[&str]) -> Command {
    let mut command = program();
    command.current_dir(folder).args(args).args(["--listen", "127.0.0.1:0"]);
    command
}

const BOTH: [&str; 4] = ["--tls-cert", "relay.crt", "--tls-key", "relay.key"];

#[tokio::test]
async fn small_and_large_mail_crosses_tls_and_a_stop_closes_with_1001() {
    let folder = TempDir::new().unwrap();
    let pair = TestCertAndKey::new();
    let files = pair.save(folder.path());
    let relay = TestRelay::on(folder, |config| config.tls = Some(files)).await;
    assert_eq!(relay.id, format!("wss://{}", relay.address));
    let (team, mut admin, bob, mut link) = two_members(&pair.at(relay.address)).await;
    for length in [1, 16_000, 60_000] {
        let (id, envelope) = team.mail(&team.admin, &bob, &"x".repeat(length));
        admin.send(&ClientFrame::Send(envelope.clone())).await;
        assert!(matches!(admin.next().await, RelayFrame::Ack(acked) if acked == id));
        assert!(matches!(link.next().await, RelayFrame::Deliver(got) if got.env == envelope));
    }
    drop(admin);
    let stopping = relay.ask_to_stop();
    assert_eq!(link.close_code().await, Some(1001));
    drop(link);
    stopping.ended().await;
}

#[tokio::test]
async fn without_tls_only_health_checks_are_answered() {
    let folder = TempDir::new().unwrap();
    let files = TestCertAndKey::new().save(folder.path());
    let relay = TestRelay::on(folder, |config| config.tls = Some(files)).await;
    assert_eq!(get(relay.address, "/healthz").await.0, 200);
    assert_eq!(get(relay.address, "/readyz").await.0, 200);
    let (status, _, body) = get(relay.address, "/.well-known/messaging.json").await;
    assert!(status == 400 && body.contains("wss://"), "{status} {body}");
    assert_eq!(WebSocketTestClient::try_dial(relay.address).await.err(), Some(400));
}

/// Opens a socket and sends `bytes`, then waits until the relay closes it.
async fn dropped_after(address: SocketAddr, bytes: &[u8]) {
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.write_all(bytes).await.unwrap();
    let _ = soon(socket.read_to_end(&mut Vec::new())).await;
}

#[tokio::test]
async fn a_silent_or_unfinished_handshake_times_out() {
    let folder = TempDir::new().unwrap();
    let files = TestCertAndKey::new().save(folder.path());
    let relay = TestRelay::on(folder, |config| {
        config.tls = Some(files);
        config.timings.request = Duration::from_millis(50);
    })
    .await;
    dropped_after(relay.address, b"").await;
    dropped_after(relay.address, b"\x16\x03\x01").await;
}

#[tokio::test]
async fn handshakes_count_against_the_limit_before_login() {
    let folder = TempDir::new().unwrap();
    let pair = TestCertAndKey::new();
    let files = pair.save(folder.path());
    let relay = TestRelay::on(folder, |config| {
        config.tls = Some(files);
        config.preauth_per_address = 1;
        config.timings.request = Duration::from_secs(600);
    })
    .await;
    // Of two unfinished handshakes, the relay keeps one and drops the other at once.
    let unfinished = || dropped_after(relay.address, b"\x16\x03\x01");
    tokio::select! {
        () = unfinished() => {}
        () = unfinished() => {}
    }
    assert_eq!(relay.event("conn.preauth_full")["scope"], "address");
    let trusted = pair.at(relay.address);
    soon(async { while WebSocketTestClient::try_reach(&trusted).await.is_err() {} }).await;
}

#[test]
fn pem_is_read_as_people_save_it() {
    let TestCertAndKey { cert, key, .. } = TestCertAndKey::new();
    let utf16 = |text: &str| -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    let files: [Vec<u8>; 6] = [
        format!("{cert}{key}").into(),
        format!("{}{}", key.trim_end(), cert.trim_end()).into(),
        format!("\u{feff}{cert}\u{feff}{key}").replace('\n', "\r\n").into(),
        format!("subject=CN = relay\n{cert}\nBag Attributes\n{key}").into(),
        format!("{cert}{key}").replace('\n', " \n    ").into(),
        utf16(&format!("{cert}{key}")),
    ];
    let folder = TempDir::new().unwrap();
    for (case, file) in files.iter().enumerate() {
        save(folder.path(), file, "");
        let mut check = relay_in(folder.path(), &["check-config"]);
        let output = check.env("MESSAGING_RELAY_TLS_CERT", "relay.crt").output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "case {case}: {output:?}");
        assert!(
            said.contains("wss://127.0.0.1") && !said.contains("--trusted-proxy is not set"),
            "{said}"
        );
    }
}

#[test]
fn a_bad_file_stops_the_start_and_is_named_with_its_cause() {
    let TestCertAndKey { cert, key, .. } = TestCertAndKey::new();
    let other = TestCertAndKey::new();
    let encrypted = key.replace("PRIVATE", "ENCRYPTED PRIVATE");
    let no_cert = key.replace("PRIVATE KEY", "CERTIFICATE");
    let no_key = cert.replace("CERTIFICATE", "PRIVATE KEY");
    let folder = TempDir::new().unwrap();

    let refused = |file: &str, error: &str| {
        let output = relay_in(folder.path(), &BOTH).output().unwrap();
        let line: Value = serde_json::from_slice(&output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{line}");
        assert_eq!([&line["event"], &line["file"], &line["error"]], ["tls.refused", file, error]);
        assert!(!folder.path().join("relay.db").exists());
        let checked = relay_in(folder.path(), &["check-config"]).args(BOTH).output().unwrap();
        let said = String::from_utf8_lossy(&checked.stderr);
        assert_eq!(checked.status.code(), Some(2));
        assert!(said.contains(line["message"].as_str().unwrap()), "{said}");
    };

    refused("relay.crt", "cert_unreadable");

    for (cert, key, file, error) in [
        ("", &*key, "relay.crt", "cert_missing"),
        (&key, &cert, "relay.crt", "cert_missing"),
        (&cert[..200], &key, "relay.crt", "cert_invalid"),
        (&no_cert, &key, "relay.crt", "cert_invalid"),
        (&cert, &cert, "relay.key", "key_missing"),
        (&cert, &encrypted, "relay.key", "key_encrypted"),
        (&cert, &no_key, "relay.key", "key_invalid"),
        (&cert, &other.key, "relay.key", "key_mismatch"),
    ] {
        save(folder.path(), cert, key);
        refused(file, error);
    }

    std::fs::remove_file(folder.path().join("relay.key")).unwrap();
    refused("relay.key", "key_unreadable");
}

/// A process that ends with the test.
struct KillOnDropChild(Child);

impl Drop for KillOnDropChild {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
async fn sighup_reloads_the_certificate_and_a_failed_reload_keeps_the_old_one() {
    let folder = TempDir::new().unwrap();
    let old = TestCertAndKey::new();
    let new = TestCertAndKey::new();
    old.save(folder.path());
    let mut command = relay_in(folder.path(), &BOTH);
    let mut relay = KillOnDropChild(command.args(["--genesis-allow", "any"]).spawn().unwrap());
    let mut log = BufReader::new(relay.0.stderr.take().unwrap())
        .lines()
        .map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let address = log.next().unwrap()["address"].as_str().unwrap().parse().unwrap();
    let mut reload = || {
        let pid = relay.0.id().to_string();
        assert!(
            Command::new("sh")
                .args(["-c", &format!("kill -s HUP {pid}")])
                .status()
                .unwrap()
                .success()
        );
        log.find(|line| line["event"].as_str().unwrap().starts_with("tls.reload")).unwrap()
    };
    let (_, mut connected, _, _link) = two_members(&old.at(address)).await;

    // A renewal that has written only the certificate so far.
    save(folder.path(), &new.cert, &old.key);
    let line = reload();
    assert_eq!([&line["event"], &line["error"]], ["tls.reload_failed", "key_mismatch"]);
    assert!(WebSocketTestClient::try_reach(&old.at(address)).await.is_ok());

    new.save(folder.path());
    assert_eq!(reload()["event"], "tls.reloaded");
    assert!(WebSocketTestClient::try_reach(&new.at(address)).await.is_ok());
    assert!(WebSocketTestClient::try_reach(&old.at(address)).await.is_err());
    connected.settle().await;
}
