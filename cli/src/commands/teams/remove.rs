//! `messaging teams remove`.
//! Spec: §11 "Several teams"

use messaging_core::ids::Label;
use messaging_harness::teams::first_home;
use messaging_runtime::files;
use serde_json::json;

use crate::computer::home::team_archive::{move_error, move_to_archive};
use crate::computer::uninstall::UninstallPlan;
use crate::context::CliContext;
use crate::error::CliError;
use crate::teams::further::{editable_table, refusal};
use crate::teams::{ChosenTeam, find_named, table_error};
use crate::terminal::prompt::plan;
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_path;

/// Take a further team off this computer, and archive its keys and mail
///
/// Its folders then belong to no team. The device stays in that team's roster, unless you run `messaging team leave` first.
///
/// Examples:
///   messaging --in globex team leave
///   messaging teams remove globex
///
/// See also: messaging teams, messaging teams adopt
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct TeamsRemoveArgs {
    /// The team
    #[arg(value_name = "TEAM")]
    team: Label,
}

impl TeamsRemoveArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let (old, mut table) = editable_table(context).await?;
        let row = find_named(Some(&table), &self.team)?.clone();
        if row.is_first() {
            return Err(CliError::usage(
                format!("{} is your first team, whose folder holds the others", row.name),
                format!(
                    "leave it with `messaging --in {} team leave`. Your next team then takes its place.",
                    row.name
                ),
            ));
        }
        let chosen = ChosenTeam { table: table.clone(), row: row.clone() };
        let (home, team_context) = (chosen.home(), context.with_team(Some(chosen)));
        table.remove(&row).map_err(refusal)?;

        let uninstall = UninstallPlan::plan(&team_context, false).await?;
        let mut steps = uninstall.steps.clone();
        steps.push(format!("Archive the keys and messages of {}", row.name));
        steps.extend(
            row.folders().map(|folder| format!("Leave {} to no team", display_path(folder))),
        );
        if !plan::confirm(context, &steps).await? {
            return Ok(CliOutput::declined());
        }

        let mut text = uninstall.apply().await?.kept_work;
        table.replace(old.as_ref()).map_err(table_error)?;
        let archive = (!files::is_gone(&home)).then(|| move_to_archive(first_home(&home), &home));
        let archive = archive.transpose().map_err(move_error)?;
        text += &format!("Removed the team {}.\n", row.name);
        text.extend(
            archive
                .iter()
                .map(|folder| format!("Its keys and messages are in {}.\n", display_path(folder))),
        );
        Ok(CliOutput::new(json!({"done": true, "archive": archive}), context.screen.wrap(&text)))
    }
}
