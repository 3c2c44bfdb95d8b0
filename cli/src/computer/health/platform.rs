//! Checks what depends on this computer: the home's file system, the service, a hosted relay, and macOS's permissions.
//! Spec: §11

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;

use messaging_core::code::Code;
use messaging_ipc::shapes::{Cause, DaemonStatus, RelayState};
use messaging_runtime::hosting::HostedRelayConfig;
use messaging_runtime::protected_folders::{FolderAccess, ProtectedFoldersFile};
use messaging_web::WebSettings;

use crate::agents::offers;
use crate::computer::config_file::ConfigFile;
use crate::computer::control::logout;
use crate::computer::control::service::DaemonUserService;
use crate::computer::health::{DoctorCheck, network};
use crate::computer::protected_folders;
use crate::context::CliContext;
use crate::people::team::hosted_relay::database::BrokenRelayDatabase;
use crate::people::team::hosted_relay::{address, probe};
use crate::people::team::reach;
use crate::remedy::REBUILD_RELAY;
use crate::terminal::render::path::display_path;

const HOST_AGAIN: &str = "run `messaging team host`, with the same address as before.";

/// Returns the checks that apply here. `status` is the daemon's, if it runs.
pub(super) async fn run_platform_checks(
    context: &CliContext,
    home: &Path,
    status: Option<&DaemonStatus>,
) -> Vec<DoctorCheck> {
    let read_setting = |path: &[&str]| ConfigFile::read(home).ok()?.get(path).ok()?;
    let is_cut_off = status.is_some_and(|status| {
        status.relay.url.is_some() && status.relay.state != RelayState::Connected
    });
    let has_relay_answered = status.is_some_and(|status| {
        status.identity.is_none()
            || matches!(
                status.relay_cause,
                Some(Cause::TurnedAway | Cause::Clock | Cause::RosterForked | Cause::Behind)
            )
    });

    let mut checks = Vec::new();
    let service = DaemonUserService::of(context, None).ok().and_then(|service| {
        match service.read_installed_file() {
            Ok(text) => Some((text?, service)),
            // The person maintains this file.
            Err(_) if std::fs::read(&service.file).is_ok() => None,
            Err(fault) => {
                checks.push(DoctorCheck::warn("service", fault.message, fault.remedy));
                None
            }
        }
    });
    checks.extend(
        shared_home_warning(home).map(|found| {
            DoctorCheck::warn("filesystem", found, LOCAL_HOME).with_code("shared_home")
        }),
    );
    checks.extend(service.as_ref().map(|(text, service)| check_installed_service(text, service)));
    checks.extend(network::check_network_variables(context, home, service.is_some()));
    checks.extend(network::check_classical_tls(home));
    checks.extend(logout::logout_warning(context).map(|warning| {
        DoctorCheck::warn("service", warning, "run `loginctl enable-linger`.")
            .with_code("ends_at_logout")
    }));

    let relay = status.and_then(|status| status.relay.url.as_ref());
    let read_error = HostedRelayConfig::read_error(home);
    if let Some(error) = &read_error {
        let message = format!("{error}, so the relay does not start");
        checks.push(DoctorCheck::fail("host", message, HOST_AGAIN).with_code("host_damaged"));
    }
    let broken_database = BrokenRelayDatabase::find(home);
    checks.extend(broken_database.as_ref().map(|database| {
        DoctorCheck::fail("host", database.problem, REBUILD_RELAY).with_code("relay_database_lost")
    }));
    match HostedRelayConfig::read(home) {
        Some(hosting) if status.is_some() && broken_database.is_none() => {
            checks.extend(check_hosted_route(home, &hosting));
            if !reach::has_no_address(&hosting.relay) {
                checks.push(check_hosted_relay(home, &hosting).await);
            }
        }
        Some(_) => {}
        None if read_error.is_some() => {}
        None if is_cut_off && HostedRelayConfig::stopped(home, relay).is_some() => checks.push(
            DoctorCheck::fail(
                "host",
                "this computer has stopped hosting the relay",
                "run `messaging team host`.",
            )
            .with_code("host_stopped"),
        ),
        None if is_cut_off
            && !has_relay_answered
            && status.is_none_or(|status| status.has_hosted_relay.is_none())
            && read_setting(&["relayKey"]).is_some()
            && read_setting(&["relayRoute"]).is_none() =>
        {
            checks.push(DoctorCheck::warn(
                "host",
                "if the relay gives no answer, its computer may be asleep, or its address may \
                 have changed",
                format!(
                    "ask its host to run `messaging doctor`. Your messages wait in the outbox. If \
                     this is the host, restored from a backup, {HOST_AGAIN}"
                ),
            ))
        }
        None => {}
    }

    checks.extend(check_folder_access(context, home));
    if cfg!(target_os = "macos") && is_cut_off && service.is_some() {
        let message =
            "macOS 15 and later keep a launchd agent off the local network until you allow it";
        checks.push(DoctorCheck::warn(
            "network",
            message,
            "see System Settings > Privacy & Security > Local Network.",
        ));
    }
    if cfg!(target_os = "macos") && read_setting(&["notify", "desktop"]) == Some(true.into()) {
        checks.push(DoctorCheck::ok(
            "notifications",
            "on; macOS shows them only if Script Editor may notify",
        ));
    }
    checks
}

/// Warns about the protected folders that the phone page or an offer needs, and the daemon has not read.
fn check_folder_access(context: &CliContext, home: &Path) -> Option<DoctorCheck> {
    let has_web_settings = matches!(WebSettings::read(home), Ok(Some(_)));
    if !has_web_settings && offers::offer_names(home).is_empty() {
        return None;
    }

    let mut file = ProtectedFoldersFile::read(home);
    for folder in protected_folders::needed_folders(context, home) {
        file.folders.entry(folder).or_insert(FolderAccess::Unanswered);
    }
    let problem = protected_folders::describe_blocked_folders(&file)?;
    Some(
        DoctorCheck::warn("folders", problem, protected_folders::REMEDY)
            .with_code("folder_protected"),
    )
}

fn check_installed_service(text: &str, service: &DaemonUserService) -> DoctorCheck {
    let file = display_path(&service.file);
    if !service.starts_this_program(text) {
        let message = format!(
            "{file} does not start {}; its path may not survive an upgrade",
            display_path(&service.program)
        );
        return DoctorCheck::warn("service", message, "run `messaging init` again.")
            .with_code("service_outdated");
    }

    if !service.is_enabled() {
        let message = format!("{file} is not enabled, so the daemon does not start at login");
        let remedy = format!("run `{}`.", service.start_command());
        return DoctorCheck::warn("service", message, remedy).with_code("service_disabled");
    }
    DoctorCheck::ok("service", file)
}

/// Checks that the hosted relay is listening and that this computer still has its address.
async fn check_hosted_relay(home: &Path, hosting: &HostedRelayConfig) -> DoctorCheck {
    let listen_address = hosting.listen;
    if TcpListener::bind((listen_address.ip(), 0))
        .is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
    {
        let remedy = "reconnect to that network, or run `messaging team host --address NEW`.";
        // Members who have taken the route do not need the address.
        let make_check =
            if hosting.rendezvous.is_some() { DoctorCheck::warn } else { DoctorCheck::fail };
        return make_check(
            "host",
            format!("this computer no longer has the address {}", listen_address.ip()),
            remedy,
        )
        .with_code("address_missing");
    }
    match TcpListener::bind(listen_address) {
        Err(_) => match probe::check_public_reachability(home, hosting).await {
            Some(problem) => {
                DoctorCheck::warn("host", problem, probe::REMEDY).with_code("address_unreachable")
            }
            None => DoctorCheck::ok("host", format!("the relay listens on {listen_address}")),
        },
        Ok(_) => relay_not_running("host", home),
    }
}

/// Checks that members can reach the hosted relay by its route, if it has one.
fn check_hosted_route(home: &Path, hosting: &HostedRelayConfig) -> Option<DoctorCheck> {
    let id = "rendezvous";
    let servers = reach::server_name(hosting.rendezvous.as_ref()?);
    let status = HostedRelayConfig::endpoint(home).read_status();
    if !status.is_some_and(|status| address::is_address_in_use(status.listener)) {
        return Some(relay_not_running(id, home));
    }

    Some(match probe::check_rendezvous(home) {
        Ok(()) => DoctorCheck::ok(id, format!("the relay is connected to {servers}")),
        Err(fault) => {
            let code = if fault.code == Code::RelayUnavailable {
                "rendezvous_unreachable"
            } else {
                "route_changed"
            };
            DoctorCheck::fail(id, fault.message, fault.remedy).with_code(code)
        }
    })
}

fn relay_not_running(id: &'static str, home: &Path) -> DoctorCheck {
    let remedy = format!("see {}.", display_path(&HostedRelayConfig::log(home)));
    DoctorCheck::fail(id, "the hosted relay is not running", remedy)
}

/// The remedy for a home on a shared file system.
pub(crate) const LOCAL_HOME: &str = "keep messaging's folder on a local disk, for example with \
                                     `export MESSAGING_HOME=/var/tmp/$USER-messaging` in your \
                                     shell's profile.";

/// Describes the risk of a home on a network or FUSE file system.
pub(crate) fn shared_home_warning(home: &std::path::Path) -> Option<String> {
    let kind = messaging_runtime::files::shared_kind(home)?;
    Some(format!(
        "messaging's folder is on a shared file system ({kind}), where only one computer can use \
         it and its database may be damaged"
    ))
}
