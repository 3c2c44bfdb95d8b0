//! Continuing a finished worker: who may, what the new run is, and what ends a rest.

use serde_json::{Value, json};

use super::approvals::PERSON;
use super::approvers::{connect_person, devices};
use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::workers::{end, show};

fn run(parent: &TestSessionHandle, name: &str, run: &str) -> Value {
    json!({
        "key": parent.key, "workerKey": format!("{run}-the-key-of-the-session-of-it"), "name": name, "title": "Work.",
        "keeperKey": format!("{run}-the-key-of-the-keeper-of-it"), "harness": "codex", "scope": "parent",
    })
}

/// Offers a keeper for the run `NAME2`, which asks for more than the last run had.
fn rest(
    bench: &mut DaemonEngineFixture,
    parent: &TestSessionHandle,
    name: &str,
) -> Result<Value, String> {
    let mut next = run(parent, "other", &format!("{name}2"));
    next["scope"] = json!("team");
    let key = &run(parent, name, name)["keeperKey"];
    let params = json!({"keeperKey": key, "next": next, "version": env!("CARGO_PKG_VERSION")});
    bench.call(0, CONN, "worker.rest", params)
}

fn finished(bench: &mut DaemonEngineFixture, parent: &TestSessionHandle, name: &str) {
    bench.call(0, CONN, "worker.spawn", run(parent, name, name)).unwrap();
    assert_eq!(rest(bench, parent, name), Ok(json!({})));
    end(bench, name, "exited", "first");
}

fn person(bench: &mut DaemonEngineFixture, daemon: usize) -> TestSessionHandle {
    let key = "the-key-of-the-persons-mailbox".to_owned();
    let register = json!({"key": key, "agent": "cli", "name": "cli"});
    bench.call(daemon, PERSON, "session.register", register).unwrap();
    TestSessionHandle { daemon, conn: PERSON, key }
}

fn write(
    bench: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    name: &str,
) -> Result<Value, String> {
    let params = json!({"to": format!("alice/{name}@server"), "parts": [{"text": "More."}], "idempotencyKey": name});
    let sent = bench.ask(from, "msg.send", params);
    bench.settle();
    Ok(sent?["results"][0].clone())
}

#[test]
fn only_the_persons_message_starts_one_new_run_with_the_old_rights() {
    let (mut bench, lead) = devices();
    finished(&mut bench, &lead, "w");
    let first = show(&mut bench, &lead, "w").unwrap();
    let posing = bench.session(0, "posing", json!({"agent": "cli"}));
    let remote_agent = bench.session(1, "far", json!({}));
    for other in [lead.clone(), posing, remote_agent, person(&mut bench, 2), person(&mut bench, 3)]
    {
        let _ = write(&mut bench, &other, "w");
        assert_eq!(rest(&mut bench, &lead, "w"), Ok(json!({})), "{}", other.key);
    }

    let me = person(&mut bench, 0);
    let data = json!({"to": "alice/w", "parts": [{"text": "See."}, {"data": {}}]});
    assert_eq!(bench.ask(&me, "msg.send", data).unwrap_err(), "invalid_request");
    let task = write(&mut bench, &me, "w").unwrap()["taskId"].clone();
    assert_eq!(write(&mut bench, &me, "w").unwrap()["taskId"], task);

    // The keeper gets its order even if the daemon stops before it answers.
    bench.configure(0, |_| {});
    bench.admin(0);
    let order = rest(&mut bench, &lead, "w").unwrap();
    let new = &order["worker"];
    let facts = json!([order["prompt"], new["task"], new["name"], new["parent"], new["scope"]]);
    assert_eq!(facts, json!(["More.", task, "w", "cli", "parent"]));
    let lead = bench.resume(&lead);
    assert_eq!(show(&mut bench, &lead, "w"), Ok(first));
}

#[test]
fn an_approver_device_continues_a_worker_and_hears_how_it_ended() {
    for is_lost in [false, true] {
        let (mut bench, lead) = devices();
        let laptop = person(&mut bench, 1);
        bench.advance(10_000);
        finished(&mut bench, &lead, "w");
        write(&mut bench, &laptop, "w").unwrap();
        assert_eq!(rest(&mut bench, &lead, "w").unwrap()["prompt"], "More.");

        if !is_lost {
            end(&mut bench, "w2", "exited", "second");
        }
        bench.advance(10_000);
        let texts = bench.texts(&laptop);
        let expected = if is_lost { "was lost" } else { "second" };
        assert!(matches!(&texts[..], [only] if only.contains(expected)), "{texts:?}");
    }
}

#[test]
fn finished_worker_that_became_unresumable_stays_so_after_a_restart() {
    for cause in ["retire", "stop", "stop all", "day", "name", "parent", "limit"] {
        let (mut bench, lead) = devices();
        let me = person(&mut bench, 0);
        let parent = super::workers::spawn(&mut bench, &lead, "p", None).unwrap();
        finished(&mut bench, &parent, "w");
        let task = show(&mut bench, &me, "w").unwrap()["task"].clone();
        match cause {
            "retire" => drop(bench.ask(&me, "worker.retire", json!({"task": task}))),
            "stop" => drop(bench.ask(&me, "worker.stop", json!({"names": ["w"]}))),
            "stop all" => drop(bench.ask(&me, "worker.stop", json!({"names": [], "all": true}))),
            "day" => bench.doze(86_400_000),
            "name" => {
                bench.call(0, CONN, "worker.spawn", run(&lead, "w", "again")).unwrap();
                end(&mut bench, "again", "exited", "");
            }
            "parent" => end(&mut bench, "p", "exited", ""),
            _ => (0..16).for_each(|number| finished(&mut bench, &lead, &format!("n{number}-"))),
        }

        assert_eq!(write(&mut bench, &me, "w").unwrap_err(), "unknown_session", "{cause}");
        bench.configure(0, |_| {});
        bench.admin(0);
        assert_eq!(rest(&mut bench, &parent, "w").unwrap_err(), "invalid_state", "{cause}");
    }
}

#[test]
fn resumed_run_counts_against_the_worker_limit_and_can_be_retried() {
    let (mut bench, lead) = devices();
    bench.configure(0, |config| config.max_workers = 1);
    bench.admin(0);
    connect_person(&mut bench, 0);
    let lead = bench.resume(&lead);
    let me = person(&mut bench, 0);
    finished(&mut bench, &lead, "w");
    super::workers::spawn(&mut bench, &lead, "busy", None).unwrap();

    assert_eq!(write(&mut bench, &me, "w").unwrap_err(), "rate_limited");
    end(&mut bench, "busy", "exited", "");
    assert!(write(&mut bench, &me, "w").unwrap()["taskId"].is_string());
}

#[test]
fn unseen_steer_reaches_only_the_next_run_and_only_once() {
    let (mut bench, lead) = super::workers::team();
    let stranger = bench.session(0, "stranger", json!({}));
    // Runs `w` until it ends. Returns its task and the steers that it was shown.
    let play = |bench: &mut DaemonEngineFixture, parent, id: &str, continues: Option<&Value>| {
        let params = run(parent, "w", id);
        let worker = bench.call(0, CONN, "worker.spawn", params.clone()).unwrap()["worker"].take();
        let mut start = json!({"keeperKey": params["keeperKey"]});
        if let Some(task) = continues {
            start["continues"] = task.clone();
        }
        bench.call(0, CONN, "worker.start", start).unwrap();

        let key = params["workerKey"].as_str().unwrap().to_owned();
        let session = bench.resume(&TestSessionHandle { daemon: 0, conn: 0, key });
        let news = bench.ask(&session, "news.list", json!({})).unwrap();
        let items = news["entries"].as_array().unwrap().iter().map(|entry| &entry["item"]);
        let steers = items.filter(|item| item["steerKey"] == worker["steerKey"]).count();
        (worker["task"].clone(), steers)
    };

    let (first, _) = play(&mut bench, &lead, "first", None);
    bench.send(&lead, "alice/w", "Use 15%.");
    end(&mut bench, "first", "exited", "");

    let mut last = Value::Null;
    for (id, parent, continues, expected) in [
        ("namesake", &lead, None, 0),
        ("foreign", &stranger, Some(&first), 0),
        ("second", &lead, Some(&first), 1),
        ("repeated", &lead, Some(&first), 0),
    ] {
        let (task, steers) = play(&mut bench, parent, id, continues);
        assert_eq!(steers, expected, "{id}");
        end(&mut bench, id, "exited", "");
        if steers > 0 {
            last = task;
        }
    }
    // The second run ended before it acknowledged the steer.
    assert_eq!(play(&mut bench, &lead, "third", Some(&last)).1, 1);
}
