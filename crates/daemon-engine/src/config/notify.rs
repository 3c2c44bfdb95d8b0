//! `notify`: how the person is notified that something needs their attention.
//! Spec: §8.5

use serde::Deserialize;

/// The notification settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct NotifyConfig {
    /// Whether to show desktop notifications.
    pub desktop: bool,
    /// A program's absolute path and its arguments, run for each notification.
    pub command: Option<Vec<String>>,
    /// Whether a notification carries the start of its message.
    pub preview: bool,
    /// The channels in which `@here` does not notify, with or without their `#`.
    pub muted_channels: Vec<String>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::config::DaemonConfig;

    #[test]
    fn notifications_are_off_by_default_and_a_bad_value_names_its_key() {
        let default = DaemonConfig::default().notify;
        assert!(!default.desktop && default.command.is_none());
        for (key, value) in [
            ("command", json!([])),
            ("command", json!(["notify"])),
            ("command", json!("/bin/notify")),
            ("desktop", json!("yes")),
            ("preview", json!(1)),
        ] {
            let refused = DaemonConfig::read(&json!({"notify": {key: value}})).unwrap_err();
            assert_eq!(refused.at, format!("notify.{key}"));
        }
    }
}
