//! The settings by name: their defaults, their valid values, and which of them a person may edit.
//! Spec: §8.5

use messaging_core::peer_text::one_line;
use messaging_daemon_engine::config::Config;
use serde_json::Value;

use crate::fault::Fault;

/// Each editable setting: its key, its default as JSON, and its valid values.
const SETTINGS: [(&str, &str, &str); 35] = [
    ("teamId", "null", "the id that a teammate's `messaging status` shows"),
    ("inbound.quota.items", "1000", "a number up to 100000, or 0 for no limit"),
    ("inbound.quota.bytes", "67108864", "a number of bytes up to 2^40, or 0 for no limit"),
    ("presence.share", "[]", r#"a list of "repo", "branch" and "doing", such as '["repo"]'"#),
    ("wake.bridge", "true", SWITCH),
    (HOSTS, "{}", r#"for each agent name, {"kind": "command", "argv": ["/absolute/path", …]}"#),
    ("outbound.refuseSecrets", "true", SWITCH),
    ("outbound.causalLimit", "200", "a number up to 100000, or 0 for no limit"),
    ("local.perMinute", "240", "a number up to 1000000, or 0 for no limit"),
    ("local.pairLimit", "60", "a number up to 1000000, or 0 for no limit"),
    ("files.maxBytes", "2147483648", "a number of bytes, or 0 for no limit"),
    ("files.localBytes", "21474836480", "a number of bytes, or 0 for no limit"),
    ("workers.max", "16", "a number up to 100, or 0 to forbid workers"),
    ("approvals.waitSeconds", "300", "a number of seconds up to 3600"),
    ("collisions", r#""stop""#, "stop, tell or off"),
    (
        "judge.argv",
        "null",
        r#"a program's absolute path and its arguments, such as '["/opt/judge"]'"#,
    ),
    ("judge.mode", r#""shadow""#, "shadow or enforce"),
    ("judge.fail", r#""open""#, "open or closed"),
    ("judge.timeoutSeconds", "12", "a number of seconds from 1 to 300"),
    (
        "notify.desktop",
        "false",
        if cfg!(windows) {
            "false: it is not supported on Windows, so use notify.command"
        } else {
            SWITCH
        },
    ),
    (
        "notify.command",
        "null",
        r#"a program's absolute path and its arguments, such as '["/opt/notify"]'"#,
    ),
    ("notify.preview", "false", SWITCH),
    ("scp.serve", r#""off""#, "off, kyora-relay/1 or scp/1"),
    ("retention.readDays", "14", DAYS),
    ("retention.orphanedDays", "14", DAYS),
    ("retention.sentDays", "30", "a number of days from 8 to 365"),
    ("retention.sentText", "true", SWITCH),
    ("retention.taskDays", "30", DAYS),
    ("retention.transcriptDays", "30", DAYS),
    ("identity.store", r#""file""#, "file, or keychain on macOS"),
    ("identity.prompt", "false", SWITCH),
    ("identity.keychain", "null", "the absolute path of a keychain file"),
    ("identity.rotateEncDays", "7", "a number of days from 2 to 90, or 0 for never"),
    (
        "ipc.agentGroup",
        "null",
        if cfg!(windows) {
            "null: groups are not supported on Windows"
        } else {
            "a numeric group id"
        },
    ),
    ("log.level", r#""info""#, "error, warn, info or debug"),
];
const SWITCH: &str = "true or false";
const DAYS: &str = "a number of days from 1 to 365";
const HOSTS: &str = "wake.hosts";

/// A known setting, a group of them, or one agent's entry in `wake.hosts`.
#[derive(Clone, Debug)]
pub(super) struct Key(String);

impl Key {
    /// Errors: `invalid_request` for a key that this version does not know.
    pub(super) fn parse(text: &str) -> Result<Self, Fault> {
        let key = Self(text.to_owned());
        if key.agent().is_some() || Config::KEYS.iter().any(|known| key.covers(known)) {
            return Ok(key);
        }
        let letters = |key: &str| key.to_lowercase().replace(['-', '_', '.'], "");
        let typed = letters(text);
        let meant =
            Config::KEYS.iter().find(|known| typed.len() > 3 && letters(known).ends_with(&typed));
        let meant =
            meant.copied().or_else(|| crate::typo::meant(text, Config::KEYS.iter().copied()));
        let next = match meant {
            Some(meant) => format!("did you mean {meant}?"),
            None => "run `messaging config get`, which lists every setting.".to_owned(),
        };
        Err(Fault::usage(format!("unknown setting \"{}\"", one_line(text, 100)), next))
    }

    /// The same, for a key that is to be changed.
    ///
    /// Errors: also for a key that records the home's team, directory or host.
    pub(super) fn editable(text: &str) -> Result<Self, Fault> {
        let key = Self::parse(text)?;
        if key.agent().is_some() || SETTINGS.iter().any(|(known, ..)| key.covers(known)) {
            return Ok(key);
        }
        let next = match text {
            "relayKey" => "run `messaging team relay URL --key PIN`, which checks the relay first.",
            "relay" => "run `messaging team relay URL`, which checks the relay first.",
            _ => "use another home (--home) for another name, team or directory.",
        };
        Err(Fault::usage(
            format!("{text} is written when the device joins, and cannot be edited"),
            next,
        ))
    }

    /// Every key that has one value.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        Config::KEYS.iter().map(|key| Self((*key).to_owned()))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// The member names that lead to it. An agent's name may contain dots.
    pub(super) fn path(&self) -> Vec<&str> {
        match self.agent() {
            Some(agent) => vec!["wake", "hosts", agent],
            None => self.0.split('.').collect(),
        }
    }

    /// Whether `key` is this setting, or is in this group.
    pub(super) fn covers(&self, key: &str) -> bool {
        key.strip_prefix(&self.0).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// The value that applies while the file has none.
    pub(super) fn default_value(&self) -> Value {
        let setting = SETTINGS.iter().find(|(key, ..)| *key == self.0);
        setting.and_then(|(_, json, _)| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// The valid values, in words.
    pub(super) fn expected(&self) -> &'static str {
        let own = if self.agent().is_some() { HOSTS } else { &self.0 };
        let setting = SETTINGS.iter().find(|(key, ..)| *key == own);
        setting.map_or("an object of valid settings", |(.., expected)| expected)
    }

    fn agent(&self) -> Option<&str> {
        self.0.strip_prefix("wake.hosts.")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::edit;

    #[test]
    fn the_defaults_are_the_daemons() {
        let mut text = "{}".to_owned();
        for key in Key::all().filter(|key| !key.default_value().is_null()) {
            text = edit::set(&text, &key.path(), &key.default_value()).unwrap();
        }
        let (config, unknown) = Config::read(&serde_json::from_str(&text).unwrap()).unwrap();
        // Any key of the judge turns it on.
        let (defaults, _) = Config::read(&serde_json::json!({"judge": {}})).unwrap();
        assert_eq!((config, unknown.len()), (defaults, 0));
    }

    #[test]
    fn every_key_is_editable_unless_it_records_membership() {
        for key in Config::KEYS {
            let is_fixed = ["relay", "relayKey", "person", "label", "deployment"].contains(key)
                || key.starts_with("realm.");
            assert_eq!(Key::editable(key).is_err(), is_fixed, "{key}");
        }
        assert!(Key::editable("realm").is_err());
    }

    #[test]
    fn a_misspelled_key_gets_a_suggestion() {
        for typed in ["log_level", "LOG.LEVEL", "level"] {
            assert_eq!(Key::parse(typed).unwrap_err().remedy, "did you mean log.level?");
        }
        for typed in ["", ".", "log.", "log.level.x", "colour"] {
            assert!(Key::parse(typed).is_err(), "{typed}");
        }
    }
}
