//! A simulation of homes, a directory and an account service on one clock, with the messages in
//! flight between them.

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::code::Code;
use messaging_core::directory::testing::{ISSUER, RESOURCE, START};
use messaging_core::ids::{HostedPerson, RelayUrl};
use messaging_core::limits::ROSTER_FRAME_BYTES;
use messaging_core::time::{Mono, Now};
use messaging_dev_issuer::{
    AccountService, DevIssuerSettings, IssuerResponseBody, IssuerServiceRequest,
};
use messaging_directory_client::{
    ClientStepContext, ConnectionNeed, DirectoryClient, DirectoryClientEffect,
    DirectoryClientEvent, DirectoryOp, DirectoryOpError, DirectoryOpOutput, DirectoryPins,
    IssuerHttpRequest, IssuerHttpResponse, RequiredFreshness, WebRequestId,
};
use messaging_relay_engine::{ConnId, RelayBackgroundJob, RelayInput};
use messaging_wire::directory::DirRequest;
use messaging_wire::{ClientFrame, CloseCode, RelayFrame};

use crate::home::DirectoryTestDevice;
use crate::relay::{DirectoryTurnOutput, SimDirectoryServer, URL};

/// A scheduled event.
enum ClientSimEvent {
    /// A frame to the directory.
    Up(ConnId, String),
    /// A frame to a home.
    Down(ConnId, String),
    /// A home learns that its connection is gone.
    Gone(ConnId, Option<CloseCode>),
    Dial(usize),
    Web(usize, WebRequestId, IssuerHttpRequest),
    BackgroundJob(RelayBackgroundJob),
}

/// The whole simulation.
pub(crate) struct DirectoryClientSim {
    pub(crate) now: Now,
    pub(crate) relay: SimDirectoryServer,
    pub(crate) accounts: AccountService,
    pub(crate) homes: Vec<DirectoryTestDevice>,
    pins: DirectoryPins,
    agenda: BTreeMap<(Mono, u64), ClientSimEvent>,
    last: u64,
    whose: BTreeMap<ConnId, usize>,
    /// The next frame of this type is dropped, and its connection breaks.
    pub(crate) cuts: Option<&'static str>,
    /// Homes whose device is offline.
    pub(crate) offline: BTreeSet<usize>,
}

/// The network latency of a frame, in ms.
const HOP_MS: u64 = 20;

impl DirectoryClientSim {
    pub(crate) fn new() -> Self {
        let now = Now { wall: START, mono: Mono(1_000_000) };
        let relay = SimDirectoryServer::new(1);
        let url = RelayUrl::parse(URL).unwrap();
        let key = *relay.epoch_key.machine();
        let domains = vec!["example.org".to_owned()];
        let pins =
            DirectoryPins::new(url, ISSUER.to_owned(), RESOURCE.to_owned(), key, domains).unwrap();
        let mut world = Self {
            now,
            relay,
            accounts: AccountService::new(DevIssuerSettings::new(ISSUER, RESOURCE)),
            homes: Vec::new(),
            pins,
            agenda: BTreeMap::new(),
            last: 0,
            whose: BTreeMap::new(),
            cuts: None,
            offline: BTreeSet::new(),
        };
        world.start_relay();
        world
    }

    /// Starts a world with one home that is not bound yet.
    pub(crate) fn with_home() -> (Self, usize) {
        let mut world = Self::new();
        let home = world.home();
        (world, home)
    }

    /// Starts a world with one home that is settled as Alice's.
    pub(crate) fn with_alice() -> (Self, usize) {
        let mut world = Self::new();
        let home = world.settled("alice");
        (world, home)
    }

    pub(crate) fn start_relay(&mut self) {
        self.relay.start(self.now);
        let said = self.relay.turn(self.now, vec![RelayInput::Tick]);
        self.take_said(said);
    }

    pub(crate) fn stop_relay(&mut self) {
        self.relay.stop();
        self.agenda.retain(|_, due| {
            !matches!(
                due,
                ClientSimEvent::BackgroundJob(_)
                    | ClientSimEvent::Up(..)
                    | ClientSimEvent::Down(..)
            )
        });
        for conn in self.whose.keys().copied().collect::<Vec<_>>() {
            self.after(HOP_MS, ClientSimEvent::Gone(conn, None));
        }
    }

    /// Adds a home and returns its index.
    pub(crate) fn home(&mut self) -> usize {
        let number = self.homes.len();
        self.homes.push(DirectoryTestDevice::new(&self.pins, 100 + number as u64, self.now));
        self.step(number, |client, step| client.tick(step));
        number
    }

    /// Adds a home whose device is bound to an account and ready.
    pub(crate) fn settled(&mut self, account: &str) -> usize {
        let home = self.home();
        let token = self.token(account, home);
        self.does(home, DirectoryTestDevice::bind(token)).unwrap();
        self.until(|world| world.homes[home].client.is_ready());
        home
    }

    /// Returns the token that a device's host would get now.
    pub(crate) fn token(&mut self, account: &str, home: usize) -> String {
        let device = self.homes[home].device();
        self.accounts.host_token(account, &device, self.now.wall).unwrap()
    }

    /// Runs an act on a home and waits for its result.
    pub(crate) fn does(
        &mut self,
        home: usize,
        act: DirectoryOp,
    ) -> Result<DirectoryOpOutput, DirectoryOpError> {
        let job = self.step(home, |client, step| client.begin_job(step, act))?;
        self.until(|world| world.homes[home].ended(job).is_some());
        self.homes[home].ended(job).unwrap()
    }

    /// Reads a person on a home and returns the result.
    pub(crate) fn reads(
        &mut self,
        home: usize,
        person: &HostedPerson,
        fresh: RequiredFreshness,
    ) -> Result<(), Code> {
        self.homes[home].events.clear();
        let wanted = person.clone();
        self.step(home, |client, step| client.read(step, [wanted], fresh));
        self.until(|world| world.homes[home].read_ended(person).is_some());
        self.homes[home].read_ended(person).unwrap()
    }

    pub(crate) fn person(&self, account: &str) -> HostedPerson {
        self.accounts.person(account).unwrap()
    }

    /// Advances time until the condition is true.
    pub(crate) fn until(&mut self, holds: impl Fn(&Self) -> bool) {
        let end = self.now.mono.plus(7_200_000);
        while !holds(self) {
            assert!(self.next(end), "it never came to that: {:?}", self.told());
        }
    }

    /// Lets time pass.
    pub(crate) fn pass(&mut self, ms: u64) {
        let end = self.now.mono.plus(ms);
        while self.next(end) {}
        self.move_to(end);
    }

    fn told(&self) -> Vec<(&Vec<&'static str>, &std::collections::VecDeque<DirectoryClientEvent>)> {
        self.homes.iter().map(|home| (&home.said, &home.events)).collect()
    }

    fn move_to(&mut self, at: Mono) {
        let ms = at.since(self.now.mono);
        self.now = Now { wall: self.now.wall.plus(ms), mono: self.now.mono.plus(ms) };
    }

    /// Runs the next event before `end`. Returns whether there was one.
    fn next(&mut self, end: Mono) -> bool {
        let due = self.agenda.keys().next().map(|(at, _)| *at);
        let relay = self.relay.deadline();
        let home = (0..self.homes.len())
            .filter_map(|home| Some((self.homes[home].client.deadline()?, home)))
            .min();
        let next = [due, relay, home.map(|(at, _)| at)].into_iter().flatten().min();
        let Some(next) = next.filter(|at| *at <= end) else { return false };
        if due == Some(next) {
            self.move_to(next);
            let (_, due) = self.agenda.pop_first().unwrap();
            self.happens(due);
        } else if let Some((at, home)) = home.filter(|(at, _)| *at == next) {
            assert!(at > self.homes[home].stepped, "a deadline that has passed asks for ever");
            self.move_to(next);
            self.step(home, |client, step| client.tick(step));
        } else {
            // A tick that is due at once still takes a moment.
            self.move_to(next.max(self.now.mono.plus(1)));
            let said = self.relay.turn(self.now, vec![RelayInput::Tick]);
            self.take_said(said);
        }
        true
    }

    fn after(&mut self, ms: u64, due: ClientSimEvent) {
        self.last += 1;
        self.agenda.insert((self.now.mono.plus(ms), self.last), due);
    }

    fn take_said(&mut self, said: DirectoryTurnOutput) {
        for (conn, text) in said.texts {
            self.after(HOP_MS, ClientSimEvent::Down(conn, text));
        }
        for (conn, code) in said.closed {
            self.after(HOP_MS, ClientSimEvent::Gone(conn, code));
        }
        for job in said.jobs {
            let takes = if matches!(job, RelayBackgroundJob::Resume(_)) { 0 } else { 30 };
            self.after(takes, ClientSimEvent::BackgroundJob(job));
        }
    }

    fn happens(&mut self, due: ClientSimEvent) {
        let now = self.now;
        match due {
            ClientSimEvent::Up(conn, text) => {
                let said = self.relay.hear(now, conn, &text);
                self.take_said(said);
            }
            ClientSimEvent::Down(conn, text) => self.home_hears(conn, &text),
            ClientSimEvent::Gone(conn, code) => self.gone(conn, code),
            ClientSimEvent::Dial(home) => self.dial(home),
            ClientSimEvent::Web(home, id, ask) => {
                let answer = self.ask_accounts(&ask);
                self.step(home, |client, step| {
                    client.on_account_service_response(step, id, answer)
                });
            }
            ClientSimEvent::BackgroundJob(job) => {
                let said = self.relay.run(now, job, &mut self.accounts);
                self.take_said(said);
            }
        }
    }

    fn dial(&mut self, home: usize) {
        self.homes[home].dials = false;
        if self.homes[home].client.needed_connection() == ConnectionNeed::Nothing
            || self.homes[home].conn.is_some()
        {
            return;
        }
        if !self.relay.is_up() || self.offline.contains(&home) {
            self.homes[home].rest_until = self.now.mono.plus(2_000);
            return self.connect(home);
        }
        let (conn, said) = self.relay.open(self.now);
        self.whose.insert(conn, home);
        self.homes[home].conn = Some(conn);
        self.take_said(said);
    }

    /// Restarts a home's process.
    pub(crate) fn restart(&mut self, home: usize) {
        if let Some(conn) = self.homes[home].conn {
            self.whose.remove(&conn);
            let said = self.relay.hang_up(self.now, conn);
            self.take_said(said);
        }
        self.agenda.retain(
            |_, due| !matches!(due, ClientSimEvent::Web(owner, ..) | ClientSimEvent::Dial(owner) if *owner == home),
        );
        self.homes[home].restart(self.now);
        self.step(home, |client, step| client.tick(step));
    }

    /// Breaks a home's connection.
    pub(crate) fn cut(&mut self, home: usize) {
        if let Some(conn) = self.homes[home].conn {
            self.gone(conn, None);
        }
    }

    fn gone(&mut self, conn: ConnId, code: Option<CloseCode>) {
        let said = self.relay.hang_up(self.now, conn);
        self.take_said(said);
        let Some(home) = self.whose.remove(&conn) else { return };
        if self.homes[home].conn != Some(conn) {
            return;
        }
        self.homes[home].conn = None;
        let is_long = matches!(code, Some(CloseCode::AuthFailed | CloseCode::Removed));
        let wait = if is_long { 15_000 } else { 500 };
        self.homes[home].rest_until = self.now.mono.plus(wait);
        self.step(home, |client, step| client.on_connection_closed(step));
    }

    fn home_hears(&mut self, conn: ConnId, text: &str) {
        let Some(home) = self.whose.get(&conn).copied() else { return };
        if self.homes[home].conn != Some(conn) {
            return;
        }
        let frame = RelayFrame::parse(text.as_bytes(), ROSTER_FRAME_BYTES).unwrap();
        if self.cuts == Some(frame.t()) {
            self.cuts = None;
            return self.gone(conn, None);
        }
        self.step(home, |client, step| match frame {
            RelayFrame::Challenge(challenge) => client.on_challenge(step, &challenge),
            RelayFrame::Directory(reply) => client.on_message(step, *reply),
            RelayFrame::Nack(nack) => assert!(client.on_nack(step, &nack), "{nack:?}"),
            RelayFrame::Error(error) => client.on_hello_rejected(step, error.code),
            RelayFrame::Deliver(_) => {}
            other => panic!("{}", other.t()),
        });
    }

    /// Runs a step of a home and performs its effects.
    pub(crate) fn step<T>(
        &mut self,
        home: usize,
        act: impl FnOnce(&mut DirectoryClient, &mut ClientStepContext<'_>) -> T,
    ) -> T {
        let (done, effects) = self.homes[home].step(self.now, act);
        for effect in effects {
            match effect {
                DirectoryClientEffect::Ask(request) => self.say(home, request),
                DirectoryClientEffect::Hello(hello) => {
                    self.send(home, ClientFrame::HostedHello(hello).print())
                }
                DirectoryClientEffect::Redial => {
                    if let Some(conn) = self.homes[home].conn.take() {
                        self.whose.remove(&conn);
                        let said = self.relay.hang_up(self.now, conn);
                        self.take_said(said);
                    }
                    self.homes[home].rest_until = self.now.mono;
                }
                DirectoryClientEffect::Web { id, ask } => {
                    self.homes[home].asked.push(ask.url.clone());
                    self.after(100, ClientSimEvent::Web(home, id, ask));
                }
                DirectoryClientEffect::Keep(_) | DirectoryClientEffect::Told(_) => {
                    unreachable!("taken by the home")
                }
            }
        }
        self.connect(home);
        done
    }

    /// Connects or disconnects a home, as its client requests.
    fn connect(&mut self, home: usize) {
        let at = &mut self.homes[home];
        match (at.client.needed_connection(), at.conn) {
            (ConnectionNeed::Nothing, Some(conn)) => {
                at.conn = None;
                self.whose.remove(&conn);
                let said = self.relay.hang_up(self.now, conn);
                self.take_said(said);
                self.step(home, |client, step| client.on_connection_closed(step));
            }
            (ConnectionNeed::Visitor | ConnectionNeed::Device, None) if !at.dials => {
                at.dials = true;
                let wait = at.rest_until.since(self.now.mono).max(HOP_MS);
                self.after(wait, ClientSimEvent::Dial(home));
            }
            _ => {}
        }
    }

    fn say(&mut self, home: usize, request: DirRequest) {
        self.homes[home].record_request(&request.ask);
        self.send(home, ClientFrame::Directory(Box::new(request)).print());
    }

    fn send(&mut self, home: usize, text: String) {
        let conn = self.homes[home].conn.unwrap();
        self.after(HOP_MS, ClientSimEvent::Up(conn, text));
    }

    fn ask_accounts(&mut self, ask: &IssuerHttpRequest) -> Option<IssuerHttpResponse> {
        let path = ask.url.strip_prefix(ISSUER).unwrap();
        let fields = ask.form.iter().flatten();
        let form = fields.map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        let answer = self.accounts.answer(
            &IssuerServiceRequest { post: ask.form.is_some(), path, form: &form },
            self.now.wall,
        );
        let IssuerResponseBody::Json(body) = answer.body else { return None };
        Some(IssuerHttpResponse {
            status: answer.status,
            retry_after_ms: answer.retry_after_s.map(|s| s * 1_000),
            body: body.to_string().into(),
        })
    }
}

/// The code of a refusal.
pub(crate) fn code(outcome: Result<DirectoryOpOutput, DirectoryOpError>) -> Code {
    outcome.unwrap_err().failure.code
}
