//! Tests the link's certificate checks and proxy support.

use std::path::Path;

use messaging_daemon_engine::config::RelayAccess;
use rcgen::{CertificateParams, date_time_ymd};
use tokio::io::{AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::TcpListener;
use tokio_tungstenite::tungstenite::handshake::server::{Request as Upgrade, Response};

use super::dial::SUB_PROTOCOL;
use super::handshake::RelayTlsTarget;
use super::tests::{MAX_FRAME, RelayLinkFixture};
use super::*;
use crate::connector::doubles::{MockProxy, MockProxyBehavior, TestCertAuthority, test_connector};

impl TestCertAuthority {
    /// Starts a mock relay with a certificate for these names, and returns its port.
    async fn relay(&self, names: &[&str], change: impl FnOnce(&mut CertificateParams)) -> u16 {
        let acceptor = self.acceptor(names, change);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let Ok(stream) = acceptor.accept(stream).await else { continue };
                #[allow(clippy::result_large_err, reason = "the signature is the library's")]
                let choose = |upgrade: &Upgrade, mut response: Response| {
                    assert_eq!(upgrade.headers()["user-agent"], messaging_egress::USER_AGENT);
                    let chosen = SUB_PROTOCOL.parse().unwrap();
                    response.headers_mut().insert("Sec-WebSocket-Protocol", chosen);
                    Ok(response)
                };
                let upgraded = tokio_tungstenite::accept_hdr_async(stream, choose).await;
                let Ok(mut socket) = upgraded else { continue };
                socket.send(Message::text("challenge")).await.unwrap();
                tokio::spawn(async move { while socket.next().await.is_some() {} });
            }
        });
        port
    }
}

/// Connects, and returns the link or the fault.
async fn outcome(
    connector: OutboundConnector,
    host: &str,
    port: u16,
) -> Result<RelayLinkFixture, RelayLinkError> {
    let mut rig = RelayLinkFixture::with(connector).await;
    let url = format!("wss://{host}:{port}/v1/connect");
    rig.commands
        .send(LinkCommand::Dial {
            relay_access: RelayAccess::default(),
            link: LinkId(1),
            url,
            max_frame: MAX_FRAME,
        })
        .unwrap();
    match rig.report().await {
        DaemonInput::LinkUp { link: LinkId(1), tls_group: Some("X25519") } => Ok(rig),
        DaemonInput::LinkDown { why, .. } => Err(why),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_proxy_is_asked_for_the_relay_by_name_and_leads_to_it() {
    let authority = TestCertAuthority::new();
    let relay = authority.relay(&["relay.test"], |_| {}).await;
    let proxy = MockProxy::new(MockProxyBehavior::Leads(relay)).await;
    let out = test_connector(Some(&format!("http://127.0.0.1:{}", proxy.port)), &authority.file());
    let mut rig = outcome(out, "relay.test", 4_443).await.expect("a link");
    assert!(
        matches!(rig.report().await, DaemonInput::LinkFrame { text, .. } if text == "challenge")
    );
    let asked = proxy.received_requests();
    assert_eq!(asked.len(), 1);
    let head = asked[0].to_ascii_lowercase();
    assert!(head.starts_with("connect relay.test:4443 http/1.1\r\n"), "{head}");
    assert!(head.contains("host: relay.test:4443\r\n"), "{head}");
    assert!(head.contains("user-agent: messaging/"), "{head}");
    assert!(!head.contains("authorization"), "{head}");
}

#[tokio::test]
async fn proxy_password_is_sent_and_a_missing_or_wrong_one_is_reported() {
    let authority = TestCertAuthority::new();
    let relay = authority.relay(&["relay.test"], |_| {}).await;
    // base64("alice:s3cret")
    let proxy = MockProxy::new(MockProxyBehavior::LeadsThe(relay, "Basic YWxpY2U6czNjcmV0")).await;
    let at = |user: &str| format!("http://{user}127.0.0.1:{}", proxy.port);
    let out = test_connector(Some(&at("alice:s3cret@")), &authority.file());
    outcome(out, "relay.test", 443).await.expect("a link");
    for user in ["", "alice@", "alice:guess@"] {
        let out = test_connector(Some(&at(user)), &authority.file());
        assert_eq!(
            outcome(out, "relay.test", 443).await.err(),
            Some(RelayLinkError::ProxyPassword)
        );
    }
}

#[tokio::test]
async fn proxy_failures_have_distinct_errors() {
    let authority = TestCertAuthority::new();
    for (words, why) in [
        ("HTTP/1.1 403 No\r\ncontent-length: 0\r\n\r\n", RelayLinkError::ProxyRefused),
        ("HTTP/1.1 302 There\r\nlocation: http://elsewhere\r\n\r\n", RelayLinkError::ProxyRefused),
        ("HTTP/1.1 200 Yes\r\n\r\nand words of its own", RelayLinkError::ProxyRefused),
        ("SSH-2.0-not-a-proxy\r\n", RelayLinkError::ProxyRefused),
        ("", RelayLinkError::ProxyRefused),
    ] {
        let proxy = MockProxy::new(MockProxyBehavior::Responds(words)).await;
        let out =
            test_connector(Some(&format!("http://127.0.0.1:{}", proxy.port)), &authority.file());
        let end = outcome(out, "relay.test", 443).await.err().expect("no link");
        // Bytes that arrive after the proxy's response show up as a failed TLS handshake.
        assert!(
            end == why || words.contains("its own") && end == RelayLinkError::Tls,
            "{words}: {end:?}"
        );
    }
    let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let out = test_connector(Some(&format!("http://{nobody}")), &authority.file());
    assert_eq!(outcome(out, "relay.test", 443).await.err(), Some(RelayLinkError::ProxySilent));
    let out = test_connector(Some("socks5://127.0.0.1:1"), &authority.file());
    assert_eq!(outcome(out, "relay.test", 443).await.err(), Some(RelayLinkError::ProxyUnknown));
    let proxy = MockProxy::new(MockProxyBehavior::IsSilent).await;
    let out = test_connector(Some(&format!("http://127.0.0.1:{}", proxy.port)), &authority.file());
    tokio::time::pause();
    assert_eq!(outcome(out, "relay.test", 443).await.err(), Some(RelayLinkError::TimedOut));
}

#[tokio::test]
async fn this_machine_is_reached_without_the_proxy() {
    let authority = TestCertAuthority::new();
    let relay = authority.relay(&["localhost"], |_| {}).await;
    let proxy = MockProxy::new(MockProxyBehavior::Responds("")).await;
    let out = test_connector(Some(&format!("http://127.0.0.1:{}", proxy.port)), &authority.file());
    outcome(out, "localhost", relay).await.expect("a link");
    assert!(proxy.received_requests().is_empty());
}

#[tokio::test]
async fn each_certificate_problem_has_a_distinct_error() {
    let authority = TestCertAuthority::new();
    let expired = |params: &mut CertificateParams| {
        params.not_before = date_time_ymd(2019, 1, 1);
        params.not_after = date_time_ymd(2020, 1, 1);
    };
    let later = |params: &mut CertificateParams| {
        params.not_before = date_time_ymd(4000, 1, 1);
        params.not_after = date_time_ymd(4001, 1, 1);
    };
    let ca = |params: &mut CertificateParams| {
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    };
    let trusts = |file: &Path| test_connector(None, file);

    let good = authority.relay(&["localhost"], |_| {}).await;
    let other = TestCertAuthority::new();
    let end = outcome(trusts(&other.file()), "localhost", good).await.err();
    assert_eq!(end, Some(RelayLinkError::UnknownIssuer));

    for (relay, why) in [
        (authority.relay(&["other.test"], |_| {}).await, RelayLinkError::OtherName),
        (authority.relay(&["localhost"], expired).await, RelayLinkError::Expired),
        (authority.relay(&["localhost"], ca).await, RelayLinkError::CaAsServer),
        (authority.relay(&["localhost"], later).await, RelayLinkError::NotAtThisTime),
    ] {
        let end = outcome(trusts(&authority.file()), "localhost", relay).await.err();
        assert_eq!(end, Some(why));
    }

    // A relay that speaks no TLS at all.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
    });
    let end = outcome(trusts(&authority.file()), "localhost", port).await.err();
    assert_eq!(end, Some(RelayLinkError::Tls));
}

#[tokio::test]
async fn newly_installed_root_certificates_are_read_without_a_restart() {
    let authority = TestCertAuthority::new();
    let relay = authority.relay(&["localhost"], |_| {}).await;
    let file = authority.folder.path().join("later.pem");
    let out = test_connector(None, &file);
    let end = outcome(out.clone(), "localhost", relay).await.err();
    assert_eq!(end, Some(RelayLinkError::NoRoots));
    std::fs::copy(authority.file(), &file).unwrap();
    outcome(out, "localhost", relay).await.expect("a link");
}

/// Forwards to `relay` the connections whose hello has fewer than `limit` bytes, and returns its
/// port. It ignores the others if it `is_silent`, and otherwise closes them.
async fn firewall(relay: u16, limit: usize, is_silent: bool) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut hello = [0; 4_096];
                if client.peek(&mut hello).await.unwrap() < limit {
                    let mut relay = TcpStream::connect(("127.0.0.1", relay)).await.unwrap();
                    let _ = copy_bidirectional(&mut client, &mut relay).await;
                } else if is_silent {
                    let _ = copy(&mut client, &mut sink()).await;
                }
            });
        }
    });
    port
}

#[tokio::test]
async fn a_dropped_or_reset_large_hello_is_named_and_only_the_setting_makes_tls_classical() {
    let authority = TestCertAuthority::new();
    let relay = authority.relay(&["127.0.0.1"], |_| {}).await;
    for (is_silent, patience) in [(true, Duration::ZERO), (false, DIAL_TIMEOUT)] {
        let port = firewall(relay, 1_000, is_silent).await;
        let mut connector = test_connector(None, &authority.file());
        let target = RelayTlsTarget { connector: &connector, host: "127.0.0.1", port, pin: None };
        assert_eq!(target.open(patience).await.err(), Some(RelayLinkError::LargeHello));

        connector.trust = connector.trust.with_post_quantum(false);
        outcome(connector, "127.0.0.1", port).await.expect("a link");
    }
}

#[tokio::test]
async fn a_port_that_closes_every_handshake_is_not_blamed_on_the_hello() {
    let authority = TestCertAuthority::new();
    let port = firewall(0, 0, false).await;
    let end = outcome(test_connector(None, &authority.file()), "127.0.0.1", port).await.err();
    assert_eq!(end, Some(RelayLinkError::Io));
}
