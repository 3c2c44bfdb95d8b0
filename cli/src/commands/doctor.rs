//! `messaging doctor`.
//! Spec: §11

mod fix;

use serde_json::{Value, json};

use crate::computer::health::{DoctorCheck, DoctorCheckStatus, run_checks_of_every_team};
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::people::account::staging;
use crate::terminal::pager;
use crate::terminal::render::CliOutput;

/// Find problems in this device's setup, and suggest a fix
///
/// Checks messaging's folder, the daemon, the relay, a tau address, and each coding harness that is set up for you or for the
/// current project, in every team that you are in. Problems come last, the worst first. Exits with status 9 if a check fails; warnings do not count.
///
/// Examples:
///   messaging doctor
///   messaging doctor --fix
///   messaging doctor --json
///
/// See also: messaging status, messaging daemon logs, messaging config check
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DoctorArgs {
    /// First repeat each harness's setup with its earlier options, and rebuild a hosted relay's damaged database, after showing the plan; only you can do this
    #[arg(long)]
    fix: bool,
    /// Keep the checks in their own order, and show them in a pager
    #[arg(long)]
    full: bool,
}

impl DoctorArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        if self.fix && !fix::run(context).await? {
            return Ok(CliOutput::declined());
        }
        staging::note_staged_sign_in(context).await;
        Ok(self.build_report(context, &run_checks_of_every_team(context).await?))
    }

    fn build_report(&self, context: &CliContext, checks: &[DoctorCheck]) -> CliOutput {
        let has_failure = checks.iter().any(|check| check.state == DoctorCheckStatus::Fail);
        let mut ordered_checks: Vec<_> = checks.iter().collect();
        if !self.full {
            ordered_checks.sort_by_key(|check| check.sort_rank());
        }

        let indent = if self.full { "      " } else { "" };
        let mut text = String::new();
        for check in ordered_checks {
            text += &check.render_line(&context.screen);
            if let Some(next) = &check.next {
                text += &context.screen.wrap(&format!("{indent}Next: {next}\n"));
            }
        }
        if self.full && !context.globals.json && pager::show(context, &text) {
            text.clear();
        }
        let checks: Vec<Value> = checks.iter().map(DoctorCheck::to_json).collect();
        let report = CliOutput::new(json!({"ok": !has_failure, "checks": checks}), text);
        CliOutput {
            exit: if has_failure { CliExitCode::Unwell } else { CliExitCode::Done },
            ..report
        }
    }
}
