//! Tests of a device being approved by another of its person's devices.
//! Spec: §15.3 "Approving a device by link", §15.9

use messaging_core::code::Code;
use messaging_core::directory::{LinkRequest, Vouch};
use messaging_core::keys::fingerprint;
use messaging_core::ticket::TextForm as _;
use messaging_directory_client::{
    BindingState, DeviceBindMethod, DeviceLinkOffer, DirectoryOp, DirectoryOpOutput, JobId,
};

use crate::world::{DirectoryClientSim, code};

fn ask(world: &mut DirectoryClientSim, home: usize) -> (JobId, DeviceLinkOffer) {
    let label = Some("desk".parse().unwrap());
    let act = DirectoryOp::Link { label, kind: None };
    let job = world.step(home, |client, step| client.begin_job(step, act).unwrap());
    (job, world.homes[home].client.pending_link_offer().unwrap())
}

fn read(shown: &DeviceLinkOffer) -> Box<LinkRequest> {
    Box::new(LinkRequest::decode(&shown.text).unwrap())
}

#[test]
fn device_is_approved_after_the_person_compares_digits_and_key() {
    let (mut world, old) = DirectoryClientSim::with_alice();
    let new = world.home();
    let (job, shown) = ask(&mut world, new);
    let newcomer = world.homes[old].client.preview_link(&read(&shown), world.now.wall).unwrap();
    assert_eq!((&newcomer.sas, &newcomer.fingerprint), (&shown.sas, &shown.fingerprint));
    assert_eq!(shown.fingerprint, fingerprint(&world.homes[new].device()));
    assert_eq!(newcomer.label.as_str(), "desk");
    world.pass(25_000);
    assert!(world.homes[new].ended(job).is_none());
    let done =
        world.does(old, DirectoryOp::Approve { link: read(&shown), sas: shown.sas }).unwrap();
    assert!(matches!(done, DirectoryOpOutput::Entry { device, .. } if device == newcomer.device));
    world.until(|world| world.homes[new].client.is_ready());
    assert!(matches!(world.homes[new].ended(job), Some(Ok(DirectoryOpOutput::Entry { .. }))));
    assert!(world.homes[new].client.alarm().is_none(), "the entry counts as its own");
    let BindingState::Bound(bound) = world.homes[new].client.binding() else { panic!("bound") };
    assert_eq!((bound.vouch, bound.via), (Some(Vouch::Device), Some(DeviceBindMethod::Link)));
    // A device that was approved by link cannot approve another.
    let third = world.home();
    let (_, shown) = ask(&mut world, third);
    let refused = world.homes[new].client.preview_link(&read(&shown), world.now.wall).unwrap_err();
    assert_eq!(refused.failure.code, Code::Forbidden);
    world.restart(new);
    world.until(|world| world.homes[new].client.is_ready());
    assert!(world.homes[new].client.alarm().is_none());
}

#[test]
fn three_wrong_codes_end_a_request_on_this_device() {
    let (mut world, old) = DirectoryClientSim::with_alice();
    let new = world.home();
    let (_, shown) = ask(&mut world, new);
    let wrong = if shown.sas == "000000" { "000001" } else { "000000" };
    for (sas, expected) in [
        (wrong, Code::InvalidRequest),
        ("", Code::InvalidRequest),
        (wrong, Code::InvalidRequest),
        (shown.sas.as_str(), Code::Forbidden),
    ] {
        let act = DirectoryOp::Approve { link: read(&shown), sas: sas.to_owned() };
        assert_eq!(code(world.does(old, act)), expected);
    }
    let (_, another) = ask(&mut world, new);
    world.does(old, DirectoryOp::Approve { link: read(&another), sas: another.sas }).unwrap();
}

#[test]
fn a_request_lives_for_ten_minutes_and_a_new_one_takes_its_place() {
    let (mut world, old) = DirectoryClientSim::with_alice();
    let new = world.home();
    let (first, shown) = ask(&mut world, new);
    let (second, _) = ask(&mut world, new);
    assert_eq!(code(world.homes[new].ended(first).unwrap()), Code::InvalidState);
    world.pass(600_001);
    assert_eq!(code(world.homes[new].ended(second).unwrap()), Code::Expired);
    assert!(world.homes[new].client.pending_link_offer().is_none());
    let act = DirectoryOp::Approve { link: read(&shown), sas: shown.sas };
    assert_eq!(code(world.does(old, act)), Code::Expired);
}

#[test]
fn approval_of_a_superseded_link_request_is_refused() {
    let mut world = DirectoryClientSim::new();
    let old = world.settled("mallory");
    let new = world.home();
    let (_, shown) = ask(&mut world, new);
    let (job, _) = ask(&mut world, new);
    world.does(old, DirectoryOp::Approve { link: read(&shown), sas: shown.sas }).unwrap();
    world.until(|world| world.homes[new].ended(job).is_some());
    assert_eq!(code(world.homes[new].ended(job).unwrap()), Code::BindingInvalid);
    assert_eq!(world.homes[new].client.binding(), BindingState::Unbound);
}

#[test]
fn approved_device_raises_no_restore_alarm_however_its_request_ended() {
    for fate in ["another took its place", "the process ended", "it was given up", "it expired"] {
        let (mut world, old) = DirectoryClientSim::with_alice();
        let new = world.home();
        let (job, shown) = ask(&mut world, new);
        let act = DirectoryOp::Approve { link: read(&shown), sas: shown.sas };
        if fate == "it expired" {
            world.offline.insert(new);
            world.cut(new);
        }
        match fate {
            "another took its place" => drop(ask(&mut world, new)),
            "the process ended" => world.restart(new),
            "it was given up" => world.step(new, |client, step| client.cancel(step, job)),
            _ => {}
        }
        world.does(old, act).unwrap();
        world.pass(700_000);
        world.offline.clear();
        assert_eq!(world.homes[new].client.binding(), BindingState::Unbound, "{fate}");
        // The account service vouches for the device, which finds that it was already approved.
        let token = world.token("alice", new);
        world.does(new, crate::home::DirectoryTestDevice::bind(token)).unwrap();
        world.until(|world| world.homes[new].client.is_ready());
        assert_eq!(world.homes[new].client.alarm(), None, "{fate}");
    }
}

#[test]
fn device_approved_through_another_copy_of_its_home_reports_a_restore() {
    let (mut world, old) = DirectoryClientSim::with_alice();
    let new = world.home();
    let copied = world.homes[new].store.clone();
    let (_, shown) = ask(&mut world, new);
    world.does(old, DirectoryOp::Approve { link: read(&shown), sas: shown.sas }).unwrap();
    world.until(|world| world.homes[new].client.is_ready());
    world.homes[new].store = copied;
    world.restart(new);
    let token = world.token("alice", new);
    let job = world.step(new, |client, step| {
        client.begin_job(step, crate::home::DirectoryTestDevice::bind(token))
    });
    world.until(|world| world.homes[new].ended(job.unwrap()).is_some());
    assert!(world.homes[new].client.is_restored());
}

#[test]
fn an_approval_is_signed_again_when_the_log_moved_on() {
    let (mut world, old) = DirectoryClientSim::with_alice();
    let other = world.home();
    let new = world.home();
    let (_, shown) = ask(&mut world, new);
    let token = world.token("alice", other);
    world.does(other, crate::home::DirectoryTestDevice::bind(token)).unwrap();
    world.does(old, DirectoryOp::Approve { link: read(&shown), sas: shown.sas }).unwrap();
    assert_eq!(world.homes[old].count("dir.append"), 2);
    world.until(|world| world.homes.iter().all(|home| home.client.is_ready()));
}

#[test]
fn a_link_wait_survives_every_break_of_its_connection() {
    for cut in ["challenge", "dir.headsAre", "dir.sthIs", "dir.persons", "welcome"] {
        let (mut world, old) = DirectoryClientSim::with_alice();
        let new = world.home();
        let (_, shown) = ask(&mut world, new);
        world.pass(3_000);
        world.does(old, DirectoryOp::Approve { link: read(&shown), sas: shown.sas }).unwrap();
        world.cuts = Some(cut);
        world.until(|world| world.homes[new].client.is_ready());
    }
}
