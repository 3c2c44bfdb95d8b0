//! `messaging tau spine` over HTTP.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use messaging_tau::{Address, TauEnvelopeHeader, TauIdentity, TauPlaintext};
use messaging_testkit::programs::{TauPeer, TauSpineProcess, TestHttpResponse};
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{self, Message};

use crate::harness::{TestFolder, executable, short_folder};

const JSON: &str = "Content-Type: application/json; charset=utf-8\r\n";
const NO_LIMITS: [(&str, &str); 2] = [("INBOX_IP_LIMIT", "0"), ("INBOX_SENDER_LIMIT", "0")];

fn start(variables: &[(&'static str, &str)]) -> (TauSpineProcess, TestFolder) {
    let folder = short_folder();
    (
        TauSpineProcess::start(executable(), &folder.path().join("spine.db"), variables).unwrap(),
        folder,
    )
}

fn envelope(
    spine: &TauSpineProcess,
    peer: &TauPeer,
    change: impl FnOnce(&mut TauEnvelopeHeader),
) -> Value {
    let content = TauPlaintext::Message { text: "hi".into(), sub: None };
    peer.envelope((&spine.address(), &peer.identity.box_key()), &content, change).unwrap()
}

/// Returns the status, and the code if there is one.
fn brief(response: &TestHttpResponse) -> String {
    let code = response.body["error"].as_str().or(response.body["status"].as_str());
    format!("{} {}", response.status, code.unwrap_or_default()).trim().to_owned()
}

fn post(spine: &TauSpineProcess, envelope: &Value) -> String {
    brief(&spine.connect().unwrap().post(envelope).unwrap())
}

fn hub(spine: &TauSpineProcess, line: &str, body: &str) -> TestHttpResponse {
    spine.connect().unwrap().hub(line, body).unwrap()
}

#[test]
fn an_envelope_with_several_faults_gets_the_answer_for_the_first() {
    let (spine, _folder) = start(&[("INBOX_IP_LIMIT", "7"), ("INBOX_SENDER_LIMIT", "2")]);
    let raw = |headers: &str, body: &str| {
        brief(&spine.connect().unwrap().ask("POST /net/inbox", headers, body).unwrap())
    };
    let huge = "x".repeat(65_537);
    assert_eq!(raw("Content-Type: text/plain\r\n", &huge), "415 unsupported_media_type");
    assert_eq!(raw(JSON, &huge), "413 too_large");
    assert_eq!(raw(JSON, &huge[1..]), "400 bad_request");

    let mut peer = TauPeer::start().unwrap();
    let cardless =
        TauPeer::serving(|_, stream| write!(stream, "HTTP/1.1 404 Not Found\r\n\r\n")).unwrap();
    let good = envelope(&spine, &peer, |_| {});
    peer.identity = TauIdentity::from_seeds(&[1; 32], &[2; 32]);
    let forged = envelope(&spine, &peer, |_| {});
    let unknown = envelope(&spine, &cardless, |_| {});
    for (envelope, answer) in [
        (
            &envelope(&spine, &cardless, |header| {
                (header.to, header.ts) = ("other.example".into(), 0)
            }),
            "400 wrong_recipient",
        ),
        (&envelope(&spine, &cardless, |header| header.ts += 400), "400 stale"),
        (&unknown, "502 sender_card_unavailable"),
        (&forged, "403 bad_signature"),
        (&good, "202 queued"),
        (&good, "200 duplicate"),
        // The third envelope from this sender (the forgery does not count), and then the eighth
        // from this IP address.
        (&good, "429 rate_limited"),
        (&unknown, "502 sender_card_unavailable"),
        (&unknown, "502 sender_card_unavailable"),
        (&envelope(&spine, &TauPeer::start().unwrap(), |_| {}), "429 rate_limited"),
    ] {
        assert_eq!(post(&spine, envelope), answer);
    }
}

#[test]
fn a_sender_may_queue_60_an_hour_and_the_mailbox_holds_1000() {
    let (spine, _folder) = start(&NO_LIMITS);
    let peer = TauPeer::start().unwrap();
    let mut http = spine.connect().unwrap();
    let mut post = |sender: usize| {
        let from = Address::parse(&format!("{}/@s{sender}", peer.address)).unwrap();
        brief(&http.post(&envelope(&spine, &peer, |header| header.from = from)).unwrap())
    };
    assert!((0..1_000).all(|n| post(n / 60) == "202 queued"));
    assert_eq!([post(0), post(99)], ["429 rate_limited", "503 mailbox_full"]);
}

#[test]
fn a_card_that_is_wrong_large_endless_slow_or_elsewhere_is_refused() {
    let (spine, _folder) = start(&NO_LIMITS);
    const OK: &str = "HTTP/1.1 200 OK\r\n\r\n";

    let peers = [
        TauPeer::serving(|card, stream| {
            write!(stream, "{OK}{}", card.to_string().replace("127.0.0.1", "localhost"))
        }),
        TauPeer::serving(|card, stream| write!(stream, "{OK}{:8193}", card.to_string())),
        TauPeer::serving(|card, stream| {
            write!(stream, "{OK}{card}")?;
            loop {
                stream.write_all(&[b' '; 512])?;
            }
        }),
        TauPeer::serving(|card, stream| {
            write!(stream, "{OK}{card}").and_then(|()| stream.read(&mut [0]).map(drop))
        }),
        TauPeer::serving(|card, stream| {
            write!(stream, "HTTP/1.1 302 Found\r\nLocation: /card\r\n\r\n{card}")
        }),
    ];

    for peer in peers {
        assert_eq!(
            post(&spine, &envelope(&spine, &peer.unwrap(), |_| {})),
            "502 sender_card_unavailable"
        );
    }

    let largest =
        TauPeer::serving(|card, stream| write!(stream, "{OK}{:8192}", card.to_string())).unwrap();
    assert_eq!(post(&spine, &envelope(&spine, &largest, |_| {})), "202 queued");
}

#[test]
fn a_sender_at_a_private_address_gets_no_connection() {
    let (spine, _folder) = start(&[("ALLOW_INSECURE_PEERS", "0")]);
    let peer = TauPeer::start().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    for host in ["127.0.0.1", "localhost", "127.1", "2130706433", "0x7f.0.0.1"] {
        let from =
            Address::parse(&format!("{host}:{}", listener.local_addr().unwrap().port())).unwrap();
        assert_eq!(
            post(&spine, &envelope(&spine, &peer, |header| header.from = from)),
            "502 sender_card_unavailable"
        );
        assert!(listener.accept().is_err(), "{host}");
    }
}

#[test]
fn the_token_is_checked_before_the_path_the_mode_and_the_method() {
    let (spine, _a) = start(&[]);
    let (tokenless, _b) = start(&[("HUB_TOKEN", "")]);
    for (line, answer) in [
        ("GET /hub/health", "200"),
        ("GET /hub/nothing", "404 not_found"),
        ("POST /hub/health", "405 method_not_allowed"),
        ("POST /hub/state/a", "404 cloud_mode_off"),
        ("GET /hub/brain", "404 cloud_mode_off"),
        ("GET /hub/ws", "426 upgrade_required"),
        ("GET /hub/updates?timeout=26", "400 bad_request"),
        ("GET /hub/updates?limit=0", "400 bad_request"),
        ("GET /hub/updates?after=1.5", "400 bad_request"),
        ("PUT /hub/card", "400 bad_request"),
    ] {
        assert_eq!(brief(&hub(&spine, line, "")), answer, "{line}");
        let wrong =
            spine.connect().unwrap().ask(line, "Authorization: Bearer wrong\r\n", "").unwrap();
        assert_eq!(
            [brief(&wrong), brief(&hub(&tokenless, line, ""))],
            ["401 unauthorized", "503 not_configured"]
        );
    }
}

#[test]
fn the_card_the_mailbox_and_its_numbers_survive_a_kill() {
    let (mut spine, _folder) = start(&[]);
    let peer = TauPeer::start().unwrap();
    assert_eq!(brief(&hub(&spine, "GET /.well-known/tau.json", "")), "404 no_card");
    let card = json!({"name": "Ada", "sign_key": peer.identity.sign_key(), "box_key": peer.identity.box_key()});
    let card = hub(&spine, "PUT /hub/card", &card.to_string()).body;
    assert_eq!(card["inbox"], format!("http://{}/net/inbox", spine.address()));
    let [first, second, third] = [(); 3].map(|()| envelope(&spine, &peer, |_| {}));
    assert_eq!([post(&spine, &first), post(&spine, &second)], ["202 queued"; 2]);
    assert_eq!(hub(&spine, "POST /hub/ack", r#"{"seqs": [2, 2, 9]}"#).body, json!({"deleted": 1}));

    spine.restart().unwrap();
    let served = hub(&spine, "GET /.well-known/tau.json", "");
    assert!(
        served.body == card
            && served.headers.contains(&"access-control-allow-origin: *".to_owned())
    );
    assert_eq!([post(&spine, &second), post(&spine, &third)], ["200 duplicate", "202 queued"]);
    let updates = hub(&spine, "GET /hub/updates", "").body["updates"].clone();
    let listed: Vec<_> = updates
        .as_array()
        .unwrap()
        .iter()
        .map(|item| (item["seq"].as_u64().unwrap(), &item["envelope"]))
        .collect();
    assert_eq!(listed, [(1, &first), (3, &third)]);
}

#[test]
fn mail_ends_a_long_poll_and_rings_the_four_newest_doorbells() {
    let (spine, _folder) = start(&[]);
    let peer = TauPeer::start().unwrap();
    let mut doorbells = [(); 5].map(|()| {
        let mut request = format!("ws://{}/hub/ws", spine.address()).into_client_request().unwrap();
        request
            .headers_mut()
            .insert("authorization", format!("bearer {}", TauSpineProcess::TOKEN).parse().unwrap());
        let mut socket = tungstenite::connect(request).unwrap().0;
        let hello: Value = serde_json::from_str(socket.read().unwrap().to_text().unwrap()).unwrap();
        assert_eq!(hello, json!({"type": "hello", "depth": 0}));
        socket
    });
    assert!(
        matches!(doorbells[0].read().unwrap(), Message::Close(Some(frame)) if u16::from(frame.code) == 1008)
    );
    let mut http = spine.connect().unwrap();
    let poll =
        std::thread::spawn(move || http.hub("GET /hub/updates?timeout=25", "").unwrap().body);
    post(&spine, &envelope(&spine, &peer, |_| {}));
    assert_eq!(poll.join().unwrap()["updates"][0]["seq"], 1);
    for socket in &mut doorbells[1..] {
        let ring: Value = serde_json::from_str(socket.read().unwrap().to_text().unwrap()).unwrap();
        assert_eq!(ring, json!({"type": "mail", "depth": 1}));
        socket.send("ping".into()).unwrap();
        assert_eq!(socket.read().unwrap(), "pong".into());
    }
}

#[test]
fn cloud_mode_warns_and_keeps_state_files_and_sessions() {
    let brain =
        TauPeer::serving(|_, stream| write!(stream, "HTTP/1.1 200 OK\r\n\r\n{{\"awake\": 1}}"))
            .unwrap();
    let (mut spine, _folder) =
        start(&[("TAU_MODE", "cloud"), ("BRAIN_URL", &format!("http://{}", brain.address))]);
    assert!(spine.process().unwrap().stderr_lines().concat().contains("unencrypted"));

    let large = json!({"value": "x".repeat(1 << 20)}).to_string();
    for (line, body, answer) in [
        ("PUT /hub/state/net.log", r#"{"value": [1]}"#, "200"),
        ("PUT /hub/state/Upper", r#"{"value": 1}"#, "400 bad_request"),
        ("PUT /hub/state/large", &large, "413 too_large"),
        ("PUT /hub/files/persona%2Fsubs%2Fcoach.md", "é", "200"),
        ("PUT /hub/files/persona/subs/../x.md", "x", "404 not_found"),
        ("POST /hub/sessions/s/agents", r#"{"agent_id": "a", "data": {}}"#, "404 not_found"),
        ("PATCH /hub/sessions/s/meta", r#"{"meta": {"a": 1, "b": 2}}"#, "200"),
        ("PATCH /hub/sessions/s/meta", r#"{"meta": {"b": null}}"#, "200"),
        ("POST /hub/sessions", r#"{"session_id": "s", "data": {}}"#, "409 exists"),
        ("POST /hub/sessions/s/agents", r#"{"agent_id": "a", "data": {}}"#, "201"),
        (
            "POST /hub/sessions/s/agents/a/messages",
            r#"{"message_id": 10, "data": {"n": 10}}"#,
            "201",
        ),
        ("POST /hub/sessions/s/agents/a/messages", r#"{"message_id": 9, "data": {"n": 0}}"#, "201"),
        ("PUT /hub/sessions/s/agents/a/messages/9", r#"{"data": {"n": 9}}"#, "200"),
        ("POST /hub/sessions/t/events", r#"{"data": {"e": 1}}"#, "201"),
    ] {
        assert_eq!(brief(&hub(&spine, line, body)), answer, "{line}");
    }

    spine.restart().unwrap();
    for (path, pointer, value) in [
        ("state/net.log", "/value", json!([1])),
        ("files/persona/subs/coach.md", "", json!("é")),
        ("files", "/files/0/size", json!(2)),
        ("sessions", "/sessions/1/message_count", json!(2)),
        ("sessions/s/meta", "/meta", json!({"a": 1, "b": null})),
        ("sessions/s/agents/a/messages", "/messages", json!([{"n": 9}, {"n": 10}])),
        ("sessions/s/agents/a/messages?offset=1&limit=99999", "/messages", json!([{"n": 10}])),
        ("sessions/t/events", "/events", json!([{"e": 1}])),
        ("brain", "/awake", json!(1)),
    ] {
        assert_eq!(
            hub(&spine, &format!("GET /hub/{path}"), "").body.pointer(pointer),
            Some(&value),
            "{path}"
        );
    }
}
