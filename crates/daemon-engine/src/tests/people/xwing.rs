//! Post-quantum sealing in a key directory, beside honest, classical and dishonest relays.
//! Spec: §15.4

use messaging_wire::ClientFrame;
use serde_json::{Value, json};

use super::{ALICE, BOB, CONN, DaemonEngineFixture, THREE, last, write};

const CLASSICAL_RELAY: fn(&mut Value) = |frame| _ = frame.as_object_mut().unwrap().remove("xwing");

fn colleagues() -> DaemonEngineFixture {
    DaemonEngineFixture::of_directory(&THREE[..2])
}

/// Changes how the relay behaves, and restarts both daemons.
fn set_relay(engines: &mut DaemonEngineFixture, tamper: Option<fn(&mut Value)>) {
    engines.directory.as_mut().unwrap().tamper = tamper;
    for at in [ALICE, BOB] {
        engines.restart(at);
        engines.admin(at);
    }
    engines.advance(15_000);
}

/// Returns, for each envelope that Alice has sent since the last call, whether it used X-Wing.
fn take_seals(engines: &mut DaemonEngineFixture) -> Vec<bool> {
    let heard = std::mem::take(&mut engines.directory.as_mut().unwrap().heard);
    let seals = heard.into_iter().filter_map(|sent| match sent {
        (ALICE, ClientFrame::Send(envelope)) => Some(envelope.get("xwing").is_some()),
        _ => None,
    });
    seals.collect()
}

#[track_caller]
fn assert_arrives(engines: &mut DaemonEngineFixture, text: &str, is_hybrid: bool) {
    take_seals(engines);
    write(engines, ALICE, BOB, text).unwrap();
    assert_eq!(last(engines, BOB, ALICE).0, text);
    assert!(take_seals(engines).iter().all(|seal| *seal == is_hybrid));
}

fn rotate(engines: &mut DaemonEngineFixture, params: Value) -> Result<Value, String> {
    let result = engines.wait(BOB, CONN, "identity.rotateEnc", params);
    engines.advance(15_000);
    result
}

fn notices(engines: &mut DaemonEngineFixture, at: usize) -> String {
    engines.call(at, CONN, "notice.list", json!({})).unwrap().to_string()
}

fn encryption(engines: &mut DaemonEngineFixture, at: usize) -> Value {
    engines.call(at, CONN, "daemon.status", json!({})).unwrap()["encryption"].take()
}

#[test]
fn directory_mail_is_hybrid_from_the_first_key_and_after_a_rotation() {
    let mut engines = colleagues();
    assert_arrives(&mut engines, "first", true);
    rotate(&mut engines, json!({"allowClassical": true})).unwrap();
    assert_arrives(&mut engines, "second", true);
    assert_eq!(encryption(&mut engines, ALICE), json!({"postQuantum": 2, "classical": []}));
}

#[test]
fn withheld_or_altered_companion_stops_all_mail_until_it_is_supplied() {
    fn alter(frame: &mut Value, member: &str, value: String) {
        for companion in frame["xwing"].as_array_mut().into_iter().flatten() {
            companion[member] = json!(value);
        }
    }
    let lies: [fn(&mut Value); 3] = [
        |frame| {
            if let Some(keys) = frame["xwing"].as_array_mut() {
                keys.clear();
            }
        },
        |frame| alter(frame, "mlkem", messaging_core::b64::encode(&[0; 1_184])),
        |frame| alter(frame, "sig", "broken".to_owned()),
    ];
    for lie in lies {
        let mut engines = colleagues();
        assert_arrives(&mut engines, "before", true);
        set_relay(&mut engines, Some(lie));
        rotate(&mut engines, json!({})).unwrap();
        take_seals(&mut engines);

        assert_eq!(
            write(&mut engines, ALICE, BOB, "secret"),
            Err("directory_unavailable".to_owned())
        );
        write(&mut engines, BOB, ALICE, "deferred").unwrap();
        assert_eq!(take_seals(&mut engines), [false; 0]);
        assert_eq!(encryption(&mut engines, ALICE)["withheld"], json!(["desk of bob@example.org"]));
        assert!(notices(&mut engines, ALICE).contains("Nothing can be sent to bob@example.org"));

        engines.directory.as_mut().unwrap().tamper = None;
        engines.advance(120_000);
        assert_eq!(last(&mut engines, BOB, ALICE), ("deferred".to_owned(), json!("delivered")));
        assert_arrives(&mut engines, "after", true);
        assert!(!notices(&mut engines, ALICE).contains("Nothing can be sent"));
    }
}

#[test]
fn older_relay_pauses_rotation_and_only_the_person_chooses_a_classical_key() {
    let mut engines = colleagues();
    assert_arrives(&mut engines, "before", true);
    engines.daemons[BOB].config.rotate_enc_days = Some(1);
    set_relay(&mut engines, Some(CLASSICAL_RELAY));
    engines.doze(2 * 86_400_000);

    assert_eq!(rotate(&mut engines, json!({})), Err("invalid_state".to_owned()));
    assert!(notices(&mut engines, BOB).contains("no longer stores post-quantum keys"));
    assert_arrives(&mut engines, "with the stored companion", true);

    rotate(&mut engines, json!({"allowClassical": true})).unwrap();
    assert_arrives(&mut engines, "classical", false);
    assert!(
        notices(&mut engines, ALICE).contains("desk of bob@example.org lost its post-quantum key")
    );

    set_relay(&mut engines, None);
    rotate(&mut engines, json!({})).unwrap();
    assert_arrives(&mut engines, "hybrid again", true);
}

#[test]
fn new_device_marks_nothing_at_an_older_relay() {
    let mut engines = DaemonEngineFixture::of_directory(&[]);
    engines.directory.as_mut().unwrap().tamper = Some(CLASSICAL_RELAY);
    for (email, label) in &THREE[..2] {
        engines.join(email, label);
    }
    engines.advance(10_000);

    assert_arrives(&mut engines, "classical", false);
    assert_eq!(encryption(&mut engines, BOB)["relayIsClassical"], true);
}

#[test]
fn grant_sync_waits_for_a_missing_companion() {
    let mut engines =
        DaemonEngineFixture::of_directory(&[THREE[0], ("alice@example.org", "desk"), THREE[1]]);
    let [desk, colleague] = [1, 2];
    set_relay(
        &mut engines,
        Some(|frame| {
            if let Some(keys) = frame["xwing"].as_array_mut() {
                keys.clear();
            }
        }),
    );
    rotate(&mut engines, json!({})).unwrap();
    take_seals(&mut engines);

    let person = engines.person(colleague);
    let knows_grant = |engines: &mut DaemonEngineFixture| {
        engines
            .call(desk, CONN, "grant.list", json!({}))
            .unwrap()
            .to_string()
            .contains(person.as_str())
    };
    engines
        .wait(ALICE, CONN, "grant.set", json!({"subject": {"person": person}, "ask": "open"}))
        .unwrap();
    engines.advance(120_000);
    assert!(!knows_grant(&mut engines));

    set_relay(&mut engines, None);
    engines.advance(120_000);
    assert!(knows_grant(&mut engines));
    assert!(!take_seals(&mut engines).contains(&false));
}

#[test]
fn queued_classical_mail_is_sealed_again_for_a_marked_statement() {
    let mut engines = colleagues();
    set_relay(&mut engines, Some(CLASSICAL_RELAY));
    rotate(&mut engines, json!({"allowClassical": true})).unwrap();
    set_relay(&mut engines, None);
    assert_arrives(&mut engines, "classical", false);

    engines.take_offline(ALICE);
    rotate(&mut engines, json!({})).unwrap();
    engines.advance(3_600_000);
    write(&mut engines, ALICE, BOB, "queued").unwrap();
    engines.relay.up = true;
    engines.advance(120_000);

    assert_eq!(last(&mut engines, BOB, ALICE).0, "queued");
    assert!(!take_seals(&mut engines).contains(&false));
}
