//! `messaging uninstall`.
//! Spec: §11

use serde_json::json;

use crate::computer::uninstall::UninstallPlan;
use crate::context::CliContext;
use crate::error::CliError;
use crate::teams;
use crate::terminal::prompt::plan;
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_path;

/// Undo `messaging init`: remove the harness settings and the service, and stop the daemon and workers
///
/// It shows the plan and asks once. It covers every team that you are in. Offers are removed, and the phone page is turned off. Keys and mail are kept unless
/// you add --purge. Worktrees are always kept, and those with unmerged work are listed. The programs themselves are not
/// removed.
///
/// Examples:
///   messaging uninstall
///   messaging uninstall --purge
///
/// See also: messaging export, messaging team leave, messaging init
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct UninstallArgs {
    /// Also delete messaging's own files and keyring item, with your private keys and all messages; this cannot be undone
    #[arg(long)]
    purge: bool,
}

impl UninstallArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let home = context.home()?;
        let listed = teams::inside(context, &home)?;
        let mut further: Vec<_> =
            listed.into_iter().map(|(team, context)| (team.name.to_string(), context)).collect();
        for removed in teams::removed_homes(&home) {
            further.push(("a removed team".to_owned(), context.with_home(removed)));
        }
        let first = UninstallPlan::plan(context, self.purge).await?;
        let mut steps = first.steps.clone();
        let mut plans = Vec::new();
        for (name, context) in &further {
            let plan = UninstallPlan::plan(context, self.purge).await?;
            steps.extend(plan.steps.iter().map(|step| format!("{name}: {step}")));
            plans.push((name, plan));
        }
        if steps.is_empty() {
            return Ok(CliOutput::new(
                json!({"done": true, "changed": false}),
                "Nothing is installed.\n",
            ));
        }
        if !plan::confirm(context, &steps).await? {
            return Ok(CliOutput::declined());
        }

        // The further homes go first, because a purge of the first one deletes their table.
        let mut text = "Uninstalled. Restart your coding agents.\n".to_owned();
        let mut documents = Vec::new();
        for (name, plan) in plans {
            let report = plan.apply().await?;
            text += &report.kept_work;
            documents.push(json!({"name": name, "result": report.json}));
        }
        let mut report = first.apply().await?;
        text += &report.kept_work;
        if !self.purge && home.exists() {
            text += &format!(
                "Your keys and messages are kept in {}; --purge deletes them.\n",
                display_path(&home)
            );
        }
        if !documents.is_empty() {
            report.json["otherTeams"] = documents.into();
        }
        Ok(CliOutput::new(report.json, context.screen.wrap(&text)))
    }
}
