//! `messaging help`.
//! Spec: §11

use serde_json::json;

use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Print the help of a command
///
/// Examples:
///   messaging help all
///   messaging help team invite
///
/// See also: messaging man, messaging completions
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct HelpArgs {
    /// Command to describe, or `all` to list every command
    #[arg(value_name = "COMMAND")]
    command: Vec<String>,
}

impl HelpArgs {
    pub(crate) fn run(self, mut root: clap::Command) -> Result<CliOutput, CliError> {
        let is_all = self.command == ["all"];
        if is_all {
            root = crate::help::groups::with_groups(root, crate::terminal::screen::help_width());
        }
        root.build();

        let mut command = &root;
        let names = if is_all { &[] } else { self.command.as_slice() };
        for name in names {
            command = crate::input::typo::find_subcommand(command, name)?;
        }
        let text = command.clone().render_help().to_string();
        Ok(CliOutput::new(json!({"help": text}), text))
    }
}
