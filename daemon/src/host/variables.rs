//! The environment variables with which a host starts the daemon, like any of its other services.
//!
//! Spec: §8.11 "The environment"

use std::ffi::OsString;
use std::path::PathBuf;

use messaging_core::ids::{Label, MachineId, RelayUrl};
use messaging_core::url::{dialled, origin};
use messaging_core::{input, json};
use messaging_directory_client::DirectoryPins;
use serde_json::Value;

use super::{HostSetupError, SupervisingHostConfig};

/// The variable that selects configuration by environment.
pub(crate) const ACTION_KEY: &str = "JELLY_ACTION_KEY";
const LABEL: &str = "JELLY_DEVICE_LABEL";
const SOCKET_GROUP: &str = "JELLY_SOCKET_GROUP";
const SNAPSHOT_GROUP: &str = "JELLY_SNAPSHOT_GROUP";
const ISSUER: &str = "JELLY_ID_ISSUER";
const RESOURCES: &str = "JELLY_RESOURCES";
const ANCHOR: &str = "JELLY_SERVICE_ANCHOR";
/// systemd sets these for any unit, so they count only together with the host variables.
const HOME: &str = "STATE_DIRECTORY";
const RUN: &str = "RUNTIME_DIRECTORY";

/// The variables that only a host sets, with `ACTION_KEY` first.
pub(crate) const MEANT_FOR_A_HOST: [&str; 7] =
    [ACTION_KEY, LABEL, SOCKET_GROUP, SNAPSHOT_GROUP, ISSUER, RESOURCES, ANCHOR];

/// Reads the home and the host's settings from the environment. An empty variable counts as unset.
///
/// Errors: [`HostSetupError::Variable`] for the first variable that is missing or invalid.
pub(crate) fn read(
    variable: &dyn Fn(&str) -> Option<OsString>,
) -> Result<(PathBuf, SupervisingHostConfig), HostSetupError> {
    let non_empty_variable = |name: &'static str| variable(name).filter(|value| !value.is_empty());
    let text = |name| non_empty_variable(name).and_then(|value| value.into_string().ok());
    let variable_error = |name, wants| HostSetupError::Variable { name, wants };
    let folder = |name| path(non_empty_variable(name)).ok_or(variable_error(name, ONE_PATH));
    let optional_folder = |name| non_empty_variable(name).map(|_| folder(name)).transpose();

    let action_key = folder(ACTION_KEY)?;
    let home = folder(HOME)?;
    let run_folder = optional_folder(RUN)?;
    let label: Option<Label> = text(LABEL).and_then(|name| super::label_from_name(&name));
    let label = label.ok_or(variable_error(LABEL, "a name with at least one letter or digit"))?;
    let socket_group = match non_empty_variable(SOCKET_GROUP) {
        None => None,
        Some(_) => {
            let group = text(SOCKET_GROUP).and_then(|text| parse_group_id(&text));
            Some(group.ok_or(variable_error(SOCKET_GROUP, "a numeric group id"))?)
        }
    };
    let shares_snapshots = match non_empty_variable(SNAPSHOT_GROUP) {
        None => false,
        Some(_) => (text(SNAPSHOT_GROUP).and_then(|text| input::switch(&text)))
            .filter(|shares| !shares || socket_group.is_some())
            .ok_or(variable_error(SNAPSHOT_GROUP, "off, or on together with JELLY_SOCKET_GROUP"))?,
    };
    let service = text(RESOURCES).and_then(|text| find_messaging_service(&text));
    let (resource, url) = service.ok_or(variable_error(RESOURCES, ONE_SERVICE))?;
    let issuer = text(ISSUER).ok_or(variable_error(ISSUER, ISSUER_URL))?;
    let key = text(ANCHOR).and_then(|text| MachineId::parse(&text).ok());
    let key = key.ok_or(variable_error(ANCHOR, ED25519))?;
    let realm = DirectoryPins::new(url, issuer, resource, key, Vec::new());
    let realm = realm.map_err(|failure| match failure.at {
        "issuer" => variable_error(ISSUER, ISSUER_URL),
        "key" => variable_error(ANCHOR, ED25519),
        _ => variable_error(RESOURCES, ONE_SERVICE),
    })?;
    let supervision = SupervisingHostConfig {
        action_key,
        label,
        run: run_folder,
        socket_group,
        shares_snapshots,
        realm: Some(realm),
    };
    Ok((home, supervision))
}

/// Parses a single absolute path. Rejects lists, which systemd joins with colons, and Windows with
/// semicolons.
fn path(value: Option<OsString>) -> Option<PathBuf> {
    let value = value.filter(|value| std::env::split_paths(value).count() == 1)?;
    Some(PathBuf::from(value)).filter(|path| path.is_absolute())
}

fn parse_group_id(text: &str) -> Option<u32> {
    let is_numeric = text.bytes().all(|byte| byte.is_ascii_digit());
    // `u32::MAX` is not a group id: the system reads it as "leave unchanged".
    text.parse().ok().filter(|group| is_numeric && *group != u32::MAX)
}

/// Returns the resource and relay URL of the single service named `messaging`.
fn find_messaging_service(text: &str) -> Option<(String, RelayUrl)> {
    let services = json::parse(text.as_bytes(), RESOURCES_BYTES).ok()?;
    let is_ours =
        |service: &&Value| service.get("name").and_then(Value::as_str) == Some("messaging");
    let mut messaging_services = services.as_array()?.iter().filter(is_ours);
    let (Some(service), None) = (messaging_services.next(), messaging_services.next()) else {
        return None;
    };
    let member = |name| service.get(name).and_then(Value::as_str);
    let resource = member("resource")?;
    let url = member("url")?;
    let host = url.strip_prefix("https://")?;
    if origin(url).as_deref() != Some(url) {
        return None;
    }
    Some((resource.to_owned(), RelayUrl::parse(&dialled(&format!("wss://{host}"))).ok()?))
}

const ONE_PATH: &str = "one absolute path";
const ONE_SERVICE: &str =
    "a JSON list with one service named messaging, whose url is an https:// origin";
const ISSUER_URL: &str = "the https:// address of the account service";
const ED25519: &str = "the Ed25519 public key of the directory";
/// The maximum size of the list of services, in bytes.
const RESOURCES_BYTES: usize = 262_144;

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::collections::BTreeMap;

    use messaging_core::keys::SigningKey;
    use serde_json::json;

    use super::*;
    use crate::exit::DaemonStartError;

    fn variables() -> BTreeMap<&'static str, String> {
        let services = json!([
            {"name": "mail", "resource": "https://mail.example", "url": "https://mail.example/x"},
            {"name": "messaging", "resource": "https://messaging.example", "url": "https://relay.example", "later": 1},
        ]);
        BTreeMap::from([
            (ACTION_KEY, "/etc/jelly/act.jwk".to_owned()),
            (HOME, "/var/lib/jelly/messaging".to_owned()),
            (LABEL, "Joe's Mac".to_owned()),
            (ISSUER, "https://id.example".to_owned()),
            (RESOURCES, services.to_string()),
            (ANCHOR, SigningKey::from_seed(&[3; 32]).machine().to_string()),
        ])
    }

    fn read(
        variables: &BTreeMap<&str, String>,
    ) -> Result<(PathBuf, SupervisingHostConfig), HostSetupError> {
        super::read(&|name| variables.get(name).map(OsString::from))
    }

    /// Returns the variable that is reported as invalid when `name` is set to `value`.
    fn invalid_variable(name: &'static str, value: &str) -> &'static str {
        let mut variables = variables();
        variables.insert(name, value.to_owned());
        match read(&variables).unwrap_err() {
            HostSetupError::Variable { name, .. } => name,
            other => panic!("{other}"),
        }
    }

    #[test]
    fn the_environment_names_the_home_the_device_and_the_realm() {
        let (home, host) = read(&variables()).unwrap();
        assert_eq!(home, PathBuf::from("/var/lib/jelly/messaging"));
        assert_eq!((host.label.as_str(), host.run, host.socket_group), ("joe-s-mac", None, None));
        let realm = host.realm.unwrap();
        assert_eq!(realm.url.as_str(), "wss://relay.example/v1/connect");
        assert_eq!(realm.realm.resource, "https://messaging.example");
        assert_eq!(realm.realm.realm.as_str(), "msOlRpxUxmLXqdiwyKS9eTdFq9c2FMLk_0uT8An4fYo");

        let mut more = variables();
        more.insert(RUN, "/run/jelly-messaging".to_owned());
        more.insert(SOCKET_GROUP, "1001".to_owned());
        let (_, host) = read(&more).unwrap();
        assert_eq!(host.run, Some(PathBuf::from("/run/jelly-messaging")));
        assert_eq!((host.socket_group, host.shares_snapshots), (Some(1001), false));
        more.insert(SNAPSHOT_GROUP, "1".to_owned());
        assert_eq!(read(&more).unwrap().1.snapshot_readers(), Some(1001));
        assert_eq!(
            [invalid_variable(SNAPSHOT_GROUP, "on"), invalid_variable(SNAPSHOT_GROUP, "1001")],
            [SNAPSHOT_GROUP; 2]
        );
    }

    #[test]
    fn a_missing_or_empty_variable_is_named_and_an_optional_one_may_be_empty() {
        for name in [ACTION_KEY, HOME, LABEL, ISSUER, RESOURCES, ANCHOR] {
            assert_eq!(invalid_variable(name, ""), name);
            let mut fewer = variables();
            fewer.remove(name);
            let error = DaemonStartError::from(read(&fewer).unwrap_err());
            assert_eq!(error.exit_status(), 64);
            assert!(error.report().starts_with(&format!("invalid_request: {name} ")), "{error}");
        }
        let mut empty = variables();
        empty.extend([(RUN, String::new()), (SOCKET_GROUP, String::new())]);
        assert_eq!(read(&empty).unwrap(), read(&variables()).unwrap());
    }

    #[test]
    fn a_value_that_means_nothing_is_named_by_its_variable_and_not_shown() {
        for name in [ACTION_KEY, HOME, RUN] {
            for value in ["relative/path", "/one:/two", "/one:"] {
                assert_eq!(invalid_variable(name, value), name, "{value}");
            }
        }
        assert_eq!(invalid_variable(LABEL, "(-)"), LABEL);
        for value in ["staff", "-1", "+5", "4294967295", "4294967296", " 5"] {
            assert_eq!(invalid_variable(SOCKET_GROUP, value), SOCKET_GROUP, "{value}");
        }
        for value in ["id.example", "http://id.example", "https://id.example/?a=hunter2"] {
            assert_eq!(invalid_variable(ISSUER, value), ISSUER, "{value}");
        }
        let unusable = MachineId::from_bytes(&[0; 32]);
        for value in ["hunter2", unusable.as_str()] {
            assert_eq!(invalid_variable(ANCHOR, value), ANCHOR, "{value}");
        }
        let mut variables = variables();
        variables.insert(ISSUER, "hunter2".to_owned());
        let error = DaemonStartError::from(read(&variables).unwrap_err());
        assert!(!format!("{error} {}", error.remedy()).contains("hunter2"));
    }

    #[test]
    fn exactly_one_service_is_ours_and_its_address_is_an_origin() {
        let service = |url: &str| json!({"name": "messaging", "resource": "r", "url": url});
        let good = service("https://relay.example:8443");
        let (resource, url) = find_messaging_service(&json!([good]).to_string()).unwrap();
        assert_eq!((&*resource, url.as_str()), ("r", "wss://relay.example:8443/v1/connect"));
        for bad in [
            json!([]),
            json!([good, good]),
            json!({"name": "messaging"}),
            json!([{"name": "Messaging", "resource": "r", "url": "https://relay.example"}]),
            json!([{"name": "messaging", "url": "https://relay.example"}]),
            json!([service("http://127.0.0.1")]),
            json!([service("wss://relay.example")]),
            json!([service("https://relay.example/x")]),
            json!([service("https://relay.example?x")]),
            json!([service("https://u@relay.example")]),
            json!([service("https://")]),
        ] {
            assert_eq!(find_messaging_service(&bad.to_string()), None, "{bad}");
        }
        assert_eq!(
            find_messaging_service("[{\"name\":\"messaging\",\"name\":\"messaging\"}]"),
            None
        );
    }
}
