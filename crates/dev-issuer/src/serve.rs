//! The service on a socket of this machine.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use messaging_core::ids::MachineId;
use messaging_core::time::Ms;
use messaging_issuer::Answer;
use messaging_issuer::http::{self, Received};
use messaging_runtime::clock;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::service::{AccountService, Denied, Settings};

/// An account service that listens on a loopback address until it is dropped.
#[derive(Debug)]
pub struct DevIssuer {
    shared: Arc<Shared>,
    serving: JoinHandle<Infallible>,
}

#[derive(Debug)]
struct Shared {
    service: Mutex<AccountService>,
    url: String,
    /// Where the feed's reader publishes its keys.
    client_keys: Mutex<Option<String>>,
}

impl DevIssuer {
    /// An issuer on a free port, for tokens for `resource`.
    ///
    /// Call it inside a tokio runtime. Errors: no port is free.
    pub async fn start(resource: &str) -> io::Result<Self> {
        Self::start_on(0, |url| Settings::new(url, resource)).await
    }

    /// An issuer on a port, 0 for a free one. `settings` learns its URL.
    ///
    /// Call it inside a tokio runtime. Errors: the port is taken.
    pub async fn start_on(port: u16, settings: impl FnOnce(&str) -> Settings) -> io::Result<Self> {
        // Whoever reaches it is believed: it never listens elsewhere.
        let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).await?;
        let url = format!("http://{}", listener.local_addr()?);
        let service = Mutex::new(AccountService::new(settings(&url)));
        let shared = Arc::new(Shared { service, url, client_keys: Mutex::default() });
        let served = Arc::clone(&shared);
        let serving =
            tokio::spawn(http::serve(listener, move |request| Arc::clone(&served).answer(request)));
        Ok(Self { shared, serving })
    }

    /// Its URL, which is the `iss` of its tokens.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.shared.url
    }

    /// Does something with the service, at the time of now.
    pub fn with<T>(&self, act: impl FnOnce(&mut AccountService, Ms) -> T) -> T {
        self.shared.with(act)
    }

    /// A token that a device's host asks for now. Accounts are named without their prefix.
    ///
    /// Errors: the account is deleted, or its name is none.
    pub fn host_token(&self, account: &str, device: &MachineId) -> Result<String, Denied> {
        self.with(|service, now| service.host_token(account, device, now))
    }

    /// Says where the feed's reader publishes its key set, an `http://` URL of this machine. It is read with each request
    /// for the feed.
    pub fn read_client_keys_at(&self, url: &str) {
        *lock(&self.shared.client_keys) = Some(url.to_owned());
    }
}

impl Drop for DevIssuer {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl Shared {
    fn with<T>(&self, act: impl FnOnce(&mut AccountService, Ms) -> T) -> T {
        act(&mut lock(&self.service), clock::wall())
    }

    async fn answer(self: Arc<Self>, request: Received) -> http::Reply {
        if request.is_forged(&self.url) {
            return http::reply(&Answer::refusal(403, "access_denied"));
        }
        let keys_at = lock(&self.client_keys).clone();
        if let Some(url) = keys_at.filter(|_| request.form.contains_key("client_assertion")) {
            // A reader that does not show its keys is not known.
            let keys = http::key_set(&url, &Default::default()).await;
            self.with(|service, _| service.trust_client(&keys.unwrap_or_default()));
        }
        let answer = self.with(|service, now| service.answer(&request.ask(), now));
        tokio::time::sleep(Duration::from_millis(answer.delay_ms)).await;
        http::reply(&answer)
    }
}

/// A mutex whose holder panicked is a failed test's.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
