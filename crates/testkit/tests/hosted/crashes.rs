//! Tests that a store failure or a crash at any step of a directory operation leaves nothing half
//! done.
//! Spec: §15.9

use messaging_store::{FaultPlan, InjectedStoreFault, StoreError, StoreFaultMode};
use messaging_testkit::world::SimProcessId;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;

/// A fault injected in the middle of an operation.
#[derive(Clone, Copy, Debug)]
enum MidOperationFault {
    /// The process dies after this many ms.
    Dies(u64),
    /// The store write or commit with this index fails.
    Write(u64, StoreFaultMode),
}

impl MidOperationFault {
    /// Returns a fault for each step of a short operation.
    fn all() -> impl Iterator<Item = Self> {
        let deaths = [0, 1, 2, 3, 5, 8, 20, 60, 400, 5_100].into_iter().map(Self::Dies);
        let writes = (0..9).flat_map(|step| {
            [StoreFaultMode::Lost, StoreFaultMode::AppliedButReportedLost]
                .map(|how| Self::Write(step, how))
        });
        deaths.chain(writes)
    }

    /// Starts a call and injects the fault.
    fn strike(self, fixture: &mut HostedWorldFixture, home: usize, method: &str, params: Value) {
        if let Self::Write(step, how) = self {
            let fault =
                InjectedStoreFault { from: step, until: step + 1, how, error: StoreError::Other };
            fixture
                .world
                .set_faults(SimProcessId::Daemon(home), FaultPlan::none().with_fault(fault));
        }
        fixture.begin(home, method, params);
        match self {
            Self::Dies(after) => {
                fixture.pass(after);
                fixture.restart(home);
            }
            Self::Write(..) => {
                fixture.pass(30_000);
                fixture.world.set_faults(SimProcessId::Daemon(home), FaultPlan::none());
            }
        }
        fixture.pass(30_000);
    }
}

/// Asserts that a home has no alarm and can send.
fn is_whole(fixture: &mut HostedWorldFixture, home: usize, blow: MidOperationFault) {
    fixture.until_identity(home);
    let status = fixture.ask(home, "daemon.status", json!({}));
    assert_eq!(
        (status.get("alarm"), status["directory"].get("alarm"), &status["directory"]["binding"]),
        (None, None, &json!("bound")),
        "{blow:?}"
    );
    let list = fixture.ask(home, "device.list", json!({}));
    let own = list["devices"].as_array().unwrap().iter().filter(|device| device["self"] == true);
    assert_eq!(own.count(), 1, "{blow:?}");
}

#[test]
fn a_binding_that_is_disturbed_is_made_or_can_be_made_again() {
    for blow in MidOperationFault::all() {
        let mut fixture = HostedWorldFixture::new();
        fixture.world.watch.store_faults = true;
        let home = fixture.home();
        let device = fixture.device(home);
        let token = fixture.token("alice", home);
        blow.strike(&mut fixture, home, "device.bind", json!({"token": token}));
        assert_eq!(fixture.device(home), device, "{blow:?}");
        if fixture.binding(home) != "bound" {
            let token = fixture.token("alice", home);
            fixture.ask(home, "device.bind", json!({"token": token}));
        }
        is_whole(&mut fixture, home, blow);
    }
}

#[test]
fn interrupted_approval_admits_one_device_or_none() {
    for blow in MidOperationFault::all() {
        let mut fixture = HostedWorldFixture::new();
        fixture.world.watch.store_faults = true;
        let old = fixture.settled("alice");
        let new = fixture.home();
        let link = fixture.ask(new, "device.link", json!({}));
        let approval = json!({"link": link["link"], "sas": link["sas"]});
        blow.strike(&mut fixture, old, "device.approve", approval.clone());
        if fixture.binding(new) != "bound" {
            fixture.ask(old, "device.approve", approval);
        }
        is_whole(&mut fixture, new, blow);
        is_whole(&mut fixture, old, blow);
    }
}

#[test]
fn a_link_that_is_disturbed_at_the_new_device_is_taken_or_made_again() {
    for blow in MidOperationFault::all() {
        let mut fixture = HostedWorldFixture::new();
        fixture.world.watch.store_faults = true;
        let old = fixture.settled("alice");
        let new = fixture.home();
        let link = fixture.ask(new, "device.link", json!({}));
        fixture.ask(old, "device.approve", json!({"link": link["link"], "sas": link["sas"]}));
        blow.strike(&mut fixture, new, "device.status", json!({}));
        // A pending link exists only in memory. A device that lost it in the crash was still
        // approved, and finds that out by signing in.
        if fixture.binding(new) != "bound" {
            fixture.bind(new, "alice");
        }
        is_whole(&mut fixture, new, blow);
    }
}

#[test]
fn a_removal_that_is_disturbed_happens_or_can_be_asked_for_again() {
    for blow in MidOperationFault::all() {
        let mut fixture = HostedWorldFixture::new();
        fixture.world.watch.store_faults = true;
        let home = fixture.settled("alice");
        let other = fixture.settled("alice");
        let device = fixture.device(other);
        let token = fixture.token("alice", home);
        let params = json!({"device": device, "token": token});
        blow.strike(&mut fixture, home, "device.remove", params);
        is_whole(&mut fixture, home, blow);
        if fixture.binding(other) != "removed" {
            let token = fixture.token("alice", home);
            fixture.ask(home, "device.remove", json!({"device": device, "token": token}));
        }
        fixture.look_until(other, "device.status", |status| status["binding"] == "removed");
        let own = fixture.device(home);
        blow.strike(&mut fixture, home, "device.remove", json!({"device": own}));
        if fixture.binding(home) != "removed" {
            fixture.ask(home, "device.remove", json!({"device": own}));
        }
        fixture.look_until(home, "device.status", |status| status["binding"] == "removed");
    }
}

#[test]
fn an_erasure_that_is_disturbed_takes_everything_or_nothing() {
    for blow in MidOperationFault::all() {
        let mut fixture = HostedWorldFixture::new();
        fixture.world.watch.store_faults = true;
        let home = fixture.settled("alice");
        let other = fixture.settled("alice");
        let token = fixture.token("alice", home);
        blow.strike(&mut fixture, home, "directory.erase", json!({"token": token}));
        let bindings = [home, other].map(|home| fixture.binding(home));
        assert_eq!(bindings[0], bindings[1], "{blow:?}");
        if bindings[0] != "removed" {
            let token = fixture.token("alice", home);
            fixture.ask(home, "directory.erase", json!({"token": token}));
        }
        for home in [home, other] {
            fixture.look_until(home, "device.status", |status| status["binding"] == "removed");
        }
    }
}

#[test]
fn a_replacement_whose_store_fails_goes_on() {
    for blow in MidOperationFault::all().filter(|blow| matches!(blow, MidOperationFault::Write(..)))
    {
        let mut fixture = HostedWorldFixture::new();
        fixture.world.watch.store_faults = true;
        let home = fixture.host();
        fixture.bind(home, "alice");
        fixture.pass(10_000);
        let old = fixture.device(home);
        blow.strike(&mut fixture, home, "identity.replace", json!({}));
        let wants = fixture.ask(home, "identity.replace", json!({}));
        assert_eq!(wants["state"], "token", "{blow:?}");
        let token = fixture.token("alice", home);
        blow.strike(&mut fixture, home, "device.bind", json!({"token": token}));
        let mut said = fixture.ask(home, "identity.replace", json!({}));
        if said["state"] == "token" {
            let token = fixture.token("alice", home);
            said = fixture.ask(home, "identity.replace", json!({"token": token}));
        }
        assert_eq!(
            (&said["state"], &said["predecessor"]),
            (&json!("done"), &json!(old)),
            "{blow:?}"
        );
        is_whole(&mut fixture, home, blow);
    }
}
