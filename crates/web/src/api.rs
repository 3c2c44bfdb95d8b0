//! Answers `POST /api/NAME`. Each request has its own connection to the daemon.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use messaging_actions::ActionError;
use messaging_actions::local::LocalOverviewSource;
use messaging_client::{Client, ClientError, Events, Place, Socket};
use messaging_core::b64;
use messaging_core::bucket::TokenBucket;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::terminal_safe;
use messaging_ipc::call;
use messaging_ipc::methods::session::Register;
use messaging_ipc::methods::web::{Authenticate, Browser, OneBrowser, SetPush, Subscription};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::SessionKey;
use messaging_runtime::clock::SystemClock;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use crate::page::{
    SharedLocalSource, WebActionRequest, WebDetailTarget, WebPageLoader, WebSearchRequest,
};
use crate::push::WebPushSender;
use crate::recent_answers::RecentAnswers;

/// How long `state` waits for a change. Proxies end an idle request after 30 s or more.
const POLL: Duration = Duration::from_secs(25);
/// The most pages of a conversation that are read.
const PAGES: usize = 10;
/// The requests a minute of one paired browser.
const PAIRED_RATE: u64 = 600;
/// The requests a minute of all other callers together.
const STRANGER_RATE: u64 = 120;
/// The time between two checks of an unknown token or a code, once that rate is exceeded.
const STRANGER_PAUSE: Duration = Duration::from_millis(20);

/// A response that is not a success.
pub(crate) struct WebApiError(pub(crate) StatusCode, pub(crate) Cow<'static, str>);

impl WebApiError {
    pub(crate) const fn new(status: StatusCode, why: &'static str) -> Self {
        Self(status, Cow::Borrowed(why))
    }

    pub(crate) const fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "there is nothing at this address")
    }
}

impl From<ActionError> for WebApiError {
    fn from(ActionError { why, is_daemon_away }: ActionError) -> Self {
        let status =
            if is_daemon_away { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::CONFLICT };
        Self(status, terminal_safe(&why).into())
    }
}

impl From<ClientError> for WebApiError {
    fn from(error: ClientError) -> Self {
        ActionError::from(error).into()
    }
}

const UNPAIRED: WebApiError =
    WebApiError::new(StatusCode::UNAUTHORIZED, "this browser is not paired");
const TOO_MANY: WebApiError =
    WebApiError::new(StatusCode::TOO_MANY_REQUESTS, "too many requests; wait a minute");

/// The calls of the page.
pub(crate) struct WebApi {
    place: Place,
    mailbox: Register,
    pusher: Rc<WebPushSender>,
    clock: SystemClock,
    /// The rate limit of each token that was valid at its last use. `None` is for all other
    /// requests, so that a stranger cannot use up a paired browser's.
    buckets: RefCell<HashMap<Option<String>, TokenBucket>>,
    /// Unknown callers above their rate wait here in turn.
    queue: Mutex<()>,
    local: Option<SharedLocalSource>,
    answers: RecentAnswers,
}

/// What the page shows now.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WebViewState {
    /// The version of the state that it has.
    version: Option<String>,
    open: Option<WebDetailTarget>,
    #[serde(default)]
    pages: usize,
}

impl WebApi {
    pub(crate) fn new(place: Place, mailbox: Register, pusher: Rc<WebPushSender>) -> Self {
        let clock = SystemClock::start();
        let local = place.home_folder().map(|home| LocalOverviewSource::new(home.to_owned()));
        let local_source = local.map(|local| Arc::new(Mutex::new(local)));
        Self {
            place,
            mailbox,
            pusher,
            clock,
            buckets: RefCell::default(),
            queue: Mutex::new(()),
            local: local_source,
            answers: RecentAnswers::default(),
        }
    }

    /// Runs one call. Only `pair` needs no token.
    pub(crate) async fn call(
        &self,
        name: &str,
        token: Option<&str>,
        body: &[u8],
    ) -> Result<Value, WebApiError> {
        let known = token.map(str::to_owned);
        let known_token =
            Some(known).filter(|token| self.buckets.borrow().contains_key(token)).flatten();
        let may_be_paired = known_token.is_none() && (token.is_some() || name == "pair");
        if self.is_within_rate(known_token) {
            return self.run(name, token, body).await;
        }
        if !may_be_paired {
            return Err(TOO_MANY);
        }

        // Only the daemon can tell a stranger from a browser that is new to this server. So ask it
        // anyway, but slowly.
        let queue_guard = self.queue.lock().await;
        sleep(STRANGER_PAUSE).await;
        drop(queue_guard);
        match self.run(name, token, body).await {
            Err(WebApiError(StatusCode::UNAUTHORIZED, _)) => Err(TOO_MANY),
            outcome => outcome,
        }
    }

    async fn run(
        &self,
        name: &str,
        token: Option<&str>,
        body: &[u8],
    ) -> Result<Value, WebApiError> {
        let (client, events) = Client::connect(&self.place, Socket::Admin).await?;
        if name == "pair" {
            return Ok(json!(client.call::<call::WebRedeem>(&parse(body)?).await?));
        }
        let token = token.and_then(|token| SessionKey::parse(token).ok()).ok_or(UNPAIRED)?;
        let browser = self.authenticate(&client, &token).await?;
        let result = match name {
            "state" => return self.poll_state(&client, events, &token, parse(body)?).await,
            "act" => return self.run_action(client, body).await,
            "search" => return Ok(parse::<WebSearchRequest>(body)?.run(&client).await?),
            "push" => self.set_push(&client, browser.name, parse(body)?).await?,
            "unpair" => {
                client.call::<call::WebRemove>(&OneBrowser { name: browser.name }).await?;
                String::new()
            }
            _ => return Err(WebApiError::not_found()),
        };
        Ok(json!({"done": terminal_safe(&result)}))
    }

    /// Runs an action in its own task, so that a lost connection cannot stop a merge between its steps.
    async fn run_action(&self, client: Client, body: &[u8]) -> Result<Value, WebApiError> {
        let command: WebActionRequest = parse(body)?;
        let response =
            if command.is_single_answer() { self.answers.outcome_of(body) } else { Rc::default() };
        let socket_location = self.place.clone();
        let mailbox = self.mailbox.clone();
        let local = self.local.clone();
        let task = tokio::task::spawn_local(async move {
            let run = || command.run(&client, socket_location, &mailbox);
            let outcome = response.get_or_try_init(run).await.cloned();
            if let Some(local) = local {
                local.lock().await.invalidate();
            }
            outcome
        });
        let stopping_error =
            WebApiError::new(StatusCode::SERVICE_UNAVAILABLE, "the server is stopping");
        Ok(task.await.map_err(|_| stopping_error)??)
    }

    /// Counts a request of a known token, or of any other caller.
    fn is_within_rate(&self, known: Option<String>) -> bool {
        let now = self.clock.now().mono;
        let mut buckets = self.buckets.borrow_mut();
        let bucket =
            buckets.entry(known).or_insert_with(|| TokenBucket::new(STRANGER_RATE, 60_000, now));
        bucket.take(1, now).is_ok()
    }

    async fn authenticate(
        &self,
        client: &Client,
        token: &SessionKey,
    ) -> Result<Browser, WebApiError> {
        let auth_result =
            client.call::<call::WebAuthenticate>(&Authenticate { token: token.clone() }).await;
        let token = Some(token.as_str().to_owned());
        let mut buckets = self.buckets.borrow_mut();
        if auth_result.as_ref().is_err_and(|error| error.code() == Code::NotFound) {
            buckets.remove(&token);
            return Err(UNPAIRED);
        }
        let browser = auth_result?;
        buckets
            .entry(token)
            .or_insert_with(|| TokenBucket::new(PAIRED_RATE, 60_000, self.clock.now().mono));
        Ok(browser)
    }

    /// Returns the state once it differs from the page's, or `null` after [`POLL`].
    async fn poll_state(
        &self,
        client: &Client,
        mut events: Events,
        token: &SessionKey,
        shown: WebViewState,
    ) -> Result<Value, WebApiError> {
        let deadline = Instant::now() + POLL;
        let has_review = matches!(shown.open, Some(WebDetailTarget::Review(_)));
        // A reload or a review must not show what was found a few seconds ago.
        if let Some(local) = &self.local
            && (has_review || shown.version.is_none())
        {
            local.lock().await.invalidate();
        }

        let mut reader = self.local.clone().map(WebPageLoader::with_local).unwrap_or_default();
        loop {
            let began = Instant::now();
            // Watch before reading, so that no change is missed. Removing the browser is a change too.
            client.call::<call::ChangesWatch>(&Nothing {}).await?;
            let browser = self.authenticate(client, token).await?;
            let pages = shown.pages.clamp(1, PAGES);
            let mut state =
                reader.read(client, shown.open.as_ref(), pages, browser.paired_at).await?;
            state["browser"] = json!({"name": browser.name, "push": browser.push, "key": self.pusher.public_key()});
            let digest = ring::digest::digest(&ring::digest::SHA256, state.to_string().as_bytes());
            let version = b64::encode(digest.as_ref());
            if shown.version.as_ref() != Some(&version) {
                state["version"] = version.into();
                return Ok(state);
            }
            // Rest in proportion to the read, which limits the load on a busy daemon.
            sleep((began.elapsed() * 4).min(Duration::from_secs(1))).await;
            // The daemon does not see a check or a merge of the command line. An open review is
            // not read for that alone, because it searches all the worktree's files.
            let next_check = match &self.local {
                Some(local) if !has_review => local.lock().await.next_check(),
                _ => None,
            };
            let _ =
                timeout_at(next_check.map_or(deadline, |at| at.min(deadline)), events.next()).await;
            if Instant::now() >= deadline {
                return Ok(Value::Null);
            }
        }
    }

    async fn set_push(
        &self,
        client: &Client,
        name: SessionName,
        subscription: Option<Subscription>,
    ) -> Result<String, WebApiError> {
        if subscription
            .as_ref()
            .is_some_and(|subscription| self.pusher.build_request(subscription, b"").is_none())
        {
            let error_message =
                "the push subscription is invalid, or its endpoint is not https on port 443";
            return Err(WebApiError::new(StatusCode::BAD_REQUEST, error_message));
        }
        let state = if subscription.is_some() { "on" } else { "off" };
        client.call::<call::WebSetPush>(&SetPush { name, subscription }).await?;
        Ok(format!("Notifications are {state}."))
    }
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, WebApiError> {
    let error_message = "the request is not one that the page makes";
    serde_json::from_slice(body)
        .map_err(|_| WebApiError::new(StatusCode::BAD_REQUEST, error_message))
}
