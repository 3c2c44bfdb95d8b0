//! Which agents a team sees, by their folders.
//! Spec: §11 "Folders of a team"

use serde_json::{Value, json};

use super::super::window::{HOOK, SERVER};
use super::{
    COMMAND, CONN, ConsentFixture, HOUR_MS, SECRET, TestSessionHandle, asking, is_held, secret_mail,
};
use crate::TeamTableView;
use crate::tests::fixture::DaemonEngineFixture;
use crate::tests::merged;

/// The folder of Bob's window, which is called `web`.
const WEB: &str = "/home/person/web";

fn place(path: &str) -> Value {
    json!({"path": path, "project": path})
}

fn registration(path: &str) -> Value {
    json!({"agent": "claude-code", "model": "window", "folder": path, "place": place(path)})
}

fn name_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap()
}

impl ConsentFixture {
    /// Puts Bob's window into a folder that is in no team.
    fn in_folder() -> Self {
        let mut fixture = Self::holding();
        fixture.register_window(registration(WEB));
        fixture
    }

    fn register_window(&mut self, params: Value) {
        self.as_agent("session.register", params).unwrap();
        self.engines.advance(3_000);
    }

    fn open_agent(&mut self, path: &str, more: Value) -> TestSessionHandle {
        let name = more["name"].as_str().unwrap_or(name_of(path));
        let session = self.engines.session(1, name, merged(registration(path), &more));
        self.engines.advance(3_000);
        session
    }

    fn change_folders(&mut self, method: &str, params: Value) {
        self.as_bob(method, params).unwrap();
        self.engines.advance(3_000);
    }

    /// Lists the agents of Bob's latest presence, which the relay and every colleague can read.
    fn listed(&self) -> Vec<String> {
        let presence = self.engines.relay.presence_by(1).pop().unwrap().to_string();
        let names = presence.split("\"agent\":\"").skip(1);
        let mut names: Vec<_> =
            names.map(|rest| rest.split('"').next().unwrap().to_owned()).collect();
        names.retain(|name| name != "cli");
        names.sort();
        names
    }

    fn set_table(&mut self, own: &[&str], foreign: &[&str]) {
        let paths = |folders: &[&str]| folders.iter().map(Into::into).collect();
        *self.engines.daemons[1].teams.lock().unwrap() =
            TeamTableView { name: "acme".parse().ok(), own: paths(own), foreign: paths(foreign) };
        self.change_folders("folders.remove", json!({"path": "/nowhere"}));
    }

    fn lines(&mut self) -> String {
        self.call_from(HOOK, "window.lines", json!({})).unwrap()["lines"].to_string()
    }
}

#[test]
fn an_agent_that_is_named_after_its_folder_is_listed_only_while_that_is_in_the_team() {
    let mut fixture = ConsentFixture::in_folder();
    fixture.trust_alice(HOUR_MS);
    fixture.open_agent("/home/person/job-applications", json!({}));
    fixture.open_agent("/home/person/notes", json!({"name": "helper"}));
    fixture.open_agent("/home/person/求职", json!({"name": "mcp"}));
    assert_eq!(fixture.listed(), ["helper"]);
    assert!(fixture.engines.tables_with(0, "job-applications").is_empty());

    fixture.change_folders("folders.add", json!({"path": WEB}));
    assert_eq!(fixture.listed(), ["helper", "web"]);
    fixture.change_folders("folders.remove", json!({"path": WEB}));
    assert_eq!(fixture.listed(), ["helper"]);
}

#[test]
fn a_yes_covers_subfolders_and_worktrees_but_other_projects_below_only_if_it_says_so() {
    for (below, expected) in [(false, &["fix", "src"][..]), (true, &["fix", "nested", "src"])] {
        let mut fixture = ConsentFixture::in_folder();
        let shop = "/home/person/shop";
        let in_subfolder = json!({"path": "/home/person/shop/src", "project": shop});
        fixture.open_agent("/home/person/shop/src", json!({"place": in_subfolder}));
        let worktree = json!({"root": "/tmp/fix", "main": shop});
        let in_worktree = json!({"path": "/tmp/fix", "project": shop, "worktree": worktree});
        fixture.open_agent("/tmp/fix", json!({"place": in_worktree}));
        fixture.open_agent("/home/person/shop/nested", json!({}));
        fixture.open_agent("/home/person/shop-2", json!({}));

        fixture.change_folders("folders.add", json!({"path": shop, "below": below}));
        assert_eq!(fixture.listed(), expected);
    }
}

#[test]
fn the_home_folder_never_joins_a_team() {
    let mut fixture = ConsentFixture::holding();
    for path in ["/home/person", "/home", "/"] {
        assert_eq!(
            fixture.as_bob("folders.add", json!({"path": path})).unwrap_err(),
            "invalid_request"
        );
    }
    let agent = fixture.open_agent("/home/person", json!({}));
    let sent = fixture.engines.ask(&agent, "msg.send", secret_mail(json!({}))).unwrap();
    fixture.allow(&sent["results"][0]["envelopeId"]).unwrap();
    fixture.engines.advance(3_000);

    assert!(fixture.alice_has_secret());
    assert_eq!(fixture.listed(), ["web"]);
}

#[test]
fn no_process_of_an_agent_adds_a_folder_or_moves_its_session_into_one() {
    let mut fixture = ConsentFixture::in_folder();
    fixture.change_folders("folders.add", json!({"path": "/home/person/shop"}));
    for conn in [SERVER, HOOK, COMMAND] {
        assert!(fixture.engines.call(1, conn, "folders.add", json!({"path": WEB})).is_err());
    }
    fixture.call_from(COMMAND, "session.register", registration("/home/person/shop")).unwrap();
    fixture.engines.advance(3_000);
    assert_eq!(fixture.listed(), [""; 0]);
}

#[test]
fn a_colleague_cannot_tell_an_unlisted_agent_from_none_but_can_answer_it() {
    let mut fixture = ConsentFixture::in_folder();
    fixture.trust_alice(HOUR_MS);
    for to in ["bob/web@desk", "bob/nosuch@desk"] {
        let id = fixture.alice_asks(json!({"to": to}));
        assert_eq!(fixture.stage(id.as_str().unwrap()), "rejected unknown_session", "{to}");
    }

    let question = fixture.agent_sends(asking());
    assert!(!is_held(&question), "with one team, trust covers it");
    let reply = json!({"to": "bob/web@desk", "replyTo": question["envelopeId"], "metadata": {}});
    fixture.alice_asks(reply);
    assert_eq!((fixture.texts().len(), fixture.listed().len()), (1, 0));
}

#[test]
fn confirming_the_first_message_adds_the_folder_only_if_the_person_was_told() {
    let mut fixture = ConsentFixture::in_folder();
    let id = fixture.agent_sends(json!({}))["envelopeId"].take();
    let shown = fixture.as_agent("held.get", json!({"id": id})).unwrap();
    assert_eq!(
        shown["note"],
        "Sending adds /home/person/web to the team, so colleagues will see the folder's name."
    );
    assert_eq!(fixture.requests(1)[0]["hold"]["team"], json!({"outside": WEB, "addsFolder": true}));

    let without_note = json!({"id": id, "shown": {"to": "alice/api", "text": SECRET}});
    assert_eq!(fixture.as_agent("held.confirm", without_note).unwrap_err(), "forbidden");
    fixture.as_agent("held.confirm", json!({"id": id, "shown": shown})).unwrap();
    fixture.engines.advance(3_000);
    assert_eq!(fixture.listed(), ["web"]);

    let second = fixture.agent_sends(json!({"parts": [{"text": "More."}]}))["envelopeId"].take();
    assert_eq!(fixture.as_agent("held.get", json!({"id": second})).unwrap().get("note"), None);
}

#[test]
fn discarding_the_first_message_adds_nothing() {
    let mut fixture = ConsentFixture::in_folder();
    let id = fixture.agent_sends(json!({}))["envelopeId"].take();
    fixture.discard(&id);
    assert_eq!(fixture.as_bob("folders.list", json!({})).unwrap()["folders"], json!([]));
}

#[test]
fn with_several_teams_no_standing_yes_and_no_window_covers_a_folder_of_none() {
    let mut fixture = ConsentFixture::in_folder();
    fixture.trust_alice(HOUR_MS);
    fixture.set_table(&[], &["/home/person/client"]);
    let named = fixture.open_agent("/home/person/client-2", json!({"name": "helper"}));
    assert!(fixture.is_held_from(&named));
    for more in [json!({}), json!({"kind": "task"}), json!({"to": "alice"})] {
        let sent = fixture.agent_sends(more);
        let shown = fixture.as_agent("held.get", json!({"id": sent["envelopeId"]}));
        assert!(is_held(&sent) && shown.unwrap_err() == "forbidden", "{sent}");
    }
    assert!(!fixture.alice_has_secret());

    fixture.change_folders("folders.add", json!({"path": WEB}));
    assert!(!is_held(&fixture.agent_sends(json!({}))));
    let to_carol = fixture.agent_sends(json!({"to": "carol"}))["envelopeId"].take();
    let shown = fixture.as_agent("held.get", json!({"id": to_carol})).unwrap();
    assert_eq!(shown["note"], "This is in the team acme.");
}

#[test]
fn a_former_team_exchanges_nothing_with_an_agent_whose_folder_or_conversation_is_elsewhere() {
    // The table lists the client's folder, but not one that a message has added to the first team.
    for began_in in [None, Some("/home/person/client"), Some("/home/person/shop")] {
        let mut fixture = ConsentFixture::in_folder();
        fixture.trust_alice(HOUR_MS);
        fixture.change_folders("folders.add", json!({"path": WEB}));
        let question =
            fixture.agent_sends(merged(asking(), &json!({"parts": [{"text": "Port?"}]})));
        let held = fixture.agent_sends(json!({"to": "carol"}))["envelopeId"].take();

        if let Some(start) = began_in {
            fixture.set_table(&[], &["/home/person/client"]);
            let resumed = json!({"conversation": "old", "beganIn": place(start)});
            fixture.register_window(merged(registration(WEB), &resumed));
        } else {
            fixture.set_table(&[], &[WEB]);
        }

        assert_eq!(fixture.listed(), [""; 0]);
        let to = json!({"to": "bob/web@desk"});
        for more in [json!({}), json!({"kind": "task"}), json!({"replyTo": question["envelopeId"]})]
        {
            let id = fixture.alice_asks(merged(to.clone(), &more));
            assert_eq!(fixture.stage(id.as_str().unwrap()), "rejected unknown_session", "{more}");
        }
        for more in [json!({}), json!({"kind": "task"}), json!({"to": "alice"})] {
            assert_eq!(fixture.as_agent("msg.send", secret_mail(more)).unwrap_err(), "forbidden");
        }
        assert_eq!(fixture.allow(&held).unwrap_err(), "forbidden");
        assert!(!fixture.alice_has_secret());
        assert!(fixture.lines().contains("outside the team acme"));
        assert!(!fixture.lines().contains("outside"));
    }
}

#[test]
fn a_conversation_that_began_in_no_team_stays_unlisted_in_a_teams_folder() {
    let mut fixture = ConsentFixture::in_folder();
    fixture.change_folders("folders.add", json!({"path": WEB}));
    let resumed = json!({"conversation": "old", "beganIn": place("/home/person/diary")});
    fixture.register_window(merged(registration(WEB), &resumed));
    assert_eq!(fixture.listed(), [""; 0]);

    let cleared = json!({"conversation": "new", "beganIn": place(WEB)});
    fixture.register_window(merged(registration(WEB), &cleared));
    assert_eq!(fixture.listed(), ["web"]);
}

#[test]
fn a_window_says_once_how_to_let_colleagues_reach_it() {
    let mut fixture = ConsentFixture::in_folder();
    assert!(fixture.lines().contains("`messaging teams assign`"));
    fixture.restart(1);
    fixture.open_terminal_and_window();
    assert_eq!(fixture.lines(), "[]");
}

#[test]
fn the_persons_other_device_reaches_an_unlisted_agent_although_they_are_never_on_together() {
    let mut engines = DaemonEngineFixture::connected(&[("bob", "desk"), ("bob", "laptop")]);
    engines.advance(5_000);
    let laptop = engines.kill(1);
    engines.advance(5_000);
    let agent = engines.session(0, "web", registration(WEB));
    let sent_before = engines.relay.sent_by(0).len();
    for state in ["busy", "idle", "busy", "idle"] {
        engines.ask(&agent, "session.update", json!({"state": state})).unwrap();
        engines.advance(5_000);
    }
    assert!(engines.relay.sent_by(0).len() <= sent_before + 1, "states do not pile up");
    let desk = engines.kill(0);

    engines.start(1, laptop);
    engines.advance(5_000);
    let writer = engines.session(1, "notes", json!({}));
    engines.send(&writer, "bob/web", "Hello.");
    engines.start(0, desk);
    engines.advance(5_000);
    let agent = engines.resume(&agent);
    assert_eq!(engines.texts(&agent), ["Hello."]);
}

#[test]
fn the_upgrade_keeps_only_the_folders_that_colleagues_have_seen() {
    for (second, expected) in [("alice", json!([{"path": WEB}])), ("bob", json!([]))] {
        let mut engines = DaemonEngineFixture::connected(&[("bob", "desk"), (second, "laptop")]);
        for (name, folder) in [("web", WEB), ("person", "/home/person"), ("helper", "/srv/secret")]
        {
            engines.session(0, name, json!({"folder": folder}));
        }
        let store = engines.kill(0);
        store.write(|tx| crate::store::kv::delete(tx, "folders.team")).unwrap();
        engines.start(0, store);
        engines.admin(0);

        assert_eq!(engines.call(0, CONN, "folders.list", json!({})).unwrap()["folders"], expected);
    }
}
