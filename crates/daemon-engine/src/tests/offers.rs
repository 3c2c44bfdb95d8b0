//! Offers: whose tasks get a worker, the queue, the hourly limit, and loops.

mod allowed;

use serde_json::{Value, json};

use super::approvals::{PERSON, SHELL};
use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::workers::end;
use crate::turn::input::{ClientProcessAncestry, SocketTier, SupervisedService};

const SERVER: usize = 0;
const LAPTOP: usize = 1;
/// A device under the same person's name that is not listed.
const TABLET: usize = 2;
const BOB: usize = 3;

const SERVICE: u64 = 9_000;
const KEY: &str = "the-key-of-the-offer-named-tests";
const OFFER: &str = "alice/tests@server";

fn open(bench: &mut DaemonEngineFixture, conn: u64, lineage: ClientProcessAncestry) {
    bench.open_client(SERVER, conn, SocketTier::Admin, lineage);
}

fn set(bench: &mut DaemonEngineFixture, devices: &[usize], agents: bool) -> Result<Value, String> {
    let devices: Vec<_> = devices.iter().map(|at| bench.machine(*at)).collect();
    let params =
        json!({"offerKey": KEY, "name": "tests", "devices": devices, "agents": agents, "max": 1});
    bench.call(SERVER, PERSON, "offer.set", params)
}

fn attach(bench: &mut DaemonEngineFixture, conn: u64) -> Result<Value, String> {
    let params = json!({"key": KEY, "agent": "offer", "tier": "push"});
    bench.call(SERVER, conn, "session.register", params)
}

fn serve(bench: &mut DaemonEngineFixture) -> TestSessionHandle {
    open(
        bench,
        SERVICE,
        ClientProcessAncestry {
            service: Some(SupervisedService::Offers),
            ..ClientProcessAncestry::default()
        },
    );
    attach(bench, SERVICE).unwrap();
    TestSessionHandle { daemon: SERVER, conn: SERVICE, key: KEY.to_owned() }
}

fn terminal(bench: &mut DaemonEngineFixture, at: usize) -> TestSessionHandle {
    bench.session(at, "cli", json!({"agent": "cli"}))
}

/// Returns four devices, and an offer of the server for the laptop and for Bob.
fn devices(agents: bool) -> (DaemonEngineFixture, TestSessionHandle) {
    let names = [("alice", "server"), ("alice", "laptop"), ("alice", "tablet"), ("bob", "desk")];
    let mut bench = DaemonEngineFixture::connected(&names);
    (0..names.len()).for_each(|at| bench.admin(at));
    open(
        &mut bench,
        PERSON,
        ClientProcessAncestry { host: Some(SHELL), ..ClientProcessAncestry::default() },
    );
    set(&mut bench, &[LAPTOP, BOB], agents).unwrap();
    let offer = serve(&mut bench);
    bench.advance(10_000);
    (bench, offer)
}

fn request(
    bench: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    mut params: Value,
) -> Result<Value, String> {
    params["kind"] = json!("task");
    params["parts"] = json!([{"text": "Fix it."}]);
    let sent = bench.ask(from, "msg.send", params)?;
    bench.settle();
    Ok(sent["results"][0]["taskId"].clone())
}

fn give(bench: &mut DaemonEngineFixture, from: &TestSessionHandle) -> Value {
    request(bench, from, json!({"to": OFFER})).unwrap()
}

fn screen(bench: &mut DaemonEngineFixture, offer: &TestSessionHandle) -> Value {
    let tasks = bench.ask(offer, "offer.tasks", json!({})).unwrap();
    bench.settle();
    tasks
}

/// Returns a task's state and status text, as its requester sees them.
fn status(bench: &mut DaemonEngineFixture, from: &TestSessionHandle, task: &Value) -> String {
    let status = &bench.ask(from, "task.get", json!({"taskId": task})).unwrap()["task"]["status"];
    format!("{} {}", status["state"], status["message"]["parts"][0]["text"])
}

fn start(bench: &mut DaemonEngineFixture, task: &Value, name: &str) -> Result<Value, String> {
    let key = format!("{} {}", task["id"].as_str().unwrap(), task["device"].as_str().unwrap());
    let params = json!({
        "key": KEY, "workerKey": format!("{name}-the-key-of-the-session-of-it"),
        "keeperKey": format!("{name}-the-key-of-the-keeper-of-it"), "name": name, "title": "Work.",
        "scope": "own", "idempotencyKey": key, "external": {"stoppable": true},
    });
    bench.call(SERVER, CONN, "worker.spawn", params)
}

#[track_caller]
fn assert_rejected(
    bench: &mut DaemonEngineFixture,
    offer: &TestSessionHandle,
    from: &TestSessionHandle,
    task: &Value,
    why: &str,
) {
    let id = json!({"id": task, "device": bench.machine(from.daemon)});
    assert_eq!(start(bench, &id, "forced").unwrap_err(), "invalid_state");
    assert_eq!(screen(bench, offer)["ready"], json!([]));
    let status = status(bench, from, task);
    assert!(status.contains("REJECTED") && status.contains(why), "{status}");
}

#[test]
fn a_terminals_task_gets_one_worker_that_extends_its_chain() {
    let (mut bench, offer) = devices(false);
    let laptop = terminal(&mut bench, LAPTOP);
    let task = give(&mut bench, &laptop);
    bench.advance(10_000);
    let ready = screen(&mut bench, &offer)["ready"][0].clone();
    assert_eq!(ready["id"], task);
    let worker = start(&mut bench, &ready, "w").unwrap()["worker"].clone();
    assert_eq!(start(&mut bench, &ready, "again").unwrap()["worker"]["name"], "w");
    let inner = bench.ask(&offer, "task.get", json!({"taskId": worker["task"]})).unwrap();
    let chain = json!(["alice/cli@laptop", OFFER, "alice/w@server"]);
    assert_eq!(inner["task"]["chain"]["addresses"], chain);
    assert_eq!(screen(&mut bench, &offer), json!({"started": [ready], "ready": [], "queued": 0}));
    assert!(status(&mut bench, &laptop, &task).contains("WORKING"));

    set(&mut bench, &[BOB], false).unwrap();
    assert_eq!(screen(&mut bench, &offer)["started"], json!([]));
    assert!(status(&mut bench, &laptop, &task).contains("may no longer"));
}

#[test]
fn an_unlisted_device_and_an_agent_start_nothing() {
    let (mut bench, offer) = devices(false);
    let tablet = terminal(&mut bench, TABLET);
    let task = give(&mut bench, &tablet);
    assert_rejected(&mut bench, &offer, &tablet, &task, "--from");

    let agent = bench.session(LAPTOP, "api", json!({}));
    bench.advance(10_000);
    let task = give(&mut bench, &agent);
    assert_rejected(&mut bench, &offer, &agent, &task, "--agents");
    set(&mut bench, &[LAPTOP], true).unwrap();
    let task = give(&mut bench, &agent);
    assert_eq!(screen(&mut bench, &offer)["ready"][0]["id"], task);
}

#[test]
fn an_agents_task_stays_refused_when_a_mailbox_takes_its_name() {
    let (mut bench, offer) = devices(false);
    let agent = bench.session(SERVER, "lead", json!({}));
    set(&mut bench, &[SERVER], false).unwrap();
    let worker = super::workers::spawn(&mut bench, &agent, "cli", Some("own")).unwrap();
    give(&mut bench, &worker);
    end(&mut bench, "cli", "exited", "");
    bench.advance(1);
    terminal(&mut bench, SERVER);
    assert_eq!(screen(&mut bench, &offer), json!({"started": [], "ready": [], "queued": 0}));
}

#[test]
fn a_listed_device_cannot_pass_on_the_task_of_an_unlisted_one() {
    let (mut bench, offer) = devices(true);
    let tablet = terminal(&mut bench, TABLET);
    let agent = bench.session(LAPTOP, "api", json!({}));
    let outer = request(&mut bench, &tablet, json!({"to": "alice/api@laptop"})).unwrap();
    let task =
        request(&mut bench, &agent, json!({"to": OFFER, "onBehalfOf": {"taskId": outer}})).unwrap();
    assert_rejected(&mut bench, &offer, &agent, &task, "--from");
}

#[test]
fn without_a_worktree_a_teammate_must_be_trusted_and_the_owner_is_not_asked() {
    let (mut bench, offer) = devices(true);
    let bob = terminal(&mut bench, BOB);
    grant_bob(&mut bench, json!({"ask": "request"}));
    let task = give(&mut bench, &bob);
    assert_eq!(held_id(&mut bench), Value::Null);
    assert_rejected(&mut bench, &offer, &bob, &task, "trusts");

    let until = bench.now.wall.plus(3_600_000);
    grant_bob(&mut bench, json!({"ask": "open", "trustedUntil": until}));
    let task = give(&mut bench, &bob);
    assert_eq!(screen(&mut bench, &offer)["ready"][0]["id"], task);
}

fn grant_bob(bench: &mut DaemonEngineFixture, mut params: Value) {
    params["subject"] = json!({"person": "bob"});
    bench.call(SERVER, PERSON, "grant.set", params).unwrap();
}

fn held_id(bench: &mut DaemonEngineFixture) -> Value {
    bench.call(SERVER, PERSON, "request.list", json!({})).unwrap()["requests"][0]["id"].clone()
}

#[test]
fn twenty_tasks_wait_in_order_and_thirty_workers_start_in_an_hour() {
    let (mut bench, offer) = devices(true);
    let laptop = terminal(&mut bench, LAPTOP);
    let mut waiting = std::collections::VecDeque::new();
    let add = |bench: &mut DaemonEngineFixture| {
        bench.advance(2_000);
        give(bench, &laptop)
    };
    (0..21).for_each(|_| waiting.push_back(add(&mut bench)));
    let extra = add(&mut bench);
    assert_eq!(screen(&mut bench, &offer)["queued"], 20);
    assert!(status(&mut bench, &laptop, &extra).contains("20 tasks are waiting"));
    for number in 0..30 {
        let ready = screen(&mut bench, &offer)["ready"].clone();
        assert_eq!(ready, json!([{"id": waiting.pop_front(), "device": bench.machine(LAPTOP)}]));
        start(&mut bench, &ready[0], &format!("w{number}")).unwrap();
        assert_eq!(screen(&mut bench, &offer)["ready"], json!([]));
        end(&mut bench, &format!("w{number}"), "exited", "");
        if number < 10 {
            waiting.push_back(add(&mut bench));
        }
    }
    for _ in 0..2 {
        assert_eq!(screen(&mut bench, &offer)["ready"], json!([]));
    }
    let notices = bench.call(SERVER, PERSON, "notice.list", json!({})).unwrap().to_string();
    assert_eq!(notices.matches("30 workers in an hour").count(), 1, "{notices}");
    bench.advance(3_600_000);
    assert_eq!(screen(&mut bench, &offer)["ready"][0]["id"], waiting[0]);
}

#[test]
fn plain_mail_and_anything_from_below_an_offer_are_refused() {
    let (mut bench, offer) = devices(true);
    let laptop = terminal(&mut bench, LAPTOP);
    let mail = json!({"to": OFFER, "parts": [{"text": "Hi."}]});
    assert_eq!(bench.ask(&laptop, "msg.send", mail).unwrap_err(), "refused");
    give(&mut bench, &laptop);
    let ready = screen(&mut bench, &offer)["ready"][0].clone();
    start(&mut bench, &ready, "w").unwrap();
    let key = "w-the-key-of-the-session-of-it".to_owned();
    let worker = bench.resume(&TestSessionHandle { daemon: SERVER, conn: 0, key });
    let below = super::workers::spawn(&mut bench, &worker, "below", Some("own")).unwrap();
    bench.session(LAPTOP, "api", json!({}));
    bench.advance(10_000);
    for from in [&worker, &below] {
        for to in [OFFER, "alice/unannounced@laptop"] {
            assert_eq!(request(&mut bench, from, json!({"to": to})).unwrap_err(), "forbidden");
        }
        request(&mut bench, from, json!({"to": "alice/api@laptop"})).unwrap();
    }
}

#[test]
fn an_offer_keeps_its_name_and_tasks_while_its_server_is_down() {
    let (mut bench, _) = devices(true);
    bench.restart(SERVER);
    bench.admin(SERVER);
    bench.doze(2 * 86_400_000);
    bench.session(SERVER, "tests", json!({}));
    assert_eq!(bench.count(SERVER, "SELECT count(*) FROM sessions WHERE name = 'tests-2'"), 1);
    assert_eq!(attach(&mut bench, CONN).unwrap_err(), "forbidden");
    let laptop = terminal(&mut bench, LAPTOP);
    let task = give(&mut bench, &laptop);
    let offer = serve(&mut bench);
    assert_eq!(screen(&mut bench, &offer)["ready"][0]["id"], task);

    bench.call(SERVER, CONN, "offer.remove", json!({"name": "tests"})).unwrap();
    bench.settle();
    assert!(status(&mut bench, &laptop, &task).contains("the offer was removed"));
    assert_eq!(attach(&mut bench, SERVICE).unwrap_err(), "forbidden");
}

#[test]
fn a_replaced_offer_has_its_new_key_and_list_and_keeps_its_tasks() {
    let (mut bench, offer) = devices(false);
    let laptop = terminal(&mut bench, LAPTOP);
    let task = give(&mut bench, &laptop);
    bench.advance(10_000);
    let ready = screen(&mut bench, &offer)["ready"][0].clone();
    start(&mut bench, &ready, "w").unwrap();

    let key = "the-second-key-of-the-offer-named-tests";
    for (device, started) in [(LAPTOP, 1), (TABLET, 0)] {
        let devices = [bench.machine(device)];
        let params = json!({"offerKey": key, "name": "tests", "devices": devices, "agents": false, "max": 2});
        bench.call(SERVER, PERSON, "offer.set", params).unwrap();
        let register = json!({"key": key, "agent": "offer", "tier": "push"});
        bench.call(SERVER, SERVICE, "session.register", register).unwrap();
        let offer = TestSessionHandle { daemon: SERVER, conn: SERVICE, key: key.to_owned() };
        assert_eq!(screen(&mut bench, &offer)["started"].as_array().unwrap().len(), started);
    }
    assert!(status(&mut bench, &laptop, &task).contains("CANCELED"));
    assert_eq!(attach(&mut bench, SERVICE).unwrap_err(), "forbidden");
}

#[test]
fn only_the_person_makes_an_offer_and_no_agent_poses_as_a_terminal() {
    let (mut bench, _) = devices(false);
    let params = json!({"offerKey": KEY, "name": "x", "devices": [bench.machine(TABLET)], "agents": true, "max": 1});
    assert_eq!(bench.call(SERVER, CONN, "offer.set", params).unwrap_err(), "forbidden");
    let lineage = ClientProcessAncestry::default();
    bench.open_client(LAPTOP, SERVICE, SocketTier::Agent, lineage);
    for kind in ["cli", "offer"] {
        let params = json!({"key": "k".repeat(22), "agent": kind});
        let refused = bench.call(LAPTOP, SERVICE, "session.register", params);
        assert_eq!(refused.unwrap_err(), "forbidden");
    }
}

#[test]
fn the_person_is_notified_of_each_end_of_their_own_task_but_a_cancel() {
    let (mut bench, offer) = devices(true);
    let person = terminal(&mut bench, LAPTOP);
    let agent = bench.session(LAPTOP, "api", json!({}));
    for (from, state, outcome) in [
        (&person, "COMPLETED", Some("is done")),
        (&person, "FAILED", Some("failed")),
        (&person, "REJECTED", Some("was rejected")),
        (&person, "CANCELED", None),
        (&person, "WORKING", None),
        (&agent, "COMPLETED", None),
    ] {
        let task = give(&mut bench, from);
        let update = json!({"taskId": task, "state": format!("TASK_STATE_{state}")});
        bench.ask(&offer, "task.update", update).unwrap();
        bench.settle();
        let titles: Vec<_> = bench.daemons[LAPTOP]
            .notified
            .drain(..)
            .map(|notification| notification.title)
            .collect();
        let expected = outcome.map(|outcome| format!("Your task for alice/tests {outcome}"));
        assert_eq!(titles, expected.into_iter().collect::<Vec<_>>(), "{state}");
    }
}

#[test]
fn an_offer_that_the_file_lacks_is_named_and_its_tasks_are_refused() {
    let file = |name: &str, key: &str| {
        Some(serde_json::from_value::<crate::OfferKeys>(json!({name: key})).unwrap())
    };
    let empty = Some(crate::OfferKeys::new());
    for (is_restore, stored, off) in [
        (true, file("tests", KEY), &[][..]),
        (true, empty.clone(), &["tests"]),
        (true, None, &["tests"]),
        (true, file("tests", "the-key-of-a-later-offer-of-that-name"), &["tests"]),
        (true, file("later", KEY), &["tests", "later"]),
        (false, file("tests", KEY), &[]),
        (false, None, &[]),
        (false, empty, &["tests"]),
    ] {
        let case = format!("{is_restore} {stored:?}");
        let (mut bench, _) = devices(true);
        let laptop = terminal(&mut bench, LAPTOP);
        let queued = give(&mut bench, &laptop);
        bench.daemons[SERVER].offers = stored;
        match is_restore {
            true => bench.restore(SERVER),
            false => bench.configure(SERVER, |_| ()),
        }
        bench.advance(60_000);

        let alerts = bench.turned_off(SERVER);
        let named: Vec<_> = alerts.iter().map(|text| text.split(' ').nth(2).unwrap()).collect();
        assert_eq!(named, off, "{case}");
        let is_off = !off.is_empty();
        assert_eq!(status(&mut bench, &laptop, &queued).contains("CANCELED"), is_off, "{case}");
        let next = request(&mut bench, &laptop, json!({"to": OFFER}));
        let waits = next.is_ok_and(|task| status(&mut bench, &laptop, &task).contains("SUBMITTED"));
        assert_eq!(waits, !is_off, "{case}");

        open(
            &mut bench,
            PERSON,
            ClientProcessAncestry { host: Some(SHELL), ..ClientProcessAncestry::default() },
        );
        let key = "n".repeat(32);
        let devices = [bench.machine(LAPTOP)];
        let again =
            json!({"offerKey": key, "name": "tests", "devices": devices, "agents": true, "max": 1});
        bench.call(SERVER, PERSON, "offer.set", again).unwrap();
        assert!(!bench.turned_off(SERVER).concat().contains("tests"), "{case}");
    }
}
