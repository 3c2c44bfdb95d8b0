//! Tests of binding a device to its person.
//! Spec: §15.9 "Binding"

use messaging_core::code::Code;
use messaging_core::directory::{LogSeq, Vouch};
use messaging_core::realm::RealmView as _;
use messaging_directory_client::{
    BindingState, DeviceBindMethod, DirectoryClientEvent, DirectoryOp, DirectoryOpOutput,
};

use crate::home::DirectoryTestDevice;
use crate::world::{DirectoryClientSim, code};

#[test]
fn a_first_binding_starts_the_log_and_a_second_one_extends_the_head() {
    let (mut world, first) = DirectoryClientSim::with_home();
    let token = world.token("alice", first);
    let done = world.does(first, DirectoryTestDevice::bind(token)).unwrap();
    let person = world.accounts.person("alice").unwrap();
    let device = world.homes[first].device();
    assert_eq!(done, DirectoryOpOutput::Entry { person: person.clone(), device, seq: LogSeq(0) });
    assert!(world.homes[first].was_told(&DirectoryClientEvent::Bound(person.clone())));
    assert!(!world.homes[first].client.is_ready(), "no epoch commits it yet");
    world.until(|world| world.homes[first].client.is_ready());
    assert!(world.homes[first].was_told(&DirectoryClientEvent::Ready));

    let second = world.home();
    let token = world.token("alice", second);
    let done = world.does(second, DirectoryTestDevice::bind(token)).unwrap();
    assert!(matches!(done, DirectoryOpOutput::Entry { seq: LogSeq(1), .. }));
    world.until(|world| world.homes[second].client.is_ready());
    for home in [first, second] {
        let BindingState::Bound(bound) = world.homes[home].client.binding() else {
            panic!("bound")
        };
        assert_eq!((bound.person, bound.label.as_str()), (person.clone(), "device"));
        assert_eq!((bound.vouch, bound.via), (Some(Vouch::Jelly), Some(DeviceBindMethod::Host)));
    }
    // Each of them sees both, with their keys.
    let devices = [first, second].map(|home| world.homes[home].device());
    world.pass(10_000);
    for home in [first, second] {
        let view = world.homes[home].client.view().unwrap();
        assert!(devices.iter().all(|device| view.device(device).unwrap().enc.is_some()));
        assert!(world.homes[home].client.alarm().is_none());
    }
}

#[test]
fn a_lost_answer_to_a_binding_leads_to_the_same_end() {
    let (mut world, home) = DirectoryClientSim::with_home();
    let token = world.token("alice", home);
    world.cuts = Some("dir.ok");
    let done = world.does(home, DirectoryTestDevice::bind(token)).unwrap();
    assert!(matches!(done, DirectoryOpOutput::Entry { seq: LogSeq(0), .. }));
    world.until(|world| world.homes[home].client.is_ready());
    assert!(world.homes[home].client.alarm().is_none());
}

#[test]
fn a_token_of_another_account_is_refused_before_anything_is_signed_or_sent() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    let token = world.token("bob", home);
    let said = world.homes[home].said.len();
    let own = world.homes[home].store.own.clone();
    assert_eq!(code(world.does(home, DirectoryTestDevice::bind(token))), Code::BindingInvalid);
    assert_eq!(world.homes[home].said.len(), said);
    assert_eq!(world.homes[home].store.own, own);
}

#[test]
fn a_clock_that_is_some_minutes_behind_keeps_no_token_from_the_directory() {
    for (behind_ms, sent) in [(299_000, 1), (301_000, 0)] {
        let (mut world, home) = DirectoryClientSim::with_home();
        let device = world.homes[home].device();
        let now = world.now.wall.plus(behind_ms);
        let token = world.accounts.host_token("alice", &device, now).unwrap();
        // Here the directory's clock is behind, too.
        let refused = if sent == 1 { Code::AdmissionInvalid } else { Code::BindingInvalid };
        assert_eq!(code(world.does(home, DirectoryTestDevice::bind(token))), refused);
        assert_eq!(world.homes[home].count("dir.bind"), sent);
    }
}

#[test]
fn binding_succeeds_despite_a_disconnect_at_any_frame() {
    for cut in ["challenge", "dir.sthIs", "dir.headsAre", "dir.ok", "welcome", "dir.persons"] {
        let (mut world, home) = DirectoryClientSim::with_home();
        let token = world.token("alice", home);
        world.cuts = Some(cut);
        let done = world.does(home, DirectoryTestDevice::bind(token)).unwrap();
        assert!(matches!(done, DirectoryOpOutput::Entry { seq: LogSeq(0), .. }), "{cut}");
        world.until(|world| world.homes[home].client.is_ready());
        assert!(world.cuts.is_none(), "{cut} came");
        assert!(world.homes[home].client.alarm().is_none(), "{cut}");
    }
}

#[test]
fn a_process_that_ends_at_any_moment_of_a_binding_is_bound_or_may_try_again() {
    for ms in (0..12_000).step_by(331) {
        let (mut world, home) = DirectoryClientSim::with_home();
        let token = world.token("alice", home);
        world.step(home, |client, step| {
            client.begin_job(step, DirectoryTestDevice::bind(token)).unwrap()
        });
        world.pass(ms);
        world.restart(home);
        world.pass(30_000);
        if !world.homes[home].client.is_ready() {
            assert_eq!(world.homes[home].client.binding(), BindingState::Unbound, "after {ms}");
            let token = world.token("alice", home);
            world.does(home, DirectoryTestDevice::bind(token)).unwrap();
            world.until(|world| world.homes[home].client.is_ready());
        }
        assert!(world.homes[home].client.alarm().is_none(), "after {ms}");
    }
}

#[test]
fn two_devices_that_are_bound_within_one_epoch_are_both_bound() {
    let (mut world, first) = DirectoryClientSim::with_home();
    let second = world.home();
    for home in [first, second] {
        let token = world.token("alice", home);
        world.step(home, |client, step| {
            client.begin_job(step, DirectoryTestDevice::bind(token)).unwrap()
        });
    }
    world.until(|world| world.homes.iter().all(|home| home.client.is_ready()));
    let binds = world.homes.iter().map(|home| home.count("dir.bind")).sum::<usize>();
    assert_eq!(binds, 3, "the later one was signed again on the next head");
}

#[test]
fn a_second_token_vouches_for_the_device_again_and_may_rename_it() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    let due = |world: &DirectoryClientSim| match world.homes[home].client.binding() {
        BindingState::Bound(bound) => bound.attest_due.unwrap(),
        other => panic!("{other:?}"),
    };
    let first = due(&world);
    assert_eq!(first.since(world.now.wall) / 86_400_000, 29, "in thirty days");
    world.pass(40 * 86_400_000);
    assert!(first < world.now.wall);
    let token = world.token("alice", home);
    let label = Some("desk".parse().unwrap());
    let done = world.does(home, DirectoryOp::Bind { token, label, kind: None }).unwrap();
    assert!(matches!(done, DirectoryOpOutput::Entry { seq: LogSeq(1), .. }));
    world.pass(10_000);
    assert_eq!(due(&world).since(world.now.wall) / 86_400_000, 29);
    let BindingState::Bound(bound) = world.homes[home].client.binding() else { panic!("bound") };
    assert_eq!(bound.label.as_str(), "desk");
    assert!(world.homes[home].client.alarm().is_none());
}

#[test]
fn binding_to_an_erased_person_is_refused() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    let token = world.token("alice", home);
    world.does(home, DirectoryOp::Erase { token }).unwrap();
    world.pass(10_000);
    let other = world.home();
    let token = world.token("alice", other);
    assert_eq!(code(world.does(other, DirectoryTestDevice::bind(token))), Code::BindingInvalid);
    assert_eq!(world.homes[other].count("dir.bind"), 0);
    assert_eq!(world.homes[other].client.binding(), BindingState::Unbound);
}

#[test]
fn unreachable_account_service_is_unavailable_and_invalidates_no_token() {
    let (mut world, home) = DirectoryClientSim::with_home();
    let token = world.token("alice", home);
    world.accounts.faults.down = true;
    assert_eq!(
        code(world.does(home, DirectoryTestDevice::bind(token.clone()))),
        Code::JellyUnavailable
    );
    world.accounts.faults.down = false;
    world.pass(61_000);
    world.does(home, DirectoryTestDevice::bind(token)).unwrap();
}

#[test]
fn home_restored_to_before_its_binding_detects_the_restore() {
    let (mut world, home) = DirectoryClientSim::with_home();
    let before = world.homes[home].store.clone();
    let token = world.token("alice", home);
    world.does(home, DirectoryTestDevice::bind(token)).unwrap();
    world.until(|world| world.homes[home].client.is_ready());
    world.homes[home].store = before;
    world.restart(home);
    assert_eq!(world.homes[home].client.binding(), BindingState::Unbound);
    let token = world.token("alice", home);
    assert_eq!(code(world.does(home, DirectoryTestDevice::bind(token))), Code::InvalidState);
    assert!(world.homes[home].client.is_restored());
}
