//! Tests that homes and relay databases written by released versions open with all their data.
//!
//! Each recording was made with that version's programs: the one for 22670d1 by `released/record`,
//! later ones by `released/record.py`. The clock starts at the time of the recording.

mod recording;

use messaging_core::time::Now;
use messaging_core::url::origin;
use messaging_relay_engine::{
    DIRECTORY_RELAY, DirectoryConfig, RelayEngine, ServiceKey, TEAM_RELAY,
};
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, START, URL};
use super::key_directory::{InMemoryDirectory, ORG};
use crate::config::DaemonConfig;
use crate::identity::IdentityFile;
use crate::store::{LAYOUT, renewals};
use crate::turn::input::{ClientProcessAncestry, SocketTier, SupervisedService};
use recording::{ReleasedDataFixture, contains};

impl ReleasedDataFixture {
    fn now(&self) -> Now {
        Now { wall: self.time(), ..START }
    }

    fn start(&self) -> DaemonEngineFixture {
        let keys = IdentityFile::read(&self.json("identity.json")).unwrap();
        let (config, unknown) = DaemonConfig::read(&self.json("config.json")).unwrap();
        assert!(unknown.is_empty());
        DaemonEngineFixture::of_home(self.now(), keys, config, self.open("messaging.db", &LAYOUT))
    }

    /// Starts the home, and checks it against its recorded answers.
    fn check_answers(&self) -> DaemonEngineFixture {
        let mut engines = self.start();
        engines.admin(0);

        // Versions before 0.6.0 left unread mail with its agent after `ask: request`, or at a closed window. One yes brings it back whole.
        let recorded = self.text("answers.jsonl");
        let waiting = engines.call(0, CONN, "request.list", json!({})).unwrap();
        for request in waiting["requests"].as_array().unwrap() {
            let cause = request["hold"]["cause"].as_str().unwrap_or_default();
            if ["lost_right", "other_conversation"].contains(&cause) && !recorded.contains(cause) {
                engines
                    .call(0, CONN, "request.answer", json!({"id": request["id"], "answer": "once"}))
                    .unwrap();
            }
        }

        for line in recorded.lines() {
            let call: Value = serde_json::from_str(line).unwrap();
            let method = call["method"].as_str().unwrap();
            let result = engines.wait(0, CONN, method, call["params"].clone()).unwrap();
            contains(&result, &call["result"], method);
        }
        engines
    }

    /// Checks the home's answers, then connects it to the relay.
    fn check(&self, relay: InMemoryDirectory) {
        let mut engines = self.check_answers();
        engines.directory = Some(relay);
        engines.relay.up = true;
        engines.advance(120_000);
        assert!(engines.engine(0).link.is_ready());
        let queued = engines.wait(0, CONN, "search", json!({"query": "while you were away"}));
        assert!(queued.unwrap().to_string().contains("While you were away."));
    }
}

fn relay_config() -> messaging_relay_engine::RelayEngineConfig {
    messaging_relay_engine::RelayEngineConfig::new(origin(URL).unwrap())
}

fn check_team(name: &str) {
    let old = ReleasedDataFixture::of(name);
    let store = old.open("relay.db", &TEAM_RELAY);
    let engine = RelayEngine::load(relay_config(), store.view(), old.now()).unwrap();
    old.check(InMemoryDirectory::over(store, engine, None, old.now()));
}

#[test]
fn team_database_of_version_22670d1_opens_intact() {
    check_team("22670d1/team");
}

#[test]
fn team_database_of_version_797eb4b6_opens_intact() {
    check_team("797eb4b6/team");
}

#[test]
fn team_database_of_version_f5648666_opens_intact() {
    check_team("f5648666/team");
}

#[test]
fn team_database_of_version_7eabbb7f_opens_intact_with_its_xwing_keys() {
    check_team("7eabbb7f/team");
}

#[test]
fn team_database_of_version_2d18ae39_opens_intact() {
    check_team("2d18ae39/team");
}

#[test]
fn team_database_of_version_c68df36a_opens_intact() {
    check_team("c68df36a/team");
}

#[test]
fn team_database_of_version_37716577_opens_intact() {
    check_team("37716577/team");
}

#[test]
fn team_database_of_version_99c3fbd2_opens_intact() {
    check_team("99c3fbd2/team");
}

#[test]
fn team_database_of_version_8e39a492_opens_intact() {
    check_team("8e39a492/team");
}

#[test]
fn open_questions_under_standing_permissions_of_8e39a492_stay_with_their_agents() {
    let old = ReleasedDataFixture::of("8e39a492/permissions");
    old.check_answers();
    let mut engines = old.start();
    engines.admin(0);
    for question in old.json("questions.json").as_array().unwrap() {
        register_window(&mut engines, question);

        let item = json!({"key": question["key"], "id": question["id"]});
        let read = engines.call(0, CONN, "inbox.get", item).unwrap().to_string();
        assert!(read.contains(question["text"].as_str().unwrap()), "{read}");
    }
}

#[test]
fn held_messages_of_8e39a492_are_sent_once_they_are_allowed() {
    let mut engines = ReleasedDataFixture::of("8e39a492/held").check_answers();
    let waiting = engines.call(0, CONN, "request.list", json!({})).unwrap();
    assert_eq!(waiting["requests"].as_array().unwrap().len(), 2);

    for request in waiting["requests"].as_array().unwrap() {
        let before = engines.count(0, "SELECT count(*) FROM outbox");
        let answer = json!({"id": request["id"], "answer": "once"});
        engines.call(0, CONN, "request.answer", answer).unwrap();
        assert!(engines.count(0, "SELECT count(*) FROM outbox") > before, "{request}");
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM held_sends"), 0);
}

#[test]
fn a_question_of_8e39a492_stays_due_for_renewal_to_each_device_that_is_away() {
    let old = ReleasedDataFixture::of("8e39a492/people");
    old.check_answers();

    let store = old.open("messaging.db", &LAYOUT);
    let due = |days: u64| renewals::due(&store.view(), old.time().plus(days * 86_400_000), 10);
    assert_eq!(due(6).unwrap(), []);
    let copies = due(8).unwrap();
    assert_eq!(copies.len(), 2);
    for id in copies {
        assert!(renewals::payload(&store.view(), &id).unwrap().to_string().contains("Why one?"));
    }
}

#[test]
fn answered_and_waiting_questions_of_version_99c3fbd2_open_intact() {
    ReleasedDataFixture::of("99c3fbd2/answers").check_answers();
}

#[test]
fn deletions_and_channel_changes_of_version_37716577_open_intact() {
    ReleasedDataFixture::of("37716577/chats").check_answers();
}

#[test]
fn each_approval_of_37716577_still_works_in_its_window_and_in_no_other() {
    check_approvals("37716577/approvals", &["waiting", "closed"]);
}

#[test]
fn each_approval_of_8e39a492_still_works_in_its_window() {
    // This version gives an approval for a closed window to the next conversation there.
    check_approvals("8e39a492/approvals", &["waiting"]);
}

/// Registers the window that a recorded request is for.
fn register_window(engines: &mut DaemonEngineFixture, request: &Value) {
    let name = &request["session"];
    let window = json!({"key": request["key"], "name": name, "agent": "claude-code", "hooks": true, "conversation": name});
    engines.call(0, CONN, "session.register", window).unwrap();
}

fn check_approvals(recording: &str, still_waiting: &[&str]) {
    let old = ReleasedDataFixture::of(recording);
    old.check_answers();
    let mut engines = old.start();
    engines.admin(0);
    for (name, request) in old.json("approvals.json").as_object().unwrap() {
        let key = &request["key"];
        register_window(&mut engines, request);

        let read = engines.call(0, CONN, "inbox.get", json!({"key": key, "id": request["id"]}));
        let waiting = engines.call(0, CONN, "request.list", json!({})).unwrap().to_string();
        let must_wait = still_waiting.contains(&name.as_str());
        assert_eq!(read.is_ok(), !must_wait, "{name}");
        assert_eq!(waiting.contains(request["id"].as_str().unwrap()), must_wait, "{name}");
    }

    let attention = engines.call(0, CONN, "agents.attention", json!({})).unwrap();
    assert_eq!(attention["conversations"][0]["remaining"], 10);
}

#[test]
fn a_request_for_an_exposed_agent_of_37716577_still_needs_a_terminal() {
    let mut engines = ReleasedDataFixture::of("37716577/exposure").check_answers();
    let listed = engines.call(0, CONN, "request.list", json!({"stopped": true})).unwrap();

    let answer = json!({"id": listed["requests"][0]["id"], "answer": "once"});
    let refused = engines.call(0, CONN, "request.answer", answer).unwrap_err();
    assert!(refused.starts_with("forbidden"), "{refused}");
}

#[test]
fn a_hosts_snapshot_of_37716577_opens_intact_with_its_route() {
    let old = ReleasedDataFixture::of("37716577/route");
    old.open("relay/relay.db", &TEAM_RELAY);
    let mut engines = old.start();
    engines.admin(0);

    let status = engines.call(0, CONN, "daemon.status", json!({})).unwrap();
    assert_eq!(status["relayRoute"], old.json("answers.json")["relayRoute"]);
}

#[test]
fn shares_of_version_c68df36a_open_intact() {
    ReleasedDataFixture::of("c68df36a/shares").check_answers();
}

#[test]
fn a_browser_of_f5648666_keeps_its_token_and_subscription() {
    check_browser("f5648666/team");
}

#[test]
fn a_browser_of_c68df36a_keeps_its_token_and_subscription() {
    check_browser("c68df36a/team");
}

fn check_browser(recording: &str) {
    const PAGE: u64 = 9_000;
    let old = ReleasedDataFixture::of(recording);
    let browser = old.json("browser.json");
    let mut engines = old.start();
    let lineage = ClientProcessAncestry {
        service: Some(SupervisedService::Page),
        ..ClientProcessAncestry::default()
    };
    engines.open_client(0, PAGE, SocketTier::Admin, lineage);
    engines.call(0, PAGE, "web.report", json!({})).unwrap();

    let paired = engines.call(0, PAGE, "web.authenticate", json!({"token": browser["token"]}));
    assert_eq!(paired.unwrap()["name"], "phone");

    let all = engines.call(0, PAGE, "web.subscriptions", json!({})).unwrap();
    assert_eq!(all["subscriptions"]["phone"], browser["subscription"]);
}

#[test]
#[should_panic(expected = "group_members lost a row")]
fn a_lost_row_is_noticed() {
    let old = ReleasedDataFixture::of("797eb4b6/team");
    let store = old.open("messaging.db", &LAYOUT);
    store.write(|tx| tx.execute("UPDATE group_members SET name = 'other'", ())).unwrap();
    old.check_rows("messaging.db", &LAYOUT, store.view());
}

#[test]
fn directory_home_of_version_22670d1_opens_intact() {
    let old = ReleasedDataFixture::of("22670d1/directory");
    let store = old.open("relay.db", &DIRECTORY_RELAY);
    let kid = old.json("service.jwk")["kid"].as_str().unwrap().to_owned();
    let config = DirectoryConfig {
        url: URL.to_owned(),
        issuer: "http://127.0.0.1:8090".to_owned(),
        resource: "https://messaging.example".to_owned(),
        org_domains: vec![ORG.to_owned()],
        epoch_key: old.key("epoch.jwk", "d"),
        previous_epoch_key: None,
        service_keys: vec![ServiceKey { kid, key: old.key("service.jwk", "d") }],
        deletion_feed: false,
    };
    let (engine, _) =
        RelayEngine::load_directory(relay_config(), config, &store, None, old.now()).unwrap();
    old.check(InMemoryDirectory::over(store, engine, Some(old.text("jwks.json")), old.now()));
}
