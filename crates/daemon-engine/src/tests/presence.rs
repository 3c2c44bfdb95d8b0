//! Tests what presence contains, how often it is sent, and which presences from others are
//! accepted.
//! Spec: §6.5

use messaging_core::code::Code;
use messaging_core::presence::{Draft, PresencePayload, PresenceSeq};
use messaging_ipc::hello::Deployment;
use messaging_wire::text;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TWO};
use crate::config::PresenceSharing;

/// Returns the body of the last presence that a daemon sent.
fn last(engines: &DaemonEngineFixture, at: usize) -> Value {
    engines.relay.presence_by(at).pop().expect("a presence")["body"].clone()
}

pub(crate) fn payload(seq: u64, label: &str) -> PresencePayload {
    Draft {
        seq: PresenceSeq(seq),
        label: label.parse().unwrap(),
        live: Vec::new(),
        kept: Vec::new(),
        features: messaging_core::bounded::List::default(),
        away: false,
    }
    .fit()
}

#[test]
fn presence_is_sent_on_change_at_most_every_2_s_and_at_least_every_60_s() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.advance(5_000);
    let sent = |engines: &DaemonEngineFixture| engines.relay.presence_by(0).len();
    let quiet = sent(&engines);
    let alice = engines.session(0, "api", json!({}));
    assert_eq!(sent(&engines), quiet + 1, "a change goes at once after a quiet time");
    for n in 0..10 {
        let state = if n % 2 == 0 { "busy" } else { "idle" };
        engines.ask(&alice, "session.update", json!({"state": state})).unwrap();
        engines.advance(100);
    }
    assert_eq!(sent(&engines), quiet + 1);
    engines.advance(1_000);
    assert_eq!(sent(&engines), quiet + 2);
    assert_eq!(last(&engines, 0)["sessions"][0]["state"], "idle");
    engines.advance(59_000);
    assert_eq!(sent(&engines), quiet + 2);
    engines.advance(2_000);
    assert_eq!(sent(&engines), quiet + 3);
    engines.cut(0);
    engines.relay.up = false;
    engines.advance(300_000);
    assert_eq!(sent(&engines), quiet + 3);
    engines.relay.up = true;
    engines.advance(31_000);
    assert_eq!(sent(&engines), quiet + 4, "a new link hears of the sessions at once");
}

#[test]
fn latest_presence_is_sent_again_after_a_passing_refusal() {
    for (code, is_latest, resent) in [
        (Code::RateLimited, true, 1),
        (Code::Internal, true, 1),
        (Code::RelayUnavailable, true, 1),
        (Code::RateLimited, false, 0),
        (Code::TooLarge, true, 0),
    ] {
        let mut engines = DaemonEngineFixture::connected(&TWO);
        engines.advance(5_000);
        engines.session(0, "api", json!({}));
        let sent = engines.relay.presence_by(0);
        let refused = if is_latest { sent.last() } else { sent.first() }.unwrap();

        engines.frame(0, &text::nack(refused["id"].as_str().unwrap(), code, "refused", None));
        engines.advance(10_000);

        assert_eq!(engines.relay.presence_by(0).len(), sent.len() + resent, "{code} {is_latest}");
        assert_eq!(last(&engines, 0)["sessions"][0]["agent"], "api");
    }
}

#[test]
fn presence_seq_rises_across_restarts_and_database_restores() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let first = last(&engines, 0)["seq"].as_u64().unwrap();
    engines.advance(3_000);
    engines.configure(0, |_| {});
    let second = last(&engines, 0)["seq"].as_u64().unwrap();
    assert!(second > first);
    let store = engines.kill(0);
    let store = super::fixture::write(store, |tx| {
        tx.execute("UPDATE kv SET value = '1' WHERE key = 'presence.seq'", ())?;
        Ok(())
    });
    engines.start(0, store);
    engines.advance(3_000);
    assert!(last(&engines, 0)["seq"].as_u64().unwrap() > second);
}

#[test]
fn session_details_are_published_only_when_shared() {
    let details = json!({"repo": "r", "branch": "b", "doing": "d", "tier": "push"});
    for share in [
        PresenceSharing::default(),
        PresenceSharing { repo: true, branch: false, doing: true },
        PresenceSharing { repo: true, branch: true, doing: true },
    ] {
        let mut engines = DaemonEngineFixture::connected(&TWO);
        engines.configure(0, |config| config.share = share);
        engines.session(0, "api", details.clone());
        engines.advance(3_000);
        let body = last(&engines, 0);
        let session = &body["sessions"][0];
        assert_eq!(session.get("repo").is_some(), share.repo);
        assert_eq!(session.get("branch").is_some(), share.branch);
        assert_eq!(session.get("doing").is_some(), share.doing);
        assert_eq!(session["agent"], "api");
        assert_eq!(session["client"], "codex");
        assert_eq!(session["tier"], "push");
        assert_eq!(session["wake"], true);
        assert_eq!(body["label"], "laptop");
        assert_eq!(body["features"], json!(["tasks", "approvals", "own-state"]));
        assert!(body.get("away").is_none());
    }
}

#[test]
fn ended_sessions_are_listed_last_as_idle_without_their_activity() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let all = PresenceSharing { repo: true, branch: true, doing: true };
    engines.configure(0, |config| config.share = all);
    let gone = engines.session(0, "gone", json!({"doing": "x", "state": "busy", "tier": "push"}));
    engines.session(0, "here", json!({"doing": "y"}));
    engines.leave(&gone);
    engines.advance(3_000);
    let sessions = last(&engines, 0)["sessions"].clone();
    assert_eq!(sessions[0]["agent"], "here");
    assert_eq!(sessions[1]["agent"], "gone");
    assert_eq!(sessions[1]["kept"], true);
    assert_eq!(sessions[1]["state"], "idle");
    assert!(sessions[1].get("doing").is_none());
    assert!(sessions[1].get("wake").is_none(), "nothing here would wake it");
}

#[test]
fn presence_with_the_highest_seq_wins_and_a_wrong_label_is_ignored() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let base = engines.now.wall.0 * 2;
    let stored = |engines: &DaemonEngineFixture| {
        engines.count(1, "SELECT coalesce(max(seq), 0) FROM presence")
    };
    for (seq, label, expected) in [
        (base + 5, "laptop", base + 5),
        (base + 4, "laptop", base + 5),
        (base + 5, "laptop", base + 5),
        (base + 9, "desk", base + 5),
        (base + 6, "laptop", base + 6),
    ] {
        let env = engines.forge_presence(0, &payload(seq, label));
        engines.deliver(1, &env);
        assert_eq!(stored(&engines), i64::try_from(expected).unwrap());
        assert!(!engines.acked(1, &env), "presence is not acknowledged");
    }
    assert!(engines.receipts(1, 0).is_empty(), "and never answered");
}

#[test]
fn a_body_over_64_kib_is_dropped() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let mut env = engines.forge_presence(0, &payload(engines.now.wall.0 * 2, "laptop"));
    env["body"]["later"] = json!("x".repeat(70_000));
    let env = engines.sign(0, env);
    let before = engines.count(1, "SELECT max(seq) FROM presence");
    engines.deliver(1, &env);
    assert_eq!(engines.count(1, "SELECT max(seq) FROM presence"), before);
    env_is_told(&engines, "too_large");
}

fn env_is_told(engines: &DaemonEngineFixture, code: &str) {
    let told = engines.daemons[1].log.iter().any(|event| {
        matches!(event, crate::events::LogEvent::InboundDropped { code: told, .. } if told.as_str() == code)
    });
    assert!(told, "{code}");
}

#[test]
fn sender_trims_its_presence_to_the_size_limit() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let all = PresenceSharing { repo: true, branch: true, doing: true };
    engines.configure(0, |config| config.share = all);
    let wide = "é".repeat(200);
    for n in 0..100 {
        let details = json!({"repo": wide, "branch": wide, "doing": wide});
        engines.session(0, &format!("s{n}"), details);
    }
    engines.advance(3_000);
    let body = last(&engines, 0);
    assert!(body.to_string().len() <= messaging_core::limits::PRESENCE_BYTES);
    assert_eq!(body["sessions"].as_array().unwrap().len(), 100);
    assert!(body["sessions"][0].get("doing").is_none());
    assert!(engines.count(1, "SELECT count(*) FROM presence") == 1, "and the other side takes it");
}

#[test]
fn online_status_comes_from_the_relay() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let machine = engines.machine(1);
    assert!(engines.engine(0).realm.is_online(&machine));
    engines.cut(1);
    engines.relay.up = false;
    engines.settle();
    assert!(!engines.engine(0).realm.is_online(&machine));
    engines.cut(0);
    assert!(!engines.engine(0).realm.is_online(&machine), "without a link nobody is");
}

#[test]
fn under_a_host_a_person_is_away_until_a_window_of_theirs_is_visible() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.configure(0, |config| config.deployment = Some(Deployment::Jelly));
    engines.admin(0);
    engines.admin(1);

    let shown = |engines: &mut DaemonEngineFixture, at| {
        let alice = engines.call(at, CONN, "people.get", json!({"person": "alice"})).unwrap();
        alice["devices"][0]["away"] == true
    };
    let set_attached = |engines: &mut DaemonEngineFixture, attached| {
        engines.call(0, CONN, "person.attached", json!({"attached": attached})).unwrap();
        let own = shown(engines, 0);
        engines.advance(2_000);
        assert_eq!(shown(engines, 1), own, "the others know within two seconds");
        own
    };

    assert!(shown(&mut engines, 0) && shown(&mut engines, 1), "nobody said so yet");
    assert!(!set_attached(&mut engines, true));
    assert!(set_attached(&mut engines, false));
    assert!(!set_attached(&mut engines, true));

    // After a restart, the window's state is unknown again.
    engines.restart(0);
    engines.advance(5_000);
    assert!(shown(&mut engines, 1));

    // Without a host, the call changes nothing.
    let said = engines.relay.presence_by(1).len();
    engines.call(1, CONN, "person.attached", json!({"attached": false})).unwrap();
    engines.advance(3_000);
    assert_eq!(
        (engines.relay.presence_by(1).len(), &last(&engines, 1)["away"]),
        (said, &Value::Null)
    );
}
