//! `messaging daemon install`.
//! Spec: §8.1 "Process"

use messaging_core::peer_text::terminal_safe;
use serde_json::json;

use crate::computer::control::service::{DaemonUserService, ServiceManager};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Start the daemon at login, through systemd, launchd or the Startup folder
///
/// Writes the service file and shows the command that starts the service; `messaging init` does both. Each messaging folder gets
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
        let service_file_path = service.file.display().to_string();
        if self.print {
            return Ok(CliOutput::new(
                json!({"file": service_file_path, "text": service.text}),
                service.text,
            ));
        }
        let must_reload = service.must_reload(service.read_installed_file()?.as_deref());
        let was_written = service.install()?;
        let status_label = if was_written { "written" } else { "already installed" };
        let start_command = service.start_command();
        let unload_hint = if must_reload {
            format!("To unload the earlier file, first run: {}\n", service.stop_command())
        } else {
            String::new()
        };
        let output_text = format!(
            "{}: {status_label}\n{unload_hint}To start it: {start_command}\n{}\n",
            terminal_safe(&service_file_path),
            service.manager.describe_logout_effect()
        );
        Ok(CliOutput::new(
            json!({"file": service_file_path, "written": was_written, "start": start_command}),
            output_text,
        ))
    }
}
