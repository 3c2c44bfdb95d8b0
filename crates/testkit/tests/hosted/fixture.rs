//! A test fixture for calling simulated homes sequentially.

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::MachineId;
use messaging_daemon_engine::SocketTier;
use messaging_testkit::world::{SimClientId, SimCrashPlan, SimObservation, SimProcessId, SimWorld};
use serde_json::{Value, json};

/// A simulated world, with a client connected as the person to each of its homes.
pub(crate) struct HostedWorldFixture {
    pub(crate) world: SimWorld,
    clients: BTreeMap<usize, SimClientId>,
    answers: BTreeMap<SimCallId, Result<Value, Value>>,
    /// The events that each client received, oldest first.
    events: Vec<(SimClientId, Value)>,
    calls: i64,
}

/// Identifies a call by its client and request ID.
pub(crate) type SimCallId = (SimClientId, i64);

/// The timeout for any wait, in ms: two hours.
const WAIT_TIMEOUT_MS: u64 = 7_200_000;

impl HostedWorldFixture {
    /// Creates a bench with a running directory and no homes.
    pub(crate) fn new() -> Self {
        let mut world = SimWorld::hosted(1);
        // Some tests restore homes, which raises alarms that would otherwise count as errors.
        world.watch.copies = true;
        world.start(SimProcessId::Relay, 0);
        let mut fixture = Self {
            world,
            clients: Default::default(),
            answers: Default::default(),
            events: Default::default(),
            calls: 0,
        };
        fixture.pass(1_000);
        fixture
    }

    /// Starts a world with one home that is not bound yet.
    pub(crate) fn with_home() -> (Self, usize) {
        let mut fixture = Self::new();
        let home = fixture.home();
        (fixture, home)
    }

    /// Starts a world with one home that is settled as Alice's.
    pub(crate) fn with_alice() -> (Self, usize) {
        let mut fixture = Self::new();
        let home = fixture.settled("alice");
        (fixture, home)
    }

    /// Starts a world in which a supervising host bound Alice's home ten seconds ago.
    pub(crate) fn with_supervised_alice() -> (Self, usize) {
        let mut fixture = Self::new();
        let home = fixture.host();
        fixture.bind(home, "alice");
        fixture.pass(10_000);
        (fixture, home)
    }

    /// Starts a new home in the directory's realm and connects its person's client.
    pub(crate) fn home(&mut self) -> usize {
        let home = self.world.add_hosted(0);
        self.start(home);
        home
    }

    /// Starts a new home that runs under a supervising host.
    pub(crate) fn host(&mut self) -> usize {
        let home = self.world.add_hosted(0);
        self.world.configure(home, &json!({"deployment": "jelly"}));
        self.start(home);
        home
    }

    /// Starts a home that is bound to `account`, with its key published in the directory.
    pub(crate) fn settled(&mut self, account: &str) -> usize {
        let home = self.home();
        self.bind(home, account);
        home
    }

    /// Binds a home's device with a token, as its supervising host would.
    pub(crate) fn bind(&mut self, home: usize, account: &str) {
        let token = self.token(account, home);
        self.call(home, "device.bind", json!({"token": token})).unwrap();
        self.until_identity(home);
    }

    /// The person of a home's device.
    pub(crate) fn person(&mut self, home: usize) -> String {
        let status = self.ask(home, "device.status", json!({}));
        status["person"].as_str().unwrap().to_owned()
    }

    /// Replaces the keys of a home that runs under a supervising host.
    pub(crate) fn replace_hosted(&mut self, home: usize, account: &str) {
        assert_eq!(self.ask(home, "identity.replace", json!({}))["state"], "token");
        let token = self.token(account, home);
        let done = self.ask(home, "identity.replace", json!({"token": token}));
        assert_eq!(done["state"], "done");
        self.until_identity(home);
    }

    /// Allows the agents of `other`'s person to send requests to the agents of `home`'s person.
    pub(crate) fn welcome(&mut self, home: usize, other: usize) {
        let person = self.person(other);
        self.ask(home, "grant.set", json!({"subject": {"person": person}, "ask": "open"}));
    }

    /// Waits until a home can send and receive.
    pub(crate) fn until_identity(&mut self, home: usize) {
        self.look_until(home, "daemon.status", |status| status["identity"].is_object());
    }

    /// Polls `method` on a home until the result satisfies `is_done`.
    pub(crate) fn look_until(
        &mut self,
        home: usize,
        method: &str,
        is_done: impl Fn(&Value) -> bool,
    ) {
        for _ in 0..600 {
            if is_done(&self.ask(home, method, json!({}))) {
                return;
            }
            self.pass(500);
        }
        panic!("{method} never said so; {:?}", self.world.watch.violations());
    }

    pub(crate) fn start(&mut self, home: usize) {
        self.world.start(SimProcessId::Daemon(home), 0);
        self.pass(1);
        let client = self.world.connect(home, SocketTier::Admin).unwrap();
        self.clients.insert(home, client);
        // Give the daemon time to write its first keys.
        self.pass(1_000);
    }

    pub(crate) fn kill(&mut self, home: usize) {
        let crash = SimCrashPlan { inputs: 0, effects: 0, silent: false };
        self.world.crash(SimProcessId::Daemon(home), crash);
        // A daemon with queued input dies only in its next turn.
        while self.world.is_up(SimProcessId::Daemon(home)) {
            self.pass(1);
        }
    }

    /// Kills a home's daemon and starts it again.
    pub(crate) fn restart(&mut self, home: usize) {
        self.kill(home);
        self.start(home);
    }

    /// Lets time pass while a home is off.
    pub(crate) fn rest(&mut self, home: usize, ms: u64) {
        self.kill(home);
        self.pass(ms);
        self.start(home);
        self.until_identity(home);
    }

    pub(crate) fn device(&mut self, home: usize) -> MachineId {
        let status = self.ask(home, "device.status", json!({}));
        status["device"].as_str().unwrap().parse().unwrap()
    }

    pub(crate) fn binding(&mut self, home: usize) -> String {
        self.ask(home, "device.status", json!({}))["binding"].as_str().unwrap().to_owned()
    }

    /// Returns the token that the device's host would be issued now.
    pub(crate) fn token(&mut self, account: &str, home: usize) -> String {
        let device = self.device(home);
        let now = self.world.true_time();
        self.world.outside_mut().unwrap().accounts.host_token(account, &device, now).unwrap()
    }

    /// Approves a sign-in as `account`, or denies it for `None`.
    pub(crate) fn decide(&mut self, start: &Value, account: Option<&str>) {
        let code = start["userCode"].as_str().unwrap();
        let now = self.world.true_time();
        assert!(self.world.outside_mut().unwrap().accounts.decide(code, account, now));
    }

    /// Begins a call.
    pub(crate) fn begin(&mut self, home: usize, method: &str, params: Value) -> SimCallId {
        self.calls += 1;
        let client = self.clients[&home];
        let line = json!({"jsonrpc": "2.0", "id": self.calls, "method": method, "params": params});
        self.world.client_send(client, line.to_string().into_bytes());
        (client, self.calls)
    }

    /// Waits for the answer to a call.
    pub(crate) fn end(&mut self, call: SimCallId) -> Result<Value, Value> {
        self.until(|fixture| fixture.answers.contains_key(&call));
        self.answers.remove(&call).unwrap()
    }

    pub(crate) fn call(
        &mut self,
        home: usize,
        method: &str,
        params: Value,
    ) -> Result<Value, Value> {
        let call = self.begin(home, method, params);
        self.end(call)
    }

    /// Makes a call that must succeed.
    pub(crate) fn ask(&mut self, home: usize, method: &str, params: Value) -> Value {
        self.call(home, method, params).unwrap()
    }

    /// Makes a call that must fail, and returns its error code.
    pub(crate) fn refused(&mut self, home: usize, method: &str, params: Value) -> Code {
        code(&self.call(home, method, params).unwrap_err())
    }

    /// Returns the events of this type that a home's client received, oldest first.
    pub(crate) fn events(&self, home: usize, kind: &str) -> Vec<Value> {
        let client = self.clients[&home];
        let told = self.events.iter().filter(|(to, event)| *to == client && event["type"] == kind);
        told.map(|(_, event)| event.clone()).collect()
    }

    /// Lets time pass.
    pub(crate) fn pass(&mut self, ms: u64) {
        let end = self.world.now() + ms;
        while let Some(happened) = self.world.next(end) {
            self.hear(happened);
        }
    }

    /// Advances time until `holds` returns true.
    pub(crate) fn until(&mut self, mut holds: impl FnMut(&mut Self) -> bool) {
        let end = self.world.now() + WAIT_TIMEOUT_MS;
        while !holds(self) {
            match self.world.next(end) {
                Some(happened) => self.hear(happened),
                None => panic!("it never came to that; {:?}", self.world.watch.violations()),
            }
        }
    }

    fn hear(&mut self, happened: SimObservation) {
        let SimObservation::Line(client, text) = happened else { return };
        let line: Value = serde_json::from_str(&text).unwrap();
        match line["id"].as_i64() {
            Some(id) => {
                let answer = match line.get("error") {
                    Some(error) => Err(error.clone()),
                    None => Ok(line["result"].clone()),
                };
                self.answers.insert((client, id), answer);
            }
            None => self.events.push((client, line["params"].clone())),
        }
    }
}

impl Drop for HostedWorldFixture {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            assert_eq!(self.world.watch.violations(), [""; 0]);
        }
    }
}

/// The code of a refusal.
pub(crate) fn code(error: &Value) -> Code {
    let code = error["data"]["code"].as_str();
    code.and_then(Code::parse).unwrap_or_else(|| panic!("{error}"))
}
