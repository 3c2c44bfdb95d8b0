//! Tests the per-device inbound budget: excess mail is deferred rather than refused while it can
//! still be accepted.
//! Spec: §8.3 "Rate limit", "Quota"

use messaging_core::envelope::SealedType;
use messaging_core::limits::TTL_MS;
use messaging_core::presence::{Draft, PresenceSeq};
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TWO};
use super::forge::{ForgedEnvelope, mail, message, personal, receipt};
use crate::config::InboxQuota;

/// Builds a bench in which Bob has a session and full budgets.
fn engines() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    // Use a terminal, which the loop guard ignores.
    engines.session(1, "web", json!({"agent": "cli"}));
    engines.advance(61_000);
    engines
}

fn flood(
    engines: &mut DaemonEngineFixture,
    count: usize,
    make: impl Fn(usize) -> ForgedEnvelope,
) -> Vec<Value> {
    (0..count).map(|n| engines.deliver_forged(0, 1, make(n))).collect()
}

fn filed(engines: &DaemonEngineFixture) -> i64 {
    engines.count(1, "SELECT count(*) FROM inbox")
}

#[test]
fn a_backlog_is_taken_at_the_budgets_pace_in_order_and_none_of_it_refused() {
    let mut engines = engines();
    let sent = flood(&mut engines, 100, |n| mail("web", &format!("m{n}")));
    assert_eq!(filed(&engines), 60);
    assert!(!engines.acked(1, &sent[60]) && !engines.is_seen(1, &sent[60]));
    assert_eq!(engines.answer_to(1, 0, &sent[60]), None);
    // A redelivery in the meantime has no effect.
    engines.deliver(1, &sent[60]);
    assert_eq!(filed(&engines), 60);
    engines.advance(1_000);
    assert_eq!(filed(&engines), 61);
    engines.advance(60_000);
    assert_eq!(filed(&engines), 100);
    let order = "SELECT group_concat(preview) FROM (SELECT preview FROM inbox ORDER BY seq)";
    let running = engines.daemons[1].running.as_ref().unwrap();
    let order: String = running.view().row(order, (), |row| row.get(0)).unwrap().unwrap();
    let expected: Vec<String> = (0..100).map(|n| format!("m{n}")).collect();
    assert_eq!(order, expected.join(","));
    assert!(sent.iter().all(|env| engines.acked(1, env)));
}

#[test]
fn envelopes_that_overflow_memory_are_accepted_on_redelivery() {
    let mut engines = engines();
    engines.configure(1, |config| config.quota = InboxQuota { items: None, bytes: None });
    let sent = flood(&mut engines, 1_100, |_| mail("web", "x"));
    assert_eq!(filed(&engines), 60);
    engines.advance(1_100_000);
    assert_eq!(filed(&engines), 60 + 1_024);
    for env in &sent {
        engines.deliver(1, env);
    }
    assert_eq!(filed(&engines), 1_100);
}

#[test]
fn a_flood_is_taken_in_order_at_the_budgets_pace_and_none_of_it_is_lost() {
    check_flood(1_000, 16..=18);
}

#[test]
#[ignore = "takes minutes; run `.ci/run long`"]
fn a_flood_of_ten_thousand_is_taken_in_the_same_way() {
    check_flood(10_000, 166..=168);
}

fn check_flood(count: usize, expected_minutes: std::ops::RangeInclusive<u64>) {
    let mut engines = engines();
    engines.configure(1, |config| config.quota = InboxQuota { items: None, bytes: None });
    // The flooding sender reads no receipts.
    engines.kill(0);
    engines.advance(61_000);

    let sent = flood(&mut engines, count, |n| mail("web", &format!("{n}")));
    assert_eq!(filed(&engines), 60, "no more than the budget, however fast they come");

    // The relay keeps unacknowledged envelopes, and redelivers the oldest in batches.
    let began = engines.now.mono;
    let mut next = 0;
    while next < count {
        let taken = usize::try_from(filed(&engines)).unwrap();
        assert!(taken >= next, "what was acknowledged is there");
        next = taken;
        for env in sent.iter().skip(next).take(64) {
            engines.deliver(1, env);
        }
        engines.advance(60_000);
    }

    let minutes = engines.now.mono.since(began) / 60_000;
    assert!(expected_minutes.contains(&minutes), "{minutes} minutes");
    let in_order = "SELECT count(*) FROM (SELECT preview, row_number() OVER (ORDER BY seq) - 1 AS place FROM inbox)
                    WHERE CAST(preview AS INTEGER) = place";
    assert_eq!(engines.count(1, in_order), i64::try_from(count).unwrap());
    assert_eq!(filed(&engines), i64::try_from(count).unwrap());

    let acked: std::collections::BTreeSet<String> =
        engines.relay.acks_by(1).iter().map(ToString::to_string).collect();
    assert!(sent.iter().all(|env| acked.contains(env["id"].as_str().unwrap())));
    // Each was answered or has a receipt queued, and none was refused.
    let answers = engines.receipts(1, 0);
    assert!(answers.iter().all(|(_, stage)| stage == "delivered"));
}

#[test]
fn mail_chat_answers_and_presence_have_budgets_of_their_own() {
    let mut engines = engines();
    flood(&mut engines, 61, |_| mail("web", "x"));
    let line = json!({"kind": "message", "message": message("hi")});
    let lines = flood(&mut engines, 61, |_| personal(SealedType::Message, line.clone()));
    assert!(engines.answer_to(1, 0, &lines[59]).is_some() || !engines.acked(1, &lines[60]));
    assert!(engines.acked(1, &lines[59]) && !engines.acked(1, &lines[60]));
    let answers = flood(&mut engines, 241, |_| receipt("01HF7YAT00AAAAAAAAAAAAAAAA", "read"));
    assert!(engines.acked(1, &answers[239]) && !engines.acked(1, &answers[240]));
}

#[test]
fn a_cancel_and_an_unknown_type_count_as_mail() {
    let mut engines = engines();
    flood(&mut engines, 58, |_| mail("web", "x"));
    let cancel = json!({"taskId": "01HF7YAT00CCCCCCCCCCCCCCCC"});
    let cancels = flood(&mut engines, 1, |_| personal(SealedType::TaskCancel, cancel.clone()));
    assert!(engines.acked(1, &cancels[0]));
    let unknown = |engines: &mut DaemonEngineFixture| {
        let mut env = engines.forge(0, 1, mail("web", "x"));
        env["type"] = json!("hologram");
        let env = engines.sign(0, env);
        engines.deliver(1, &env);
        env
    };
    let first = unknown(&mut engines);
    let second = unknown(&mut engines);
    assert!(engines.acked(1, &first) && !engines.acked(1, &second));
    let late = flood(&mut engines, 1, |_| mail("web", "x"));
    assert!(!engines.acked(1, &late[0]));
}

#[test]
fn over_budget_mail_near_expiry_is_dropped_and_reported_once_a_minute() {
    let mut engines = engines();
    flood(&mut engines, 60, |_| mail("web", "x"));
    let old = || ForgedEnvelope { age_ms: TTL_MS - 60_000, ..mail("web", "x") };
    let dropped = flood(&mut engines, 3, |_| old());
    // The rejection receipts wait behind the receipts for the first sixty messages.
    engines.advance(10_000);
    assert!(dropped.iter().all(|env| engines.acked(1, env) && engines.is_seen(1, env)));
    let told = |engines: &DaemonEngineFixture, sent: &[Value]| {
        sent.iter().filter(|env| engines.answer_to(1, 0, env).is_some()).count()
    };
    assert_eq!(told(&engines, &dropped), 1);
    assert_eq!(engines.answer_to(1, 0, &dropped[0]).as_deref(), Some("rejected rate_limited"));
    // There is time for a redelivery before expiry, so the envelope waits.
    flood(&mut engines, 10, |_| mail("web", "x"));
    let waits =
        flood(&mut engines, 1, |_| ForgedEnvelope { age_ms: TTL_MS - 62_000, ..mail("web", "x") });
    assert!(!engines.acked(1, &waits[0]));
}

#[test]
fn over_budget_chat_near_expiry_is_reported_each_time() {
    let mut engines = engines();
    let line = json!({"kind": "message", "message": message("hi")});
    flood(&mut engines, 60, |_| personal(SealedType::Message, line.clone()));
    let old = |_| ForgedEnvelope {
        age_ms: TTL_MS - 60_000,
        ..personal(SealedType::Message, line.clone())
    };
    let dropped = flood(&mut engines, 5, old);
    engines.advance(10_000);
    for env in &dropped {
        assert_eq!(engines.answer_to(1, 0, env).as_deref(), Some("rejected rate_limited"));
    }
}

#[test]
fn over_budget_answers_near_expiry_are_dropped_silently() {
    let mut engines = engines();
    let about = "01HF7YAT00AAAAAAAAAAAAAAAA";
    flood(&mut engines, 240, |_| receipt(about, "read"));
    let old = |_| ForgedEnvelope { age_ms: TTL_MS - 60_000, ..receipt(about, "read") };
    let dropped = flood(&mut engines, 1, old);
    assert!(engines.acked(1, &dropped[0]));
    assert!(engines.receipts(1, 0).is_empty());
}

#[test]
fn a_duplicate_costs_nothing() {
    let mut engines = engines();
    let env = flood(&mut engines, 1, |_| mail("web", "x")).remove(0);
    for _ in 0..100 {
        engines.deliver(1, &env);
    }
    flood(&mut engines, 59, |_| mail("web", "x"));
    assert_eq!(filed(&engines), 60);
}

#[test]
fn presence_over_its_budget_is_dropped() {
    let mut engines = engines();
    let mut seq = 0;
    let mut send = |engines: &mut DaemonEngineFixture| {
        seq += 1;
        let draft = Draft {
            seq: PresenceSeq(engines.now.wall.0 * 2 + seq),
            label: "laptop".parse().unwrap(),
            live: Vec::new(),
            kept: Vec::new(),
            features: messaging_core::bounded::List::default(),
            away: false,
        };
        let env = engines.forge_presence(0, &draft.fit());
        engines.deliver(1, &env);
        engines.count(1, "SELECT seq FROM presence")
            - i64::try_from(engines.now.wall.0 * 2).unwrap()
    };
    for n in 1..=240 {
        assert_eq!(send(&mut engines), n);
    }
    assert_eq!(send(&mut engines), 240);
    engines.advance(300);
    assert!(engines.count(1, "SELECT count(*) FROM seen") == 0, "presence is never marked");
}

#[test]
fn a_senders_share_of_the_inbox_is_bounded() {
    for (quota, taken) in [
        (InboxQuota { items: Some(2), bytes: None }, 2),
        (InboxQuota { items: None, bytes: Some(1_000) }, 1),
        (InboxQuota { items: None, bytes: None }, 4),
    ] {
        let mut engines = engines();
        engines.configure(1, |config| config.quota = quota);
        let text = "x".repeat(400);
        let sent = flood(&mut engines, 4, |_| mail("web", &text));
        assert_eq!(filed(&engines), taken);
        let last = engines.answer_to(1, 0, &sent[3]).unwrap();
        let refused = taken < 4;
        assert_eq!(last, if refused { "rejected rate_limited" } else { "delivered" });
    }
}

#[test]
fn local_mail_is_budgeted_per_sending_session() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.configure(1, |config| config.local.per_minute = Some(6));
    engines.session(1, "web", json!({}));
    let [busy, other] = ["busy", "other"].map(|name| engines.session(1, name, json!({})));
    for n in 0..6 {
        engines.send(&busy, "bob/web", &format!("m{n}"));
    }
    for kind in ["message", "task"] {
        let params = json!({"to": "bob/web", "kind": kind, "parts": [{"text": "one more"}]});
        assert_eq!(engines.ask(&busy, "msg.send", params).unwrap_err(), "rate_limited");
    }
    assert_eq!(engines.count(1, "SELECT count(*) FROM sent"), 6, "the refused calls left nothing");
    engines.send(&other, "bob/web", "not affected");
    engines.advance(10_000);
    engines.send(&busy, "bob/web", "later");
    assert_eq!(filed(&engines), 8);
}

#[test]
fn fifty_agents_exchange_200_messages_a_minute_for_longer_than_any_window() {
    // Each agent writes to its neighbour, or to the first agent.
    let shapes: [fn(usize) -> usize; 2] = [|n| (n + 1) % 50, |n| usize::from(n == 0)];
    for to in shapes {
        let mut engines = DaemonEngineFixture::connected(&TWO);
        let agents: Vec<_> =
            (0..50).map(|n| engines.session(1, &format!("a{n}"), json!({}))).collect();
        for round in 0..44 {
            for (n, agent) in agents.iter().enumerate() {
                let kind = if round % 4 == 0 { "task" } else { "message" };
                let params = json!({"to": format!("bob/a{}", to(n)), "kind": kind, "parts": [{"text": "x"}]});
                let sent = engines.ask(agent, "msg.send", params).unwrap()["results"][0].take();
                assert_eq!(sent["stage"], "delivered", "round {round}: {sent}");
                if kind == "task" {
                    let done = json!({"taskId": sent["taskId"], "state": "TASK_STATE_COMPLETED"});
                    engines.ask(&agents[to(n)], "task.update", done).unwrap();
                }
            }
            engines.advance(15_000);
        }
    }
}

/// Returns the ids of Bob's unseen alerts about loops.
fn loop_alerts(engines: &mut DaemonEngineFixture) -> Vec<String> {
    engines.admin(1);
    let listed = engines.call(1, CONN, "notice.list", json!({})).unwrap();
    let ids =
        listed["notices"].as_array().unwrap().iter().map(|notice| notice["id"].as_str().unwrap());
    ids.filter(|id| id.starts_with("a_loop_")).map(str::to_owned).collect()
}

#[test]
fn a_local_pair_is_stopped_by_the_pair_limit_the_quota_or_else_the_causal_budget() {
    type Change = fn(&mut crate::config::DaemonConfig);
    let cases: [(Change, usize, &str); 4] = [
        (|_| {}, 60, "loop_guard"),
        (|config| config.local.per_pair = Some(3), 3, "loop_guard"),
        (|config| config.quota.items = Some(5), 5, "rate_limited"),
        (|config| config.local.per_pair = None, 200, "loop_guard"),
    ];
    for (change, most, code) in cases {
        let mut engines = DaemonEngineFixture::connected(&TWO);
        engines.configure(1, change);
        let [api, other, _] =
            ["api", "other", "web"].map(|name| engines.session(1, name, json!({})));
        let mut refusal = |from| {
            let params = json!({"to": "bob/web", "parts": [{"text": "x"}]});
            match engines.ask(from, "msg.send", params) {
                Ok(sent) => sent["results"][0]["code"].as_str().map(str::to_owned),
                Err(code) => Some(code),
            }
        };
        assert!((0..most).all(|_| refusal(&api).is_none()), "{most}");
        assert_eq!(refusal(&api).as_deref(), Some(code), "{most}");
        assert_eq!(refusal(&other), None, "{most}");

        let expected: &[&str] = if code == "loop_guard" { &["a_loop_api"] } else { &[] };
        assert_eq!(loop_alerts(&mut engines), expected, "{most}");
    }
}

#[test]
fn two_agents_that_answer_each_other_are_stopped_and_a_terminal_is_not() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    engines.sessions([(1, "web"), (0, "api")]);
    engines.session(0, "me", json!({"agent": "cli"}));
    engines.advance(61_000);
    let from = |agent: &'static str| ForgedEnvelope { from_agent: Some(agent), ..mail("web", "x") };
    let refused = |engines: &mut DaemonEngineFixture, agent: &'static str, count: usize| {
        let mut refused = 0;
        for _ in 0..count {
            let env = engines.deliver_forged(0, 1, from(agent));
            engines.advance(2_000);
            match engines.answer_to(1, 0, &env).as_deref() {
                Some("delivered") => {}
                Some("rejected loop_guard") => refused += 1,
                other => panic!("{other:?}"),
            }
        }
        refused
    };
    assert_eq!(refused(&mut engines, "me", 40), 0);
    assert!(loop_alerts(&mut engines).is_empty());
    assert_eq!(refused(&mut engines, "api", 35), 5);
    // Mail under a session name that the sending device made up counts against that device's own
    // limit.
    assert_eq!(refused(&mut engines, "made-up", 35), 5);
    assert_eq!(loop_alerts(&mut engines), ["a_loop_web"]);

    engines.call(1, CONN, "notice.ack", json!({"ids": ["a_loop_web"]})).unwrap();
    assert_eq!(refused(&mut engines, "made-up-2", 3), 3);
    assert!(loop_alerts(&mut engines).is_empty());

    engines.advance(600_000);
    assert_eq!(refused(&mut engines, "api", 31), 1);
    assert_eq!(loop_alerts(&mut engines), ["a_loop_web"]);
}
