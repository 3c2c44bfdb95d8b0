//! Tests invites: each admits one device, once, before it expires, at its own relay, and only with
//! the unmodified ticket.
//! Spec: §4 "Invites", "Invite expiry"

use messaging_core::ids::RosterPerson;
use messaging_core::roster::Roster;
use messaging_core::testing::SeededRandom;
use messaging_core::{b64, invite};
use messaging_testkit::team_device::{self, SimTeamDevice as Member, append, create_team, login};
use serde_json::{Value, json};

use crate::harness::{E2eFixture, OutputExt as _, failure};

const PREFIX: &str = "messaging1.";

fn opened(ticket: &str) -> Value {
    let text = ticket.trim().strip_prefix(PREFIX).unwrap();
    serde_json::from_slice(&b64::decode(text).unwrap()).unwrap()
}

fn sealed(ticket: &Value) -> String {
    format!("{PREFIX}{}", b64::encode(ticket.to_string().as_bytes()))
}

/// Creates a team through a raw admin client, and returns its roster and a ticket that is valid for
/// `ttl_ms`.
fn invite_for(fixture: &E2eFixture, ttl_ms: u64) -> (Roster, Value) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let url = fixture.relay.url();
        let mut rng = SeededRandom::new(7);
        let machines = [Member::new(0, &mut rng).unwrap()];
        let mut roster = create_team(&url, &machines).await.unwrap();
        let team = *roster.team_id().unwrap();
        let mut socket = login(&url, &team, &machines[0]).await.unwrap();
        let bob = RosterPerson::parse("bob").unwrap();
        let made = team_device::now().unwrap();
        let new = invite::create(&bob, ttl_ms, made, &mut rng).unwrap();
        // Use the invite's creation time, because the shortest invite has already expired.
        let entry = roster.sign_next(&new.op, made, &machines[0].identity.signing).unwrap();
        append(&mut socket, &mut roster, entry).await.unwrap();
        let ticket = json!({
            "v": "messaging/1", "relay": url, "team": team, "inviteId": new.id, "secret": new.secret,
            "person": "bob", "expires": new.expires,
        });
        (roster, ticket)
    })
}

#[test]
fn an_expired_invite_admits_nobody() {
    let fixture = E2eFixture::new();
    // An invite that is valid for one millisecond expires before it can be used.
    let (_, mut ticket) = invite_for(&fixture, 1);
    let bob = fixture.machine("bob");
    let refused = failure(5, "invite_invalid");
    assert_eq!(bob.join(&sealed(&ticket), "desk").failure(), refused);
    // A ticket with a forged expiry passes the local check, but not the relay's.
    ticket["expires"] = json!(team_device::now().unwrap().plus(86_400_000));
    assert_eq!(bob.join(&sealed(&ticket), "desk").failure(), refused);
    // The failed joins left the home usable.
    let (_, good) = invite_for(&fixture, 60_000);
    assert_eq!(bob.join(&sealed(&good), "desk").status, 0);
}

#[test]
fn an_invite_admits_one_machine_once() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let ticket = alice.ok(&["team", "invite", "bob"]);
    let bob = fixture.machine("bob");
    assert_eq!(bob.join(&ticket, "desk").status, 0);
    assert_eq!(bob.join(&ticket, "desk").failure(), failure(1, "invalid_state"));
    let second = fixture.machine("second");
    for label in ["desk", "other"] {
        assert_eq!(second.join(&ticket, label).failure(), failure(5, "invite_invalid"));
    }
    let list = alice.roster("the guest", |list| list["members"].as_array().unwrap().len() == 2);
    assert_eq!(list["invites"], json!([]));
}

#[test]
fn a_label_that_is_taken_leaves_the_invite_open() {
    let (fixture, alice, _bob) = E2eFixture::alice_and_bob();
    let ticket = alice.ok(&["team", "invite", "bob", "--yes"]);
    let second = fixture.machine("second");
    assert_eq!(second.join(&ticket, "desk").failure(), failure(5, "forbidden"));
    assert_eq!(second.join(&ticket, "phone").status, 0);
}

#[test]
fn a_revoked_invite_admits_nobody() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let invited = alice.json(&["team", "invite", "bob"]);
    let id = invited["inviteId"].as_str().unwrap();
    alice.ok(&["team", "revoke", id]);
    let bob = fixture.machine("bob");
    let joined = bob.join(invited["ticket"].as_str().unwrap(), "desk");
    assert_eq!(joined.failure(), failure(5, "invite_invalid"));
    assert_eq!(alice.fails(&["team", "revoke", id]), failure(5, "invite_invalid"));
}

#[test]
fn a_tampered_ticket_admits_nobody() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let ticket = alice.ok(&["team", "invite", "bob"]);
    let bob = fixture.machine("bob");
    let other = opened(&alice.ok(&["team", "invite", "carol"]));

    let changed = |name: &str, value: Value| {
        let mut ticket = opened(&ticket);
        ticket[name] = value;
        sealed(&ticket)
    };

    // Tamper with the secret and the invite ID (another invite's, or an unknown one), and with the
    // person.
    let unknown = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
    for tampered in [
        changed("secret", other["secret"].clone()),
        changed("secret", json!(b64::encode(&[7; 32]))),
        changed("inviteId", other["inviteId"].clone()),
        changed("inviteId", json!(unknown)),
        changed("person", json!("carol")),
    ] {
        assert_eq!(
            bob.join(&tampered, "desk").failure(),
            failure(5, "invite_invalid"),
            "{tampered}"
        );
    }

    // A malformed ticket is rejected without a join attempt.
    let mut cut = ticket.trim().to_owned();
    cut.truncate(cut.len() - 5);
    for text in [
        cut,
        ticket.replace(PREFIX, "messaging-team."),
        changed("secret", json!("short")),
        changed("relay", json!("ws://relay.example/v1/connect")),
        changed("relay", json!("https://relay.example/v1/connect")),
    ] {
        let (status, code) = bob.join(&text, "desk").failure();
        assert_eq!((status, code.as_str()), (1, "invalid_request"), "{text}");
    }

    // The original ticket still works.
    assert_eq!(bob.join(&ticket, "desk").status, 0);
}

#[test]
fn ticket_for_another_relay_admits_no_device() {
    let here = E2eFixture::new();
    let there = E2eFixture::new();
    let alice = here.founder("alice", "laptop");
    let ticket = alice.ok(&["team", "invite", "bob"]);
    let moved = |relay: String| {
        let mut ticket = opened(&ticket);
        ticket["relay"] = json!(relay);
        sealed(&ticket)
    };
    let bob = here.machine("bob");
    // Try a relay that does not know the team, a relay under the wrong name, and no relay at all.
    assert_eq!(bob.join(&moved(there.relay.url()), "desk").failure(), failure(5, "invite_invalid"));
    let renamed = E2eFixture::with(&["--relay-id", "wss://relay.example"]);
    assert_eq!(
        bob.join(&moved(renamed.relay.url()), "desk").failure(),
        failure(7, "relay_unavailable")
    );
    let port = there.relay.port();
    drop(there);
    let nobody = moved(format!("ws://127.0.0.1:{port}/v1/connect"));
    assert_eq!(bob.join(&nobody, "desk").failure(), failure(7, "relay_unavailable"));
    assert_eq!(bob.join(&ticket, "desk").status, 0);
}
