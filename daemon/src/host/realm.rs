//! Checks that a home managed by a supervising host is in that host's directory realm, and is run
//! only under that host.
//!
//! Spec: §8.11 "The first start", "Every later start"

use messaging_core::code::{Code, Failure};
use messaging_daemon_engine::config::DaemonConfig;
use messaging_daemon_engine::events::ConfigKey;
use messaging_directory_client::{
    DirectoryPins, IssuerHttpRequest, IssuerHttpResponse, PinMismatch,
};

use super::{HostSetupError, SupervisingHostConfig};
use crate::config;
use crate::exit::DaemonStartError;
use crate::home::DaemonHome;

/// Checks that this start may serve the home, and returns the home's settings.
///
/// A host's first start saves the realm and marks the home as managed by the host. Later starts
/// check that the realm is unchanged. A managed home is never served without a host. `ask` queries
/// the directory for its realm, only on a first start whose host specifies the realm.
///
/// Errors: [`HostSetupError::NoRealm`] if the directory does not answer or serves another realm,
/// [`HostSetupError::OtherRealm`] if the home is in another realm, [`HostSetupError::Unnamed`] if a managed
/// home is started without its host, [`DaemonStartError::Config`] if a host cannot run this home. Nothing
/// was written.
pub(crate) async fn check_and_load_config(
    home: &DaemonHome,
    host: Option<&SupervisingHostConfig>,
    ask: impl AsyncFnOnce(IssuerHttpRequest) -> Option<IssuerHttpResponse>,
) -> Result<(DaemonConfig, Vec<ConfigKey>), DaemonStartError> {
    let config_error = |words| Err(DaemonStartError::Config(Failure::invalid(words)));
    let (config, unknown_keys) = config::load(home)?;
    let Some(host) = host else {
        let is_host_managed = config.deployment.is_some();
        return if is_host_managed {
            Err(HostSetupError::Unnamed.into())
        } else {
            Ok((config, unknown_keys))
        };
    };
    if config.relay.is_some() || config.person.is_some() {
        return config_error("relay: a host can run only a device in a key directory");
    }
    if config.agent_group.is_some() {
        return config_error("ipc.agentGroup: the host sets the sockets' group");
    }
    let fetched_realm = match (&config.realm, &host.realm) {
        (Some(held), Some(named)) => {
            if let Some(PinMismatch { member, here, there }) = held.first_mismatch(named) {
                let home = here.to_owned();
                let host = there.to_owned();
                return Err(HostSetupError::OtherRealm { member, home, host }.into());
            }
            None
        }
        (Some(_), None) => None,
        (None, Some(named)) => {
            Some(fetch_realm(named, ask).await.map_err(HostSetupError::NoRealm)?)
        }
        (None, None) => {
            return config_error("realm: a host that uses flags must write this setting first");
        }
    };
    if fetched_realm.is_none() && config.deployment.is_some() {
        return Ok((config, unknown_keys));
    }
    config::save_host(home, fetched_realm.as_ref())?;
    config::load(home)
}

/// Fetches the directory's realm, and checks that it is the one that the host specifies.
async fn fetch_realm(
    named: &DirectoryPins,
    ask: impl AsyncFnOnce(IssuerHttpRequest) -> Option<IssuerHttpResponse>,
) -> Result<DirectoryPins, Failure> {
    let answer = ask(DirectoryPins::build_realm_request(&named.url)).await;
    let served_pins = DirectoryPins::from_realm_response(&named.url, answer.as_ref())?;
    match named.first_mismatch(&served_pins) {
        None => Ok(served_pins),
        Some(difference) => {
            Err(Failure::new(Code::InvalidState, describe_mismatch(difference.member)))
        }
    }
}

fn describe_mismatch(member: &str) -> &'static str {
    match member {
        "url" => "its address differs from the host's",
        "issuer" => "its issuer differs from the host's",
        "resource" => "its resource differs from the host's",
        _ => "its key differs from the host's",
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use futures_util::FutureExt as _;
    use messaging_core::ids::{Label, RelayUrl};
    use messaging_core::keys::SigningKey;
    use messaging_ipc::hello::Deployment;
    use serde_json::{Value, json};

    use super::*;

    fn pins(issuer: &str, org_domains: &[&str]) -> DirectoryPins {
        DirectoryPins::new(
            RelayUrl::parse("wss://relay.example/v1/connect").unwrap(),
            issuer.to_owned(),
            "https://messaging.example".to_owned(),
            *SigningKey::from_seed(&[3; 32]).machine(),
            org_domains.iter().map(|domain| (*domain).to_owned()).collect(),
        )
        .unwrap()
    }

    fn host(realm: Option<DirectoryPins>) -> SupervisingHostConfig {
        SupervisingHostConfig {
            action_key: PathBuf::from("/act.jwk"),
            label: Label::parse("desk").unwrap(),
            run: None,
            socket_group: None,
            shares_snapshots: false,
            realm,
        }
    }

    /// Returns the response of a directory that serves `pins`.
    fn document(pins: &DirectoryPins) -> IssuerHttpResponse {
        let mut document = pins.to_value();
        document["realm"] = json!(pins.realm.realm);
        IssuerHttpResponse { status: 200, retry_after_ms: None, body: document.to_string().into() }
    }

    fn home(config: Option<&Value>) -> (tempfile::TempDir, DaemonHome) {
        let base = tempfile::tempdir().unwrap();
        let home = DaemonHome::open(&base.path().join("home")).unwrap();
        if let Some(config) = config {
            std::fs::write(home.config_path(), config.to_string()).unwrap();
        }
        (base, home)
    }

    fn start(
        home: &DaemonHome,
        host: &SupervisingHostConfig,
        answer: Option<IssuerHttpResponse>,
    ) -> Result<(DaemonConfig, Vec<ConfigKey>), DaemonStartError> {
        check_and_load_config(home, Some(host), async |ask: IssuerHttpRequest| {
            assert_eq!(ask.url, "https://relay.example/.well-known/messaging.json");
            answer
        })
        .now_or_never()
        .unwrap()
    }

    /// Runs a later start, which must not query the directory.
    fn later<'a>(
        home: &DaemonHome,
        host: impl Into<Option<&'a SupervisingHostConfig>>,
    ) -> Result<DaemonConfig, DaemonStartError> {
        let host = host.into();
        let asked = async |_: IssuerHttpRequest| panic!("the directory was asked");
        check_and_load_config(home, host, asked).now_or_never().unwrap().map(|(config, _)| config)
    }

    fn written(home: &DaemonHome) -> Option<Value> {
        let text = std::fs::read(home.config_path()).ok()?;
        Some(serde_json::from_slice(&text).unwrap())
    }

    #[test]
    fn the_first_start_pins_the_realm_that_the_directory_serves() {
        let (_base, home) = home(None);
        let served = pins("https://id.example", &["example.org"]);
        let named = host(Some(pins("https://id.example", &[])));
        let (config, _) = start(&home, &named, Some(document(&served))).unwrap();
        assert_eq!(
            (config.realm, config.deployment),
            (Some(served.clone()), Some(Deployment::Jelly))
        );
        let expected = json!({"realm": served.to_value(), "deployment": "jelly"});
        assert_eq!(written(&home), Some(expected));
        assert_eq!(later(&home, &named).unwrap().realm, Some(served));
    }

    #[test]
    fn a_first_start_that_does_not_find_its_realm_writes_nothing_and_is_tried_again() {
        let named = host(Some(pins("https://id.example", &[])));
        let missing = IssuerHttpResponse { status: 404, retry_after_ms: None, body: Vec::new() };
        let other = document(&pins("https://other.example", &[]));
        for answer in [None, Some(missing), Some(other)] {
            let (_base, home) = home(None);
            let error = start(&home, &named, answer).unwrap_err();
            assert_eq!(error.exit_status(), 75, "{error}");
            assert_eq!(written(&home), None);
            let answer = Some(document(&pins("https://id.example", &[])));
            assert!(start(&home, &named, answer).is_ok());
        }
    }

    #[test]
    fn a_later_start_that_means_another_realm_is_refused_with_both_values() {
        let config =
            json!({"realm": pins("https://id.example", &[]).to_value(), "deployment": "jelly"});
        let (_base, home) = home(Some(&config));
        let error = later(&home, &host(Some(pins("https://other.example", &[])))).unwrap_err();
        assert_eq!(error.exit_status(), 78);
        let told = error.report();
        assert!(
            told.contains("https://id.example") && told.contains("https://other.example"),
            "{told}"
        );
        assert_eq!(written(&home), Some(config));
    }

    #[test]
    fn a_host_that_uses_flags_finds_the_realm_in_the_home_and_makes_the_home_its_own() {
        let realm = pins("https://id.example", &["example.org"]);
        let (_base, ready) = home(Some(&json!({"later": 1, "realm": realm.to_value()})));
        assert_eq!(later(&ready, &host(None)).unwrap().deployment, Some(Deployment::Jelly));
        let expected = json!({"later": 1, "realm": realm.to_value(), "deployment": "jelly"});
        assert_eq!(written(&ready), Some(expected));

        let (_base, bare) = home(None);
        assert_eq!(later(&bare, &host(None)).unwrap_err().exit_status(), 78);
        assert_eq!(written(&bare), None);
    }

    #[test]
    fn hosted_home_is_refused_when_started_without_its_host() {
        let realm = pins("https://id.example", &[]).to_value();
        let (_base, hosts) = home(Some(&json!({"realm": realm, "deployment": "jelly"})));
        assert_eq!(later(&hosts, None).unwrap_err().exit_status(), 78);
        let (_base, own) = home(Some(&json!({"realm": realm})));
        assert_eq!(later(&own, None).unwrap().deployment, None);
    }

    #[test]
    fn host_start_refuses_a_home_with_a_team_or_an_agent_group() {
        for config in [
            json!({"relay": "wss://relay.example/v1/connect", "person": "alice", "label": "desk"}),
            json!({"person": "alice"}),
            json!({"ipc": {"agentGroup": 5}}),
            json!({"ipc": {"agentGroup": 5}, "realm": pins("https://id.example", &[]).to_value()}),
        ] {
            let (_base, home) = home(Some(&config));
            for host in [host(None), host(Some(pins("https://id.example", &[])))] {
                assert_eq!(later(&home, &host).unwrap_err().exit_status(), 78, "{config}");
                assert_eq!(written(&home).as_ref(), Some(&config));
            }
        }
    }
}
