//! `tau/settings.json`: the spine's URL, the limits, and who answers contacts.

use messaging_core::input;
use messaging_tau::{Address, NAME_CHARS, Sub};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::TauHubError;

/// The keys that `messaging tau set` changes.
pub const KEYS: [&str; 8] = [
    "enabled",
    "name",
    "auto_reply",
    "max_hops",
    "max_auto_replies_per_hour",
    "public_note",
    "link",
    "poll_timeout_seconds",
];

/// The settings. A missing key has its default.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TauSettings {
    /// Whether the daemon runs the hub.
    pub enabled: bool,
    /// The display name on the card.
    pub name: String,
    /// The URL of this tau's spine.
    pub spine: Option<String>,
    /// Whether the commands that answer messages automatically are enabled.
    pub auto_reply: bool,
    /// The command that answers for the main tau.
    pub auto_reply_command: Option<Vec<String>>,
    /// The public sub-taus.
    pub exposed: Vec<ExposedSubTau>,
    /// The highest `hops` of an answer by a command or an agent.
    pub max_hops: u32,
    /// The most answers by commands and agents to one contact in an hour.
    pub max_auto_replies_per_hour: u32,
    /// The file under `tau/` that holds the owner's public note, which automatic replies may share.
    pub public_note: String,
    /// How the hub waits for mail.
    pub link: TauMailWaitMode,
    /// The timeout of a long poll.
    pub poll_timeout_seconds: u8,
    /// Unknown keys from a later version, which are preserved.
    #[serde(flatten)]
    other: Map<String, Value>,
}

/// How the hub waits for mail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TauMailWaitMode {
    /// On the spine's WebSocket (the doorbell), or by long poll while that fails.
    #[default]
    Auto,
    /// On the doorbell.
    Websocket,
    /// By long poll.
    Poll,
}

/// A public sub-tau: an agent's session, or a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExposedSubTau {
    /// Its name.
    pub sub: Sub,
    /// The session that gets its messages.
    pub session: Option<messaging_core::ids::SessionName>,
    /// Whether those messages should wake the session's agent.
    #[serde(default)]
    pub wake: bool,
    /// Whether the person was told that the session's agent has all its tools, and that its replies leave unseen. An
    /// entry from before 0.8.0 lacks it, and its messages go to the person.
    #[serde(default)]
    pub confirmed: bool,
    /// The command that answers them.
    pub argv: Option<Vec<String>>,
    /// The contacts that may reach it. Empty means all.
    #[serde(default)]
    pub to: Vec<Address>,
}

impl Default for TauSettings {
    fn default() -> Self {
        Self {
            enabled: true,
            name: "tau".to_owned(),
            spine: None,
            auto_reply: true,
            auto_reply_command: None,
            exposed: Vec::new(),
            max_hops: 6,
            max_auto_replies_per_hour: 20,
            public_note: "net.md".to_owned(),
            link: TauMailWaitMode::Auto,
            poll_timeout_seconds: 25,
            other: Map::new(),
        }
    }
}

impl TauSettings {
    /// Reads the file's bytes.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, TauHubError> {
        let invalid_settings_error = |why: &dyn std::fmt::Display| {
            TauHubError::invalid(
                format!("tau/settings.json is invalid: {why}"),
                "correct the file.",
            )
        };
        let text = input::text(bytes).map_err(|_| invalid_settings_error(&"it is not text"))?;
        let settings: Self =
            serde_json::from_str(&text).map_err(|error| invalid_settings_error(&error))?;
        let members = json!(settings);
        let violation = KEYS.iter().find_map(|key| Some((key, violated_rule(key, &members[key])?)));
        violation.map_or(Ok(settings), |(key, rule)| {
            Err(invalid_settings_error(&format!("{key} must be {rule}")))
        })
    }

    /// Sets one of [`KEYS`] from typed text.
    pub fn set(&mut self, key: &str, text: &str) -> Result<(), TauHubError> {
        let mut members = json!(self);
        let text = input::value(text);
        let value = match &members[key] {
            _ if !KEYS.contains(&key) => {
                return Err(TauHubError::invalid(
                    format!("unknown tau setting {key:?}"),
                    format!("use one of {}.", KEYS.join(", ")),
                ));
            }
            Value::Bool(_) => json!(input::switch(text)),
            Value::Number(_) => json!(text.parse::<u32>().ok()),
            _ if key == "link" => json!(text.to_lowercase()),
            _ => json!(text),
        };
        if let Some(rule) = violated_rule(key, &value) {
            return Err(TauHubError::invalid(
                format!("invalid {key} {text:?}"),
                format!("use {rule}."),
            ));
        }
        members[key] = value;
        *self = Self::parse(members.to_string().as_bytes())?;
        Ok(())
    }

    /// Finds the sub-tau that a contact may reach under a name.
    pub(crate) fn find_exposed_sub(&self, sub: &Sub, contact: &Address) -> Option<&ExposedSubTau> {
        self.exposed.iter().find(|exposed| {
            exposed.sub == *sub && (exposed.to.is_empty() || exposed.to.contains(contact))
        })
    }
}

/// Returns the rule that a key's value breaks.
fn violated_rule(key: &str, value: &Value) -> Option<&'static str> {
    let text = value.as_str().unwrap_or_default();
    let number = value.as_u64();
    let (holds, rule) = match key {
        "name" => ((1..=NAME_CHARS).contains(&text.chars().count()), "1 to 80 characters"),
        "link" => (TauMailWaitMode::deserialize(value).is_ok(), "auto, websocket or poll"),
        "poll_timeout_seconds" => (matches!(number, Some(1..=25)), "a number from 1 to 25"),
        "max_hops" | "max_auto_replies_per_hour" => (number.is_some(), "a number of at least 0"),
        // Allow only a `.md` file, because the folder also contains the keys and the token.
        "public_note" => {
            (text.ends_with(".md") && !text.contains(['/', '\\']), "the name of a .md file in tau/")
        }
        _ => (value.is_boolean(), "true or false"),
    };
    (!holds).then_some(rule)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_read_as_typed_and_a_wrong_one_changes_nothing() {
        let mut settings = TauSettings::parse("\u{feff}{\"later\": 1}\r\n".as_bytes()).unwrap();
        for (key, text) in
            [("enabled", "Off"), ("max_hops", " 0"), ("link", "Poll"), ("name", "\"Ada's tau\"")]
        {
            settings.set(key, text).unwrap();
        }
        let expected = json!({"enabled": false, "max_hops": 0, "link": "poll", "name": "Ada's tau", "later": 1});
        assert_eq!(settings, TauSettings::deserialize(&expected).unwrap());
        let wrong = [
            ("store", "spine"),
            ("spine", "x"),
            ("max_hops", "-1"),
            ("poll_timeout_seconds", "26"),
            ("public_note", "token"),
            ("name", ""),
        ];
        for (key, text) in wrong {
            assert!(settings.set(key, text).unwrap_err().message.contains(key), "{key}");
        }
        assert_eq!(json!(settings)["later"], 1);
        assert!(TauSettings::parse(br#"{"poll_timeout_seconds": 0}"#).is_err());
    }
}
