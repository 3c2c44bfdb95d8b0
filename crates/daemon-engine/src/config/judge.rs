//! `judge`: the command that reviews mail to and from other persons.
//! Spec: §11 "Pre-filter and judge"

/// The judge's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailJudgeConfig {
    /// The program, an absolute path, and its arguments. Without it, the pre-filter decides.
    pub argv: Option<Vec<String>>,
    /// Whether verdicts are applied, and not only logged.
    pub enforces: bool,
    /// Whether a message is held when the command gives no verdict.
    pub fails_closed: bool,
    /// How long the command may run.
    pub timeout_seconds: u16,
    /// Whether a verdict is reused for an identical message.
    pub caches: bool,
    /// Whether mail between the person's own agents is judged too.
    pub reviews_own: bool,
    /// Whether an outgoing `hold` waits for the person, and is not refused.
    pub holds_outgoing: bool,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::DaemonConfig;

    #[test]
    fn the_judge_is_off_unless_it_is_named_and_a_bad_value_names_its_key() {
        let read =
            |judge| DaemonConfig::read(&json!({"judge": judge})).map(|(config, _)| config.judge);
        assert_eq!(DaemonConfig::default().judge, None);
        let plain = MailJudgeConfig {
            argv: None,
            enforces: false,
            fails_closed: false,
            timeout_seconds: 12,
            caches: false,
            reviews_own: false,
            holds_outgoing: false,
        };
        assert_eq!(read(json!({})), Ok(Some(plain)));
        let strict = read(json!({"mode": "Enforce", "fail": "closed"})).unwrap().unwrap();
        assert!(strict.enforces && strict.fails_closed);
        for (key, value) in [
            ("argv", json!([])),
            ("argv", json!(["judge"])),
            ("argv", json!("/bin/judge")),
            ("argv", json!(["/bin/judge", "a\u{0}"])),
            ("mode", json!("off")),
            ("fail", json!(true)),
            ("timeoutSeconds", json!(0)),
        ] {
            assert_eq!(read(json!({key: value})).unwrap_err().at, format!("judge.{key}"));
        }
    }
}
