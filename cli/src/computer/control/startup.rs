//! The daemon step of `init`: starts the daemon now, and makes it start after a reboot.
//! Spec: §8.1 "Process"

use std::path::Path;
use std::time::Duration;

use messaging_actions::shares_file::SharesFile;
use messaging_web::WebSettings;

use crate::agents::offers::offer_names;
use crate::computer::control;
use crate::computer::control::service::DaemonUserService;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt::plan::explanation;
use crate::terminal::render;
use crate::terminal::render::path::display_path;

/// The plan for starting the daemon.
pub(crate) struct DaemonStartupPlan {
    pub(crate) is_running: bool,
    /// The user service, or why there is none.
    service: Result<DaemonUserService, String>,
    must_install: bool,
    /// Whether the running daemon must restart, so that launchd reads the new service file.
    must_restart: bool,
    /// The offers and the phone page that start with the daemon, if it is stopped.
    pub(crate) resumed: Vec<String>,
}

impl DaemonStartupPlan {
    /// Inspects the daemon and its service, and plans the step.
    ///
    /// Errors: if a supervising host runs the daemon.
    pub(crate) async fn plan(context: &CliContext, wants_service: bool) -> Result<Self, CliError> {
        let is_running = control::is_running(context).await?;
        let service_lookup = DaemonUserService::of(context, None)
            .and_then(|service| Ok((service.read_installed_file()?, service)));
        let is_rewritten = service_lookup
            .as_ref()
            .is_ok_and(|(installed, service)| service.must_reload(installed.as_deref()));
        let (service, must_install) = match service_lookup {
            Ok((Some(text), service)) if text == service.text && service.is_enabled() => {
                (Ok(service), false)
            }
            _ if !wants_service => (Err("--no-service".to_owned()), false),
            Ok((_, service)) => match service.check_manager() {
                Ok(()) => (Ok(service), true),
                Err(cause) => (Err(cause), false),
            },
            Err(fault) => (Err(fault.message.into_owned()), false),
        };
        let must_restart = is_running && must_install && is_rewritten;

        let resumed_remote_access =
            if is_running { Vec::new() } else { describe_remote_access(&context.home()?) };
        Ok(Self { is_running, service, must_install, must_restart, resumed: resumed_remote_access })
    }

    /// Describes the planned steps.
    pub(crate) fn steps(&self) -> Vec<String> {
        let file = if self.must_install { self.service_file() } else { None };
        let install_steps = file.map(|file| {
            [
                "Install a user service that starts the daemon at login".to_owned(),
                explanation(&display_path(file)),
            ]
        });
        install_steps
            .into_iter()
            .flatten()
            .chain((!self.is_running).then(|| "Start the daemon".to_owned()))
            .chain(self.resumed.iter().map(|what| format!("Resume {what}")))
            .chain(self.must_restart.then(|| {
                "Restart the daemon, so that launchd reads the new service file".to_owned()
            }))
            .collect()
    }

    /// Installs the service and starts the daemon. A service that fails is reported, and the daemon runs without it.
    pub(crate) async fn apply(&mut self, context: &CliContext) -> Result<(), CliError> {
        if self.must_install
            && let Ok(service) = &self.service
        {
            let installed = service.install().map_err(|fault| fault.message.into_owned());
            if let Err(cause) = installed.and_then(|_| service.enable()) {
                self.service = Err(cause);
            }
        }
        if self.must_restart {
            control::stop(context).await?;
        }
        self.start(context).await
    }

    /// Starts the daemon unless it is running. Prefers the service, which restarts it after a
    /// crash.
    pub(crate) async fn start(&self, context: &CliContext) -> Result<(), CliError> {
        if !control::is_running(context).await?
            && let Ok(service) = &self.service
        {
            match service.start() {
                Ok(()) => wait_for_daemon(context).await?,
                Err(cause) => context.print_note(&format!(
                    "Warning: the daemon starts outside its service this time, because {cause}"
                )),
            }
        }
        // If the service failed to start the daemon, this direct start fails too and reports why.
        context
            .with_progress("starting the daemon", control::start(context, START_TIMEOUT))
            .await
            .map(drop)
    }

    /// Starts the stopped daemon as the next login will: by its service, if it has one.
    pub(crate) async fn start_as_at_login(&self, context: &CliContext) -> Result<(), CliError> {
        let Ok(service) = &self.service else { return self.start(context).await };
        if service.start().is_ok() {
            wait_for_daemon(context).await?;
        }
        if control::is_running(context).await? {
            return Ok(());
        }
        Err(CliError::local_failure(
            "the service did not start the daemon",
            "see `messaging daemon logs`.",
        ))
    }

    /// Whether the service starts the daemon at boot, when no keyring is unlocked yet.
    pub(crate) fn starts_before_login(&self, context: &CliContext) -> bool {
        self.service.as_ref().is_ok_and(|service| !service.ends_at_logout(&context.environment))
    }

    pub(crate) fn service_file(&self) -> Option<&Path> {
        self.service.as_ref().ok().map(|service| service.file.as_path())
    }

    /// Returns a note if the service stops at logout.
    pub(crate) fn logout_note(&self, context: &CliContext) -> Option<&'static str> {
        let service = self
            .service
            .as_ref()
            .ok()
            .filter(|service| service.ends_at_logout(&context.environment))?;
        Some(service.manager.describe_logout_effect())
    }

    /// Describes how the daemon starts after a reboot.
    pub(crate) fn describe_autostart(&self) -> String {
        match &self.service {
            Ok(_) => "running; a user service starts it at login".to_owned(),
            Err(why) => {
                format!("running without a service ({why}); agents start it after a reboot")
            }
        }
    }
}

/// Waits a few seconds at most for the service to start the daemon.
pub(super) async fn wait_for_daemon(context: &CliContext) -> Result<(), CliError> {
    for _ in 0..MAX_SERVICE_POLLS {
        if control::is_running(context).await? {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Describes the home's settings that let another device run commands here.
fn describe_remote_access(home: &Path) -> Vec<String> {
    let page = WebSettings::read(home).ok().flatten();
    let phone_page_text =
        page.map(|settings| format!("the phone page at {}", render::safe_line(&settings.url())));
    offer_names(home)
        .iter()
        .map(|name| format!("the offer {name}"))
        .chain(SharesFile::names(home).iter().map(|name| format!("the share {name}")))
        .chain(phone_page_text)
        .collect()
}

/// How long a daemon may take to start.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(10);
/// The polling interval and the number of polls while the service starts the daemon.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const MAX_SERVICE_POLLS: u32 = 120;
