//! Sign-in tests in virtual time, against an in-memory account service and against arbitrary
//! answers.

use messaging_core::directory::{JellyKeyring, JellyToken, MintedBy, Prepared};
use messaging_core::ids::Hash;
use messaging_core::keys::SigningKey;
use messaging_dev_issuer::{
    AccountService, DevIssuerSettings, IssuerResponseBody, IssuerServiceRequest,
};
use serde_json::Value;

use super::*;

const ISSUER: &str = "https://id.example";
const RESOURCE: &str = "https://messaging.example";
const METADATA: &str = "https://id.example/.well-known/oauth-authorization-server";
const BEGIN: Now = Now { wall: Ms(1_700_000_000_000), mono: Mono(77) };
const MINUTE: u64 = 60_000;

fn realm(issuer: &str) -> DirectoryRealm {
    DirectoryRealm {
        realm: Hash::from_bytes(&[1; 32]),
        issuer: issuer.to_owned(),
        resource: RESOURCE.to_owned(),
    }
}

fn device() -> MachineId {
    *SigningKey::from_seed(&[7; 32]).machine()
}

fn begin_as(kind: DeviceKind) -> (SignIn, IssuerHttpRequest) {
    SignIn::begin(&realm(ISSUER), &device(), Label::parse("desk").unwrap(), kind)
}

fn begin() -> (SignIn, IssuerHttpRequest) {
    begin_as(DeviceKind::Laptop)
}

/// Returns the time `ms` after the start.
fn at(ms: u64) -> Now {
    Now { wall: BEGIN.wall.plus(ms), mono: BEGIN.mono.plus(ms) }
}

/// A sign-in and its account service.
struct SignInFixture {
    service: AccountService,
    sign_in: SignIn,
    /// Ms since the beginning.
    ms: u64,
    /// Every poll's time.
    polls: Vec<u64>,
}

impl SignInFixture {
    /// Starts a sign-in and runs it until the code is available.
    fn new() -> Self {
        let (sign_in, ask) = begin();
        let service = AccountService::new(DevIssuerSettings::new(ISSUER, RESOURCE));
        let mut desk = Self { service, sign_in, ms: 0, polls: Vec::new() };
        let SignInStep::Ask(ask) = desk.ask(&ask) else { panic!("no question for a code") };
        assert_eq!(desk.ask(&ask), SignInStep::Shown);
        desk
    }

    fn ask(&mut self, ask: &IssuerHttpRequest) -> SignInStep {
        let answer = answer_of(&mut self.service, ask, at(self.ms).wall);
        self.sign_in.on_response(answer, at(self.ms))
    }

    /// Lets time pass until the next poll is due, and polls.
    fn poll(&mut self) -> SignInStep {
        let due = self.sign_in.deadline().expect("something is due").since(BEGIN.mono);
        assert!(due > self.ms, "time passes");
        assert_eq!(self.sign_in.tick(at(due - 1)), None, "nothing is asked too early");
        self.ms = due;
        self.polls.push(due);
        let ask = self.sign_in.tick(at(due)).expect("a poll");
        assert_eq!(self.sign_in.deadline(), None, "an answer is awaited");
        self.ask(&ask)
    }

    /// Polls until the result is something other than `Wait`.
    fn end(&mut self) -> SignInStep {
        loop {
            let next = self.poll();
            if next != SignInStep::Wait {
                assert_eq!((self.sign_in.deadline(), self.sign_in.prompt()), (None, None));
                return next;
            }
        }
    }

    fn decide(&mut self, account: Option<&str>) {
        let code = self.sign_in.prompt().unwrap().user_code.clone();
        assert!(self.service.decide(&code, account, at(self.ms).wall));
    }
}

fn answer_of(
    service: &mut AccountService,
    ask: &IssuerHttpRequest,
    now: Ms,
) -> Option<IssuerHttpResponse> {
    let form = ask.form.iter().flatten();
    let form = form.map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
    let path = ask.url.strip_prefix(ISSUER).expect("only the issuer is asked");
    let answer =
        service.answer(&IssuerServiceRequest { post: ask.form.is_some(), path, form: &form }, now);
    let IssuerResponseBody::Json(body) = answer.body else { panic!("a page") };
    let retry_after_ms = answer.retry_after_s.map(|seconds| seconds * 1_000);
    Some(IssuerHttpResponse {
        status: answer.status,
        retry_after_ms,
        body: body.to_string().into_bytes(),
    })
}

#[test]
fn a_person_types_the_code_and_the_device_collects_a_token_for_its_key() {
    let mut desk = SignInFixture::new();
    let shown = desk.sign_in.prompt().unwrap();
    assert_eq!(shown.verification_uri, "https://id.example/link");
    assert_eq!((shown.expires, shown.interval_s), (at(10 * MINUTE).wall, 5));
    assert_eq!(desk.poll(), SignInStep::Wait);
    desk.decide(Some("alice"));
    let SignInStep::Token(token) = desk.end() else { panic!("no token") };
    assert_eq!(desk.polls, [5_000, 10_000]);

    let token = JellyToken::decode(&token).unwrap();
    let mut keys = JellyKeyring::default();
    while let Prepared::Fetch(document) = keys.prepare(token.kid(), at(desk.ms)) {
        let ask = IssuerHttpRequest { url: document.url(ISSUER), form: None };
        let answer = answer_of(&mut desk.service, &ask, at(desk.ms).wall);
        keys.fetched(document, answer.map(|answer| answer.body).as_deref(), at(desk.ms));
    }
    let now = Some(at(desk.ms).wall);
    let claims = token.verify(&realm(ISSUER), &keys, Some(&device()), now).unwrap();
    assert_eq!(claims.minted_by(), Some(MintedBy::SignIn));
    assert_eq!(claims.sub.as_str(), "acc_alice");
}

#[test]
fn a_code_is_asked_for_this_devices_key_label_and_kind() {
    for (kind, word) in [
        (DeviceKind::JellyHost, "jelly-host"),
        (DeviceKind::Laptop, "laptop"),
        (DeviceKind::Server, "server"),
        (DeviceKind::Other, "other"),
    ] {
        let (mut sign_in, ask) = begin_as(kind);
        assert_eq!((ask.url.as_str(), &ask.form), (METADATA, &None));
        let mut service = AccountService::new(DevIssuerSettings::new(ISSUER, RESOURCE));
        let answer = answer_of(&mut service, &ask, BEGIN.wall);
        let SignInStep::Ask(ask) = sign_in.on_response(answer, BEGIN) else {
            panic!("no question")
        };
        let key = format!(r#"{{"crv":"Ed25519","kty":"OKP","x":"{}"}}"#, device());
        let expected = [
            ("client_id", "messaging".to_owned()),
            ("cnf_jwk", key),
            ("device_label", "desk".to_owned()),
            ("device_kind", word.to_owned()),
        ];
        assert_eq!(ask.form.as_deref(), Some(expected.as_slice()));
        let answer = answer_of(&mut service, &ask, BEGIN.wall);
        assert_eq!(sign_in.on_response(answer, BEGIN), SignInStep::Shown);
    }
}

#[test]
fn a_denial_and_an_account_that_is_deleted_are_login_denied() {
    let mut desk = SignInFixture::new();
    desk.decide(None);
    assert_eq!(desk.end(), SignInStep::Failed(Failure::new(Code::LoginDenied, DENIED)));

    let mut desk = SignInFixture::new();
    desk.decide(Some("bob"));
    desk.service.delete_account("bob", BEGIN.wall).unwrap();
    assert_eq!(desk.end(), SignInStep::Failed(Failure::new(Code::LoginDenied, DENIED)));
}

#[test]
fn a_code_that_nobody_types_is_polled_until_it_expires() {
    let mut desk = SignInFixture::new();
    assert_eq!(desk.end(), SignInStep::Failed(Failure::new(Code::Expired, EXPIRED)));
    let expected: Vec<u64> = (1..=120).map(|poll| poll * 5_000).collect();
    assert_eq!(desk.polls, expected);
}

#[test]
fn an_account_service_that_is_down_for_a_while_costs_nothing() {
    let mut desk = SignInFixture::new();
    desk.decide(Some("alice"));
    desk.service.faults.down = true;
    for _ in 0..20 {
        assert_eq!(desk.poll(), SignInStep::Wait);
    }
    desk.service.faults.down = false;
    assert!(matches!(desk.poll(), SignInStep::Token(_)));

    let mut desk = SignInFixture::new();
    desk.decide(Some("alice"));
    desk.service.faults.down = true;
    assert_eq!(desk.end(), SignInStep::Failed(Failure::new(Code::Expired, EXPIRED)));
    assert_eq!(desk.ms, 10 * MINUTE);
}

#[test]
fn a_device_that_was_too_fast_for_the_account_service_is_slow_enough_afterwards() {
    let mut desk = SignInFixture::new();
    let twin = desk.sign_in.poll_state().unwrap().poll.clone();
    answer_of(&mut desk.service, &twin, at(4_999).wall);
    assert_eq!(desk.poll(), SignInStep::Wait);
    desk.decide(Some("alice"));
    assert!(matches!(desk.poll(), SignInStep::Token(_)));
    assert_eq!(desk.polls, [5_000, 15_000]);
}

/// Builds an answer with a JSON body.
fn json_response(status: u16, body: &Value) -> Option<IssuerHttpResponse> {
    Some(IssuerHttpResponse { status, retry_after_ms: None, body: body.to_string().into_bytes() })
}

/// Applies `changes` to an object: null members are removed, and the others are set.
fn changed(mut object: Value, changes: &Value) -> Value {
    let members = object.as_object_mut().unwrap();
    for (name, value) in changes.as_object().unwrap() {
        match value {
            Value::Null => members.remove(name),
            value => members.insert(name.clone(), value.clone()),
        };
    }
    object
}

fn metadata(changes: &Value) -> Option<IssuerHttpResponse> {
    let whole = json!({
        "issuer": ISSUER,
        "device_authorization_endpoint": "https://id.example/hosts/enrol",
        "jelly_resources": [
            {"name": "files", "resource": "https://files.example", "url": "https://files.example"},
            {"name": "messaging", "resource": RESOURCE, "url": RESOURCE},
        ],
        "jelly_resource_device_authorization_endpoint": "https://id.example/device/authorize",
        "jelly_resource_device_token_endpoint": "https://id.example:443/device/token",
    });
    json_response(200, &changed(whole, changes))
}

fn code(changes: &Value) -> Option<IssuerHttpResponse> {
    let whole = json!({
        "device_code": "a-device-code", "user_code": "BCDF-GHJK",
        "verification_uri": "https://id.example/link", "expires_in": 600, "interval": 7,
    });
    json_response(200, &changed(whole, changes))
}

/// Returns the next step after this answer to the metadata request.
fn offered(answer: Option<IssuerHttpResponse>) -> SignInStep {
    let (mut sign_in, _) = begin();
    let next = sign_in.on_response(answer, BEGIN);
    if let SignInStep::Failed(_) = next {
        assert_eq!(
            sign_in.on_response(metadata(&json!({})), BEGIN),
            SignInStep::Wait,
            "it is over"
        );
    }
    next
}

/// Returns a sign-in that got this answer to its code request, and its next step.
fn begun(answer: Option<IssuerHttpResponse>) -> (SignIn, SignInStep) {
    let (mut sign_in, _) = begin();
    let SignInStep::Ask(ask) = sign_in.on_response(metadata(&json!({})), BEGIN) else { panic!() };
    assert_eq!(ask.url, "https://id.example/device/authorize");
    let next = sign_in.on_response(answer, BEGIN);
    (sign_in, next)
}

/// Returns a sign-in that has just sent its first poll.
fn polling() -> (SignIn, IssuerHttpRequest) {
    let (mut sign_in, next) = begun(code(&json!({})));
    assert_eq!(next, SignInStep::Shown);
    let ask = sign_in.tick(at(7_000)).unwrap();
    (sign_in, ask)
}

fn code_of(next: &SignInStep) -> Option<Code> {
    match next {
        SignInStep::Failed(failure) => Some(failure.code),
        _ => None,
    }
}

/// Returns malformed answers that no account service would send.
fn odd() -> [Option<IssuerHttpResponse>; 8] {
    let text = |status, text: &str| {
        Some(IssuerHttpResponse { status, retry_after_ms: None, body: text.as_bytes().to_vec() })
    };
    [
        None,
        text(200, ""),
        text(200, "<html>"),
        text(200, "[]"),
        text(200, r#"{"a":1,"a":1}"#),
        text(302, "{}"),
        text(404, r#"{"error":"not_found"}"#),
        text(503, r#"{"error":"temporarily_unavailable"}"#),
    ]
}

#[test]
fn an_account_service_that_cannot_be_read_is_jelly_unavailable() {
    for answer in odd() {
        let told = format!("{answer:?}");
        assert_eq!(code_of(&offered(answer.clone())), Some(Code::JellyUnavailable), "{told}");
        assert_eq!(code_of(&begun(answer).1), Some(Code::JellyUnavailable), "{told}");
    }
}

#[test]
fn an_account_service_that_asks_to_wait_is_rate_limited() {
    let wait =
        Some(IssuerHttpResponse { status: 429, retry_after_ms: Some(9_000), body: Vec::new() });
    assert_eq!(code_of(&offered(wait.clone())), Some(Code::RateLimited));
    assert_eq!(code_of(&begun(wait).1), Some(Code::RateLimited));
}

#[test]
fn metadata_without_a_device_sign_in_for_the_resource_is_login_unsupported() {
    let authorize = "jelly_resource_device_authorization_endpoint";
    let token = "jelly_resource_device_token_endpoint";
    let none = "Jelly ID does not offer device sign-in yet: its metadata names no \
                jelly_resource_device_authorization_endpoint";
    let no_token = "the account service does not offer device sign-in yet: its metadata names no \
                    jelly_resource_device_token_endpoint";
    let elsewhere = "the account service's metadata names a device sign-in on another origin";
    let not_here = "the account service offers no device sign-in for this realm's resource";

    for (changes, words) in [
        (json!({authorize: null, token: null}), none),
        (json!({authorize: null}), none),
        (json!({authorize: 7}), none),
        (json!({token: null}), no_token),
        (json!({authorize: "https://id.example.org/a"}), elsewhere),
        (json!({authorize: "https://id.example:8443/a"}), elsewhere),
        (json!({token: "http://id.example/t"}), elsewhere),
        (json!({token: "https://id.example/t?to=1"}), elsewhere),
        (json!({token: "/device/token"}), elsewhere),
        (json!({"jelly_resources": null}), not_here),
        (json!({"jelly_resources": {}}), not_here),
        (
            json!({"jelly_resources": [{"name": "m", "resource": "https://other.example"}]}),
            not_here,
        ),
        (json!({"jelly_resources": [{"resource": RESOURCE}]}), not_here),
    ] {
        let expected = SignInStep::Failed(Failure::new(Code::LoginUnsupported, words));
        assert_eq!(offered(metadata(&changes)), expected, "{changes}");
    }
}

#[test]
fn a_resource_whose_device_sign_in_is_switched_off_is_login_unsupported() {
    for error in ["invalid_client", "unauthorized_client", "invalid_target"] {
        let next = begun(json_response(400, &json!({"error": error}))).1;
        assert_eq!(code_of(&next), Some(Code::LoginUnsupported), "{error}");
    }
    let next = begun(json_response(400, &json!({"error": "invalid_request"}))).1;
    assert_eq!(code_of(&next), Some(Code::JellyUnavailable));
}

#[test]
fn a_code_without_all_that_a_sign_in_needs_is_jelly_unavailable() {
    for changes in [
        json!({"device_code": null}),
        json!({"device_code": ""}),
        json!({"device_code": "x".repeat(513)}),
        json!({"user_code": null}),
        json!({"user_code": "B".repeat(33)}),
        json!({"user_code": "BC\u{1b}[2J"}),
        json!({"user_code": "BCDF\u{202e}"}),
        json!({"verification_uri": null}),
        json!({"expires_in": null}),
        json!({"expires_in": -1}),
        json!({"interval": "5"}),
    ] {
        let next = begun(code(&changes)).1;
        assert_eq!(code_of(&next), Some(Code::JellyUnavailable), "{changes}");
    }
}

#[test]
fn the_page_is_on_the_issuers_origin_and_its_address_holds_no_code() {
    for page in [
        "https://id.example.org/link",
        "http://id.example/link",
        "https://id.example:8443/link",
        "https://alice@id.example/link",
        "https://id.example/link?",
        "https://id.example/link?user_code=BCDF-GHJK",
        "https://id.example/link#BCDF-GHJK",
        "https://id.example/link/BCDF-GHJK",
        "https://id.example/li\nnk",
        "https://id.example/\u{202e}knil",
        "/link",
        "",
    ] {
        let next = begun(code(&json!({"verification_uri": page}))).1;
        assert_eq!(code_of(&next), Some(Code::JellyUnavailable), "{page}");
    }
}

#[test]
fn a_link_with_the_code_in_it_is_ignored() {
    let link = "https://id.example/link?user_code=BCDF-GHJK";
    let (sign_in, next) = begun(code(&json!({"verification_uri_complete": link})));
    assert_eq!(next, SignInStep::Shown);
    assert_eq!(sign_in.prompt(), begun(code(&json!({}))).0.prompt());
    assert_eq!(sign_in.prompt().unwrap().verification_uri, "https://id.example/link");
}

#[test]
fn the_interval_is_the_account_services_or_five_seconds_and_never_none() {
    for (interval, seconds) in [(json!(7), 7), (json!(null), 5), (json!(0), 1)] {
        let (sign_in, next) = begun(code(&json!({"interval": interval})));
        assert_eq!(next, SignInStep::Shown);
        assert_eq!(sign_in.prompt().unwrap().interval_s, seconds);
        assert_eq!(sign_in.deadline(), Some(at(seconds * 1_000).mono));
    }
    // An interval longer than the code's lifetime does not delay the expiry.
    let (sign_in, _) = begun(code(&json!({"interval": 9_000_000_000_000_000_u64})));
    assert_eq!(sign_in.deadline(), Some(at(10 * MINUTE).mono));
}

#[test]
fn sign_in_code_lifetime_is_capped_at_a_day() {
    let (sign_in, _) = begun(code(&json!({"expires_in": 9_007_199_254_740_991_u64})));
    assert_eq!(sign_in.prompt().unwrap().expires, at(24 * 60 * MINUTE).wall);
}

#[test]
fn a_poll_brings_the_device_code_and_the_client_to_the_token_route() {
    let (_, ask) = polling();
    assert_eq!(ask.url, "https://id.example:443/device/token");
    let expected = [
        ("grant_type", "urn:ietf:params:oauth:grant-type:device_code".to_owned()),
        ("device_code", "a-device-code".to_owned()),
        ("client_id", "messaging".to_owned()),
    ];
    assert_eq!(ask.form.as_deref(), Some(expected.as_slice()));
}

#[test]
fn only_a_definite_error_ends_sign_in_polling() {
    let refusal = |error: &str| json_response(400, &json!({"error": error}));
    for (answer, expected) in [
        (refusal("access_denied"), Code::LoginDenied),
        (refusal("expired_token"), Code::Expired),
        (refusal("invalid_grant"), Code::Expired),
    ] {
        let (mut sign_in, _) = polling();
        assert_eq!(code_of(&sign_in.on_response(answer, at(7_100))), Some(expected));
        assert_eq!((sign_in.tick(at(MINUTE)), sign_in.deadline()), (None, None));
    }

    let undefined = [
        refusal("authorization_pending"),
        refusal("temporarily_unavailable"),
        refusal("server_error"),
        refusal("invalid_client"),
        json_response(400, &json!({"error": 7})),
        json_response(500, &json!({"error": "access_denied"})),
        json_response(200, &json!({"access_token": ""})),
        json_response(200, &json!({"token": "x"})),
    ];

    for answer in undefined.into_iter().chain(odd()) {
        let told = format!("{answer:?}");
        let (mut sign_in, _) = polling();
        assert_eq!(sign_in.on_response(answer, at(7_100)), SignInStep::Wait, "{told}");
        assert_eq!(sign_in.deadline(), Some(at(14_100).mono), "{told}");
        assert!(sign_in.tick(at(14_100)).is_some());
        let token = json_response(200, &json!({"access_token": "a.b.c"}));
        assert_eq!(sign_in.on_response(token, at(14_200)), SignInStep::Token("a.b.c".to_owned()));
    }
}

#[test]
fn each_slow_down_adds_five_seconds_to_the_interval() {
    let (mut sign_in, _) = polling();
    let mut ms = 7_000;
    for gap in [12_000, 17_000, 22_000] {
        let slower = json_response(400, &json!({"error": "slow_down"}));
        assert_eq!(sign_in.on_response(slower, at(ms)), SignInStep::Wait);
        ms += gap;
        assert_eq!((sign_in.tick(at(ms - 1)), sign_in.deadline()), (None, Some(at(ms).mono)));
        assert!(sign_in.tick(at(ms)).is_some());
    }
    assert_eq!(sign_in.on_response(None, at(ms)), SignInStep::Wait);
    assert_eq!(sign_in.deadline(), Some(at(ms + 22_000).mono), "and stays there");
}

#[test]
fn a_wait_that_is_asked_for_while_polling_is_kept_until_the_code_expires() {
    for (wait_ms, due) in [(1_000, 14_000), (30_000, 37_000), (u64::MAX, 10 * MINUTE)] {
        let (mut sign_in, _) = polling();
        let wait =
            IssuerHttpResponse { status: 429, retry_after_ms: Some(wait_ms), body: Vec::new() };
        assert_eq!(sign_in.on_response(Some(wait), at(7_000)), SignInStep::Wait);
        assert_eq!(sign_in.deadline(), Some(at(due).mono));
    }
}

#[test]
fn the_last_poll_is_when_the_code_expires_and_may_still_bring_a_token() {
    let last = || {
        let (mut sign_in, _) = polling();
        assert_eq!(sign_in.on_response(None, at(10 * MINUTE - 1)), SignInStep::Wait);
        assert_eq!(sign_in.deadline(), Some(at(10 * MINUTE).mono));
        assert!(sign_in.tick(at(10 * MINUTE)).is_some());
        sign_in
    };
    let pending = json_response(400, &json!({"error": "authorization_pending"}));
    for answer in [None, pending, json_response(400, &json!({"error": "slow_down"}))] {
        let next = last().on_response(answer, at(10 * MINUTE + 50));
        assert_eq!(next, SignInStep::Failed(Failure::new(Code::Expired, EXPIRED)));
    }
    let token = json_response(200, &json!({"access_token": "a.b.c"}));
    assert_eq!(
        last().on_response(token, at(10 * MINUTE + 50)),
        SignInStep::Token("a.b.c".to_owned())
    );
}

#[test]
fn answers_that_never_come_end_a_sign_in_too() {
    // The caller times out after ten seconds, and passes no answer.
    let (mut sign_in, _) = begin();
    assert_eq!(sign_in.deadline(), None);
    assert_eq!(code_of(&sign_in.on_response(None, at(10_000))), Some(Code::JellyUnavailable));

    let (mut sign_in, _) = begun(code(&json!({})));
    let mut polls = 0;
    let end = loop {
        let due = sign_in.deadline().unwrap().since(BEGIN.mono);
        assert!(sign_in.tick(at(due)).is_some());
        polls += 1;
        let next = sign_in.on_response(None, at(due + 10_000));
        if next != SignInStep::Wait {
            break (next, due + 10_000);
        }
    };
    assert_eq!(code_of(&end.0), Some(Code::Expired));
    assert!((10 * MINUTE..=10 * MINUTE + 10_000).contains(&end.1), "{}", end.1);
    assert_eq!(polls, 36, "one every 17 s");
}

#[test]
fn an_answer_that_nobody_waits_for_changes_nothing() {
    let (mut sign_in, _) = begun(code(&json!({})));
    let due = sign_in.deadline();
    let shown = sign_in.prompt().cloned();
    let token = json_response(200, &json!({"access_token": "a.b.c"}));
    assert_eq!(sign_in.on_response(token, at(1)), SignInStep::Wait);
    assert_eq!((sign_in.deadline(), sign_in.prompt().cloned()), (due, shown));
}

#[test]
fn the_metadata_lives_below_the_issuer_however_it_ends() {
    for issuer in ["https://id.example", "https://id.example/"] {
        let label = Label::parse("desk").unwrap();
        let (_, ask) = SignIn::begin(&realm(issuer), &device(), label, DeviceKind::Laptop);
        assert_eq!(ask.url, METADATA);
    }
}

#[test]
fn neither_code_nor_token_is_ever_printed() {
    let (sign_in, ask) = polling();
    let next = SignInStep::Token("a.b.c".to_owned());
    let told = format!("{sign_in:?} {:?} {ask:?} {next:?}", sign_in.prompt());
    assert!(told.contains("/device/token"), "{told}");
    let held = format!("{:?} {} a.b.c", ask.form, sign_in.prompt().unwrap().user_code);
    for secret in ["a-device-code", "BCDF", "a.b.c"] {
        assert!(held.contains(secret));
        assert!(!told.contains(secret), "{secret} in {told}");
    }
    let asks = format!("{:?}", SignInStep::Ask(ask));
    assert!(asks.contains("url") && !asks.contains("a-device-code"), "{asks}");
}
