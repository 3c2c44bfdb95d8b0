//! A test fixture of daemons and a relay, on a simulated clock that only the test advances.

mod calls;
mod directory;
mod stores;

use std::collections::{BTreeMap, VecDeque};

use messaging_core::ids::{Label, MachineId, PersonId, RelayUrl, Req, RosterPerson, Ulid};
use messaging_core::roster::{Member, Op, Role, Roster, sign_genesis};
use messaging_core::testing::SeededRandom;
use messaging_core::time::{Mono, Ms, Now};
use messaging_ipc::reply::Incoming;
use messaging_store::types::Value as SqlValue;
use messaging_store::{FaultPlan, SqlStore, TurnLoop};
use serde_json::{Value, json};

use self::stores::empty_store;
pub(crate) use self::stores::{home, opened, write};
use super::forge::mail;
use super::key_directory::InMemoryDirectory;
use super::relay::MockRelay;
use crate::config::DaemonConfig;
use crate::engine::{DaemonEngine, EngineStartParams};
use crate::events::LogEvent;
use crate::identity::IdentityFile;
use crate::pairing::PairingFile;
use crate::realm::host::SupervisingHost;
use crate::turn::input::{
    DaemonEffect, DaemonInput, LinkId, RelayLinkError, SaveToken, WakeHost, WakeId,
};

/// The start time of every test.
pub(crate) const START: Now = Now { wall: Ms(1_800_000_000_000), mono: Mono(1_000_000) };

/// The relay that every test uses.
pub(crate) const URL: &str = "ws://127.0.0.1:8080/v1/connect";

/// The id of the only processes that count as running.
pub(crate) const RUNNING_PID: u32 = 4_000;

/// The connection for calls that belong to no session.
pub(crate) const CONN: u64 = 5_000_000;

/// The persons and device labels of a team of two.
pub(crate) const TWO: [(&str, &str); 2] = [("alice", "laptop"), ("bob", "desk")];

/// The persons and device labels of a team of three.
pub(crate) const THREE: [(&str, &str); 3] = [("alice", "laptop"), ("bob", "desk"), ("carol", "pc")];

/// Several daemons with their team's relay, or with a key directory.
pub(crate) struct DaemonEngineFixture {
    pub(crate) now: Now,
    pub(crate) daemons: Vec<TestDaemonEngine>,
    pub(crate) relay: MockRelay,
    /// If set, the key directory that replaces the relay.
    pub(crate) directory: Option<InMemoryDirectory>,
}

/// A daemon and the effects that it emitted.
pub(crate) struct TestDaemonEngine {
    pub(crate) running: Option<TurnLoop<DaemonEngine>>,
    pub(crate) keys: IdentityFile,
    /// Whether `identity.json` exists.
    pub(crate) has_keys: bool,
    /// `pairing.json`.
    pub(crate) pairing: Option<PairingFile>,
    /// `offers.json`, if it is readable.
    pub(crate) offers: Option<crate::OfferKeys>,
    /// Whether files can be written.
    pub(crate) can_save: bool,
    pub(crate) config: DaemonConfig,
    /// `teams.json`.
    pub(crate) teams: std::sync::Arc<std::sync::Mutex<crate::TeamTableView>>,
    /// The supervising host that the daemon starts under.
    pub(crate) host: Option<SupervisingHost>,
    pub(crate) link: Option<LinkId>,
    effects: VecDeque<DaemonEffect>,
    pub(crate) answers: BTreeMap<String, Result<Value, Value>>,
    pub(crate) events: Vec<Value>,
    pub(crate) log: Vec<LogEvent>,
    /// The wake calls that the daemon emitted.
    pub(crate) wakes: Vec<(WakeId, WakeHost, Vec<Ulid>)>,
    pub(crate) notified: Vec<crate::UserNotification>,
    pub(crate) stays_awake: Vec<bool>,
    /// The shares' runs in progress.
    pub(crate) share_runs: Vec<(messaging_core::ids::Ulid, crate::ShareJob)>,
    /// The questions for which the judge's command was started.
    pub(crate) questions: Vec<(crate::MailJudgeId, Value)>,
    /// The snapshot that is in progress or held.
    pub(crate) copying: Option<SaveToken>,
    /// The daemon's wall clock offset, in ms.
    pub(crate) clock: i64,
    calls: u64,
    seed: u64,
    /// The email address of the daemon's person, in a key directory.
    email: Option<String>,
}

/// A test's handle to a session.
#[derive(Clone)]
pub(crate) struct TestSessionHandle {
    pub(crate) daemon: usize,
    pub(crate) conn: u64,
    pub(crate) key: String,
}

/// Builds a team with one device per entry. The first is an admin.
pub(crate) fn team(names: &[(&str, &str)]) -> (Roster, Vec<IdentityFile>) {
    let mut rng = SeededRandom::new(7);
    let keys: Vec<IdentityFile> = names.iter().map(|_| IdentityFile::generate(&mut rng)).collect();
    let member = |at: usize, role| Member {
        machine: *keys[at].machine(),
        enc: *keys[at].identity.enc.public(),
        person: RosterPerson::parse(names[at].0).unwrap(),
        role,
        label: Label::parse(names[at].1).unwrap(),
    };
    let founder = &keys[0].identity.signing;
    let genesis =
        sign_genesis(&"demo".parse().unwrap(), &member(0, Role::Admin), START.wall, founder);
    let mut roster = Roster::from_entries([&genesis.unwrap()]).unwrap();
    for at in 1..names.len() {
        let op = Op::MemberAdd { member: member(at, Role::Member) };
        let entry = roster.sign_next(&op, START.wall, founder).unwrap();
        roster.apply(&entry, None).unwrap();
    }
    (roster, keys)
}

impl DaemonEngineFixture {
    /// Builds a team whose daemons are started, connected and up to date.
    pub(crate) fn connected(names: &[(&str, &str)]) -> Self {
        let mut engines = Self::offline(names);
        engines.relay.up = true;
        engines.advance(1_000);
        for at in 0..engines.daemons.len() {
            assert!(engines.engine(at).link.is_ready(), "daemon {at} is not connected");
        }
        engines
    }

    /// Builds the team of [`TWO`], with Alice's session `api` and Bob's session `web`.
    pub(crate) fn alice_and_bob() -> (Self, TestSessionHandle, TestSessionHandle) {
        let mut engines = Self::connected(&TWO);
        let (alice, bob) = engines.api_and_web();
        (engines, alice, bob)
    }

    /// Builds the team of [`TWO`], with an admin connection to each daemon.
    pub(crate) fn two_with_admin_clients() -> Self {
        let mut engines = Self::connected(&TWO);
        engines.admin(0);
        engines.admin(1);
        engines
    }

    /// Builds the same team with a relay that does not answer yet.
    pub(crate) fn offline(names: &[(&str, &str)]) -> Self {
        Self::founded(names, true)
    }

    /// Builds a connected team whose persons have given each other no grants.
    pub(crate) fn reserved(names: &[(&str, &str)]) -> Self {
        let mut engines = Self::founded(names, false);
        engines.relay.up = true;
        engines.advance(1_000);
        engines
    }

    /// Like [`Self::reserved`], but no other device has confirmed the one at `newcomer`.
    pub(crate) fn with_unconfirmed(names: &[(&str, &str)], newcomer: usize) -> Self {
        let mut engines = Self::founded(names, false);
        let key = format!("device.confirmed.{}", engines.machine(newcomer));
        for at in 0..names.len() {
            let store = engines.kill(at);
            store.write(|tx| crate::store::kv::delete(tx, &key)).unwrap();
            engines.start(at, store);
        }
        engines.relay.up = true;
        engines.advance(10_000);
        engines
    }

    /// Builds a team. If `open` is set, its persons accept requests from each other's agents, and let their own
    /// write unseen; otherwise they have no grants.
    fn founded(names: &[(&str, &str)], open: bool) -> Self {
        let (roster, keys) = team(names);
        let mut engines = Self::over(roster.clone());
        for (seed, keys) in keys.into_iter().enumerate() {
            let mut store = home(&roster, &keys);
            if open {
                store = opened(store, &roster, &keys);
            }
            let config = DaemonConfig {
                relay: Some(RelayUrl::parse(URL).unwrap()),
                ..DaemonConfig::default()
            };
            engines.daemons.push(TestDaemonEngine::new(keys, config, seed as u64));
            engines.start(seed, store);
        }
        engines.settle();
        engines
    }

    /// Builds one daemon without a team, and a relay that knows no team.
    pub(crate) fn homeless() -> Self {
        let mut engines = Self::over(Roster::new());
        engines.relay.up = true;
        engines.newcomer();
        engines
    }

    /// Starts one daemon on an existing home, with a relay that does not answer.
    pub(crate) fn of_home(
        now: Now,
        keys: IdentityFile,
        config: DaemonConfig,
        store: SqlStore,
    ) -> Self {
        let mut engines = Self { now, ..Self::over(Roster::new()) };
        engines.daemons.push(TestDaemonEngine::new(keys, config, 0));
        engines.start(0, store);
        engines.settle();
        engines
    }

    fn over(roster: Roster) -> Self {
        Self { now: START, daemons: Vec::new(), relay: MockRelay::new(roster), directory: None }
    }

    /// Adds a daemon without a team, and returns its index.
    pub(crate) fn newcomer(&mut self) -> usize {
        let at = self.daemons.len();
        let keys = IdentityFile::generate(&mut SeededRandom::new(99 + at as u64));
        self.daemons.push(TestDaemonEngine::new(keys, DaemonConfig::default(), at as u64));
        self.daemons[at].has_keys = false;
        self.start(at, empty_store());
        self.settle();
        at
    }

    /// Starts a daemon on its database.
    pub(crate) fn start(&mut self, at: usize, store: SqlStore) {
        let daemon = &mut self.daemons[at];
        daemon.seed += 1_000;
        let boot = EngineStartParams {
            config: daemon.config.clone(),
            teams: crate::ComputerTeams::new(Some("/home/person".into()), {
                let table = daemon.teams.clone();
                move || Some(table.lock().unwrap().clone())
            }),
            unknown_keys: Vec::new(),
            identity: daemon.has_keys.then(|| daemon.keys.clone()),
            pairing: daemon.pairing.clone(),
            host: daemon.host.clone(),
            offers: daemon.offers.clone(),
            feature_files: Vec::new(),
            is_running: |process| process.pid == RUNNING_PID,
            pid: 7,
            version: "0.0.0",
        };
        let rng = SeededRandom::new(daemon.seed);
        let (running, first) = DaemonEngine::start(store, boot, self.now, rng).unwrap();
        daemon.running = Some(running);
        daemon.effects.extend(first);
    }

    /// Kills a daemon immediately, and returns its database.
    pub(crate) fn kill(&mut self, at: usize) -> SqlStore {
        let daemon = &mut self.daemons[at];
        daemon.effects.clear();
        daemon.share_runs.clear();
        if let Some(link) = daemon.link.take() {
            self.hung_up(at, link);
        }
        self.daemons[at].running.take().unwrap().into_store()
    }

    /// Kills a daemon and starts it again on the same store.
    pub(crate) fn restart(&mut self, at: usize) {
        let store = self.kill(at);
        self.start(at, store);
    }

    /// Restarts a daemon from a snapshot of its database.
    pub(crate) fn restore(&mut self, at: usize) {
        let store = self.kill(at);
        for statement in crate::SNAPSHOT_EDITS {
            store.write(|tx| tx.execute(statement, ())).unwrap();
        }
        self.start(at, store);
    }

    /// Returns the texts of the alerts about what is turned off.
    pub(crate) fn turned_off(&mut self, at: usize) -> Vec<String> {
        self.admin(at);
        let listed = self.call(at, CONN, "notice.list", json!({})).unwrap();
        let notices = listed["notices"].as_array().unwrap().iter();
        let off =
            notices.filter(|notice| notice["id"].as_str().unwrap().starts_with(crate::TURNED_OFF));
        off.map(|notice| notice["line"].as_str().unwrap().to_owned()).collect()
    }

    /// Changes a daemon's configuration and restarts it.
    pub(crate) fn configure(&mut self, at: usize, change: impl FnOnce(&mut DaemonConfig)) {
        change(&mut self.daemons[at].config);
        self.restart(at);
        self.advance(2_000);
    }

    pub(crate) fn engine(&self, at: usize) -> &DaemonEngine {
        self.daemons[at].running.as_ref().unwrap().machine()
    }

    /// Runs a query that returns one number on a daemon's database.
    pub(crate) fn count(&self, at: usize, sql: &str) -> i64 {
        let running = self.daemons[at].running.as_ref().unwrap();
        running.view().row(sql, (), |row| row.get(0)).unwrap().unwrap()
    }

    /// Lists the tables of a daemon's database that have `text` in any text or blob.
    pub(crate) fn tables_with(&self, at: usize, text: &str) -> Vec<String> {
        let view = self.daemons[at].running.as_ref().unwrap().view();
        let has_text = |table: &String| {
            let rows = view.rows(&format!("SELECT * FROM {table}"), (), |row| {
                Ok((0..row.as_ref().column_count()).any(|column| match row.get(column).unwrap() {
                    SqlValue::Text(cell) => cell.contains(text),
                    SqlValue::Blob(cell) => String::from_utf8_lossy(&cell).contains(text),
                    _ => false,
                }))
            });
            rows.unwrap().contains(&true)
        };

        let tables =
            view.rows("SELECT name FROM sqlite_schema WHERE type = 'table'", (), |row| row.get(0));
        tables.unwrap().into_iter().filter(has_text).collect()
    }

    pub(crate) fn machine(&self, at: usize) -> MachineId {
        *self.daemons[at].keys.machine()
    }

    pub(crate) fn person(&self, at: usize) -> PersonId {
        if let Some(email) = &self.daemons[at].email {
            return InMemoryDirectory::person(email);
        }
        let machine = self.machine(at);
        PersonId::from(&self.relay.roster.member(&machine).unwrap().person)
    }

    /// Makes steps of a daemon's store fail from now on.
    pub(crate) fn set_faults(&mut self, at: usize, faults: FaultPlan) {
        self.daemons[at].running.as_mut().unwrap().set_faults(faults);
    }

    /// Feeds one input to a daemon, and runs all resulting effects until the bench is idle.
    pub(crate) fn input(&mut self, at: usize, input: DaemonInput) {
        self.turn(at, [input]);
        self.settle();
    }

    pub(crate) fn turn(&mut self, at: usize, inputs: impl IntoIterator<Item = DaemonInput>) {
        let daemon = &mut self.daemons[at];
        let now = Now { wall: Ms(self.now.wall.0.saturating_add_signed(daemon.clock)), ..self.now };
        if let Some(running) = &mut daemon.running {
            daemon.effects.extend(running.run_turn(now, inputs));
        }
    }

    /// Delivers an arbitrary frame as if from the relay.
    pub(crate) fn frame(&mut self, at: usize, text: &str) {
        let link = self.daemons[at].link.expect("a link");
        self.input(at, DaemonInput::LinkFrame { link, text: text.to_owned() });
    }

    /// Carries out effects until none is left.
    pub(crate) fn settle(&mut self) {
        for _ in 0..100_000 {
            if !self.step() {
                return;
            }
        }
        panic!("the daemons never came to rest");
    }

    /// Appends a roster entry at the relay, and lets the daemons take it in.
    pub(crate) fn append_and_settle(&mut self, entry: &Value) {
        self.relay.append(entry);
        self.settle();
    }

    /// Cuts a daemon's link, and has the relay refuse new ones.
    pub(crate) fn take_offline(&mut self, at: usize) {
        self.relay.up = false;
        self.cut(at);
    }

    /// Takes `steps` steps. Returns `false` if the last one found nothing left to do.
    pub(crate) fn run_steps(&mut self, steps: usize) -> bool {
        (0..steps).fold(true, |_, _| self.step())
    }

    /// Carries out one effect or delivers one frame. Returns `false` if nothing is left to do.
    pub(crate) fn step(&mut self) -> bool {
        if let Some(at) = self.daemons.iter().position(|daemon| !daemon.effects.is_empty()) {
            let effect = self.daemons[at].effects.pop_front().unwrap();
            self.carry_out(at, effect);
        } else if let Some((to, link, text)) = self.next_frame() {
            if self.directory.is_some() {
                // Advance the clock, so that a directory's answer is always slightly in the past.
                self.skip(1);
            }
            if self.daemons[to].link == Some(link) {
                self.turn(to, [DaemonInput::LinkFrame { link, text }]);
            }
        } else if let Some((to, link, close)) = self.next_hang_up() {
            if self.daemons[to].link == Some(link) {
                self.daemons[to].link = None;
                self.turn(
                    to,
                    [DaemonInput::LinkDown {
                        link,
                        close: Some(close),
                        why: RelayLinkError::Closed,
                    }],
                );
            }
        } else {
            return false;
        }
        true
    }

    fn carry_out(&mut self, at: usize, effect: DaemonEffect) {
        match effect {
            DaemonEffect::IpcSend { line, .. } => self.daemons[at].hear(&line),
            DaemonEffect::IpcClose { .. }
            | DaemonEffect::CheckKeeper { .. }
            | DaemonEffect::Exit => {}
            DaemonEffect::Dial { link, .. } if self.relay.up => {
                self.daemons[at].link = Some(link);
                self.turn(at, [DaemonInput::LinkUp { link, tls_group: None }]);
                self.dialled(at, link);
            }
            DaemonEffect::Dial { link, .. } => {
                let why = RelayLinkError::Refused;
                self.turn(at, [DaemonInput::LinkDown { link, close: None, why }]);
            }
            DaemonEffect::LinkSend { link, text } => {
                if self.daemons[at].link == Some(link) {
                    self.sent_frame(at, link, &text);
                }
            }
            DaemonEffect::LinkClose { link } => {
                if self.daemons[at].link == Some(link) {
                    self.daemons[at].link = None;
                    self.hung_up(at, link);
                }
            }
            DaemonEffect::SaveIdentity { token, identity } => {
                let ok = self.daemons[at].can_save;
                if ok {
                    self.daemons[at].keys = *identity;
                    self.daemons[at].has_keys = true;
                }
                self.turn(at, [DaemonInput::Saved { token, ok }]);
            }
            DaemonEffect::SavePairing { token, pairing } => {
                let ok = self.daemons[at].can_save;
                if ok {
                    self.daemons[at].pairing = Some(*pairing);
                }
                self.turn(at, [DaemonInput::Saved { token, ok }]);
            }
            DaemonEffect::ErasePairing { token } => {
                let ok = self.daemons[at].can_save;
                if ok {
                    self.daemons[at].pairing = None;
                }
                self.turn(at, [DaemonInput::Saved { token, ok }]);
            }
            DaemonEffect::SaveConfig { token, relay, relay_access, .. } => {
                let ok = self.daemons[at].can_save;
                if ok {
                    self.daemons[at].config.relay = Some(relay);
                    self.daemons[at].config.relay_access = relay_access;
                }
                self.turn(at, [DaemonInput::Saved { token, ok }]);
            }
            DaemonEffect::SaveNames { token, .. } => {
                self.turn(at, [DaemonInput::Saved { token, ok: self.daemons[at].can_save }]);
            }
            DaemonEffect::ReloadTau | DaemonEffect::ReloadRelay => panic!("no bench runs a server"),
            DaemonEffect::ReadChatRetention => {
                let stored = self.daemons[at].config.retention.chats;
                self.turn(at, [DaemonInput::ChatRetentionRead(stored)]);
            }
            DaemonEffect::Reload(_)
            | DaemonEffect::ReadProtectedFolders
            | DaemonEffect::KeepFiles(_)
            | DaemonEffect::DeleteKeptFile(_)
            | DaemonEffect::DeleteUploadCopy(_)
            | DaemonEffect::RenewKeptFile(_)
            | DaemonEffect::CheckFolders(_) => {}
            DaemonEffect::StayAwake(on) => self.daemons[at].stays_awake.push(on),
            DaemonEffect::Notify(notification) => self.daemons[at].notified.push(notification),
            DaemonEffect::StartShareRun(run, job) => self.daemons[at].share_runs.push((run, *job)),
            DaemonEffect::StopShareRun(run) => {
                self.daemons[at].share_runs.retain(|(id, _)| *id != run)
            }
            DaemonEffect::Judge { call, question, .. } => {
                let question = serde_json::from_str(question.as_untrusted()).unwrap();
                self.daemons[at].questions.push((call, question));
            }
            DaemonEffect::Wake { call, host, ids } => {
                self.daemons[at].wakes.push((call, host, ids))
            }
            DaemonEffect::Web { id, .. } => {
                let answer = self.directory.as_ref().expect("a team has no directory").web();
                self.turn(at, [DaemonInput::Answered { id, answer: Some(answer) }]);
            }
            DaemonEffect::SaveTeam { team } => self.daemons[at].config.team_id = Some(team),
            DaemonEffect::SaveRealm { .. } => panic!("every home of a test has its realm"),
            DaemonEffect::TakeSnapshot { token, .. } => {
                // A snapshot takes time, so the test decides when it is complete.
                self.daemons[at].copying = Some(token);
            }
            DaemonEffect::DropSnapshot { token } => {
                self.daemons[at].copying = None;
                self.turn(at, [DaemonInput::Saved { token, ok: true }]);
            }
            DaemonEffect::Log(event) => self.daemons[at].log.push(event),
        }
    }

    /// Breaks a daemon's link.
    pub(crate) fn cut(&mut self, at: usize) {
        self.close(at, None);
    }

    /// Closes a daemon's link with a code.
    pub(crate) fn close(&mut self, at: usize, close: Option<u16>) {
        if let Some(link) = self.daemons[at].link.take() {
            self.hung_up(at, link);
            self.input(at, DaemonInput::LinkDown { link, close, why: RelayLinkError::Closed });
        }
    }

    /// Advances the clock, running every tick on the way.
    pub(crate) fn advance(&mut self, ms: u64) {
        let end = self.now.mono.plus(ms);
        self.settle();
        let mut ticks = self.now.mono;
        let mut at_once = 0;
        loop {
            at_once = if ticks == self.now.mono { at_once + 1 } else { 0 };
            ticks = self.now.mono;
            assert!(at_once < 10_000, "a deadline that never passes");
            let due = self
                .daemons
                .iter()
                .enumerate()
                .filter_map(|(at, daemon)| Some((daemon.running.as_ref()?.deadline()?, at)))
                .min();
            let theirs = self.directory.as_ref().and_then(InMemoryDirectory::deadline);
            match due {
                // The directory runs first, and even its immediate work advances the clock.
                due if theirs.is_some_and(|at| at <= due.map_or(end, |due| due.0.min(end))) => {
                    let at = theirs.unwrap().max(self.now.mono.plus(1));
                    let step = at.since(self.now.mono);
                    self.now = Now { wall: self.now.wall.plus(step), mono: at };
                    self.directory.as_mut().unwrap().tick(self.now);
                    self.settle();
                }
                Some((mono, at)) if mono <= end => {
                    let step = mono.since(self.now.mono);
                    self.now =
                        Now { wall: self.now.wall.plus(step), mono: mono.max(self.now.mono) };
                    self.input(at, DaemonInput::Tick);
                }
                _ => break,
            }
        }
        let step = end.since(self.now.mono);
        self.now = Now { wall: self.now.wall.plus(step), mono: end };
    }

    /// Simulates days on devices that run for four minutes of every six hours. It is much faster than
    /// [`Self::advance`], which runs every keep-alive.
    pub(crate) fn doze(&mut self, mut ms: u64) {
        self.settle();
        while ms > 0 {
            let part = ms.min(6 * 3_600_000);
            self.skip(part.saturating_sub(4 * 60_000));
            self.advance(part.min(4 * 60_000));
            ms -= part;
        }
    }

    /// Advances the clock without a tick, as when a device sleeps.
    pub(crate) fn skip(&mut self, ms: u64) {
        self.now = Now { wall: self.now.wall.plus(ms), mono: self.now.mono.plus(ms) };
    }

    /// Makes a daemon request roster entries from a relay that does not answer, and returns the
    /// request's id.
    pub(crate) fn ask_for_more(&mut self, at: usize) -> Req {
        self.relay.silent = true;
        let mut env = self.forge(0, at, mail("nobody", "x"));
        env["anchor"]["seq"] = json!(99);
        let env = self.sign(0, env);
        self.deliver(at, &env);
        self.relay.silent = false;
        self.relay.last_sync(at).req
    }

    /// Returns a daemon's last relay error.
    pub(crate) fn last_error(&self, at: usize) -> Option<&'static str> {
        self.engine(at).link.last_error().map(|error| error.failure.message())
    }
}

impl TestDaemonEngine {
    fn new(keys: IdentityFile, config: DaemonConfig, seed: u64) -> Self {
        Self {
            running: None,
            keys,
            has_keys: true,
            pairing: None,
            offers: None,
            can_save: true,
            teams: Default::default(),
            config,
            host: None,
            link: None,
            effects: VecDeque::new(),
            answers: BTreeMap::new(),
            events: Vec::new(),
            log: Vec::new(),
            wakes: Vec::new(),
            notified: Vec::new(),
            stays_awake: Vec::new(),
            questions: Vec::new(),
            share_runs: Vec::new(),
            copying: None,
            clock: 0,
            calls: 0,
            seed,
            email: None,
        }
    }

    fn hear(&mut self, line: &[u8]) {
        let line = line.strip_suffix(b"\n").expect("a line feed");
        let value: Value = serde_json::from_slice(line).unwrap();
        match Incoming::parse(line).unwrap() {
            Incoming::Event(_) => self.events.push(value["params"].clone()),
            Incoming::Answer { .. } => {
                let id = value["id"].as_str().unwrap().to_owned();
                let answer = match value.get("result") {
                    Some(result) => Ok(result.clone()),
                    None => Err(value["error"].clone()),
                };
                self.answers.insert(id, answer);
            }
            Incoming::Other => panic!("not a line of this release"),
        }
    }

    /// Returns the events of a type.
    pub(crate) fn events_of(&self, kind: &str) -> Vec<&Value> {
        self.events.iter().filter(|event| event["type"] == kind).collect()
    }
}
