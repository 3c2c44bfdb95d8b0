//! Offers: whose tasks get a worker, the queue, the hourly limit, and loops.

mod allowed;

use serde_json::{Value, json};

use super::approvals::PERSON;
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

fn open(engines: &mut DaemonEngineFixture, conn: u64, lineage: ClientProcessAncestry) {
    engines.open_client(SERVER, conn, SocketTier::Admin, lineage);
}

fn set(
    engines: &mut DaemonEngineFixture,
    devices: &[usize],
    agents: bool,
) -> Result<Value, String> {
    let devices: Vec<_> = devices.iter().map(|at| engines.machine(*at)).collect();
    let params =
        json!({"offerKey": KEY, "name": "tests", "devices": devices, "agents": agents, "max": 1});
    engines.call(SERVER, PERSON, "offer.set", params)
}

fn attach(engines: &mut DaemonEngineFixture, conn: u64) -> Result<Value, String> {
    let params = json!({"key": KEY, "agent": "offer", "tier": "push"});
    engines.call(SERVER, conn, "session.register", params)
}

fn serve(engines: &mut DaemonEngineFixture) -> TestSessionHandle {
    open(
        engines,
        SERVICE,
        ClientProcessAncestry {
            service: Some(SupervisedService::Offers),
            ..ClientProcessAncestry::default()
        },
    );
    attach(engines, SERVICE).unwrap();
    TestSessionHandle { daemon: SERVER, conn: SERVICE, key: KEY.to_owned() }
}

fn terminal(engines: &mut DaemonEngineFixture, at: usize) -> TestSessionHandle {
    engines.session(at, "cli", json!({"agent": "cli"}))
}

/// Returns four devices, and an offer of the server for the laptop and for Bob.
fn devices(agents: bool) -> (DaemonEngineFixture, TestSessionHandle) {
    let names = [("alice", "server"), ("alice", "laptop"), ("alice", "tablet"), ("bob", "desk")];
    let mut engines = DaemonEngineFixture::connected(&names);
    for at in 0..names.len() {
        engines.admin(at);
    }
    open(
        &mut engines,
        PERSON,
        ClientProcessAncestry { shows_person: true, ..ClientProcessAncestry::default() },
    );
    set(&mut engines, &[LAPTOP, BOB], agents).unwrap();
    let offer = serve(&mut engines);
    engines.advance(10_000);
    (engines, offer)
}

fn request(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    mut params: Value,
) -> Result<Value, String> {
    params["kind"] = json!("task");
    params["parts"] = json!([{"text": "Fix it."}]);
    let sent = engines.ask(from, "msg.send", params)?;
    engines.settle();
    Ok(sent["results"][0]["taskId"].clone())
}

fn give(engines: &mut DaemonEngineFixture, from: &TestSessionHandle) -> Value {
    request(engines, from, json!({"to": OFFER})).unwrap()
}

fn screen(engines: &mut DaemonEngineFixture, offer: &TestSessionHandle) -> Value {
    let tasks = engines.ask(offer, "offer.tasks", json!({})).unwrap();
    engines.settle();
    tasks
}

/// Returns a task's state and status text, as its requester sees them.
fn status(engines: &mut DaemonEngineFixture, from: &TestSessionHandle, task: &Value) -> String {
    let status = &engines.ask(from, "task.get", json!({"taskId": task})).unwrap()["task"]["status"];
    format!("{} {}", status["state"], status["message"]["parts"][0]["text"])
}

fn start(engines: &mut DaemonEngineFixture, task: &Value, name: &str) -> Result<Value, String> {
    start_with_key(engines, KEY, task, name)
}

fn start_with_key(
    engines: &mut DaemonEngineFixture,
    offer_key: &str,
    task: &Value,
    name: &str,
) -> Result<Value, String> {
    let key = format!("{} {}", task["id"].as_str().unwrap(), task["device"].as_str().unwrap());
    let params = json!({
        "key": offer_key, "workerKey": format!("{name}-the-key-of-the-session-of-it"),
        "keeperKey": format!("{name}-the-key-of-the-keeper-of-it"), "name": name, "title": "Work.",
        "scope": "own", "idempotencyKey": key, "external": {"stoppable": true},
    });
    engines.call(SERVER, CONN, "worker.spawn", params)
}

#[track_caller]
fn assert_rejected(
    engines: &mut DaemonEngineFixture,
    offer: &TestSessionHandle,
    from: &TestSessionHandle,
    task: &Value,
    why: &str,
) {
    let id = json!({"id": task, "device": engines.machine(from.daemon)});
    assert_eq!(start(engines, &id, "forced").unwrap_err(), "invalid_state");
    assert_eq!(screen(engines, offer)["ready"], json!([]));
    let status = status(engines, from, task);
    assert!(status.contains("REJECTED") && status.contains(why), "{status}");
}

#[test]
fn a_terminals_task_gets_one_worker_that_extends_its_chain() {
    let (mut engines, offer) = devices(false);
    let laptop = terminal(&mut engines, LAPTOP);
    let task = give(&mut engines, &laptop);
    engines.advance(10_000);
    let ready = screen(&mut engines, &offer)["ready"][0].clone();
    assert_eq!(ready["id"], task);
    let worker = start(&mut engines, &ready, "w").unwrap()["worker"].clone();
    assert_eq!(start(&mut engines, &ready, "again").unwrap()["worker"]["name"], "w");
    let inner = engines.ask(&offer, "task.get", json!({"taskId": worker["task"]})).unwrap();
    let chain = json!(["alice/cli@laptop", OFFER, "alice/w@server"]);
    assert_eq!(inner["task"]["chain"]["addresses"], chain);
    assert_eq!(screen(&mut engines, &offer), json!({"started": [ready], "ready": [], "queued": 0}));
    assert!(status(&mut engines, &laptop, &task).contains("WORKING"));

    set(&mut engines, &[BOB], false).unwrap();
    assert_eq!(screen(&mut engines, &offer)["started"], json!([]));
    assert!(status(&mut engines, &laptop, &task).contains("may no longer"));
}

#[test]
fn an_unlisted_device_and_an_agent_start_nothing() {
    let (mut engines, offer) = devices(false);
    let tablet = terminal(&mut engines, TABLET);
    let task = give(&mut engines, &tablet);
    assert_rejected(&mut engines, &offer, &tablet, &task, "--from");

    let agent = engines.session(LAPTOP, "api", json!({}));
    engines.advance(10_000);
    let task = give(&mut engines, &agent);
    assert_rejected(&mut engines, &offer, &agent, &task, "--agents");
    set(&mut engines, &[LAPTOP], true).unwrap();
    let task = give(&mut engines, &agent);
    assert_eq!(screen(&mut engines, &offer)["ready"][0]["id"], task);
}

#[test]
fn an_agents_task_stays_refused_when_a_mailbox_takes_its_name() {
    let (mut engines, offer) = devices(false);
    let agent = engines.session(SERVER, "lead", json!({}));
    set(&mut engines, &[SERVER], false).unwrap();
    let worker = super::workers::spawn(&mut engines, &agent, "cli", Some("own")).unwrap();
    give(&mut engines, &worker);
    end(&mut engines, "cli", "exited", "");
    engines.advance(1);
    terminal(&mut engines, SERVER);
    assert_eq!(screen(&mut engines, &offer), json!({"started": [], "ready": [], "queued": 0}));
}

#[test]
fn a_listed_device_cannot_pass_on_the_task_of_an_unlisted_one() {
    let (mut engines, offer) = devices(true);
    let tablet = terminal(&mut engines, TABLET);
    let agent = engines.session(LAPTOP, "api", json!({}));
    let outer = request(&mut engines, &tablet, json!({"to": "alice/api@laptop"})).unwrap();
    let task = request(&mut engines, &agent, json!({"to": OFFER, "onBehalfOf": {"taskId": outer}}))
        .unwrap();
    assert_rejected(&mut engines, &offer, &agent, &task, "--from");
}

#[test]
fn without_a_worktree_a_teammate_must_be_trusted_and_the_owner_is_not_asked() {
    let (mut engines, offer) = devices(true);
    let bob = terminal(&mut engines, BOB);
    grant_bob(&mut engines, json!({"ask": "request"}));
    let task = give(&mut engines, &bob);
    assert_eq!(held_id(&mut engines), Value::Null);
    assert_rejected(&mut engines, &offer, &bob, &task, "trusts");

    let until = engines.now.wall.plus(3_600_000);
    grant_bob(&mut engines, json!({"ask": "open", "trustedUntil": until}));
    let task = give(&mut engines, &bob);
    assert_eq!(screen(&mut engines, &offer)["ready"][0]["id"], task);
}

fn grant_bob(engines: &mut DaemonEngineFixture, mut params: Value) {
    params["subject"] = json!({"person": "bob"});
    engines.call(SERVER, PERSON, "grant.set", params).unwrap();
}

fn held_id(engines: &mut DaemonEngineFixture) -> Value {
    engines.call(SERVER, PERSON, "request.list", json!({})).unwrap()["requests"][0]["id"].clone()
}

#[test]
fn twenty_tasks_wait_in_order_and_thirty_workers_start_in_an_hour() {
    let (mut engines, offer) = devices(true);
    let laptop = terminal(&mut engines, LAPTOP);
    let mut waiting = std::collections::VecDeque::new();
    let add = |engines: &mut DaemonEngineFixture| {
        engines.advance(2_000);
        give(engines, &laptop)
    };
    for _ in 0..21 {
        waiting.push_back(add(&mut engines));
    }
    let extra = add(&mut engines);
    assert_eq!(screen(&mut engines, &offer)["queued"], 20);
    assert!(status(&mut engines, &laptop, &extra).contains("20 tasks are waiting"));
    for number in 0..30 {
        let ready = screen(&mut engines, &offer)["ready"].clone();
        assert_eq!(ready, json!([{"id": waiting.pop_front(), "device": engines.machine(LAPTOP)}]));
        start(&mut engines, &ready[0], &format!("w{number}")).unwrap();
        assert_eq!(screen(&mut engines, &offer)["ready"], json!([]));
        end(&mut engines, &format!("w{number}"), "exited", "");
        if number < 10 {
            waiting.push_back(add(&mut engines));
        }
    }
    for _ in 0..2 {
        assert_eq!(screen(&mut engines, &offer)["ready"], json!([]));
    }
    let notices = engines.call(SERVER, PERSON, "notice.list", json!({})).unwrap().to_string();
    assert_eq!(notices.matches("30 workers in an hour").count(), 1, "{notices}");
    engines.advance(3_600_000);
    assert_eq!(screen(&mut engines, &offer)["ready"][0]["id"], waiting[0]);
}

#[test]
fn plain_mail_and_anything_from_below_an_offer_are_refused() {
    let (mut engines, offer) = devices(true);
    let laptop = terminal(&mut engines, LAPTOP);
    let mail = json!({"to": OFFER, "parts": [{"text": "Hi."}]});
    assert_eq!(engines.ask(&laptop, "msg.send", mail).unwrap_err(), "refused");
    give(&mut engines, &laptop);
    let ready = screen(&mut engines, &offer)["ready"][0].clone();
    start(&mut engines, &ready, "w").unwrap();
    let key = "w-the-key-of-the-session-of-it".to_owned();
    let worker = engines.resume(&TestSessionHandle { daemon: SERVER, conn: 0, key });
    let below = super::workers::spawn(&mut engines, &worker, "below", Some("own")).unwrap();
    engines.session(LAPTOP, "api", json!({}));
    engines.advance(10_000);
    for from in [&worker, &below] {
        for to in [OFFER, "alice/unannounced@laptop"] {
            assert_eq!(request(&mut engines, from, json!({"to": to})).unwrap_err(), "forbidden");
        }
        request(&mut engines, from, json!({"to": "alice/api@laptop"})).unwrap();
    }
}

#[test]
fn an_offer_keeps_its_name_and_tasks_while_its_server_is_down() {
    let (mut engines, _) = devices(true);
    engines.restart(SERVER);
    engines.admin(SERVER);
    engines.doze(2 * 86_400_000);
    engines.session(SERVER, "tests", json!({}));
    assert_eq!(engines.count(SERVER, "SELECT count(*) FROM sessions WHERE name = 'tests-2'"), 1);
    assert_eq!(attach(&mut engines, CONN).unwrap_err(), "forbidden");
    let laptop = terminal(&mut engines, LAPTOP);
    let task = give(&mut engines, &laptop);
    let offer = serve(&mut engines);
    assert_eq!(screen(&mut engines, &offer)["ready"][0]["id"], task);

    engines.call(SERVER, CONN, "offer.remove", json!({"name": "tests"})).unwrap();
    engines.settle();
    assert!(status(&mut engines, &laptop, &task).contains("the offer was removed"));
    assert_eq!(attach(&mut engines, SERVICE).unwrap_err(), "forbidden");
}

#[test]
fn a_replaced_offer_has_its_new_key_and_list_and_keeps_its_tasks() {
    let (mut engines, offer) = devices(false);
    let laptop = terminal(&mut engines, LAPTOP);
    let task = give(&mut engines, &laptop);
    engines.advance(10_000);
    let ready = screen(&mut engines, &offer)["ready"][0].clone();
    start(&mut engines, &ready, "w").unwrap();

    let key = "the-second-key-of-the-offer-named-tests";
    for (device, started) in [(LAPTOP, 1), (TABLET, 0)] {
        let devices = [engines.machine(device)];
        let params = json!({"offerKey": key, "name": "tests", "devices": devices, "agents": false, "max": 2});
        engines.call(SERVER, PERSON, "offer.set", params).unwrap();
        let register = json!({"key": key, "agent": "offer", "tier": "push"});
        engines.call(SERVER, SERVICE, "session.register", register).unwrap();
        let offer = TestSessionHandle { daemon: SERVER, conn: SERVICE, key: key.to_owned() };
        assert_eq!(screen(&mut engines, &offer)["started"].as_array().unwrap().len(), started);
    }
    assert!(status(&mut engines, &laptop, &task).contains("CANCELED"));
    assert_eq!(attach(&mut engines, SERVICE).unwrap_err(), "forbidden");
}

#[test]
fn only_the_person_makes_an_offer_and_no_agent_poses_as_a_terminal() {
    let (mut engines, _) = devices(false);
    let params = json!({"offerKey": KEY, "name": "x", "devices": [engines.machine(TABLET)], "agents": true, "max": 1});
    assert_eq!(engines.call_as_script(SERVER, "offer.set", params).unwrap_err(), "forbidden");
    let lineage = ClientProcessAncestry::default();
    engines.open_client(LAPTOP, SERVICE, SocketTier::Agent, lineage);
    for kind in ["cli", "offer"] {
        let params = json!({"key": "k".repeat(22), "agent": kind});
        let refused = engines.call(LAPTOP, SERVICE, "session.register", params);
        assert_eq!(refused.unwrap_err(), "forbidden");
    }
}

#[test]
fn the_person_is_notified_of_each_end_of_their_own_task_but_a_cancel() {
    let (mut engines, offer) = devices(true);
    let person = terminal(&mut engines, LAPTOP);
    let agent = engines.session(LAPTOP, "api", json!({}));
    for (from, state, outcome) in [
        (&person, "COMPLETED", Some("is done")),
        (&person, "FAILED", Some("failed")),
        (&person, "REJECTED", Some("was rejected")),
        (&person, "CANCELED", None),
        (&person, "WORKING", None),
        (&agent, "COMPLETED", None),
    ] {
        let task = give(&mut engines, from);
        let update = json!({"taskId": task, "state": format!("TASK_STATE_{state}")});
        engines.ask(&offer, "task.update", update).unwrap();
        engines.settle();
        let titles: Vec<_> = engines.daemons[LAPTOP]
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
        let (mut engines, _) = devices(true);
        let laptop = terminal(&mut engines, LAPTOP);
        let queued = give(&mut engines, &laptop);
        engines.daemons[SERVER].offers = stored;
        if is_restore {
            engines.restore(SERVER)
        } else {
            engines.configure(SERVER, |_| ())
        }
        engines.advance(60_000);

        let alerts = engines.turned_off(SERVER);
        let named: Vec<_> = alerts.iter().map(|text| text.split(' ').nth(2).unwrap()).collect();
        assert_eq!(named, off, "{case}");
        let is_off = !off.is_empty();
        assert_eq!(status(&mut engines, &laptop, &queued).contains("CANCELED"), is_off, "{case}");
        let next = request(&mut engines, &laptop, json!({"to": OFFER}));
        let waits =
            next.is_ok_and(|task| status(&mut engines, &laptop, &task).contains("SUBMITTED"));
        assert_eq!(waits, !is_off, "{case}");

        open(
            &mut engines,
            PERSON,
            ClientProcessAncestry { shows_person: true, ..ClientProcessAncestry::default() },
        );
        let key = "n".repeat(32);
        let devices = [engines.machine(LAPTOP)];
        let again =
            json!({"offerKey": key, "name": "tests", "devices": devices, "agents": true, "max": 1});
        engines.call(SERVER, PERSON, "offer.set", again).unwrap();
        assert!(!engines.turned_off(SERVER).concat().contains("tests"), "{case}");
    }
}
