//! Tests that the realm's queries always agree with its roster.
//! Spec: §4, §9 `RealmView`

use messaging_core::realm::RealmKind;
use messaging_core::roster::{Member, Op, Role};
use messaging_core::testing::SeededRandom;
use messaging_store::{FaultPlan, StoreError, StoreFaultMode};

use super::fixture::{DaemonEngineFixture, TWO};
use super::roster::entry;
use crate::identity::IdentityFile;
use crate::realm::RealmDevice;

/// Has the team's creator append `op`, and checks both daemons after they receive it.
fn after(engines: &mut DaemonEngineFixture, op: &Op) {
    let entry = entry(engines, op, engines.now.wall);
    engines.append_and_settle(&entry);
    for at in 0..2 {
        check(engines, at);
    }
}

/// Checks a daemon's devices against its roster, and its roster against the relay's.
fn check(engines: &DaemonEngineFixture, at: usize) {
    let realm = &engines.engine(at).realm;
    assert_eq!(realm.head(), engines.relay.roster.head());
    let members: Vec<RealmDevice> = engines.relay.roster.members().map(RealmDevice::from).collect();
    assert_eq!(realm.devices().cloned().collect::<Vec<_>>(), members);
    let view = realm.view().unwrap();
    assert_eq!((view.kind(), realm.kind()), (RealmKind::Roster, Some(RealmKind::Roster)));
    assert_eq!((Some(view.realm()), Some(view.anchor())), (realm.id(), realm.anchor()));
    for RealmDevice { machine, enc, person, label, .. } in &members {
        let seen = view.device(machine).unwrap();
        assert_eq!((&seen.person, &seen.label, seen.enc), (person, label, Some(*enc)));
        assert_eq!(
            realm
                .devices_of(person)
                .find(|device| device.label == *label)
                .map(|device| device.machine),
            Some(*machine)
        );
        assert!(realm.has_current_device(person) && realm.persons_with_devices().contains(person));
    }
}

#[test]
fn the_devices_are_those_of_the_roster_after_every_entry_and_every_failed_write() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    for at in 0..2 {
        check(&engines, at);
    }

    let keys = IdentityFile::generate(&mut SeededRandom::new(81));
    let machine = *keys.machine();
    let member = Member {
        machine,
        enc: *keys.identity.enc.public(),
        person: "carol".parse().unwrap(),
        role: Role::Member,
        label: "pc".parse().unwrap(),
    };
    let person = (&member.person).into();
    after(&mut engines, &Op::MemberAdd { member });
    after(&mut engines, &Op::MemberRole { machine, role: Role::Admin });

    let enc = *IdentityFile::generate(&mut SeededRandom::new(82)).identity.enc.public();
    after(&mut engines, &Op::MemberRekey { machine, enc });
    assert_eq!(engines.engine(1).realm.device(&machine).unwrap().enc, enc);

    // The entry is already in memory when its write fails. The reload drops it until the relay
    // sends it again.
    engines.set_faults(1, FaultPlan::nth(0, StoreFaultMode::Lost, StoreError::Full));
    let remove = entry(&engines, &Op::MemberRemove { machine }, engines.now.wall);
    engines.append_and_settle(&remove);
    assert!(engines.engine(1).realm.device(&machine).is_some());

    engines.advance(60_000);
    for at in 0..2 {
        check(&engines, at);
    }
    let realm = &engines.engine(1).realm;
    assert!(realm.was_removed(&machine) && !realm.has_current_device(&person));
    assert_eq!(realm.label_of(&machine).unwrap().as_str(), "pc", "the last it had");
}
