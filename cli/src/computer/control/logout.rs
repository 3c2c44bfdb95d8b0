//! Warns that logging out ends what others rely on, and offers systemd's lingering.
//! Spec: §8.1 "Process"

use std::path::Path;
use std::process::Command;

use messaging_actions::shares_file::SharesFile;
use messaging_runtime::hosting::HostedRelayConfig;

use crate::computer::control::service::{DaemonUserService, ServiceManager};
use crate::computer::home::keyring;
use crate::context::CliContext;
use crate::terminal::prompt;

/// Says what a logout would end, if lingering would prevent that.
pub(crate) fn logout_warning(context: &CliContext) -> Option<String> {
    let service_names = hosted_services(&context.home().ok()?);
    let service = DaemonUserService::of(context, None)
        .ok()
        .filter(|service| service.manager == ServiceManager::Systemd)?;
    service.read_installed_file().ok()??;

    let ends_at_logout = !service_names.is_empty() && service.ends_at_logout(&context.environment);
    ends_at_logout.then(|| format!("logging out ends {}", service_names.join(" and ")))
}

/// Shows the warning. Returns whether there is one.
pub(crate) fn warn_of_logout(context: &CliContext) -> bool {
    let Some(warning) = logout_warning(context) else { return false };
    context
        .print_to_stderr(&format!("Warning: {warning}. `loginctl enable-linger` prevents that.\n"));
    true
}

/// Shows the warning, and offers the fix. Lingering applies to all of the user's services, so `--yes` does not turn it on.
pub(crate) async fn offer_lingering(context: &CliContext) {
    if !warn_of_logout(context) || context.globals.yes || context.globals.json || !prompt::can_ask()
    {
        return;
    }

    let mut question =
        "Run it now. Your services then start at boot, and outlive your sessions.".to_owned();
    if context.home().is_ok_and(|home| keyring::is_pointer(&home.join(keyring::IDENTITY))) {
        question += " After a reboot the daemon waits until you unlock your keyring, unless you run `messaging identity migrate --to file`.";
    }
    if prompt::confirm(&question).await.unwrap_or(false)
        && !Command::new("loginctl")
            .arg("enable-linger")
            .status()
            .is_ok_and(|status| status.success())
    {
        context.print_to_stderr("That failed. Run `sudo loginctl enable-linger $USER`.\n");
    }
}

fn hosted_services(home: &Path) -> Vec<&'static str> {
    let offers = messaging_worker::offer::OffersFile::read_added(home);
    let service_states = [
        (HostedRelayConfig::read(home).is_some(), "your team's relay"),
        (home.join("web/settings.json").exists(), "the phone's page"),
        (offers.is_ok_and(|file| !file.offers.is_empty()), "your offers"),
        (!SharesFile::names(home).is_empty(), "your shares"),
    ];
    service_states.into_iter().filter_map(|(is_on, name)| is_on.then_some(name)).collect()
}
