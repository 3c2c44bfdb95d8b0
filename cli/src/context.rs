//! The context of a command: its settings, the terminal, and the connection to the daemon.
//! Spec: §11

use std::borrow::{Borrow, Cow};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use messaging_actions::names::DisplayNames;
use messaging_client::{Client, ClientError, Events, Place, Socket};
use messaging_core::{jcs, json, peer_text};
use messaging_harness::caller::ProcessCallerKind;
use messaging_ipc::call::{self, Call};
use messaging_ipc::error::Reason;
use messaging_ipc::hello::Mismatch;
use messaging_ipc::methods::Method;
use messaging_ipc::methods::activity::Approvals;
use messaging_ipc::methods::conv::FindLines;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{ChatLine, RealmKind};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::computer::control;
use crate::error::CliError;
use crate::invocation::access;
use crate::invocation::environment::CliEnvironment;
use crate::invocation::evidence::{self, CallerEvidence};
use crate::invocation::globals::GlobalArgs;
use crate::remedy;
use crate::teams::ChosenTeam;
use crate::terminal::render::{self, KeyValueList};
use crate::terminal::screen::OutputSettings;
use crate::terminal::screen::wrap_for_stderr;
use crate::terminal::{progress, prompt};

/// The default timeout for the daemon's response.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The polling interval while a command waits for the daemon.
pub(crate) const AGAIN: Duration = Duration::from_millis(250);

/// The shared inputs of a command.
#[derive(Clone, Debug)]
pub(crate) struct CliContext {
    /// The global flags.
    pub(crate) globals: GlobalArgs,
    /// The environment.
    pub(crate) environment: CliEnvironment,
    /// The properties of stdout.
    pub(crate) screen: OutputSettings,
    /// What the command has learnt about its caller. Copies of the context share it.
    pub(crate) evidence: Arc<CallerEvidence>,
    caller: OnceLock<ProcessCallerKind>,
    team: OnceLock<Result<Option<ChosenTeam>, CliError>>,
    /// Set once the command has lost its daemon during a wait. The wait goes on with whichever version comes back.
    has_lost_daemon: OnceLock<()>,
}

impl CliContext {
    /// Creates the context for this process.
    pub(crate) fn new(
        globals: GlobalArgs,
        environment: CliEnvironment,
        screen: OutputSettings,
    ) -> Self {
        Self {
            globals,
            environment,
            screen,
            evidence: Arc::default(),
            caller: OnceLock::new(),
            team: OnceLock::new(),
            has_lost_daemon: OnceLock::new(),
        }
    }

    /// Returns who runs the command. Detected once, no later than the first daemon call, because
    /// the parent shell may exit while the command waits for a peer.
    pub(crate) fn caller(&self) -> &ProcessCallerKind {
        self.caller.get_or_init(|| {
            ProcessCallerKind::of_this_process(self.socket_location().ok().as_ref())
        })
    }

    /// Prepares text for output. In an agent's shell a model reads it, so anything that resembles a
    /// tag of the agent's host is neutralized.
    pub(crate) fn escape_for_output<'a>(&self, text: &'a str) -> Cow<'a, str> {
        match &self.screen.fences {
            Some(fences) => fences.escape_foreign_tags(text).into(),
            // The commands for anyone show no mail, so they keep a terminal's colour codes.
            None if !self.screen.tty && self.caller().is_agent() => peer_text::neutral(text).into(),
            None => text.into(),
        }
    }

    /// Formats JSON for output.
    pub(crate) fn format_json(&self, value: &Value, indent: bool) -> String {
        self.escape_json_for_agent(render::format_json(value, indent))
    }

    /// Escapes `<` in an agent's shell, which does not change the JSON's value.
    pub(crate) fn escape_json_for_agent(&self, text: String) -> String {
        // In JSON, `<` only occurs inside strings.
        if self.caller().is_agent() { text.replace('<', "\\u003c") } else { text }
    }

    /// Returns the absolute home folder of the command's team.
    pub(crate) fn home(&self) -> Result<PathBuf, CliError> {
        self.team()?.map_or_else(|| self.setup_home(), |chosen| Ok(chosen.home()))
    }

    /// Returns the command's team, if a table of teams decides it.
    pub(crate) fn team(&self) -> Result<Option<&ChosenTeam>, CliError> {
        self.team
            .get_or_init(|| ChosenTeam::choose(self))
            .as_ref()
            .map(Option::as_ref)
            .map_err(Clone::clone)
    }

    /// Returns a copy of the context for another team, or with `None` for the home that harnesses are set up for.
    pub(crate) fn with_team(&self, team: Option<ChosenTeam>) -> Self {
        self.caller();
        Self { team: OnceLock::from(Ok(team)), ..self.clone() }
    }

    /// Whether an option or a variable names the home or its sockets.
    pub(crate) const fn has_named_home(&self) -> bool {
        let Self { globals, environment, .. } = self;
        globals.home.is_some()
            || globals.run.is_some()
            || environment.home.is_some()
            || environment.run.is_some()
    }

    /// Returns the home that harnesses are set up for: `--home`, else `MESSAGING_HOME`, else the parent of the socket
    /// folder, else `~/.messaging`.
    pub(crate) fn setup_home(&self) -> Result<PathBuf, CliError> {
        let configured_home =
            self.globals.home.as_ref().or(self.environment.home.as_ref()).cloned();
        let default_home = || self.environment.user.as_ref().map(|user| user.join(".messaging"));
        let home = configured_home
            .or_else(|| self.home_from_run_dir())
            .or_else(default_home)
            .ok_or_else(|| {
                CliError::usage(
                    "cannot find your home directory",
                    "set one with --home or MESSAGING_HOME.",
                )
            })?;
        absolute_path(home)
    }

    /// Returns a copy of the context for another home.
    pub(crate) fn with_home(&self, home: PathBuf) -> Self {
        let mut new_context = self.clone();
        new_context.globals.home = Some(home);
        new_context.globals.run = None;
        new_context.team = OnceLock::from(Ok(None));
        new_context
    }

    /// Returns the home that contains the socket folder from `--run` or `MESSAGING_RUN`, if that
    /// folder is named `run/` and this user owns the home.
    fn home_from_run_dir(&self) -> Option<PathBuf> {
        let run = self.globals.run.as_ref().or(self.environment.run.as_ref())?;
        let run_folder = absolute_path(run.clone()).ok()?;
        if !run_folder.ends_with("run") {
            return None;
        }
        let home = run_folder.parent()?;
        let store = messaging_runtime::access::of_path(&home.join("messaging.db")).ok()?;
        store.is_mine().then(|| home.to_owned())
    }

    /// Returns the location of the daemon's sockets: `--run`, `--home`, `MESSAGING_RUN`, or `run/`
    /// of messaging's folder.
    pub(crate) fn socket_location(&self) -> Result<Place, CliError> {
        let place = match (&self.globals.run, &self.globals.home, &self.environment.run) {
            (Some(run), _, _) | (None, None, Some(run)) if self.globals.in_team.is_none() => {
                Place::run(&absolute_path(run.clone())?)
            }
            _ => Place::home(&self.home()?),
        };
        Ok(place.trusting(self.daemon_uid()?))
    }

    fn daemon_uid(&self) -> Result<Option<u32>, CliError> {
        let Some(text) = &self.environment.daemon_uid else { return Ok(None) };
        let uid = text.to_str().and_then(|text| text.parse().ok());
        uid.map(Some).ok_or_else(|| {
            CliError::usage(
                "MESSAGING_DAEMON_UID is not a user id",
                "set it to a number or unset it.",
            )
        })
    }

    /// Returns the timeout of a call.
    pub(crate) fn timeout(&self) -> Duration {
        self.globals.timeout.map_or(TIMEOUT, Duration::from_secs)
    }

    /// Connects to the daemon, which must be the same version. A person's command restarts an older one.
    pub(crate) async fn connect(&self) -> Result<DaemonLink<'_>, CliError> {
        self.connect_for(Duration::ZERO).await
    }

    /// Connects with the call timeout extended by `patience`, for calls that the daemon answers
    /// late.
    pub(crate) async fn connect_for(&self, patience: Duration) -> Result<DaemonLink<'_>, CliError> {
        let socket_location = self.socket_location()?;
        let connect = || {
            self.with_progress("connecting to the daemon", async {
                if self.has_lost_daemon.get().is_some() {
                    Client::connect_to_any_version(&socket_location, Socket::Admin).await
                } else {
                    Client::connect_within(&socket_location, Socket::Admin, self.timeout()).await
                }
            })
        };
        let mut connected = connect().await;
        if matches!(connected, Err(ClientError::Mismatch(Mismatch::Release { .. }))) {
            // The box keeps this large future out of every command's own.
            Box::pin(control::restart_if_older(self)).await?;
            connected = connect().await;
        }
        let (client, events) = connected?;
        let client = client.with_timeout(self.timeout() + patience);
        if self.evidence.has_answered() {
            // A refusal shows at the first call that needs the person.
            Box::pin(evidence::confirm(self, &client)).await;
        }
        Ok(DaemonLink { context: self, client, in_directory: OnceCell::new(), events })
    }

    /// Tries once to connect again during a wait. From now on, the command accepts a daemon of any version.
    pub(crate) async fn reconnect(&self) -> Result<DaemonLink<'_>, CliError> {
        self.has_lost_daemon.get_or_init(|| ());
        self.connect().await
    }

    /// Waits for the daemon to come back, and prints a note on the disconnect and the reconnect.
    ///
    /// Errors: as [`connect`](Self::connect), except that a missing daemon is retried.
    pub(crate) async fn connect_again(&self) -> Result<DaemonLink<'_>, CliError> {
        let mut has_printed_note = false;
        loop {
            // Sleep before the first attempt too: a stopping daemon still sends its hello, and then
            // refuses every call.
            tokio::time::sleep(AGAIN).await;
            match self.reconnect().await {
                Err(fault) if fault.is_daemon_unavailable() => {}
                Ok(link) => {
                    if has_printed_note {
                        self.print_note("Reconnected to the daemon.");
                    }
                    return Ok(link);
                }
                Err(fault) => return Err(fault),
            }
            if !has_printed_note {
                has_printed_note = true;
                self.print_note_over_progress(
                    "Lost the connection to the daemon; waiting to reconnect.",
                );
            }
        }
    }

    /// Awaits a step, and shows progress if it takes long.
    pub(crate) async fn with_progress<T>(&self, name: &str, step: impl Future<Output = T>) -> T {
        self.with_dynamic_progress(|| name.to_owned(), step).await
    }

    /// Whether a person reads the output in a terminal.
    pub(crate) fn prints_for_person(&self) -> bool {
        self.screen.tty && !self.globals.json && !self.caller().is_agent()
    }

    /// Whether that person has also typed this very command, and not started a script that runs it.
    pub(crate) fn is_typed_command(&self) -> bool {
        self.prints_for_person() && messaging_runtime::terminal::is_foreground_command()
    }

    /// Awaits a step like `step`, with a progress label that can change.
    pub(crate) async fn with_dynamic_progress<T>(
        &self,
        name: impl Fn() -> String,
        step: impl Future<Output = T>,
    ) -> T {
        progress::show_progress_during(name, self.shows_progress(), step).await
    }

    /// Whether a slow step has a spinner. A model gets none, because a label may name a peer's file.
    fn shows_progress(&self) -> bool {
        use std::io::IsTerminal as _;
        !self.globals.quiet
            && !self.globals.json
            && std::io::stderr().is_terminal()
            && self.screen.fences.is_none()
    }

    /// Prints a note in place of the spinner, which continues on the next line.
    pub(crate) fn print_note_over_progress(&self, text: &str) {
        if self.shows_progress() {
            progress::clear_line();
        }
        self.print_note(text);
    }

    /// Asks for confirmation. Without a terminal, `--yes` is required.
    pub(crate) async fn confirm(&self, sentence: &str) -> Result<bool, CliError> {
        if self.globals.yes {
            Ok(true)
        } else if prompt::can_ask() {
            prompt::confirm(sentence).await
        } else {
            Err(CliError::usage(
                "confirmation is required, but there is no terminal to prompt on; nothing was done",
                "run the command again with --yes to confirm.",
            ))
        }
    }

    /// Prints a note to stderr, except in quiet or JSON mode.
    pub(crate) fn print_note(&self, text: &str) {
        if !self.globals.quiet && !self.globals.json {
            // Ignore a closed stderr.
            let _ =
                writeln!(std::io::stderr(), "{}", wrap_for_stderr(&self.escape_for_output(text)));
        }
    }

    /// Prints facts that the person needs in order to act. They are shown even in quiet mode,
    /// because the command waits for the person.
    pub(crate) fn print_required_facts(&self, facts: impl FnOnce(&OutputSettings) -> KeyValueList) {
        let screen = OutputSettings::for_questions();
        self.print_to_stderr(&facts(&screen).render(&screen));
    }

    /// Prints already sanitized text to stderr, even in quiet mode.
    pub(crate) fn print_to_stderr(&self, text: &str) {
        let _ = write!(std::io::stderr(), "{}", wrap_for_stderr(&self.escape_for_output(text)));
    }

    /// Prints one event of a stream: a JSON line, or text for a person.
    pub(crate) fn print_event(&self, json: &Value, text: &str) -> std::io::Result<()> {
        let mut stdout = std::io::stdout();
        if self.globals.json {
            writeln!(stdout, "{}", self.format_json(json, false))?;
        } else {
            stdout.write_all(self.escape_for_output(text).as_bytes())?;
        }

        if let Some(fences) = &self.screen.fences {
            fences.clear();
        }
        stdout.flush()
    }
}

fn absolute_path(path: PathBuf) -> Result<PathBuf, CliError> {
    std::path::absolute(path).map_err(|error| {
        CliError::usage(
            format!("cannot resolve the path of messaging's folder: {error}"),
            "choose another folder with --home.",
        )
    })
}

/// A connection to the daemon on which a command makes its calls.
#[derive(Debug)]
pub(crate) struct DaemonLink<'a> {
    context: &'a CliContext,
    client: Client,
    in_directory: OnceCell<bool>,
    /// The events from the daemon.
    pub(crate) events: Events,
}

impl Borrow<Client> for DaemonLink<'_> {
    fn borrow(&self) -> &Client {
        &self.client
    }
}

impl DaemonLink<'_> {
    /// Looks up the names in a result. Only a terminal gets the short names of agents.
    pub(crate) async fn fetch_display_names(&self, result: &impl serde::Serialize) -> DisplayNames {
        let mut names = DisplayNames::default();
        self.load_names(&mut names, result).await;
        names
    }

    /// Adds the names in a further result.
    pub(crate) async fn load_names(
        &self,
        names: &mut DisplayNames,
        result: &impl serde::Serialize,
    ) {
        names.load_more(self, result).await;
        if self.context.screen.tty && !self.context.globals.json {
            names.enable_short_names(&self.client).await;
        }
    }

    /// Returns who runs the command.
    pub(crate) fn caller(&self) -> &ProcessCallerKind {
        self.context.caller()
    }

    /// Checks that the person runs the command.
    ///
    /// Errors: as [`access::require_person`].
    pub(crate) fn require_person(&self) -> Result<(), CliError> {
        access::require_person(self.context)
    }

    /// Prints a note to stderr, except in quiet or JSON mode.
    pub(crate) fn print_note(&self, text: &str) {
        self.context.print_note(text);
    }

    /// Returns a person's name as it is typed, and safe for a terminal.
    pub(crate) async fn fetch_name(&self, person: &messaging_core::ids::PersonId) -> String {
        crate::terminal::render::safe_line(
            &self.fetch_display_names(person).await.typeable_name(person),
        )
    }

    /// Whether this home is in a key directory. The result is cached.
    pub(crate) async fn is_in_directory(&self) -> bool {
        let query_realm = || async {
            let status = self.call::<call::DaemonStatus>(&Nothing {}).await;
            // Ignore errors: the call that follows reports them.
            status.is_ok_and(|status| status.realm.kind == RealmKind::Directory)
        };
        *self.in_directory.get_or_init(query_realm).await
    }

    /// Whether this device has a relay and no connection to it.
    pub(crate) async fn is_offline(&self) -> bool {
        let status = self.call::<call::DaemonStatus>(&Nothing {}).await;
        status.is_ok_and(|status| status.is_offline())
    }

    /// Says whose computer keeps this device offline, if a member hosts the relay.
    pub(crate) async fn describe_silent_host(&self) -> Option<String> {
        let status = self.call::<call::DaemonStatus>(&Nothing {}).await.ok()?;
        messaging_actions::team_repair::describe_silent_host(&status)
    }

    /// Selects chat messages. An agent and a device that is not set up find none.
    pub(crate) async fn find_chat_lines(&self, selection: &FindLines) -> Vec<ChatLine> {
        self.call::<call::ConvFind>(selection).await.unwrap_or_default().hits
    }

    /// Lists the agents' permission prompts. A daemon that a supervising host runs has none.
    pub(crate) async fn approvals(&self) -> Approvals {
        self.call::<call::ApprovalList>(&Nothing {}).await.unwrap_or_default()
    }

    /// Calls a method.
    pub(crate) fn call<C: Call>(
        &self,
        params: &C::Params,
    ) -> impl Future<Output = Result<C::Result, CliError>> {
        self.call_with_progress::<C>(C::METHOD.name(), params)
    }

    /// Calls a slow method, and shows `what` as its progress label.
    pub(crate) async fn call_with_progress<C: Call>(
        &self,
        what: &str,
        params: &C::Params,
    ) -> Result<C::Result, CliError> {
        let params = jcs::to_value(params).or(Err(ClientError::Unreadable))?;
        let result = self.call_json(C::METHOD, what, params).await?;
        Ok(json::decode(&result).or(Err(ClientError::Unreadable))?)
    }

    /// Does the work of a call. It is not generic, because it would be compiled again for each of over a hundred methods.
    async fn call_json(
        &self,
        method: Method,
        what: &str,
        params: Value,
    ) -> Result<Value, CliError> {
        access::check_call_access(self.context, method)?;
        let call =
            || self.run_timed(method.name(), what, self.client.call_json(method, params.clone()));

        // The box keeps this large future out of every command's own.
        let result = Box::pin(self.call_with_evidence(Some(method), call)).await;
        result.map_err(|fault| match remedy::for_method(method, fault.code) {
            Some(remedy) if fault.reason() != Some(Reason::NeedsPerson) => {
                fault.with_remedy(remedy)
            }
            _ => fault,
        })
    }

    /// Calls a method by its name.
    pub(crate) async fn call_raw(
        &self,
        method: &str,
        params: Value,
        grant: Option<String>,
    ) -> Result<Value, CliError> {
        let known = Method::parse(method);
        if let Some(known) = known {
            access::check_call_access(self.context, known)?;
        }
        let call = || {
            let call = self.client.call_raw(method, Some(params.clone()), grant.clone());
            self.run_timed(method, method, call)
        };
        self.call_with_evidence(known, call).await
    }

    /// Makes a call, and gives the daemon evidence of the person if it refuses or holds the call for lack of that.
    async fn call_with_evidence<F: Future<Output = Result<Value, CliError>>>(
        &self,
        method: Option<Method>,
        call: impl Fn() -> F,
    ) -> Result<Value, CliError> {
        let mut result = call().await;
        if result.as_ref().is_err_and(|fault| fault.reason() == Some(Reason::NeedsPerson))
            && self.confirm_person().await
        {
            result = call().await;
        }

        let mut result = result?;
        if let Some(method) = method {
            evidence::release_own_messages(self.context, &self.client, method, &mut result).await?;
        }
        Ok(result)
    }

    /// Does [`evidence::confirm`] on this connection.
    pub(crate) async fn confirm_person(&self) -> bool {
        evidence::confirm(self.context, &self.client).await
    }

    async fn run_timed<T, E: Into<CliError>>(
        &self,
        method: &str,
        what: &str,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, CliError> {
        let start = Instant::now();
        let result = self.context.with_progress(what, call).await;
        if self.context.globals.verbose {
            let elapsed_ms = start.elapsed().as_millis();
            let _ = writeln!(std::io::stderr(), "{method} {elapsed_ms} ms");
        }
        result.map_err(Into::into)
    }
}
