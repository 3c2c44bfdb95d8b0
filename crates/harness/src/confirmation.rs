//! Says how the harness that runs this MCP server can have its person confirm a held message.
//! Spec: §11 "Confirming in the window"
//!
//! A prompt that a harness may skip is no evidence, so there are only two routes.

use messaging_ipc::methods::held::ModelRun;
use messaging_runtime::ancestry::ProcessAncestry;

use crate::caller::is_started_by_window;
use crate::table::Harness;
use crate::version::HarnessVersion;

/// Earlier versions ignore the mark on a tool, or show its arguments as escaped JSON.
const OLDEST_WITH_DIALOG: HarnessVersion = HarnessVersion(2, 1, 358);

/// Whether this process's parent is a Claude Code window, which lets nobody but its person run a marked tool.
/// `client` and `version` are what the MCP client says of itself.
#[must_use]
pub fn has_dialog(harness: Harness, client: &str, version: &str) -> bool {
    // An app that embeds Claude Code answers the dialog by itself.
    harness == Harness::ClaudeCode
        && client == harness.name()
        && std::env::var("CLAUDE_CODE_ENTRYPOINT").is_ok_and(|entry| entry == "cli")
        && HarnessVersion::find(version, OLDEST_WITH_DIALOG)
            .is_some_and(|version| version >= OLDEST_WITH_DIALOG)
        && model_run(Some(harness)) == ModelRun::Window
        && ProcessAncestry::current().is_some_and(|family| is_started_by_window(&family))
}

/// Returns how the harness above this process runs.
#[must_use]
pub fn model_run(harness: Option<Harness>) -> ModelRun {
    let host = ProcessAncestry::current().and_then(|family| family.host());
    let is_headless = harness.zip(host).is_some_and(|(harness, host)| match harness {
        Harness::Codex => (harness.row().hooks.is_script)(host),
        _ => (harness.row().hooks.is_headless)(host),
    });
    if is_headless { ModelRun::Headless } else { ModelRun::Window }
}
