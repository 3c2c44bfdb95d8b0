//! The flags of a key directory, and validation across them.
//! Spec: §7, §15.8, §15.10

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{ArgAction, Args};
use messaging_core::ids::MachineId;
use messaging_core::{input, url};
use messaging_relay_engine::{DirectoryConfig, ServiceKey};
use messaging_wire::CONNECT_PATH;

use super::key_file::KeyFile;
use crate::FileStore;
use crate::config::readers::{FlagValueList, parse_positive};
use crate::config::{RelayConfigError, RelayId, RelayStorageLocation, SIGN_INS_PER_HOUR};

/// The settings of a key directory.
#[derive(Clone, Debug)]
pub struct DirectorySettings {
    /// The account service, exactly as its tokens write `iss`.
    pub issuer: String,
    /// The `aud` claim of the account service's tokens.
    pub resource: String,
    /// The domains whose verified email addresses mark people as members of one organisation.
    pub org_domains: Vec<String>,
    /// Whether two people in one organisation are rate-limited like strangers.
    pub pace_same_org: bool,
    /// The key that signs tree heads from now on.
    pub epoch_key: KeyFile,
    /// The key that signed the last tree head, if it differs from `epoch_key`.
    pub previous_epoch_key: Option<KeyFile>,
    /// The keys that authenticate the relay to the account service. The first one signs.
    pub service_keys: Vec<KeyFile>,
    /// Whether to follow the account service's deletion feed.
    pub deletion_feed: bool,
    /// The file that records every tree head. With PostgreSQL it is a shared folder or an `s3://`
    /// URL.
    pub witness: PathBuf,
}

impl DirectorySettings {
    /// Builds the engine's directory configuration for the relay's origin.
    pub(crate) fn for_relay(&self, relay_id: &RelayId) -> DirectoryConfig {
        let service_key =
            |file: &KeyFile| ServiceKey { kid: file.kid.clone(), key: file.key.clone() };
        DirectoryConfig {
            url: format!("{}{CONNECT_PATH}", relay_id.as_str()),
            issuer: self.issuer.clone(),
            resource: self.resource.clone(),
            org_domains: self.org_domains.clone(),
            epoch_key: self.epoch_key.key.clone(),
            previous_epoch_key: self.previous_epoch_key.as_ref().map(|file| file.key.clone()),
            service_keys: self.service_keys.iter().map(service_key).collect(),
            deletion_feed: self.deletion_feed,
        }
    }
}

/// The flags of a relay that serves a directory.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Key directory")]
pub(crate) struct DirectoryFlags {
    /// Serve a key directory instead of teams: on or off
    #[arg(long, value_name = "on|off", env = "MESSAGING_RELAY_DIRECTORY", default_value = "off", value_parser = parse_switch, action = ArgAction::Set)]
    directory: bool,

    /// Accept tokens from this account service, written exactly as in their `iss` claim
    #[arg(long, value_name = "URL", env = "MESSAGING_RELAY_ISSUER", value_parser = parse_issuer)]
    issuer: Option<String>,

    /// Accept tokens for this resource (their `aud` claim)
    #[arg(long, value_name = "TEXT", env = "MESSAGING_RELAY_RESOURCE", value_parser = parse_resource)]
    resource: Option<String>,

    /// Sign tree heads with this key file; create one with `messaging-relay keygen`
    #[arg(long, value_name = "FILE", env = "MESSAGING_RELAY_EPOCH_KEY", value_parser = read_key_file)]
    epoch_key: Option<KeyFile>,

    /// Give the previous epoch key, on the first start after changing --epoch-key
    #[arg(long, value_name = "FILE", env = "MESSAGING_RELAY_PREVIOUS_EPOCH_KEY", value_parser = read_key_file)]
    previous_epoch_key: Option<KeyFile>,

    /// Authenticate to the account service with this key file; give two during rotation (the first signs)
    #[arg(
        long,
        value_name = "FILE",
        env = "MESSAGING_RELAY_SERVICE_KEY",
        value_delimiter = ',',
        value_parser = read_key_file
    )]
    service_key: Vec<KeyFile>,

    /// Erase people whose accounts were deleted: on or off [default: on with a service key]
    #[arg(long, value_name = "on|off", env = "MESSAGING_RELAY_DELETION_FEED", value_parser = parse_switch, action = ArgAction::Set)]
    deletion_feed: Option<bool>,

    /// Let people with an email address in this domain find each other; repeatable
    #[arg(
        long,
        value_name = "DOMAIN",
        env = "MESSAGING_RELAY_ORG_DOMAINS",
        value_parser = |text: &str| FlagValueList::read(text, parse_domain)
    )]
    org_domains: Vec<FlagValueList<String>>,

    /// Apply the daily limits on unanswered messages within an organisation too
    #[arg(
        long,
        value_name = "on|off",
        env = "MESSAGING_RELAY_PACE_SAME_ORG",
        num_args = 0..=1,
        default_value = "off",
        default_missing_value = "on",
        value_parser = parse_switch,
        action = ArgAction::Set
    )]
    pace_same_org: bool,

    /// Limit the devices that sign in from one address in an hour
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_SIGN_INS_PER_HOUR", default_value_t = SIGN_INS_PER_HOUR, value_parser = parse_positive)]
    pub(crate) sign_ins_per_hour: u64,

    /// Hold a device's mail back once its last sign-in is this old; 0 for no limit [default: 45]
    #[arg(long, value_name = "DAYS", env = "MESSAGING_RELAY_MAX_SIGN_IN_DAYS", value_parser = parse_days)]
    pub(crate) max_sign_in_days: Option<u64>,

    /// Let the auditor with this public key read every person's ID and key changes; repeatable [default: nobody]
    #[arg(long, value_name = "KEY", env = "MESSAGING_RELAY_AUDITORS", allow_hyphen_values = true, value_parser = |text: &str| FlagValueList::read(text, parse_auditor))]
    pub(crate) auditors: Vec<FlagValueList<MachineId>>,
    /// Record every tree head in this file, or with PostgreSQL in this shared folder or s3:// URL; keep it out of database backups [default: <db>.sth-witness]
    #[arg(long, value_name = "PATH|URL", env = "MESSAGING_RELAY_STH_WITNESS")]
    sth_witness: Option<PathBuf>,
}

impl DirectoryFlags {
    /// Validates the flags and builds the settings. Returns `None` for a team relay.
    ///
    /// Errors: the first rule that the flags break.
    pub(crate) fn settings(
        self,
        place: RelayStorageLocation<'_>,
    ) -> Result<Option<DirectorySettings>, RelayConfigError> {
        if !self.directory {
            let is_directory_intended = self.issuer.is_some() || self.epoch_key.is_some();
            return if is_directory_intended {
                Err(RelayConfigError("--issuer and --epoch-key need --directory on"))
            } else {
                Ok(None)
            };
        }

        let missing_flag_error = |rule| Err(RelayConfigError(rule));
        let Some(epoch_key) = self.epoch_key else {
            return missing_flag_error(
                "--directory on needs --epoch-key; create one with `messaging-relay keygen FILE`",
            );
        };
        let Some(issuer) = self.issuer else {
            return missing_flag_error("--directory on needs --issuer, such as https://id.example");
        };
        let Some(resource) = self.resource else {
            return missing_flag_error(
                "--directory on needs --resource, the `aud` claim of the issuer's tokens",
            );
        };

        let deletion_feed = self.deletion_feed.unwrap_or(!self.service_key.is_empty());
        if deletion_feed && self.service_key.is_empty() {
            return missing_flag_error("--deletion-feed on needs --service-key");
        }
        if self.service_key.len() > 2 {
            return missing_flag_error(
                "--service-key accepts one file, or two during key rotation",
            );
        }

        let all = [Some(&epoch_key), self.previous_epoch_key.as_ref()];
        let key_files: Vec<&KeyFile> = all.into_iter().flatten().chain(&self.service_key).collect();
        for (at, one) in key_files.iter().enumerate() {
            if key_files
                .iter()
                .skip(at.saturating_add(1))
                .any(|two| two.key.machine() == one.key.machine())
            {
                return missing_flag_error("two flags use the same key, but each needs its own");
            }
        }
        if let [first, second] = &*self.service_key
            && first.kid == second.kid
        {
            return missing_flag_error(
                "the two service keys have the same `kid`: give each its own",
            );
        }

        Ok(Some(DirectorySettings {
            issuer,
            resource,
            org_domains: FlagValueList::all(self.org_domains),
            pace_same_org: self.pace_same_org,
            epoch_key,
            previous_epoch_key: self.previous_epoch_key,
            service_keys: self.service_key,
            deletion_feed,
            witness: witness_path(self.sth_witness, place)?,
        }))
    }
}

/// Returns where the witness is.
pub(crate) fn witness_path(
    given: Option<PathBuf>,
    place: RelayStorageLocation<'_>,
) -> Result<PathBuf, RelayConfigError> {
    const RULE: RelayConfigError = RelayConfigError(
        "a directory on PostgreSQL needs a witness that all relays share: a folder, or s3://BUCKET/PREFIX",
    );
    match (given, place) {
        (given, RelayStorageLocation::Beside(db)) => {
            Ok(given.unwrap_or_else(|| default_witness_path(db)))
        }
        (Some(given), RelayStorageLocation::Shared(shard))
            if given
                .to_string_lossy()
                .parse()
                .is_ok_and(|store: FileStore| store != FileStore::Off) =>
        {
            Ok(given.join(shard.as_str()))
        }
        _ => Err(RULE),
    }
}

/// Returns the default witness path for a database file.
pub(crate) fn default_witness_path(db: &Path) -> PathBuf {
    let mut name = OsString::from(db);
    name.push(".sth-witness");
    name.into()
}

fn parse_switch(text: &str) -> Result<bool, RelayConfigError> {
    input::switch(text).ok_or(RelayConfigError("give on or off"))
}

pub(crate) fn parse_issuer(text: &str) -> Result<String, RelayConfigError> {
    let text = input::value(text);
    if url::is_issuer_url(text) {
        Ok(text.to_owned())
    } else {
        Err(RelayConfigError("give an https:// URL without a query (http:// only for localhost)"))
    }
}

pub(crate) fn parse_resource(text: &str) -> Result<String, RelayConfigError> {
    let text = input::value(text);
    if text.is_empty() {
        Err(RelayConfigError("give the `aud` claim of the tokens"))
    } else {
        Ok(text.to_owned())
    }
}

pub(crate) fn parse_domain(text: &str) -> Result<String, RelayConfigError> {
    let text = &input::address(text);
    let label = |label: &str| {
        !label.is_empty()
            && label.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
    };
    if text.contains('.') && text.split('.').all(label) {
        Ok(text.to_owned())
    } else {
        Err(RelayConfigError("give a domain, such as example.org"))
    }
}

fn parse_auditor(text: &str) -> Result<MachineId, RelayConfigError> {
    MachineId::parse(input::value(text))
        .map_err(|_| RelayConfigError("give the 43 characters of the auditor's public key"))
}

fn read_key_file(text: &str) -> Result<KeyFile, RelayConfigError> {
    KeyFile::read(&messaging_runtime::variables::path(text.into()))
}

fn parse_days(text: &str) -> Result<u64, &'static str> {
    messaging_core::input::value(text)
        .parse()
        .or(Err("give a whole number of days, or 0 for no limit"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::keys::SigningKey;

    fn key(number: u8) -> KeyFile {
        KeyFile::new(SigningKey::from_seed(&[number; 32]))
    }

    fn flags() -> DirectoryFlags {
        DirectoryFlags {
            directory: true,
            issuer: Some("https://id.example".into()),
            resource: Some("https://messaging.example".into()),
            epoch_key: Some(key(1)),
            ..DirectoryFlags::default()
        }
    }

    fn settings(
        change: impl FnOnce(&mut DirectoryFlags),
    ) -> Result<DirectorySettings, RelayConfigError> {
        let mut flags = flags();
        change(&mut flags);
        flags.settings(RelayStorageLocation::Beside(Path::new("/srv/relay.db"))).map(Option::unwrap)
    }

    #[test]
    fn relay_serves_teams_by_default() {
        let none = DirectoryFlags::default()
            .settings(RelayStorageLocation::Beside(Path::new("x")))
            .unwrap();
        assert!(none.is_none());
        let forgotten = DirectoryFlags { directory: false, ..flags() };
        assert!(
            forgotten.settings(RelayStorageLocation::Beside(Path::new("x"))).is_err(),
            "`--directory on` was forgotten"
        );
    }

    #[test]
    fn feed_default_follows_the_service_key_and_witness_path_the_database() {
        let alone = settings(|_| {}).unwrap();
        assert!(!alone.deletion_feed);
        assert_eq!(alone.witness, Path::new("/srv/relay.db.sth-witness"));
        let with_key = settings(|flags| flags.service_key = vec![key(2)]).unwrap();
        assert!(with_key.deletion_feed);
        let off = settings(|flags| {
            flags.service_key = vec![key(2)];
            flags.deletion_feed = Some(false);
        });
        assert!(!off.unwrap().deletion_feed);
        assert!(settings(|flags| flags.deletion_feed = Some(true)).is_err());
    }

    #[test]
    fn missing_directory_flags_and_reused_keys_are_refused() {
        let wrong: [fn(&mut DirectoryFlags); 7] = [
            |flags| flags.epoch_key = None,
            |flags| flags.issuer = None,
            |flags| flags.resource = None,
            |flags| flags.service_key = vec![key(1)],
            |flags| flags.previous_epoch_key = Some(key(1)),
            |flags| flags.service_key = vec![key(2), key(3), key(4)],
            |flags| {
                flags.service_key = vec![key(2), KeyFile { kid: key(2).kid, ..key(3) }];
            },
        ];
        for (number, change) in wrong.into_iter().enumerate() {
            assert!(settings(change).is_err(), "{number}");
        }
    }

    #[test]
    fn values_are_judged_where_they_are_read() {
        assert!(
            parse_issuer("https://id.example/realm").is_ok()
                && parse_issuer("http://127.0.0.1:80").is_ok()
        );
        assert!(
            parse_issuer("http://id.example").is_err()
                && parse_issuer("https://id.example/?a").is_err()
        );
        assert!(parse_domain("example.org").is_ok());
        for bad in ["", "example", ".org", "a..b", "a@b.c"] {
            assert!(parse_domain(bad).is_err(), "{bad}");
        }
        assert!(parse_switch("on") == Ok(true) && parse_switch("maybe").is_err());
    }
}
