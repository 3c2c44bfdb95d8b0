//! `messaging share list`, and the shares in `messaging status`.
//! Spec: §11 "Shares"

use messaging_share::RunnerSettings;
use serde_json::json;

use super::describe_files;
use crate::agents::shares::{ListedShare, OFF};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, safe_line};

pub(super) async fn run(context: &CliContext) -> Result<CliOutput, CliError> {
    let shares = ListedShare::fetch_all(context, &context.connect().await?).await?;
    let mut table = OutputTable::new(
        &["NAME", "HARNESS", "WAITING", "WITH", "FILES", "PROVIDER"],
        "This device has no shares. Create one with `messaging share`.",
    );
    let mut notes = Vec::new();
    for share in &shares {
        let runner = share.runner.as_ref();
        let mut provider = runner.map(RunnerSettings::describe_provider);
        // A terminal would cut the column before the region and model.
        if let Some(provider) = provider.take_if(|_| context.screen.tty) {
            notes.push(safe_line(&format!("{} uses {provider}.", share.name)));
        }
        notes.extend(share.warnings.iter().map(|warning| safe_line(warning)));

        table.add_row([
            TableCell::new(share.name.as_str()),
            TableCell::new(runner.map_or("", |runner| runner.harness.name())),
            TableCell::new(share.waiting().to_string()),
            TableCell::new(&share.askers),
            TableCell::new(runner.map_or(OFF.to_owned(), |runner| describe_files(&runner.files))),
            TableCell::new(provider.unwrap_or_default()),
        ]);
    }

    let document = json!({"shares": shares.iter().map(ListedShare::to_json).collect::<Vec<_>>()});
    let output = CliOutput::new(document, table.render(&context.screen));
    Ok(if notes.is_empty() { output } else { output.with_note(notes.join("\n")) })
}
