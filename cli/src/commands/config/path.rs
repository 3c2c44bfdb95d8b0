//! `messaging config path`.
//! Spec: §11

use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Print the path of the configuration file
///
/// Examples:
///   messaging config path
///   messaging config path --home /srv/messaging
///
/// See also: messaging config check
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ConfigPathArgs {}

impl ConfigPathArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let path = context.home()?.join("config.json").display().to_string();
        let text = messaging_core::peer_text::terminal_safe(&path) + "\n";
        Ok(CliOutput::new(json!({"path": path}), text))
    }
}
