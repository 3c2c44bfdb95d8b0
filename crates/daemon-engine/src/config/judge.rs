//! `judge`: the command that reviews mail to and from other persons.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::code::Failure;
use serde::Deserialize;

use super::wake_commands::is_command;
use super::written::{within, word};

/// The judge's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judge {
    /// The program, an absolute path, and its arguments. Without it, the pre-filter decides.
    pub argv: Option<Vec<String>>,
    /// Whether verdicts are applied, and not only logged.
    pub enforces: bool,
    /// Whether a message is held when the command gives no verdict.
    pub fails_closed: bool,
    /// How long the command may run.
    pub timeout_seconds: u16,
}

/// `judge` as it is written.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct RawJudge {
    argv: Option<Vec<String>>,
    mode: Option<String>,
    fail: Option<String>,
    timeout_seconds: Option<u64>,
}

impl RawJudge {
    /// Errors: `invalid_request`, naming the key.
    pub(super) fn settle(self) -> Result<Judge, Failure> {
        if self.argv.as_deref().is_some_and(|argv| !is_command(argv)) {
            return Err(Failure::invalid("judge.argv"));
        }
        Ok(Judge {
            argv: self.argv,
            enforces: is_second(self.mode.as_deref(), ["shadow", "enforce"], "judge.mode")?,
            fails_closed: is_second(self.fail.as_deref(), ["open", "closed"], "judge.fail")?,
            timeout_seconds: within(self.timeout_seconds, 12, 1, 300, "judge.timeoutSeconds")?,
        })
    }
}

/// Reads a choice between two words, of which the first is the default.
fn is_second(typed: Option<&str>, words: [&str; 2], key: &'static str) -> Result<bool, Failure> {
    let Some(typed) = typed.map(word) else { return Ok(false) };
    words.iter().position(|known| *known == typed).map(|at| at == 1).ok_or(Failure::invalid(key))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::config::Config;

    #[test]
    fn the_judge_is_off_unless_it_is_named_and_a_bad_value_names_its_key() {
        let read = |judge| Config::read(&json!({"judge": judge})).map(|(config, _)| config.judge);
        assert_eq!(Config::default().judge, None);
        let plain = Judge { argv: None, enforces: false, fails_closed: false, timeout_seconds: 12 };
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
