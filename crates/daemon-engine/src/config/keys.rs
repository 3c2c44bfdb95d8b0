//! Matches paths in `config.json` with the known keys, to name a fault or an unknown key.
//! Spec: §8.5

use serde_json::{Map, Value};

use super::settings::KEYS;
use crate::events::ConfigKey;

/// The known key that a path of declared names points at or into.
pub(super) fn of(path: &str) -> &'static str {
    let bare = path.split('[').next().unwrap_or_default();
    KEYS.iter()
        .find(|key| **key == bare || key.starts_with(&format!("{bare}.")))
        .copied()
        .unwrap_or("a key has the wrong type")
}

/// The keys that are none of ours.
pub(super) fn unknown(members: &Map<String, Value>) -> Vec<ConfigKey> {
    let mut unknown = Vec::new();
    name_unknown(members, "", &mut unknown);
    unknown
}

fn name_unknown(members: &Map<String, Value>, prefix: &str, unknown: &mut Vec<ConfigKey>) {
    for (name, value) in members {
        let path = if prefix.is_empty() { name.clone() } else { format!("{prefix}.{name}") };
        // `"log.level"` is one name with a dot in it: nothing reads it, though it looks like a path of ours.
        if name.contains('.') {
            unknown.push(ConfigKey(path));
            continue;
        }
        if KEYS.contains(&path.as_str()) {
            continue;
        }
        match value {
            Value::Object(inner) if KEYS.iter().any(|key| key.starts_with(&format!("{path}."))) => {
                name_unknown(inner, &path, unknown);
            }
            _ => unknown.push(ConfigKey(path)),
        }
    }
}
