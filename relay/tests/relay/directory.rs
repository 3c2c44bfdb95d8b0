//! Tests a directory realm end to end, with an issuer, a relay and devices on sockets, and checks
//! that proofs verify offline.
//! Spec: §15.10, §7 "Directory frames"

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};

use messaging_core::directory::{
    Authority, DeviceKind, DeviceLog, DirectoryRealm, EpochProof, JellyKeyring, JellyToken,
    KeptHeads, KeyDocument, KeysSeq, LogEntry, LogOp, LogRules, PersonState, PersonView, Prepared,
    StatementDraft, TreeHead, UnbindReason, adopt_tree_head, directory_realm_id, sign_log_entry,
    verify_person_view,
};
use messaging_core::ids::{HostedPerson, Label, MachineId, Req};
use messaging_core::keys::{Identity, SigningKey};
use messaging_core::relay_auth::HostedHello;
use messaging_core::time::{Mono, Now};
use messaging_dev_issuer::{DevIssuer, IssuerResponseBody, IssuerServiceRequest};
use messaging_relay::{
    DirectorySettings, DirectoryStartError, KeyFile, RelayServer, RelayServerConfig,
    RelayStartError,
};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_wire::directory::{DirAsk, DirReply, DirRequest, Done, Lookup, PersonsAt, SthAsk};
use messaging_wire::{ClientFrame, RelayFrame};
use serde_json::{Value, json};

use crate::harness::{TestRelay, WebSocketTestClient, get, http, now};
use crate::program::program;

const RESOURCE: &str = "https://messaging.example";

pub(crate) fn settings(issuer: &DevIssuer, folder: &Path) -> DirectorySettings {
    let key = |number| KeyFile::new(SigningKey::from_seed(&[number; 32]));
    DirectorySettings {
        issuer: issuer.url().to_owned(),
        resource: RESOURCE.to_owned(),
        org_domains: vec!["example.org".to_owned()],
        pace_same_org: false,
        epoch_key: key(1),
        previous_epoch_key: None,
        service_keys: vec![key(2)],
        deletion_feed: true,
        witness: folder.join("witness"),
    }
}

/// A directory and its issuer.
struct DirectoryServerFixture {
    issuer: DevIssuer,
    relay: TestRelay,
    realm: DirectoryRealm,
    epoch_key: MachineId,
}

impl DirectoryServerFixture {
    async fn start() -> Self {
        let issuer = DevIssuer::start(RESOURCE).await.unwrap();
        let known = json!({"keys": [{
            "kty": "OKP", "crv": "Ed25519", "x": SigningKey::from_seed(&[2; 32]).machine(),
            "kid": KeyFile::new(SigningKey::from_seed(&[2; 32])).kid,
        }]});
        assert!(issuer.with(|service, _| service.trust_client(&known)));
        let relay = TestRelay::with(|config| {
            let folder = config.db.parent().unwrap();
            config.directory = Some(settings(&issuer, folder));
        })
        .await;
        let (status, head, body) = get(relay.address, "/.well-known/messaging.json").await;
        assert!(status == 200 && head.contains("cache-control: max-age=300"), "{head}");
        let about: Value = serde_json::from_str(&body).unwrap();
        let epoch_key = MachineId::parse(about["key"].as_str().unwrap()).unwrap();
        let url = about["url"].as_str().unwrap();
        let realm = directory_realm_id(url, issuer.url(), &epoch_key).unwrap();
        assert_eq!(about["realm"], json!(realm), "a home computes the same");
        assert_eq!((&about["kind"], &about["resource"]), (&json!("directory"), &json!(RESOURCE)));
        let realm =
            DirectoryRealm { realm, issuer: issuer.url().into(), resource: RESOURCE.into() };
        Self { issuer, relay, realm, epoch_key }
    }

    fn person(&self, account: &str) -> HostedPerson {
        self.issuer.with(|service, _| service.person(account)).unwrap()
    }

    fn token(&self, account: &str, device: &MachineId) -> String {
        self.issuer.host_token(account, device).unwrap()
    }

    /// Fetches the issuer's keys as a client with an empty key archive would.
    fn keyring(&self, token: &str) -> JellyKeyring {
        let token = JellyToken::decode(token).unwrap();
        let mut keyring = JellyKeyring::default();
        let at = Now { wall: now(), mono: Mono(0) };
        while let Prepared::Fetch(document) = keyring.prepare(token.kid(), at) {
            let path = match document {
                KeyDocument::KeySet => "/.well-known/jwks.json",
                KeyDocument::History => "/.well-known/jwks-history.json",
            };
            let ask = IssuerServiceRequest { post: false, path, form: &Default::default() };
            let IssuerResponseBody::Json(text) =
                self.issuer.with(|service, now| service.answer(&ask, now)).body
            else {
                panic!("a document")
            };
            keyring.fetched(document, Some(text.to_string().as_bytes()), at);
        }
        keyring
    }
}

/// Builds a device's next entry in its person's log, with a token from the account service.
fn entry(
    directory: &DirectoryServerFixture,
    account: &str,
    log: &DeviceLog,
    (op, about): (&LogOp, &MachineId),
    by: &Identity,
) -> LogEntry {
    let authority = match op {
        LogOp::Unbind { reason: UnbindReason::Itself } => Authority::Itself,
        _ => Authority::Jelly { token: directory.token(account, by.machine()) },
    };
    let head = log.head();
    let act = (op, about, authority);
    sign_log_entry(log.realm(), log.person(), head.as_ref(), act, now(), &by.signing).unwrap()
}

pub(crate) fn bind(label: &str) -> LogOp {
    LogOp::Bind { label: Label::parse(label).unwrap(), kind: DeviceKind::Laptop }
}

/// Sends a request and returns its reply, skipping pushes.
pub(crate) async fn ask(client: &mut WebSocketTestClient, what: DirAsk) -> DirReply {
    ask_between_pushes(client, what, &mut false).await
}

async fn ask_between_pushes(
    client: &mut WebSocketTestClient,
    ask: DirAsk,
    changed: &mut bool,
) -> DirReply {
    let req = Req::parse("r").unwrap();
    client.send(&ClientFrame::Directory(Box::new(DirRequest { req, ask }))).await;
    loop {
        match client.next().await {
            RelayFrame::Directory(reply) if matches!(*reply, DirReply::Changed(_)) => {
                *changed = true
            }
            RelayFrame::Directory(reply) => return *reply,
            other => panic!("{other:?}"),
        }
    }
}

pub(crate) async fn done(client: &mut WebSocketTestClient, what: DirAsk) -> Done {
    match ask(client, what).await {
        DirReply::Ok(done) => done,
        other => panic!("{other:?}"),
    }
}

/// Binds a device before `hello`, then connects as it.
async fn admit(
    directory: &DirectoryServerFixture,
    account: &str,
    log: &mut DeviceLog,
    device: &Identity,
) -> WebSocketTestClient {
    let entry = entry(directory, account, log, (&bind("desk"), device.machine()), device);
    let (mut client, challenge) = WebSocketTestClient::dial(&directory.relay).await;
    let done = done(&mut client, DirAsk::Bind(entry.to_value().unwrap())).await;
    assert_eq!((done.person.as_ref(), done.seq), (Some(log.person()), Some(entry.seq().0)));
    let Authority::Jelly { token } = entry.authority() else { panic!("a token") };
    let keyring = directory.keyring(token);
    let rules = LogRules { realm: &directory.realm, keys: &keyring, epoch_keys: &[] };
    log.append_entry(entry, &rules, None).unwrap();
    let hello =
        HostedHello::sign(&challenge, log.realm(), log.person(), now(), &device.signing).unwrap();
    client.send(&ClientFrame::HostedHello(hello)).await;
    match client.next().await {
        RelayFrame::Directory(reply) if matches!(*reply, DirReply::Welcome { .. }) => client,
        other => panic!("{other:?}"),
    }
}

/// The saved responses about one person.
pub(crate) struct SavedLookupResponses {
    first: TreeHead,
    sth: TreeHead,
    head: EpochProof,
    consistency: Option<messaging_core::directory::Path>,
    view: Value,
}

/// Repeats the lookup after each push, until the person's value satisfies `is_there`.
pub(crate) async fn hear(
    client: &mut WebSocketTestClient,
    person: &HostedPerson,
    first: &TreeHead,
    is_there: impl Fn(&Value) -> bool,
) -> SavedLookupResponses {
    loop {
        let asked = SthAsk { from: Some(first.size.get()), ..SthAsk::default() };
        let DirReply::SthIs(is) = ask(client, DirAsk::Sth(asked)).await else { panic!("a head") };
        let mut changed = false;
        let lookup: Lookup =
            serde_json::from_value(json!({"persons": [{"person": person}], "size": is.sth.size}))
                .unwrap();
        let DirReply::Persons(PersonsAt { persons, sth, .. }) =
            ask_between_pushes(client, DirAsk::Lookup(lookup), &mut changed).await
        else {
            panic!("views")
        };
        assert_eq!(sth, is.sth);
        let [view] = &*persons else { panic!("one view") };
        if is_there(view) {
            let sth = is.sth;
            let head = is.head;
            let consistency = is.consistency;
            return SavedLookupResponses {
                first: first.clone(),
                sth,
                head,
                consistency,
                view: view.clone(),
            };
        }
        while !changed {
            match client.next().await {
                RelayFrame::Directory(reply) => changed = matches!(*reply, DirReply::Changed(_)),
                other => panic!("{other:?}"),
            }
        }
    }
}

#[tokio::test]
async fn two_devices_are_bound_proven_offline_and_erased() {
    let directory = DirectoryServerFixture::start().await;
    let person = directory.person("alice");
    let mut log = DeviceLog::new(directory.realm.realm, person.clone());
    let desk = Identity::generate(&mut SystemRandom);
    let phone = Identity::generate(&mut SystemRandom);

    // The first tree head exists before any person does.
    let (mut reader, _) = WebSocketTestClient::dial(&directory.relay).await;
    let DirReply::SthIs(first) = ask(&mut reader, DirAsk::Sth(SthAsk::default())).await else {
        panic!("a head")
    };
    let pinned = directory.epoch_key;
    adopt_tree_head(&directory.realm.realm, &pinned, None, &first.sth, None, &[]).unwrap();

    let mut at_desk = admit(&directory, "alice", &mut log, &desk).await;
    let watched = [person.clone()].into_iter().collect();
    done(&mut at_desk, DirAsk::Watch(watched)).await;
    let _at_phone = admit(&directory, "alice", &mut log, &phone).await;
    let statement = StatementDraft {
        realm: directory.realm.realm,
        person: &person,
        enc: *desk.enc.public(),
        seq: KeysSeq(1),
        ts: now(),
    };
    let statement = statement.sign(&desk.signing).unwrap();
    done(
        &mut at_desk,
        DirAsk::Keys { stmt: serde_json::to_value(&statement).unwrap(), xwing: None },
    )
    .await;

    let complete = |view: &Value| {
        let count = |member: &str| view[member].as_array().map_or(0, Vec::len);
        count("log") == 2 && count("keys") == 1
    };
    let heard = hear(&mut at_desk, &person, &first.sth, complete).await;

    // The person erases their account, which takes a fresh token and a removal entry for each
    // device.
    let mut entries = Vec::new();
    let keyring = directory.keyring(&directory.token("alice", desk.machine()));
    let realm = directory.realm.clone();
    let rules = LogRules { realm: &realm, keys: &keyring, epoch_keys: &[pinned] };
    let removals =
        [(UnbindReason::Removed, phone.machine()), (UnbindReason::Itself, desk.machine())];
    let mut ending = log.clone();
    for (reason, device) in removals {
        let op = LogOp::Unbind { reason };
        let entry = entry(&directory, "alice", &ending, (&op, device), &desk);
        entries.push(entry.to_value().unwrap());
        ending.append_entry(entry, &rules, None).unwrap();
    }
    let token = directory.token("alice", desk.machine());
    done(&mut at_desk, DirAsk::Erase { entries, token }).await;
    assert_eq!(at_desk.close_code().await, Some(4003), "the next epoch ends its connection");
    let heads: DirAsk =
        DirAsk::Heads(serde_json::from_value(json!({"persons": [person]})).unwrap());
    // Reconnect, because a connection without a `hello` times out while the epochs are made.
    let (mut reader, _) = WebSocketTestClient::dial(&directory.relay).await;
    let DirReply::HeadsAre(gone) = ask(&mut reader, heads).await else { panic!("heads") };
    assert_eq!(gone.persons[0]["tombstone"], json!(true));

    let page = directory.relay.metrics().await;
    assert_eq!(page.get("directory_erasures_total{by=\"person\"}"), 1.0);
    assert_eq!(page.get("directory_log_appends_total{op=\"bind\"}"), 2.0);
    assert_eq!(page.get("relay_frames_in_total{t=\"dir.bind\"}"), 2.0);
    assert!(page.get("relay_frames_out_total{t=\"dir.ok\"}") >= 4.0);

    // The saved proofs still verify after the issuer and the relay have stopped.
    let DirectoryServerFixture { issuer, relay, .. } = directory;
    drop((issuer, reader));
    relay.ask_to_stop().ended().await;
    let SavedLookupResponses { first, sth, head, consistency, view } = heard;
    adopt_tree_head(&realm.realm, &pinned, Some(&first), &sth, consistency.as_ref(), &[]).unwrap();
    let mut kept = KeptHeads::new();
    kept.keep(&first);
    let at = messaging_core::directory::At { sth: &sth, head: &head, kept: &kept };
    let view = PersonView::read(&view).unwrap();
    match verify_person_view(&view, &person, at, None, &rules) {
        Ok(PersonState::Live(alice)) => {
            assert_eq!(alice.log.current_devices().len(), 2);
            assert_eq!(alice.keys.get(desk.machine()), Some(&statement));
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn unreachable_issuer_does_not_make_a_token_invalid() {
    let directory = DirectoryServerFixture::start().await;
    let device = Identity::generate(&mut SystemRandom);
    let person = directory.person("alice");
    let log = DeviceLog::new(directory.realm.realm, person);
    // A key that the directory cannot know yet.
    directory.issuer.with(|service, now| {
        service.replace_key(false, now.minus(5_000));
        service.faults.down = true;
    });
    let act = bind("desk");
    let entry = entry(&directory, "alice", &log, (&act, device.machine()), &device);
    let (mut client, _) = WebSocketTestClient::dial(&directory.relay).await;
    let req = Req::parse("r").unwrap();
    let bind = DirAsk::Bind(entry.to_value().unwrap());
    client.send(&ClientFrame::Directory(Box::new(DirRequest { req, ask: bind }))).await;
    match client.next().await {
        RelayFrame::Nack(nack) => assert_eq!(nack.code.as_str(), "jelly_unavailable"),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_database_behind_its_witness_does_not_start() {
    let DirectoryServerFixture { issuer, relay, .. } = DirectoryServerFixture::start().await;
    let id = relay.id.clone();
    let (folder, _) = relay.ask_to_stop().ended().await;
    let start = async |db: &str| {
        let mut config = RelayServerConfig::loopback(folder.path().join(db));
        // The realm's id is derived from the origin, so another origin would be another directory.
        config.relay_id = Some(id.parse().unwrap());
        config.directory = Some(settings(&issuer, folder.path()));
        RelayServer::start(config, JsonLogger::to(LogSeverity::Error, std::io::sink())).await
    };
    let again = start("relay.db").await.unwrap();
    again.serve(async {}).await.unwrap();
    match start("new.db").await {
        Err(RelayStartError::Directory(DirectoryStartError::BehindWitness {
            held: 0,
            witnessed,
            ..
        })) => {
            assert!(witnessed >= 1);
        }
        other => panic!("{other:?}"),
    }
}

/// A `dev-directory` process on free ports. The test must stop it.
pub(crate) struct DevDirectoryProcess {
    child: Child,
    pub(crate) relay: SocketAddr,
    issuer: SocketAddr,
    pub(crate) issuer_url: String,
}

impl DevDirectoryProcess {
    pub(crate) fn start() -> Self {
        let mut child =
            program().args(["dev-directory", "--port", "0", "--issuer-port", "0"]).spawn().unwrap();
        let said = BufReader::new(child.stdout.take().unwrap()).lines();
        let said: Vec<String> =
            said.map(Result::unwrap).take_while(|line| !line.contains("Next:")).collect();
        let value = |name: &str| {
            let line = said.iter().find_map(|line| line.strip_prefix(name)).expect(name);
            line.trim().trim_end_matches('/').to_owned()
        };
        let address = |url: &str| url.split('/').nth(2).unwrap().parse().unwrap();
        let relay = address(&value("relay"));
        let issuer_url = value("issuer");
        Self { child, relay, issuer: address(&issuer_url), issuer_url }
    }

    /// Requests a token for a device, as its host would.
    pub(crate) async fn token(&self, account: &str, device: &MachineId) -> String {
        let form = format!("account={account}&device={device}");
        let request = format!(
            "POST /dev/token HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{form}",
            form.len()
        );
        let (status, _, reply) = http(self.issuer, &request).await;
        let reply: Value = serde_json::from_str(&reply).unwrap();
        assert_eq!(status, 200, "{reply}");
        reply["access_token"].as_str().unwrap().to_owned()
    }

    pub(crate) fn stop(mut self) {
        let id = self.child.id().to_string();
        assert!(Command::new("sh").args(["-c", &format!("kill {id}")]).status().unwrap().success());
        assert!(self.child.wait().unwrap().success());
    }
}

#[tokio::test]
async fn dev_directory_starts_a_working_relay_and_issuer() {
    let directory = DevDirectoryProcess::start();
    let (status, _, about) = get(directory.relay, "/.well-known/messaging.json").await;
    let about: Value = serde_json::from_str(&about).unwrap();
    assert_eq!((status, about["issuer"].as_str().unwrap()), (200, &*directory.issuer_url));
    let device = *Identity::generate(&mut SystemRandom).machine();
    let token = directory.token("alice", &device).await;
    assert_eq!(JellyToken::decode(&token).unwrap().claims().device(), Some(&device));
    directory.stop();
}
