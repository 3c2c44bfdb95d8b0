//! Tests of request bursts against a directory, and of whose budget they use.
//! Spec: §15.10

use super::*;
use messaging_core::directory::testing::host_claims;

impl RelayEngineFixture {
    /// Asks over a connection of its own, before `hello`.
    fn ask_from(&mut self, address: &str, frame: &Value) -> Vec<Value> {
        let conn = self.open_from(address);
        let replies = self.ask(conn, frame);
        self.turn(vec![RelayInput::Closed { conn }]);
        replies
    }
}

fn bind(entry: &Value) -> Value {
    json!({"t": "dir.bind", "req": "b", "entry": entry})
}

/// Asserts a `rate_limited` refusal, and returns its retry delay.
#[track_caller]
fn limited(frames: &[Value], id: &str) -> u64 {
    nacked(frames, &json!(id), "rate_limited");
    frames[0]["retryAfterMs"].as_u64().filter(|wait| *wait > 0).unwrap()
}

#[test]
fn flood_of_bindings_rate_limits_only_its_own_address() {
    let mut rig = RelayEngineFixture::directory();
    // With another account's token, each of the first requests is validated.
    let forged = bind(&rig.entry("eve", &bind_op(), 1, rig.token("mallory", 1), 1));
    for _ in 0..20 {
        nacked(&rig.ask_from("203.0.113.1", &forged), &json!("b"), "admission_invalid");
    }
    let steps = rig.relay.write_step_count();
    for _ in 0..500 {
        limited(&rig.ask_from("203.0.113.1", &forged), "b");
    }
    let good = bind(&rig.bind_entry("alice", 2));
    let wait = limited(&rig.ask_from("203.0.113.1", &good), "b");
    assert_eq!(rig.relay.write_step_count(), steps, "nothing is written for any of them");
    assert_eq!(rig.ask_from("203.0.113.2", &good)[0]["t"], "dir.ok", "from elsewhere");
    rig.pass(wait);
    let next = bind(&rig.bind_entry("bob", 3));
    assert_eq!(rig.ask_from("203.0.113.1", &next)[0]["t"], "dir.ok", "and later from there");
}

#[test]
fn a_person_has_ten_devices_and_binds_ten_a_day() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    for number in 2..=10 {
        rig.bind("alice", number);
    }
    let more = bind(&rig.bind_entry("alice", 11));
    nacked(&rig.ask_from("203.0.113.1", &more), &json!("b"), "device_limit");
    assert_eq!(rig.unbind(alice, "alice", 10, 1)[0]["t"], "dir.ok");
    let more = bind(&rig.bind_entry("alice", 11));
    let wait = limited(&rig.ask_from("203.0.113.1", &more), "b");
    rig.bind("bob", 12);
    rig.pass(wait);
    rig.bind("alice", 11);
}

#[test]
fn lookups_over_the_limit_are_refused_and_others_are_served() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let bob = rig.join("bob", 2);
    rig.epoch();
    let asked = |count: usize| {
        let persons: Vec<Value> =
            (0..count).map(|number| json!({"person": person(&format!("n{number}"))})).collect();
        json!({"t": "dir.lookup", "req": "l", "persons": persons})
    };
    nacked(&rig.ask(alice, &asked(65)), &json!("l"), "invalid_request");
    let most = asked(64);
    for _ in 0..120 {
        assert_eq!(rig.ask(alice, &most)[0]["t"], "dir.persons");
    }
    // Further requests use neither the device's budget nor the relay's time.
    let waits: Vec<u64> = (0..100).map(|_| limited(&rig.ask(alice, &most), "l")).collect();
    assert_eq!(waits, [500; 100]);
    limited(&rig.ask(alice, &json!({"t": "dir.sth", "req": "l"})), "l");
    assert_eq!(rig.ask(bob, &most)[0]["t"], "dir.persons");
    rig.now.mono = rig.now.mono.plus(500);
    assert_eq!(rig.ask(alice, &most)[0]["t"], "dir.persons");
    limited(&rig.ask(alice, &most), "l");
}

/// A page of the feed that deletes these accounts.
fn page(accounts: std::ops::Range<u32>, more: bool) -> AccountFeedResponse {
    let events: Vec<Value> = accounts
        .clone()
        .map(|number| json!({"kind": "account.deleted", "iss": ISSUER, "sub": format!("acc_a{number}")}))
        .collect();
    let page = json!({"events": events, "cursor": accounts.end.to_string(), "more": more});
    AccountFeedResponse::Page(page.to_string().into_bytes())
}

#[test]
fn a_hundred_thousand_deletions_come_page_by_page_and_others_are_served_between() {
    const PAGE: u32 = 1_000;
    const PAGES: u32 = 100;
    let config = || DirectoryConfig { deletion_feed: true, ..config() };
    let mut outside = MockDirectoryServices::new();
    outside.feed.push_back(page(0..0, false));
    let started = RelayEngineFixture::serve(new_store(&config()), config(), outside, START);
    let mut rig = started.map_err(|(refused, _)| refused).unwrap();
    let bob = rig.join("bob", 150);
    // Every tenth page has one account that exists here.
    let known: Vec<u32> = (0..PAGES).step_by(10).map(|page| page * PAGE + page).collect();
    for (number, account) in known.iter().enumerate() {
        rig.bind(&format!("a{account}"), u8::try_from(number).unwrap() + 1);
    }
    rig.epoch();
    rig.pass(21_600_000 - 60_000);
    rig.outside().held = Some(vec![]);
    rig.pass(60_000);
    rig.look(bob);

    let sth = json!({"t": "dir.sth", "req": "s"});
    for number in 0..PAGES {
        let asked = rig.outside().held.replace(vec![]).unwrap();
        let (feed, rest): (Vec<_>, Vec<_>) =
            asked.into_iter().partition(|job| matches!(job, RelayBackgroundJob::Feed(_)));
        let [RelayBackgroundJob::Feed(ask)] = &feed[..] else {
            panic!("one page at a time: {feed:?}")
        };
        assert_eq!(ask.cursor.as_deref(), Some(&*(number * PAGE).to_string()));
        for job in rest {
            let answer = rig.outside().run(job);
            rig.turn(vec![RelayInput::Answer(answer)]);
        }
        let steps = rig.relay.write_step_count();
        let answer = page(number * PAGE..(number + 1) * PAGE, number + 1 < PAGES);
        rig.turn(vec![RelayInput::Answer(BackgroundJobResult::Feed(answer))]);
        let written = rig.relay.write_step_count() - steps;
        assert!(written < 40, "page {number}: {written} writes for one person and a cursor");
        assert_eq!(rig.ask(bob, &sth)[0]["t"], "dir.sthIs", "between two pages");
        rig.turn(vec![RelayInput::Tick]);
    }
    rig.release();
    rig.pass(20_000);
    assert_eq!(rig.relay.machine().metrics().erasures[&crate::ErasureCause::Feed], 10);
    let mut reader = VerifyingTestReader::at_head(&mut rig, bob);
    for account in known {
        assert_eq!(reader.look_up(&mut rig, &format!("a{account}")), PersonState::Erased);
    }

    // A larger page is rejected.
    let size = |rig: &RelayEngineFixture| {
        rig.count("SELECT COUNT(*) FROM dir_feed WHERE cursor = '100000'")
    };
    assert_eq!(size(&rig), 1);
    rig.turn(vec![RelayInput::Answer(BackgroundJobResult::Feed(page(0..PAGE + 1, false)))]);
    assert_eq!(size(&rig), 1, "one that is counts as no answer");
}

/// A token of each wrong kind for a device of an account.
fn wrong_tokens(rig: &RelayEngineFixture, account: &str, about: u8) -> Vec<(&'static str, String)> {
    let issuer = &rig.outside.as_ref().unwrap().issuer;
    let now = rig.now.wall;
    let good = host_claims(account, &device(about), now);
    let iat = good["iat"].as_u64().unwrap();
    let header = json!({"alg": "EdDSA", "typ": "jelly-resource+jwt", "kid": issuer.kid()});
    // A null removes a member.
    let with = |of: &Value, changes: Value| {
        let mut changed = of.as_object().unwrap().clone();
        for (name, value) in changes.as_object().unwrap() {
            match value {
                Value::Null => drop(changed.remove(name)),
                value => drop(changed.insert(name.clone(), value.clone())),
            }
        }
        Value::Object(changed)
    };
    let claims = |changes| issuer.sign(&with(&good, changes));
    let headed = |changes| issuer.sign_with(&with(&header, changes), &good);
    let text = issuer.sign(&good);
    let (signed, _) = text.rsplit_once('.').unwrap();
    let key = |x: Value| json!({"cnf": {"jwk": {"kty": "OKP", "crv": "Ed25519", "x": x}}});
    vec![
        ("no token", "token".to_owned()),
        ("no signature", signed.to_owned()),
        ("an empty signature", format!("{signed}.")),
        ("another algorithm", headed(json!({"alg": "none"}))),
        ("another type", headed(json!({"typ": "JWT"}))),
        ("no key's name", headed(json!({"kid": null}))),
        ("an unknown key", headed(json!({"kid": "k9"}))),
        ("another signer", Issuer::new([71; 32], issuer.kid()).sign(&good)),
        ("another issuer", claims(json!({"iss": "https://id.example/"}))),
        ("another resource", claims(json!({"aud": "https://other.example"}))),
        ("two resources", claims(json!({"aud": [RESOURCE]}))),
        ("another account", claims(json!({"sub": "acc_mallory"}))),
        ("no account", claims(json!({"sub": "mallory"}))),
        ("an address that nobody proved", claims(json!({"email_verified": false}))),
        ("over", claims(json!({"iat": iat - 900, "exp": iat}))),
        ("not yet begun", claims(json!({"iat": iat + 62, "exp": iat + 900}))),
        ("too long a life", claims(json!({"exp": iat + 901}))),
        ("no life", claims(json!({"exp": iat}))),
        ("of a host and a sign-in", claims(json!({"src": "device"}))),
        ("of neither", claims(json!({"hst": null}))),
        ("of another source", claims(json!({"hst": null, "src": "browser"}))),
        ("bound to nothing", claims(json!({"cnf": null}))),
        ("bound to another device", claims(key(json!(device(99))))),
        ("bound to no usable key", claims(key(json!("A".repeat(43))))),
    ]
}

#[test]
fn a_token_of_every_wrong_kind_is_refused_by_its_name() {
    let mut rig = RelayEngineFixture::directory();
    for (at, (what, token)) in wrong_tokens(&rig, "bob", 2).into_iter().enumerate() {
        let entry = rig.entry("bob", &bind_op(), 2, Authority::Jelly { token }, 2);
        let replies = rig.ask_from(&format!("203.0.113.{at}"), &bind(&entry));
        assert_eq!(replies[0]["code"], "admission_invalid", "{what}: {replies:?}");
    }
    assert_eq!(rig.log_head("bob"), None, "nothing was kept");
    rig.bind("bob", 2);

    let alice = rig.join("alice", 1);
    let attest = LogOp::Attest { label: None, kind: None };
    let leave = LogOp::Unbind { reason: UnbindReason::Itself };
    for (what, token) in wrong_tokens(&rig, "alice", 1) {
        let entry = rig.entry("alice", &attest, 1, Authority::Jelly { token: token.clone() }, 1);
        let replies = rig.ask(alice, &json!({"t": "dir.append", "req": "a", "entry": entry}));
        assert_eq!(replies[0]["code"], "binding_invalid", "{what}: {replies:?}");
        let entries = [rig.entry("alice", &leave, 1, Authority::Itself, 1)];
        let erase = json!({"t": "dir.erase", "req": "e", "entries": entries, "token": token});
        let replies = rig.ask(alice, &erase);
        assert_eq!(replies[0]["code"], "binding_invalid", "{what}: {replies:?}");
    }
    assert_eq!(rig.log_head("alice").unwrap().seq, LogSeq(0));
}
