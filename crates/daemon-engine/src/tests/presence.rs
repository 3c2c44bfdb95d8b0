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
fn last(bench: &DaemonEngineFixture, at: usize) -> Value {
    bench.relay.presence_by(at).pop().expect("a presence")["body"].clone()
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
    let mut bench = DaemonEngineFixture::connected(&TWO);
    bench.advance(5_000);
    let sent = |bench: &DaemonEngineFixture| bench.relay.presence_by(0).len();
    let quiet = sent(&bench);
    let alice = bench.session(0, "api", json!({}));
    assert_eq!(sent(&bench), quiet + 1, "a change goes at once after a quiet time");
    for n in 0..10 {
        let state = if n % 2 == 0 { "busy" } else { "idle" };
        bench.ask(&alice, "session.update", json!({"state": state})).unwrap();
        bench.advance(100);
    }
    assert_eq!(sent(&bench), quiet + 1);
    bench.advance(1_000);
    assert_eq!(sent(&bench), quiet + 2);
    assert_eq!(last(&bench, 0)["sessions"][0]["state"], "idle");
    bench.advance(59_000);
    assert_eq!(sent(&bench), quiet + 2);
    bench.advance(2_000);
    assert_eq!(sent(&bench), quiet + 3);
    bench.cut(0);
    bench.relay.up = false;
    bench.advance(300_000);
    assert_eq!(sent(&bench), quiet + 3);
    bench.relay.up = true;
    bench.advance(31_000);
    assert_eq!(sent(&bench), quiet + 4, "a new link hears of the sessions at once");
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
        let mut bench = DaemonEngineFixture::connected(&TWO);
        bench.advance(5_000);
        bench.session(0, "api", json!({}));
        let sent = bench.relay.presence_by(0);
        let refused = if is_latest { sent.last() } else { sent.first() }.unwrap();

        bench.frame(0, &text::nack(refused["id"].as_str().unwrap(), code, "refused", None));
        bench.advance(10_000);

        assert_eq!(bench.relay.presence_by(0).len(), sent.len() + resent, "{code} {is_latest}");
        assert_eq!(last(&bench, 0)["sessions"][0]["agent"], "api");
    }
}

#[test]
fn presence_seq_rises_across_restarts_and_database_restores() {
    let mut bench = DaemonEngineFixture::connected(&TWO);
    let first = last(&bench, 0)["seq"].as_u64().unwrap();
    bench.advance(3_000);
    bench.configure(0, |_| {});
    let second = last(&bench, 0)["seq"].as_u64().unwrap();
    assert!(second > first);
    let store = bench.kill(0);
    let store = super::fixture::write(store, |tx| {
        tx.execute("UPDATE kv SET value = '1' WHERE key = 'presence.seq'", ())?;
        Ok(())
    });
    bench.start(0, store);
    bench.advance(3_000);
    assert!(last(&bench, 0)["seq"].as_u64().unwrap() > second);
}

#[test]
fn session_details_are_published_only_when_shared() {
    let details = json!({"repo": "r", "branch": "b", "doing": "d", "tier": "push"});
    for share in [
        PresenceSharing::default(),
        PresenceSharing { repo: true, branch: false, doing: true },
        PresenceSharing { repo: true, branch: true, doing: true },
    ] {
        let mut bench = DaemonEngineFixture::connected(&TWO);
        bench.configure(0, |config| config.share = share);
        bench.session(0, "api", details.clone());
        bench.advance(3_000);
        let body = last(&bench, 0);
        let session = &body["sessions"][0];
        assert_eq!(session.get("repo").is_some(), share.repo);
        assert_eq!(session.get("branch").is_some(), share.branch);
        assert_eq!(session.get("doing").is_some(), share.doing);
        assert_eq!(session["agent"], "api");
        assert_eq!(session["client"], "codex");
        assert_eq!(session["tier"], "push");
        assert_eq!(session["wake"], true);
        assert_eq!(body["label"], "laptop");
        assert_eq!(body["features"], json!(["tasks", "approvals"]));
        assert!(body.get("away").is_none());
    }
}

#[test]
fn ended_sessions_are_listed_last_as_idle_without_their_activity() {
    let mut bench = DaemonEngineFixture::connected(&TWO);
    let all = PresenceSharing { repo: true, branch: true, doing: true };
    bench.configure(0, |config| config.share = all);
    let gone = bench.session(0, "gone", json!({"doing": "x", "state": "busy", "tier": "push"}));
    bench.session(0, "here", json!({"doing": "y"}));
    bench.leave(&gone);
    bench.advance(3_000);
    let sessions = last(&bench, 0)["sessions"].clone();
    assert_eq!(sessions[0]["agent"], "here");
    assert_eq!(sessions[1]["agent"], "gone");
    assert_eq!(sessions[1]["kept"], true);
    assert_eq!(sessions[1]["state"], "idle");
    assert!(sessions[1].get("doing").is_none());
    assert!(sessions[1].get("wake").is_none(), "nothing here would wake it");
}

#[test]
fn presence_with_the_highest_seq_wins_and_a_wrong_label_is_ignored() {
    let mut bench = DaemonEngineFixture::connected(&TWO);
    let base = bench.now.wall.0 * 2;
    let stored =
        |bench: &DaemonEngineFixture| bench.count(1, "SELECT coalesce(max(seq), 0) FROM presence");
    for (seq, label, expected) in [
        (base + 5, "laptop", base + 5),
        (base + 4, "laptop", base + 5),
        (base + 5, "laptop", base + 5),
        (base + 9, "desk", base + 5),
        (base + 6, "laptop", base + 6),
    ] {
        let env = bench.forge_presence(0, &payload(seq, label));
        bench.deliver(1, &env);
        assert_eq!(stored(&bench), i64::try_from(expected).unwrap());
        assert!(!bench.acked(1, &env), "presence is not acknowledged");
    }
    assert!(bench.receipts(1, 0).is_empty(), "and never answered");
}

#[test]
fn a_body_over_64_kib_is_dropped() {
    let mut bench = DaemonEngineFixture::connected(&TWO);
    let mut env = bench.forge_presence(0, &payload(bench.now.wall.0 * 2, "laptop"));
    env["body"]["later"] = json!("x".repeat(70_000));
    let env = bench.sign(0, env);
    let before = bench.count(1, "SELECT max(seq) FROM presence");
    bench.deliver(1, &env);
    assert_eq!(bench.count(1, "SELECT max(seq) FROM presence"), before);
    env_is_told(&bench, "too_large");
}

fn env_is_told(bench: &DaemonEngineFixture, code: &str) {
    let told = bench.daemons[1].log.iter().any(|event| {
        matches!(event, crate::events::LogEvent::InboundDropped { code: told, .. } if told.as_str() == code)
    });
    assert!(told, "{code}");
}

#[test]
fn sender_trims_its_presence_to_the_size_limit() {
    let mut bench = DaemonEngineFixture::connected(&TWO);
    let all = PresenceSharing { repo: true, branch: true, doing: true };
    bench.configure(0, |config| config.share = all);
    let wide = "é".repeat(200);
    for n in 0..100 {
        let details = json!({"repo": wide, "branch": wide, "doing": wide});
        bench.session(0, &format!("s{n}"), details);
    }
    bench.advance(3_000);
    let body = last(&bench, 0);
    assert!(body.to_string().len() <= messaging_core::limits::PRESENCE_BYTES);
    assert_eq!(body["sessions"].as_array().unwrap().len(), 100);
    assert!(body["sessions"][0].get("doing").is_none());
    assert!(bench.count(1, "SELECT count(*) FROM presence") == 1, "and the other side takes it");
}

#[test]
fn online_status_comes_from_the_relay() {
    let mut bench = DaemonEngineFixture::connected(&TWO);
    let machine = bench.machine(1);
    assert!(bench.engine(0).realm.is_online(&machine));
    bench.cut(1);
    bench.relay.up = false;
    bench.settle();
    assert!(!bench.engine(0).realm.is_online(&machine));
    bench.cut(0);
    assert!(!bench.engine(0).realm.is_online(&machine), "without a link nobody is");
}

#[test]
fn under_a_host_a_person_is_away_until_a_window_of_theirs_is_visible() {
    let mut bench = DaemonEngineFixture::connected(&TWO);
    bench.configure(0, |config| config.deployment = Some(Deployment::Jelly));
    bench.admin(0);
    bench.admin(1);

    let shown = |bench: &mut DaemonEngineFixture, at| {
        let alice = bench.call(at, CONN, "people.get", json!({"person": "alice"})).unwrap();
        alice["devices"][0]["away"] == true
    };
    let says = |bench: &mut DaemonEngineFixture, attached| {
        bench.call(0, CONN, "person.attached", json!({"attached": attached})).unwrap();
        let own = shown(bench, 0);
        bench.advance(2_000);
        assert_eq!(shown(bench, 1), own, "the others know within two seconds");
        own
    };

    assert!(shown(&mut bench, 0) && shown(&mut bench, 1), "nobody said so yet");
    assert!(!says(&mut bench, true));
    assert!(says(&mut bench, false));
    assert!(!says(&mut bench, true));

    // After a restart, the window's state is unknown again.
    bench.restart(0);
    bench.advance(5_000);
    assert!(shown(&mut bench, 1));

    // Without a host, the call changes nothing.
    let said = bench.relay.presence_by(1).len();
    bench.call(1, CONN, "person.attached", json!({"attached": false})).unwrap();
    bench.advance(3_000);
    assert_eq!((bench.relay.presence_by(1).len(), &last(&bench, 1)["away"]), (said, &Value::Null));
}
