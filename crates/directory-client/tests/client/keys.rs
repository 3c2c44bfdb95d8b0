//! This device's encryption key in the directory.
//! Spec: §15.4, §15.9 "Binding", §4

use messaging_core::code::Code;
use messaging_core::ids::EncKey;
use messaging_core::realm::RealmView as _;
use messaging_directory_client::{DirectoryOp, DirectoryOpOutput};

use crate::world::{DirectoryClientSim, code};

fn published(world: &DirectoryClientSim, home: usize) -> Option<EncKey> {
    let device = world.homes[home].device();
    world.homes[home].client.view()?.device(&device)?.enc
}

#[test]
fn a_key_is_published_once_and_not_again_while_the_directory_has_it() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    assert_eq!(world.homes[home].count("dir.keys"), 1);
    let own = world.homes[home].keys.as_ref().map(|keys| *keys.enc.public());
    assert_eq!(published(&world, home), own);
    for _ in 0..3 {
        world.cut(home);
        world.until(|world| world.homes[home].client.is_ready());
        world.restart(home);
        world.until(|world| world.homes[home].client.is_ready());
    }
    assert_eq!(world.homes[home].count("dir.keys"), 1);
}

#[test]
fn new_key_replaces_the_old_one_despite_lost_answers() {
    for cut in [None, Some("dir.ok"), Some("dir.persons")] {
        let (mut world, home) = DirectoryClientSim::with_alice();
        world.pass(5_000);
        let enc = EncKey::from_bytes(&[4; 32]);
        world.cuts = cut;
        let done = world.does(home, DirectoryOp::Publish { enc }).unwrap();
        assert!(matches!(done, DirectoryOpOutput::Published { .. }));
        world.until(|world| published(world, home) == Some(enc));
        world.pass(10_000);
        assert!(world.homes[home].client.alarm().is_none(), "{cut:?}");
        // The device still has the old key, but must not publish it again over the new one.
        world.cut(home);
        world.until(|world| world.homes[home].client.is_ready());
        world.pass(10_000);
        assert_eq!(published(&world, home), Some(enc));
    }
}

#[test]
fn a_device_publishes_four_keys_a_day_and_is_told_when_the_next_one_may_go() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    for key in 1..4 {
        let enc = EncKey::from_bytes(&[key; 32]);
        world.does(home, DirectoryOp::Publish { enc }).unwrap();
        world.pass(10_000);
    }
    let enc = EncKey::from_bytes(&[9; 32]);
    let refused = world.does(home, DirectoryOp::Publish { enc }).unwrap_err();
    assert_eq!(refused.failure.code, Code::RateLimited);
    assert!(refused.retry_after_ms.unwrap() > 3_600_000);
    assert_eq!(
        code(world.does(home, DirectoryOp::Publish { enc })),
        Code::RateLimited,
        "without asking"
    );
    assert_eq!(world.homes[home].count("dir.keys"), 5);
}
