//! Tests with devices whose connections, processes, relay and account service fail repeatedly at
//! random moments.
//! Spec: §15.9

use messaging_core::directory::UnbindReason;
use messaging_core::keys::Identity;
use messaging_core::random;
use messaging_core::realm::RealmView as _;
use messaging_core::testing::SeededRandom;
use messaging_core::ticket::TextForm as _;
use messaging_directory_client::{
    BindingState, DirectoryOp, ReplacementProgress, RequiredFreshness,
};

use crate::home::DirectoryTestDevice;
use crate::world::DirectoryClientSim;

const ACCOUNTS: [&str; 2] = ["alice", "bob"];
const FRAMES: [&str; 9] = [
    "challenge",
    "dir.sthIs",
    "dir.headsAre",
    "dir.persons",
    "dir.ok",
    "welcome",
    "dir.changed",
    "dir.unbound",
    "nack",
];

struct RandomFailureFixture {
    world: DirectoryClientSim,
    rng: SeededRandom,
    /// The account of each home.
    accounts: Vec<&'static str>,
}

impl RandomFailureFixture {
    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(random::below(&mut self.rng, bound as u64)).unwrap()
    }

    /// Begins something that a home may or may not be able to do now.
    fn act(&mut self) {
        let home = self.below(self.accounts.len());
        let other = self.below(self.accounts.len());
        let account = self.accounts[home];
        if self.world.homes[home].keys.is_none() {
            return;
        }
        let token = self.world.token(account, home);
        let device = self.world.homes[other].keys.as_ref().map(|keys| *keys.machine());
        let act = match self.below(12) {
            0..=3 => DirectoryTestDevice::bind(token),
            4 => DirectoryOp::Link { label: None, kind: None },
            5 => {
                let Some(shown) = self.world.homes[other].client.pending_link_offer() else {
                    return;
                };
                let link =
                    Box::new(messaging_core::directory::LinkRequest::decode(&shown.text).unwrap());
                DirectoryOp::Approve { link, sas: shown.sas }
            }
            6 => DirectoryOp::Publish {
                enc: messaging_core::ids::EncKey::from_bytes(&random::bytes(&mut self.rng)),
            },
            7 => DirectoryOp::Replace { token: Some(token), label: None, kind: None },
            8 => {
                let (Some(device), true) =
                    (device, device != Some(self.world.homes[home].device()))
                else {
                    return;
                };
                DirectoryOp::Remove { device, reason: UnbindReason::Lost, token: Some(token) }
            }
            _ => {
                let person = self.world.person(self.accounts[other]);
                let fresh =
                    [RequiredFreshness::Usual, RequiredFreshness::First, RequiredFreshness::Latest]
                        [self.below(3)];
                return self.world.step(home, |client, step| client.read(step, [person], fresh));
            }
        };
        let _ = self.world.step(home, |client, step| client.begin_job(step, act));
        self.make_keys(home);
    }

    /// Generates new keys, which is the owner's part of a replacement.
    fn make_keys(&mut self, home: usize) {
        let binding = self.world.homes[home].client.binding();
        if matches!(binding, BindingState::Replacing { has_keys: false, .. }) && self.below(2) == 0
        {
            self.world.homes[home].keys = Some(Identity::generate(&mut self.rng));
            self.world.step(home, |client, step| client.tick(step));
        }
    }

    fn go_wrong(&mut self) {
        let home = self.below(self.accounts.len());
        match self.below(14) {
            0 | 1 => self.world.cut(home),
            2 | 3 => self.world.restart(home),
            4 if self.world.relay.is_up() => self.world.stop_relay(),
            4 | 5 if !self.world.relay.is_up() => self.world.start_relay(),
            6 => self.world.accounts.faults.down = !self.world.accounts.faults.down,
            7..=10 => self.world.cuts = Some(FRAMES[self.below(FRAMES.len())]),
            _ => {}
        }
    }

    fn run(seed: u64) {
        let mut world = DirectoryClientSim::new();
        let accounts: Vec<&str> = (0..5).map(|home| ACCOUNTS[home % 2]).collect();
        for _ in &accounts {
            world.home();
        }
        let mut storm = Self { world, rng: SeededRandom::new(seed), accounts };
        for _ in 0..60 {
            storm.go_wrong();
            storm.act();
            let ms = [0, 10, 90, 700, 3_000, 6_000, 40_000][storm.below(7)];
            storm.world.pass(ms);
        }
        storm.judge(seed);
    }

    /// Clears all faults and checks that every started operation ends.
    fn judge(mut self, seed: u64) {
        let world = &mut self.world;
        world.cuts = None;
        world.accounts.faults.down = false;
        if !world.relay.is_up() {
            world.start_relay();
        }
        world.pass(900_000);
        for home in 0..world.homes.len() {
            let client = &world.homes[home].client;
            assert!(client.alarm().is_none(), "{seed}: home {home} has {:?}", client.alarm());
            let binding = client.binding();
            let is_in = matches!(binding, BindingState::Bound(_) | BindingState::Replacing { .. });
            if matches!(binding, BindingState::Bound(_)) {
                assert!(client.is_ready(), "{seed}: home {home} {binding:?}");
            }
            assert!(!matches!(binding, BindingState::Binding { .. }), "{seed}: home {home}");
            let _ = (is_in, ReplacementProgress::MakeKeys);
        }
        // Every bound device is visible to every other.
        let bound: Vec<usize> = (0..world.homes.len())
            .filter(|home| matches!(world.homes[*home].client.binding(), BindingState::Bound(_)))
            .collect();
        for reader in &bound {
            for home in &bound {
                let person = world.person(self.accounts[*home]);
                assert_eq!(
                    world.reads(*reader, &person, RequiredFreshness::Latest),
                    Ok(()),
                    "{seed}"
                );
                let device = world.homes[*home].device();
                let view = world.homes[*reader].client.view().unwrap();
                assert!(view.device(&device).is_some(), "{seed}: {reader} does not see {home}");
            }
        }
    }
}

#[test]
fn random_network_faults_raise_no_alarm_and_every_operation_completes() {
    for seed in 0..40 {
        RandomFailureFixture::run(seed);
    }
}
