//! Keeps one session registered with the daemon, and registers it again after a restart.
//! Spec: §11 "MCP server"

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex as StdMutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use messaging_client::{Client, ClientError, Events, Place, Socket};
use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{ChannelName, ClientKind, SessionName, Ulid};
use messaging_harness::attach::AttachmentPolicy;
use messaging_harness::confirmation;
use messaging_harness::provider::window;
use messaging_harness::session_facts::{self, SessionFact, SessionFacts};
use messaging_harness::session_file::{self, SessionFile, SessionFileRecord};
use messaging_harness::table::{Harness, WakeMethod};
use messaging_ipc::call::{EventsSubscribe, SessionRegister};
use messaging_ipc::event::Event;
use messaging_ipc::hello::Mismatch;
use messaging_ipc::methods::Method;
use messaging_ipc::methods::session::Register;
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{Secret, SessionKey};
use messaging_ipc::shapes::{A2aObject, SessionState, SessionTier, Worker};
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_tools::link::{AgentLink, LinkError, SpawnRequest, ToolAttachment, ToolSession};
use serde_json::Value;
use tokio::sync::{Mutex, Notify, mpsc, watch};
use tokio::time::Instant;

use crate::files;
use crate::replace::CallsAwaitingUpgrade;

/// An event from the link to the tools.
#[derive(Debug)]
pub(crate) enum McpLinkEvent {
    /// The session is registered, possibly after a disconnection.
    Connected,
    /// An event from the daemon.
    Event(Box<Event>),
}

/// The requested settings of the session.
#[derive(Clone, Debug)]
pub(crate) struct McpSessionOptions {
    pub(crate) name: SessionName,
    /// Whether the user gave the name. Otherwise a host's ticket decides it.
    pub(crate) is_named: bool,
    pub(crate) agent: ClientKind,
    pub(crate) ticket_file: Option<PathBuf>,
    pub(crate) files: AttachmentPolicy,
    /// Whether the agent may start workers.
    pub(crate) workers: bool,
    /// Whether mail may start the first turn.
    pub(crate) wake: bool,
    /// Whether the command line says that the host is a headless run.
    pub(crate) is_script: bool,
    pub(crate) cwd: Option<PathBuf>,
    pub(crate) channels: Vec<ChannelName>,
}

/// The link to the daemon. Its session key lasts as long as the process, or longer if it is stored
/// in a session file (which ties an agent's process to its session).
pub(crate) struct McpDaemonLink {
    place: Place,
    options: McpSessionOptions,
    /// The harness that runs this server, if it took the command from another harness's settings.
    pub(crate) borrower: OnceLock<ClientKind>,
    /// The session key to use unless a session file has one.
    fresh: SessionKey,
    /// Whether the link belongs to an additional conversation of a shared server.
    is_further: bool,
    session_file: OnceLock<Option<StdMutex<SessionFile>>>,
    open: Mutex<Option<McpDaemonConnection>>,
    /// Whether the host accepts pushed notifications.
    push: AtomicBool,
    /// Whether its revision of MCP has forms.
    has_forms: AtomicBool,
    waiting: Arc<CallsAwaitingUpgrade>,
    /// Wakes the calls that are waiting for an event.
    stirred: Arc<Notify>,
    /// Notified when the session must be registered again: its connection has ended, or its
    /// delivery tier (push or pull) has changed.
    lapsed: Arc<Notify>,
    began: Instant,
    heard: mpsc::Sender<McpLinkEvent>,
    log: JsonLogger,
}

/// A connection that holds the session.
#[derive(Clone)]
struct McpDaemonConnection {
    client: Client,
    session: ToolSession,
    tier: SessionTier,
}

impl McpDaemonConnection {
    fn is_alive(&self) -> bool {
        !self.client.has_ended()
    }
}

/// The interval between attempts to reconnect.
const RECONNECT: Duration = Duration::from_secs(1);
/// The interval between checks of a working connection.
const CONNECTED: Duration = Duration::from_secs(30);
/// The maximum size of a ticket file, in bytes.
const TICKET_FILE_BYTES: u64 = 16_384;

impl McpDaemonLink {
    /// Creates a link without connecting. `fresh` is the key to use if no session file is available.
    pub(crate) fn new(
        place: Place,
        options: McpSessionOptions,
        fresh: SessionKey,
        waiting: CallsAwaitingUpgrade,
        heard: mpsc::Sender<McpLinkEvent>,
        log: JsonLogger,
    ) -> Self {
        Self {
            place,
            options,
            borrower: OnceLock::new(),
            fresh,
            is_further: false,
            session_file: OnceLock::new(),
            open: Mutex::default(),
            push: AtomicBool::new(false),
            has_forms: AtomicBool::new(false),
            waiting: Arc::new(waiting),
            stirred: Arc::default(),
            lapsed: Arc::default(),
            began: Instant::now(),
            heard,
            log,
        }
    }

    /// Creates a link for the session of an additional conversation, whose session file has this key.
    pub(crate) fn for_conversation(
        &self,
        key: SessionKey,
        heard: mpsc::Sender<McpLinkEvent>,
    ) -> Self {
        Self {
            place: self.place.clone(),
            options: self.options.clone(),
            borrower: self.borrower.clone(),
            fresh: key,
            is_further: true,
            session_file: OnceLock::from(None),
            open: Mutex::default(),
            push: AtomicBool::new(false),
            has_forms: AtomicBool::new(false),
            waiting: Arc::clone(&self.waiting),
            stirred: Arc::default(),
            lapsed: Arc::default(),
            began: self.began,
            heard,
            log: self.log.clone(),
        }
    }

    /// Corrects the harness that `--agent` names, from the MCP client's own name.
    pub(crate) fn identify_harness(&self, client: &str) {
        if let Some(actual) = Harness::of_mcp_client(client)
            && Harness::parse(self.options.agent.as_str()).is_some_and(|named| named != actual)
            && let Ok(kind) = ClientKind::parse(actual.name())
        {
            self.borrower.get_or_init(|| kind);
        }
    }

    pub(crate) const fn place(&self) -> &Place {
        &self.place
    }

    /// Returns the session's facts, once it has a session file.
    pub(crate) fn facts(&self) -> Option<SessionFacts> {
        let key = if self.is_further {
            self.fresh.clone()
        } else {
            self.with_session_file(|file| file.key().clone())?
        };
        Some(SessionFacts::of_key(&self.place, &key))
    }

    /// Records whether the harness's latest request could have been answered with a form.
    pub(crate) fn set_has_forms(&self, has_forms: bool) {
        self.has_forms.store(has_forms, Ordering::SeqCst);
        self.facts().inspect(|facts| facts.set(SessionFact::McpHasForms, has_forms));
    }

    pub(crate) fn agent(&self) -> &ClientKind {
        self.borrower.get().unwrap_or(&self.options.agent)
    }

    /// Runs `read` on this server's session file. Returns `None` before a daemon was reached, or without a
    /// session file.
    pub(crate) fn with_session_file<T>(&self, read: impl FnOnce(&SessionFile) -> T) -> Option<T> {
        Some(read(&lock(self.session_file.get()?.as_ref()?)))
    }

    /// Keeps the session registered, even if no tool is called, for as long as its agent's window
    /// is open. Returns when the home folder has been deleted.
    pub(crate) async fn stay_registered(&self) {
        let mut tried_version = None;
        let (window, mut has_window) = watch::channel(true);
        let mut is_watched = false;

        loop {
            if !*has_window.borrow_and_update() {
                // Disconnect. The daemon keeps the session for the folder's next agent.
                *self.open.lock().await = None;
            } else if let Some(daemon) = self.version_to_follow().await
                && tried_version.as_ref() != Some(&daemon)
            {
                // Upgrade this process now, because an idle agent makes no call that would trigger
                // the upgrade.
                self.waiting.request_replacement(&daemon).await;
                tried_version = Some(daemon);
            }

            if !is_watched {
                let window = window.clone();
                let set_window_open = move |open| _ = window.send(open);
                let wake = self.options.wake && self.borrower.get().is_none();
                let start_watch = |session_file: &SessionFile| {
                    messaging_harness::watch::start(
                        &self.place,
                        session_file,
                        wake,
                        set_window_open,
                    )
                };
                is_watched = self.with_session_file(start_watch).is_some();
                if let Some((harness, facts)) =
                    Harness::parse(self.agent().as_str()).zip(self.facts())
                {
                    tokio::spawn(crate::window_facts::watch(harness, facts));
                }
            }
            if self.session_file.get().is_some()
                && self.place.home_folder().is_some_and(messaging_runtime::files::is_gone)
            {
                return;
            }

            let is_usable =
                |open: &McpDaemonConnection| open.is_alive() && open.session.address.is_some();
            let pause = if self.open.lock().await.as_ref().is_some_and(is_usable) {
                CONNECTED
            } else {
                RECONNECT
            };
            tokio::select! {
                _ = tokio::time::timeout(pause, has_window.changed()) => {}
                () = self.lapsed.notified() => tokio::time::sleep(RECONNECT / 2).await,
            }
        }
    }

    /// Connects, and returns the daemon's version if this process should be replaced by it.
    async fn version_to_follow(&self) -> Option<String> {
        match self.open().await {
            Err(ClientError::Mismatch(Mismatch::Release { daemon })) => Some(daemon),
            _ => None,
        }
    }

    fn tier(&self) -> SessionTier {
        if self.accepts_push() { SessionTier::Push } else { SessionTier::Pull }
    }

    /// Records that the host accepts pushed notifications, and registers the session again so that
    /// senders can see that.
    pub(crate) fn may_push(&self) {
        self.push.store(true, Ordering::SeqCst);
        self.lapsed.notify_one();
    }

    /// Whether the host accepts pushed notifications.
    pub(crate) fn accepts_push(&self) -> bool {
        self.push.load(Ordering::SeqCst)
    }

    /// Returns the calls that are waiting for this process to be replaced by the daemon's version
    /// of the program.
    pub(crate) fn calls_awaiting_upgrade(&self) -> &CallsAwaitingUpgrade {
        &self.waiting
    }

    /// Returns the session, registering it if possible. Meant for background work, so it never
    /// waits for this process to be replaced.
    pub(crate) async fn try_register(&self) -> Option<ToolSession> {
        // Ignore errors: the next tool call retries and reports them.
        Some(self.open().await.ok()?.session)
    }

    /// Returns the session's key. The first call claims the session file, which may be stored in the
    /// daemon's home, so call this only after a daemon has started.
    pub(crate) fn key(&self) -> SessionKey {
        let session_file = self.session_file.get_or_init(|| {
            let session_file = SessionFile::create(
                &self.place,
                session_file::SessionFileOptions {
                    key: self.fresh.clone(),
                    agent: self.agent().clone(),
                    name: self.options.name.clone(),
                    ticket_file: self.options.ticket_file.clone(),
                    cwd: self.options.cwd.clone(),
                    channels: self.options.channels.clone(),
                    is_script: self.options.is_script,
                },
            );
            if session_file.is_none() {
                // Without a session file, hooks stay silent but the tools still work.
                self.log.write(LogSeverity::Info, "mcp.no_seat", &[]);
            }
            session_facts::remove_old(&self.place);
            session_file.map(StdMutex::new)
        });
        match session_file {
            Some(session_file) => lock(session_file).key().clone(),
            // An additional conversation has its own key.
            None if self.is_further => self.fresh.clone(),
            None => session_file::worker::find_if_keeper_hidden(&self.place)
                .map_or_else(|| self.fresh.clone(), |worker| worker.record.key),
        }
    }

    /// Returns the connection that holds the session, connecting if needed.
    async fn open(&self) -> Result<McpDaemonConnection, ClientError> {
        let mut open = self.open.lock().await;
        // A hook may have reported a conversation that has another address.
        let name = self.facts().and_then(|facts| facts.name());
        let is_current = |open: &&McpDaemonConnection| {
            name.as_ref().is_none_or(|name| *name == open.session.name)
                && open.is_alive()
                && open.session.address.is_some()
                && open.tier == self.tier()
        };
        if let Some(open) = open.as_ref().filter(is_current) {
            return Ok(open.clone());
        }
        // A session has no address until the device is set up, so register it again.
        let live_connection = open.take().filter(McpDaemonConnection::is_alive);
        let made = match live_connection {
            Some(live_connection) => self.register(live_connection.client).await,
            None => self.connect().await,
        };
        let connection = made.inspect_err(|error| {
            let code = Value::from(error.code().as_str());
            self.log.write(LogSeverity::Info, "mcp.refused", &[("code", code)]);
        })?;
        *open = Some(connection.clone());
        Ok(connection)
    }

    /// Returns the connection that holds the session.
    pub(crate) async fn client(&self) -> Result<Client, ClientError> {
        Ok(self.open().await?.client)
    }

    async fn connect(&self) -> Result<McpDaemonConnection, ClientError> {
        let (client, events) = Client::connect(&self.place, Socket::Agent).await?;
        let connection = self.register(client).await?;
        let event_forwarder = forward_events(events, self.heard.clone(), Arc::clone(&self.stirred));
        let lapsed = Arc::clone(&self.lapsed);
        tokio::spawn(async move {
            event_forwarder.await;
            lapsed.notify_one();
        });
        // This fails only if the process is ending.
        let _ = self.heard.send(McpLinkEvent::Connected).await;
        self.log.write(LogSeverity::Info, "mcp.connected", &[]);
        Ok(connection)
    }

    async fn register(&self, client: Client) -> Result<McpDaemonConnection, ClientError> {
        let key = self.key();
        let tier = self.tier();
        let requests_name = self.options.is_named || self.options.ticket_file.is_none();
        // A new team's daemon does not know the worker, which must not take the name of a window in its folder.
        let worker_name = self.with_session_file(SessionFile::worker_name).flatten();
        let model = confirmation::model_run(Harness::parse(self.agent().as_str()));
        let with_model = |register| Register { model: Some(model), ..register };
        let register = Register {
            name: requests_name.then(|| worker_name.unwrap_or_else(|| self.options.name.clone())),
            tier: Some(tier),
            // Send the current state, so that a restarted daemon does not wake a busy agent.
            state: self.with_session_file(SessionFile::state),
            ticket: self.read_ticket()?,
            headless: self
                .with_session_file(SessionFile::is_script)
                .unwrap_or(self.options.is_script),
            ..Register::new(key.clone(), self.agent().clone())
        };
        let folder =
            self.with_session_file(SessionFile::folder).flatten().filter(|folder| folder.exists());
        let register = session_file::with_workspace(
            register,
            folder.as_deref().or(self.options.cwd.as_deref()),
            &self.options.channels,
        );
        let registered = client.call::<SessionRegister>(&with_model(register)).await?;
        self.with_session_file(|file| window::record_at_start(file, &registered.name));
        self.facts().inspect(|facts| facts.set_name(&registered.name));
        if self.has_forms.load(Ordering::SeqCst) {
            self.set_has_forms(true);
        }
        // This connection also keeps the sessions of the server's additional conversations alive.
        let additional_sessions =
            self.with_session_file(SessionFile::additional_sessions).unwrap_or_default();
        for register in additional_sessions.iter().filter_map(|session_file: &SessionFileRecord| {
            session_file.registration(SessionState::Idle)
        }) {
            // If this fails, the conversation's next hook or call registers it.
            let _ = client.call::<SessionRegister>(&with_model(register)).await;
        }
        client.call::<EventsSubscribe>(&KeyOnly { key: key.clone() }).await?;
        if let Some(Some(session_file)) = self.session_file.get() {
            lock(session_file).set_tier(tier);
        }
        let session = ToolSession { key, name: registered.name, address: registered.address };
        Ok(McpDaemonConnection { client, session, tier })
    }

    /// Reads the current session ticket from the file provided by the host that started this
    /// process.
    fn read_ticket<const MAX: usize>(&self) -> Result<Option<Secret<MAX>>, ClientError> {
        let Some(path) = &self.options.ticket_file else { return Ok(None) };
        let unreadable_error = ClientError::Unfit {
            code: Code::TicketInvalid,
            message: "the session ticket file cannot be read",
        };
        match std::fs::metadata(path) {
            Ok(found) if found.is_file() && found.len() <= TICKET_FILE_BYTES => {}
            _ => return Err(unreadable_error),
        }
        let bytes = std::fs::read(path).map_err(|_| unreadable_error.clone())?;
        let text = messaging_core::input::text(&bytes).map_err(|_| unreadable_error.clone())?;
        Secret::parse(text.trim()).map(Some).map_err(|_| unreadable_error)
    }
}

impl AgentLink for McpDaemonLink {
    async fn session(&self) -> Result<ToolSession, LinkError> {
        let open_result = self.open().await;
        if let Err(ClientError::Mismatch(Mismatch::Release { daemon })) = &open_result {
            // The call has not started yet, so a successor process can run all of it.
            self.waiting.wait(daemon).await;
        }
        open_result.map(|open| open.session).map_err(|error| link_error(&error))
    }

    fn can_be_woken(&self) -> bool {
        self.with_session_file(SessionFile::can_wake).unwrap_or(false)
    }

    fn may_omit_recipient(&self) -> bool {
        Harness::parse(self.agent().as_str())
            .is_none_or(|harness| harness.row().wake != Some(WakeMethod::Plugin))
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    async fn quiet(&self, until: u64) {
        let deadline = self.began + Duration::from_millis(until);
        let _ = tokio::time::timeout_at(deadline, self.stirred.notified()).await;
    }

    fn file(&self, path: &str) -> Result<Vec<u8>, LinkError> {
        let read_result = self.options.files.read(Path::new(path));
        read_result.map_err(|refusal| LinkError::new(refusal.code(), refusal.message()))
    }

    async fn store(
        &self,
        files: Vec<ToolAttachment>,
        upload: bool,
    ) -> Result<Vec<StoredFile>, LinkError> {
        files::store(self.place.clone(), &self.options.files, files, upload).await
    }

    async fn discard(&self, files: Vec<StoredFile>) {
        files::discard(self.place.clone(), files).await;
    }

    async fn await_uploads(&self, files: Vec<StoredFile>) -> Result<Option<String>, LinkError> {
        files::await_uploads(self.place.clone(), files).await
    }

    async fn save(&self, id: Ulid, parts: A2aObject) -> Result<Vec<String>, LinkError> {
        files::save(self.place.clone(), &self.options.files, id, parts).await
    }

    async fn load(&self, file: StoredFile) -> Result<Vec<u8>, LinkError> {
        files::load(self.place.clone(), file).await
    }

    fn has_workers(&self) -> bool {
        self.options.workers
    }

    async fn spawn(
        &self,
        parent: &ToolSession,
        request: SpawnRequest,
    ) -> Result<Worker, LinkError> {
        crate::spawn::spawn(
            self.place.clone(),
            self.options.cwd.as_deref(),
            parent.key.clone(),
            request,
        )
        .await
    }

    async fn call(&self, method: Method, params: Value) -> Result<Value, LinkError> {
        let connection = self.open().await.map_err(|error| link_error(&error))?;
        let result = connection.client.call_raw(method.name(), Some(params.clone()), None).await;
        match result {
            Ok(value) => Ok(value),
            // Every other call only reads, has an idempotency key, or is idempotent.
            Err(lost @ ClientError::Unavailable(_))
                if !connection.is_alive() && method != Method::TaskUpdate =>
            {
                // The daemon disconnected during the call. Retry once, because a new one may
                // already be running.
                let retry = async {
                    self.open().await?.client.call_raw(method.name(), Some(params), None).await
                };
                // Report the first error for a send, because a failed retry does not prove that the
                // first call sent nothing.
                let is_send = matches!(method, Method::MsgSend | Method::TaskCancel);
                retry.await.map_err(|error| link_error(if is_send { &lost } else { &error }))
            }
            Err(error) => Err(link_error(&error)),
        }
    }
}

/// Forwards events until the connection ends.
async fn forward_events(
    mut events: Events,
    heard: mpsc::Sender<McpLinkEvent>,
    stirred: Arc<Notify>,
) {
    while let Some(event) = events.next().await {
        stirred.notify_waiters();
        if heard.send(McpLinkEvent::Event(Box::new(event))).await.is_err() {
            break;
        }
    }
}

fn lock(session_file: &StdMutex<SessionFile>) -> MutexGuard<'_, SessionFile> {
    // Poisoning can be ignored, because each change is a single statement.
    session_file.lock().unwrap_or_else(PoisonError::into_inner)
}

fn link_error(error: &ClientError) -> LinkError {
    let field = match error {
        ClientError::Refused(refused) => refused.data.as_ref().and_then(|data| data.field.clone()),
        _ => None,
    };
    LinkError {
        code: error.code(),
        message: error.message().into_owned(),
        field,
        reason: error.reason(),
        retry_after_ms: error.retry_after_ms(),
    }
}
