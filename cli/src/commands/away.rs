//! `messaging away`.
//! Spec: §11 "Activity and approvals"

use messaging_ipc::call;
use messaging_ipc::methods::activity::SetAway;
use messaging_ipc::params::Nothing;
use serde_json::json;

use crate::computer::protected_folders::FolderAccessRequest;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Make Codex windows and headless runs wait for your answer to a permission prompt
///
/// Workers, and the windows of Claude Code and OpenCode, always wait. Codex shows no dialog of its own while it waits, so it does that only
/// while you are away. The setting stays until you turn it off. On a Mac it also prevents idle sleep.
///
/// Examples:
///   messaging away on
///   messaging away off
///
/// See also: messaging request list, messaging ui
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AwayArgs {
    /// on or off [default: print the setting]
    #[arg(value_name = "STATE", value_parser = parse_on_off)]
    state: Option<bool>,
}

fn parse_on_off(text: &str) -> Result<bool, &'static str> {
    messaging_core::input::switch(text).ok_or(
        "on or off. `away` makes Codex wait for your answer to a permission prompt, and tells your colleagues nothing",
    )
}

impl AwayArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if let Some(away) = self.state {
            // The file changes before the daemon can refuse the caller.
            link.require_person()?;
            let folders = away.then(|| FolderAccessRequest::write(context));
            link.call::<call::ApprovalAway>(&SetAway { away }).await?;
            if let Some(folders) = folders {
                folders.wait(context).await;
            }
        }
        let away = link.call::<call::ApprovalList>(&Nothing {}).await?.away;
        let text = if away {
            "away is on: answer requests in `messaging ui`, or with `messaging allow`\n"
        } else {
            "away is off\n"
        };
        Ok(CliOutput::new(json!({"away": away}), text))
    }
}
