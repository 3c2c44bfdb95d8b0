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

pub(super) fn connect_person(bench: &mut DaemonEngineFixture, at: usize) {
    let lineage = ClientProcessAncestry {
        host: Some(SHELL),
        is_typed: true,
        ..ClientProcessAncestry::default()
    };
    bench.open_client(at, PERSON, SocketTier::Admin, lineage);
}

fn set(bench: &mut DaemonEngineFixture, device: usize, listed: bool) -> Result<Value, String> {
    let params = json!({"device": bench.machine(device), "listed": listed});
    bench.call(SERVER, PERSON, "approver.set", params)
}

/// Returns four devices, of which the laptop approves for the server, and an agent of the server.
pub(super) fn devices() -> (DaemonEngineFixture, TestSessionHandle) {
    let names = [("alice", "server"), ("alice", "laptop"), ("alice", "tablet"), ("bob", "desk")];
    let mut bench = DaemonEngineFixture::connected(&names);
    for at in 0..names.len() {
        bench.admin(at);
        connect_person(&mut bench, at);
    }
    let agent = bench.session(SERVER, "api", json!({}));
    bench.advance(10_000);
    set(&mut bench, LAPTOP, true).unwrap();
    (bench, agent)
}

fn listed(bench: &mut DaemonEngineFixture, at: usize) -> Vec<Value> {
    bench.settle();
    let mut found = bench.call(at, PERSON, "approval.list", json!({})).unwrap();
    serde_json::from_value(found["approvals"].take()).unwrap()
}

fn answer(bench: &mut DaemonEngineFixture, prompt: &Value, allow: bool) -> Result<Value, String> {
    bench.call(LAPTOP, PERSON, "approval.answer", json!({"id": prompt["id"], "allow": allow}))
}

/// Returns the error for allowing `prompt` on the laptop.
fn refusal(bench: &mut DaemonEngineFixture, prompt: &Value) -> String {
    let call =
        bench.begin(LAPTOP, PERSON, "approval.answer", json!({"id": prompt["id"], "allow": true}));
    bench.settle();
    bench.error(LAPTOP, &call).to_string()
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

fn deliver(bench: &mut DaemonEngineFixture, from: usize, to: usize, forged: ForgedEnvelope) {
    let env = bench.forge(from, to, forged);
    bench.frame(to, &json!({"t": "deliver", "env": env}).to_string());
    bench.settle();
}

#[test]
fn a_prompt_reaches_only_the_approver_and_its_answer_reaches_the_hook_once() {
    let (mut bench, agent) = devices();
    let call = ask(&mut bench, &agent, json!({}));
    let prompt = listed(&mut bench, LAPTOP).remove(0);
    assert_eq!([&prompt["label"], &prompt["input"]["command"]], ["server", "ls"]);
    assert!(listed(&mut bench, TABLET).is_empty());
    let unseen =
        bench.call(LAPTOP, CONN, "approval.answer", json!({"id": prompt["id"], "allow": true}));
    assert_eq!(unseen.unwrap_err(), "forbidden");

    answer(&mut bench, &prompt, true).unwrap();
    assert_eq!(decision(&mut bench, &call).unwrap(), "allow");
    assert_eq!(answer(&mut bench, &prompt, true).unwrap_err(), "invalid_state");

    let call = ask(&mut bench, &agent, json!({}));
    let denial =
        json!({"id": listed(&mut bench, LAPTOP)[0]["id"], "allow": false, "reason": "No."});
    bench.call(LAPTOP, PERSON, "approval.answer", denial).unwrap();
    assert_eq!(
        bench.answer(SERVER, &call).unwrap().unwrap(),
        json!({"decision": "deny", "reason": "No."})
    );
    for at in [SERVER, LAPTOP] {
        assert_eq!(bench.count(at, "SELECT count(*) FROM lines"), 0);
    }
}

#[test]
fn no_answer_counts_from_another_sender_for_other_input_or_after_the_deadline() {
    let (mut bench, agent) = devices();
    let call = ask(&mut bench, &agent, json!({}));
    let prompt = listed(&mut bench, SERVER).remove(0);
    let mut other = prompt.clone();
    other["input"]["command"] = json!("true");
    for (from, forged) in [
        (TABLET, allowing(&prompt)),
        (BOB, allowing(&prompt)),
        (LAPTOP, ForgedEnvelope { from_agent: Some("web"), ..allowing(&prompt) }),
        (LAPTOP, allowing(&other)),
    ] {
        deliver(&mut bench, from, SERVER, forged);
        assert_eq!(decision(&mut bench, &call), None);
    }
    deliver(&mut bench, LAPTOP, SERVER, allowing(&prompt));
    assert_eq!(decision(&mut bench, &call).unwrap(), "allow");

    let deadline = bench.now.wall.plus(1_000);
    let call = ask(&mut bench, &agent, json!({"deadline": deadline}));
    let prompt = listed(&mut bench, LAPTOP).remove(0);
    bench.skip(1_000);
    deliver(&mut bench, LAPTOP, SERVER, allowing(&prompt));
    assert_eq!(decision(&mut bench, &call).unwrap(), "none");
    assert!(listed(&mut bench, LAPTOP).is_empty());
}

#[test]
fn an_input_with_a_credential_stays_on_its_device_and_can_only_be_denied() {
    let (mut bench, agent) = devices();
    let token = messaging_core::secrets::testing::table()[2].1[0].clone();
    let call = ask(&mut bench, &agent, json!({"input": {"command": token}, "detail": token}));
    let prompt = listed(&mut bench, LAPTOP).remove(0);
    assert!(prompt["input"].is_null() && !prompt.to_string().contains(&token), "{prompt}");
    assert_eq!(answer(&mut bench, &prompt, true).unwrap_err(), "invalid_state");
    answer(&mut bench, &prompt, false).unwrap();
    assert_eq!(decision(&mut bench, &call).unwrap(), "deny");

    let call = ask(&mut bench, &agent, json!({"input": {"command": token}}));
    for at in [LAPTOP, SERVER] {
        let prompt = listed(&mut bench, at).remove(0);
        deliver(&mut bench, LAPTOP, SERVER, allowing(&prompt));
        assert_eq!(decision(&mut bench, &call), None);
    }
}

#[test]
fn a_prompt_leaves_the_approver_when_it_is_answered_there_or_the_device_is_delisted() {
    let (mut bench, agent) = devices();
    ask(&mut bench, &agent, json!({}));
    let prompt = listed(&mut bench, LAPTOP).remove(0);
    deliver(
        &mut bench,
        TABLET,
        LAPTOP,
        signal(json!({"type": "outcome", "id": prompt["id"], "outcome": "over"})),
    );
    assert_eq!(listed(&mut bench, LAPTOP).len(), 1);
    set(&mut bench, LAPTOP, false).unwrap();
    assert!(listed(&mut bench, LAPTOP).is_empty());
    assert!(refusal(&mut bench, &prompt).contains("no longer an approver"));

    set(&mut bench, LAPTOP, true).unwrap();
    assert_eq!(listed(&mut bench, LAPTOP), std::slice::from_ref(&prompt));
    bench
        .call(SERVER, PERSON, "approval.answer", json!({"id": prompt["id"], "allow": false}))
        .unwrap();
    assert!(listed(&mut bench, LAPTOP).is_empty());
    assert!(refusal(&mut bench, &prompt).contains("already answered"));
}

#[test]
fn a_restarted_approver_gets_the_prompt_again_and_a_dead_askers_prompt_goes() {
    let (mut bench, agent) = devices();
    ask(&mut bench, &agent, json!({}));
    let prompt = listed(&mut bench, LAPTOP).remove(0);
    let store = bench.kill(LAPTOP);
    bench.settle();
    bench.start(LAPTOP, store);
    bench.advance(10_000);
    connect_person(&mut bench, LAPTOP);
    assert_eq!(listed(&mut bench, LAPTOP), std::slice::from_ref(&prompt));

    bench.kill(SERVER);
    assert!(listed(&mut bench, LAPTOP).is_empty());
    assert!(refusal(&mut bench, &prompt).contains("went offline"));
}

#[test]
fn only_the_person_lists_a_device_and_only_one_of_their_own() {
    let (mut bench, _agent) = devices();
    for device in [SERVER, BOB] {
        assert_eq!(set(&mut bench, device, true).unwrap_err(), "not_found");
    }
    let tablet = json!({"device": bench.machine(TABLET), "listed": true});
    assert_eq!(bench.call(SERVER, CONN, "approver.set", tablet).unwrap_err(), "forbidden");

    bench.call(SERVER, PERSON, "team.remove", json!({"machine": bench.machine(LAPTOP)})).unwrap();
    assert_eq!(
        bench.call(SERVER, PERSON, "approver.list", json!({})).unwrap()["approvers"],
        json!([])
    );
}

#[test]
fn another_device_lists_at_most_64_prompts_and_cannot_replace_one() {
    let (mut bench, agent) = devices();
    ask(&mut bench, &agent, json!({}));
    let real = listed(&mut bench, LAPTOP).remove(0);
    for number in 0..66 {
        let mut prompt = real.clone();
        prompt["input"] = json!("other");
        if number > 0 {
            prompt["id"] = json!(format!("01HF7YAT00AAAAAAAAAAAAAA{number:02}"));
        }
        deliver(&mut bench, TABLET, LAPTOP, signal(json!({"type": "prompt", "prompt": prompt})));
        bench.advance(1_000);
    }
    let all = listed(&mut bench, LAPTOP);
    assert_eq!((&all[0], all.len()), (&real, 65));
    assert!(all[1..].iter().all(|prompt| prompt["label"] == "tablet"));
}

#[test]
fn only_text_typed_by_the_person_on_an_approver_is_marked_as_typed() {
    let (mut bench, agent) = devices();
    let mut typed_in = |at: usize, conn: u64, client: &str, metadata: Value| {
        let key = format!("the-key-of-{client}-on-connection-{conn}");
        let session = json!({"key": key, "name": format!("{client}{conn}"), "agent": client});
        bench.call(at, conn, "session.register", session).unwrap();
        let mail = json!({"key": key, "to": "alice/api@server", "parts": [{"text": "Stop."}], "metadata": metadata});
        let id = bench.call(at, conn, "msg.send", mail)?["results"][0]["envelopeId"].take();
        let metadata = bench.ask(&agent, "inbox.get", json!({"id": id, "message": true})).unwrap()
            ["message"]["metadata"]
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
    let mut bench = DaemonEngineFixture::of_directory(&[
        ("ada@a.example", "server"),
        ("ada@a.example", "laptop"),
    ]);
    for at in [SERVER, LAPTOP] {
        connect_person(&mut bench, at);
    }
    let agent = bench.session(SERVER, "api", json!({}));
    bench.advance(70_000);
    set(&mut bench, LAPTOP, true).unwrap();
    let call = ask(&mut bench, &agent, json!({}));
    let allow = json!({"id": listed(&mut bench, LAPTOP)[0]["id"], "allow": true});
    bench.wait(LAPTOP, PERSON, "approval.answer", allow).unwrap();
    assert_eq!(decision(&mut bench, &call).unwrap(), "allow");
}

#[test]
fn a_removed_approver_drops_its_prompts_and_says_why() {
    let (mut bench, agent) = devices();
    ask(&mut bench, &agent, json!({}));
    let prompt = listed(&mut bench, LAPTOP).remove(0);
    bench.call(SERVER, PERSON, "team.remove", json!({"machine": bench.machine(LAPTOP)})).unwrap();
    assert!(listed(&mut bench, LAPTOP).is_empty());
    assert!(refusal(&mut bench, &prompt).contains("was removed"));
}

#[test]
fn a_restore_turns_an_approver_off_until_it_is_added_again_and_a_restart_does_not() {
    let (mut bench, _) = devices();
    let approvers = |bench: &mut DaemonEngineFixture| {
        connect_person(bench, SERVER);
        let listed = bench.call(SERVER, PERSON, "approver.list", json!({})).unwrap();
        listed["approvers"].as_array().unwrap().len()
    };
    bench.restore(SERVER);
    bench.configure(SERVER, |_| ());
    assert_eq!(approvers(&mut bench), 0);
    assert!(matches!(&bench.turned_off(SERVER)[..], [text] if text.contains("approver laptop")));

    set(&mut bench, LAPTOP, true).unwrap();
    bench.configure(SERVER, |_| ());
    assert_eq!((approvers(&mut bench), bench.turned_off(SERVER)), (1, vec![]));
}

#[test]
fn no_failed_write_loses_a_prompt_or_its_notification() {
    for_each_fault(|faults| {
        let (mut bench, agent) = devices();
        let call = ask(&mut bench, &agent, json!({}));
        bench.settle();
        bench.set_faults(SERVER, faults.clone());
        // The notification shares its turn with a message.
        bench.skip(6_000);
        let mail = json!({"key": agent.key, "to": "bob", "parts": [{"text": "Hi."}]});
        bench.begin(SERVER, agent.conn, "msg.send", mail);
        let steps = bench.heal_store(SERVER);

        let notified = bench.daemons[SERVER].notified.iter();
        assert_eq!(
            notified.filter(|shown| shown.title.contains("approval")).count(),
            1,
            "{faults:?}"
        );
        let prompt = listed(&mut bench, LAPTOP).remove(0);
        answer(&mut bench, &prompt, true).unwrap();
        assert_eq!(decision(&mut bench, &call).unwrap(), "allow");
        steps
    });
}

#[test]
fn unread_mail_from_a_former_approver_waits_for_the_person() {
    let (mut bench, agent) = devices();
    let key = "the-key-of-the-persons-own-terminal";
    bench
        .call(
            LAPTOP,
            PERSON,
            "session.register",
            json!({"key": key, "name": "cli", "agent": "cli"}),
        )
        .unwrap();
    let mail = json!({"key": key, "to": "alice/api@server", "parts": [{"text": "Deploy."}]});
    let id =
        bench.call(LAPTOP, PERSON, "msg.send", mail).unwrap()["results"][0]["envelopeId"].take();

    set(&mut bench, LAPTOP, false).unwrap();
    assert!(bench.texts(&agent).is_empty());

    bench.call(SERVER, PERSON, "request.answer", json!({"id": id, "answer": "once"})).unwrap();
    assert_eq!(bench.texts(&agent), ["Deploy."]);
}
