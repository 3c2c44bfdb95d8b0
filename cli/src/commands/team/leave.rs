//! `messaging team leave`.
//! Spec: §11

use messaging_core::code::Code;
use messaging_ipc::current::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::team::OneMachine;

use crate::context::CliContext;
use crate::error::CliError;
use crate::home::team_archive;
use crate::render::{CliOutput, path};
use crate::team;

/// Remove this device from the team
///
/// The last admin cannot leave: make another device an admin first.
///
/// If this device was removed, is rejected by the relay, or has lost its database, the command moves the team's keys
/// and mail to a folder under archive/ in messaging's folder. The device can then rejoin with a new invite.
///
/// Examples:
///   messaging team leave
///   messaging team leave --yes
///
/// See also: messaging team role, messaging team list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamLeaveArgs {}

impl TeamLeaveArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if let Ok(status) = link.call::<call::DaemonStatus>(&Nothing {}).await
            && team_archive::is_team_unusable(&link, &status).await?
        {
            return confirm_and_archive(context).await;
        }
        let team = team::list(&link).await?;
        let own = team.members.iter().find(|member| member.own.is_some());
        let own_member =
            own.ok_or_else(|| CliError::new(Code::NotMember, "this device is not in a team"))?;
        let confirm_prompt = format!(
            "Leave the team {}. This device cannot rejoin with its current keys.",
            messaging_core::peer_text::one_line(team.name.as_str(), 80)
        );
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let machine = own_member.machine;
        let remove_result = link.call::<call::TeamRemove>(&OneMachine { machine }).await?;
        Ok(CliOutput::of(&remove_result, "left the team\n"))
    }
}

async fn confirm_and_archive(context: &CliContext) -> Result<CliOutput, CliError> {
    let confirm_prompt = "This device can no longer work in its team. Archive the team's keys and messages, and start over.";
    if !context.confirm(confirm_prompt).await? {
        return Ok(CliOutput::declined());
    }
    let folder = team_archive::archive_and_restart(context).await?;
    let text =
        format!("left the team; its keys and messages are in {}\n", path::display_path(&folder));
    let report = CliOutput::new(serde_json::json!({"archive": folder.to_string_lossy()}), text);
    Ok(report.with_note("Next: ask an admin for an invite, and run `messaging team join`."))
}
