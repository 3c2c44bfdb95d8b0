//! `messaging daemon repair`.
//! Spec: §8.8, §11

use messaging_core::json;
use serde_json::Value;

use crate::computer::control;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Repair a damaged database while the daemon is stopped
///
/// Copies all readable data to a new database, and keeps the old one as messaging.db.damaged-<time>. An undamaged
/// database is not changed.
///
/// Examples:
///   messaging daemon repair
///   messaging daemon repair --json
///
/// See also: messaging doctor, messaging snapshot
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonRepairArgs {}

/// The maximum size of the daemon's repair report, in bytes.
const REPORT_BYTES: usize = 65_536;

impl DaemonRepairArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let flags = ["--repair".to_owned()];
        let repair_output = context
            .with_progress(
                "reading the database",
                control::run_offline_maintenance(context, &flags),
            )
            .await?;
        let repair_report = json::parse(&repair_output, REPORT_BYTES).map_err(|_| {
            CliError::local_failure("the repair reported no result", "run `messaging doctor`.")
        })?;
        let text = repair_summary(&repair_report);
        Ok(CliOutput::new(repair_report, text))
    }
}

fn repair_summary(told: &Value) -> String {
    if told["repaired"] != true {
        return "the database is not damaged; nothing was changed\n".to_owned();
    }
    let mut text = match told["rows"].as_u64() {
        Some(rows) => format!("{rows} rows recovered"),
        None => "finished an interrupted repair".to_owned(),
    };
    let lost_tables: Vec<&str> =
        told["lost"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if !lost_tables.is_empty() {
        text += &format!("; rows were lost from: {}", lost_tables.join(", "));
    }
    if let Some(aside) = told["aside"].as_str() {
        text += &format!("\nthe old database is kept as {aside}");
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn repair_summary_reports_recovered_rows_losses_and_the_old_database() {
        assert_eq!(
            repair_summary(&json!({"repaired": false})),
            "the database is not damaged; nothing was changed\n"
        );
        let aside = "messaging.db.damaged-7";
        assert_eq!(
            repair_summary(
                &json!({"repaired": true, "rows": 5, "lost": ["inbox", "sent"], "aside": aside})
            ),
            "5 rows recovered; rows were lost from: inbox, sent\nthe old database is kept as messaging.db.damaged-7\n"
        );
        assert_eq!(
            repair_summary(&json!({"repaired": true, "aside": aside, "resumed": true})),
            "finished an interrupted repair\nthe old database is kept as messaging.db.damaged-7\n"
        );
    }
}
