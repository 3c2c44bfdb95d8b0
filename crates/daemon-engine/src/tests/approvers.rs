//! Approver devices: which answers count, what is sent, and what a restart or a removal does.

use messaging_core::envelope::SealedType;
use messaging_core::jcs;
use serde_json::{Value, json};

use super::approvals::{PERSON, SHELL, ask, decision};
use super::faults::for_each_fault;
use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::forge::{self, ForgedEnvelope};
use crate::people::approvers::EXTENSION;
use crate::turn::input::{ClientProcessAncestry, SocketTier};

const SERVER: usize = 0;
const LAPTOP: usize = 1;
/// A device under the same person's name that is not listed.
const TABLET: usize = 2;
const BOB: usize = 3;

pub(super) fn connect_person(engines: &mut DaemonEngineFixture, at: usize) {
    let lineage = ClientProcessAncestry {
        host: Some(SHELL),
        is_typed: true,
        ..ClientProcessAncestry::default()
    };
    engines.open_client(at, PERSON, SocketTier::Admin, lineage);
}

fn set(engines: &mut DaemonEngineFixture, device: usize, listed: bool) -> Result<Value, String> {
    let params = json!({"device": engines.machine(device), "listed": listed});
    engines.call(SERVER, PERSON, "approver.set", params)
}

/// Returns four devices, of which the laptop approves for the server, and an agent of the server.
pub(super) fn devices() -> (DaemonEngineFixture, TestSessionHandle) {
    let names = [("alice", "server"), ("alice", "laptop"), ("alice", "tablet"), ("bob", "desk")];
    let mut engines = DaemonEngineFixture::connected(&names);
    for at in 0..names.len() {
        engines.admin(at);
        connect_person(&mut engines, at);
    }
    let agent = engines.session(SERVER, "api", json!({}));
    engines.advance(10_000);
    set(&mut engines, LAPTOP, true).unwrap();
    (engines, agent)
}

fn listed(engines: &mut DaemonEngineFixture, at: usize) -> Vec<Value> {
    engines.settle();
    let mut found = engines.call(at, PERSON, "approval.list", json!({})).unwrap();
    serde_json::from_value(found["approvals"].take()).unwrap()
}

fn answer(engines: &mut DaemonEngineFixture, prompt: &Value, allow: bool) -> Result<Value, String> {
    engines.call(LAPTOP, PERSON, "approval.answer", json!({"id": prompt["id"], "allow": allow}))
}

/// Returns the error for allowing `prompt` on the laptop.
fn refusal(engines: &mut DaemonEngineFixture, prompt: &Value) -> String {
    let call = engines.begin(
        LAPTOP,
        PERSON,
        "approval.answer",
        json!({"id": prompt["id"], "allow": true}),
    );
    engines.settle();
    engines.error(LAPTOP, &call).to_string()
}

/// Builds an answer that allows `prompt`, as a changed daemon could.
fn allowing(prompt: &Value) -> ForgedEnvelope {
    let call =
        json!({"tool": prompt["tool"], "input": prompt["input"], "folder": prompt["folder"]});
    let digest = jcs::canonical(&call).unwrap().hash();
    signal(json!({"type": "answer", "id": prompt["id"], "digest": digest, "allow": true}))
}

fn signal(data: Value) -> ForgedEnvelope {
    let mut message = forge::message("");
    message["parts"] = json!([{"data": data}]);
    message["metadata"] = json!({EXTENSION: {"type": "signal"}});
    forge::personal(SealedType::Message, json!({"kind": "message", "message": message}))
}

fn deliver(engines: &mut DaemonEngineFixture, from: usize, to: usize, forged: ForgedEnvelope) {
    let env = engines.forge(from, to, forged);
    engines.frame(to, &json!({"t": "deliver", "env": env}).to_string());
    engines.settle();
}

#[test]
fn a_prompt_reaches_only_the_approver_and_its_answer_reaches_the_hook_once() {
    let (mut engines, agent) = devices();
    let call = ask(&mut engines, &agent, json!({}));
    let prompt = listed(&mut engines, LAPTOP).remove(0);
    assert_eq!([&prompt["label"], &prompt["input"]["command"]], ["server", "ls"]);
    assert!(listed(&mut engines, TABLET).is_empty());
    let unseen = engines.call_as_script(
        LAPTOP,
        "approval.answer",
        json!({"id": prompt["id"], "allow": true}),
    );
    assert_eq!(unseen.unwrap_err(), "forbidden");

    answer(&mut engines, &prompt, true).unwrap();
    assert_eq!(decision(&mut engines, &call).unwrap(), "allow");
    assert_eq!(answer(&mut engines, &prompt, true).unwrap_err(), "invalid_state");

    let call = ask(&mut engines, &agent, json!({}));
    let denial =
        json!({"id": listed(&mut engines, LAPTOP)[0]["id"], "allow": false, "reason": "No."});
    engines.call(LAPTOP, PERSON, "approval.answer", denial).unwrap();
    assert_eq!(
        engines.answer(SERVER, &call).unwrap().unwrap(),
        json!({"decision": "deny", "reason": "No."})
    );
    for at in [SERVER, LAPTOP] {
        assert_eq!(engines.count(at, "SELECT count(*) FROM lines"), 0);
    }
}

#[test]
fn no_answer_counts_from_another_sender_for_other_input_or_after_the_deadline() {
    let (mut engines, agent) = devices();
    let call = ask(&mut engines, &agent, json!({}));
    let prompt = listed(&mut engines, SERVER).remove(0);
    let mut other = prompt.clone();
    other["input"]["command"] = json!("true");
    for (from, forged) in [
        (TABLET, allowing(&prompt)),
        (BOB, allowing(&prompt)),
        (LAPTOP, ForgedEnvelope { from_agent: Some("web"), ..allowing(&prompt) }),
        (LAPTOP, allowing(&other)),
    ] {
        deliver(&mut engines, from, SERVER, forged);
        assert_eq!(decision(&mut engines, &call), None);
    }
    deliver(&mut engines, LAPTOP, SERVER, allowing(&prompt));
    assert_eq!(decision(&mut engines, &call).unwrap(), "allow");

    let deadline = engines.now.wall.plus(1_000);
    let call = ask(&mut engines, &agent, json!({"deadline": deadline}));
    let prompt = listed(&mut engines, LAPTOP).remove(0);
    engines.skip(1_000);
    deliver(&mut engines, LAPTOP, SERVER, allowing(&prompt));
    assert_eq!(decision(&mut engines, &call).unwrap(), "none");
    assert!(listed(&mut engines, LAPTOP).is_empty());
}

#[test]
fn an_input_with_a_credential_stays_on_its_device_and_can_only_be_denied() {
    let (mut engines, agent) = devices();
    let token = messaging_core::secrets::testing::table()[2].1[0].clone();
    let call = ask(&mut engines, &agent, json!({"input": {"command": token}, "detail": token}));
    let prompt = listed(&mut engines, LAPTOP).remove(0);
    assert!(prompt["input"].is_null() && !prompt.to_string().contains(&token), "{prompt}");
    assert_eq!(answer(&mut engines, &prompt, true).unwrap_err(), "invalid_state");
    answer(&mut engines, &prompt, false).unwrap();
    assert_eq!(decision(&mut engines, &call).unwrap(), "deny");

    let call = ask(&mut engines, &agent, json!({"input": {"command": token}}));
    for at in [LAPTOP, SERVER] {
        let prompt = listed(&mut engines, at).remove(0);
        deliver(&mut engines, LAPTOP, SERVER, allowing(&prompt));
        assert_eq!(decision(&mut engines, &call), None);
    }
}

#[test]
fn a_prompt_leaves_the_approver_when_it_is_answered_there_or_the_device_is_delisted() {
    let (mut engines, agent) = devices();
    ask(&mut engines, &agent, json!({}));
    let prompt = listed(&mut engines, LAPTOP).remove(0);
    deliver(
        &mut engines,
        TABLET,
        LAPTOP,
        signal(json!({"type": "outcome", "id": prompt["id"], "outcome": "over"})),
    );
    assert_eq!(listed(&mut engines, LAPTOP).len(), 1);
    set(&mut engines, LAPTOP, false).unwrap();
    assert!(listed(&mut engines, LAPTOP).is_empty());
    assert!(refusal(&mut engines, &prompt).contains("no longer an approver"));

    set(&mut engines, LAPTOP, true).unwrap();
    assert_eq!(listed(&mut engines, LAPTOP), std::slice::from_ref(&prompt));
    engines
        .call(SERVER, PERSON, "approval.answer", json!({"id": prompt["id"], "allow": false}))
        .unwrap();
    assert!(listed(&mut engines, LAPTOP).is_empty());
    assert!(refusal(&mut engines, &prompt).contains("already answered"));
}

#[test]
fn a_restarted_approver_gets_the_prompt_again_and_a_dead_askers_prompt_goes() {
    let (mut engines, agent) = devices();
    ask(&mut engines, &agent, json!({}));
    let prompt = listed(&mut engines, LAPTOP).remove(0);
    let store = engines.kill(LAPTOP);
    engines.settle();
    engines.start(LAPTOP, store);
    engines.advance(10_000);
    connect_person(&mut engines, LAPTOP);
    assert_eq!(listed(&mut engines, LAPTOP), std::slice::from_ref(&prompt));

    engines.kill(SERVER);
    assert!(listed(&mut engines, LAPTOP).is_empty());
    assert!(refusal(&mut engines, &prompt).contains("went offline"));
}

#[test]
fn only_the_person_lists_a_device_and_only_one_of_their_own() {
    let (mut engines, _agent) = devices();
    for device in [SERVER, BOB] {
        assert_eq!(set(&mut engines, device, true).unwrap_err(), "not_found");
    }
    let tablet = json!({"device": engines.machine(TABLET), "listed": true});
    assert_eq!(engines.call_as_script(SERVER, "approver.set", tablet).unwrap_err(), "forbidden");

    engines
        .call(SERVER, PERSON, "team.remove", json!({"machine": engines.machine(LAPTOP)}))
        .unwrap();
    assert_eq!(
        engines.call(SERVER, PERSON, "approver.list", json!({})).unwrap()["approvers"],
        json!([])
    );
}

#[test]
fn another_device_lists_at_most_64_prompts_and_cannot_replace_one() {
    let (mut engines, agent) = devices();
    ask(&mut engines, &agent, json!({}));
    let real = listed(&mut engines, LAPTOP).remove(0);
    for number in 0..66 {
        let mut prompt = real.clone();
        prompt["input"] = json!("other");
        if number > 0 {
            prompt["id"] = json!(format!("01HF7YAT00AAAAAAAAAAAAAA{number:02}"));
        }
        deliver(&mut engines, TABLET, LAPTOP, signal(json!({"type": "prompt", "prompt": prompt})));
        engines.advance(1_000);
    }
    let all = listed(&mut engines, LAPTOP);
    assert_eq!((&all[0], all.len()), (&real, 65));
    assert!(all[1..].iter().all(|prompt| prompt["label"] == "tablet"));
}

#[test]
fn only_text_typed_by_the_person_on_an_approver_is_marked_as_typed() {
    let (mut engines, agent) = devices();
    let mut typed_in = |at: usize, conn: u64, client: &str, metadata: Value| {
        let key = format!("the-key-of-{client}-on-connection-{conn}");
        let session = json!({"key": key, "name": format!("{client}{conn}"), "agent": client});
        engines.call(at, conn, "session.register", session).unwrap();
        let mail = json!({"key": key, "to": "alice/api@server", "parts": [{"text": "Stop."}], "metadata": metadata});
        let id = engines.call(at, conn, "msg.send", mail)?["results"][0]["envelopeId"].take();
        let metadata = engines
            .ask(&agent, "inbox.get", json!({"id": id, "message": true}))
            .unwrap()["message"]["metadata"]
            .take();
        assert!(metadata.get(EXTENSION).is_none());
        Ok::<_, String>(metadata["urn:messaging:ext:provenance:v1"]["typedIn"].clone())
    };
    assert_eq!(typed_in(LAPTOP, PERSON, "cli", json!({})).unwrap(), "approver");
    assert_eq!(typed_in(LAPTOP, PERSON, "codex", json!({})).unwrap(), Value::Null);
    assert_eq!(typed_in(LAPTOP, CONN, "cli", json!({})).unwrap(), Value::Null);
    assert_eq!(typed_in(TABLET, PERSON, "cli", json!({})).unwrap(), Value::Null);
    let claim = json!({EXTENSION: {"type": "typed"}});
    assert_eq!(typed_in(LAPTOP, CONN, "codex", claim).unwrap_err(), "invalid_request");
}

#[test]
fn a_prompt_is_answered_on_an_approver_in_a_key_directory_too() {
    let mut engines = DaemonEngineFixture::of_directory(&[
        ("ada@a.example", "server"),
        ("ada@a.example", "laptop"),
    ]);
    for at in [SERVER, LAPTOP] {
        connect_person(&mut engines, at);
    }
    let agent = engines.session(SERVER, "api", json!({}));
    engines.advance(70_000);
    set(&mut engines, LAPTOP, true).unwrap();
    let call = ask(&mut engines, &agent, json!({}));
    let allow = json!({"id": listed(&mut engines, LAPTOP)[0]["id"], "allow": true});
    engines.wait(LAPTOP, PERSON, "approval.answer", allow).unwrap();
    assert_eq!(decision(&mut engines, &call).unwrap(), "allow");
}

#[test]
fn a_removed_approver_drops_its_prompts_and_says_why() {
    let (mut engines, agent) = devices();
    ask(&mut engines, &agent, json!({}));
    let prompt = listed(&mut engines, LAPTOP).remove(0);
    engines
        .call(SERVER, PERSON, "team.remove", json!({"machine": engines.machine(LAPTOP)}))
        .unwrap();
    assert!(listed(&mut engines, LAPTOP).is_empty());
    assert!(refusal(&mut engines, &prompt).contains("was removed"));
}

#[test]
fn a_restore_turns_an_approver_off_until_it_is_added_again_and_a_restart_does_not() {
    let (mut engines, _) = devices();
    let approvers = |engines: &mut DaemonEngineFixture| {
        connect_person(engines, SERVER);
        let listed = engines.call(SERVER, PERSON, "approver.list", json!({})).unwrap();
        listed["approvers"].as_array().unwrap().len()
    };
    engines.restore(SERVER);
    engines.configure(SERVER, |_| ());
    assert_eq!(approvers(&mut engines), 0);
    assert!(matches!(&engines.turned_off(SERVER)[..], [text] if text.contains("approver laptop")));

    set(&mut engines, LAPTOP, true).unwrap();
    engines.configure(SERVER, |_| ());
    assert_eq!((approvers(&mut engines), engines.turned_off(SERVER)), (1, vec![]));
}

#[test]
fn no_failed_write_loses_a_prompt_or_its_notification() {
    for_each_fault(|faults| {
        let (mut engines, agent) = devices();
        let call = ask(&mut engines, &agent, json!({}));
        engines.settle();
        engines.set_faults(SERVER, faults.clone());
        // The notification shares its turn with a message.
        engines.skip(6_000);
        let mail = json!({"key": agent.key, "to": "bob", "parts": [{"text": "Hi."}]});
        engines.begin(SERVER, agent.conn, "msg.send", mail);
        let steps = engines.heal_store(SERVER);

        let notified = engines.daemons[SERVER].notified.iter();
        assert_eq!(
            notified.filter(|shown| shown.title.contains("approval")).count(),
            1,
            "{faults:?}"
        );
        let prompt = listed(&mut engines, LAPTOP).remove(0);
        answer(&mut engines, &prompt, true).unwrap();
        assert_eq!(decision(&mut engines, &call).unwrap(), "allow");
        steps
    });
}

#[test]
fn unread_mail_from_a_former_approver_waits_for_the_person() {
    let (mut engines, agent) = devices();
    let key = "the-key-of-the-persons-own-terminal";
    engines
        .call(
            LAPTOP,
            PERSON,
            "session.register",
            json!({"key": key, "name": "cli", "agent": "cli"}),
        )
        .unwrap();
    let mail = json!({"key": key, "to": "alice/api@server", "parts": [{"text": "Deploy."}]});
    let id =
        engines.call(LAPTOP, PERSON, "msg.send", mail).unwrap()["results"][0]["envelopeId"].take();

    set(&mut engines, LAPTOP, false).unwrap();
    assert!(engines.texts(&agent).is_empty());

    engines.call(SERVER, PERSON, "request.answer", json!({"id": id, "answer": "once"})).unwrap();
    assert_eq!(engines.texts(&agent), ["Deploy."]);
}
