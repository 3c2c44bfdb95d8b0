//! The World: daemons and a relay in one process under virtual time, with everything that can go wrong.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! Real engines over real stores (in memory), and around them a clock, a network, disks, clients and people that are played
//! from one seed. A run is healed at its end; then nothing may be lost, shown twice or claimed falsely, and everybody agrees
//! on who is in the team. A seed that fails, fails again: `cargo run --release -p messaging-testkit --bin simulate -- --seed N --trace`.
//!
//! # What is played
//! [`agenda`] virtual time, [`clock`] clocks that are wrong, [`dice`] chance, [`network`] connections that break.
//! # The run
//! [`world`] the processes, and what must hold at every step; [`profile`] what a seed is like; [`scenario`] who does what,
//! what goes wrong, and what must hold in the end; [`life`] a machine's life, in weeks; [`town`] persons and their key directory.
//! # Beside the World
//! [`programs`] the real programs as processes, [`chaos`] what holds when they are killed, [`party`] members of a team that
//! speak to a relay without a daemon, [`siege`] what a relay must bear, [`crowd`] a directory of very many persons.
#![forbid(unsafe_code)]

pub mod agenda;
pub mod chaos;
pub mod clock;
pub mod crowd;
pub mod dice;
pub mod life;
pub mod network;
pub mod profile;
pub mod programs;
pub mod scenario;
pub mod siege;
pub mod town;
pub mod world;

pub use messaging_loadgen::party;

/// Runs a seed, and tells every step to `trace`.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> scenario::Report {
    if life::Life::is_of(seed) {
        let mut life = life::Life::new(seed);
        if let Some(trace) = trace {
            life.set_trace(trace);
        }
        return life.run();
    }
    if town::Town::is_of(seed) {
        return run_town(seed, trace);
    }
    if scenario::Scenario::is_in_directory(seed) {
        return run_directory(seed, trace);
    }
    let mut scenario = scenario::Scenario::new(seed);
    if let Some(trace) = trace {
        scenario.set_trace(trace);
    }
    scenario.run()
}

/// Plays a world of a key directory, whatever [`run`] would make of the seed.
#[must_use]
pub fn run_directory(seed: u64, trace: Option<fn(&str)>) -> scenario::Report {
    let mut scenario = scenario::Scenario::in_directory(seed);
    if let Some(trace) = trace {
        scenario.set_trace(trace);
    }
    scenario.run()
}

/// Plays a town, whatever [`run`] would make of the seed.
#[must_use]
pub fn run_town(seed: u64, trace: Option<fn(&str)>) -> scenario::Report {
    let mut town = town::Town::new(seed);
    if let Some(trace) = trace {
        town.set_trace(trace);
    }
    town.run()
}
