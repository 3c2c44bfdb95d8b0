//! `messaging daemon uninstall`.
//! Spec: §8.1 "Process"

use messaging_core::peer_text::terminal_safe;
use serde_json::json;

use crate::computer::control::service::{DaemonUserService, ServiceManager};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Remove the service file that `messaging daemon install` wrote
///
/// Prints the command that stops the service, but does not run it. messaging's folder is kept. A service file written by
/// anything else is not removed.
///
/// Examples:
///   messaging daemon uninstall
///   messaging daemon uninstall --print
///
/// See also: messaging daemon install, messaging daemon stop
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonUninstallArgs {
    /// Print the file's path instead of removing the file
    #[arg(long)]
    print: bool,
    /// Use this service manager [default: this system's]
    #[arg(long, value_enum, value_name = "MANAGER")]
    keeper: Option<ServiceManager>,
}

impl DaemonUninstallArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let service = DaemonUserService::of(context, self.keeper)?;
        let service_file_path = service.file.display().to_string();
        let is_installed = service.read_installed_file()?.is_some();
        let display_path = terminal_safe(&service_file_path);
        if self.print || !is_installed {
            let output_text = if is_installed {
                format!("{display_path}\n")
            } else {
                format!("{display_path}: not installed\n")
            };
            return Ok(CliOutput::new(
                json!({"file": service_file_path, "removed": false, "there": is_installed}),
                output_text,
            ));
        }
        service.remove()?;
        let stop_command = service.stop_command();
        let document = json!({"file": service_file_path, "removed": true, "there": true, "stop": stop_command});
        Ok(CliOutput::new(
            document,
            format!("{display_path}: removed\nTo stop it: {stop_command}\n"),
        ))
    }
}
