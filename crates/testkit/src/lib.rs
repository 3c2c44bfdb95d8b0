//! A deterministic simulation of daemons and a relay in one process, with virtual time
//! and fault injection.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! Real engines run over real in-memory stores. Clocks, the network, disks, clients and people are
//! simulated from one seed. At the end of a run all faults are healed. Then no message may be lost,
//! shown twice or falsely reported, and all members must agree on the roster. A failing seed is
//! reproducible: `cargo run --release -p messaging-testkit --bin simulate -- --seed N --trace`.
//!
//! # Simulated environment
//! [`event_queue`]: virtual time. [`clock`]: skewed clocks. [`rng`]: randomness. [`network`]:
//! unreliable connections.
//! # Simulations
//! [`world`]: the processes and the per-step invariants. [`profile`]: a seed's parameters.
//! [`scenario`]: actions, faults and final checks. [`lifecycle_sim`]: weeks of a device's lifecycle.
//! [`directory_sim`]: persons and their key directory. [`access`]: who may read a message.
//! [`delivery`]: long absences and lost mail. [`hosting`]: what happens to the laptop that hosts a team.
//! # Tests with real processes and sockets
//! [`programs`]: the real programs as processes. [`chaos`]: tests that kill them. [`team_device`]: team
//! members that talk to a relay without a daemon. [`stress`]: relay stress tests. [`large_directory`]: a very
//! large directory.
#![forbid(unsafe_code)]

pub mod access;
pub mod chaos;
pub mod clock;
pub mod delivery;
mod directory;
pub mod directory_sim;
pub mod event_queue;
pub mod exchanges;
pub mod hosting;
pub mod large_directory;
pub mod lifecycle_sim;
mod markers;
pub mod network;
pub mod profile;
pub mod programs;
pub mod rng;
pub mod scenario;
mod sim_team;
pub mod stories;
pub mod stress;
pub mod world;

pub use messaging_loadgen::team_device;

/// Runs a seed and logs every step to `trace`.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> scenario::SimReport {
    if lifecycle_sim::LifecycleSim::is_of(seed) {
        return run_lifecycle_sim(seed, trace);
    }
    if directory_sim::DirectorySim::is_of(seed) {
        return run_directory_sim(seed, trace);
    }
    if scenario::SimScenario::is_in_directory(seed) {
        return run_directory(seed, trace);
    }
    let mut scenario = scenario::SimScenario::new(seed);
    if let Some(trace) = trace {
        scenario.set_trace(trace);
    }
    scenario.run()
}

/// Runs a seed as a key directory scenario, regardless of what [`run`] would choose.
#[must_use]
pub fn run_directory(seed: u64, trace: Option<fn(&str)>) -> scenario::SimReport {
    let mut scenario = scenario::SimScenario::in_directory(seed);
    if let Some(trace) = trace {
        scenario.set_trace(trace);
    }
    scenario.run()
}

/// Runs a seed as a town, regardless of what [`run`] would choose.
#[must_use]
pub fn run_directory_sim(seed: u64, trace: Option<fn(&str)>) -> scenario::SimReport {
    let mut sim = directory_sim::DirectorySim::new(seed);
    if let Some(trace) = trace {
        sim.set_trace(trace);
    }
    sim.run()
}

/// Runs a seed as a device's lifecycle, regardless of what [`run`] would choose.
#[must_use]
pub fn run_lifecycle_sim(seed: u64, trace: Option<fn(&str)>) -> scenario::SimReport {
    let mut life = lifecycle_sim::LifecycleSim::new(seed);
    if let Some(trace) = trace {
        life.set_trace(trace);
    }
    life.run()
}
