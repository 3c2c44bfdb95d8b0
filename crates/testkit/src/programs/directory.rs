//! A key directory for tests: its relay runs as a separate process, and its account service runs in
//! this one.
//! Spec: §15.10

use std::path::Path;

use messaging_dev_issuer::{DevIssuer, DevIssuerSettings};
use tokio::runtime::Runtime;

use super::{RelayProcess, TestChildProcess, TestRunError};

/// The resource named in the account service's tokens.
const RESOURCE: &str = "https://messaging.example";

/// A directory on a free local port. Its state survives when its relay is killed.
#[derive(Debug)]
pub struct DirectoryProcess {
    /// The relay.
    pub relay: RelayProcess,
    /// The account service, which signs in any account without authentication.
    pub issuer: DevIssuer,
    // The service runs on this runtime, so it must be dropped last.
    _runtime: Runtime,
}

impl DirectoryProcess {
    /// Creates the directory's keys in `folder`, starts it there with the additional relay flags
    /// `more` and waits until it listens. The sign-in polling interval is one second.
    ///
    /// Errors: the directory failed to start. The error includes its output.
    pub fn start_with(
        executable: &Path,
        folder: &Path,
        more: &[&str],
    ) -> Result<Self, TestRunError> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let issuer = runtime.block_on(DevIssuer::start_on(0, |url| DevIssuerSettings {
            poll_interval_s: 1,
            ..DevIssuerSettings::new(url, RESOURCE)
        }))?;
        let keys = [folder.join("epoch.jwk"), folder.join("service.jwk")];
        let made = TestChildProcess::command(executable, "messaging-relay")
            .arg("keygen")
            .args(&keys)
            .output()?;
        if !made.status.success() {
            return Err(format!("keygen: {}", String::from_utf8_lossy(&made.stderr)).into());
        }
        let [epoch_key, service_key] = keys.map(|path| path.to_string_lossy().into_owned());
        let flags = ["--directory", "on", "--issuer", issuer.url(), "--resource", RESOURCE];
        let keys = ["--epoch-key", &epoch_key, "--service-key", &service_key];
        let flags = [&flags[..], &keys, &["--org-domains", "example.org"], more].concat();
        let relay = RelayProcess::start(executable, &folder.join("relay.db"), &flags)?;
        issuer.read_client_keys_at(&format!("http://{}/.well-known/jwks.json", relay.host()));
        Ok(Self { relay, issuer, _runtime: runtime })
    }

    /// Approves a sign-in code as `account`, or denies it for `None`. Returns false if no such code
    /// is pending.
    #[must_use]
    pub fn decide(&self, user_code: &str, account: Option<&str>) -> bool {
        self.issuer.with(|service, now| service.decide(user_code, account, now))
    }
}
