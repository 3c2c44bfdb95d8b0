//! Opens the `tau/` folders that released versions wrote.

#[path = "../../../daemon-engine/src/tests/released/recording.rs"]
mod recording;

use messaging_tau::Id;
use messaging_tau::contact::TauContactState;
use serde_json::json;

use super::work::{self, TauAutoReplyJob};
use super::{LAYOUT, handled, mail, outbox};
use crate::{TauEnvironment, TauNode};
use recording::{ReleasedDataFixture, contains};

#[test]
fn hub_database_of_version_797eb4b6_opens_intact() {
    check_hub("797eb4b6");
}

#[test]
fn hub_database_of_version_f5648666_opens_intact() {
    check_hub("f5648666");
}

#[test]
fn hub_database_of_version_7eabbb7f_opens_intact() {
    check_hub("7eabbb7f");
}

#[test]
fn hub_database_of_version_c68df36a_opens_intact() {
    check_hub("c68df36a");
}

fn check_hub(name: &str) {
    let fixture = ReleasedDataFixture::of(name);
    let folder = fixture.copy("tau");
    let node = TauNode::open(folder.parent().unwrap(), TauEnvironment::default()).unwrap().unwrap();
    let view = node.view();
    fixture.check_rows("tau/tau.db", &LAYOUT, view);
    contains(&json!(node.settings().unwrap()), &fixture.json("tau/settings.json"), "settings");
    let (identity, address) = node.identity_and_address().unwrap();
    assert_eq!(address.as_str(), "127.0.0.1:8082");
    contains(
        &serde_json::from_str(&identity.to_file()).unwrap(),
        &fixture.json("tau/identity.json"),
        "keys",
    );
    assert_eq!(
        node.spine_client(None, None).unwrap().unwrap().token,
        fixture.text("tau/token").trim()
    );

    let alice = node.contacts().unwrap().remove(0);
    assert_eq!((alice.name.as_untrusted(), alice.state), ("alice", TauContactState::Accepted));
    assert!(alice.sign_key.is_some() && alice.box_key.is_some());
    let log = node.recent_log_entries(None, 10).unwrap();
    let texts: Vec<_> = log.iter().map(|entry| entry.text.as_untrusted()).collect();
    assert_eq!(texts[2..5], ["Hello, Bob.", "Hello, Alice.", "Where is it?"]);
    // A released id has no time that a cutoff could cover, so newer ids must not displace it.
    node.write(|tx| {
        for ts in 0..=handled::OF_CONTACT {
            handled::mark(tx, &alice.address, alice.state, &Id::derived(&[&ts.to_string()]), ts)?;
        }
        Ok(())
    })
    .unwrap();
    assert!(handled::has(&view, &alice.address, &log[2].id).unwrap());
    let (_, session, _) =
        mail::find_origin_mail(&view, &alice.address, &log[3].id).unwrap().unwrap();
    assert_eq!(session.as_str(), "cli");

    let (_, turn) = work::oldest_per_contact::<TauAutoReplyJob>(&view).unwrap().remove(0);
    assert_eq!(turn.message, log[4]);
    assert_eq!(json!(turn.message.own_sub), "faq");
    let (_, waiting) = outbox::oldest(&view, &alice.address, 1).unwrap().remove(0);
    assert_eq!(waiting.content.text(), "This waits for her spine.");
}
