//! Tests several relays behind one origin, where the path of a team's URL selects its relay
//! (docs/operators/scale.md).
//! Spec: §7 "Relay id"

use std::net::SocketAddr;

use messaging_core::code::Code;
use messaging_wire::{Challenge, RelayFrame};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::{RelayTestTeam, TestRelay, WebSocketTestClient};

/// Strips `/s/<place>` from a request's path and proxies the connection to that relay.
async fn hand_on(mut client: TcpStream, places: [SocketAddr; 2]) {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await.unwrap());
    }
    let head = String::from_utf8(head).unwrap();
    let (place, rest) = head.strip_prefix("GET /s/").unwrap().split_once('/').unwrap();
    let place: usize = place.parse().unwrap();
    let mut relay = TcpStream::connect(places[place]).await.unwrap();
    relay.write_all(format!("GET /{rest}").as_bytes()).await.unwrap();
    // Either side may close first.
    let _ = copy_bidirectional(&mut client, &mut relay).await;
}

async fn dial(origin: &str, place: usize) -> (WebSocketTestClient, Challenge) {
    let mut client = WebSocketTestClient::dial_url(&format!("{origin}/s/{place}/v1/connect"), &[])
        .await
        .unwrap();
    match client.next().await {
        RelayFrame::Challenge(challenge) => (client, challenge),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_path_of_an_address_chooses_among_relays_of_one_origin() {
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("ws://{}", proxy.local_addr().unwrap());
    let named = |config: &mut messaging_relay::RelayServerConfig| {
        config.relay_id = Some(origin.parse().unwrap());
    };
    let relays = [TestRelay::with(named).await, TestRelay::with(named).await];
    let places = relays.each_ref().map(|relay| relay.address);
    tokio::spawn(async move {
        while let Ok((client, _)) = proxy.accept().await {
            tokio::spawn(hand_on(client, places));
        }
    });
    for (own, other) in [(0, 1), (1, 0)] {
        let team = RelayTestTeam::found(&relays[own]).await;
        let (mut client, challenge) = dial(&origin, own).await;
        assert_eq!(challenge.relay, origin, "clients compare the origin, which has no path");
        client.hello(&challenge, &team.id, &team.admin.identity).await;
        assert!(matches!(client.next().await, RelayFrame::Welcome(_)));
        let (mut client, challenge) = dial(&origin, other).await;
        client.hello(&challenge, &team.id, &team.admin.identity).await;
        assert_eq!(client.refused().await, (Code::NotMember, Some(4001)));
    }
}
