//! `messaging teams remove`.
//! Spec: §11 "Several teams"

use messaging_core::ids::Label;
use serde_json::json;

use crate::computer::control;
use crate::computer::uninstall::UninstallPlan;
use crate::context::CliContext;
use crate::error::CliError;
use crate::teams::further::{editable_table, refusal};
use crate::teams::{ChosenTeam, find_named, table_error};
use crate::terminal::prompt::plan;
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_path;

/// Stop using a further team on this computer
///
/// Its keys and mail are kept, and its folders then belong to no team. The device stays in that team's roster, unless you run `messaging team leave` first.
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
        let home = chosen.home();
        let team_context = context.with_team(Some(chosen));
        table.remove(&row).map_err(refusal)?;

        let uninstall = UninstallPlan::plan(&team_context, false).await?;
        let mut steps = uninstall.steps.clone();
        steps.push(format!("Stop using the team {}, and keep its keys and messages", row.name));
        steps.extend(
            row.folders().map(|folder| format!("Leave {} to no team", display_path(folder))),
        );
        if !plan::confirm(context, &steps).await? {
            return Ok(CliOutput::declined());
        }

        let mut text = uninstall.apply().await?.kept_work;
        table.replace(old.as_ref()).map_err(table_error)?;
        // Until the table had changed, any agent could start the daemon again.
        control::stop(&team_context).await?;
        text += &format!(
            "Removed the team {}. Its keys and messages are kept in {}.
",
            row.name,
            display_path(&home)
        );
        Ok(CliOutput::new(json!({"done": true, "home": home}), context.screen.wrap(&text)))
    }
}
