//! Runs the `tailscale` command, to make the phone page or a hosted relay reachable.
//! Spec: §11 "The phone page", §7 "TLS"

mod route;

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_runtime::program;
use messaging_runtime::program::quoted;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::process::Command;

use crate::context::CliContext;
use crate::error::CliError;
pub(crate) use route::TailscaleRoute;
use route::TailscaleServeConfig;

/// The Mac apps do not put their command on the `PATH`.
const MAC_APP: &str = "/Applications/Tailscale.app/Contents/MacOS/Tailscale";

/// The output of `tailscale status --json`.
#[derive(Deserialize)]
struct TailscaleStatus {
    #[serde(rename = "BackendState")]
    state: String,
    #[serde(rename = "Self")]
    own: Option<TailscaleNode>,
}

#[derive(Deserialize)]
struct TailscaleNode {
    #[serde(rename = "DNSName", default)]
    name: String,
}

/// The installed `tailscale` command.
pub(crate) struct TailscaleCli {
    program: PathBuf,
    /// The program as the person would type it.
    typed: &'static str,
    timeout: Duration,
}

/// A route that Tailscale does not serve yet.
pub(crate) struct PendingTailscaleRoute {
    tailscale: TailscaleCli,
    name: String,
    route: TailscaleRoute,
}

impl TailscaleCli {
    /// Finds the command. Errors: `not_found`.
    pub(crate) fn find(context: &CliContext) -> Result<Self, CliError> {
        let path = context.environment.path.as_deref().unwrap_or_default();
        let mac_app_path = PathBuf::from(MAC_APP);
        let timeout = context.timeout();
        match program::on_path(path, "tailscale") {
            Some(program) => Ok(Self { program, typed: "tailscale", timeout }),
            None if mac_app_path.is_file() => {
                Ok(Self { program: mac_app_path, typed: MAC_APP, timeout })
            }
            None => Err(CliError::new(
                Code::NotFound,
                "Tailscale is not installed; nothing was changed",
            )
            .with_remedy(
                "install it from https://tailscale.com/download, sign in, and run this again.",
            )),
        }
    }

    /// Returns this computer's DNS name. Errors: Tailscale is stopped or signed out.
    pub(crate) async fn name(&self) -> Result<String, CliError> {
        let status: TailscaleStatus = self.read(&["status", "--json"]).await?;
        if status.state != "Running" {
            let state = one_line(&status.state, 40);
            return Err(invalid_state_error(format!(
                "Tailscale is not connected ({state}); nothing was changed"
            ))
            .with_remedy(format!(
                "sign in with its app or `{} up`, and run this again.",
                self.typed
            )));
        }

        let is_valid = |name: &String| {
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
        };
        let name = status.own.map(|own| own.name.trim_end_matches('.').to_owned());
        name.filter(is_valid).ok_or_else(|| {
            invalid_state_error("Tailscale has no DNS name for this computer".to_owned())
                .with_remedy("turn on MagicDNS in Tailscale's admin console.")
        })
    }

    /// Plans to serve a route, which may replace our `earlier` one. Returns `None` if it is served already.
    ///
    /// Errors: the port serves something else, or would make the page public.
    pub(crate) async fn plan_route(
        self,
        name: String,
        route: TailscaleRoute,
        earlier: Option<&TailscaleRoute>,
    ) -> Result<Option<PendingTailscaleRoute>, CliError> {
        let serve_config = self.serve_config().await?;
        let port = route.port();
        let remedy = format!("see `{} serve status`, and turn that entry off.", self.typed);
        if matches!(route, TailscaleRoute::Page(_)) && serve_config.is_public(port) {
            let error_message =
                format!("Tailscale Funnel is on for port {port}, which would make the page public");
            return Err(invalid_state_error(error_message).with_remedy(remedy));
        }
        if !serve_config.has_room_for(&route)
            && !earlier.is_some_and(|earlier| serve_config.has_room_for(earlier))
        {
            return Err(invalid_state_error(format!(
                "Tailscale serves something else on port {port}"
            ))
            .with_remedy(remedy));
        }

        Ok((!serve_config.is_route_active(&name, &route)).then_some(PendingTailscaleRoute {
            tailscale: self,
            name,
            route,
        }))
    }

    async fn serve_config(&self) -> Result<TailscaleServeConfig, CliError> {
        let parsed_config: Option<TailscaleServeConfig> =
            self.read(&["serve", "status", "--json"]).await?;
        Ok(parsed_config.unwrap_or_default())
    }

    async fn read<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T, CliError> {
        let command_error = |why: &str| {
            let command = arguments.join(" ");
            invalid_state_error(format!(
                "`tailscale {command}` failed: {}",
                one_line(why.trim(), 300)
            ))
            .with_remedy("start Tailscale, and run this again.")
        };

        let output_future = self.command().args(arguments).stdin(Stdio::null()).output();
        match tokio::time::timeout(self.timeout, output_future).await {
            Ok(Ok(output)) if output.status.success() => serde_json::from_slice(&output.stdout)
                .map_err(|_| command_error("its output is not the expected JSON")),
            Ok(Ok(output)) => Err(command_error(&String::from_utf8_lossy(&output.stderr))),
            Ok(Err(error)) => Err(command_error(&error.to_string())),
            Err(_) => Err(command_error("it did not answer")),
        }
    }

    /// Runs a change on the person's terminal, because it may print a link and wait. Returns whether it succeeded.
    async fn run_interactive(&self, arguments: &[String]) -> bool {
        let status = self.command().args(arguments).stdout(std::io::stderr()).status().await;
        status.is_ok_and(|status| status.success())
    }

    fn command(&self) -> Command {
        let mut command =
            Command::from(messaging_runtime::program::command(self.program.as_os_str()));
        // Without this variable, the Mac app may open its window instead.
        command.env("TAILSCALE_BE_CLI", "1").kill_on_drop(true);
        command
    }
}

impl PendingTailscaleRoute {
    /// Describes the change for a plan.
    pub(crate) fn describe_step(&self) -> String {
        format!("Run: {}", format_command_line(self.tailscale.typed, &self.route.enable_args()))
    }

    /// Has Tailscale serve the route.
    pub(crate) async fn apply(&self) -> Result<(), CliError> {
        let Self { tailscale, name, route } = self;
        if !tailscale.run_interactive(&route.enable_args()).await {
            let command = privileged_command_line(tailscale.typed, &route.enable_args());
            return Err(invalid_state_error("Tailscale refused the change".to_owned())
                .with_remedy(format!("run `{command}`, and then this command again.")));
        }

        // The command also exits with 0 after saying that an admin must enable the feature.
        if !tailscale.serve_config().await?.is_route_active(name, route) {
            return Err(invalid_state_error(format!(
                "Tailscale does not serve port {} yet",
                route.port()
            ))
            .with_remedy("follow its instructions above, and run this again."));
        }
        Ok(())
    }
}

/// Turns our route off, unless another entry has replaced it. On failure, prints the command for the person.
pub(crate) async fn close_route(context: &CliContext, route: Option<TailscaleRoute>) {
    let Some(route) = route else { return };
    let tailscale = TailscaleCli::find(context);
    if let Ok(tailscale) = &tailscale
        && let Ok(served) = tailscale.serve_config().await
        && (!served.forwards_route(&route)
            || tailscale.run_interactive(&route.disable_args()).await)
    {
        return;
    }

    let command = privileged_command_line(
        tailscale.map_or("tailscale", |tailscale| tailscale.typed),
        &route.disable_args(),
    );
    let port = route.port();
    context.print_to_stderr(&format!(
        "Warning: Tailscale may still forward port {port}. Run: {command}\n"
    ));
}

fn format_command_line(program: &str, arguments: &[String]) -> String {
    arguments.iter().fold(program.to_owned(), |line, word| line + " " + &quoted(word))
}

fn privileged_command_line(program: &str, arguments: &[String]) -> String {
    let prefix = if cfg!(windows) { "" } else { "sudo " };
    format!("{prefix}{}", format_command_line(program, arguments))
}

fn invalid_state_error(message: String) -> CliError {
    CliError::new(Code::InvalidState, message)
}
