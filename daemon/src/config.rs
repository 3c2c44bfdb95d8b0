//! Reads and writes `config.json`. Parsing is strict, writes replace the whole file, and keys from
//! other versions are kept.
//!
//! Spec: §8.5, §8.1

use std::io;

use messaging_core::code::Failure;
use messaging_core::ids::{Hash, Label, PersonId, RelayUrl};
use messaging_core::peer_text::one_line;
use messaging_daemon_engine::config::RelayAccess;
use messaging_daemon_engine::config::{self, CONFIG_BYTES, ConfigFileError, DaemonConfig};
use messaging_daemon_engine::events::ConfigKey;
use messaging_directory_client::DirectoryPins;
use messaging_ipc::hello::Deployment;
use serde_json::{Map, Value};

use crate::exit::{DaemonStartError, PrivacyRule};
use crate::home::DaemonHome;
use crate::private_file;

/// Returns the settings (the defaults if there is no file) and the unknown keys.
///
/// Errors: [`DaemonStartError::Config`], naming the key or the rule.
pub(crate) fn load(home: &DaemonHome) -> Result<(DaemonConfig, Vec<ConfigKey>), DaemonStartError> {
    let members = read(home)?;
    DaemonConfig::read(&Value::Object(members)).map_err(DaemonStartError::Config)
}

/// Saves this device's team membership: the relay, the person and the device label. The file is
/// read again first, so that the user's edits since startup are kept.
///
/// Errors: the file is no longer valid under the protocol's strict JSON rules, or cannot be
/// written. It is then unchanged.
pub(crate) fn save_membership(
    home: &DaemonHome,
    relay: &RelayUrl,
    relay_access: &RelayAccess,
    person: &PersonId,
    label: &Label,
) -> Result<(), DaemonStartError> {
    let mut members = DaemonConfig::with_membership(&read(home)?, relay, person, label);
    relay_access.write_into(&mut members);
    write(home, &members)
}

/// Saves the person's name and the device label for a personal team, keeping the file's other
/// contents.
///
/// Errors: as [`save_membership`].
pub(crate) fn save_names(
    home: &DaemonHome,
    person: &PersonId,
    label: &Label,
) -> Result<(), DaemonStartError> {
    write(home, &DaemonConfig::with_names(&read(home)?, person, label))
}

/// Saves the team's id, keeping the file's other contents.
///
/// Errors: as [`save_membership`].
pub(crate) fn save_team(home: &DaemonHome, team: &Hash) -> Result<(), DaemonStartError> {
    write(home, &DaemonConfig::with_team(&read(home)?, team))
}

/// Saves the directory realm that this home joined, keeping the file's other contents.
///
/// Errors: as [`save_membership`].
pub(crate) fn save_realm(home: &DaemonHome, realm: &DirectoryPins) -> Result<(), DaemonStartError> {
    write(home, &DaemonConfig::with_realm(&read(home)?, realm))
}

/// Marks a home as run by a supervising host, and saves the host's realm if the home has none yet.
///
/// Errors: as [`save_membership`].
pub(crate) fn save_host(
    home: &DaemonHome,
    realm: Option<&DirectoryPins>,
) -> Result<(), DaemonStartError> {
    let mut members = read(home)?;
    if let Some(realm) = realm {
        members = DaemonConfig::with_realm(&members, realm);
    }
    write(home, &DaemonConfig::with_deployment(&members, Deployment::Jelly))
}

fn write(home: &DaemonHome, members: &Map<String, Value>) -> Result<(), DaemonStartError> {
    let mut text =
        serde_json::to_vec_pretty(members).map_err(|_| config_io_error(io::ErrorKind::Other))?;
    text.push(b'\n');
    if text.len() > CONFIG_BYTES {
        // A daemon would refuse to read a file this large.
        return Err(DaemonStartError::Config(Failure::invalid("the file would be too large")));
    }
    private_file::write_private(&home.config_path(), &text)
        .map_err(|error| config_io_error(error.kind()))
}

fn read(home: &DaemonHome) -> Result<Map<String, Value>, DaemonStartError> {
    let bytes = match private_file::read_private(&home.config_path(), CONFIG_BYTES) {
        Ok(Some((bytes, _))) => bytes,
        Ok(None) => return Ok(Map::new()),
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            return Err(DaemonStartError::NotPrivate {
                what: "config.json",
                rule: PrivacyRule::NotRegular,
            });
        }
        Err(error) => return Err(config_io_error(error.kind())),
    };
    config::parse(&bytes).map_err(|error| match error {
        ConfigFileError::NotJson(line, column) => DaemonStartError::NotJson { line, column },
        ConfigFileError::Duplicate(key) => DaemonStartError::DuplicateKey(one_line(&key, 100)),
        ConfigFileError::Rule(failure) => DaemonStartError::Config(failure),
    })
}

fn config_io_error(kind: io::ErrorKind) -> DaemonStartError {
    DaemonStartError::System { what: "config.json", error: kind.into() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::home::temporary_home;

    fn save(home: &DaemonHome) -> Result<(), DaemonStartError> {
        save_membership(
            home,
            &RelayUrl::parse("wss://relay.example/v1/connect").unwrap(),
            &RelayAccess::default(),
            &PersonId::parse("alice").unwrap(),
            &Label::parse("laptop").unwrap(),
        )
    }

    #[test]
    fn missing_config_file_gives_the_defaults() {
        let (_base, home) = temporary_home();
        assert_eq!(load(&home).unwrap(), (DaemonConfig::default(), vec![]));
    }

    #[test]
    fn a_membership_is_written_privately_and_reads_back() {
        let (_base, home) = temporary_home();
        std::fs::write(home.config_path(), br#"{"later": [1, 2], "wake": {"bridge": false}}"#)
            .unwrap();
        save(&home).unwrap();
        assert!(messaging_runtime::access::of_path(&home.config_path()).unwrap().is_private());
        let (config, unknown) = load(&home).unwrap();
        assert_eq!(config.person.unwrap().as_str(), "alice");
        assert!(!config.wake_bridge);
        assert_eq!(unknown.len(), 1);
        let text = std::fs::read_to_string(home.config_path()).unwrap();
        assert!(text.contains("\"later\"") && text.ends_with("}\n"));
    }

    #[test]
    fn a_file_that_is_not_wire_json_is_fatal_and_never_overwritten() {
        let cases: [&[u8]; 6] =
            [b"", b"{", b"[]", b"{\"log\":{},\"log\":{}}", b"\xef\xbb{}", b"{\"relay\":\"x\xff\"}"];
        for text in cases {
            let (_base, home) = temporary_home();
            std::fs::write(home.config_path(), text).unwrap();
            assert_eq!(load(&home).unwrap_err().exit_status(), 78);
            save(&home).unwrap_err();
            assert_eq!(std::fs::read(home.config_path()).unwrap(), text);
        }
    }

    #[test]
    fn invalid_json_error_reports_only_the_position() {
        let (_base, home) = temporary_home();
        std::fs::write(home.config_path(), "{\n  \"relay\": hunter2\n}").unwrap();
        let told = load(&home).unwrap_err().report();
        assert!(told.starts_with("invalid_request: config.json is not JSON: line 2, "), "{told}");
        assert!(!told.contains("hunter2"), "{told}");
        std::fs::write(home.config_path(), "{\"log\":{},\"log\":{}}").unwrap();
        let told = load(&home).unwrap_err().report();
        assert!(told.contains("has the key \"log\" twice"), "{told}");
    }

    #[test]
    fn the_size_limit_is_exact() {
        let (_base, home) = temporary_home();
        for (extra, fits) in [(0, true), (1, false)] {
            let mut text = b"{}".to_vec();
            text.resize(CONFIG_BYTES + extra, b' ');
            std::fs::write(home.config_path(), &text).unwrap();
            assert_eq!(load(&home).is_ok(), fits);
        }
    }

    #[test]
    fn a_file_that_would_be_too_large_to_be_read_again_is_not_written() {
        let (_base, home) = temporary_home();
        let text = format!("{{\"later\":\"{}\"}}", "x".repeat(CONFIG_BYTES - 20));
        std::fs::write(home.config_path(), &text).unwrap();
        load(&home).unwrap();
        assert_eq!(save(&home).unwrap_err().exit_status(), 78);
        assert_eq!(std::fs::read_to_string(home.config_path()).unwrap(), text);
    }

    #[test]
    #[cfg(unix)]
    fn a_link_or_a_pipe_is_refused() {
        let (base, home) = temporary_home();
        std::os::unix::fs::symlink(base.path().join("elsewhere"), home.config_path()).unwrap();
        assert_eq!(load(&home).unwrap_err().exit_status(), 77);
    }
}
