//! A key directory: its relay as a process, as an operator starts one, and its account service in this one.
//! Spec: §15.10

use std::path::Path;

use messaging_dev_issuer::{DevIssuer, Settings};
use tokio::runtime::Runtime;

use super::{Problem, Process, Relay};

/// What the account service's tokens name.
const RESOURCE: &str = "https://messaging.example";

/// A directory that listens on a free port of this machine, and forgets nothing when its relay is killed.
#[derive(Debug)]
pub struct Directory {
    /// The relay.
    pub relay: Relay,
    /// The account service, which believes whoever names an account.
    pub issuer: DevIssuer,
    // The service runs on it: it goes last.
    _runtime: Runtime,
}

impl Directory {
    /// Makes its keys in `folder`, starts it there, and waits until it listens. A device that signs in is told to ask again after a
    /// second.
    ///
    /// Errors: it does not start; then what it said.
    pub fn start(executable: &Path, folder: &Path) -> Result<Self, Problem> {
        Self::start_with(executable, folder, &[])
    }

    /// The same, with more flags for the relay.
    ///
    /// Errors: as [`start`](Self::start).
    pub fn start_with(executable: &Path, folder: &Path, more: &[&str]) -> Result<Self, Problem> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let issuer = runtime.block_on(DevIssuer::start_on(0, |url| Settings {
            poll_interval_s: 1,
            ..Settings::new(url, RESOURCE)
        }))?;
        let keys = [folder.join("epoch.jwk"), folder.join("service.jwk")];
        let made =
            Process::command(executable, "messaging-relay").arg("keygen").args(&keys).output()?;
        if !made.status.success() {
            return Err(format!("keygen: {}", String::from_utf8_lossy(&made.stderr)).into());
        }
        let [epoch_key, service_key] = keys.map(|path| path.to_string_lossy().into_owned());
        let flags = ["--directory", "on", "--issuer", issuer.url(), "--resource", RESOURCE];
        let keys = ["--epoch-key", &epoch_key, "--service-key", &service_key];
        let flags = [&flags[..], &keys, &["--org-domains", "example.org"], more].concat();
        let relay = Relay::start(executable, &folder.join("relay.db"), &flags)?;
        issuer.read_client_keys_at(&format!("http://{}/.well-known/jwks.json", relay.host()));
        Ok(Self { relay, issuer, _runtime: runtime })
    }

    /// Says yes to the sign-in of a code as an account's person, or no; false when no such code waits.
    #[must_use]
    pub fn decide(&self, user_code: &str, account: Option<&str>) -> bool {
        self.issuer.with(|service, now| service.decide(user_code, account, now))
    }
}
