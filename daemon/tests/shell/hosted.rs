//! End-to-end tests of a host, its daemon process, a key directory behind TLS and an account
//! service, all over sockets.
//! Spec: §8.11
//!
//! The host starts the daemon through environment variables, on a home that does not exist yet.

use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use messaging_core::directory::testing::Issuer;
use messaging_core::host_grant::params_digest;
use messaging_core::ids::MachineId;
use messaging_core::keys::SigningKey;
use messaging_dev_issuer::DevIssuer;
use messaging_relay::{DirectorySettings, KeyFile, RelayServer, RelayServerConfig};
use messaging_runtime::log::{JsonLogger, LogSeverity};
use rcgen::{CertificateParams, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use super::fixture::{LineIpcTestClient, poll};
use super::process::{answering, messagingd};

const AUDIENCE: &str = "@joe-broadhead/opencode-messaging#service";
const RESOURCE: &str = "https://messaging.example";

/// A local key directory and its account service.
struct LocalDirectoryFixture {
    runtime: Runtime,
    /// Stops the relay, which then closes its store.
    relay: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    issuer: DevIssuer,
    origin: String,
    key: MachineId,
    folder: TempDir,
}

impl LocalDirectoryFixture {
    fn start() -> Self {
        let runtime = Runtime::new().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let key = |number| KeyFile::new(SigningKey::from_seed(&[number; 32]));
        let (issuer, origin, relay) = runtime.block_on(async {
            let issuer = DevIssuer::start(RESOURCE).await.unwrap();
            let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let origin = format!("127.0.0.1:{}", front.local_addr().unwrap().port());
            let config = RelayServerConfig {
                relay_id: Some(format!("wss://{origin}").parse().unwrap()),
                directory: Some(DirectorySettings {
                    issuer: issuer.url().to_owned(),
                    resource: RESOURCE.to_owned(),
                    org_domains: vec!["example.org".to_owned()],
                    pace_same_org: false,
                    epoch_key: key(1),
                    previous_epoch_key: None,
                    service_keys: vec![key(2)],
                    deletion_feed: false,
                    witness: folder.path().join("witness"),
                }),
                ..RelayServerConfig::loopback(folder.path().join("relay.db"))
            };
            let relay =
                RelayServer::start(config, JsonLogger::stderr(LogSeverity::Error)).await.unwrap();
            let behind = relay.address();
            let (stop, stopped) = oneshot::channel::<()>();
            let served = tokio::spawn(async move {
                relay.serve(async { stopped.await.unwrap_or_default() }).await.unwrap();
            });
            let acceptor = certified(&folder);
            tokio::spawn(async move {
                while let Ok((client, _)) = front.accept().await {
                    let acceptor = acceptor.clone();
                    tokio::spawn(async move {
                        let Ok(mut client) = acceptor.accept(client).await else { return };
                        let mut relay = TcpStream::connect(behind).await.unwrap();
                        // Either side may disconnect at any time.
                        let _ = copy_bidirectional(&mut client, &mut relay).await;
                    });
                }
            });
            (issuer, origin, Some((stop, served)))
        });
        let key = *SigningKey::from_seed(&[1; 32]).machine();
        Self { runtime, relay, issuer, origin, key, folder }
    }

    /// Returns the path of the directory's certificate.
    fn certificate(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }
}

impl Drop for LocalDirectoryFixture {
    fn drop(&mut self) {
        if let Some((stop, served)) = self.relay.take() {
            drop(stop);
            // Ignore errors, because a failed test reports its own.
            let _ = self.runtime.block_on(served);
        }
    }
}

/// Returns a TLS acceptor with a self-signed certificate, which is written to `folder`.
fn certified(folder: &TempDir) -> TlsAcceptor {
    let key = KeyPair::generate().unwrap();
    let certificate =
        CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap().self_signed(&key).unwrap();
    std::fs::write(folder.path().join("ca.pem"), certificate.pem()).unwrap();
    let private = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], private)
        .unwrap();
    TlsAcceptor::from(Arc::new(config))
}

/// A host and its daemon.
struct TestSupervisingHost {
    realm: LocalDirectoryFixture,
    /// The host's action key.
    signer: Issuer,
    folder: TempDir,
    child: Option<Child>,
    grants: u64,
}

impl TestSupervisingHost {
    /// Starts a host and its daemon on a new home.
    fn start() -> (Self, LineIpcTestClient) {
        let folder = tempfile::tempdir_in(messaging_runtime::files::short_temp_dir()).unwrap();
        let signer = Issuer::new([31; 32], "host-key");
        let public =
            json!({"kty": "OKP", "crv": "Ed25519", "x": signer.public(), "kid": signer.kid()});
        std::fs::write(folder.path().join("act.jwk"), public.to_string()).unwrap();
        let mut host =
            Self { realm: LocalDirectoryFixture::start(), signer, folder, child: None, grants: 0 };
        let client = host.launch();
        (host, client)
    }

    fn home(&self) -> PathBuf {
        self.folder.path().join("home")
    }

    fn command(&self) -> Command {
        let origin = &self.realm.origin;
        let services = json!([
            {"name": "other", "resource": "https://other.example", "url": "https://other.example"},
            {"name": "messaging", "resource": RESOURCE, "url": format!("https://{origin}")},
        ]);
        let mut command = messagingd(&[]);
        command
            .env("JELLY_ACTION_KEY", self.folder.path().join("act.jwk"))
            .env("STATE_DIRECTORY", self.home())
            .env("JELLY_DEVICE_LABEL", "Joe's Mac (2)")
            .env("JELLY_ID_ISSUER", self.realm.issuer.url())
            .env("JELLY_RESOURCES", services.to_string())
            .env("JELLY_SERVICE_ANCHOR", self.realm.key.to_string())
            .env("SSL_CERT_FILE", self.realm.certificate());
        command
    }

    fn launch(&mut self) -> LineIpcTestClient {
        let (child, client) = answering(self.command(), &self.home());
        self.child = Some(child);
        client
    }

    fn kill(&mut self) {
        let mut child = self.child.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Binds the device, and waits until its key is published.
    fn bind(&self, client: &mut LineIpcTestClient) -> MachineId {
        let status = client.call("device.status", &json!({})).unwrap();
        assert_eq!(status["binding"], "none");
        let device: MachineId = status["device"].as_str().unwrap().parse().unwrap();
        bind(&self.realm, client, &device);
        device
    }

    fn sign(&mut self, typ: &str, mut claims: Value, life_s: u64) -> String {
        self.grants += 1;
        let now = now_s();
        claims["aud"] = json!(AUDIENCE);
        claims["iat"] = json!(now);
        claims["exp"] = json!(now + life_s);
        claims["jti"] = json!(format!("j{}", self.grants));
        let header = json!({"alg": "EdDSA", "typ": typ, "kid": self.signer.kid()});
        self.signer.sign_with(&header, &claims)
    }

    /// Signs a grant, the host's statement that the person approved this call.
    fn grant(&mut self, method: &str, class: &str, params: &Value) -> String {
        let digest = params_digest(Some(params)).unwrap();
        self.sign("jelly-act+jwt", json!({"act": method, "cls": class, "in": digest}), 60)
    }

    /// Signs a grant for the host's own actions.
    fn own_grant(&mut self) -> String {
        self.sign("jelly-act+jwt", json!({"act": "host"}), 600)
    }

    fn ticket(&mut self, agt: &str, name: &str) -> String {
        self.sign("jelly-session+jwt", json!({"agt": agt, "name": name}), 3_600)
    }

    /// Stops the daemon as the host does, and waits for it to exit.
    fn stop(&mut self, client: &mut LineIpcTestClient) {
        let grant = self.own_grant();
        assert_eq!(client.call_with("daemon.stop", &json!({}), Some(&grant)).unwrap()["ok"], true);
        assert_eq!(self.child.take().unwrap().wait().unwrap().code(), Some(0));
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.home().join("logs/messagingd.log")).unwrap()
    }
}

impl Drop for TestSupervisingHost {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Binds a device to Alice's account, and waits until it can send and receive. A host's label and
/// kind override those in the call.
fn bind(realm: &LocalDirectoryFixture, client: &mut LineIpcTestClient, device: &MachineId) {
    let token = realm.issuer.host_token("alice", device).unwrap();
    let params = json!({"token": token, "label": "laptop", "kind": "laptop"});
    client.call("device.bind", &params).unwrap();
    until("a published key", || {
        let status = client.call("daemon.status", &json!({})).unwrap();
        status["identity"].is_object()
    });
}

/// Polls until the condition is true.
#[track_caller]
fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    assert!(poll(|| is_so().then_some(())).is_some(), "{what} never came");
}

#[test]
fn host_starts_and_binds_a_new_daemon_that_admits_only_granted_calls() {
    let (mut host, mut client) = TestSupervisingHost::start();
    assert_eq!(client.hello["params"]["deployment"], "jelly");
    let config: Value =
        serde_json::from_slice(&std::fs::read(host.home().join("config.json")).unwrap()).unwrap();
    assert_eq!(
        (&config["deployment"], &config["realm"]["kind"]),
        (&json!("jelly"), &json!("directory"))
    );
    assert_eq!(config["realm"]["url"], format!("wss://{}/v1/connect", host.realm.origin));

    let device = host.bind(&mut client);
    let status = client.call("device.status", &json!({})).unwrap();
    assert_eq!((&status["label"], &status["kind"]), (&json!("joe-s-mac-2"), &json!("directory")));

    // An agent's runtime registers a session for the agent that the host's ticket names.
    let mut engine = LineIpcTestClient::connect(&host.home().join("run/agent.sock")).unwrap();
    let mut session = json!({"key": "a-session-key-of-this-test", "agent": "codex"});
    assert_eq!(engine.call("session.register", &session).unwrap_err(), "ticket_required");
    let ticket = host.ticket("agt_1", "builder");
    session["ticket"] = json!(ticket);
    assert_eq!(engine.call("session.register", &session).unwrap()["name"], "builder");

    // Any program in the sockets' group can connect, but these calls need a grant from the host.
    let none = json!({});
    for method in ["device.list", "conv.list", "daemon.stop", "grant.set"] {
        assert_eq!(client.call(method, &none).unwrap_err(), "grant_required", "{method}");
    }
    let grant = host.grant("device.list", "view", &none);
    let listed = client.call_with("device.list", &none, Some(&grant)).unwrap();
    let shown = &listed["devices"][0];
    assert_eq!(shown["device"], json!(device));
    assert_eq!((&shown["label"], &shown["kind"]), (&json!("joe-s-mac-2"), &json!("jelly-host")));
    assert_eq!(client.call_with("device.list", &none, Some(&grant)).unwrap_err(), "grant_invalid");

    // A used grant stays invalid after a kill and after a clean stop.
    let own = host.own_grant();
    client.call_with("notice.list", &none, Some(&own)).unwrap();
    host.kill();
    let mut client = host.launch();
    for used in [&grant, &own] {
        assert_eq!(client.call_with("conv.list", &none, Some(used)).unwrap_err(), "grant_invalid");
    }
    host.stop(&mut client);
    let mut client = host.launch();
    assert_eq!(client.call("device.status", &none).unwrap()["binding"], "bound");
    host.stop(&mut client);

    let log = host.log();
    for line in ["grant.allowed", "grant.refused", "ticket.refused"] {
        assert!(log.contains(line), "{line}");
    }
    for secret in [&grant, &own, &ticket] {
        assert!(!log.contains(secret.rsplit('.').next().unwrap()));
    }
}

#[test]
fn a_daemon_that_dies_in_a_granted_call_has_done_it_with_its_grant_or_neither() {
    let (mut host, mut client) = TestSupervisingHost::start();
    host.bind(&mut client);
    let status = client.call("device.status", &json!({})).unwrap();
    let conversation = format!("dm:{}", status["person"].as_str().unwrap());
    for round in 0..12_u32 {
        let line = json!({"conversation": conversation, "text": format!("line {round}")});
        let grant = host.grant("person.send", "chat", &line);
        client.ask_with("person.send", &line, Some(&grant));
        // Kill the daemon a little later in each round.
        std::thread::sleep(Duration::from_micros(50) * round * round);
        host.kill();
        client = host.launch();
        let again = client.call_with("person.send", &line, Some(&grant));
        assert!(again.is_ok() || again == Err("grant_invalid".to_owned()), "{again:?}");
        let read = client.call("conv.read", &json!({"conversation": conversation})).unwrap();
        let lines = read["lines"].as_array().unwrap();
        let times = lines.iter().filter(|other| other["text"] == line["text"]).count();
        assert_eq!(times, 1, "round {round}: {again:?}");
    }
}

#[test]
fn a_host_that_sleeps_is_woken_by_its_persons_mail_to_an_agent_that_it_named() {
    let (mut host, mut client) = TestSupervisingHost::start();
    let device = host.bind(&mut client);
    let ticket = host.ticket("agt_1", "builder");
    let session = json!({"key": "a-session-key-of-this-test", "agent": "codex", "ticket": ticket});
    client.call("session.register", &session).unwrap();

    // Another device of the same person, without a host.
    let laptop = host.folder.path().join("laptop");
    std::fs::create_dir(&laptop).unwrap();
    let config: Value =
        serde_json::from_slice(&std::fs::read(host.home().join("config.json")).unwrap()).unwrap();
    std::fs::write(laptop.join("config.json"), json!({"realm": config["realm"]}).to_string())
        .unwrap();
    let mut command = messagingd(&["--home", laptop.to_str().unwrap()]);
    command.env("SSL_CERT_FILE", host.realm.certificate());
    let (mut other, mut person) = answering(command, &laptop);
    let status = person.call("device.status", &json!({})).unwrap();
    bind(&host.realm, &mut person, &status["device"].as_str().unwrap().parse().unwrap());
    let session = json!({"key": "a-session-key-of-the-laptop", "agent": "codex", "name": "api"});
    person.call("session.register", &session).unwrap();

    let (url, wake) = host
        .realm
        .issuer
        .with(|service, now| (service.wake_url(&device), service.wake_ticket(&device, 3_600, now)));
    let own = host.own_grant();
    let arm = json!({"url": url, "ticket": wake, "agents": ["builder"]});
    let armed = client.call_with("wake.arm", &arm, Some(&own)).unwrap();
    assert_eq!(armed, json!({"relay": "armed", "awaiting": 0}));
    host.stop(&mut client);

    let person_id = person.call("device.status", &json!({})).unwrap()["person"].clone();
    let mail = json!({
        "key": "a-session-key-of-the-laptop", "parts": [{"text": "wake up"}],
        "to": format!("{}/builder@joe-s-mac-2", person_id.as_str().unwrap()),
    });
    person.call("msg.send", &mail).unwrap();
    let woken = || host.realm.issuer.with(|service, _| service.presented().to_vec());
    until("a wake", || !woken().is_empty());
    assert_eq!(woken()[0].status, 202);
    assert!(!host.log().contains(wake.rsplit('.').next().unwrap()));

    // Once the daemon is woken, its mail arrives.
    let mut client = host.launch();
    let own = host.own_grant();
    client.call_with("daemon.woke", &json!({}), Some(&own)).unwrap();
    let ticket = host.ticket("agt_1", "builder");
    let session = json!({"key": "a-session-key-of-this-test", "agent": "codex", "ticket": ticket});
    client.call("session.register", &session).unwrap();
    until("the mail", || {
        let inbox = client.call("inbox.list", &json!({"key": "a-session-key-of-this-test"}));
        inbox.unwrap()["items"].as_array().unwrap().iter().any(|item| item["preview"] == "wake up")
    });
    other.kill().unwrap();
    other.wait().unwrap();
}
