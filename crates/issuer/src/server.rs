//! The running issuer: the sign-in page beside the service's routes.
//! Spec: §15.2, §15.9

mod maintenance;

use std::convert::Infallible;
use std::net::IpAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hyper::header::{HeaderName, HeaderValue, LOCATION, SET_COOKIE};
use messaging_core::time::{Mono, Now};
use messaging_egress::{ClientAddress, IpRange, TlsTrustStore};
use messaging_runtime::clock::SystemClock;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_store::StoreError;
use serde_json::json;
use tokio::net::TcpListener;

use crate::browser_sessions::{self, BrowserSessions, HourlyRateLimiter, VISIT_MS};
use crate::http::{self, BufferedHttpRequest, IssuerHyperResponse};
use crate::oidc::{OTHER_ISSUER, OidcFailureReason, OidcProvider, OidcSignInError};
use crate::service::{AUTHORIZE, EVENTS};
use crate::{
    IssuerDatabase, IssuerRouteOutcome, IssuerService, IssuerServiceResponse, ProviderSettings,
    pages,
};

/// The number of wrong codes that one account may type per hour. There are 20^8 possible codes.
const GUESSES_PER_HOUR: u64 = 10;
/// How long the directory's keys are cached, in ms. This also limits how often a stranger can
/// trigger a fetch.
const CLIENT_KEYS_MS: u64 = 10_000;
const TOO_MANY: OidcFailureReason =
    "there were too many sign-ins from your network; wait a few minutes";

/// The operator's settings.
pub struct IssuerConfig {
    /// The public origin, which is the `iss` of the tokens.
    pub url: String,
    /// The `aud` of the tokens.
    pub resource: String,
    /// Where the directory publishes the keys with which it reads the deletion feed.
    pub client_keys: String,
    /// The provider.
    pub provider: ProviderSettings,
    /// The proxies whose `X-Forwarded-For` is trusted.
    pub trusted_proxies: Vec<IpRange>,
    /// The limit on sign-ins per IP address per hour.
    pub sign_ins_per_hour: u64,
    /// The file in which a backup of the database is kept.
    pub backup: Option<PathBuf>,
}

/// An issuer that is ready to serve.
pub struct IssuerServer {
    config: IssuerConfig,
    trust: TlsTrustStore,
    clock: SystemClock,
    log: JsonLogger,
    state: Mutex<IssuerServerState>,
}

struct IssuerServerState {
    records: IssuerDatabase,
    /// The version of `records` that `service` was last loaded from.
    version: Option<i64>,
    service: IssuerService,
    /// The provider as last discovered, or `None` while discovery fails.
    provider: Option<OidcProvider>,
    counts: maintenance::IssuerCounters,
    visits: BrowserSessions,
    codes: HourlyRateLimiter<IpAddr>,
    callbacks: HourlyRateLimiter<IpAddr>,
    guesses: HourlyRateLimiter<String>,
    /// When the cache of the directory's keys expires, and whether the last fetch succeeded.
    client_keys: (Mono, bool),
}

impl IssuerServer {
    /// Reads the keys and discovers the provider. An unreachable provider is retried while the
    /// issuer serves.
    ///
    /// Errors: a message that describes the cause.
    pub fn start(
        config: IssuerConfig,
        records: IssuerDatabase,
        log: JsonLogger,
    ) -> Pin<Box<dyn Future<Output = Result<Self, &'static str>> + Send>> {
        // An `async fn` would be compiled in its caller's crate, which is optimised.
        Box::pin(async move {
            let trust = TlsTrustStore::default();
            let provider =
                match OidcProvider::discover(&config.provider, callback_url(&config), &trust).await
                {
                    Err(OTHER_ISSUER) => return Err(OTHER_ISSUER),
                    found => {
                        found.inspect_err(|why| maintenance::log_provider_down(&log, why)).ok()
                    }
                };
            let state = IssuerServerState {
                service: IssuerService::new(
                    &config.url,
                    &config.resource,
                    records.keys().map_err(|_| "the database has no readable key")?,
                ),
                records,
                version: None,
                provider,
                counts: maintenance::IssuerCounters::default(),
                visits: BrowserSessions::new(&mut SystemRandom),
                codes: HourlyRateLimiter::new(config.sign_ins_per_hour),
                // Allow three times as many callbacks, because a person may need a second try or
                // another account.
                callbacks: HourlyRateLimiter::new(config.sign_ins_per_hour.saturating_mul(3)),
                guesses: HourlyRateLimiter::new(GUESSES_PER_HOUR),
                client_keys: (Mono(0), false),
            };
            Ok(Self { config, trust, clock: SystemClock::start(), log, state: Mutex::new(state) })
        })
    }

    /// Serves until the future is dropped.
    pub async fn serve(self, listener: TcpListener) -> Infallible {
        self.serve_with_metrics(listener, None).await
    }

    /// As [`serve`](Self::serve), and answers `/metrics` on a listener of its own.
    pub fn serve_with_metrics(
        self,
        listener: TcpListener,
        metrics: Option<TcpListener>,
    ) -> Pin<Box<dyn Future<Output = Infallible> + Send>> {
        // An `async fn` would be compiled in its caller's crate, which is optimised.
        Box::pin(async move {
            let issuer = Arc::new(self);
            let handler_issuer = Arc::clone(&issuer);
            tokio::select! {
                never = http::serve(listener, move |request| Arc::clone(&handler_issuer).handle_request(request)) => never,
                never = Arc::clone(&issuer).serve_metrics(metrics) => never,
                never = issuer.watch_provider() => never,
                never = issuer.watch_store() => never,
                never = issuer.back_up_on_change() => never,
            }
        })
    }

    async fn handle_request(self: Arc<Self>, request: BufferedHttpRequest) -> IssuerHyperResponse {
        let service_request = request.service_request();
        let now = self.clock.now();
        let client_ip = ClientAddress::from_forwarded_chain(
            request.peer,
            &request.head.headers,
            &self.config.trusted_proxies,
        )
        .ip();
        let cookie = request.cookie(self.cookie_name()).unwrap_or_default();

        let answer = match (service_request.post, service_request.path) {
            _ if request.is_cross_origin_post(&self.config.url) => {
                pages::refusal_page(403, "the form came from another site")
            }
            (false, "/healthz") => IssuerServiceResponse::json(200, json!({"ok": true})),
            (false, "/readyz") => self.state().readiness(),
            (false, "/") => IssuerServiceResponse::redirect("/link"),
            (false, "/link") => return self.begin_sign_in(cookie, now.mono),
            (false, "/callback") => match self.finish_sign_in(&request, cookie, client_ip).await {
                Ok(cookie) => {
                    return self.with_cookie(
                        http::to_http_response(&IssuerServiceResponse::redirect("/link")),
                        &cookie,
                    );
                }
                Err(OidcSignInError { why, code }) => {
                    self.state().counts.refused += 1;
                    let mut fields = vec![("reason", why.into())];
                    fields.extend(code.map(|code| ("providerError", code.into())));
                    self.log.write(LogSeverity::Warn, "issuer.refused", &fields);
                    pages::refusal_page(403, why)
                }
            },
            (true, "/link") => self.state().handle_approval_form(&request, cookie, now, &self.log),
            // Do not return 401, which the directory would interpret as a wrong key.
            (true, EVENTS) if !self.ensure_directory_keys(now.mono).await => {
                IssuerServiceResponse::refusal(503, "temporarily_unavailable")
            }
            _ => self.state().serve_program(&request, client_ip, now).unwrap_or_else(|error| {
                self.log.write(
                    LogSeverity::Error,
                    "issuer.store_failed",
                    &[("error", error.name().into())],
                );
                IssuerServiceResponse::refusal(503, "temporarily_unavailable")
            }),
        };
        http::to_http_response(&answer)
    }

    /// Asks for the code, or sends a browser that is not signed in to the provider.
    fn begin_sign_in(&self, cookie: &str, now: Mono) -> IssuerHyperResponse {
        let state = self.state();
        if let Some(account) = state.visits.account(cookie, now) {
            return http::to_http_response(&pages::code(
                200,
                &account.email,
                &state.visits.csrf_token(cookie),
                "",
            ));
        }
        let cookie = browser_sessions::random_token(&mut SystemRandom);
        let Some(provider) = &state.provider else {
            return http::to_http_response(&pages::refusal_page(
                503,
                "the provider cannot be reached; try again in a minute",
            ));
        };
        let url = provider.authorize_url(state.visits.derive_auth_attempt(&cookie));
        self.with_cookie(
            with_header(
                http::to_http_response(&IssuerServiceResponse::redirect("/")),
                LOCATION,
                &url,
            ),
            &cookie,
        )
    }

    /// Handles the provider's callback. Returns the new cookie of the signed-in browser.
    async fn finish_sign_in(
        &self,
        request: &BufferedHttpRequest,
        cookie: &str,
        from: IpAddr,
    ) -> Result<String, OidcSignInError> {
        let mut query = request.query();
        let attempt = self.state().visits.derive_auth_attempt(cookie);
        if cookie.is_empty()
            || !query
                .get("state")
                .is_some_and(|state| browser_sessions::constant_time_eq(&attempt.state, state))
        {
            return Err("it was not started in this browser, or took too long".into());
        }
        let code = query.remove("code").ok_or_else(|| {
            OidcSignInError::with_code(
                "the provider did not allow it",
                query.get("error").map_or("none", String::as_str),
            )
        })?;
        self.state().callbacks.take(from, self.clock.now().mono).map_err(|_| TOO_MANY)?;
        // Repeat discovery each time, because the provider may have changed its keys.
        let provider =
            OidcProvider::discover(&self.config.provider, callback_url(&self.config), &self.trust)
                .await?;
        let account = provider.redeem_code(code, attempt).await?;
        let mut state = self.state();
        let now = self.clock.now();
        state.provider = Some(provider);
        if !state
            .records
            .sign_in(&account, now.wall)
            .map_err(|_| "this service cannot write its database")?
        {
            return Err("your account is suspended or deleted".into());
        }
        state.counts.signed_in += 1;
        Ok(state.visits.begin(account, now.mono, &mut SystemRandom))
    }

    /// Fetches the directory's keys if that is due. Returns whether they are known.
    async fn ensure_directory_keys(&self, now: Mono) -> bool {
        {
            let (until, is_known) = &mut self.state().client_keys;
            if *until > now {
                return *is_known;
            }
            *until = now.plus(CLIENT_KEYS_MS);
        }
        let keys = http::fetch_key_set(&self.config.client_keys, &self.trust).await;
        let mut state = self.state();
        state.client_keys.1 =
            keys.is_some_and(|keys| state.service.clients.set_trusted_keys(&keys));
        if !state.client_keys.1 {
            self.log.write(LogSeverity::Warn, "issuer.relay_unreachable", &[]);
        }
        state.client_keys.1
    }

    /// Returns the cookie's name. The `__Host-` prefix keeps a sibling domain from setting the
    /// cookie, and needs HTTPS.
    fn cookie_name(&self) -> &'static str {
        if self.config.url.starts_with("https:") { "__Host-messaging" } else { "messaging" }
    }

    fn with_cookie(&self, reply: IssuerHyperResponse, value: &str) -> IssuerHyperResponse {
        let name = self.cookie_name();
        let max_age_seconds = VISIT_MS / 1_000;
        let secure_attribute = if name.starts_with("__Host-") { "; Secure" } else { "" };
        with_header(
            reply,
            SET_COOKIE,
            &format!(
                "{name}={value}; Path=/; Max-Age={max_age_seconds}; HttpOnly; SameSite=Lax{secure_attribute}"
            ),
        )
    }

    fn state(&self) -> MutexGuard<'_, IssuerServerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl IssuerServerState {
    /// Handles the form: first the typed code, then the decision to approve or deny.
    fn handle_approval_form(
        &mut self,
        request: &BufferedHttpRequest,
        cookie: &str,
        now: Now,
        log: &JsonLogger,
    ) -> IssuerServiceResponse {
        let service_request = request.service_request();
        let csrf = self.visits.csrf_token(cookie);
        let account = match self.visits.account(cookie, now.mono) {
            Some(account)
                if browser_sessions::constant_time_eq(&csrf, service_request.field("csrf")) =>
            {
                account.clone()
            }
            _ => return pages::refusal_page(403, "this page has expired"),
        };

        let id = account.id.to_string();
        let code = service_request.field("user_code");
        if self.guesses.is_used_up(&id, now.mono) {
            return pages::code(
                429,
                &account.email,
                &csrf,
                "Too many wrong codes. Wait ten minutes, then try again.",
            );
        }
        let Some(pending_sign_in) = self.service.sign_ins.find(code, now.wall) else {
            let _ = self.guesses.take(id, now.mono);
            return pages::code(
                400,
                &account.email,
                &csrf,
                "This code is wrong or has expired. Check it, or run messaging login again.",
            );
        };

        let is_approved = match service_request.field("decision") {
            "" => return pages::confirm_device_page(&account.email, &csrf, pending_sign_in),
            decision => decision == "approve",
        };
        let fields = [
            ("account", id.as_str().into()),
            ("device", pending_sign_in.device.as_str().into()),
            ("approved", is_approved.into()),
        ];
        log.write(LogSeverity::Info, "issuer.decided", &fields);

        self.service.sign_ins.decide(code, is_approved.then_some(&id), now.wall);
        self.visits.end(cookie);
        pages::decision_page(is_approved)
    }

    fn serve_program(
        &mut self,
        request: &BufferedHttpRequest,
        from: IpAddr,
        now: Now,
    ) -> Result<IssuerServiceResponse, StoreError> {
        let service_request = request.service_request();
        let version = self.records.data_version()?;
        if version != self.version {
            let keys = self.records.keys()?;
            self.service.feed = self.records.feed()?;
            self.service.keys = keys;
            self.version = version;
        }

        if service_request.path == AUTHORIZE
            && let Err(wait_ms) = self.codes.take(from, now.mono)
        {
            return Ok(IssuerServiceResponse {
                retry_after_s: Some(wait_ms.div_ceil(1_000)),
                ..IssuerServiceResponse::refusal(429, "slow_down")
            });
        }

        Ok(match self.service.handle_request(&service_request, now.wall, &mut SystemRandom) {
            // The cached keys may belong to a previous relay, and a directory waits an hour after
            // a 401. So return 503 unless the keys were just fetched.
            IssuerRouteOutcome::Answer(IssuerServiceResponse { status: 401, .. })
                if self.client_keys.0 != now.mono.plus(CLIENT_KEYS_MS) =>
            {
                IssuerServiceResponse::refusal(503, "temporarily_unavailable")
            }
            IssuerRouteOutcome::Answer(answer) => {
                if service_request.path == EVENTS && answer.status == 200 {
                    self.counts.feed_read_at = now.wall;
                }
                answer
            }
            IssuerRouteOutcome::Approved(id, device) => {
                IssuerService::token_response(self.records.account(&id)?.map(|account| {
                    let claims = self.service.claims(
                        &account.id,
                        (&account.email, account.name.as_deref()),
                        &device,
                        now.wall,
                        &mut SystemRandom,
                    );
                    self.service.keys.signer().sign(&claims)
                }))
            }
            IssuerRouteOutcome::Unknown => IssuerServiceResponse::refusal(404, "not_found"),
        })
    }
}

fn callback_url(config: &IssuerConfig) -> String {
    format!("{}/callback", config.url)
}

fn with_header(
    mut reply: IssuerHyperResponse,
    name: HeaderName,
    value: &str,
) -> IssuerHyperResponse {
    if let Ok(value) = HeaderValue::from_str(value) {
        reply.headers_mut().insert(name, value);
    }
    reply
}
