//! Tests that homes and relay databases written by released versions open with all their data.
//!
//! Each recording was made with that version's programs: the one for 22670d1 by `released/record`,
//! later ones by `released/record.py`. The clock starts at the time of the recording.

mod recording;

use std::collections::BTreeSet;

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
            let mut call: Value = serde_json::from_str(line).unwrap();
            let method = call["method"].as_str().unwrap().to_owned();
            let result = engines.wait(0, CONN, &method, call["params"].clone()).unwrap();
            // Those versions listed the held requests first, instead of all in the order of writing.
            if method == "request.list" {
                let listed = result["requests"].as_array().unwrap();
                let position = |old: &Value| listed.iter().position(|new| new["id"] == old["id"]);
                call["result"]["requests"].as_array_mut().unwrap().sort_by_key(position);
            }
            contains(&result, &call["result"], &method);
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
fn team_database_of_version_4edf6576_opens_intact() {
    check_team("4edf6576/team");
}

#[test]
fn a_waiting_handoff_of_4edf6576_opens_intact() {
    ReleasedDataFixture::of("4edf6576/handoff").check_answers();
}

#[test]
fn a_held_message_of_4edf6576_is_sent_once_it_is_allowed() {
    let old = ReleasedDataFixture::of("4edf6576/holding");
    let mut engines = old.check_answers();
    let listed = engines.call(0, CONN, "request.list", json!({})).unwrap();

    let before = engines.count(0, "SELECT count(*) FROM outbox");
    let answer = json!({"id": listed["requests"][0]["id"], "answer": "once"});
    engines.call(0, CONN, "request.answer", answer).unwrap();
    assert_eq!(engines.count(0, "SELECT count(*) FROM outbox"), before + 1);
}

#[test]
fn the_folder_of_an_agent_that_4edf6576_listed_stays_in_the_team() {
    let old = ReleasedDataFixture::of("4edf6576/teams");
    let listed = old.check_answers().call(0, CONN, "folders.list", json!({})).unwrap();
    assert_eq!(listed["folders"], json!([{"path": old.json("folder.json")}]));
}

#[test]
fn open_permissions_of_8e39a492_wait_in_review_and_their_questions_return_to_the_person() {
    let old = ReleasedDataFixture::of("8e39a492/permissions");
    let mut engines = old.start();
    engines.admin(0);
    let listed = engines.call(0, CONN, "grant.list", json!({})).unwrap();
    for (list, level) in [("grants", "request"), ("review", "open")] {
        let grants = listed[list].as_array().unwrap();
        assert_eq!(grants.len(), 2, "{listed}");
        assert!(
            grants.iter().all(|grant| grant.to_string().contains(&format!(r#""ask":"{level}""#))),
            "{listed}"
        );
    }
    let notices = engines.call(0, CONN, "notice.list", json!({})).unwrap();
    assert!(notices.to_string().contains("messaging grant review"));

    for question in old.json("questions.json").as_array().unwrap() {
        check_request(&mut engines, question, true);
    }
}

#[test]
fn each_device_that_8e39a492_knew_is_confirmed() {
    let engines = ReleasedDataFixture::of("8e39a492/people").start();
    let known: BTreeSet<_> = engines.engine(0).realm.devices().map(|known| known.machine).collect();
    let confirmed = engines.count(0, "SELECT count(*) FROM kv WHERE key GLOB 'device.confirmed.*'");
    assert!(known.len() > 1 && usize::try_from(confirmed).unwrap() >= known.len());
    assert!(engines.engine(0).realm.stated_confirmations().is_empty());
    assert!(known.iter().all(|device| engines.engine(0).realm.is_confirmed(device)));
}

#[test]
fn the_upgrade_takes_permissions_back_only_once() {
    let mut engines = ReleasedDataFixture::of("8e39a492/permissions").start();
    engines.admin(0);
    let grant = json!({"subject": {"person": "alice"}, "ask": "open"});
    engines.call(0, CONN, "grant.set", grant).unwrap();
    engines.restart(0);
    engines.advance(120_000);

    engines.admin(0);
    let listed = engines.call(0, CONN, "grant.list", json!({"subject": {"person": "alice"}}));
    assert_eq!(listed.unwrap()["grants"][0]["ask"], "open");
}

#[test]
fn a_window_of_8e39a492_counts_as_an_agent_before_it_registers_again() {
    let engines = ReleasedDataFixture::of("8e39a492/approvals").start();
    let count = |condition| {
        engines.count(
            0,
            &format!("SELECT count(*) FROM kv WHERE key GLOB 'session.origin.*' AND {condition}"),
        )
    };
    assert!(count("value ->> 'model' = 'window'") >= 6);
    assert_eq!(count("value ->> 'process' IS NOT NULL AND value ->> 'model' IS NULL"), 0);
}

#[test]
fn held_messages_of_8e39a492_are_sent_once_they_are_allowed() {
    let old = ReleasedDataFixture::of("8e39a492/held");
    let mut engines = old.start();
    let terminal = ClientProcessAncestry { shows_person: true, ..Default::default() };
    engines.open_client(0, CONN, SocketTier::Admin, terminal);

    for mut request in old.json("answers.jsonl")["result"]["requests"].as_array().unwrap().clone() {
        request["hold"]["cause"] = "unseen".into();
        request.as_object_mut().unwrap().remove("reason");
        let listed = engines.call(0, CONN, "request.list", json!({})).unwrap();
        let mut waiting = listed["requests"].as_array().unwrap().iter();
        contains(waiting.find(|held| held["id"] == request["id"]).unwrap(), &request, "request");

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
fn each_open_approval_returns_to_the_person_unless_it_was_given_with_act() {
    for recording in ["37716577/approvals", "8e39a492/approvals"] {
        let old = ReleasedDataFixture::of(recording);
        let mut engines = old.start();
        engines.admin(0);
        for (name, request) in old.json("approvals.json").as_object().unwrap() {
            check_request(&mut engines, request, name != "act");
        }
    }
}

/// Checks whether a recorded request waits for the person, and that its window can read it whole after their yes.
fn check_request(engines: &mut DaemonEngineFixture, request: &Value, must_wait: bool) {
    let name = &request["session"];
    let window = json!({"key": request["key"], "name": name, "agent": "claude-code", "hooks": true, "conversation": name});
    engines.call(0, CONN, "session.register", window).unwrap();

    let item = json!({"key": request["key"], "id": request["id"]});
    assert_eq!(engines.call(0, CONN, "inbox.get", item.clone()).is_err(), must_wait, "{request}");
    let waiting = engines.call(0, CONN, "request.list", json!({})).unwrap().to_string();
    assert_eq!(waiting.contains(request["id"].as_str().unwrap()), must_wait, "{request}");

    if must_wait {
        let answer = json!({"id": request["id"], "answer": "once"});
        engines.call(0, CONN, "request.answer", answer).unwrap();
    }
    let read = engines.call(0, CONN, "inbox.get", item).unwrap().to_string();
    assert!(read.contains(request["text"].as_str().unwrap()), "{read}");
}

#[test]
fn a_request_for_an_exposed_agent_of_37716577_still_waits_without_the_guards_records() {
    let old = ReleasedDataFixture::of("37716577/exposure");
    let mut engines = old.start();
    engines.admin(0);

    let listed = engines.call(0, CONN, "request.list", json!({"stopped": true})).unwrap();
    let recorded = &old.json("answers.jsonl")["result"]["requests"][0];
    let mut waiting = listed["requests"].as_array().unwrap().iter();
    assert!(waiting.any(|request| request["id"] == recorded["id"]), "{listed}");
    assert_eq!(engines.tables_with(0, "exposure"), [""; 0]);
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
