//! Tests workers in the engine: handing back results, scopes, relations between sessions, budgets
//! and waits.

use serde_json::{Value, json};

use super::faults::for_each_fault;
use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::store::exchanges;
use crate::turn::input::DaemonInput;

/// Builds a team of Alice's laptop with her agent `lead`, her desk, and Bob.
pub(super) fn team() -> (DaemonEngineFixture, TestSessionHandle) {
    let mut engines =
        DaemonEngineFixture::connected(&[("alice", "laptop"), ("alice", "desk"), ("bob", "desk")]);
    engines.admin(0);
    let lead = engines.session(0, "lead", json!({}));
    (engines, lead)
}

pub(super) fn keeper(name: &str) -> String {
    format!("{name}-the-key-of-the-keeper-of-it")
}

/// Starts a worker, with a keeper that stays connected.
pub(super) fn spawn(
    engines: &mut DaemonEngineFixture,
    parent: &TestSessionHandle,
    name: &str,
    scope: Option<&str>,
) -> Result<TestSessionHandle, String> {
    let key = format!("{name}-the-key-of-the-session-of-it");
    let mut params = json!({
        "key": parent.key, "workerKey": key, "keeperKey": keeper(name), "name": name, "title": "Work."
    });
    if let Some(scope) = scope {
        params["scope"] = json!(scope);
    }
    engines.call(0, CONN, "worker.spawn", params)?;
    engines.call(0, CONN, "worker.start", json!({"keeperKey": keeper(name)}))?;
    engines.begin(0, CONN, "worker.watch", json!({"keeperKey": keeper(name)}));
    Ok(engines.resume(&TestSessionHandle { daemon: 0, conn: 0, key }))
}

pub(super) fn end(engines: &mut DaemonEngineFixture, name: &str, reason: &str, output: &str) {
    let end = json!({"reason": reason, "exit": 0, "stderr": ""});
    let report = json!({"keeperKey": keeper(name), "output": output, "cut": false, "end": end});
    engines.call(0, CONN, "worker.report", report).unwrap();
}

pub(super) fn show(
    engines: &mut DaemonEngineFixture,
    caller: &TestSessionHandle,
    name: &str,
) -> Result<Value, String> {
    Ok(engines.ask(caller, "worker.wait", json!({"names": [name]}))?["workers"][0].clone())
}

fn write(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    to: &str,
    more: Value,
) -> Result<Value, String> {
    let mut params = json!({"to": to, "parts": [{"text": "Hi."}]});
    params.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
    Ok(engines.ask(from, "msg.send", params)?["results"][0].clone())
}

#[test]
fn replies_pass_a_scope_only_between_the_same_two_holders() {
    for changed in ["nobody", "api", "web"] {
        let (mut engines, _lead) = team();
        let [api, web] = ["api", "web"].map(|name| {
            let session = engines.session(0, name, json!({}));
            let held = json!({"key": session.key, "agent": "codex"});
            engines.call(0, CONN, "session.register", held).unwrap();
            session
        });
        let desk = engines.session(1, "desk", json!({}));
        engines.advance(61_000);
        let reply = |id: String| json!({"replyTo": id});
        let from_api = reply(engines.send(&api, "alice/web", "Hi."));
        let to_desk = reply(engines.send(&web, "alice/desk", "Hi."));
        engines.advance(1_000);
        engines.call(0, CONN, "scope.set", json!({"agent": "web", "scope": "none"})).unwrap();

        for (name, session) in [("api", &api), ("web", &web)] {
            if name == changed {
                engines.call(0, CONN, "session.reset", json!({"key": session.key})).unwrap();
            }
        }

        let local = write(&mut engines, &web, "alice/api", from_api);
        assert_eq!(local.err().as_deref(), (changed != "nobody").then_some("forbidden"));
        write(&mut engines, &desk, "alice/web", to_desk).unwrap();
        engines.advance(1_000);
        assert_eq!(engines.texts(&web).len(), if changed == "web" { 1 } else { 2 }, "{changed}");
    }
}

#[test]
fn new_worker_of_the_same_name_gets_no_reply_from_outside_its_scope() {
    let (mut engines, lead) = team();
    let other = engines.session(0, "other", json!({}));
    let first = spawn(&mut engines, &lead, "w", Some("own")).unwrap();
    let reply = json!({"replyTo": engines.send(&first, "alice/other", "Hi.")});
    end(&mut engines, "w", "exited", "");
    engines.advance(1_000);

    let second = json!({
        "workerKey": "the-key-of-the-second-session", "keeperKey": keeper("second"), "name": "w", "title": "Work.", "scope": "none"
    });
    engines.ask(&lead, "worker.spawn", second).unwrap();

    assert_eq!(write(&mut engines, &other, "alice/w", reply).unwrap_err(), "forbidden");
}

#[test]
fn scoped_agent_does_not_take_over_an_ended_agents_mail() {
    for (scope, mail) in [(json!({}), 1), (json!({"scope": "none"}), 0)] {
        let (mut engines, lead) = team();
        let old = engines.session(0, "api", json!({}));
        engines.send(&lead, "alice/api", "Private.");
        engines.ask(&old, "session.unregister", json!({})).unwrap();

        let new = engines.session(0, "api", scope);

        assert_eq!(engines.texts(&new).len(), mail);
    }
}

#[test]
fn ended_workers_are_not_read_for_the_list_of_exchanges() {
    let (mut engines, lead) = team();
    let requests = |engines: &DaemonEngineFixture| {
        let view = engines.daemons[0].running.as_ref().unwrap().view();
        exchanges::sent_requests(&view, engines.now.wall).unwrap().len()
    };

    for reason in ["exited", "stopped", "signaled", "limit"] {
        spawn(&mut engines, &lead, reason, None).unwrap();
        assert_eq!(requests(&engines), 1, "{reason}");
        end(&mut engines, reason, reason, "Done.");
        assert_eq!(requests(&engines), 0, "{reason}");
    }
}

#[test]
fn the_first_report_is_the_result_and_it_is_news_once() {
    let (mut engines, lead) = team();
    let worker = spawn(&mut engines, &lead, "w", None).unwrap();
    let task = show(&mut engines, &lead, "w").unwrap()["task"].clone();
    let done = json!({"taskId": task, "state": "TASK_STATE_COMPLETED"});
    assert_eq!(engines.ask(&worker, "task.update", done).unwrap_err(), "invalid_state");
    let steer = engines.send(&lead, "alice/w", "Too late.");
    let waiting =
        engines.begin(0, lead.conn, "worker.awaitNews", json!({"key": lead.key, "waitMs": 9_000}));
    engines.advance(8_000);
    assert_eq!(engines.answer(0, &waiting), None);

    end(&mut engines, "w", "exited", "first");
    end(&mut engines, "w", "stopped", "second");
    engines.input(0, DaemonInput::KeeperLost { task: task.as_str().unwrap().parse().unwrap() });
    assert_eq!(engines.answer(0, &waiting), Some(Ok(json!({"outcome": "news"}))));
    let news = engines.ask(&lead, "news.list", json!({})).unwrap()["entries"].clone();
    assert_eq!(news.as_array().unwrap().len(), 1, "{news}");
    let result = &news[0]["worker"]["result"];
    assert_eq!((&result["output"], &result["unread"]), (&json!("first"), &json!([steer])));
    engines.ask(&lead, "news.ack", json!({"ids": [task]})).unwrap();
    assert_eq!(
        engines.ask(&lead, "worker.awaitNews", json!({})),
        Ok(json!({"outcome": "no_workers"}))
    );
    let again = json!({"key": worker.key, "agent": "codex"});
    assert_eq!(engines.call(0, CONN, "session.register", again).unwrap_err(), "unknown_session");
}

#[test]
fn a_keeper_that_stays_away_after_a_restart_is_lost_with_its_last_output() {
    let (mut engines, lead) = team();
    spawn(&mut engines, &lead, "w", None).unwrap();
    let report = json!({"keeperKey": keeper("w"), "output": "so far", "cut": false});
    engines.call(0, CONN, "worker.report", report).unwrap();
    engines.configure(0, |_| {});
    let lead = engines.resume(&lead);
    assert_eq!(show(&mut engines, &lead, "w").unwrap()["state"], "running");
    engines.advance(6_000);
    let result = show(&mut engines, &lead, "w").unwrap()["result"].clone();
    assert_eq!((&result["reason"], &result["output"]), (&json!("lost"), &json!("so far")));
}

#[test]
fn each_scope_reaches_exactly_its_sessions_in_both_directions() {
    let scopes = ["none", "parent", "tree", "own", "team"];
    for (width, scope) in scopes.into_iter().enumerate() {
        let (mut engines, lead) = team();
        // Presence has no worker's name while somebody who is not trusted reads it.
        let trust = json!({"subject": {"person": "bob"}, "ask": "open", "trust": true});
        engines.call(0, CONN, "grant.set", trust).unwrap();
        let worker = spawn(&mut engines, &lead, "w", Some(scope)).unwrap();
        let others = [
            (0, "alice/cli@laptop", engines.session(0, "cli", json!({"agent": "cli"}))),
            (0, "alice/cli@desk", engines.session(1, "cli", json!({"agent": "cli"}))),
            (
                2,
                "alice/sibling@laptop",
                spawn(&mut engines, &lead, "sibling", Some("team")).unwrap(),
            ),
            (3, "alice/other@laptop", engines.session(0, "other", json!({}))),
            (3, "alice/far@desk", engines.session(1, "far", json!({}))),
            (4, "bob/api@desk", engines.session(2, "api", json!({}))),
        ];

        engines.advance(20_000);
        let seen = engines.ask(&others[5].2, "session.update", json!({})).and(engines.call(
            2,
            others[5].2.conn,
            "contacts.list",
            json!({}),
        ));
        assert_eq!(seen.unwrap().to_string().contains("alice/w@"), width >= 3, "{scope}");

        for (needed, address, other) in &others {
            let sent = write(&mut engines, &worker, address, Value::Null).map(drop);
            assert_eq!(
                sent,
                if width >= *needed { Ok(()) } else { Err("forbidden".into()) },
                "{scope} {address}"
            );
            let before = engines.texts(&worker).len();
            let _ = write(&mut engines, other, "alice/w@laptop", Value::Null);
            assert_eq!(
                engines.texts(&worker).len() - before,
                usize::from(width >= *needed),
                "{scope} {address}"
            );
        }

        assert_eq!(write(&mut engines, &worker, "alice/lead", Value::Null).is_ok(), width >= 1);
        assert_eq!(write(&mut engines, &worker, "bob", Value::Null).is_ok(), width >= 4);

        write(&mut engines, &worker, "alice", Value::Null).unwrap();
        let steer = engines.send(&lead, "alice/w", "Report.");
        write(&mut engines, &worker, "alice/lead", json!({"replyTo": steer})).unwrap();
    }
}

#[test]
fn a_tree_has_limits_and_an_agent_controls_only_its_descendants() {
    let (mut engines, lead) = team();
    let a = spawn(&mut engines, &lead, "a", Some("own")).unwrap();
    assert_eq!(spawn(&mut engines, &a, "b", Some("team")).err().unwrap(), "forbidden");
    let b = spawn(&mut engines, &a, "b", None).unwrap();
    let c = spawn(&mut engines, &b, "c", None).unwrap();
    let d = spawn(&mut engines, &c, "d", None).unwrap();
    assert_eq!(spawn(&mut engines, &d, "e", None).err().unwrap(), "forbidden");
    assert_eq!(show(&mut engines, &b, "a").unwrap_err(), "not_found");
    assert_eq!(engines.ask(&c, "worker.stop", json!({"names": ["b"]})).unwrap_err(), "not_found");
    engines.call(0, CONN, "worker.scope", json!({"name": "b", "scope": "parent"})).unwrap();
    let scopes =
        ["a", "b", "d"].map(|name| show(&mut engines, &lead, name).unwrap()["scope"].clone());
    assert_eq!(scopes, ["own", "parent", "parent"]);

    let watch = engines.begin(0, CONN, "worker.watch", json!({"keeperKey": keeper("d")}));
    end(&mut engines, "b", "exited", "");
    assert!(engines.answer(0, &watch).is_some(), "the descendants of an ended worker are stopped");
    assert_eq!(spawn(&mut engines, &c, "e", None).err().unwrap(), "invalid_state");
}

#[test]
fn a_relation_comes_from_the_daemons_rows_and_never_from_the_message() {
    let (mut engines, lead) = team();
    let a = spawn(&mut engines, &lead, "a", Some("team")).unwrap();
    let b = spawn(&mut engines, &a, "b", Some("team")).unwrap();
    let namesake = engines.session(2, "a", json!({}));
    let key = show(&mut engines, &a, "b").unwrap()["steerKey"].clone();
    let forged = json!({"metadata": {"relation": "parent", "steerKey": key, "urn:messaging:ext:reply:v1": {"required": true}}});
    for (from, relation) in
        [(&a, json!("parent")), (&lead, json!("ancestor")), (&namesake, Value::Null)]
    {
        let id = write(&mut engines, from, "alice/b@laptop", forged.clone()).unwrap()["envelopeId"]
            .clone();
        let item = engines.ask(&b, "inbox.get", json!({"id": id})).unwrap()["item"].clone();
        assert_eq!((&item["relation"], &item["requireReply"]), (&relation, &json!(true)), "{item}");
        assert_eq!(item["steerKey"] == key, relation == "parent");
    }
    // Bob is guarded, so his questions cannot keep the agent from stopping.
    let unanswered = |engines: &mut DaemonEngineFixture| {
        engines.ask(&b, "news.list", json!({"atStop": true})).unwrap()["unanswered"].clone()
    };
    let open = unanswered(&mut engines);
    assert_eq!(open.as_array().unwrap().len(), 2);
    write(&mut engines, &b, "alice/a@laptop", json!({"replyTo": open[0]["id"]})).unwrap();
    assert_eq!(unanswered(&mut engines)[0]["id"], open[1]["id"]);
}

#[test]
fn spawning_does_not_reset_the_causal_budget() {
    let (mut engines, lead) = team();
    engines.configure(0, |config| config.causal_limit = Some(4));
    engines.admin(0);
    let lead = engines.resume(&lead);
    let a = spawn(&mut engines, &lead, "a", None).unwrap();
    let b = spawn(&mut engines, &a, "b", None).unwrap();
    for _ in 0..2 {
        engines.ask(&b, "session.update", json!({})).unwrap();
        write(&mut engines, &b, "alice/a", Value::Null).unwrap();
    }
    for parent in [&lead, &a, &b] {
        assert_eq!(spawn(&mut engines, parent, "c", None).err().unwrap(), "loop_guard");
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE name = 'c'"), 0);
}

#[test]
fn nothing_waits_for_a_worker_that_has_ended() {
    let mut engines = DaemonEngineFixture::reserved(&[("alice", "laptop"), ("bob", "desk")]);
    engines.admin(0);
    let [lead, bob] = engines.sessions([(0, "lead"), (1, "api")]);
    let worker = spawn(&mut engines, &lead, "w", Some("team")).unwrap();
    let required = json!({"metadata": {"urn:messaging:ext:reply:v1": {"required": true}}});
    write(&mut engines, &worker, "alice/lead", required).unwrap();
    let held = engines.send(&bob, "alice/w@laptop", "Hello?");
    for (stage, waiting) in [("held", true), ("rejected", false)] {
        assert_eq!(engines.stage(&bob, &held).split(' ').next(), Some(stage));
        assert_eq!(engines.count(0, "SELECT count(*) FROM held"), i64::from(waiting));
        let news = engines.ask(&lead, "news.list", json!({"atStop": true})).unwrap();
        assert_eq!(news.get("unanswered").is_some(), waiting);
        end(&mut engines, "w", "exited", "");
    }
}

fn allow(
    engines: &mut DaemonEngineFixture,
    caller: &TestSessionHandle,
    agent: &str,
    other: &str,
    remove: bool,
) -> Result<Value, String> {
    engines.ask(
        caller,
        "scope.allow",
        json!({"agent": agent, "others": [other], "mutual": true, "remove": remove}),
    )
}

#[test]
fn an_ancestor_introduces_two_scoped_workers_until_either_is_narrowed_or_ends() {
    for undo in ["remove", "narrow", "end"] {
        let (mut engines, lead) = team();
        let [a, mut b, c] =
            ["a", "b", "c"].map(|name| spawn(&mut engines, &lead, name, Some("parent")).unwrap());
        assert_eq!(write(&mut engines, &a, "alice/b", json!({})).unwrap_err(), "forbidden");
        assert_eq!(allow(&mut engines, &a, "a", "b", false).unwrap_err(), "not_found");
        allow(&mut engines, &lead, "a", "b", false).unwrap();
        write(&mut engines, &a, "alice/b", json!({})).unwrap();
        write(&mut engines, &b, "alice/a", json!({})).unwrap();
        assert_eq!(write(&mut engines, &c, "alice/a", json!({})).unwrap_err(), "forbidden");
        match undo {
            "remove" => drop(allow(&mut engines, &lead, "b", "a", true).unwrap()),
            "narrow" => drop(
                engines
                    .call(0, CONN, "scope.set", json!({"agent": "a", "scope": "parent"}))
                    .unwrap(),
            ),
            _ => {
                end(&mut engines, "b", "exited", "");
                b = engines.session(0, "b", json!({}));
            }
        }
        assert_eq!(
            write(&mut engines, &a, "alice/b", json!({})).unwrap_err(),
            "forbidden",
            "{undo}"
        );
        assert_eq!(
            write(&mut engines, &b, "alice/a", json!({})).unwrap_err(),
            "forbidden",
            "{undo}"
        );
    }
}

#[test]
fn an_allow_list_never_reaches_further_than_the_agent_that_sets_it() {
    let (mut engines, lead) = team();
    engines.session(0, "other", json!({}));
    let middle = spawn(&mut engines, &lead, "middle", Some("tree")).unwrap();
    spawn(&mut engines, &lead, "closed", Some("parent")).unwrap();
    let leaf = spawn(&mut engines, &middle, "leaf", Some("none")).unwrap();
    for other in ["other", "closed", "nobody"] {
        for remove in [false, true] {
            assert_eq!(
                allow(&mut engines, &middle, "leaf", other, remove).unwrap_err(),
                "not_found"
            );
        }
    }
    allow(&mut engines, &lead, "middle", "closed", false).unwrap();
    assert_eq!(allow(&mut engines, &middle, "leaf", "closed", false).unwrap_err(), "forbidden");

    allow(&mut engines, &lead, "middle", "other", false).unwrap();
    allow(&mut engines, &middle, "leaf", "other", false).unwrap();
    write(&mut engines, &leaf, "alice/other", json!({})).unwrap();
    allow(&mut engines, &lead, "middle", "other", true).unwrap();
    assert_eq!(write(&mut engines, &leaf, "alice/other", json!({})).unwrap_err(), "forbidden");
}

#[test]
fn an_allow_list_has_at_most_64_agents() {
    let (mut engines, lead) = team();
    spawn(&mut engines, &lead, "w", Some("none")).unwrap();
    for number in 1..=65 {
        let name = format!("agent{number}");
        engines.session(0, &name, json!({}));
        let refusal = allow(&mut engines, &lead, "w", &name, false).err();
        assert_eq!(refusal.as_deref(), (number == 65).then_some("too_large"));
    }
}

#[test]
fn a_check_foresees_each_guard_that_refuses_the_second_recipient() {
    type Configure = fn(&mut crate::config::DaemonConfig);
    let guards: [(&str, Configure); 4] = [
        ("rate_limited", |config| config.quota.items = Some(2)),
        ("loop_guard", |config| config.local.per_pair = Some(2)),
        ("rate_limited", |config| config.local.per_minute = Some(3)),
        ("loop_guard", |config| config.causal_limit = Some(3)),
    ];
    for (code, configure) in guards {
        let (mut engines, lead) = team();
        engines.configure(0, configure);
        let lead = engines.resume(&lead);
        let [first, _] = engines.sessions([(0, "a"), (0, "b")]);
        let both = json!({"to": ["alice/a@laptop", "alice/b@laptop"], "bytes": 3});
        for _ in 0..2 {
            engines.ask(&lead, "msg.check", both.clone()).unwrap();
            engines.send(&lead, "alice/b", "Hi.");
        }
        assert_eq!(engines.ask(&lead, "msg.check", both).unwrap_err(), code);
        assert_eq!(engines.ask(&first, "inbox.list", json!({})).unwrap()["unread"], 0);
    }
}

#[test]
fn subagents_that_left_with_unread_mail_make_room_for_a_new_agent() {
    let (mut engines, lead) = team();
    engines.configure(0, |config| {
        config.causal_limit = None;
        config.local.per_minute = None;
    });
    let lead = engines.resume(&lead);
    for number in 0..205 {
        let name = format!("sub{number}");
        let subagent = engines.session(0, &name, json!({"parent": lead.key}));
        engines.send(&lead, &format!("alice/{name}"), "Too late.");
        engines.ask(&subagent, "session.unregister", json!({})).unwrap();
    }
    let agent = engines.session(0, "new", json!({}));
    write(&mut engines, &agent, "alice/lead", json!({})).unwrap();
}

#[test]
fn no_failed_write_ends_the_checks_of_a_worker_that_still_runs() {
    for_each_fault(|faults| {
        let (mut engines, lead) = team();
        spawn(&mut engines, &lead, "w", None).unwrap();
        let task =
            show(&mut engines, &lead, "w").unwrap()["task"].as_str().unwrap().parse().unwrap();
        engines.input(0, DaemonInput::IpcClosed { conn: crate::turn::input::ConnId(CONN) });

        engines.skip(1_000);
        engines.set_faults(0, faults.clone());
        engines.input(0, DaemonInput::KeeperLost { task });
        let steps = engines.heal_store(0);
        assert_eq!(show(&mut engines, &lead, "w").unwrap()["state"], "ended", "{faults:?}");
        steps
    });
}
