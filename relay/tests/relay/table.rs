//! Drives every row of the table of limits to its limit over real sockets, and checks the response,
//! the metric and the log line.
//! Spec: §7 "Limits"
//!
//! Slow sockets and idle timeouts are tested in `limits`. Rules that need no socket are tested in
//! the engine.

use messaging_core::code::Code;
use messaging_core::limits::{FRAME_BYTES, PRE_AUTH_FRAME_BYTES};
use messaging_wire::{ClientFrame, CloseCode, RecvAck, RelayFrame};
use serde_json::Value;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use crate::harness::{
    RelayTestDevice, RelayTestTeam, TestRelay, WebSocketTestClient, code_of, get, soon, two_members,
};

/// Returns a ping of exactly `bytes` bytes.
fn ping_of(bytes: usize) -> String {
    let begin = r#"{"t":"ping","pad":""#;
    let end = r#""}"#;
    format!("{begin}{}{end}", "x".repeat(bytes - begin.len() - end.len()))
}

/// Sends an envelope. Returns `None` if it is acknowledged, or else the error code.
async fn sent(client: &mut WebSocketTestClient, envelope: &Value) -> Option<Code> {
    client.send(&ClientFrame::Send(envelope.clone())).await;
    match answer(client).await {
        RelayFrame::Ack(_) => None,
        RelayFrame::Nack(nack) => Some(nack.code),
        other => panic!("{other:?}"),
    }
}

/// Reads the next reply, skipping pushed frames.
async fn answer(client: &mut WebSocketTestClient) -> RelayFrame {
    loop {
        match client.next().await {
            RelayFrame::Deliver(_) | RelayFrame::Peer(_) | RelayFrame::Roster(_) => {}
            answer => return answer,
        }
    }
}

const LIMITED: Option<Code> = Some(Code::RateLimited);

#[tokio::test]
async fn total_connection_limit_is_enforced() {
    let relay = TestRelay::with(|config| config.limits.connections = 1).await;
    let mut team = RelayTestTeam::found(&relay).await;
    let mut admin = WebSocketTestClient::login(&relay, &team.id, &team.admin.identity).await;
    let bob = RelayTestDevice::new("bob", "desk");
    team.add(&mut admin, &bob).await;
    let (mut late, challenge) = WebSocketTestClient::dial(&relay).await;
    late.hello(&challenge, &team.id, &bob.identity).await;
    assert_eq!(late.refused().await, (Code::RateLimited, code_of(CloseCode::Full)));
    assert_eq!(relay.event("auth.refused")["code"], "rate_limited");
    assert_eq!(relay.event("conn.closed")["code"], 1013);
    let page = relay.metrics().await;
    assert_eq!(page.get(r#"relay_connections_refused_total{reason="full"}"#), 1.0);
    assert_eq!(page.get(r#"relay_auth_failures_total{code="rate_limited"}"#), 1.0);
    // A newer connection from the same device replaces the old one, so it is accepted.
    let _newer = WebSocketTestClient::login(&relay, &team.id, &team.admin.identity).await;
    assert_eq!(admin.close_code().await, code_of(CloseCode::Replaced));
    assert_eq!(relay.event("conn.closed")["code"], 4004);
}

#[tokio::test]
async fn total_socket_buffer_limit_is_enforced() {
    let relay = TestRelay::with(|config| {
        config.limits.buffered_bytes = 1 << 20;
        config.limits.frames_per_minute = 10_000_000;
        config.limits.bytes_per_minute = 1 << 40;
    })
    .await;
    let (_team, mut admin, _bob, mut link) = two_members(&relay).await;
    let flood =
        async { while link.try_send_text(r#"{"t":"roster.sync","req":"r"}"#).await.is_ok() {} };
    soon(flood).await;
    assert_eq!(relay.event("conn.slow")["reason"], "budget");
    // A client that reads its responses stays connected.
    admin.settle().await;
    let page = relay.metrics().await;
    assert_eq!(page.get(r#"relay_slow_terminations_total{reason="budget"}"#), 1.0);
    assert!(page.get("relay_buffered_bytes") <= f64::from(1 << 20));
}

#[tokio::test]
async fn connection_limits_before_hello_are_enforced() {
    let relay = TestRelay::with(|config| {
        config.preauth_connections = 4;
        config.preauth_per_address = 1;
        config.trusted_proxies =
            vec!["127.0.0.0/8".parse().unwrap(), "10.0.0.0/8".parse().unwrap()];
    })
    .await;

    let dial =
        async |forwarded: &[&str]| WebSocketTestClient::dial_for(relay.address, forwarded).await;
    let _held = [
        dial(&["203.0.113.9"]).await.unwrap(),
        dial(&["2001:db8:1:2::1"]).await.unwrap(),
        // The proxy in front of ours is trusted too, so the client is the address before it.
        dial(&["198.51.100.1, 10.1.1.1"]).await.unwrap(),
    ];

    for forged in [
        &["203.0.113.9"][..],
        // Addresses that a client forges appear on the left, or in an earlier line.
        &["192.0.2.77, 203.0.113.9"],
        &["192.0.2.77", "203.0.113.9"],
        &["10.9.9.9, 203.0.113.9"],
        &["::ffff:203.0.113.9"],
        &["203.0.113.9:4711"],
        // Another address of the same /64 network.
        &["2001:db8:1:2:ffff::9"],
        &["198.51.100.1", "10.1.1.1, 10.2.2.2"],
    ] {
        assert_eq!(dial(forged).await.err(), Some(503), "{forged:?}");
    }
    assert_eq!(relay.event("conn.preauth_full")["scope"], "address");

    let _last = dial(&["2001:db8:1:3::1"]).await.unwrap();
    assert_eq!(dial(&["192.0.2.1"]).await.err(), Some(503));
    assert_eq!(relay.event("conn.preauth_full")["scope"], "total");

    let page = relay.metrics().await;
    assert_eq!(page.get(r#"relay_connections_refused_total{reason="preauth_address"}"#), 8.0);
    assert_eq!(page.get(r#"relay_connections_refused_total{reason="preauth_total"}"#), 1.0);
    relay.shows(r#"relay_connections{state="preauth"}"#, 4.0).await;

    // The relay's other routes still respond.
    assert_eq!(get(relay.address, "/readyz").await.0, 200);
}

#[tokio::test]
async fn forwarded_header_from_an_untrusted_peer_is_ignored() {
    let relay = TestRelay::with(|config| config.preauth_per_address = 1).await;
    let _held = WebSocketTestClient::dial_for(relay.address, &["192.0.2.1"]).await.unwrap();
    assert_eq!(WebSocketTestClient::dial_for(relay.address, &["192.0.2.2"]).await.err(), Some(503));
}

#[tokio::test]
async fn frame_count_limit_before_hello_is_enforced() {
    let relay = TestRelay::start().await;
    let (mut client, _) = WebSocketTestClient::dial(&relay).await;
    for _ in 0..8 {
        client.settle().await;
    }
    client.send_text(r#"{"t":"ping"}"#).await;
    assert_eq!(client.refused().await, (Code::RateLimited, code_of(CloseCode::Protocol)));
    assert_eq!(relay.event("conn.closed")["code"], 4002);
}

#[tokio::test]
async fn hello_timeout_is_enforced() {
    let relay = TestRelay::with(|config| config.limits.hello_timeout_ms = 50).await;
    let (mut client, _) = WebSocketTestClient::dial(&relay).await;
    assert_eq!(client.refused().await, (Code::Expired, code_of(CloseCode::AuthFailed)));
    assert_eq!(relay.event("auth.refused")["code"], "expired");
    relay.shows(r#"relay_auth_failures_total{code="expired"}"#, 1.0).await;
    relay.shows(r#"relay_connections{state="preauth"}"#, 0.0).await;
}

#[tokio::test]
async fn frame_size_limits_are_enforced() {
    let (relay, _team, _admin, _bob, mut link) = TestRelay::with_two_members().await;
    let (mut greeting, _) = WebSocketTestClient::dial(&relay).await;
    for (client, most) in [(&mut greeting, PRE_AUTH_FRAME_BYTES), (&mut link, FRAME_BYTES)] {
        for bytes in [most - 1, most] {
            client.send_text(ping_of(bytes)).await;
            assert!(matches!(client.next().await, RelayFrame::Pong(_)), "{bytes}");
        }
        client.send_text(r#"{"t":"ping","id":"before"}"#).await;
        let _ = client.try_send_text(&ping_of(most + 1)).await;
        assert!(matches!(client.next().await, RelayFrame::Pong(_)), "what came before is answered");
        assert_eq!(client.close_code().await, code_of(CloseCode::TooLarge), "{most}");
        assert_eq!(relay.event("conn.closed")["code"], 1009);
    }
}

#[tokio::test]
async fn frames_and_bytes_per_minute_limits_are_enforced() {
    let relay = TestRelay::with(|config| {
        config.limits.frames_per_minute = 5;
        config.limits.bytes_per_minute = 100_000;
    })
    .await;
    let (team, mut admin, bob, mut link) = two_members(&relay).await;
    for _ in 0..5 {
        link.settle().await;
    }
    let (_, envelope) = team.mail(&bob, &team.admin, "one too many");
    assert_eq!(sent(&mut link, &envelope).await, LIMITED);
    // The rate limit applies to the device and not the connection, which stays open.
    link.send_text(r#"{"t":"ping"}"#).await;
    assert!(
        matches!(link.next().await, RelayFrame::Error(error) if error.code == Code::RateLimited)
    );
    let mut link = WebSocketTestClient::login(&relay, &team.id, &bob.identity).await;
    assert_eq!(sent(&mut link, &envelope).await, LIMITED);
    relay.shows("relay_rate_limited_total", 3.0).await;
    relay.shows(r#"relay_nacks_total{code="rate_limited"}"#, 2.0).await;

    // The byte limit is 100,000, so two such frames exceed it.
    admin.send_text(ping_of(60_000)).await;
    assert!(matches!(answer(&mut admin).await, RelayFrame::Pong(_)));
    admin.send_text(ping_of(60_000)).await;
    assert!(
        matches!(answer(&mut admin).await, RelayFrame::Error(error) if error.code == Code::RateLimited)
    );
}

#[tokio::test]
async fn queue_limit_per_sender_and_recipient_is_enforced() {
    let relay = TestRelay::with(|config| config.limits.queue_per_sender = 2).await;
    let (team, mut admin, bob, _link) = two_members(&relay).await;
    let mail = [(); 3].map(|()| team.mail(&team.admin, &bob, "waits").1);
    assert_eq!(sent(&mut admin, &mail[0]).await, None);
    assert_eq!(sent(&mut admin, &mail[1]).await, None);
    assert_eq!(sent(&mut admin, &mail[2]).await, LIMITED);
    assert_eq!(sent(&mut admin, &mail[0]).await, None, "what is there is acknowledged again");
    relay.shows("relay_queue_full_total", 1.0).await;
    relay.shows("relay_queue_rows", 2.0).await;
}

#[tokio::test]
async fn queue_row_and_byte_limits_per_recipient_are_enforced() {
    let relay = TestRelay::with(|config| config.limits.queue_per_machine = 1).await;
    let (team, mut admin, bob, _link) = two_members(&relay).await;
    assert_eq!(sent(&mut admin, &team.mail(&team.admin, &bob, "waits").1).await, None);
    assert_eq!(sent(&mut admin, &team.mail(&team.admin, &bob, "waits").1).await, LIMITED);
    relay.shows("relay_queue_full_total", 1.0).await;

    // The queue has room for four and a half envelopes. One sender may use a quarter of that.
    let (_, envelope) = team.mail(&team.admin, &bob, "waits");
    let size = envelope.to_string().len() as u64;
    let most = size * 4 + size / 2;
    let relay = TestRelay::with(|config| config.limits.queue_bytes_per_machine = most).await;
    let mut team = RelayTestTeam::found(&relay).await;
    let mut admin = WebSocketTestClient::login(&relay, &team.id, &team.admin.identity).await;
    let others =
        ["carol", "diana", "ellen", "fiona"].map(|name| RelayTestDevice::new(name, "laptop"));
    let bob = RelayTestDevice::new("bob", "desk");
    for machine in others.iter().chain([&bob]) {
        team.add(&mut admin, machine).await;
    }
    let mail = |from: &RelayTestDevice| team.mail(from, &bob, "waits").1;
    assert_eq!(sent(&mut admin, &mail(&team.admin)).await, None);
    assert_eq!(sent(&mut admin, &mail(&team.admin)).await, LIMITED, "more than a quarter");
    for (n, other) in others.iter().enumerate() {
        let mut link = WebSocketTestClient::login(&relay, &team.id, &other.identity).await;
        let expected = if n < 3 { None } else { LIMITED };
        assert_eq!(sent(&mut link, &mail(other)).await, expected, "{n}");
    }
    relay.shows("relay_queue_full_total", 2.0).await;
}

#[tokio::test]
async fn total_queue_row_and_byte_limits_are_enforced() {
    for by_bytes in [false, true] {
        let relay = TestRelay::with(|config| {
            if by_bytes {
                config.limits.queue_bytes = 1_800;
            } else {
                config.limits.queue_rows = 1;
            }
        })
        .await;
        let (team, mut admin, bob, mut link) = two_members(&relay).await;
        assert_eq!(sent(&mut admin, &team.mail(&team.admin, &bob, "waits").1).await, None);
        assert_eq!(sent(&mut link, &team.mail(&bob, &team.admin, "waits").1).await, LIMITED);
        assert_eq!(relay.event("queue.full")["level"], "warn");
        relay.shows("relay_queue_full_total", 1.0).await;
    }
}

#[tokio::test]
async fn seen_id_limits_per_sender_and_in_total_are_enforced() {
    for in_total in [false, true] {
        let relay = TestRelay::with(|config| {
            let limits = &mut config.limits;
            *if in_total { &mut limits.seen_total } else { &mut limits.seen_per_sender } = 1;
        })
        .await;
        let (team, mut admin, bob, mut link) = two_members(&relay).await;
        let (_, envelope) = team.mail(&team.admin, &bob, "once");
        assert_eq!(sent(&mut admin, &envelope).await, None);
        assert_eq!(sent(&mut admin, &team.mail(&team.admin, &bob, "twice").1).await, LIMITED);
        assert_eq!(sent(&mut admin, &envelope).await, None, "a resend takes no room");
        let other = sent(&mut link, &team.mail(&bob, &team.admin, "another").1).await;
        assert_eq!(other, if in_total { LIMITED } else { None });
        relay.shows("relay_seen_full_total", if in_total { 2.0 } else { 1.0 }).await;
    }
}

#[tokio::test]
async fn delivery_window_limit_is_enforced() {
    let relay = TestRelay::with(|config| {
        config.limits.delivery_window = 2;
        config.limits.redeliver_min_ms = 100;
        config.limits.redeliver_max_ms = 200;
    })
    .await;
    let (team, mut admin, bob, mut link) = two_members(&relay).await;

    let mut ids = Vec::new();
    for _ in 0..3 {
        let (id, envelope) = team.mail(&team.admin, &bob, "in turn");
        assert_eq!(sent(&mut admin, &envelope).await, None);
        ids.push(id);
    }

    let mut next = async || match link.next().await {
        RelayFrame::Deliver(deliver) => deliver.head().unwrap().id,
        other => panic!("{other:?}"),
    };

    // The third envelope waits for an ack, however often the first two are redelivered.
    let mut times = [0; 2];
    while times.iter().any(|times| *times < 3) {
        let id = next().await;
        let n = ids.iter().position(|known| *known == id).unwrap();
        times[n] += 1;
    }

    link.send(&ClientFrame::RecvAck(RecvAck { id: ids[0], from: Some(team.admin.id()) })).await;
    loop {
        if let RelayFrame::Deliver(deliver) = link.next().await
            && deliver.head().unwrap().id == ids[2]
        {
            break;
        }
    }
}

#[tokio::test]
async fn team_limits_in_total_and_per_address_are_enforced() {
    for (most, an_hour, code) in [(1, 10, Code::Forbidden), (10, 1, Code::RateLimited)] {
        let relay = TestRelay::with(|config| {
            config.limits.max_teams = most;
            config.limits.team_creates_per_hour = an_hour;
        })
        .await;
        RelayTestTeam::found(&relay).await;
        let (mut client, _) = WebSocketTestClient::dial(&relay).await;
        let refused =
            client.append(&RelayTestTeam::genesis(&RelayTestDevice::new("mallory", "desk"))).await;
        assert!(matches!(&refused, RelayFrame::Nack(nack) if nack.code == code), "{refused:?}");
        relay.shows(&format!(r#"relay_nacks_total{{code="{}"}}"#, code.as_str()), 1.0).await;
    }
}

#[tokio::test]
async fn raw_socket_limit_is_enforced() {
    let relay = TestRelay::with(|config| {
        config.preauth_connections = 1;
        config.limits.connections = 1;
    })
    .await;
    let mut held = Vec::new();
    for _ in 0..258 {
        held.push(TcpStream::connect(relay.address).await.unwrap());
    }
    let mut late = TcpStream::connect(relay.address).await.unwrap();
    // The socket is dropped before anything is read from it.
    assert!(matches!(soon(late.read(&mut [0])).await, Ok(0) | Err(_)));
    held.truncate(200);
    let served = async {
        // The relay notices the closed sockets only gradually.
        loop {
            let mut socket = TcpStream::connect(relay.address).await.unwrap();
            let request = b"GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
            let _ = tokio::io::AsyncWriteExt::write_all(&mut socket, request).await;
            let mut answer = Vec::new();
            if socket.read_to_end(&mut answer).await.is_ok() && !answer.is_empty() {
                return;
            }
        }
    };
    soon(served).await;
}
