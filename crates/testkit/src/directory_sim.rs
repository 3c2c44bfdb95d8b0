//! Simulates a key directory and the persons that it hosts. Devices are bound, linked,
//! replaced and lost, persons are erased, the account service goes down, disks fail, and the
//! process dies between any two steps of an epoch.
//! Spec: §15.10
//!
//! Every entry that the directory accepted must stay in the log exactly once. An untrusting client
//! must be able to verify every tree head and every person, before and after a crash. An auditor must
//! find nothing, until the directory rolls a key back at the end.

mod actions;
mod audit;
mod external_services;
mod process;
mod reader;

use crate::rng::SimRng;
use crate::scenario::SimReport;
use external_services::DirectorySimServices;
use messaging_core::directory::{LogHead, directory_realm_id};
use messaging_core::ids::{Hash, HostedPerson, MachineId, Req};
use messaging_core::keys::SigningKey;
use messaging_core::random;
use messaging_core::time::{Mono, Ms, Now};
use process::DirectorySimProcess;
use reader::DirectorySimVerifier;
use std::collections::{BTreeMap, BTreeSet};

/// A directory simulation in progress.
pub struct DirectorySim {
    seed: u64,
    rng: SimRng,
    now: Now,
    realm: Hash,
    process: DirectorySimProcess,
    outside: DirectorySimServices,
    reader: DirectorySimVerifier,
    citizens: Vec<DirectorySimPerson>,
    /// The keys of every device that was ever made.
    keys: BTreeMap<MachineId, SigningKey>,
    requests: u64,
    /// The hash of each entry that the directory accepted, by person and sequence number.
    promised: BTreeMap<(HostedPerson, u64), Hash>,
    /// The epoch in which each entry was first seen committed.
    committed: BTreeMap<(HostedPerson, u64), i64>,
    violations: Vec<String>,
    fingerprint: u64,
    trace: Option<fn(&str)>,
}

/// A person.
struct DirectorySimPerson {
    account: String,
    person: HostedPerson,
    /// Whether the account service deleted the account, or the person asked to be forgotten.
    leaves: bool,
}

/// The percentage of seeds that run as towns.
const DIRECTORY_SIM_PERCENT: u64 = 8;
const CITIZENS: u64 = 6;
const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const START: Now = Now { wall: Ms(1_700_000_000_000), mono: Mono(1_000_000) };

impl DirectorySim {
    /// Whether a seed runs as a town simulation.
    #[must_use]
    pub fn is_of(seed: u64) -> bool {
        SimRng::stream(seed, 8).chance(DIRECTORY_SIM_PERCENT)
    }

    /// Sets a run up.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let mut rng = SimRng::stream(seed, 9);
        let epoch_key = SigningKey::from_seed(&random::bytes(&mut rng));
        let mut violations = Vec::new();
        let realm =
            directory_realm_id(process::RELAY, external_services::ISSUER, epoch_key.machine());
        let realm = realm.unwrap_or_else(|failure| {
            violations.push(format!("no realm: {failure:?}"));
            Hash::from_bytes(&[0; 32])
        });
        let citizens =
            (0..CITIZENS).filter_map(|number| DirectorySimPerson::new(&format!("c{number}")));
        Self {
            seed,
            now: START,
            realm,
            citizens: citizens.collect(),
            process: DirectorySimProcess::new(epoch_key.clone(), SimRng::stream(seed, 10)),
            outside: DirectorySimServices::default(),
            reader: DirectorySimVerifier::new(realm, *epoch_key.machine()),
            keys: BTreeMap::new(),
            requests: 0,
            promised: BTreeMap::new(),
            committed: BTreeMap::new(),
            violations,
            fingerprint: 0xCBF2_9CE4_8422_2325,
            trace: None,
            rng,
        }
    }

    /// Logs every step to `trace`.
    pub fn set_trace(&mut self, trace: fn(&str)) {
        self.trace = Some(trace);
    }

    /// Runs to the end and reports invariant violations.
    #[must_use]
    pub fn run(mut self) -> SimReport {
        self.start();
        let mut auditor = self.new_auditor();
        for _ in 0..self.rng.between(40, 120) {
            self.toggle_fault();
            self.random_action();
            let wait =
                [0, 0, 0, 300, SECOND, 6 * SECOND, 6 * SECOND, MINUTE, 12 * MINUTE, 7 * HOUR];
            let wait = self.rng.pick(&wait).copied().unwrap_or(0);
            self.advance(wait);
            if self.rng.chance(30) {
                self.read_random_person();
                if let Some(auditor) = &mut auditor {
                    self.audit_honest_directory(auditor);
                }
            }
        }
        self.heal();
        let arrived = self.final_checks();
        if let Some(auditor) = &mut auditor {
            self.check_rollback_is_proven(auditor);
        }

        SimReport {
            seed: self.seed,
            violations: self.violations,
            steps: self.process.turns,
            promised: self.promised.len(),
            arrived,
            tasks: 0,
            lines: 0,
            mixes: [].into(),
            lasted: self.now.mono.since(START.mono),
            fingerprint: self.fingerprint,
        }
    }

    /// Randomly injects or clears a fault in the directory's environment.
    fn toggle_fault(&mut self) {
        match self.rng.below(100) {
            0..6 => self.outside.down = !self.outside.down,
            6..9 => self.outside.renew_key(),
            9..12 => self.outside.witness_fails = !self.outside.witness_fails,
            12..24 => {
                // The process dies within the next few steps, whatever those are.
                self.process.fuse = Some(self.rng.below(12));
            }
            24..32 => self.process.fail_a_write(self.rng.below(12), &mut self.rng),
            _ => {}
        }
    }

    /// Clears all faults and lets pending work finish.
    fn heal(&mut self) {
        self.process.fuse = None;
        self.process.heal();
        self.outside.down = false;
        self.outside.witness_fails = false;
        self.outside.calm = true;
        self.note("everything works again");
        // The directory retries a failed deletion feed within an hour, and then polls it every six
        // hours.
        self.advance(8 * HOUR);
        self.die();
        self.start();
        self.advance(11 * MINUTE);
    }

    /// Runs the final checks. Returns the number of accepted entries that are committed.
    fn final_checks(&mut self) -> usize {
        self.check_rows();
        let waiting = self.process.count("SELECT COUNT(*) FROM dir_log WHERE first_epoch IS NULL");
        if waiting != Some(0) {
            self.violation(&format!("{waiting:?} entries wait for an epoch"));
        }
        for at in 0..self.citizens.len() {
            self.read(at);
        }
        let mut arrived = 0;
        for ((person, seq), hash) in self.promised.clone() {
            match self.process.entry(&person, seq) {
                Some((stored, Some(_))) if stored == hash => arrived += 1,
                found => self.violation(&format!("{person} was promised entry {seq}: {found:?}")),
            }
        }
        let gone: Vec<HostedPerson> = self
            .citizens
            .iter()
            .filter(|citizen| citizen.leaves && self.process.head(&citizen.person).is_some())
            .map(|citizen| citizen.person.clone())
            .collect();
        for person in gone {
            if !self.reader.is_erased(&person) {
                self.violation(&format!("{person} left, and is not forgotten"));
            }
        }
        arrived
    }

    /// Checks that the map, the log and the witness agree, and that no entry moved to another
    /// epoch.
    fn check_rows(&mut self) {
        let epochs = self.process.count("SELECT COUNT(*) FROM dir_epochs").unwrap_or(0);
        let witnessed = self.outside.witness.iter().map(|line| line.size.get()).max().unwrap_or(0);
        if i64::try_from(witnessed).is_ok_and(|witnessed| witnessed > epochs) {
            self.violation(&format!("{witnessed} epochs were witnessed, and {epochs} are stored"));
        }
        let lines: BTreeSet<_> =
            self.outside.witness.iter().map(|line| (line.size, line.root)).collect();
        let sizes: BTreeSet<_> = lines.iter().map(|(size, _)| size).collect();
        if sizes.len() != lines.len() {
            self.violation("the witness holds two histories");
        }
        for (person, seq, epoch) in self.process.commits() {
            let first = *self.committed.entry((person.clone(), seq)).or_insert(epoch);
            if first != epoch {
                self.violation(&format!("{person}: entry {seq} is of epochs {first} and {epoch}"));
            }
        }
    }

    fn violation(&mut self, what: &str) {
        self.note(&format!("VIOLATION: {what}"));
        self.violations.push(format!("town: {what}"));
    }

    fn note(&self, what: &str) {
        if let Some(trace) = self.trace {
            trace(&format!("{:>12} {what}", self.now.mono.since(START.mono)));
        }
    }

    /// Mixes `text` into the fingerprint (FNV-1a).
    fn record(&mut self, text: &str) {
        for byte in text.bytes() {
            self.fingerprint = (self.fingerprint ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3);
        }
    }

    fn next_request(&mut self) -> Option<Req> {
        self.requests += 1;
        Req::parse(&format!("r{}", self.requests)).ok()
    }

    fn head_of(&self, person: &HostedPerson) -> Option<LogHead> {
        self.process.head(person)
    }
}

impl DirectorySimPerson {
    fn new(account: &str) -> Option<Self> {
        let person = messaging_core::directory::person_id(
            external_services::ISSUER,
            &format!("acc_{account}"),
        );
        Some(Self { account: account.to_owned(), person: person.ok()?, leaves: false })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_directory_verifiably_erases_all_deleted_accounts() {
        let mut sim = DirectorySim::new(1);
        sim.start();
        for at in 0..sim.citizens.len() {
            let (account, person) = {
                let citizen = &mut sim.citizens[at];
                citizen.leaves = true;
                (citizen.account.clone(), citizen.person.clone())
            };
            sim.bind(&account, &person);
            sim.outside.deleted.push(account);
        }
        assert_eq!(sim.promised.len() as u64, CITIZENS);
        sim.heal();
        assert_eq!(sim.final_checks() as u64, CITIZENS);
        assert_eq!(sim.violations, Vec::<String>::new());
    }
}
