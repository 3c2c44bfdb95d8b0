//! Tests the service from the viewpoint of verifiers, devices and feed readers.

use messaging_core::directory::{
    DirectoryRealm, JellyKeyring, JellyToken, KeyDocument, MintedBy, Prepared,
};
use messaging_core::ids::Hash;
use messaging_core::jws;
use messaging_core::time::{Mono, Now};

use super::*;
use crate::IssuerResponseBody;

const AT: Ms = Ms(1_700_000_000_000);
const ISSUER: &str = "http://127.0.0.1:9";
const RESOURCE: &str = "https://messaging.example";

fn service() -> AccountService {
    AccountService::new(DevIssuerSettings::new(ISSUER, RESOURCE))
}

fn device() -> MachineId {
    *SigningKey::from_seed(&[1; 32]).machine()
}

fn ask(
    service: &mut AccountService,
    path: &str,
    form: &[(&str, &str)],
    now: Ms,
) -> IssuerServiceResponse {
    let form: BTreeMap<String, String> =
        form.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    service.answer(&IssuerServiceRequest { post: !form.is_empty(), path, form: &form }, now)
}

fn body(answer: &IssuerServiceResponse) -> &Value {
    match &answer.body {
        IssuerResponseBody::Json(value) => value,
        other => panic!("{other:?}"),
    }
}

/// Verifies a token, starting from an empty key archive.
fn judge(service: &mut AccountService, token: &str) -> Result<(), messaging_core::code::Code> {
    let token = JellyToken::decode(token).unwrap();
    let mut keyring = JellyKeyring::default();
    let now = Now { wall: AT, mono: Mono(0) };
    while let Prepared::Fetch(document) = keyring.prepare(token.kid(), now) {
        let path = match document {
            KeyDocument::KeySet => "/.well-known/jwks.json",
            KeyDocument::History => "/.well-known/jwks-history.json",
        };
        let answer = ask(service, path, &[], AT);
        let text = (answer.status == 200).then(|| body(&answer).to_string());
        keyring.fetched(document, text.as_deref().map(str::as_bytes), now);
    }
    let realm = DirectoryRealm {
        realm: Hash::from_bytes(&[9; 32]),
        issuer: ISSUER.into(),
        resource: RESOURCE.into(),
    };
    token.verify(&realm, &keyring, Some(&device()), Some(AT)).map(drop).map_err(|f| f.code)
}

#[test]
fn tokens_of_both_kinds_verify_by_its_documents_alone() {
    let mut service = service();
    let token = service.host_token("alice", &device(), AT).unwrap();
    assert_eq!(judge(&mut service, &token), Ok(()));
    let token = service.sign_in_token("alice", &device(), AT).unwrap();
    assert_eq!(judge(&mut service, &token), Ok(()));
    let token = JellyToken::decode(&token).unwrap();
    assert_eq!(token.claims().minted_by(), Some(MintedBy::SignIn));
    assert_eq!(token.claims().person().unwrap(), service.person("alice").unwrap());
    assert_eq!(service.host_token("no such name", &device(), AT), Err(TokenDeniedError));
}

#[test]
fn each_injected_fault_fails_verification_with_its_own_code() {
    use messaging_core::code::Code;
    type FaultSetter = fn(&mut IssuerFaultPlan);
    let faults: [(FaultSetter, Result<(), Code>); 6] = [
        (|_| {}, Ok(())),
        (|faults| faults.signs_with = TokenSigningKeyChoice::Unknown, Err(Code::BindingInvalid)),
        (|faults| faults.signs_with = TokenSigningKeyChoice::Revoked, Err(Code::BindingInvalid)),
        (|faults| faults.clock_ahead_s = 61, Err(Code::BindingInvalid)),
        (|faults| faults.clock_ahead_s = -900, Err(Code::BindingInvalid)),
        (|faults| faults.down = true, Err(Code::JellyUnavailable)),
    ];
    for (number, (set, expected)) in faults.into_iter().enumerate() {
        let mut service = service();
        set(&mut service.faults);
        let token = service.host_token("alice", &device(), AT).unwrap();
        assert_eq!(judge(&mut service, &token), expected, "fault {number}");
    }
}

#[test]
fn retired_key_still_verifies_tokens_it_signed_earlier() {
    let mut service = service();
    let token = service.host_token("alice", &device(), AT).unwrap();
    // The token stays valid even if the key is replaced within the same second.
    service.replace_key(false, AT);
    assert_eq!(judge(&mut service, &token), Ok(()));
    let newer = service.host_token("alice", &device(), AT).unwrap();
    assert_eq!(judge(&mut service, &newer), Ok(()));
}

#[test]
fn a_person_types_a_code_and_the_device_collects_one_token() {
    let mut service = service();
    let jwk = json!({"kty": "OKP", "crv": "Ed25519", "x": device()}).to_string();
    let form = [
        ("client_id", "messaging"),
        ("cnf_jwk", &jwk),
        ("device_label", "desk"),
        ("device_kind", "laptop"),
    ];
    let begun = ask(&mut service, "/device/authorize", &form, AT);
    let text = |name: &str| body(&begun)[name].as_str().unwrap().to_owned();
    let device_code = text("device_code");
    let user_code = text("user_code");
    assert_eq!(text("verification_uri"), format!("{ISSUER}/link"));
    let poll = [
        ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
        ("client_id", "messaging"),
        ("device_code", device_code.as_str()),
    ];
    let error = |answer: &IssuerServiceResponse| {
        body(answer)["error"].as_str().unwrap_or_default().to_owned()
    };
    assert_eq!(error(&ask(&mut service, "/device/token", &poll, AT)), "authorization_pending");
    assert_eq!(error(&ask(&mut service, "/device/token", &poll, AT.plus(1_000))), "slow_down");

    // Enter the code loosely, as a person would, then compare and approve.
    let typed = user_code.to_lowercase().replace('-', " ");
    let IssuerResponseBody::Page(page) =
        ask(&mut service, "/link", &[("user_code", &typed)], AT).body
    else {
        panic!("a page")
    };
    assert!(page.contains(&messaging_core::keys::fingerprint(&device())) && page.contains("desk"));
    let yes = [("user_code", typed.as_str()), ("account", "alice"), ("decision", "approve")];
    let IssuerResponseBody::Page(page) = ask(&mut service, "/link/decide", &yes, AT).body else {
        panic!("a page")
    };
    assert!(page.contains("Approved"));

    let late = AT.plus(60_000);
    let answer = ask(&mut service, "/device/token", &poll, late);
    let token = body(&answer)["access_token"].as_str().unwrap().to_owned();
    assert_eq!(JellyToken::decode(&token).unwrap().claims().device(), Some(&device()));
    assert_eq!(error(&ask(&mut service, "/device/token", &poll, late)), "invalid_grant");
}

#[test]
fn a_refused_or_forgotten_code_ends_as_its_contract_says() {
    let mut service = service();
    let jwk = json!({"kty": "OKP", "crv": "Ed25519", "x": device()}).to_string();
    let begin = |service: &mut AccountService, jwk: &str| {
        let form = [
            ("client_id", "messaging"),
            ("cnf_jwk", jwk),
            ("device_label", "desk"),
            ("device_kind", "server"),
        ];
        body(&ask(service, "/device/authorize", &form, AT)).clone()
    };
    let weak = json!({"kty": "OKP", "crv": "Ed25519", "x": MachineId::from_bytes(&[0; 32])});
    assert_eq!(begin(&mut service, &weak.to_string())["detail"], "invalid_cnf_jwk");
    let denied = begin(&mut service, &jwk);
    let expired = begin(&mut service, &jwk);
    assert!(service.decide(denied["user_code"].as_str().unwrap(), None, AT));
    for (begun, at, expected) in
        [(denied, AT, "access_denied"), (expired, AT.plus(600_000), "expired_token")]
    {
        let poll = [
            ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
            ("client_id", "messaging"),
            ("device_code", begun["device_code"].as_str().unwrap()),
        ];
        assert_eq!(body(&ask(&mut service, "/device/token", &poll, at))["error"], expected);
    }
}

/// Builds a client assertion of the feed's reader, with `other` overriding the valid claims.
fn assertion(key: &SigningKey, other: &Value) -> String {
    let iat = AT.0 / 1_000;
    let mut claims = json!({
        "iss": "messaging", "sub": "messaging", "aud": ISSUER, "iat": iat, "exp": iat + 60, "jti": "1",
    });
    for (name, value) in other.as_object().unwrap() {
        claims[name] = value.clone();
    }
    jws::sign(&json!({"alg": "EdDSA", "kid": "s1"}), &claims, key)
}

fn read_feed(service: &mut AccountService, assertion: &str, cursor: &str) -> IssuerServiceResponse {
    let form = [
        ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"),
        ("client_assertion", assertion),
        ("cursor", cursor),
    ];
    ask(service, "/account-events", &form, AT)
}

#[test]
fn only_the_known_reader_reads_the_feed_and_each_assertion_once() {
    let key = SigningKey::from_seed(&[5; 32]);
    let other = SigningKey::from_seed(&[6; 32]);
    let mut service = service();
    let good = assertion(&key, &json!({}));
    assert_eq!(read_feed(&mut service, &good, "").status, 401, "nobody is known yet");
    let set = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": key.machine(), "kid": "s1"}]});
    assert!(service.trust_client(&set));
    for bad in [
        assertion(&other, &json!({})),
        assertion(&key, &json!({"aud": "http://127.0.0.1:9/"})),
        assertion(&key, &json!({"sub": "other"})),
        assertion(&key, &json!({"exp": AT.0 / 1_000})),
        assertion(&key, &json!({"exp": AT.0 / 1_000 + 61})),
        assertion(&key, &json!({"jti": ""})),
        "no token".to_owned(),
    ] {
        assert_eq!(read_feed(&mut service, &bad, "").status, 401);
    }
    assert_eq!(read_feed(&mut service, &good, "").status, 200);
    assert_eq!(read_feed(&mut service, &good, "").status, 401, "used");
}

#[test]
fn the_feed_comes_in_pages_and_an_old_cursor_is_gone() {
    let key = SigningKey::from_seed(&[5; 32]);
    let mut service = AccountService::new(DevIssuerSettings {
        events_per_page: 2,
        ..DevIssuerSettings::new(ISSUER, RESOURCE)
    });
    service.trust_client(
        &json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": key.machine(), "kid": "s1"}]}),
    );
    for account in ["a", "b", "b", "c"] {
        service.delete_account(account, AT).unwrap();
    }

    let mut number = 0;
    let mut read = |service: &mut AccountService, cursor: &str| {
        number += 1;
        read_feed(service, &assertion(&key, &json!({"jti": number.to_string()})), cursor)
    };

    let first = read(&mut service, "");
    let subs = |answer: &IssuerServiceResponse| {
        let events = body(answer)["events"].as_array().unwrap().clone();
        events.iter().map(|event| event["sub"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(
        (subs(&first), &body(&first)["more"]),
        (vec!["acc_a".into(), "acc_b".into()], &json!(true))
    );

    let cursor = body(&first)["cursor"].as_str().unwrap().to_owned();
    let second = read(&mut service, &cursor);
    assert_eq!((subs(&second), &body(&second)["more"]), (vec!["acc_c".into()], &json!(false)));
    assert_eq!(read(&mut service, "x").status, 400);

    service.forget_cursors();
    assert_eq!(read(&mut service, &cursor).status, 410);
    assert_eq!(read(&mut service, "").status, 200);
    assert_eq!(service.host_token("a", &device(), AT), Err(TokenDeniedError));
}

#[test]
fn a_ticket_wakes_its_own_host_once() {
    let mut service = service();
    let ticket = service.wake_ticket(&device(), 60, AT);
    let host = service.host_of(&device());
    let path = service.wake_url(&device()).strip_prefix(ISSUER).unwrap().to_owned();
    let mut wake = |path: &str, ticket: &str, now: Ms| {
        let form = [("client_assertion_type", "urn:jelly:wake"), ("ticket", ticket)];
        ask(&mut service, path, &form, now).status
    };
    assert_eq!(wake("/hosts/hst_other/wake", &ticket, AT), 401);
    assert_eq!(wake(&path, &ticket, AT.plus(60_000)), 401, "too late");
    assert_eq!(wake(&path, &ticket, AT), 202);
    assert_eq!(wake(&path, &ticket, AT), 401, "spent");
    service.faults.wake_status = Some(429);
    let again = service.wake_ticket(&device(), 60, AT);
    let form = [("client_assertion_type", "urn:jelly:wake"), ("ticket", again.as_str())];
    assert_eq!(ask(&mut service, &path, &form, AT).status, 429);
    assert_eq!(
        service.presented().last(),
        Some(&RecordedWakeRequest { host: host.as_str().to_owned(), status: 429 })
    );
}

#[test]
fn faults_are_set_and_cleared_through_the_faults_page() {
    let mut service = service();
    let form =
        [("down", "on"), ("slow_ms", "7"), ("signs_with", "revoked"), ("wake_status", "503")];
    assert_eq!(ask(&mut service, "/dev/faults", &form, AT).status, 303);
    let expected = IssuerFaultPlan {
        down: true,
        slow_ms: 7,
        signs_with: TokenSigningKeyChoice::Revoked,
        clock_ahead_s: 0,
        wake_status: Some(503),
    };
    assert_eq!(service.faults, expected);
    let answer = ask(&mut service, "/.well-known/jwks.json", &[], AT);
    assert_eq!((answer.status, answer.delay_ms), (503, 7));
    assert_eq!(ask(&mut service, "/", &[], AT).status, 200);
    ask(&mut service, "/dev/faults", &[("slow_ms", "0")], AT);
    assert_eq!(service.faults, IssuerFaultPlan::default());
}
