//! A very large key directory on disk, filled through the engine and used for benchmarks.
//!
//! Persons and devices are derived from numbers, so code that reopens the store can act as any of
//! them.

use crate::directory::{self, SimulatedDirectory};
use crate::rng::SimRng;
use messaging_core::directory::testing::{ISSUER, Issuer, person};
use messaging_core::directory::{
    Authority, DeviceKind, LogHead, LogOp, directory_realm_id, sign_log_entry,
};
use messaging_core::ids::{Hash, HostedPerson, Label, Nonce32};
use messaging_core::keys::SigningKey;
use messaging_core::random;
use messaging_core::relay_auth::{Challenge, HostedHello};
use messaging_core::time::{Mono, Ms, Now};
use messaging_relay::TwoThreadSplitter;
use messaging_relay_engine::{
    BackgroundJobResult, ConnId, FramePreparer, PreparedFrame, RelayBackgroundJob, RelayEffect,
    RelayEngine, RelayEngineConfig, RelayInput,
};
use messaging_store::TurnLoop;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;

/// A boxed error.
pub type LargeDirectoryError = Box<dyn std::error::Error + Send + Sync>;

const RELAY: &str = "wss://relay.example";
/// The number of devices that one IP address may bind per hour.
const A_LINE: u32 = 20;

/// Signs on behalf of the simulated persons.
#[derive(Clone)]
pub struct SimPersonSigner {
    realm: Hash,
    issuer: Issuer,
}

impl SimPersonSigner {
    /// Creates the signer for this module's fixed directory.
    pub fn new() -> Result<Self, LargeDirectoryError> {
        let epoch_key = SimulatedDirectory::at(RELAY).epoch_key;
        let realm = directory_realm_id(RELAY, ISSUER, epoch_key.machine())
            .map_err(|failure| format!("{failure:?}"))?;
        Ok(Self { realm, issuer: directory::issuer(0) })
    }

    /// Returns the person with this number.
    #[must_use]
    pub fn person(number: u32) -> HostedPerson {
        person(&number.to_string())
    }

    /// Builds a frame that binds a person's device, following `head` in their log.
    fn bind(
        &self,
        number: u32,
        device: u8,
        head: Option<&LogHead>,
        at: Ms,
    ) -> Result<String, LargeDirectoryError> {
        let key = device_key(number, device);
        let token = self.issuer.host_token(&number.to_string(), key.machine(), at);
        let label = Label::parse("desk").map_err(|failure| format!("{failure:?}"))?;
        let op = LogOp::Bind { label, kind: DeviceKind::Laptop };
        let act = (&op, key.machine(), Authority::Jelly { token });
        let entry = sign_log_entry(&self.realm, &Self::person(number), head, act, at, &key);
        let entry = entry.and_then(|entry| entry.to_value());
        let entry = entry.map_err(|failure| format!("{failure:?}"))?;
        Ok(json!({"t": "dir.bind", "req": "b", "entry": entry}).to_string())
    }

    fn hello(&self, number: u32, nonce: Nonce32, at: Ms) -> Result<String, LargeDirectoryError> {
        let challenge = Challenge { relay: RELAY.to_owned(), nonce };
        let person = Self::person(number);
        let key = device_key(number, 0);
        let hello = HostedHello::sign(&challenge, &self.realm, &person, at, &key);
        let mut hello = json!(hello.map_err(|failure| format!("{failure:?}"))?);
        if let Some(hello) = hello.as_object_mut() {
            hello.insert("t".to_owned(), json!("hello"));
        }
        Ok(hello.to_string())
    }
}

fn device_key(number: u32, device: u8) -> SigningKey {
    let [a, b, c, d] = number.to_be_bytes();
    let mut seed = [device; 32];
    for (byte, digit) in seed.iter_mut().zip([a, b, c, d]) {
        *byte = digit;
    }
    SigningKey::from_seed(&seed)
}

/// One connection's bind frames, prepared as the connection's task would prepare them.
pub struct PreparedBindFrames {
    nonce: Nonce32,
    address: IpAddr,
    frames: Vec<(usize, PreparedFrame)>,
}

impl PreparedBindFrames {
    /// Builds the frames that bind each person's first device, for persons from `from` up to but
    /// excluding `end`.
    pub fn of_new(
        people: &SimPersonSigner,
        from: u32,
        end: u32,
        at: Ms,
    ) -> Result<Self, LargeDirectoryError> {
        let texts = (from..end.min(from.saturating_add(A_LINE)))
            .map(|number| people.bind(number, 0, None, at));
        Ok(Self::of(from / A_LINE, &texts.collect::<Result<Vec<_>, _>>()?))
    }

    fn of(number: u32, texts: &[String]) -> Self {
        let nonce = Nonce32::from_bytes(&random::bytes(&mut SimRng::new(number.into())));
        let [_, b, c, d] = number.to_be_bytes();
        let mut preparer = FramePreparer::new(RELAY, nonce);
        let frames = texts.iter().map(|text| (text.len(), preparer.prepare(text.as_bytes())));
        let frames = frames.collect();
        Self { nonce, address: IpAddr::V4(Ipv4Addr::new(10, b, c, d)), frames }
    }

    /// Returns the maximum number of persons that one `PreparedBindFrames` binds.
    #[must_use]
    pub const fn max_binds_per_conn() -> u32 {
        A_LINE
    }
}

/// The directory's output from one turn.
#[derive(Default)]
pub struct LargeDirectoryOutput {
    /// The frames to send, each with its connection.
    pub texts: Vec<(ConnId, Arc<str>)>,
    /// The jobs to run outside the engine.
    pub jobs: Vec<RelayBackgroundJob>,
}

/// A directory over a store on disk.
pub struct LargeDirectory {
    engine: TurnLoop<RelayEngine>,
    people: SimPersonSigner,
    preparers: BTreeMap<ConnId, FramePreparer>,
    conns: u64,
}

impl LargeDirectory {
    /// Opens or creates a directory's store, and starts the engine as a relay would.
    pub fn open(db: &Path, now: Now) -> Result<Self, LargeDirectoryError> {
        let directory = SimulatedDirectory::at(RELAY);
        let store = directory.store(Some(db))?;
        let mut config = RelayEngineConfig::new(RELAY);
        // Lift the per-device rate limits, which are not what is measured here.
        config.limits.frames_per_minute = 1 << 40;
        config.limits.bytes_per_minute = 1 << 50;
        config.limits.pre_auth_frames = A_LINE;
        let engine = directory.load(config, &store, &mut Vec::new(), now)?;
        let rng = SimRng::new(now.wall.0);
        let engine = TurnLoop::new(store, engine, rng);
        Ok(Self { engine, people: SimPersonSigner::new()?, preparers: BTreeMap::new(), conns: 0 })
    }

    /// Returns the signer for the directory's persons.
    #[must_use]
    pub fn people(&self) -> &SimPersonSigner {
        &self.people
    }

    /// Returns the number of epochs and the number of persons in the map.
    #[must_use]
    pub fn size(&self) -> (u64, u64) {
        let directory = self.engine.machine().gauges().directory;
        directory.map_or((0, 0), |gauges| (gauges.epochs, gauges.persons))
    }

    /// Returns when the engine needs its next tick.
    #[must_use]
    pub fn deadline(&self) -> Option<Mono> {
        self.engine.deadline()
    }

    /// Runs one turn. All socket writes succeed immediately.
    pub fn turn(&mut self, now: Now, inputs: Vec<RelayInput>) -> LargeDirectoryOutput {
        let mut said = LargeDirectoryOutput::default();
        for out in self.engine.run_turn(now, inputs) {
            match out {
                RelayEffect::Send { conn, text } => said.texts.push((conn, text)),
                RelayEffect::BackgroundJob(job) => said.jobs.push(job),
                RelayEffect::Close { conn, .. } | RelayEffect::Terminate { conn } => {
                    self.preparers.remove(&conn);
                }
                RelayEffect::Admitted { .. } | RelayEffect::Ready(_) | RelayEffect::Log(_) => {}
            }
        }
        let sent = said.texts.iter().filter(|(conn, _)| self.preparers.contains_key(conn));
        let drained: Vec<RelayInput> = sent
            .map(|(conn, text)| RelayInput::Drained { conn: *conn, bytes: text.len() })
            .collect();
        if !drained.is_empty() {
            said.jobs.extend(self.engine.run_turn(now, drained).into_iter().filter_map(|out| {
                if let RelayEffect::BackgroundJob(job) = out { Some(job) } else { None }
            }));
        }
        said
    }

    /// Ticks until nothing is due at `now`, running background jobs synchronously.
    pub fn settle(&mut self, now: Now) {
        while self.deadline().is_some_and(|at| at <= now.mono) {
            self.turn_and_run(now, vec![RelayInput::Tick]);
        }
    }

    /// Runs one turn and all background jobs that result from it. Returns the frames sent.
    fn turn_and_run(&mut self, now: Now, inputs: Vec<RelayInput>) -> Vec<(ConnId, Arc<str>)> {
        let LargeDirectoryOutput { mut texts, mut jobs } = self.turn(now, inputs);
        while let Some(job) = jobs.pop() {
            let said = self.turn(now, vec![RelayInput::Answer(run(job))]);
            texts.extend(said.texts);
            jobs.extend(said.jobs);
        }
        texts
    }

    /// Binds all devices in a `PreparedBindFrames`. Errors: a binding was refused.
    pub fn bind(
        &mut self,
        now: Now,
        line: PreparedBindFrames,
    ) -> Result<usize, LargeDirectoryError> {
        let conn = self.next_conn();
        let mut inputs =
            vec![RelayInput::Opened { conn, address: line.address, nonce: line.nonce }];
        let count = line.frames.len();
        inputs.extend(line.frames.into_iter().map(|(bytes, frame)| RelayInput::Frame {
            conn,
            bytes,
            frame,
        }));
        let texts = self.turn_and_run(now, inputs);
        self.turn(now, vec![RelayInput::Closed { conn }]);
        let done = texts.iter().filter(|(_, text)| text.contains(r#""dir.ok""#)).count();
        if done == count {
            return Ok(done);
        }
        let refusal = texts.iter().find(|(_, text)| text.contains(r#""nack""#));
        Err(refusal.map_or_else(|| "no answer".to_owned(), |(_, text)| text.to_string()).into())
    }

    /// Builds the batches of frames that bind a second device to each of these persons.
    pub fn second_devices(
        &self,
        numbers: &[u32],
        device: u8,
        at: Ms,
    ) -> Result<Vec<PreparedBindFrames>, LargeDirectoryError> {
        let mut lines = Vec::new();
        for (line, numbers) in numbers.chunks(A_LINE as usize).enumerate() {
            let texts = numbers.iter().map(|number| {
                let head = directory::head(&self.engine.view(), &SimPersonSigner::person(*number))?;
                self.people.bind(*number, device, head.as_ref(), at)
            });
            let texts = texts.collect::<Result<Vec<_>, _>>()?;
            lines.push(PreparedBindFrames::of(u32::try_from(line)?, &texts));
        }
        Ok(lines)
    }

    /// Connects the first device of a person.
    pub fn connect_person(&mut self, now: Now, number: u32) -> Result<ConnId, LargeDirectoryError> {
        let conn = self.next_conn();
        let nonce = Nonce32::from_bytes(&random::bytes(&mut SimRng::new(conn.0)));
        self.preparers.insert(conn, FramePreparer::new(RELAY, nonce));
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        self.turn(now, vec![RelayInput::Opened { conn, address, nonce }]);
        let hello = self.people.hello(number, nonce, now.wall)?;
        let hello = self.frame(conn, &hello).ok_or("no connection")?;
        let said = self.turn(now, vec![hello]);
        let welcome = said.texts.iter().any(|(_, text)| text.contains(r#""welcome""#));
        if welcome { Ok(conn) } else { Err(format!("no welcome: {:?}", said.texts).into()) }
    }

    /// Prepares an incoming frame as the connection's task would.
    pub fn frame(&mut self, conn: ConnId, text: &str) -> Option<RelayInput> {
        let frame = self.preparers.get_mut(&conn)?.prepare(text.as_bytes());
        Some(RelayInput::Frame { conn, bytes: text.len(), frame })
    }

    fn next_conn(&mut self) -> ConnId {
        self.conns += 1;
        ConnId(self.conns)
    }
}

/// Runs one of the engine's external jobs locally, in place of the relay's I/O layer and the
/// services it contacts.
#[must_use]
pub fn run(job: RelayBackgroundJob) -> BackgroundJobResult {
    directory::answer(job, &mut Vec::new(), &TwoThreadSplitter::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persons_are_bound_committed_and_served_again() {
        let folder = tempfile::tempdir().unwrap();
        let db = folder.path().join("directory.db");
        let at = |seconds: u64| Now {
            wall: Ms(1_800_000_000_000 + seconds * 1_000),
            mono: Mono(seconds * 1_000),
        };
        let mut crowd = LargeDirectory::open(&db, at(0)).unwrap();
        crowd.settle(at(0));
        let people = crowd.people().clone();
        for from in [0, A_LINE] {
            let line = PreparedBindFrames::of_new(&people, from, A_LINE + 5, at(0).wall).unwrap();
            crowd.bind(at(0), line).unwrap();
        }
        crowd.settle(at(60));
        assert_eq!(crowd.size().1, u64::from(A_LINE) + 5);
        drop(crowd);

        let mut again = LargeDirectory::open(&db, at(120)).unwrap();
        again.settle(at(120));
        again.connect_person(at(120), 3).unwrap();
        for line in again.second_devices(&[1, 2], 1, at(120).wall).unwrap() {
            assert_eq!(again.bind(at(120), line).unwrap(), 2);
        }
    }
}
