//! A test device: the client, its keys, and its store.

use std::collections::{BTreeMap, VecDeque};

use messaging_core::code::Code;
use messaging_core::ids::{HostedPerson, MachineId};
use messaging_core::keys::Identity;
use messaging_core::random::Random;
use messaging_core::testing::SeededRandom;
use messaging_core::time::{Mono, Now};
use messaging_directory_client::{
    ClientStepContext, DirectoryClient, DirectoryClientEffect, DirectoryClientEvent, DirectoryOp,
    DirectoryOpError, DirectoryOpOutput, DirectoryPins, DirectoryStoreRecord, JobId, PersonRow,
    StoredDirectoryState,
};
use messaging_relay_engine::ConnId;
use messaging_wire::directory::DirAsk;

/// A device with everything that it has on disk.
pub(crate) struct DirectoryTestDevice {
    pub(crate) client: DirectoryClient,
    pub(crate) keys: Option<Identity>,
    pub(crate) store: StoredClientRows,
    pins: DirectoryPins,
    rng: SeededRandom,
    /// Its connection, once established.
    pub(crate) conn: Option<ConnId>,
    /// It is connecting.
    pub(crate) dials: bool,
    pub(crate) rest_until: Mono,
    /// When it took its last step.
    pub(crate) stepped: Mono,
    /// The events that it emitted, oldest first.
    pub(crate) events: VecDeque<DirectoryClientEvent>,
    /// The types of its requests, oldest first.
    pub(crate) said: Vec<&'static str>,
    /// The same requests in full.
    pub(crate) asks: Vec<DirAsk>,
    /// The account service URLs that it requested.
    pub(crate) asked: Vec<String>,
}

/// The rows that a client keeps.
#[derive(Clone, Default)]
pub(crate) struct StoredClientRows {
    pub(crate) head: Option<String>,
    pub(crate) archive: Option<String>,
    pub(crate) own: Option<String>,
    pub(crate) alarm: Option<String>,
    pub(crate) persons: BTreeMap<HostedPerson, PersonRow>,
}

impl StoredClientRows {
    fn keep(&mut self, record: DirectoryStoreRecord) {
        match record {
            DirectoryStoreRecord::Head(text) => self.head = Some(text),
            DirectoryStoreRecord::Archive(text) => self.archive = Some(text),
            DirectoryStoreRecord::Own(text) => self.own = Some(text),
            DirectoryStoreRecord::Alarm(text) => {
                assert!(self.alarm.is_none(), "the first alarm stands");
                self.alarm = Some(text);
            }
            DirectoryStoreRecord::Person(row) => {
                self.persons.insert(row.person.clone(), row);
            }
            DirectoryStoreRecord::Verified { person, size, verified_at } => {
                let row = self.persons.get_mut(&person).unwrap();
                row.size = size;
                row.verified_at = verified_at;
            }
            DirectoryStoreRecord::Forget(person) => {
                self.persons.remove(&person);
            }
        }
    }

    pub(crate) fn kept(&self) -> StoredDirectoryState {
        StoredDirectoryState {
            head: self.head.clone(),
            archive: self.archive.clone(),
            own: self.own.clone(),
            alarm: self.alarm.clone(),
            persons: self.persons.values().cloned().collect(),
        }
    }
}

impl DirectoryTestDevice {
    pub(crate) fn new(pins: &DirectoryPins, seed: u64, now: Now) -> Self {
        let mut rng = SeededRandom::new(seed);
        let keys = Identity::generate(&mut rng);
        Self {
            client: DirectoryClient::open(pins.clone(), StoredDirectoryState::default(), now.wall)
                .unwrap(),
            keys: Some(keys),
            store: StoredClientRows::default(),
            pins: pins.clone(),
            rng,
            conn: None,
            dials: false,
            rest_until: Mono(0),
            stepped: Mono(0),
            events: VecDeque::new(),
            said: Vec::new(),
            asks: Vec::new(),
            asked: Vec::new(),
        }
    }

    pub(crate) fn device(&self) -> MachineId {
        *self.keys.as_ref().unwrap().machine()
    }

    /// Runs a step, stores its records, and returns the effects to send.
    pub(crate) fn step<T>(
        &mut self,
        now: Now,
        act: impl FnOnce(&mut DirectoryClient, &mut ClientStepContext<'_>) -> T,
    ) -> (T, Vec<DirectoryClientEffect>) {
        self.stepped = now.mono;
        let mut out = Vec::new();
        let rng: &mut dyn Random = &mut self.rng;
        let mut step =
            ClientStepContext { now, rng, keys: self.keys.as_ref(), seeds: None, out: &mut out };
        let done = act(&mut self.client, &mut step);
        let mut leaving = Vec::new();
        for effect in out {
            match effect {
                DirectoryClientEffect::Keep(record) => self.store.keep(record),
                DirectoryClientEffect::Told(event) => self.events.push_back(event),
                effect => leaving.push(effect),
            }
        }
        (done, leaving)
    }

    /// Simulates a process restart from the stored state.
    pub(crate) fn restart(&mut self, now: Now) {
        self.client =
            DirectoryClient::open(self.pins.clone(), self.store.kept(), now.wall).unwrap();
        self.events.clear();
        self.conn = None;
        self.dials = false;
        self.rest_until = Mono(0);
    }

    pub(crate) fn record_request(&mut self, ask: &DirAsk) {
        self.said.push(ask.t());
        self.asks.push(ask.clone());
    }

    /// Counts its requests of this type.
    pub(crate) fn count(&self, t: &str) -> usize {
        self.said.iter().filter(|said| **said == t).count()
    }

    /// Returns the result of the last read of this person.
    pub(crate) fn read_ended(&self, person: &HostedPerson) -> Option<Result<(), Code>> {
        self.events.iter().rev().find_map(|event| match event {
            DirectoryClientEvent::Read { person: read, outcome } if read == person => {
                Some(outcome.map_err(|failure| failure.code))
            }
            _ => None,
        })
    }

    /// How a job ended, if it did.
    pub(crate) fn ended(&self, job: JobId) -> Option<Result<DirectoryOpOutput, DirectoryOpError>> {
        self.events.iter().find_map(|event| match event {
            DirectoryClientEvent::Ended { job: ended, outcome } if *ended == job => {
                Some(outcome.clone())
            }
            _ => None,
        })
    }

    pub(crate) fn was_told(&self, event: &DirectoryClientEvent) -> bool {
        self.events.contains(event)
    }

    /// Builds the act that binds with a host's token.
    pub(crate) fn bind(token: String) -> DirectoryOp {
        DirectoryOp::Bind { token, label: None, kind: None }
    }
}
