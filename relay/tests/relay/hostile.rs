//! Tests malicious clients, which must lose their own connection without affecting others.
//! Spec: §7 "Pre-auth frames", §12
//!
//! Floods and idle timeouts are tested in `limits`, the table of limits in `table`, and malformed
//! handshakes in `http`.

use std::net::SocketAddr;
use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::limits::PRE_AUTH_FRAME_BYTES;
use messaging_wire::{ClientFrame, CloseCode, Hello, RelayFrame};
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::string::string_regex;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::{
    RelayTestDevice, RelayTestTeam, TestRelay, WebSocketTestClient, code_of, get, now, soon,
    two_members,
};

const UPGRADE: &str = "GET /v1/connect HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
                       sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";

/// Builds one client frame, masked with zeros.
fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![first];
    match u16::try_from(payload.len()) {
        Ok(short @ 0..126) => frame.push(0x80 | u8::try_from(short).unwrap()),
        Ok(length) => {
            frame.push(0x80 | 126);
            frame.extend(length.to_be_bytes());
        }
        Err(_) => {
            frame.push(0x80 | 127);
            frame.extend((payload.len() as u64).to_be_bytes());
        }
    }
    frame.extend([0; 4]);
    frame.extend(payload);
    frame
}

/// Upgrades, sends bytes, and reads to the end. Returns the close code, if any.
async fn closed_with(address: SocketAddr, bytes: &[u8]) -> Option<u16> {
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.write_all(UPGRADE.as_bytes()).await.unwrap();
    let mut answer = vec![0; 12];
    soon(socket.read_exact(&mut answer)).await.unwrap();
    // The relay may close the socket before everything is sent.
    let _ = socket.write_all(bytes).await;
    let _ = soon(socket.read_to_end(&mut answer)).await;
    match answer.as_slice() {
        [.., 0x88, 0x02, high, low] => Some(u16::from_be_bytes([*high, *low])),
        _ => None,
    }
}

#[tokio::test]
async fn slow_client_is_dropped_at_any_stage() {
    let relay = TestRelay::with(|config| {
        config.timings.request = Duration::from_millis(100);
        config.timings.close = Duration::from_millis(100);
        config.limits.hello_timeout_ms = 300;
    })
    .await;

    let hello = frame(0x81, br#"{"t":"hello","team":"x"}"#);
    let stages: [(&str, Vec<u8>); 7] = [
        ("says nothing", vec![]),
        ("half a request line", b"GET /v1/con".to_vec()),
        ("half a header", UPGRADE.as_bytes()[..60].to_vec()),
        ("no frame", UPGRADE.as_bytes().to_vec()),
        ("half a frame's head", [UPGRADE.as_bytes(), &hello[..3]].concat()),
        ("half a frame", [UPGRADE.as_bytes(), &hello[..20]].concat()),
        (
            "a large frame that never comes",
            [UPGRADE.as_bytes(), &frame(0x81, &[b'x'; 30_000])[..9]].concat(),
        ),
    ];

    let mut sockets = Vec::new();
    for (stage, begin) in stages {
        let address = relay.address;
        sockets.push(tokio::spawn(async move {
            let mut socket = TcpStream::connect(address).await.unwrap();
            let _ = socket.write_all(&begin).await;
            let (mut read, mut write) = socket.into_split();
            // The client tries to stay connected by trickling bytes. A space is harmless anywhere.
            let trickle = tokio::spawn(async move {
                while write.write_all(b" ").await.is_ok() {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            });
            let mut taken = Vec::new();
            let ended = tokio::time::timeout(Duration::from_secs(20), read.read_to_end(&mut taken));
            assert!(ended.await.is_ok(), "{stage}");
            trickle.abort();
        }));
    }

    for socket in sockets {
        soon(socket).await.unwrap();
    }
    relay.shows(r#"relay_connections{state="preauth"}"#, 0.0).await;
}

#[tokio::test]
async fn malformed_frame_gets_an_error_code_and_closes_with_4002() {
    let relay = TestRelay::start().await;
    let deep = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    let wide: String = (0..3_000).map(|n| format!(r#","m{n}":0"#)).collect();

    for (what, text) in [
        ("an array", "[]".to_owned()),
        ("a number", "1".to_owned()),
        ("nothing", String::new()),
        ("no t", "{}".to_owned()),
        ("a t that is no text", r#"{"t":1}"#.to_owned()),
        ("a name twice", r#"{"t":"ping","t":"ping"}"#.to_owned()),
        ("a name twice, hidden", r#"{"t":"ping","\u0074":"ping"}"#.to_owned()),
        ("a lone surrogate", r#"{"t":"ping","id":"\ud800"}"#.to_owned()),
        ("deeper than anything", format!(r#"{{"t":"ping","x":{}}}"#, deep(16_000))),
        ("one too deep", format!(r#"{{"t":"ping","x":{}}}"#, deep(32))),
        ("an endless number", format!(r#"{{"t":"ping","x":1e{}}}"#, "9".repeat(30_000))),
        ("half a text", r#"{"t":"ping""#.to_owned()),
    ] {
        let (mut client, _) = WebSocketTestClient::dial(&relay).await;
        client.send_text(text).await;
        assert_eq!(
            client.refused().await,
            (Code::InvalidRequest, code_of(CloseCode::Protocol)),
            "{what}"
        );
    }

    // A frame that is just within the limits is accepted, however many members it has.
    let (mut client, _) = WebSocketTestClient::dial(&relay).await;
    for text in [format!(r#"{{"t":"ping","x":{}}}"#, deep(31)), format!(r#"{{"t":"ping"{wide}}}"#)]
    {
        assert!(text.len() <= PRE_AUTH_FRAME_BYTES);
        client.send_text(text).await;
        assert!(matches!(client.next().await, RelayFrame::Pong(_)));
    }
}

#[tokio::test]
async fn invalid_websocket_message_closes_with_4002() {
    let relay = TestRelay::start().await;
    let ping = br#"{"t":"ping"}"#;
    let mut unmasked = frame(0x81, ping);
    unmasked[1] &= 0x7f;

    for (what, bytes) in [
        ("text that is not UTF-8", frame(0x81, b"{\"t\":\"ping\",\"id\":\"\xff\xfe\"}")),
        ("half a character", frame(0x81, b"{\"t\":\"\xe2\x82\"}")),
        ("a surrogate in UTF-8", frame(0x81, b"\"\xed\xa0\x80\"")),
        ("binary", frame(0x82, ping)),
        (
            "compressed, which nobody agreed on",
            frame(0xc1, &[0xaa, 0x56, 0x2a, 0x51, 0xb2, 0x52, 0x00]),
        ),
        ("another reserved bit", frame(0xa1, ping)),
        ("an unknown kind of frame", frame(0x83, ping)),
        ("the rest of nothing", frame(0x80, ping)),
        ("unmasked", unmasked),
        ("a ping in pieces", frame(0x09, b"")),
        ("a ping over its size", frame(0x89, &[0; 126])),
    ] {
        assert_eq!(
            closed_with(relay.address, &bytes).await,
            code_of(CloseCode::Protocol),
            "{what}"
        );
    }

    // A frame that claims 2^63 bytes is refused from its header alone.
    let mut claim = vec![0x81, 0xff];
    claim.extend(i64::MAX.to_be_bytes());
    claim.extend([0; 4]);
    assert_eq!(closed_with(relay.address, &claim).await, code_of(CloseCode::TooLarge));
}

#[tokio::test]
async fn a_hello_is_good_for_one_challenge_of_one_relay() {
    let relay = TestRelay::start().await;
    let other = TestRelay::start().await;
    let team = RelayTestTeam::found(&relay).await;
    let (mut first, challenge) = WebSocketTestClient::dial(&relay).await;
    let hello = Hello::sign(&challenge, &team.id, now(), &team.admin.identity.signing).unwrap();
    let hello = ClientFrame::Hello(hello);
    // Replay a captured `hello` on another connection, before and after its real use.
    for _ in 0..2 {
        let (mut thief, _) = WebSocketTestClient::dial(&relay).await;
        thief.send(&hello).await;
        assert_eq!(thief.refused().await, (Code::BadSignature, code_of(CloseCode::AuthFailed)));
        first.settle().await;
    }
    first.send(&hello).await;
    assert!(matches!(first.next().await, RelayFrame::Welcome(_)));
    first.send(&hello).await;
    assert!(
        matches!(first.next().await, RelayFrame::Error(error) if error.code == Code::InvalidRequest)
    );
    // A member that connected to another relay signed that relay's origin, so forwarding a
    // challenge through it does not work.
    let (mut thief, mut challenge) = WebSocketTestClient::dial(&relay).await;
    challenge.relay.clone_from(&other.id);
    thief.hello(&challenge, &team.id, &team.admin.identity).await;
    assert_eq!(thief.refused().await, (Code::BadSignature, code_of(CloseCode::AuthFailed)));
}

#[tokio::test]
async fn device_cannot_send_as_another_device() {
    let (relay, team, mut admin, bob, mut link) = TestRelay::with_two_members().await;
    let mallory = RelayTestDevice::new("mallory", "box");

    let (_, theirs) = team.mail(&team.admin, &bob, "said by alice");
    let (_, foreign) = team.mail(&mallory, &team.admin, "said by nobody here");
    let (_, mine) = team.mail(&bob, &team.admin, "said by bob");
    let bent = |member: &str, value: Value| {
        let mut bent = mine.clone();
        bent[member] = value;
        bent
    };
    let mut as_another = mine.clone();
    as_another["from"]["person"] = foreign["from"]["person"].clone();

    for (what, envelope, code) in [
        ("another member's", theirs.clone(), Code::Forbidden),
        ("a stranger's", foreign, Code::Forbidden),
        ("own machine, another person", as_another, Code::NotMember),
        ("a changed body", bent("body", theirs["body"].clone()), Code::BadSignature),
        ("another's signature", bent("sig", theirs["sig"].clone()), Code::BadSignature),
        ("another realm", bent("realm", json!("A".repeat(43))), Code::NotMember),
    ] {
        link.send(&ClientFrame::Send(envelope)).await;
        match link.next().await {
            RelayFrame::Nack(nack) => assert_eq!(nack.code, code, "{what}"),
            other => panic!("{what}: {other:?}"),
        }
    }

    // None of these envelopes was delivered or queued.
    admin.settle().await;
    assert_eq!(relay.metrics().await.get("relay_queue_rows"), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_abandoned_connections_leak_no_resources() {
    let (relay, _team, mut admin, _bob, _link) = TestRelay::with_two_members().await;
    relay.metrics().await;
    let before = relay.metrics().await.get("process_open_fds");

    let knocks: Vec<_> = (0..4)
        .map(|n| {
            let address = relay.address;
            tokio::spawn(async move {
                for round in 0..250 {
                    let mut socket = TcpStream::connect(address).await.unwrap();
                    match (n + round) % 3 {
                        0 => {}
                        1 => drop(socket.write_all(UPGRADE.as_bytes()).await),
                        _ => {
                            let _ = socket.write_all(UPGRADE.as_bytes()).await;
                            let _ = socket.read_exact(&mut [0; 12]).await;
                        }
                    }
                }
            })
        })
        .collect();
    for knock in knocks {
        admin.settle().await;
        soon(knock).await.unwrap();
    }

    relay.shows(r#"relay_connections{state="preauth"}"#, 0.0).await;
    assert_eq!(get(relay.address, "/readyz").await.0, 200);
    // Other tests of this process open files too, but not hundreds.
    let left = async { while relay.metrics().await.get("process_open_fds") > before + 200.0 {} };
    soon(left).await;
}

/// Peer input never adds a series to the page, because all label values are fixed by the relay.
#[tokio::test]
async fn peer_input_never_adds_a_metrics_series() {
    let relay = TestRelay::with(|config| config.limits.frames_per_minute = 1 << 40).await;
    let series = async || -> Vec<String> { relay.metrics().await.samples.into_keys().collect() };
    let before = series().await;
    let (_team, mut admin, _bob, mut link) = two_members(&relay).await;
    let mut runner = TestRunner::deterministic();
    // Names for frames, codes and other fields, with every character that is special in the metrics
    // format.
    let names = "[a-z.\\\\\"{}=,# \n\u{0}é\u{202e}]{0,24}|ping|send|other|internal|relay_ready 0";
    let names = string_regex(names).unwrap();
    for _ in 0..500 {
        let mut name = || names.new_tree(&mut runner).unwrap().current();
        let frame =
            json!({"t": name(), "id": name(), "req": name(), "code": name(), name(): name()});
        link.send_text(frame.to_string()).await;
    }
    // The pongs and refusals of the above come first.
    link.send_text(r#"{"t":"roster.sync","req":"the-end"}"#).await;
    while !matches!(link.next().await, RelayFrame::Roster(page) if page.req.as_ref().is_some_and(|req| req.as_str() == "the-end"))
    {
    }
    admin.settle().await;
    assert_eq!(series().await, before);
}

/// Fills every peer-controlled string that a relay reads with text that would break out of a label.
#[tokio::test]
async fn peer_controlled_text_never_reaches_metric_labels_or_the_log() {
    const MARK: &str = "zq7marked";
    let (relay, team, admin, bob, mut link) = TestRelay::with_two_members().await;
    for text in [
        format!(r#"{{"t":"{MARK}\"}} 1\n{MARK} 2"}}"#),
        format!(r#"{{"t":"ping","id":"{MARK}"}}"#),
        format!(r#"{{"t":"roster.sync","req":"{MARK}","after":-1}}"#),
        format!(r#"{{"t":"send","env":{{"id":"{MARK}","type":"{MARK}"}}}}"#),
        format!(r#"{{"t":"presence","env":{{"type":"{MARK}"}}}}"#),
        format!(r#"{{"t":"recv.ack","id":"{MARK}"}}"#),
    ] {
        link.send_text(text).await;
    }
    let (_, mut envelope) = team.mail(&bob, &team.admin, MARK);
    envelope["from"]["agent"] = json!(MARK);
    link.send(&ClientFrame::Send(envelope)).await;
    // The first pong is that of the marked ping.
    link.settle().await;
    link.settle().await;
    let (mut stranger, _) = WebSocketTestClient::dial(&relay).await;
    stranger.send_text(format!(r#"{{"t":"hello","team":"{MARK}"}}"#)).await;
    assert_eq!(stranger.refused().await.0, Code::InvalidRequest);
    let path = format!("/{MARK}?{MARK}={MARK}");
    assert_eq!(get(relay.address, &path).await.0, 404);
    assert_eq!(get(relay.metrics_at(), &path).await.0, 404);

    let page = relay.metrics().await;
    let names = [MARK, team.id.as_str(), "alice", "bob", "laptop", "127.0.0.1"];
    for series in page.samples.keys() {
        assert!(names.iter().all(|name| !series.contains(name)), "{series}");
    }
    assert_eq!(page.get(r#"relay_frames_in_total{t="other"}"#), 1.0);
    let (_folder, log) = {
        drop((admin, link, stranger));
        relay.ask_to_stop().ended().await
    };
    for line in log {
        // `relay.listening` is exempt, because its values come from the operator.
        let told = line["event"] == "relay.listening";
        assert!(told || names.iter().all(|name| !line.to_string().contains(name)), "{line}");
    }
}
