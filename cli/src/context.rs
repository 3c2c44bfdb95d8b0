//! What a command is lent: the settings, the terminal, the way to the daemon.
//! Spec: §11

use std::borrow::{Borrow, Cow};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use messaging_client::{Client, Events, Place, Socket};
use messaging_core::code::Code;
use messaging_harness::caller::Caller;
use messaging_ipc::call::{self, Call};
use messaging_ipc::methods::Method;
use messaging_ipc::params::Nothing;
use messaging_ipc::results::activity::Approvals;
use messaging_ipc::shapes::RealmKind;
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::access;
use crate::environment::Environment;
use crate::fault::Fault;
use crate::globals::Globals;
use crate::render::{self, Facts};
use crate::screen::Screen;
use crate::untrusted::Fences;
use crate::{progress, prompt, remedy};

/// How long a command waits for the daemon, unless told.
const TIMEOUT: Duration = Duration::from_secs(30);

/// How long a command that waits for the daemon waits between two looks.
pub(crate) const AGAIN: Duration = Duration::from_millis(250);

/// Everything that a command may look at.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    /// The flags that every command takes.
    pub(crate) globals: Globals,
    /// The environment.
    pub(crate) environment: Environment,
    /// What stdout is.
    pub(crate) screen: Screen,
    caller: OnceLock<Caller>,
    /// The fences that this command made.
    pub(crate) fences: Fences,
}

impl Context {
    /// What a command is lent, in this process.
    pub(crate) fn new(globals: Globals, environment: Environment, screen: Screen) -> Self {
        Self { globals, environment, screen, caller: OnceLock::new(), fences: Fences::default() }
    }

    /// Who runs the command. Looked at once, and no later than the first call: while the command waits for a peer, the shell
    /// that started it may end.
    pub(crate) fn caller(&self) -> &Caller {
        self.caller.get_or_init(|| Caller::of_this_process(self.place().ok().as_ref()))
    }

    /// A text as its reader takes it. In an agent's shell a model reads it: nothing in it can then be taken for a tag of the
    /// agent's host.
    pub(crate) fn readable<'a>(&self, text: &'a str) -> Cow<'a, str> {
        // A terminal shows colours, and a person.
        if !self.screen.tty && self.caller().is_agent() {
            self.fences.neutral(text).into()
        } else {
            text.into()
        }
    }

    /// A JSON document, for the same readers. Its value is whole.
    pub(crate) fn json(&self, value: &Value, indent: bool) -> String {
        let text = render::json(value, indent);
        // A bracket stands in strings only.
        if self.caller().is_agent() { text.replace('<', "\\u003c") } else { text }
    }

    /// The home folder, absolute: `--home`, else `MESSAGING_HOME`, else the one around the folder of the sockets, else
    /// `~/.messaging`.
    pub(crate) fn home(&self) -> Result<PathBuf, Fault> {
        let named = self.globals.home.as_ref().or(self.environment.home.as_ref()).cloned();
        let own = || self.environment.user.as_ref().map(|user| user.join(".messaging"));
        let home = named.or_else(|| self.home_around_run()).or_else(own).ok_or_else(|| {
            Fault::usage("cannot find a home folder", "set one with --home or MESSAGING_HOME.")
        })?;
        absolute(home)
    }

    /// The same context for another home.
    pub(crate) fn with_home(&self, home: PathBuf) -> Self {
        let mut other = self.clone();
        other.globals.home = Some(home);
        other
    }

    /// The home whose `run/` was named. Another user's is none of ours.
    fn home_around_run(&self) -> Option<PathBuf> {
        let run = self.globals.run.as_ref().or(self.environment.run.as_ref())?;
        let run = absolute(run.clone()).ok()?;
        let home = run.parent().filter(|_| run.ends_with("run"))?;
        let store = messaging_runtime::access::of_path(&home.join("messaging.db")).ok()?;
        store.is_mine().then(|| home.to_owned())
    }

    /// Where the daemon's sockets are: `--run`, `--home`, `MESSAGING_RUN`, or `run/` of the home.
    pub(crate) fn place(&self) -> Result<Place, Fault> {
        let place = match (&self.globals.run, &self.globals.home, &self.environment.run) {
            (Some(run), _, _) | (None, None, Some(run)) => Place::run(&absolute(run.clone())?),
            _ => Place::home(&self.home()?),
        };
        Ok(place.trusting(self.daemon_uid()?))
    }

    fn daemon_uid(&self) -> Result<Option<u32>, Fault> {
        let Some(text) = &self.environment.daemon_uid else { return Ok(None) };
        let uid = text.to_str().and_then(|text| text.parse().ok());
        uid.map(Some).ok_or_else(|| {
            Fault::usage("MESSAGING_DAEMON_UID is not a user id", "set it to a number or unset it.")
        })
    }

    /// How long a call may take.
    pub(crate) fn timeout(&self) -> Duration {
        self.globals.timeout.map_or(TIMEOUT, Duration::from_secs)
    }

    /// Connects to this release's daemon.
    pub(crate) async fn connect(&self) -> Result<Link<'_>, Fault> {
        self.connect_for(Duration::ZERO).await
    }

    /// The same, for calls that the daemon answers after up to `patience`.
    pub(crate) async fn connect_for(&self, patience: Duration) -> Result<Link<'_>, Fault> {
        let place = self.place()?;
        let connecting = Client::connect_within(&place, Socket::Admin, self.timeout());
        let (client, events) = self.step("connecting to the daemon", connecting).await?;
        let client = client.with_timeout(self.timeout() + patience);
        Ok(Link { context: self, client, in_directory: OnceCell::new(), events })
    }

    /// Waits for a daemon that went away, says so, and says when it is back.
    ///
    /// Errors: as [`connect`](Self::connect), but that there is no daemon.
    pub(crate) async fn connect_again(&self) -> Result<Link<'_>, Fault> {
        let mut said = false;
        loop {
            // Before the first try, too: a daemon that is stopping still greets, and then refuses every call.
            tokio::time::sleep(AGAIN).await;
            match self.connect().await {
                Err(fault) if fault.is_absence() => {}
                Ok(link) => {
                    if said {
                        self.note("Reconnected to the daemon.");
                    }
                    return Ok(link);
                }
                Err(fault) => return Err(fault),
            }
            if !said {
                said = true;
                self.note("Lost the connection to the daemon; waiting to reconnect.");
            }
        }
    }

    /// Waits for a step, and says so when it takes long.
    pub(crate) async fn step<T>(&self, name: &str, step: impl Future<Output = T>) -> T {
        self.changing_step(|| name.to_owned(), step).await
    }

    /// The same, with a name that changes.
    pub(crate) async fn changing_step<T>(
        &self,
        name: impl Fn() -> String,
        step: impl Future<Output = T>,
    ) -> T {
        use std::io::IsTerminal as _;
        let shown = !self.globals.quiet && !self.globals.json && std::io::stderr().is_terminal();
        progress::during(name, shown, step).await
    }

    /// Asks for a yes. Whoever cannot be asked must have said `--yes`.
    pub(crate) async fn confirm(&self, sentence: &str) -> Result<bool, Fault> {
        if self.globals.yes {
            Ok(true)
        } else if prompt::can_ask() {
            prompt::confirm(sentence).await
        } else {
            Err(Fault::usage(
                "confirmation is required, but there is no terminal to prompt on; nothing was done",
                "run the command again with --yes to confirm.",
            ))
        }
    }

    /// Tells a person something beside the result.
    pub(crate) fn note(&self, text: &str) {
        if !self.globals.quiet && !self.globals.json {
            // A stderr that is gone is no reason to stop.
            let _ = writeln!(std::io::stderr(), "{text}");
        }
    }

    /// Shows a person what they need for something that only they can do: also when notes are not wished, since the command
    /// waits for them.
    pub(crate) fn present(&self, facts: impl FnOnce(&Screen) -> Facts) {
        let screen = Screen::for_questions();
        self.tell(&facts(&screen).render(&screen));
    }

    /// The same, as a text that is safe already.
    pub(crate) fn tell(&self, text: &str) {
        let _ = write!(std::io::stderr(), "{text}");
    }

    /// Prints one event of a stream: a JSON line, or text for a person.
    pub(crate) fn print_event(&self, json: &Value, text: &str) -> std::io::Result<()> {
        let mut stdout = std::io::stdout();
        if self.globals.json {
            writeln!(stdout, "{}", self.json(json, false))?;
        } else {
            stdout.write_all(self.readable(text).as_bytes())?;
        }
        stdout.flush()
    }
}

fn absolute(path: PathBuf) -> Result<PathBuf, Fault> {
    std::path::absolute(path)
        .map_err(|_| Fault::usage("the home path is empty", "choose another home with --home."))
}

/// A connection to the daemon on which a command makes its calls.
#[derive(Debug)]
pub(crate) struct Link<'a> {
    context: &'a Context,
    client: Client,
    in_directory: OnceCell<bool>,
    /// What the daemon tells.
    pub(crate) events: Events,
}

impl Borrow<Client> for Link<'_> {
    fn borrow(&self) -> &Client {
        &self.client
    }
}

impl Link<'_> {
    /// Who runs the command.
    pub(crate) fn caller(&self) -> &Caller {
        self.context.caller()
    }

    /// Checks that the person runs the command.
    ///
    /// Errors: as [`access::require_person`].
    pub(crate) fn require_person(&self) -> Result<(), Fault> {
        access::require_person(self.context)
    }

    /// Tells a person something beside the result.
    pub(crate) fn note(&self, text: &str) {
        self.context.note(text);
    }

    /// Whether this home is in a directory, where persons have accounts. Asked once.
    pub(crate) async fn is_in_directory(&self) -> bool {
        let ask = || async {
            let status = self.call::<call::DaemonStatus>(&Nothing {}).await;
            // Whatever is wrong is met by the call that this is for.
            status.is_ok_and(|status| status.realm.kind == RealmKind::Directory)
        };
        *self.in_directory.get_or_init(ask).await
    }

    /// Whether this device has a relay and no connection to it.
    pub(crate) async fn is_offline(&self) -> bool {
        let status = self.call::<call::DaemonStatus>(&Nothing {}).await;
        status.is_ok_and(|status| status.is_offline())
    }

    /// Lists the agents' permission prompts. A daemon that is older, or under a host, has none.
    pub(crate) async fn approvals(&self) -> Approvals {
        self.call::<call::ApprovalList>(&Nothing {}).await.unwrap_or_default()
    }

    /// Calls a method.
    pub(crate) async fn call<C: Call>(&self, params: &C::Params) -> Result<C::Result, Fault> {
        self.wait::<C>(C::METHOD.name(), params).await
    }

    /// Calls a method that answers late, and says what is waited for.
    pub(crate) async fn wait<C: Call>(
        &self,
        what: &str,
        params: &C::Params,
    ) -> Result<C::Result, Fault> {
        access::admit_call(self.context, C::METHOD)?;
        let called = self.timed(C::METHOD.name(), what, self.client.call::<C>(params)).await;
        called.map_err(|fault: Fault| match remedy::when_not_found(C::METHOD) {
            Some(remedy) if fault.code == Code::NotFound => fault.next(remedy),
            _ => fault,
        })
    }

    /// Calls a method by its name.
    pub(crate) async fn call_raw(
        &self,
        method: &str,
        params: Value,
        grant: Option<String>,
    ) -> Result<Value, Fault> {
        if let Some(known) = Method::parse(method) {
            access::admit_call(self.context, known)?;
        }
        self.timed(method, method, self.client.call_raw(method, Some(params), grant)).await
    }

    async fn timed<T, E: Into<Fault>>(
        &self,
        method: &str,
        what: &str,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Fault> {
        let start = Instant::now();
        let result = self.context.step(what, call).await;
        if self.context.globals.verbose {
            let took = start.elapsed().as_millis();
            let _ = writeln!(std::io::stderr(), "{method} {took} ms");
        }
        result.map_err(Into::into)
    }
}
