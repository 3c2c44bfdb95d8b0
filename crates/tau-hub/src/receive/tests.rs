//! The rules by which the hub records or drops an envelope.

use messaging_runtime::entropy::SystemRandom;
use messaging_tau::{TauEnvelopeHeader, TauIdentity, TauSealedBox};
use serde_json::json;

use super::*;

struct TauReceiveFixture {
    node: TauNode,
    _home: tempfile::TempDir,
}

fn bob() -> Address {
    Address::parse("bob.example").unwrap()
}

fn identity(seed: u8) -> TauIdentity {
    TauIdentity::from_seeds(&[seed; 32], &[seed; 32])
}

fn card(owner: &TauIdentity) -> Option<TauCard> {
    Some(TauCard { name: "Bob".into(), sign_key: owner.sign_key(), box_key: Some(owner.box_key()) })
}

fn message(text: &str) -> TauPlaintext {
    TauPlaintext::Message { text: text.into(), sub: None }
}

impl TauReceiveFixture {
    fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        let node = TauNode::create(home.path(), crate::TauEnvironment::default()).unwrap();
        node.ensure_identity(None).unwrap();
        node.write(|tx| Ok(store::set_address(tx, &Address::parse("ada.example").unwrap())?))
            .unwrap();
        Self { node, _home: home }
    }

    /// Makes Bob a contact with the keys of `identity(1)`.
    fn with_bob(state: TauContactState) -> Self {
        let fixture = Self::new();
        let contact = TauContact {
            sign_key: Some(identity(1).sign_key()),
            box_key: Some(identity(1).box_key()),
            ..TauContact::new(&bob(), state, Ms(0))
        };
        fixture.node.write(|tx| Ok(contacts::put(tx, contact, Ms(0))?)).unwrap();
        fixture
    }

    /// Records an envelope that claims to be from Bob. Its ID is derived from its content.
    fn record(
        &self,
        signer: &TauIdentity,
        content: &TauPlaintext,
        card: Option<TauCard>,
    ) -> TauReceiveResult {
        self.record_at(1, signer, content, card)
    }

    fn record_at(
        &self,
        ts: i64,
        signer: &TauIdentity,
        content: &TauPlaintext,
        card: Option<TauCard>,
    ) -> TauReceiveResult {
        let (own, address) = self.node.identity_and_address().unwrap();
        let plaintext = json!(content).to_string();
        let id = Id::derived(&[&plaintext]);
        let header = TauEnvelopeHeader {
            thread: id.to_string(),
            id,
            kind: content.kind(),
            from: bob(),
            to: address.to_string(),
            ts,
            reply_to: None,
            hops: 0,
        };
        let sealed = TauSealedBox::seal(
            plaintext.as_bytes(),
            header.associated_data(),
            &own.box_key(),
            &mut SystemRandom,
        );
        let envelope = TauEnvelope::parse(&header.sign(&sealed.unwrap(), signer)).unwrap();
        self.node.write(|tx| record_envelope(&self.node, tx, &envelope, card, Ms(0))).unwrap()
    }

    /// Marks one envelope as handled for each of these times.
    fn flood(&self, from: &str, state: TauContactState, times: impl Iterator<Item = i64>) {
        let from = Address::parse(from).unwrap();
        let mark_all = |tx: &mut StoreTx<'_>| {
            for ts in times {
                handled::mark(tx, &from, state, &Id::random(&mut SystemRandom), ts)?;
            }
            Ok(())
        };
        self.node.write(mark_all).unwrap();
    }

    fn restart(self) -> Self {
        let Self { node, _home: home } = self;
        drop(node);
        Self {
            node: TauNode::create(home.path(), crate::TauEnvironment::default()).unwrap(),
            _home: home,
        }
    }

    fn ids(&self) -> i64 {
        self.node.view().row("SELECT count(*) FROM handled", (), |row| row.get(0)).unwrap().unwrap()
    }

    fn contact(&self) -> Option<TauContact> {
        contacts::get(&self.node.view(), &bob()).unwrap()
    }

    fn mail(&self) -> u32 {
        work::count::<TauMailDeliveryJob>(&self.node.view()).unwrap()
    }
}

#[test]
fn only_an_accepted_contacts_message_becomes_mail_and_only_once() {
    for fixture in [
        TauReceiveFixture::new(),
        TauReceiveFixture::with_bob(TauContactState::PendingIn),
        TauReceiveFixture::with_bob(TauContactState::Blocked),
    ] {
        assert_eq!(fixture.record(&identity(1), &message("hi"), None), Err("not_a_contact"));
        assert_eq!(fixture.mail(), 0);
    }
    let fixture = TauReceiveFixture::with_bob(TauContactState::Accepted);
    assert_eq!(fixture.record(&identity(1), &message("hi"), None), Ok(()));
    assert_eq!(fixture.record(&identity(1), &message("hi"), None), Err("duplicate"));
    assert_eq!(fixture.mail(), 1);
}

#[test]
fn an_agent_that_was_exposed_before_it_had_all_its_tools_gets_no_mail() {
    for (entry, recipient) in [
        (json!({"sub": "docs", "session": "docs", "argv": null}), None),
        (json!({"sub": "docs", "session": "docs", "argv": null, "confirmed": true}), Some("docs")),
    ] {
        let fixture = TauReceiveFixture::with_bob(TauContactState::Accepted);
        let expose = |settings: &mut TauSettings| {
            settings.exposed = vec![serde_json::from_value(entry).unwrap()];
            Ok(())
        };
        fixture.node.change_settings(expose).unwrap();
        let content = TauPlaintext::Message {
            text: "hi".into(),
            sub: messaging_tau::Sub::parse("docs").ok(),
        };
        assert_eq!(fixture.record(&identity(1), &content, None), Ok(()));

        let jobs = work::oldest_per_contact::<TauMailDeliveryJob>(&fixture.node.view()).unwrap();
        assert_eq!(jobs[0].1.session.as_ref().map(|name| name.as_str()), recipient);
    }
}

#[test]
fn a_request_pins_the_cards_keys_only_if_they_signed_it() {
    let fixture = TauReceiveFixture::new();
    let request = TauPlaintext::Request { name: "Bob".into(), text: "Hello.".into() };
    assert_eq!(fixture.record(&identity(2), &request, card(&identity(1))), Err("bad_signature"));
    assert!(fixture.contact().is_none());
    assert_eq!(fixture.record(&identity(1), &request, card(&identity(1))), Ok(()));
    let contact = fixture.contact().unwrap();
    assert_eq!(
        (contact.state, contact.sign_key),
        (TauContactState::PendingIn, Some(identity(1).sign_key()))
    );
}

#[test]
fn another_key_is_reported_once_and_does_not_displace_the_pinned_one() {
    let fixture = TauReceiveFixture::with_bob(TauContactState::Accepted);
    for text in ["one", "two"] {
        assert_eq!(fixture.record(&identity(2), &message(text), None), Err("key_changed"));
    }
    assert_eq!(fixture.mail(), 1);
    assert_eq!(fixture.record(&identity(1), &message("one"), None), Ok(()));
}

#[test]
fn automatic_answers_stop_at_the_hop_limit_and_for_the_rest_of_a_full_hour() {
    let TauReceiveFixture { node, _home } = TauReceiveFixture::with_bob(TauContactState::Accepted);
    let settings = node.settings().unwrap();
    let is_limited = |hops: u32, now| {
        exceeded_reply_limit(&node.view(), &settings, &bob(), hops.into(), Ms(now))
            .unwrap()
            .is_some()
    };
    assert_eq!(
        [is_limited(settings.max_hops - 1, 1), is_limited(settings.max_hops, 1)],
        [false, true]
    );
    for _ in 0..settings.max_auto_replies_per_hour {
        node.write(|tx| Ok(store::count(tx, &bob(), TauHourlyLimitKind::Answers, Ms(1))?)).unwrap();
    }
    assert_eq!([is_limited(0, 3_600_000), is_limited(0, 3_600_002)], [true, false]);
}

#[test]
fn replay_is_refused_despite_floods_from_other_senders() {
    let fixture = TauReceiveFixture::with_bob(TauContactState::Accepted);
    assert_eq!(fixture.record(&identity(1), &message("hi"), None), Ok(()));
    fixture.flood("stranger.example", TauContactState::PendingIn, 0..10_001);
    fixture.flood("carol.example", TauContactState::Accepted, 0..handled::OF_CONTACT + 5);

    let fixture = fixture.restart();
    assert_eq!(fixture.ids(), 1 + handled::OF_STRANGER + handled::OF_CONTACT);
    assert_eq!(fixture.record(&identity(1), &message("hi"), None), Err("duplicate"));
    assert_eq!(fixture.record(&identity(1), &message("equally old"), None), Ok(()));
    assert_eq!(fixture.mail(), 2);
}

#[test]
fn replay_is_refused_after_its_senders_flood_and_re_adding_the_contact() {
    for seconds_apart in [0, 1] {
        let fixture = TauReceiveFixture::with_bob(TauContactState::Accepted);
        for (ts, text) in [(i64::MAX, "wrong clock"), (1, "hi")] {
            assert_eq!(fixture.record_at(ts, &identity(1), &message(text), None), Ok(()));
        }
        let times = (1..handled::OF_CONTACT).map(|number| 10 + number * seconds_apart);
        fixture.flood("bob.example", TauContactState::Accepted, times);
        let contact = fixture.contact().unwrap();
        crate::contact_actions::remove(&fixture.node, &bob()).unwrap();
        fixture.node.write(|tx| Ok(contacts::put(tx, contact, Ms(0))?)).unwrap();

        let fixture = fixture.restart();
        let record = |ts, text| fixture.record_at(ts, &identity(1), &message(text), None);
        assert_eq!(record(1, "hi"), Err("stale"));
        assert_eq!(record(10, "hi"), Err("stale"), "a retry that the spine withheld");
        assert_eq!(record(i64::MAX, "wrong clock"), Err("duplicate"));
        assert_eq!(record(500, "new, though out of order"), Ok(()));
        assert_eq!((fixture.mail(), fixture.ids()), (1, handled::OF_CONTACT));
    }
}
