//! The relay as a key directory, with its external dependencies: an account service and a witness
//! file.
//! Spec: §15.8, §15.10
//!
//! Both survive restarts of the relay. The account service is the real implementation, called
//! without a socket, and faults are injected into it directly.

use messaging_core::directory::testing::{ISSUER, RESOURCE};
use messaging_core::directory::{InOrder, KeyDocument, WitnessLine};
use messaging_core::ids::RelayUrl;
use messaging_core::time::{Ms, Now};
use messaging_dev_issuer::{
    AccountService, DevIssuerSettings, IssuerResponseBody, IssuerServiceRequest,
};
use messaging_directory_client::{
    DirectoryPins, IssuerHttpRequest, IssuerHttpResponse, WebRequestId,
};
use messaging_relay_engine::{
    BackgroundJobResult, RelayBackgroundJob, RelayEngine, RelayEngineConfig, RelayInput,
};
use messaging_store::SqlStore;
use serde_json::json;

use super::{RELAY_ORIGIN, RELAY_URL, SimWorld, SimWorldEvent};
use crate::clock::SimClock;
use crate::directory::{self, SimulatedDirectory};

/// Everything outside of a directory's process.
pub struct SimExternalServices {
    /// The account service.
    pub accounts: AccountService,
    pub(super) witness: Vec<WitnessLine>,
    /// When the account service last rotated its key.
    rekeyed_at: Option<Ms>,
}

impl SimExternalServices {
    fn new() -> Self {
        let accounts = AccountService::new(DevIssuerSettings::new(ISSUER, RESOURCE));
        Self { accounts, witness: Vec::new(), rekeyed_at: None }
    }

    /// Rotates the account service's signing key.
    pub(crate) fn rekey(&mut self, now: Ms) {
        self.accounts.replace_key(false, now);
        self.rekeyed_at = Some(now);
    }

    /// Sends a request to the account service, as a real program would.
    fn ask(&mut self, ask: &IssuerHttpRequest, now: Ms) -> (u64, Option<IssuerHttpResponse>) {
        let Some(path) = ask.url.strip_prefix(ISSUER) else { return (0, None) };
        let fields = ask.form.iter().flatten();
        let form = fields.map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
        let answer = self
            .accounts
            .answer(&IssuerServiceRequest { post: ask.form.is_some(), path, form: &form }, now);
        let IssuerResponseBody::Json(body) = answer.body else { return (answer.delay_ms, None) };
        let read = IssuerHttpResponse {
            status: answer.status,
            retry_after_ms: answer.retry_after_s.map(|s| s.saturating_mul(1_000)),
            body: body.to_string().into(),
        };
        (answer.delay_ms, Some(read))
    }

    /// Runs one of the directory's background jobs.
    fn run(&mut self, job: RelayBackgroundJob, now: Ms) -> BackgroundJobResult {
        match job {
            RelayBackgroundJob::Keys(document) => {
                let path = match document {
                    KeyDocument::KeySet => "/.well-known/jwks.json",
                    KeyDocument::History => "/.well-known/jwks-history.json",
                };
                let ask = IssuerHttpRequest { url: format!("{ISSUER}{path}"), form: None };
                let answer = self.ask(&ask, now).1.filter(|answer| answer.status == 200);
                BackgroundJobResult::Keys { document, text: answer.map(|answer| answer.body) }
            }
            other => directory::answer(other, &mut self.witness, &InOrder),
        }
    }
}

impl SimWorld {
    /// A world whose relay is a key directory with an account service beside it. Nothing is up yet.
    #[must_use]
    pub fn hosted(seed: u64) -> Self {
        let mut world = Self::new(seed);
        world.relays[super::SERVER].host.disk =
            SimulatedDirectory::at(RELAY_ORIGIN).store(None).ok();
        world.outside = Some(SimExternalServices::new());
        world
    }

    /// Returns the directory's identifying details that a home pins in its configuration, or `None`
    /// if the world has a team relay.
    #[must_use]
    pub fn pins(&self) -> Option<DirectoryPins> {
        self.outside.as_ref()?;
        let url = RelayUrl::parse(RELAY_URL).ok()?;
        let domains = vec!["example.org".to_owned()];
        let key = *SimulatedDirectory::at(RELAY_ORIGIN).epoch_key.machine();
        DirectoryPins::new(url, ISSUER.to_owned(), RESOURCE.to_owned(), key, domains).ok()
    }

    /// Adds a device whose home is in the directory's realm. Its daemon is not started.
    pub fn add_hosted(&mut self, offset: i64) -> usize {
        let machine = self.add_machine(offset);
        if let Some(pins) = self.pins() {
            self.configure(machine, &json!({"realm": pins.to_value()}));
        }
        machine
    }

    /// Adds a device in this world's realm. Its daemon is not started.
    pub fn add_home(&mut self, offset: i64) -> usize {
        if self.outside.is_some() { self.add_hosted(offset) } else { self.add_machine(offset) }
    }

    /// Returns the realm's name for an account's person. In a team, it is the account name itself.
    #[must_use]
    pub fn name_of(&self, account: &str) -> String {
        let person =
            self.outside.as_ref().and_then(|outside| outside.accounts.person(account).ok());
        person.map_or_else(|| account.to_owned(), |person| person.as_str().to_owned())
    }

    /// Returns the directory's external services, or `None` in a team world.
    pub fn outside_mut(&mut self) -> Option<&mut SimExternalServices> {
        self.outside.as_mut()
    }

    /// Whether the account service's key is so new that a daemon may reject its signatures. A
    /// daemon that fetched the keys just before the rotation uses that result for a minute. Spec:
    /// §15.2 "Finding the key"
    pub(crate) fn has_new_account_key(&self) -> bool {
        let at = self.outside.as_ref().and_then(|outside| outside.rekeyed_at);
        at.is_some_and(|at| self.true_time().since(at) <= WEB_MS + REFETCH_MS)
    }

    /// Returns the true time, without any clock offset.
    #[must_use]
    pub fn true_time(&self) -> Ms {
        SimClock::default().read(self.agenda.now()).wall
    }

    /// Loads the directory from its disk.
    pub(super) fn load_directory(
        &mut self,
        disk: &SqlStore,
        now: Now,
    ) -> Result<RelayEngine, String> {
        let outside = self.outside.as_mut().ok_or("no directory")?;
        let relay = RelayEngineConfig::new(RELAY_ORIGIN);
        SimulatedDirectory::at(RELAY_ORIGIN).load(relay, disk, &mut outside.witness, now)
    }

    /// Starts one of the directory's background jobs, which completes after a delay.
    pub(super) fn start_background_job(&mut self, job: RelayBackgroundJob) {
        let takes =
            if matches!(job, RelayBackgroundJob::Resume(_)) { 0 } else { self.rng.tail(20, 2_000) };
        self.agenda.after(
            takes,
            SimWorldEvent::BackgroundJob(self.relays[super::SERVER].host.life, Box::new(job)),
        );
    }

    /// Completes a background job. The result is dropped if the requesting process has died.
    pub(super) fn finish_background_job(&mut self, life: u32, job: RelayBackgroundJob) {
        let now = self.true_time();
        let Some(outside) = &mut self.outside else { return };
        let answer = outside.run(job, now);
        if life == self.relays[super::SERVER].host.life {
            self.relay_input(super::SERVER, RelayInput::Answer(answer));
        }
    }

    /// Sends a daemon's request to the account service.
    pub(super) fn daemon_asks_web(
        &mut self,
        machine: usize,
        id: WebRequestId,
        ask: &IssuerHttpRequest,
    ) {
        let now = self.true_time();
        let Some(outside) = &mut self.outside else {
            return self.watch.violation(format!("machine {machine} asks an account service"));
        };
        let (delay, answer) = outside.ask(ask, now);
        let takes = delay.saturating_add(self.rng.tail(50, 2_000));
        let (takes, answer) = if takes > WEB_MS { (WEB_MS, None) } else { (takes, answer) };
        self.note(|| format!("machine {machine} asks {}", ask.url));
        let life = self.daemons.get(machine).map_or(0, |daemon| daemon.host.life);
        self.agenda.after(takes, SimWorldEvent::Web(machine, life, id, answer));
    }
}

/// The longest that a program waits for the account service, ms.
const WEB_MS: u64 = 10_000;
/// The minimum interval between fetches of the account service's keys, in ms.
const REFETCH_MS: u64 = 60_000;
