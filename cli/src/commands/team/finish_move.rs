//! `messaging team finish-move`.
//! Spec: §11, §4

use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::membership::fetch_daemon_status;
use crate::people::team::{self, member_name};
use crate::terminal::render::CliOutput;

/// Stop waiting for the members who have not moved to the team's new host
///
/// After the team gets a new host, you cannot invite or remove anybody until every device has connected to it, for up to
/// a week. This command ends the wait. If one of those devices knows of a change to the team that the new host missed,
/// you will have to remove that device and invite it again.
///
/// It also ends the wait of a host that was away, during which the members cannot change their keys.
///
/// Examples:
///   messaging team finish-move
///   messaging team finish-move --yes
///
/// See also: messaging team host, messaging team remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamFinishMoveArgs {}

impl TeamFinishMoveArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let status = fetch_daemon_status(&link).await?;
        let mut awaited = team::list(&link).await?.members;
        awaited.retain(|member| {
            status.awaited_devices.iter().flatten().any(|device| *device == member.machine)
                || status
                    .rotation_waits_for
                    .iter()
                    .flatten()
                    .any(|name| *name == member_name(member))
        });
        let devices: Vec<_> = awaited.iter().map(|member| member.machine).collect();
        let document = json!({"skipped": devices});
        if awaited.is_empty() {
            return Ok(CliOutput::new(document, "This device is not waiting for anybody.\n"));
        }

        let names: Vec<_> = awaited.iter().map(member_name).collect();
        let question = format!(
            "Stop waiting for {}. A device that knows of a change which the new host missed will need a new invitation.",
            names.join(", ")
        );
        if !context.confirm(&question).await? {
            return Ok(CliOutput::declined());
        }

        link.call::<call::TeamFinishMove>(&Nothing {}).await?;
        Ok(CliOutput::new(document, "This device no longer waits for them.\n"))
    }
}
