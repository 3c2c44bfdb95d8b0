//! Reads the values of `config.json` and checks them against the table of settings.
//! Spec: §8.5, §8.11

use std::cell::OnceCell;
use std::collections::BTreeSet;

use messaging_core::code::Failure;
use messaging_core::{file, json};
use messaging_directory_client::DirectoryPins;
use messaging_ipc::hello::Deployment;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::settings::{self as key, AllowedSettingValues, SettingSpec};
use super::wake_commands::{self, is_command};
use super::{
    ChatRetention, CollisionPolicy, DaemonConfig, InboxQuota, LocalLimits, MailJudgeConfig,
    NotifyConfig, PresenceSharing, RetentionConfig, keys,
};
use crate::config::RelayAccess;
use crate::events::DaemonLogLevel;
use crate::identity::KeychainChoice;

/// A reader of one file. It records the first fault and goes on with a placeholder, so that reading a setting is one expression.
pub(super) struct ConfigReader<'a> {
    file: &'a Value,
    fault: OnceCell<Failure>,
}

impl<'a> ConfigReader<'a> {
    pub(super) fn new(file: &'a Value) -> Self {
        Self { file, fault: OnceCell::new() }
    }

    /// Errors: `invalid_request`, naming the key or the rule of the first fault.
    pub(super) fn finish(self) -> Result<(), Failure> {
        self.fault.into_inner().map_or(Ok(()), Err)
    }

    /// Returns the settings, with defaults for absent keys. They are valid only if [`Self::finish`] succeeds.
    pub(super) fn read_config(&self) -> DaemonConfig {
        self.check_combinations();
        let relay = self.get(key::RELAY);
        let hosts: Option<Map<String, Value>> = self.get(key::WAKE_HOSTS);
        let relay_access =
            RelayAccess { key: self.get(key::RELAY_KEY), route: self.get(key::RELAY_ROUTE) };
        if relay.is_some() && relay_access.route.is_some() && relay_access.key.is_none() {
            self.record_invalid::<()>(key::RELAY_KEY.key);
        }

        DaemonConfig {
            relay_access: if relay.is_some() { relay_access } else { RelayAccess::default() },
            relay,
            person: self.get(key::PERSON),
            label: self.get(key::LABEL),
            team_id: self.get(key::TEAM_ID),
            realm: self.read_realm(),
            deployment: self.get(key::DEPLOYMENT),
            quota: InboxQuota {
                items: self.read_limit(key::QUOTA_ITEMS),
                bytes: self.read_limit(key::QUOTA_BYTES),
            },
            share: self.read_presence_sharing(),
            wake_bridge: self.read_bool(key::WAKE_BRIDGE),
            wake_commands: self
                .ok_or_record_error(wake_commands::read(hosts.as_ref()))
                .unwrap_or_default(),
            refuse_secrets: self.read_bool(key::REFUSE_SECRETS),
            causal_limit: self.read_limit(key::CAUSAL_LIMIT),
            max_workers: self.read_number(key::MAX_WORKERS),
            approval_wait_seconds: self.read_number(key::APPROVAL_WAIT),
            collisions: match self.read_keyword(key::COLLISIONS).as_str() {
                "tell" => CollisionPolicy::Tell,
                "off" => CollisionPolicy::Off,
                _ => CollisionPolicy::Stop,
            },
            shows_window_lines: self.read_bool(key::WINDOW_LINE),
            shows_window_forms: self.read_bool(key::WINDOW_FORM),
            max_file_bytes: self.read_limit(key::MAX_FILE_BYTES).unwrap_or(file::MAX_BYTES),
            local_file_bytes: self.read_limit(key::LOCAL_FILE_BYTES).unwrap_or(u64::MAX),
            keep_file_bytes: self.read_number(key::KEEP_FILE_BYTES),
            judge: self.value_at_path("judge").map(|_| MailJudgeConfig {
                argv: self.read_command(key::JUDGE_ARGV),
                enforces: self.read_keyword(key::JUDGE_MODE) == "enforce",
                fails_closed: self.read_keyword(key::JUDGE_FAIL) == "closed",
                timeout_seconds: self.read_number(key::JUDGE_TIMEOUT),
                caches: self.read_bool(key::JUDGE_CACHE),
                reviews_own: self.read_bool(key::JUDGE_OWN),
                holds_outgoing: self.read_bool(key::JUDGE_HOLD_OUTGOING),
            }),
            tls_post_quantum: self.read_bool(key::TLS_POST_QUANTUM),
            push_local: self.read_bool(key::WEB_PUSH_LOCAL),
            notify: NotifyConfig {
                desktop: self.read_bool(key::NOTIFY_DESKTOP),
                command: self.read_command(key::NOTIFY_COMMAND),
                preview: self.read_bool(key::NOTIFY_PREVIEW),
                muted_channels: self.get(key::MUTED_CHANNELS).unwrap_or_default(),
            },
            scp: Some(self.read_keyword(key::SCP_SERVE)).filter(|protocol| protocol != "off"),
            local: LocalLimits {
                per_minute: self.read_limit(key::PER_MINUTE),
                per_pair: self.read_limit(key::PAIR_LIMIT),
            },
            retention: RetentionConfig {
                read_days: self.read_number(key::READ_DAYS),
                orphaned_days: self.read_number(key::ORPHANED_DAYS),
                sent_days: self.read_number(key::SENT_DAYS),
                sent_text: self.read_bool(key::SENT_TEXT),
                task_days: self.read_number(key::TASK_DAYS),
                keeps_read: self.value_at_path(key::READ_DAYS.key).is_none(),
                keeps_sent: self.value_at_path(key::SENT_DAYS.key).is_none(),
                keeps_tasks: self.value_at_path(key::TASK_DAYS.key).is_none(),
                keeps_orphaned: self.value_at_path(key::ORPHANED_DAYS.key).is_none(),
                chats: match self.read_number(key::TRANSCRIPT_DAYS) {
                    // A supervising host keeps the default that the specification gives it.
                    0 if self.value_at_path(key::TRANSCRIPT_DAYS.key).is_none()
                        && self.value_at_path(key::DEPLOYMENT.key).is_some() =>
                    {
                        ChatRetention::Days(30)
                    }
                    0 => ChatRetention::Unlimited,
                    days => ChatRetention::Days(days),
                },
            },
            rotate_enc_days: Some(self.read_number(key::ROTATE_DAYS)).filter(|days| *days > 0),
            keychain: self
                .ok_or_record_error(
                    self.read_keychain_choice(cfg!(any(target_os = "macos", target_os = "linux"))),
                )
                .flatten(),
            agent_group: self.get(key::AGENT_GROUP),
            log_level: DaemonLogLevel::parse(
                &self.read_keyword(key::LOG_LEVEL).replace("warning", "warn"),
            )
            .or_else(|| self.record_invalid(key::LOG_LEVEL.key))
            .unwrap_or(DaemonLogLevel::Info),
        }
    }

    fn check_combinations(&self) {
        let has_setting = |setting: SettingSpec| self.value_at_path(setting.key).is_some();
        let has_realm = self.value_at_path("realm").is_some();
        let is_hosted = self.get::<Deployment>(key::DEPLOYMENT).is_some();
        let rules = [
            (
                has_realm && (has_setting(key::RELAY) || has_setting(key::PERSON)),
                "realm cannot be combined with relay or person",
            ),
            (
                is_hosted && !has_realm,
                "deployment: a host can run only a device that belongs to a key directory",
            ),
            (
                is_hosted && has_setting(key::AGENT_GROUP),
                "ipc.agentGroup: the host sets the sockets' group",
            ),
            (
                cfg!(windows) && has_setting(key::AGENT_GROUP),
                "ipc.agentGroup: not supported on Windows",
            ),
            (
                cfg!(windows) && self.read_bool(key::NOTIFY_DESKTOP),
                "notify.desktop: not supported on Windows; use notify.command",
            ),
        ];
        if let Some((_, rule)) = rules.into_iter().find(|(is_broken, _)| *is_broken) {
            self.record_invalid::<()>(rule);
        }
    }

    fn read_realm(&self) -> Option<DirectoryPins> {
        let realm = self.value_at_path("realm")?;
        if !realm.is_object() {
            return self.record_invalid(keys::key_for_error_path("realm"));
        }
        let to_key_error = |failure: Failure| {
            Failure::invalid(keys::key_for_error_path(&format!("realm.{}", failure.at)))
        };
        self.ok_or_record_error(DirectoryPins::read(realm).map_err(to_key_error))
    }

    fn read_presence_sharing(&self) -> PresenceSharing {
        let raw_values: Vec<String> = self.get(key::SHARE).unwrap_or_default();
        let mut shared_fields: BTreeSet<String> =
            raw_values.iter().map(|word| normalize(word)).collect();
        let has_repeats = shared_fields.len() < raw_values.len();
        let share = PresenceSharing {
            repo: shared_fields.remove("repo"),
            branch: shared_fields.remove("branch"),
            doing: shared_fields.remove("doing"),
        };
        if has_repeats || !shared_fields.is_empty() {
            self.record_invalid::<()>(key::SHARE.key);
        }
        share
    }

    /// Returns the keychain that the settings choose. `has_keychain` tells whether this system
    /// supports keychains.
    fn read_keychain_choice(&self, has_keychain: bool) -> Result<Option<KeychainChoice>, Failure> {
        let file = self.get(key::IDENTITY_KEYCHAIN);
        let prompts = self.read_bool(key::IDENTITY_PROMPT);
        let violated_rule = match self.read_keyword(key::IDENTITY_STORE).as_str() {
            "file" => return Ok(None),
            "keychain" if has_keychain => {
                let rule = "identity.keychain: expected the absolute path of a keychain file";
                return KeychainChoice::new(file, prompts).map(Some).ok_or(Failure::invalid(rule));
            }
            "keychain" => "identity.store: the keychain is available only on macOS and Linux",
            _ => "identity.store: expected file or keychain",
        };
        Err(Failure::invalid(violated_rule))
    }

    fn read_bool(&self, setting: SettingSpec) -> bool {
        self.get(setting).unwrap_or_default()
    }

    fn read_number<T: TryFrom<u64> + Default>(&self, setting: SettingSpec) -> T {
        let is_valid = |number: &u64| match setting.values {
            AllowedSettingValues::Number { min, max, zero, .. } => {
                (min..=max).contains(number) || (*number == 0 && zero.is_some())
            }
            _ => false,
        };
        let number = self.get(setting).filter(is_valid).and_then(|number| number.try_into().ok());
        number.or_else(|| self.record_invalid(setting.key)).unwrap_or_default()
    }

    /// Reads a limit. A value of 0 means no limit, and is returned as `None`.
    fn read_limit(&self, setting: SettingSpec) -> Option<u64> {
        Some(self.read_number(setting)).filter(|limit| *limit > 0)
    }

    fn read_keyword(&self, setting: SettingSpec) -> String {
        let word = normalize(&self.get::<String>(setting).unwrap_or_default());
        if matches!(setting.values, AllowedSettingValues::Words(words) if !words.contains(&word.as_str()))
        {
            self.record_invalid::<()>(setting.key);
        }
        word
    }

    fn read_command(&self, setting: SettingSpec) -> Option<Vec<String>> {
        let argv: Vec<String> = self.get(setting)?;
        if is_command(&argv) { Some(argv) } else { self.record_invalid(setting.key) }
    }

    /// Returns a setting's value in the file, or else its default, if it has one.
    fn get<T: DeserializeOwned>(&self, setting: SettingSpec) -> Option<T> {
        match self.value_at_path(setting.key) {
            Some(value) => json::decode(value).ok().or_else(|| self.record_invalid(setting.key)),
            None => serde_json::from_str(setting.default).ok(),
        }
    }

    /// Returns the value at a dotted path. A group that is not an object is a fault.
    fn value_at_path(&self, path: &'static str) -> Option<&'a Value> {
        let Some((group, name)) = path.rsplit_once('.') else { return self.file.get(path) };
        self.value_at_path(group)?
            .as_object()
            .or_else(|| self.record_invalid(keys::key_for_error_path(group)))?
            .get(name)
    }

    fn record_invalid<T>(&self, at: &'static str) -> Option<T> {
        self.ok_or_record_error(Err(Failure::invalid(at)))
    }

    fn ok_or_record_error<T>(&self, outcome: Result<T, Failure>) -> Option<T> {
        outcome.map_err(|failure| self.fault.set(failure)).ok()
    }
}

/// Lets a setting's fixed words be typed in any case.
fn normalize(word: &str) -> String {
    word.trim().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_keychain_is_chosen_only_where_there_is_one() {
        let read = |value: Value, has_keychain| {
            ConfigReader::new(&json!({"identity": value}))
                .read_keychain_choice(has_keychain)
                .map_err(|failure| failure.at)
        };
        let chosen = json!({"store": "keychain", "prompt": true, "keychain": "/k/a b.keychain-db"});
        let choice = read(chosen.clone(), true).unwrap().unwrap();
        assert_eq!((choice.file(), choice.prompts_on_read()), (Some("/k/a b.keychain-db"), true));
        assert!(read(chosen, false).unwrap_err().contains("only on macOS"));
        assert_eq!(read(json!({"prompt": true, "keychain": "login"}), true), Ok(None));
        assert!(read(json!({"store": "vault"}), true).unwrap_err().contains("file or keychain"));
        for file in ["", "login", "-A", "/a\nb"] {
            let refused = read(json!({"store": "keychain", "keychain": file}), true);
            assert!(refused.unwrap_err().starts_with("identity.keychain"), "{file:?}");
        }
    }
}
