//! `messaging daemon install`.
//! Spec: §8.1 "Process"

use messaging_core::peer_text::terminal_safe;
use serde_json::json;

use super::service::{DaemonUserService, ServiceManager};
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::CliOutput;

/// Start the daemon at login, through systemd, launchd or the Startup folder
///
/// Writes the service file and shows the command that starts the service; `messaging init` does both. Each home gets
/// its own service. A service file that this command did not write is never overwritten.
///
/// Examples:
///   messaging daemon install
///   messaging daemon install --print
///
/// See also: messaging daemon uninstall, messaging daemon start
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonInstallArgs {
    /// Print the file instead of writing it
    #[arg(long)]
    print: bool,
    /// Use this service manager [default: this system's]
    #[arg(long, value_enum, value_name = "MANAGER")]
    keeper: Option<ServiceManager>,
}

impl DaemonInstallArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let service = DaemonUserService::of(context, self.keeper)?;
        let shown = service.file.display().to_string();
        if self.print {
            return Ok(CliOutput::new(json!({"file": shown, "text": service.text}), service.text));
        }
        let must_reload = service.must_reload(service.installed()?.as_deref());
        let written = service.install()?;
        let word = if written { "written" } else { "already installed" };
        let start = service.start_command();
        let unload = if must_reload {
            format!("To unload the earlier file, first run: {}\n", service.stop_command())
        } else {
            String::new()
        };
        let said = format!(
            "{}: {word}\n{unload}To start it: {start}\n{}\n",
            terminal_safe(&shown),
            service.manager.at_logout()
        );
        Ok(CliOutput::new(json!({"file": shown, "written": written, "start": start}), said))
    }
}
