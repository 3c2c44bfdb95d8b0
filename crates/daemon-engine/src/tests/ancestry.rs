//! Tests the causal budget: agents that trigger each other are stopped, and no other sender is
//! refused.
//! Spec: §8.3 "Loop guard"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, THREE, TestSessionHandle};
use crate::tests::merged;

const FOUR: [(&str, &str); 4] =
    [("alice", "laptop"), ("bob", "desk"), ("carol", "pc"), ("dan", "mini")];

/// How an agent's answer refers to the item that it answers.
#[derive(Clone, Copy, Debug, PartialEq)]
enum ReplyReferenceStyle {
    Nothing,
    TheItem,
    TheItemInAContextOfItsOwn,
    TheContextOnly,
}

const ALL: [ReplyReferenceStyle; 4] = [
    ReplyReferenceStyle::Nothing,
    ReplyReferenceStyle::TheItem,
    ReplyReferenceStyle::TheItemInAContextOfItsOwn,
    ReplyReferenceStyle::TheContextOnly,
];

/// Builds a connected team whose daemons have the causal limit `limit`.
fn engines(names: &[(&str, &str)], limit: u64) -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::connected(names);
    for at in 0..names.len() {
        engines.configure(at, |config| config.causal_limit = Some(limit));
    }
    engines
}

fn send(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    to: &str,
    more: Value,
) -> Result<String, String> {
    let params = merged(json!({"to": to, "parts": [{"text": "go on"}]}), &more);
    let sent = engines.ask(from, "msg.send", params)?;
    Ok(sent["results"][0]["envelopeId"].as_str().unwrap().to_owned())
}

/// Reads all of a session's unread items, and returns the newest.
fn newest(engines: &mut DaemonEngineFixture, session: &TestSessionHandle) -> Option<Value> {
    let page =
        engines.ask(session, "inbox.list", json!({"unreadOnly": true, "limit": 100})).unwrap();
    let items = page["items"].as_array().unwrap().clone();
    if !items.is_empty() {
        let ids: Vec<&Value> = items.iter().map(|item| &item["id"]).collect();
        engines.ask(session, "inbox.ack", json!({"ids": ids, "stage": "read"})).unwrap();
    }
    items.into_iter().next()
}

/// Makes agents answer along `route` until none has anything left to answer or all are refused.
/// Returns how many messages each sent.
fn run(
    engines: &mut DaemonEngineFixture,
    agents: &[TestSessionHandle],
    names: ReplyReferenceStyle,
    route: &dyn Fn(usize, &Value) -> Vec<String>,
) -> Vec<u64> {
    let mut sent = vec![0; agents.len()];
    engines.advance(1_000);
    for round in 0..3_000_u32 {
        let mut moved = false;
        for (n, agent) in agents.iter().enumerate() {
            let Some(item) = newest(engines, agent) else { continue };
            for to in route(n, &item) {
                let context = format!("{:0>26}", 10_000 + round * 10 + u32::try_from(n).unwrap());
                let more = match names {
                    ReplyReferenceStyle::Nothing => json!({}),
                    ReplyReferenceStyle::TheItem => json!({"replyTo": item["id"]}),
                    ReplyReferenceStyle::TheItemInAContextOfItsOwn => {
                        json!({"replyTo": item["id"], "contextId": context})
                    }
                    ReplyReferenceStyle::TheContextOnly => json!({"contextId": item["contextId"]}),
                };
                match send(engines, agent, &to, more) {
                    Ok(_) => sent[n] += 1,
                    Err(code) => assert_eq!(code, "loop_guard"),
                }
                moved = true;
            }
        }
        if !moved {
            return sent;
        }
        // Slow enough to stay under the per-pair loop guard, which counts over ten minutes.
        engines.advance(21_000);
    }
    panic!("they never came to an end: {sent:?}");
}

/// Asserts that no other guard stopped the exchange.
#[track_caller]
fn nothing_rejected(engines: &DaemonEngineFixture) {
    for at in 0..engines.daemons.len() {
        let rejected = "SELECT count(*) FROM sent WHERE stage IN ('rejected', 'expired')";
        assert_eq!(engines.count(at, rejected), 0);
    }
}

#[test]
fn loop_of_three_agents_is_stopped_regardless_of_message_references() {
    for names in ALL {
        let mut engines = engines(&THREE, 12);
        let ring: Vec<TestSessionHandle> =
            (0..3).map(|at| engines.session(at, "bot", json!({}))).collect();
        let next = ["bob/bot", "carol/bot", "alice/bot"];
        engines.advance(2_000);
        send(&mut engines, &ring[0], next[0], json!({})).unwrap();
        let sent = run(&mut engines, &ring, names, &|n, _| vec![next[n].to_owned()]);
        assert!(sent.iter().all(|count| *count <= 12), "{names:?}: {sent:?}");
        assert!(
            sent.iter().sum::<u64>() >= 30,
            "{names:?}: it was let go on for a while: {sent:?}"
        );
        nothing_rejected(&engines);
    }
}

#[test]
fn agent_loop_is_stopped_after_200_messages_per_device_by_default() {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let ring: Vec<TestSessionHandle> =
        (0..3).map(|at| engines.session(at, "bot", json!({}))).collect();
    let next = ["bob/bot", "carol/bot", "alice/bot"];
    engines.advance(2_000);
    send(&mut engines, &ring[0], next[0], json!({})).unwrap();
    let sent =
        run(&mut engines, &ring, ReplyReferenceStyle::Nothing, &|n, _| vec![next[n].to_owned()]);
    assert_eq!(sent[0] + 1, 200);
    assert!(sent.iter().all(|count| (199..=200).contains(count)), "{sent:?}");
}

#[test]
fn agent_loop_within_one_device_shares_one_budget() {
    for names in ALL {
        let mut engines = engines(&THREE[..1], 12);
        let ring: Vec<TestSessionHandle> =
            ["a", "b", "c"].iter().map(|name| engines.session(0, name, json!({}))).collect();
        let next = ["alice/b", "alice/c", "alice/a"];
        engines.advance(2_000);
        send(&mut engines, &ring[0], next[0], json!({})).unwrap();
        let sent = run(&mut engines, &ring, names, &|n, _| vec![next[n].to_owned()]);
        assert_eq!(sent.iter().sum::<u64>() + 1, 12, "{names:?}");
    }
}

#[test]
fn four_agents_all_replying_to_each_other_are_stopped() {
    for names in ALL {
        let mut engines = engines(&FOUR, 12);
        let room: Vec<TestSessionHandle> =
            (0..4).map(|at| engines.session(at, "bot", json!({}))).collect();
        let everyone = ["alice/bot", "bob/bot", "carol/bot", "dan/bot"];
        let others = |n: usize| -> Vec<String> {
            let others = everyone.iter().enumerate().filter(|(at, _)| *at != n);
            others.map(|(_, to)| (*to).to_owned()).collect()
        };
        engines.advance(2_000);
        for to in others(0) {
            send(&mut engines, &room[0], &to, json!({})).unwrap();
        }
        let sent = run(&mut engines, &room, names, &|n, _| others(n));
        // Each agent may use the limit once for its own messages, and once more for its answers to
        // each of the others.
        assert!(sent.iter().all(|count| *count <= 4 * 12), "{names:?}: {sent:?}");
        nothing_rejected(&engines);
    }
}

#[test]
fn alternating_session_names_does_not_evade_loop_protection() {
    for names in ALL {
        let mut engines = engines(&THREE[..2], 12);
        let [one, two, bot] = engines.sessions([(0, "one"), (0, "two"), (1, "bot")]);
        engines.advance(2_000);
        send(&mut engines, &one, "bob/bot", json!({})).unwrap();
        engines.advance(1_000);
        let agents = [one, two, bot];
        let sent = run(&mut engines, &agents, names, &|n, item| {
            let other = if item["from"]["agent"] == "one" { "alice/two" } else { "alice/one" };
            vec![if n == 2 { other.to_owned() } else { "bob/bot".to_owned() }]
        });
        assert!(sent.iter().all(|count| *count <= 12), "{names:?}: {sent:?}");
        nothing_rejected(&engines);
    }
}

/// Sets up two agents that answer each other until one is refused.
fn stuck(limit: u64) -> (DaemonEngineFixture, Vec<TestSessionHandle>, String) {
    let mut engines = engines(&THREE[..2], limit);
    let pair = vec![engines.session(0, "api", json!({})), engines.session(1, "web", json!({}))];
    engines.advance(2_000);
    let root = send(&mut engines, &pair[0], "bob/web", json!({})).unwrap();
    engines.advance(1_000);
    let next = ["bob/web", "alice/api"];
    let sent =
        run(&mut engines, &pair, ReplyReferenceStyle::TheItem, &|n, _| vec![next[n].to_owned()]);
    assert!(sent[0] + 1 == limit || sent[1] == limit, "{sent:?}");
    (engines, pair, root)
}

#[test]
fn the_refusal_names_the_root_and_no_text_and_stores_nothing() {
    let (mut engines, pair, root) = stuck(5);
    let before = engines.count(0, "SELECT count(*) FROM sent");
    // Whichever agent was stopped first, one more message stops the other.
    let params = json!({"key": pair[0].key, "to": "bob/web", "parts": [{"text": "once more"}],
        "contextId": root_context(&engines)});
    let id = engines.begin(0, pair[0].conn, "msg.send", params);
    engines.settle();
    let error = engines.error(0, &id);
    assert_eq!(error["data"]["code"], "loop_guard");
    let words = error["message"].as_str().unwrap();
    assert!(
        words.contains(&root) && words.contains('5') && !words.contains("once more"),
        "{words}"
    );
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent"), before);
    assert!(engines.daemons[0].log.iter().any(|event| event.name() == "loop.refused"));
}

/// Returns the context id of the agents in [`stuck`].
fn root_context(engines: &DaemonEngineFixture) -> String {
    let running = engines.daemons[0].running.as_ref().unwrap();
    let sql = "SELECT context_id FROM sent ORDER BY ts LIMIT 1";
    running.view().row(sql, (), |row| row.get(0)).unwrap().unwrap()
}

#[test]
fn user_prompt_resets_loop_protection_for_its_session() {
    let (mut engines, pair, _) = stuck(5);
    let context = json!({"contextId": root_context(&engines)});
    assert_eq!(send(&mut engines, &pair[0], "bob/web", context.clone()).unwrap_err(), "loop_guard");
    engines.ask(&pair[0], "session.update", json!({"state": "busy"})).unwrap();
    for _ in 0..5 {
        send(&mut engines, &pair[0], "bob/web", context.clone()).unwrap();
    }
    assert_eq!(send(&mut engines, &pair[0], "bob/web", context).unwrap_err(), "loop_guard");
}

#[test]
fn persons_own_message_resets_loop_protection_for_its_recipient() {
    let (mut engines, pair, _) = stuck(5);
    let me = engines.session(0, "cli", json!({"agent": "cli"}));
    let context = json!({"contextId": root_context(&engines)});
    assert_eq!(send(&mut engines, &pair[0], "bob/web", context.clone()).unwrap_err(), "loop_guard");
    // The person's messages are never refused, and count against no budget.
    for _ in 0..20 {
        send(&mut engines, &me, "bob/web", json!({})).unwrap();
        engines.advance(1_000);
    }
    assert_eq!(send(&mut engines, &pair[0], "bob/web", context.clone()).unwrap_err(), "loop_guard");
    send(&mut engines, &me, "alice/api", json!({})).unwrap();
    send(&mut engines, &pair[0], "bob/web", context.clone()).unwrap();
    // The other device received human input too, so its agent may answer.
    let item = newest(&mut engines, &pair[1]).unwrap();
    send(&mut engines, &pair[1], "alice/api", json!({"replyTo": item["id"]})).unwrap();
}

#[test]
fn only_a_chat_message_to_oneself_resets_loop_protection_for_own_agents() {
    let (mut engines, pair, _) = stuck(5);
    engines.admin(0);
    let context = json!({"contextId": root_context(&engines)});
    for (room, outcome) in [("dm:bob", Err("loop_guard".to_owned())), ("dm:alice", Ok(()))] {
        let line = json!({"conversation": room, "text": "go on"});
        engines.call(0, CONN, "person.send", line).unwrap();
        let sent = send(&mut engines, &pair[0], "bob/web", context.clone());
        assert_eq!(sent.map(drop), outcome, "{room}");
    }
}

#[test]
fn a_long_lived_pair_is_not_refused_as_long_as_prompts_come() {
    let mut engines = engines(&THREE[..2], 6);
    let pair = [engines.session(0, "api", json!({})), engines.session(1, "web", json!({}))];
    let mut last = json!({});
    for n in 0..60 {
        let at = n % 2;
        if n % 10 < 2 {
            engines
                .ask(&pair[at], "session.update", json!({"doing": format!("step {n}")}))
                .unwrap();
        }
        let id = send(&mut engines, &pair[at], ["bob/web", "alice/api"][at], last).unwrap();
        engines.advance(60_000);
        newest(&mut engines, &pair[1 - at]).unwrap();
        last = json!({"replyTo": id});
    }
    nothing_rejected(&engines);
}

#[test]
fn agent_that_only_replies_can_serve_any_number_of_clients() {
    let mut engines = engines(&THREE[..2], 3);
    let server = engines.session(1, "bot", json!({}));
    for n in 0..12 {
        let client = engines.session(0, &format!("c{n}"), json!({}));
        send(&mut engines, &client, "bob/bot", json!({})).unwrap();
        engines.advance(60_000);
        let item = newest(&mut engines, &server).unwrap();
        let to = item["from"]["address"].as_str().unwrap().to_owned();
        send(&mut engines, &server, &to, json!({"replyTo": item["id"]})).unwrap();
    }
}

#[test]
fn loop_count_survives_a_restart_and_resets_for_a_new_session() {
    let mut engines = engines(&THREE[..2], 4);
    let [api, _] = engines.sessions([(0, "api"), (1, "web")]);
    engines.advance(1_000);
    for _ in 0..3 {
        send(&mut engines, &api, "bob/web", json!({})).unwrap();
    }
    engines.restart(0);
    engines.advance(2_000);
    let api = engines.resume(&api);
    send(&mut engines, &api, "bob/web", json!({})).unwrap();
    assert_eq!(send(&mut engines, &api, "bob/web", json!({})).unwrap_err(), "loop_guard");
    engines.leave(&api);
    let next = engines.session(0, "api", json!({}));
    send(&mut engines, &next, "bob/web", json!({})).unwrap();
}

#[test]
fn task_follow_ups_count_toward_the_loop_limit_but_status_reports_do_not() {
    let mut engines = engines(&THREE[..2], 4);
    let [asks, works] = engines.sessions([(0, "api"), (1, "web")]);
    engines.advance(1_000);
    let request = json!({"to": "bob/web", "kind": "task", "parts": [{"text": "find it"}]});
    let sent = engines.ask(&asks, "msg.send", request).unwrap();
    let task = sent["results"][0]["taskId"].clone();
    engines.advance(1_000);
    engines
        .ask(&works, "task.update", json!({"taskId": task, "state": "TASK_STATE_WORKING"}))
        .unwrap();
    for n in 0..12 {
        let piece = json!({"artifactId": "log", "parts": [{"text": format!("{n}")}]});
        let update = json!({"taskId": task, "artifact": piece, "append": n > 0});
        engines.ask(&works, "task.update", update).unwrap();
        engines.advance(1_000);
    }
    send(&mut engines, &works, "alice/api", json!({})).unwrap();
    for _ in 0..3 {
        send(&mut engines, &asks, "bob/web", json!({"taskId": task})).unwrap();
    }
    let more = send(&mut engines, &asks, "bob/web", json!({"taskId": task}));
    assert_eq!(more.unwrap_err(), "loop_guard");
    engines.ask(&asks, "task.cancel", json!({"taskId": task})).unwrap();
}

#[test]
fn delegated_task_counts_against_the_original_message_chain() {
    let mut engines = engines(&THREE, 4);
    let [asks, works, _] = engines.sessions([(0, "api"), (1, "web"), (2, "db")]);
    engines.advance(1_000);
    let request = |to: &str| json!({"to": to, "kind": "task", "parts": [{"text": "find it"}]});
    let sent = engines.ask(&asks, "msg.send", request("bob/web")).unwrap();
    let task = sent["results"][0]["taskId"].clone();
    let root = sent["results"][0]["envelopeId"].clone();
    engines.advance(1_000);
    for _ in 0..4 {
        let mut part = request("carol/db");
        part["onBehalfOf"] = json!({"taskId": task});
        engines.ask(&works, "msg.send", part).unwrap();
    }
    let mut part = request("carol/db");
    part["onBehalfOf"] = json!({"taskId": task});
    part["key"] = json!(works.key);
    let id = engines.begin(1, works.conn, "msg.send", part);
    engines.settle();
    let error = engines.error(1, &id);
    assert_eq!(error["data"]["code"], "loop_guard");
    assert!(error["message"].as_str().unwrap().contains(root.as_str().unwrap()));
    // The same agent's other work is unaffected.
    send(&mut engines, &works, "carol/db", json!({})).unwrap();
}

#[test]
fn disabled_loop_limit_allows_all_sends_and_old_rows_expire() {
    let mut engines = engines(&THREE[..2], 2);
    engines.configure(0, |config| config.causal_limit = None);
    let [api, _] = engines.sessions([(0, "api"), (1, "web")]);
    engines.advance(1_000);
    for _ in 0..10 {
        send(&mut engines, &api, "bob/web", json!({})).unwrap();
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM ancestry WHERE counts"), 10);
    engines.skip(31 * 86_400_000);
    engines.advance(1_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM ancestry"), 0);
}
