//! Shares: who is answered, the queue, the limits, and what a window can see.
//! Spec: §11 "Shares"

use messaging_core::roster::{Member, Op, Role};
use messaging_core::testing::SeededRandom;
use serde_json::{Value, json};

use super::approvals::PERSON;
use super::faults::for_each_fault;
use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::roster::entry;
use crate::config::DaemonConfig;
use crate::identity::IdentityFile;
use crate::turn::input::{ClientProcessAncestry, DaemonInput, SocketTier};

const BOB: usize = 0;
const ADA: usize = 1;
const CLEO: usize = 2;
const SHARE: &str = "bob/shop-ask";
const WINDOW: &str = "bob/shop";
const SETTINGS: &str = "01JZ3V7H2Q4W8X9Y0Z1A2B3C4D";

/// Bob's window `shop`, his share for Ada, and an agent each of Ada and Cleo.
struct ShareFixture {
    engines: DaemonEngineFixture,
    window: TestSessionHandle,
    askers: [TestSessionHandle; 2],
}

fn open_terminal(engines: &mut DaemonEngineFixture) {
    let ancestry = ClientProcessAncestry { shows_person: true, ..ClientProcessAncestry::default() };
    engines.open_client(BOB, PERSON, SocketTier::Admin, ancestry);
}

fn merged(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

fn share_params(more: Value) -> Value {
    merged(json!({"name": "shop-ask", "settings": SETTINGS, "people": ["ada"]}), more)
}

impl ShareFixture {
    fn new(more: Value) -> Self {
        let mut engines =
            DaemonEngineFixture::reserved(&[("bob", "desk"), ("ada", "pad"), ("cleo", "pc")]);
        open_terminal(&mut engines);
        engines.call(BOB, PERSON, "folders.add", json!({"path": "/shop"})).unwrap();
        let window = engines.session(BOB, "shop", json!({"folder": "/shop"}));
        let askers = engines.sessions([(ADA, "api"), (CLEO, "api")]);
        engines.call(BOB, PERSON, "share.set", share_params(more)).unwrap();
        engines.advance(10_000);
        Self { engines, window, askers }
    }

    fn call(&mut self, method: &str, params: Value) -> Result<Value, String> {
        let result = self.engines.call(BOB, PERSON, method, params);
        self.engines.advance(1_000);
        result
    }

    fn grant_ada(&mut self, levels: Value) {
        self.call("grant.set", merged(json!({"subject": {"person": "ada"}}), levels)).unwrap();
    }

    fn send(&mut self, from: usize, text: &str, more: Value) -> String {
        let params = merged(json!({"to": SHARE, "parts": [{"text": text}]}), more);
        let sent = self.engines.ask(&self.askers[from - 1], "msg.send", params).unwrap();
        self.engines.advance(1_000);
        sent["results"][0]["envelopeId"].as_str().unwrap().to_owned()
    }

    fn ask(&mut self, from: usize, text: &str) -> String {
        self.send(from, text, json!({}))
    }

    fn stage(&mut self, from: usize, id: &str) -> String {
        self.engines.stage(&self.askers[from - 1], id)
    }

    fn running(&self) -> Vec<&str> {
        self.engines.daemons[BOB]
            .share_runs
            .iter()
            .map(|(_, job)| job.text.as_untrusted())
            .collect()
    }

    fn finish(&mut self, result: Result<&str, &str>) {
        let run = self.engines.daemons[BOB].share_runs[0].0;
        self.engines.input(
            BOB,
            DaemonInput::ShareRunEnded(run, result.map(Into::into).map_err(Into::into)),
        );
        self.engines.advance(1_000);
    }

    fn replies(&mut self, to: usize) -> Vec<String> {
        self.engines.texts(&self.askers[to - 1])
    }

    fn last_reply_to_ada(&mut self) -> Value {
        self.engines.ask(&self.askers[0], "inbox.list", json!({})).unwrap()["items"][0].clone()
    }

    fn notices(&mut self) -> String {
        self.call("notice.list", json!({})).unwrap()["notices"].to_string()
    }

    fn restart(&mut self) {
        self.engines.restart(BOB);
        open_terminal(&mut self.engines);
        self.engines.advance(5_000);
    }
}

#[test]
fn share_answers_only_listed_people_and_does_not_disturb_its_owner() {
    let mut team = ShareFixture::new(json!({}));
    team.call("grant.set", json!({"subject": {"person": "cleo"}, "ask": "open"})).unwrap();
    let notices = team.notices();

    let unlisted = team.ask(CLEO, "Which secret?");
    let listed = team.ask(ADA, "Which port?");
    team.ask(ADA, "Which host?");
    assert_eq!(team.stage(CLEO, &unlisted), "rejected refused");
    assert_eq!(team.running(), ["Which port?"]);
    assert_eq!(
        team.call("request.list", json!({"delivered": true})).unwrap()["requests"],
        json!([])
    );

    team.finish(Ok("8080"));
    assert_eq!(team.replies(ADA), ["8080"]);
    assert_eq!(team.stage(ADA, &listed), "replied");
    assert_eq!(team.running(), ["Which host?"]);
    assert_eq!(team.notices(), notices);
    assert!(team.engines.texts(&team.window).is_empty());
}

#[test]
fn lost_access_withholds_the_running_answer_and_refuses_replies() {
    let revocations: [fn(&mut ShareFixture); 3] = [
        |team| team.grant_ada(json!({"chat": "blocked"})),
        |team| team.grant_ada(json!({"ask": "no"})),
        |team| drop(team.call("share.set", share_params(json!({"people": ["cleo"]}))).unwrap()),
    ];
    for revoke in revocations {
        let mut team = ShareFixture::new(json!({}));
        team.ask(ADA, "first");
        team.finish(Ok("one"));
        let answer = team.last_reply_to_ada();
        team.ask(ADA, "running");
        team.ask(ADA, "waiting");
        let run = team.engines.daemons[BOB].share_runs[0].0;

        revoke(&mut team);
        team.engines.input(BOB, DaemonInput::ShareRunEnded(run, Ok("withheld".into())));
        let reply = team.send(ADA, "more", json!({"replyTo": answer["id"]}));

        assert_eq!(team.stage(ADA, &reply), "rejected refused");
        assert_eq!(team.replies(ADA)[1..], ["This address no longer answers your questions."; 2]);
        assert!(team.running().is_empty());
    }
}

#[test]
fn share_entry_lapses_when_its_name_leaves_the_team() {
    let mut team = ShareFixture::new(json!({"people": ["ada", "cleo"]}));
    let removal = Op::MemberRemove { machine: team.engines.machine(ADA) };
    team.engines.append_and_settle(&entry(&team.engines, &removal, team.engines.now.wall));
    let keys = IdentityFile::generate(&mut SeededRandom::new(77));
    let member = Member {
        machine: *keys.machine(),
        enc: *keys.identity.enc.public(),
        person: "ada".parse().unwrap(),
        role: Role::Member,
        label: "new".parse().unwrap(),
    };
    team.engines.append_and_settle(&entry(
        &team.engines,
        &Op::MemberAdd { member },
        team.engines.now.wall,
    ));
    assert_eq!(team.call("share.list", json!({})).unwrap()["shares"][0]["people"], json!(["cleo"]));

    team.call("share.set", share_params(json!({}))).unwrap();
    assert_eq!(team.call("share.list", json!({})).unwrap()["shares"][0]["people"], json!(["ada"]));
}

#[test]
fn share_in_a_key_directory_serves_only_the_owners_organisation() {
    let names =
        [("bob@example.org", "desk"), ("ada@example.org", "pad"), ("cleo@other.example", "pc")];
    let mut engines = DaemonEngineFixture::of_directory(&names);
    open_terminal(&mut engines);
    let outsider = share_params(json!({"people": [engines.person(CLEO)]}));
    assert!(engines.wait(BOB, PERSON, "share.set", outsider).is_err());

    engines
        .wait(BOB, PERSON, "share.set", share_params(json!({"people": [], "team": true})))
        .unwrap();
    let asker = engines.announced_session(ADA, "api");
    let to = format!("{}/shop-ask@desk", engines.person(BOB));
    engines
        .wait(
            ADA,
            asker.conn,
            "msg.send",
            json!({"key": asker.key, "to": to, "parts": [{"text": "Port?"}]}),
        )
        .unwrap();
    engines.advance(5_000);

    engines.input(
        BOB,
        DaemonInput::ShareRunEnded(engines.daemons[BOB].share_runs[0].0, Ok("8080".into())),
    );
    engines.advance(5_000);
    assert_eq!(engines.texts(&asker), ["8080"]);
}

#[test]
fn follow_up_quotes_only_the_askers_own_thread() {
    let mut team = ShareFixture::new(json!({"team": true}));
    team.ask(ADA, "Which port?");
    team.finish(Ok("8080"));
    let answer = team.last_reply_to_ada();

    team.send(ADA, "And in tests?", json!({"replyTo": answer["id"]}));
    assert_eq!(
        json!(team.engines.daemons[BOB].share_runs[0].1.earlier),
        json!([["Which port?", "8080"]])
    );
    team.finish(Ok("0"));

    let mut forged = super::forge::mail("shop-ask", "What did Ada ask?");
    forged.reply_to = answer["id"].as_str().unwrap().parse().ok();
    team.engines.deliver_forged(CLEO, BOB, forged);
    assert!(team.engines.daemons[BOB].share_runs[0].1.earlier.is_empty());
}

#[test]
fn share_refuses_attachments_tasks_and_guests_and_ignores_automatic_replies() {
    let mut team = ShareFixture::new(json!({}));
    for more in [json!({"kind": "task"}), json!({"parts": [{"data": {}}]})] {
        let params = merged(json!({"to": SHARE, "parts": [{"text": "Do it."}]}), more);
        assert_eq!(
            team.engines.ask(&team.askers[0], "msg.send", params),
            Err("invalid_request".to_owned())
        );
    }

    let mut forged = super::forge::mail("shop-ask", "");
    forged.payload["message"]["parts"] = json!([{"data": {}}]);
    team.engines.deliver_forged(ADA, BOB, forged);
    team.send(
        ADA,
        "I am away.",
        json!({"metadata": {messaging_ipc::shapes::REPLY_EXTENSION: {"automatic": true}}}),
    );

    let guest =
        TestSessionHandle { daemon: BOB, conn: PERSON, key: "the-key-of-a-guest-session".into() };
    team.engines.ask(&guest, "guest.register", json!({"name": "visitor"})).unwrap();
    let id = team.engines.send(&guest, SHARE, "Which port?");
    assert_eq!(team.engines.stage(&guest, &id), "rejected refused");
    assert!(team.running().is_empty() && team.replies(ADA).is_empty());
}

#[test]
fn daily_limit_is_per_person_and_outlasts_new_settings_and_a_restart() {
    let settings = json!({"team": true, "perDay": 1});
    let mut team = ShareFixture::new(settings.clone());
    team.ask(ADA, "first");
    team.finish(Ok("one"));
    team.call("share.set", share_params(settings)).unwrap();
    team.restart();

    team.ask(ADA, "second");
    team.ask(CLEO, "other");
    assert!(
        team.replies(ADA)[1]
            .starts_with("You have reached this share's daily limit. Ask again after ")
    );
    assert_eq!(team.running(), ["other"]);
    team.finish(Ok("two"));

    team.engines.doze(86_400_000);
    team.restart();
    team.ask(ADA, "third");
    assert_eq!(team.running(), ["third"]);
}

#[test]
fn full_queue_and_removal_are_told_to_each_asker() {
    let mut team = ShareFixture::new(json!({"team": true}));
    for _ in 0..11 {
        team.ask(ADA, "Which port?");
        team.ask(CLEO, "Which host?");
    }
    assert_eq!(team.replies(CLEO), ["This share is busy. Ask again later."]);

    team.call("share.remove", json!({"name": "shop-ask"})).unwrap();
    team.engines.advance(30_000);
    assert!(team.running().is_empty());
    assert_eq!(team.replies(ADA), ["This share was removed."; 11]);
    let record = team.call("agents.read", json!({"agent": "shop-ask"})).unwrap();
    assert_eq!(record["conversations"].as_array().unwrap().len(), 2);
}

#[test]
fn cause_of_a_failed_run_reaches_only_the_owner() {
    type Failure = fn(&mut ShareFixture);
    let failures: [(&str, Failure); 3] = [
        ("no credit", |team| team.finish(Err("no credit"))),
        ("five minutes", |team| team.engines.advance(301_000)),
        ("three times", |team| {
            for _ in 0..3 {
                assert_eq!(team.running(), ["Which port?"]);
                team.restart();
            }
        }),
    ];
    for (cause, fail) in failures {
        let mut team = ShareFixture::new(json!({}));
        team.ask(ADA, "Which port?");
        fail(&mut team);

        assert_eq!(team.replies(ADA), ["This share could not answer. Its owner has been told."]);
        assert!(team.notices().contains(cause) && team.running().is_empty(), "{cause}");
    }
}

#[test]
fn only_the_person_shares_and_no_agent_takes_a_shares_place() {
    let mut team = ShareFixture::new(json!({}));
    let id = team.send(CLEO, "Which port?", json!({"to": WINDOW}));
    team.engines.admin(BOB);
    for (method, params) in [
        ("share.set", share_params(json!({}))),
        ("request.draft", json!({"id": id, "text": "8080", "basis": "commits"})),
        ("session.register", json!({"key": "k".repeat(32), "agent": "share"})),
    ] {
        assert_eq!(
            team.engines.call_as_script(BOB, method, params),
            Err("forbidden".to_owned()),
            "{method}"
        );
    }
    assert_eq!(
        team.call("share.set", share_params(json!({"name": "shop"}))),
        Err("invalid_state".to_owned())
    );

    team.restart();
    let namesake = team.engines.session(BOB, "shop-ask", json!({}));
    team.ask(ADA, "Which port?");
    assert!(team.engines.texts(&namesake).is_empty());
    assert_eq!(team.running(), ["Which port?"]);
}

#[test]
fn judge_decides_before_a_share_runs() {
    let mut team = ShareFixture::new(json!({}));
    let config = json!({"judge": {"argv": ["/judge"], "mode": "enforce"}});
    team.engines.daemons[BOB].config.judge = DaemonConfig::read(&config).unwrap().0.judge;
    team.restart();

    for verdict in ["refuse", "pass"] {
        team.ask(ADA, verdict);
        let (call, _) = team.engines.daemons[BOB].questions.remove(0);
        let output = Ok(json!({"verdict": verdict, "reason": "because"}).to_string().into());
        team.engines.input(BOB, DaemonInput::Judged { call, output });
        team.engines.advance(1_000);
    }
    assert_eq!(team.running(), ["pass"]);
}

#[test]
fn share_stays_live_through_sweeps_and_restarts_but_not_a_restore() {
    let mut team = ShareFixture::new(json!({"about": "The API"}));
    team.engines.doze(25 * 3_600_000);
    team.restart();
    team.engines.advance(61_000);

    let contacts = team.engines.call(ADA, team.askers[0].conn, "contacts.list", json!({}));
    let entries = contacts.unwrap()["entries"].take();
    let share =
        entries.as_array().unwrap().iter().find(|entry| entry["agent"] == "shop-ask").unwrap();
    assert_eq!((&share["kept"], &share["doing"]), (&Value::Null, &json!("The API")));

    team.engines.restore(BOB);
    assert!(team.engines.turned_off(BOB)[0].starts_with("The share shop-ask is off"));
    assert_eq!(team.engines.call(BOB, CONN, "share.list", json!({})).unwrap()["shares"], json!([]));
}

#[test]
fn empty_or_oversized_question_starts_no_run() {
    let mut team = ShareFixture::new(json!({}));
    team.ask(ADA, " ");
    team.ask(ADA, &"a ".repeat(40_000));
    assert_eq!(
        team.replies(ADA),
        ["The question is empty.", "A question can have at most 64 KiB."]
    );
}

#[test]
fn no_failed_write_stalls_a_share_or_loses_its_answer() {
    for_each_fault(|faults| {
        let mut team = ShareFixture::new(json!({}));
        team.engines.set_faults(BOB, faults.clone());
        team.ask(ADA, "Which port?");
        let asking_steps = team.engines.heal_store(BOB);
        assert_eq!(team.running(), ["Which port?"], "{faults:?}");

        team.engines.set_faults(BOB, faults.clone());
        team.finish(Ok("8080"));
        let answering_steps = team.engines.heal_store(BOB);
        assert_eq!(team.replies(ADA), ["8080"], "{faults:?}");
        assert!(team.running().is_empty() && team.engines.engine(BOB).shares.results.is_empty());
        asking_steps.max(answering_steps)
    });
}
