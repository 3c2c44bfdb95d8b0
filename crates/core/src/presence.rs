//! Presence: the sessions that a device announces to its realm. The relay can read it.
//! Spec: §6.5, §6.1

mod fit;

use serde::{Deserialize, Serialize};

#[cfg(feature = "schema")]
use crate::bounded::true_schema;
use crate::bounded::{List, Str, is_unset, only_true};
use crate::ids::{ClientKind, Label, SessionName};
use crate::limits::{FEATURE_CHARS, FEATURES, PRESENCE_SESSIONS, PRESENCE_TEXT};
use crate::time::Ms;

pub use fit::Draft;

/// A device's announcement of its sessions. Its canonical text is at most 64 KiB.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PresencePayload {
    /// A sequence number that increases with every update from the device. The highest wins.
    pub seq: PresenceSeq,
    /// The device's label. The presence is ignored if this differs from the label in the realm.
    pub label: Label,
    /// The live sessions, followed by the kept ones, which are offline but still receive mail.
    pub sessions: List<PresenceSession, 0, PRESENCE_SESSIONS>,
    /// The device's capabilities. Unknown names are ignored.
    pub features: Features,
    /// Whether the person has no visible window on the device. Only a device that runs under a
    /// supervising host sets this.
    #[serde(default, with = "only_true", skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "true_schema"))]
    pub away: bool,
}

/// Names of optional capabilities; this protocol defines [`TASKS`].
pub type Features = List<Str<1, FEATURE_CHARS>, 0, FEATURES>;

/// The feature name for a device that accepts tasks.
pub const TASKS: &str = "tasks";

/// The sequence number of a presence update.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct PresenceSeq(pub u64);

/// `repo`, `branch` or `doing`: 1 to 200 UTF-16 units that an agent wrote.
pub type PresenceText = Str<1, PRESENCE_TEXT>;

/// One session on a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PresenceSession {
    /// Its name.
    pub agent: SessionName,
    /// The kind of its client.
    pub client: ClientKind,
    /// Whether the session is idle or busy.
    pub state: Activity,
    /// How messages reach it.
    pub tier: Tier,
    /// When `state` began.
    pub since: Ms,
    /// Whether the session is offline, with its device storing its mail.
    #[serde(default, with = "only_true", skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "true_schema"))]
    pub kept: bool,
    /// Whether the device would currently wake the session if a message asked for that.
    #[serde(default, with = "only_true", skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "true_schema"))]
    pub wake: bool,
    /// Whether the device would currently wake the session on request, but only for its own person
    /// or a trusted one. This field is our extension to the protocol; a peer that ignores it
    /// assumes that the session cannot be woken.
    #[serde(default, rename = "wakeTrusted", with = "only_true", skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "true_schema"))]
    pub wake_trusted: bool,
    /// The session's repository, if the device shares it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repo: Option<PresenceText>,
    /// The session's branch, if the device shares it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<PresenceText>,
    /// The session's current activity, if the device shares it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doing: Option<PresenceText>,
}

/// Whether a session is idle or busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Activity {
    /// The session is waiting.
    Idle,
    /// The session is working.
    Busy,
}

/// How messages reach a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Tier {
    /// Messages are pushed to the session.
    Push,
    /// The session polls for messages.
    Pull,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::decode;
    use serde_json::{Value, json};

    fn session() -> Value {
        json!({"agent": "a", "client": "cli", "state": "idle", "tier": "pull", "since": 1})
    }

    fn presence(sessions: Value) -> Value {
        json!({"seq": 7, "label": "desk", "sessions": sessions, "features": ["tasks"]})
    }

    #[test]
    fn presence_keeps_its_shape() {
        let full = json!({
            "agent": "a", "client": "cli", "state": "busy", "tier": "push", "since": 1, "kept": true, "wake": true,
            "repo": "r", "branch": "b", "doing": "café \u{202e}"
        });
        for value in [presence(json!([])), presence(json!([session(), full]))] {
            let read: PresencePayload = decode(&value).unwrap();
            assert_eq!(serde_json::to_value(&read).unwrap(), value);
            assert!(!read.away);
        }
        let mut away = presence(json!([]));
        away["away"] = json!(true);
        assert!(decode::<PresencePayload>(&away).unwrap().away);
    }

    #[test]
    fn malformed_presence_is_refused() {
        for (name, member) in [
            ("seq", json!(-1)),
            ("seq", json!(1.5)),
            ("label", json!("Desk")),
            ("sessions", json!({})),
            ("sessions", json!(std::vec![session(); 257])),
            ("features", json!("tasks")),
            ("features", json!(std::vec!["x"; 17])),
            ("features", json!([""])),
            ("away", json!(false)),
            ("away", json!(null)),
        ] {
            let mut value = presence(json!([]));
            value[name] = member;
            assert!(decode::<PresencePayload>(&value).is_err(), "{value}");
        }
        for name in ["seq", "label", "sessions", "features"] {
            let mut value = presence(json!([]));
            value.as_object_mut().unwrap().remove(name);
            assert_eq!(decode::<PresencePayload>(&value).unwrap_err().path, name);
        }
    }

    #[test]
    fn malformed_session_is_refused() {
        for (name, member) in [
            ("agent", json!("A")),
            ("client", json!("")),
            ("state", json!("away")),
            ("tier", json!("poll")),
            ("since", json!("1")),
            ("kept", json!(false)),
            ("wake", json!(1)),
            ("repo", json!("")),
            ("doing", json!("x".repeat(201))),
            ("branch", json!(null)),
        ] {
            let mut value = session();
            value[name] = member;
            assert!(decode::<PresencePayload>(&presence(json!([value]))).is_err(), "{value}");
        }
        for name in ["agent", "client", "state", "tier", "since"] {
            let mut value = session();
            value.as_object_mut().unwrap().remove(name);
            assert!(decode::<PresenceSession>(&value).is_err(), "{name}");
        }
    }
}
