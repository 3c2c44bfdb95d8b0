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
    engines: &mut DaemonEngineFixture,
    parent: &TestSessionHandle,
    name: &str,
) -> Result<Value, String> {
    let mut next = run(parent, "other", &format!("{name}2"));
    next["scope"] = json!("team");
    let key = &run(parent, name, name)["keeperKey"];
    let params = json!({"keeperKey": key, "next": next, "version": env!("CARGO_PKG_VERSION")});
    engines.call(0, CONN, "worker.rest", params)
}

fn finished(engines: &mut DaemonEngineFixture, parent: &TestSessionHandle, name: &str) {
    engines.call(0, CONN, "worker.spawn", run(parent, name, name)).unwrap();
    assert_eq!(rest(engines, parent, name), Ok(json!({})));
    end(engines, name, "exited", "first");
}

fn person(engines: &mut DaemonEngineFixture, daemon: usize) -> TestSessionHandle {
    let key = "the-key-of-the-persons-mailbox".to_owned();
    let register = json!({"key": key, "agent": "cli", "name": "cli"});
    engines.call(daemon, PERSON, "session.register", register).unwrap();
    TestSessionHandle { daemon, conn: PERSON, key }
}

fn write(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    name: &str,
) -> Result<Value, String> {
    let params = json!({"to": format!("alice/{name}@server"), "parts": [{"text": "More."}], "idempotencyKey": name});
    let sent = engines.ask(from, "msg.send", params);
    engines.settle();
    Ok(sent?["results"][0].clone())
}

#[test]
fn only_the_persons_message_starts_one_new_run_with_the_old_rights() {
    let (mut engines, lead) = devices();
    finished(&mut engines, &lead, "w");
    let first = show(&mut engines, &lead, "w").unwrap();
    let remote_agent = engines.session(1, "far", json!({}));
    for other in [lead.clone(), remote_agent, person(&mut engines, 2), person(&mut engines, 3)] {
        let _ = write(&mut engines, &other, "w");
        assert_eq!(rest(&mut engines, &lead, "w"), Ok(json!({})), "{}", other.key);
    }

    let me = person(&mut engines, 0);
    let data = json!({"to": "alice/w", "parts": [{"text": "See."}, {"data": {}}]});
    assert_eq!(engines.ask(&me, "msg.send", data).unwrap_err(), "invalid_request");
    let task = write(&mut engines, &me, "w").unwrap()["taskId"].clone();
    assert_eq!(write(&mut engines, &me, "w").unwrap()["taskId"], task);

    // The keeper gets its order even if the daemon stops before it answers.
    engines.configure(0, |_| {});
    engines.admin(0);
    let order = rest(&mut engines, &lead, "w").unwrap();
    let new = &order["worker"];
    let facts = json!([order["prompt"], new["task"], new["name"], new["parent"], new["scope"]]);
    assert_eq!(facts, json!(["More.", task, "w", "cli", "parent"]));
    let lead = engines.resume(&lead);
    assert_eq!(show(&mut engines, &lead, "w"), Ok(first));
}

#[test]
fn an_approver_device_continues_a_worker_and_hears_how_it_ended() {
    for is_lost in [false, true] {
        let (mut engines, lead) = devices();
        let laptop = person(&mut engines, 1);
        engines.advance(10_000);
        finished(&mut engines, &lead, "w");
        write(&mut engines, &laptop, "w").unwrap();
        assert_eq!(rest(&mut engines, &lead, "w").unwrap()["prompt"], "More.");

        if !is_lost {
            end(&mut engines, "w2", "exited", "second");
        }
        engines.advance(10_000);
        let texts = engines.texts(&laptop);
        let expected = if is_lost { "was lost" } else { "second" };
        assert!(matches!(&texts[..], [only] if only.contains(expected)), "{texts:?}");
    }
}

#[test]
fn finished_worker_that_became_unresumable_stays_so_after_a_restart() {
    for cause in ["retire", "stop", "stop all", "day", "name", "parent", "limit"] {
        let (mut engines, lead) = devices();
        let me = person(&mut engines, 0);
        let parent = super::workers::spawn(&mut engines, &lead, "p", None).unwrap();
        finished(&mut engines, &parent, "w");
        let task = show(&mut engines, &me, "w").unwrap()["task"].clone();
        match cause {
            "retire" => drop(engines.ask(&me, "worker.retire", json!({"task": task}))),
            "stop" => drop(engines.ask(&me, "worker.stop", json!({"names": ["w"]}))),
            "stop all" => drop(engines.ask(&me, "worker.stop", json!({"names": [], "all": true}))),
            "day" => engines.doze(86_400_000),
            "name" => {
                engines.call(0, CONN, "worker.spawn", run(&lead, "w", "again")).unwrap();
                end(&mut engines, "again", "exited", "");
            }
            "parent" => end(&mut engines, "p", "exited", ""),
            _ => {
                for number in 0..16 {
                    finished(&mut engines, &lead, &format!("n{number}-"));
                }
            }
        }

        assert_eq!(write(&mut engines, &me, "w").unwrap_err(), "unknown_session", "{cause}");
        engines.configure(0, |_| {});
        engines.admin(0);
        assert_eq!(rest(&mut engines, &parent, "w").unwrap_err(), "invalid_state", "{cause}");
    }
}

#[test]
fn resumed_run_counts_against_the_worker_limit_and_can_be_retried() {
    let (mut engines, lead) = devices();
    engines.configure(0, |config| config.max_workers = 1);
    engines.admin(0);
    connect_person(&mut engines, 0);
    let lead = engines.resume(&lead);
    let me = person(&mut engines, 0);
    finished(&mut engines, &lead, "w");
    super::workers::spawn(&mut engines, &lead, "busy", None).unwrap();

    assert_eq!(write(&mut engines, &me, "w").unwrap_err(), "rate_limited");
    end(&mut engines, "busy", "exited", "");
    assert!(write(&mut engines, &me, "w").unwrap()["taskId"].is_string());
}

#[test]
fn unseen_steer_reaches_only_the_next_run_and_only_once() {
    let (mut engines, lead) = super::workers::team();
    let stranger = engines.session(0, "stranger", json!({}));
    // Runs `w` until it ends. Returns its task and the steers that it was shown.
    let play = |engines: &mut DaemonEngineFixture, parent, id: &str, continues: Option<&Value>| {
        let params = run(parent, "w", id);
        let worker =
            engines.call(0, CONN, "worker.spawn", params.clone()).unwrap()["worker"].take();
        let mut start = json!({"keeperKey": params["keeperKey"]});
        if let Some(task) = continues {
            start["continues"] = task.clone();
        }
        engines.call(0, CONN, "worker.start", start).unwrap();

        let key = params["workerKey"].as_str().unwrap().to_owned();
        let session = engines.resume(&TestSessionHandle { daemon: 0, conn: 0, key });
        let news = engines.ask(&session, "news.list", json!({})).unwrap();
        let items = news["entries"].as_array().unwrap().iter().map(|entry| &entry["item"]);
        let steers = items.filter(|item| item["steerKey"] == worker["steerKey"]).count();
        (worker["task"].clone(), steers)
    };

    let (first, _) = play(&mut engines, &lead, "first", None);
    engines.send(&lead, "alice/w", "Use 15%.");
    end(&mut engines, "first", "exited", "");

    let mut last = Value::Null;
    for (id, parent, continues, expected) in [
        ("namesake", &lead, None, 0),
        ("foreign", &stranger, Some(&first), 0),
        ("second", &lead, Some(&first), 1),
        ("repeated", &lead, Some(&first), 0),
    ] {
        let (task, steers) = play(&mut engines, parent, id, continues);
        assert_eq!(steers, expected, "{id}");
        end(&mut engines, id, "exited", "");
        if steers > 0 {
            last = task;
        }
    }
    // The second run ended before it acknowledged the steer.
    assert_eq!(play(&mut engines, &lead, "third", Some(&last)).1, 1);
}
