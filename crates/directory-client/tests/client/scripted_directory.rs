//! A scriptable directory built on the core's test double.

use std::collections::VecDeque;

use messaging_core::bounded::List;
use messaging_core::code::Code;
use messaging_core::directory::testing::{ISSUER, RESOURCE, Realm, key};
use messaging_core::directory::{KeyRotation, LogSeq, PersonView};
use messaging_core::ids::{Hash, HostedPerson, Nonce32, RelayUrl};
use messaging_core::keys::Identity;
use messaging_core::relay_auth::Challenge;
use messaging_core::time::{Mono, Ms, Now};
use messaging_directory_client::{
    ClientStepContext, DirectoryClient, DirectoryClientEffect, DirectoryPins, IssuerHttpResponse,
};
use messaging_wire::Nack;
use messaging_wire::directory::{DirAsk, DirReply, DirRequest, Done, PersonsAt, SthIs};
use serde_json::json;

use crate::home::DirectoryTestDevice;
use crate::relay::{ORIGIN, URL};

/// The accounts used in every test.
const ACCOUNTS: [&str; 3] = ["alice", "bob", "mallory"];

/// A directory and one of alice's devices.
pub(crate) struct ScriptedDirectory {
    pub(crate) realm: Realm,
    pub(crate) home: DirectoryTestDevice,
    pub(crate) now: Now,
    /// Transforms the heads that the directory serves.
    pub(crate) head: fn(&Realm, SthIs) -> SthIs,
    /// Transforms the views that the directory serves.
    pub(crate) view: fn(&Realm, PersonView) -> PersonView,
    /// Transforms the frames that contain the views.
    pub(crate) frame: fn(&Realm, PersonsAt) -> PersonsAt,
    /// The directory refuses the next request of this type.
    pub(crate) refuses: VecDeque<(&'static str, Code)>,
    /// The directory does not answer.
    pub(crate) silent: bool,
}

impl ScriptedDirectory {
    /// Creates a directory with some history: alice, whose device is under test, and bob.
    pub(crate) fn new() -> Self {
        let mut realm = Realm::at(URL);
        realm.epoch();
        realm.bind("alice", 1);
        realm.publish("alice", 1);
        realm.bind("bob", 2);
        realm.publish("bob", 2);
        realm.epoch();
        Self::over(realm)
    }

    /// Connects alice's first device to this directory.
    pub(crate) fn over(realm: Realm) -> Self {
        let url = RelayUrl::parse(URL).unwrap();
        let issuer = ISSUER.to_owned();
        let resource = RESOURCE.to_owned();
        let pins =
            DirectoryPins::new(url, issuer, resource, realm.epoch_key(), Vec::new()).unwrap();
        assert_eq!(pins.realm.realm, realm.id());
        let now = Now { wall: realm.clock, mono: Mono(5_000_000) };
        let mut home = DirectoryTestDevice::new(&pins, 1, now);
        home.keys = Some(Identity::from_secrets(*key(1).seed(), [1; 32]));
        let log = realm.state_of("alice").log;
        let entries: Vec<Hash> = log.entries().iter().map(|logged| *logged.entry.hash()).collect();
        let own = json!({"person": realm.person("alice"), "device": home.device(), "entries": entries, "keysSeq": 1});
        home.store.own = Some(own.to_string());
        home.restart(now);
        let mut double = Self {
            realm,
            home,
            now,
            head: |_, is| is,
            view: |_, view| view,
            frame: |_, at| at,
            refuses: VecDeque::new(),
            silent: false,
        };
        double.link();
        double
    }

    /// Connects, retrying as often as needed.
    pub(crate) fn link(&mut self) {
        self.step(|client, step| client.tick(step));
        for _ in 0..3 {
            let nonce = Nonce32::from_bytes(&[7; 32]);
            let challenge = Challenge { relay: ORIGIN.to_owned(), nonce };
            self.step(|client, step| client.on_challenge(step, &challenge));
        }
    }

    pub(crate) fn pass(&mut self, ms: u64) {
        self.now = Now { wall: self.now.wall.plus(ms), mono: self.now.mono.plus(ms) };
        self.realm.clock = self.realm.clock.max(self.now.wall);
        self.step(|client, step| client.tick(step));
    }

    /// Replaces the directory with `realm`, and advances the clock to match.
    pub(crate) fn becomes(&mut self, realm: Realm) {
        self.realm = realm;
        let wall: Ms = self.now.wall.max(self.realm.clock);
        self.now = Now { wall, mono: self.now.mono.plus(wall.since(self.now.wall)) };
    }

    /// Reads a person again.
    pub(crate) fn read(&mut self, account: &str) {
        let person = self.realm.person(account);
        // Advance the clock by the time that the directory's changes took.
        let took = self.realm.clock.since(self.now.wall).max(1);
        self.now = Now { wall: self.now.wall.plus(took), mono: self.now.mono.plus(took) };
        let fresh = messaging_directory_client::RequiredFreshness::Latest;
        self.step(|client, step| client.read(step, [person], fresh));
    }

    /// Takes a step, and answers everything that follows from it.
    pub(crate) fn step<T>(
        &mut self,
        act: impl FnOnce(&mut DirectoryClient, &mut ClientStepContext<'_>) -> T,
    ) -> T {
        let (done, effects) = self.home.step(self.now, act);
        let mut waiting: VecDeque<DirectoryClientEffect> = effects.into();
        let mut steps = 0;
        while let Some(effect) = waiting.pop_front() {
            steps += 1;
            assert!(steps < 500, "it never comes to an end: {:?}", self.home.said);
            waiting.extend(self.answer(effect));
        }
        done
    }

    pub(crate) fn answer(&mut self, effect: DirectoryClientEffect) -> Vec<DirectoryClientEffect> {
        let now = self.now;
        let ((), effects) = match effect {
            DirectoryClientEffect::Ask(request) => {
                self.home.record_request(&request.ask);
                if self.silent {
                    return Vec::new();
                }
                let refused = self.refuses.front().is_some_and(|(t, _)| *t == request.ask.t());
                let answer = match self.refuses.pop_front() {
                    Some((_, code)) if refused => Err(code),
                    other => {
                        self.refuses.extend(other);
                        self.reply(&request)
                    }
                };
                match answer {
                    Ok(reply) => self.home.step(now, |client, step| client.on_message(step, reply)),
                    Err(code) => {
                        let nack =
                            Nack { id: request.req, code, message: None, retry_after_ms: None };
                        self.home.step(now, |client, step| {
                            assert!(client.on_nack(step, &nack));
                        })
                    }
                }
            }
            DirectoryClientEffect::Hello(_) => {
                let welcome = DirReply::Welcome { sth: self.realm.sth(), xwing: true };
                self.home.step(now, |client, step| client.on_message(step, welcome))
            }
            DirectoryClientEffect::Web { id, ask } => {
                self.home.asked.push(ask.url);
                let issuer = &self.realm.issuer;
                let key = json!({"kty": "OKP", "crv": "Ed25519", "x": issuer.public(), "kid": issuer.kid(),
                    "nbf": 0, "retired_at": null});
                let body = json!({"keys": [key]}).to_string().into();
                let answer = IssuerHttpResponse { status: 200, retry_after_ms: None, body };
                self.home.step(now, |client, step| {
                    client.on_account_service_response(step, id, Some(answer))
                })
            }
            DirectoryClientEffect::Redial
            | DirectoryClientEffect::Keep(_)
            | DirectoryClientEffect::Told(_) => return Vec::new(),
        };
        effects
    }

    pub(crate) fn reply(&self, request: &DirRequest) -> Result<DirReply, Code> {
        let realm = &self.realm;
        let req = request.req.clone();
        let latest = realm.sth().size.get();
        let at = |persons| PersonsAt {
            xwing: serde_json::Value::Null,
            req: req.clone(),
            sth: realm.sth(),
            head: realm.head(),
            persons: List::new(persons).unwrap(),
        };
        Ok(match &request.ask {
            DirAsk::Sth(ask) => {
                if ask.from.is_some_and(|from| from > latest)
                    || ask.epoch.is_some_and(|epoch| epoch >= latest)
                {
                    return Err(Code::InvalidRequest);
                }
                let is = SthIs {
                    req,
                    sth: realm.sth(),
                    head: realm.head(),
                    consistency: ask.from.map(|from| realm.consistency(from)),
                    epoch: ask.epoch.map(|epoch| realm.proof(epoch)),
                    rotation: None,
                    rotations: None,
                };
                DirReply::SthIs(Box::new((self.head)(realm, is)))
            }
            DirAsk::Lookup(ask) => {
                if ask.size != Some(latest) {
                    return Err(Code::InvalidRequest);
                }
                let views = ask.persons.iter().map(|asked| {
                    let account = self.account(&asked.person);
                    let view = realm.view(account, asked.known_seq.map(LogSeq));
                    (self.view)(realm, view).to_value().unwrap()
                });
                DirReply::Persons((self.frame)(realm, at(views.collect())))
            }
            DirAsk::Heads(ask) => {
                let heads =
                    ask.persons.iter().map(|person| json!(realm.person_head(self.account(person))));
                DirReply::HeadsAre(at(heads.collect()))
            }
            _ => DirReply::Ok(Done { req, person: None, seq: None, sth: None }),
        })
    }

    fn account(&self, person: &HostedPerson) -> &'static str {
        ACCOUNTS.into_iter().find(|account| self.realm.person(account) == *person).unwrap()
    }
}

/// Signs a rotation of a directory's epoch key.
pub(crate) fn rotation(realm: &Realm, from: u64, to: u8) -> KeyRotation {
    KeyRotation::sign(&realm.id(), from, &realm.epoch_signer(), &key(to)).unwrap()
}
