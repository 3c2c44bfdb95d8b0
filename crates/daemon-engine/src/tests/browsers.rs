//! Paired browsers: who may pair, how long a code and a token last, and whose words they carry.

use serde_json::{Value, json};

use super::approvals::{PERSON, SHELL};
use super::fixture::{CONN, DaemonEngineFixture};
use crate::turn::input::{ClientProcessAncestry, SocketTier, SupervisedService};

const PAGE: u64 = 9_000;
const DAY_MS: u64 = 86_400_000;

fn serving(mut bench: DaemonEngineFixture) -> DaemonEngineFixture {
    bench.admin(0);
    let person = ClientProcessAncestry { host: Some(SHELL), ..ClientProcessAncestry::default() };
    let page = ClientProcessAncestry {
        service: Some(SupervisedService::Page),
        ..ClientProcessAncestry::default()
    };
    for (conn, lineage) in [(PERSON, person), (PAGE, page)] {
        bench.open_client(0, conn, SocketTier::Admin, lineage);
    }
    bench.call(0, PAGE, "web.report", json!({})).unwrap();
    bench
}

fn code(bench: &mut DaemonEngineFixture) -> String {
    bench.call(0, PERSON, "web.pair", json!({})).unwrap()["code"].as_str().unwrap().to_owned()
}

fn redeem(bench: &mut DaemonEngineFixture, code: &str) -> Result<Value, String> {
    bench.call(0, PAGE, "web.redeem", json!({"code": code, "name": "phone"}))
}

fn pair(bench: &mut DaemonEngineFixture) -> Value {
    let code = code(bench);
    redeem(bench, &code).unwrap()
}

fn is_paired(bench: &mut DaemonEngineFixture, token: &Value) -> bool {
    bench.call(0, PAGE, "web.authenticate", token.clone()).is_ok()
}

#[test]
fn a_code_is_good_for_two_minutes_one_use_and_five_tries() {
    let mut bench = serving(DaemonEngineFixture::homeless());
    for (wrong_tries, wait_ms, pairs) in [(4, 119_000, true), (5, 0, false), (0, 120_000, false)] {
        let code = code(&mut bench);
        (0..wrong_tries).for_each(|_| assert!(redeem(&mut bench, "wrong").is_err()));
        bench.advance(wait_ms);
        let typed = code.to_lowercase().replace('-', " ").replace('0', "o").replace('1', "l");
        assert_eq!(redeem(&mut bench, &typed).is_ok(), pairs, "{wrong_tries} {wait_ms}");
        assert!(redeem(&mut bench, &code).is_err());
    }
}

#[test]
fn only_the_person_makes_a_code_and_only_the_server_uses_one() {
    let mut bench = serving(DaemonEngineFixture::homeless());
    assert_eq!(bench.call(0, CONN, "web.pair", json!({})).unwrap_err(), "forbidden");
    let token = pair(&mut bench);
    for (method, params) in [
        ("web.redeem", json!({"code": code(&mut bench), "name": "x"})),
        ("web.authenticate", token),
        ("web.report", json!({})),
        ("web.setPush", json!({"name": "phone"})),
        ("web.subscriptions", json!({})),
    ] {
        assert_eq!(bench.call(0, PERSON, method, params).unwrap_err(), "forbidden", "{method}");
    }
}

#[test]
fn a_token_is_stored_as_a_hash_and_ends_unused_removed_or_with_a_taken_port() {
    let mut bench = serving(DaemonEngineFixture::homeless());
    let used = pair(&mut bench);
    let unused = pair(&mut bench);
    let text = used["token"].as_str().unwrap();
    assert_eq!(bench.count(0, &format!("SELECT count(*) FROM kv WHERE instr(value, '{text}')")), 0);
    assert_eq!(bench.daemons[0].notified.len(), 2);
    for _ in 0..2 {
        bench.skip(16 * DAY_MS);
        assert!(is_paired(&mut bench, &used));
    }
    assert!(!is_paired(&mut bench, &unused));

    let subscription = json!({"endpoint": "e", "p256dh": "p", "auth": "a"});
    bench
        .call(0, PAGE, "web.setPush", json!({"name": "phone", "subscription": subscription}))
        .unwrap();
    let other = pair(&mut bench);
    bench.call(0, PERSON, "web.remove", json!({"name": "phone"})).unwrap();
    assert!(!is_paired(&mut bench, &used) && is_paired(&mut bench, &other));
    let left = bench.call(0, PAGE, "web.subscriptions", json!({})).unwrap();
    assert_eq!(left["subscriptions"], json!({}));

    bench.call(0, PAGE, "web.report", json!({"error": "taken", "portTaken": true})).unwrap();
    assert!(!is_paired(&mut bench, &other));
    let notices = bench.call(0, PERSON, "notice.list", json!({})).unwrap().to_string();
    assert!(notices.contains("Every browser was unpaired"), "{notices}");
}

#[test]
fn mail_from_the_web_server_is_marked_as_typed_in_a_browser() {
    let mut bench = serving(DaemonEngineFixture::connected(&[("alice", "desk")]));
    let agent = bench.session(0, "api", json!({}));
    let key = "k".repeat(32);
    bench.call(0, PAGE, "session.register", json!({"key": key, "agent": "cli"})).unwrap();
    let send = json!({"key": key, "to": "alice/api", "parts": [{"text": "Stop."}]});
    let id = bench.call(0, PAGE, "msg.send", send).unwrap()["results"][0]["envelopeId"].take();
    let got = bench.ask(&agent, "inbox.get", json!({"id": id, "message": true})).unwrap();
    assert_eq!(got["message"]["metadata"]["urn:messaging:ext:provenance:v1"]["typedIn"], "browser");
}

/// Gives a task as the page's server does for a browser, and returns its id.
fn give(bench: &mut DaemonEngineFixture, token: &Value, to: &str) -> Result<Value, String> {
    is_paired(bench, token);
    let key = "k".repeat(32);
    bench.call(0, PAGE, "session.register", json!({"key": key, "agent": "cli"})).unwrap();
    let send = json!({"key": key, "to": to, "kind": "task", "parts": [{"text": "Fix it."}]});
    let task = bench.call(0, PAGE, "msg.send", send)?["results"][0]["taskId"].take();
    bench.settle();
    Ok(task)
}

#[test]
fn however_a_browser_is_unpaired_its_tasks_are_canceled_on_every_device() {
    for how in ["removed", "port taken", "restored"] {
        let mut bench =
            serving(DaemonEngineFixture::connected(&[("alice", "desk"), ("alice", "server")]));
        let agents = [bench.session(0, "api", json!({})), bench.session(1, "ci", json!({}))];
        bench.advance(10_000);
        let phone = pair(&mut bench);
        let other = pair(&mut bench);
        let tasks = [&phone, &other]
            .map(|token| ["alice/api", "alice/ci"].map(|to| give(&mut bench, token, to).unwrap()));

        match how {
            "removed" => bench.call(0, PERSON, "web.remove", json!({"name": "phone"})).map(drop),
            "port taken" => bench.call(0, PAGE, "web.report", json!({"portTaken": true})).map(drop),
            _ => {
                bench.restore(0);
                Ok(())
            }
        }
        .unwrap();
        bench.advance(60_000);

        let agents = agents.map(|agent| bench.resume(&agent));
        for (given, is_canceled) in tasks.iter().zip([true, how != "removed"]) {
            for (agent, task) in agents.iter().zip(given) {
                let got = bench.ask(agent, "task.get", json!({"taskId": task})).unwrap();
                let state = &got["task"]["status"]["state"];
                assert_eq!(state == "TASK_STATE_CANCELED", is_canceled, "{how}: {got}");
            }
        }
    }
}

#[test]
fn a_browser_that_is_removed_during_its_request_sends_nothing() {
    let mut bench = serving(DaemonEngineFixture::connected(&[("alice", "desk")]));
    bench.session(0, "api", json!({}));
    let phone = pair(&mut bench);
    assert!(is_paired(&mut bench, &phone));
    bench.call(0, PERSON, "web.remove", json!({"name": "phone"})).unwrap();
    assert_eq!(give(&mut bench, &phone, "alice/api").unwrap_err(), "forbidden");
}

#[test]
fn a_restore_unpairs_every_browser_until_it_is_paired_again_and_a_restart_does_not() {
    let mut bench = serving(DaemonEngineFixture::homeless());
    for _ in 0..2 {
        let phone = pair(&mut bench);
        bench.configure(0, |_| ());
        bench = serving(bench);
        assert!(is_paired(&mut bench, &phone) && bench.turned_off(0).is_empty());

        bench.restore(0);
        bench = serving(bench);
        assert!(!is_paired(&mut bench, &phone));
        assert!(matches!(&bench.turned_off(0)[..], [text] if text.contains("browser phone")));
    }
}

#[test]
fn unread_mail_from_a_removed_browser_waits_for_the_person() {
    let mut bench = serving(DaemonEngineFixture::connected(&super::fixture::TWO));
    let agent = bench.session(0, "api", json!({}));
    let token = pair(&mut bench);
    assert!(is_paired(&mut bench, &token));
    let key = "the-key-of-the-persons-own-terminal";
    bench
        .call(0, PAGE, "session.register", json!({"key": key, "name": "cli", "agent": "cli"}))
        .unwrap();
    let mail = json!({"key": key, "to": "alice/api", "parts": [{"text": "Deploy."}]});
    let id = bench.call(0, PAGE, "msg.send", mail).unwrap()["results"][0]["envelopeId"].take();

    bench.call(0, PERSON, "web.remove", json!({"name": "phone"})).unwrap();
    assert!(bench.texts(&agent).is_empty());

    bench.call(0, PERSON, "request.answer", json!({"id": id, "answer": "once"})).unwrap();
    assert_eq!(bench.texts(&agent), ["Deploy."]);
}
