//! `messaging keep-history`.
//! Spec: §11 "Answers"

use messaging_core::code::Code;
use messaging_harness::setup::retention::{KEPT_DAYS, RetentionRule};
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::harness_setup::errors::to_cli_error;
use crate::history_retention;
use crate::render::CliOutput;
use crate::render::path::display_path;

/// Keep Claude Code's conversations for a year
///
/// Claude Code deletes a conversation after 30 days, and `messaging why` then cannot explain its lines. This sets
/// cleanupPeriodDays to 365 in your Claude Code settings. It never lowers that number, and needs no other set-up.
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
        let file = display_path(&retention.file);
        let report = |days: u64, changed: bool, text: String| {
            CliOutput::new(json!({"done": true, "changed": changed, "days": days}), text)
        };

        let Some(days) = retention.short_period() else {
            return match retention.rule {
                RetentionRule::Days(days) => Ok(report(
                    days,
                    false,
                    format!("Claude Code already keeps conversations for {days} days.\n"),
                )),
                RetentionRule::Managed(path) => {
                    let message = format!(
                        "your administrator has set cleanupPeriodDays in {}, so nothing was changed",
                        display_path(&path)
                    );
                    Err(CliError::new(Code::Forbidden, message)
                        .with_remedy("ask them for a longer period."))
                }
                _ => Err(CliError::usage(
                    format!(
                        "cleanupPeriodDays in {file} is not a number of days, so nothing was changed"
                    ),
                    "correct it there, as in \"cleanupPeriodDays\": 365.",
                )),
            };
        };

        let offer = history_retention::describe_offer(&retention, days);
        if !context.confirm(&format!("{offer} This keeps them for a year.")).await? {
            return Ok(CliOutput::declined());
        }
        // The file may have changed while the question waited.
        history_retention::read(context)?.extend().map_err(to_cli_error)?;
        Ok(report(
            KEPT_DAYS,
            true,
            format!(
                "Claude Code now keeps conversations for a year.\nThe setting is cleanupPeriodDays in {file}.\n"
            ),
        ))
    }
}
