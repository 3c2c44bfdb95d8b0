//! `messaging config check`.
//! Spec: §11, §8.5

use std::path::PathBuf;

use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use serde_json::json;

use crate::computer::config_file::check::{ConfigCheckOutcome, check_file};
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::terminal::render::CliOutput;

/// Validate a configuration file without starting the daemon
///
/// Reports invalid values. Also reports unknown keys, which the daemon ignores.
///
/// Examples:
///   messaging config check
///   messaging config check draft.json
///
/// See also: messaging config path, messaging daemon restart
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ConfigCheckArgs {
    /// File to check [default: config.json in messaging's folder]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

impl ConfigCheckArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let has_file_argument = self.file.is_some();
        let path = match self.file {
            Some(file) => file,
            None => context.home()?.join("config.json"),
        };
        match check_file(&path) {
            Ok(ConfigCheckOutcome::Missing(error)) if has_file_argument => {
                Err(CliError::file_failure(Code::NotFound, error))
            }
            Ok(ConfigCheckOutcome::Missing(_)) => Ok(CliOutput::new(
                json!({"ok": true, "unknown": []}),
                "ok: no configuration file, so all settings have their defaults\n",
            )),
            Ok(ConfigCheckOutcome::Valid { unknown, .. }) => {
                let mut text = String::from("ok\n");
                for key in &unknown {
                    text += &format!("unknown key {}\n", one_line(key, 100));
                }
                let report = CliOutput::new(json!({"ok": true, "unknown": unknown}), text);
                Ok(if unknown.iter().any(|key| key.contains('.')) {
                    report.with_note(DOTS)
                } else {
                    report
                })
            }
            Err(fault) => Err(CliError { exit: CliExitCode::Failed, ..fault }),
        }
    }
}

/// The hint on how to write a dotted key.
const DOTS: &str =
    "A dotted key is a nested object: log.level is {\"log\": {\"level\": \"info\"}}.";
