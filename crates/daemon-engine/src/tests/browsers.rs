//! Paired browsers: who may pair, how long a code and a token last, and whose words they carry.

use serde_json::{Value, json};

use super::approvals::PERSON;
use super::fixture::DaemonEngineFixture;
use crate::turn::input::{ClientProcessAncestry, SocketTier, SupervisedService};

const PAGE: u64 = 9_000;
const DAY_MS: u64 = 86_400_000;

fn serving(mut engines: DaemonEngineFixture) -> DaemonEngineFixture {
    engines.admin(0);
    let person = ClientProcessAncestry { shows_person: true, ..ClientProcessAncestry::default() };
    let page = ClientProcessAncestry {
        service: Some(SupervisedService::Page),
        ..ClientProcessAncestry::default()
    };
    for (conn, lineage) in [(PERSON, person), (PAGE, page)] {
        engines.open_client(0, conn, SocketTier::Admin, lineage);
    }
    engines.call(0, PAGE, "web.report", json!({})).unwrap();
    engines
}

fn code(engines: &mut DaemonEngineFixture) -> String {
    engines.call(0, PERSON, "web.pair", json!({})).unwrap()["code"].as_str().unwrap().to_owned()
}

fn redeem(engines: &mut DaemonEngineFixture, code: &str) -> Result<Value, String> {
    engines.call(0, PAGE, "web.redeem", json!({"code": code, "name": "phone"}))
}

fn pair(engines: &mut DaemonEngineFixture) -> Value {
    let code = code(engines);
    redeem(engines, &code).unwrap()
}

fn is_paired(engines: &mut DaemonEngineFixture, token: &Value) -> bool {
    engines.call(0, PAGE, "web.authenticate", token.clone()).is_ok()
}

#[test]
fn a_code_is_good_for_two_minutes_one_use_and_five_tries() {
    let mut engines = serving(DaemonEngineFixture::homeless());
    for (wrong_tries, wait_ms, pairs) in [(4, 119_000, true), (5, 0, false), (0, 120_000, false)] {
        let code = code(&mut engines);
        for _ in 0..wrong_tries {
            assert!(redeem(&mut engines, "wrong").is_err());
        }
        engines.advance(wait_ms);
        let typed = code.to_lowercase().replace('-', " ").replace('0', "o").replace('1', "l");
        assert_eq!(redeem(&mut engines, &typed).is_ok(), pairs, "{wrong_tries} {wait_ms}");
        assert!(redeem(&mut engines, &code).is_err());
    }
}

#[test]
fn only_the_person_makes_a_code_and_only_the_server_uses_one() {
    let mut engines = serving(DaemonEngineFixture::homeless());
    assert_eq!(engines.call_as_script(0, "web.pair", json!({})).unwrap_err(), "forbidden");
    let token = pair(&mut engines);
    for (method, params) in [
        ("web.redeem", json!({"code": code(&mut engines), "name": "x"})),
        ("web.authenticate", token),
        ("web.report", json!({})),
        ("web.setPush", json!({"name": "phone"})),
        ("web.subscriptions", json!({})),
    ] {
        assert_eq!(engines.call(0, PERSON, method, params).unwrap_err(), "forbidden", "{method}");
    }
}

#[test]
fn a_token_is_stored_as_a_hash_and_ends_unused_removed_or_with_a_taken_port() {
    let mut engines = serving(DaemonEngineFixture::homeless());
    let used = pair(&mut engines);
    let unused = pair(&mut engines);
    let text = used["token"].as_str().unwrap();
    assert_eq!(
        engines.count(0, &format!("SELECT count(*) FROM kv WHERE instr(value, '{text}')")),
        0
    );
    assert_eq!(engines.daemons[0].notified.len(), 2);
    for _ in 0..2 {
        engines.skip(16 * DAY_MS);
        assert!(is_paired(&mut engines, &used));
    }
    assert!(!is_paired(&mut engines, &unused));

    let subscription = json!({"endpoint": "e", "p256dh": "p", "auth": "a"});
    engines
        .call(0, PAGE, "web.setPush", json!({"name": "phone", "subscription": subscription}))
        .unwrap();
    let other = pair(&mut engines);
    engines.call(0, PERSON, "web.remove", json!({"name": "phone"})).unwrap();
    assert!(!is_paired(&mut engines, &used) && is_paired(&mut engines, &other));
    let left = engines.call(0, PAGE, "web.subscriptions", json!({})).unwrap();
    assert_eq!(left["subscriptions"], json!({}));

    engines.call(0, PAGE, "web.report", json!({"error": "taken", "portTaken": true})).unwrap();
    assert!(!is_paired(&mut engines, &other));
    let notices = engines.call(0, PERSON, "notice.list", json!({})).unwrap().to_string();
    assert!(notices.contains("Every browser was unpaired"), "{notices}");
}

#[test]
fn mail_from_the_web_server_is_marked_as_typed_in_a_browser() {
    let mut engines = serving(DaemonEngineFixture::connected(&[("alice", "desk")]));
    let agent = engines.session(0, "api", json!({}));
    let key = "k".repeat(32);
    engines.call(0, PAGE, "session.register", json!({"key": key, "agent": "cli"})).unwrap();
    let send = json!({"key": key, "to": "alice/api", "parts": [{"text": "Stop."}]});
    let id = engines.call(0, PAGE, "msg.send", send).unwrap()["results"][0]["envelopeId"].take();
    let got = engines.ask(&agent, "inbox.get", json!({"id": id, "message": true})).unwrap();
    assert_eq!(got["message"]["metadata"]["urn:messaging:ext:provenance:v1"]["typedIn"], "browser");
}

/// Gives a task as the page's server does for a browser, and returns its id.
fn give(engines: &mut DaemonEngineFixture, token: &Value, to: &str) -> Result<Value, String> {
    is_paired(engines, token);
    let key = "k".repeat(32);
    engines.call(0, PAGE, "session.register", json!({"key": key, "agent": "cli"})).unwrap();
    let send = json!({"key": key, "to": to, "kind": "task", "parts": [{"text": "Fix it."}]});
    let task = engines.call(0, PAGE, "msg.send", send)?["results"][0]["taskId"].take();
    engines.settle();
    Ok(task)
}

#[test]
fn however_a_browser_is_unpaired_its_tasks_are_canceled_on_every_device() {
    for how in ["removed", "port taken", "restored"] {
        let mut engines =
            serving(DaemonEngineFixture::connected(&[("alice", "desk"), ("alice", "server")]));
        let agents = [engines.session(0, "api", json!({})), engines.session(1, "ci", json!({}))];
        engines.advance(10_000);
        let phone = pair(&mut engines);
        let other = pair(&mut engines);
        let tasks = [&phone, &other].map(|token| {
            ["alice/api", "alice/ci"].map(|to| give(&mut engines, token, to).unwrap())
        });

        match how {
            "removed" => engines.call(0, PERSON, "web.remove", json!({"name": "phone"})).map(drop),
            "port taken" => {
                engines.call(0, PAGE, "web.report", json!({"portTaken": true})).map(drop)
            }
            _ => {
                engines.restore(0);
                Ok(())
            }
        }
        .unwrap();
        engines.advance(60_000);

        let agents = agents.map(|agent| engines.resume(&agent));
        for (given, is_canceled) in tasks.iter().zip([true, how != "removed"]) {
            for (agent, task) in agents.iter().zip(given) {
                let got = engines.ask(agent, "task.get", json!({"taskId": task})).unwrap();
                let state = &got["task"]["status"]["state"];
                assert_eq!(state == "TASK_STATE_CANCELED", is_canceled, "{how}: {got}");
            }
        }
    }
}

#[test]
fn a_browser_that_is_removed_during_its_request_sends_nothing() {
    let mut engines = serving(DaemonEngineFixture::connected(&[("alice", "desk")]));
    engines.session(0, "api", json!({}));
    let phone = pair(&mut engines);
    assert!(is_paired(&mut engines, &phone));
    engines.call(0, PERSON, "web.remove", json!({"name": "phone"})).unwrap();
    assert_eq!(give(&mut engines, &phone, "alice/api").unwrap_err(), "forbidden");
}

#[test]
fn a_restore_unpairs_every_browser_until_it_is_paired_again_and_a_restart_does_not() {
    let mut engines = serving(DaemonEngineFixture::homeless());
    for _ in 0..2 {
        let phone = pair(&mut engines);
        engines.configure(0, |_| ());
        engines = serving(engines);
        assert!(is_paired(&mut engines, &phone) && engines.turned_off(0).is_empty());

        engines.restore(0);
        engines = serving(engines);
        assert!(!is_paired(&mut engines, &phone));
        assert!(matches!(&engines.turned_off(0)[..], [text] if text.contains("browser phone")));
    }
}

#[test]
fn unread_mail_from_a_removed_browser_waits_for_the_person() {
    let mut engines = serving(DaemonEngineFixture::connected(&super::fixture::TWO));
    let agent = engines.session(0, "api", json!({}));
    let token = pair(&mut engines);
    assert!(is_paired(&mut engines, &token));
    let key = "the-key-of-the-persons-own-terminal";
    engines
        .call(0, PAGE, "session.register", json!({"key": key, "name": "cli", "agent": "cli"}))
        .unwrap();
    let mail = json!({"key": key, "to": "alice/api", "parts": [{"text": "Deploy."}]});
    let id = engines.call(0, PAGE, "msg.send", mail).unwrap()["results"][0]["envelopeId"].take();

    engines.call(0, PERSON, "web.remove", json!({"name": "phone"})).unwrap();
    assert!(engines.texts(&agent).is_empty());

    engines.call(0, PERSON, "request.answer", json!({"id": id, "answer": "once"})).unwrap();
    assert_eq!(engines.texts(&agent), ["Deploy."]);
}
