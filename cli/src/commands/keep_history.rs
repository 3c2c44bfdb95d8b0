//! `messaging keep-history`.
//! Spec: §11 "Answers"

use messaging_core::code::Code;
use messaging_harness::setup::retention::{DEFAULT_DAYS, KEPT_DAYS, RetentionRule};
use serde_json::json;

use crate::computer::harness_setup::errors::to_cli_error;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_path;
use crate::why::history_retention;

/// Keep Claude Code's conversations for a year
///
/// Claude Code deletes a conversation after 30 days, and `messaging why` then cannot explain its lines. This sets
/// cleanupPeriodDays to 365 in your Claude Code settings. It never lowers that number, and needs no other set-up.
/// It fails and names the file if Claude Code rejects your settings, or if a project or an administrator sets a shorter period.
/// Codex keeps its conversations until you delete them.
///
/// Examples:
///   messaging keep-history
///   messaging keep-history --yes
///
/// See also: messaging why, messaging doctor
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct KeepHistoryArgs {}

impl KeepHistoryArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let retention = history_retention::read(context)?;
        if let RetentionRule::Managed(managed) = &retention.rule {
            if managed.days >= KEPT_DAYS {
                return Ok(report_unchanged(managed.days));
            }
            let message = format!(
                "your administrator has set cleanupPeriodDays to {} in {}, so nothing was changed",
                managed.days,
                display_path(&managed.file)
            );
            return Err(CliError::new(Code::Forbidden, message)
                .with_remedy("ask them for a longer period."));
        }
        if let Some(rejected) = history_retention::find_rejection(context, &retention).await {
            let (problem, next) = history_retention::describe_rejection(&rejected);
            return Err(CliError::usage(format!("{problem}, so nothing was changed"), next));
        }

        let file = display_path(&retention.file);
        let days = if let RetentionRule::Days(days) = retention.rule { days } else { DEFAULT_DAYS };
        let output = if days >= KEPT_DAYS {
            report_unchanged(days)
        } else {
            let offer = history_retention::describe_offer(&retention, days);
            if !context.confirm(&format!("{offer} This keeps them for a year.")).await? {
                return Ok(CliOutput::declined());
            }
            // The file may have changed while the question waited.
            history_retention::read(context)?.extend().map_err(to_cli_error)?;
            CliOutput::new(
                json!({"done": true, "changed": true, "days": KEPT_DAYS}),
                format!(
                    "Claude Code now keeps conversations for a year.\nThe setting is cleanupPeriodDays in {file}.\n"
                ),
            )
        };

        if let Some((problem, next)) = history_retention::describe_shorter_projects(context) {
            let message = format!("{file} keeps conversations for at least a year, but {problem}");
            return Err(CliError::new(Code::InvalidState, message).with_remedy(next));
        }
        Ok(output)
    }
}

fn report_unchanged(days: u64) -> CliOutput {
    CliOutput::new(
        json!({"done": true, "changed": false, "days": days}),
        format!("Claude Code already keeps conversations for {days} days.\n"),
    )
}
