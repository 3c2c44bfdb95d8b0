//! Tests that queued mail is sent only to devices known to belong to its recipient.

use messaging_core::code::Code;
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};
use messaging_wire::ClientFrame;
use serde_json::{Value, json};

use super::super::fixture::{CONN, DaemonEngineFixture};
use super::{ALICE, BOB, CAROL, THREE};

/// Counts the envelopes that Alice's device sent to the relay for a device.
fn sent_to(engines: &DaemonEngineFixture, device: &Value) -> usize {
    let heard = engines.directory.as_ref().unwrap().heard.iter();
    let is_sent = |frame: &ClientFrame| match frame {
        ClientFrame::Send(env) => env["to"]["device"] == *device,
        _ => false,
    };
    heard.filter(|(from, frame)| *from == ALICE && is_sent(frame)).count()
}

/// Returns the address of Bob's agent, whether or not Alice's device knows it.
fn agent_of(engines: &DaemonEngineFixture, at: usize) -> String {
    format!("{}/web@desk", engines.person(at))
}

/// Makes the directory reject requests with this name.
fn refuse(engines: &mut DaemonEngineFixture, what: &'static str, code: Code) {
    engines.directory.as_mut().unwrap().refuses.extend([(what, code); 2_000]);
}

#[test]
fn first_message_waits_for_a_fresh_view_even_if_already_sealed() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let [agent, _web] = engines.sessions([(ALICE, "api"), (BOB, "web")]);
    engines.advance(5_000);
    let to = agent_of(&engines, BOB);
    let device = json!(engines.machine(BOB));
    let bob = engines.person(BOB);
    super::get(&mut engines, ALICE, &bob).unwrap();
    engines.advance(1_200_000);

    refuse(&mut engines, "dir.sth", Code::Internal);
    refuse(&mut engines, "dir.lookup", Code::Internal);

    let mail = json!({"key": agent.key, "to": to, "parts": [{"text": "ping"}]});
    let sent = engines.wait(ALICE, agent.conn, "msg.send", mail).unwrap();
    let sent = &sent["results"][0];
    assert_eq!(
        (&sent["stage"], &sent["code"]),
        (&json!("accepted"), &json!("directory_unavailable"))
    );

    let id = sent["envelopeId"].as_str().unwrap().to_owned();
    engines.advance(300_000);
    assert_eq!(
        sent_to(&engines, &device),
        0,
        "what is known of Bob is too old for a first message"
    );
    assert_eq!(engines.stage(&agent, &id), "accepted directory_unavailable");

    // The wait survives a restart.
    engines.restart(ALICE);
    engines.advance(120_000);
    assert_eq!(sent_to(&engines, &device), 0);

    engines.directory.as_mut().unwrap().refuses.clear();
    engines.advance(120_000);
    assert_eq!(sent_to(&engines, &device), 1);
    let agent = engines.resume(&agent);
    // The mail has arrived, and is held for Bob's approval.
    assert_eq!(engines.stage(&agent, &id), "held");
}

#[test]
fn queued_mail_for_an_erased_person_is_rejected_locally() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let [agent, _web] = engines.sessions([(ALICE, "api"), (BOB, "web")]);
    engines.advance(5_000);
    let to = agent_of(&engines, BOB);
    let device = json!(engines.machine(BOB));
    refuse(&mut engines, "send", Code::RateLimited);
    let mail = json!({"key": agent.key, "to": to, "parts": [{"text": "ping"}]});
    let sent = engines.wait(ALICE, agent.conn, "msg.send", mail).unwrap();
    let id = sent["results"][0]["envelopeId"].as_str().unwrap().to_owned();
    let token = engines.directory.as_ref().unwrap().token(
        "bob@example.org",
        &engines.machine(BOB),
        engines.now.wall,
    );
    engines.wait(BOB, CONN, "directory.erase", json!({"token": token})).unwrap();
    let bob = engines.person(BOB);
    while !engines.engine(ALICE).realm.has_person_left(&bob) {
        engines.advance(500);
    }
    let before = sent_to(&engines, &device);
    engines.directory.as_mut().unwrap().refuses.clear();
    engines.advance(600_000);
    assert_eq!(sent_to(&engines, &device), before);
    assert_eq!(engines.stage(&agent, &id), "rejected unknown_device");
}

#[test]
fn directory_lookup_does_not_shorten_the_backoff_of_deferred_mail() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let device = json!(engines.machine(BOB));
    super::write(&mut engines, ALICE, BOB, "hello").unwrap();
    refuse(&mut engines, "send", Code::RateLimited);
    let before = sent_to(&engines, &device);
    super::write(&mut engines, ALICE, BOB, "and again").unwrap();
    // After five tries the next one is more than a minute away.
    while sent_to(&engines, &device) < before + 5 {
        engines.advance(1_000);
    }
    let carol = engines.person(CAROL);
    assert!(!engines.engine(ALICE).realm.knows_person(&carol));
    super::get(&mut engines, ALICE, &carol).unwrap();
    engines.advance(2_000);
    assert_eq!(sent_to(&engines, &device), before + 5);
}

#[test]
fn removed_device_gets_no_mail_after_any_failed_write_of_its_removal() {
    let mut first = DaemonEngineFixture::of_directory(&THREE[..2]);
    let steps = removal(&mut first, None);
    assert!(steps > 3, "{steps}");
    for step in 0..steps {
        for how in [
            StoreFaultMode::Lost,
            StoreFaultMode::AppliedButReportedLost,
            StoreFaultMode::EndsTransaction,
        ] {
            let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
            removal(&mut engines, Some(FaultPlan::nth(step, how, StoreError::Full)));
        }
    }
}

/// Has Bob's phone remove itself while Alice's database follows the fault plan. Returns how many
/// steps that database took.
fn removal(engines: &mut DaemonEngineFixture, faults: Option<FaultPlan>) -> u64 {
    super::write(engines, ALICE, BOB, "hello").unwrap();
    let phone = engines.join("bob@example.org", "phone");
    engines.advance(10_000);
    let device = engines.machine(phone);
    assert!(engines.engine(ALICE).realm.device(&device).is_some());
    engines.set_faults(ALICE, faults.clone().unwrap_or_default());
    engines.wait(phone, CONN, "device.remove", json!({"device": device})).unwrap();
    engines.advance(20_000);
    let steps = engines.daemons[ALICE].running.as_ref().unwrap().write_step_count();
    engines.advance(60_000);
    assert!(engines.engine(ALICE).realm.device(&device).is_none(), "{faults:?}");
    let before = sent_to(engines, &json!(device));
    super::write(engines, ALICE, BOB, "hello").unwrap();
    assert_eq!(sent_to(engines, &json!(device)), before, "{faults:?}");
    steps
}

#[test]
fn debug_output_hides_the_text_of_a_call_waiting_for_the_directory() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let conversation = format!("dm:{}", engines.person(BOB));
    let line = json!({"conversation": conversation, "text": "between you and me"});
    engines.begin(ALICE, CONN, "person.send", line);
    let told = format!("{:?}", engines.engine(ALICE).key_directory);
    assert!(told.contains("person.send"), "it waits");
    assert!(!told.contains("between you and me"));
}
