//! Checks the health of an installation, for `doctor` and `init`.
//! Spec: §11

mod ancestry;
mod encryption;
mod files;
pub(crate) mod harnesses;
mod network;
pub(crate) mod platform;
mod running;
mod tau;
mod window;

use messaging_client::{ClientError, Socket, hello};
use messaging_harness::table::Harness;
use messaging_ipc::hello::{Mismatch, release};
use messaging_ipc::shapes::DaemonAlarm;
use messaging_runtime::process::is_replaced;
use serde_json::{Value, json};

use crate::computer::home::{keyring, server_problems};
use crate::computer::status_report::StatusCommandData;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::team::hosted_relay::probe;
use crate::teams;
use crate::terminal::render::path::display_path;
use crate::terminal::screen::{OutputSettings, TextStyle};

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DoctorCheckStatus {
    Ok,
    Warn,
    Fail,
}

/// The result of one check.
#[derive(Clone, Debug)]
pub(crate) struct DoctorCheck {
    id: &'static str,
    pub(crate) state: DoctorCheckStatus,
    /// The machine-readable code of the problem.
    code: Option<&'static str>,
    message: String,
    pub(crate) next: Option<String>,
}

impl DoctorCheck {
    fn ok(id: &'static str, message: impl Into<String>) -> Self {
        Self { id, state: DoctorCheckStatus::Ok, code: None, message: message.into(), next: None }
    }

    fn warn(id: &'static str, message: impl Into<String>, next: impl Into<String>) -> Self {
        let remedy = Some(next.into());
        Self {
            id,
            state: DoctorCheckStatus::Warn,
            code: None,
            message: message.into(),
            next: remedy,
        }
    }

    fn fail(id: &'static str, message: impl Into<String>, next: impl Into<String>) -> Self {
        let remedy = Some(next.into());
        Self {
            id,
            state: DoctorCheckStatus::Fail,
            code: None,
            message: message.into(),
            next: remedy,
        }
    }

    /// Adds a problem code, unless the check passed.
    fn with_code(self, code: &'static str) -> Self {
        let code = (self.state != DoctorCheckStatus::Ok).then_some(code);
        Self { code, ..self }
    }

    /// Orders the passed checks first, and then the problems from the worst.
    pub(crate) fn sort_rank(&self) -> u8 {
        match (self.state, self.code) {
            (DoctorCheckStatus::Ok, _) => 0,
            // An unreachable daemon is more often a symptom than the cause.
            (DoctorCheckStatus::Fail, Some("daemon_unavailable")) => 3,
            (DoctorCheckStatus::Fail, _) if matches!(self.id, "host" | "rendezvous") => 1,
            (DoctorCheckStatus::Fail, _) => 2,
            (_, Some("setup_unsafe")) => 4,
            (_, Some(code)) if harnesses::BLOCKING.contains(&code) => 5,
            (_, Some("only_admin")) => 7,
            _ => 6,
        }
    }

    pub(crate) fn to_json(&self) -> Value {
        let state = match self.state {
            DoctorCheckStatus::Ok => "ok",
            DoctorCheckStatus::Warn => "warn",
            DoctorCheckStatus::Fail => "fail",
        };
        let mut check_json = json!({"id": self.id, "state": state, "message": self.message});
        for (name, value) in [("code", self.code), ("next", self.next.as_deref())] {
            if let (Some(value), Some(members)) = (value, check_json.as_object_mut()) {
                members.insert(name.to_owned(), value.into());
            }
        }
        check_json
    }

    pub(crate) fn render_line(&self, screen: &OutputSettings) -> String {
        let status_label = match self.state {
            DoctorCheckStatus::Ok => screen.paint(TextStyle::Good, "ok  "),
            DoctorCheckStatus::Warn => screen.paint(TextStyle::Warn, "warn"),
            DoctorCheckStatus::Fail => screen.paint(TextStyle::Bad, "fail"),
        };
        let code_prefix = self.code.map(|code| format!("{code}: ")).unwrap_or_default();
        // The label takes the place of the first row's indentation.
        let rows = screen.wrap(&format!("      {}: {code_prefix}{}", self.id, self.message));
        format!("{status_label}  {}\n", rows.trim_start())
    }
}

/// Checks the command's team, and adds the problems of the person's other teams.
pub(crate) async fn run_checks_of_every_team(
    context: &CliContext,
) -> Result<Vec<DoctorCheck>, CliError> {
    let mut checks = run_checks(context).await?;
    let own_checks = checks.clone();
    for (name, other) in teams::others(context) {
        let mut problems = match run_checks(&other).await {
            Ok(checks) => checks,
            Err(fault) => vec![DoctorCheck::fail("daemon", fault.message, fault.remedy)],
        };
        // The harnesses and the computer are the same for all teams.
        let is_shared = |check: &DoctorCheck| {
            Harness::parse(check.id).is_some()
                && own_checks.iter().any(|own| own.message == check.message)
        };
        problems.retain(|check| check.state != DoctorCheckStatus::Ok && !is_shared(check));
        if problems.is_empty() {
            checks.push(DoctorCheck::ok("teams", format!("the team {name} has no problem")));
        }
        checks.extend(problems.into_iter().map(|check| DoctorCheck {
            message: format!("in the team {name}, {}", check.message),
            next: check.next.as_ref().map(|next| teams::with_team_option(next, &name)),
            ..check
        }));
    }

    let chosen = if context.caller().is_agent() { None } else { context.team()? };
    let folders = chosen
        .iter()
        .flat_map(|chosen| chosen.table.rows())
        .flat_map(|team| team.folders().map(move |folder| (team, folder)));
    for (team, folder) in folders.filter(|(_, folder)| {
        messaging_runtime::files::real(folder).ok().as_deref() != Some(folder)
    }) {
        let message = format!(
            "{} was moved or deleted, and a new place would belong to your first team",
            display_path(folder)
        );
        checks.push(DoctorCheck::warn(
            "teams",
            message,
            format!("if it has moved, run `messaging teams assign {} DIR`.", team.name),
        ));
    }
    Ok(checks)
}

pub(crate) async fn run_checks(context: &CliContext) -> Result<Vec<DoctorCheck>, CliError> {
    let home = context.home()?;
    let socket_location = context.socket_location()?;
    let mut checks =
        vec![files::check_home(&home), files::check_folder("run", socket_location.folder())];
    let hello_result = hello(&socket_location, Socket::Admin).await;
    checks.push(check_daemon(&hello_result));
    checks.push(files::check_disk(&home));
    let pid = hello_result.as_ref().ok().map(|hello| hello.pid);
    let socket_denied = hello_result.as_ref().is_err_and(is_socket_denied);
    if !socket_denied {
        // If a sandbox hides the socket, there is no way to tell whether the lock's process
        // responds.
        checks.push(files::check_lock_file(socket_location.folder(), pid));
    }
    if pid.is_some() {
        checks.extend(files::check_sockets(&socket_location));
    }

    checks.push(files::check_config(&home));
    checks.extend(files::check_offers_file(&home));
    checks.extend(files::check_shares_file(&home));
    checks.extend(files::check_web_settings(&home));
    checks.extend(files::check_push_failures(&home));
    checks.push(files::check_key_file(&home));
    // An agent's sandbox may hide the person's keys, which is no fault.
    if !context.caller().is_agent() {
        checks.extend(files::check_mailbox_keys(context));
    }
    checks.extend(ancestry::check());

    let is_compatible_daemon = hello_result.is_ok_and(|hello| hello.admit().is_ok());
    let link = if is_compatible_daemon { Some(context.connect().await?) } else { None };
    let mut status = None;
    if let Some(link) = &link {
        await_startup(context, link).await?;
        // Only the person may list the alerts.
        let overview = match StatusCommandData::fetch(context, link, true).await {
            Ok(overview) => overview,
            Err(_) => StatusCommandData::fetch(context, link, false).await?,
        };
        checks.extend(running::run_daemon_checks(&overview, &context.screen));
        status = Some(overview.status);
    } else {
        checks.push(files::check_store(&home, pid.is_some() || socket_denied));
    }

    checks.extend(files::stored_size(&home));
    checks.push(files::store_log(&home));
    checks.push(files::check_log(&home, context.screen.now));
    checks.extend(harnesses::check_all_harnesses(context, link.as_ref()).await);
    checks.extend(
        crate::why::history_retention::advice(context)
            .map(|advice| DoctorCheck::ok("history", advice)),
    );
    if status.as_ref().is_some_and(|status| status.identity.is_some()) {
        checks.extend(harnesses::check_not_set_up(context, &checks));
    }
    if status.as_ref().is_some_and(|status| status.alarm == Some(DaemonAlarm::KeysMissing)) {
        // The alarm says what to do.
        checks.retain(|check| check.id != "keys" || check.state != DoctorCheckStatus::Ok);
        if keyring::is_pointer(&home.join(keyring::IDENTITY)) {
            checks.push(
                DoctorCheck::fail(
                    "keys",
                    "your keyring no longer has this device's keys; your history is intact",
                    "restore the keyring and run `messaging daemon restart`, or follow the step for the alarm.",
                )
                .with_code("keyring_reset"),
            );
        }
    }
    checks.extend(keyring::advice(context).map(|advice| DoctorCheck::ok("keyring", advice)));
    let is_reset = checks.iter().any(|check| check.code == Some("keyring_reset"));
    if !is_reset && !context.caller().is_agent() && keyring::is_closed(context) {
        let message = "the keyring with this device's keys is locked or does not answer, so the daemon cannot start";
        checks.push(
            DoctorCheck::warn(
                "keyring",
                message,
                "unlock it, for example by logging in to the desktop.",
            )
            .with_code("keyring_locked"),
        );
    }
    checks.extend(platform::run_platform_checks(context, &home, status.as_ref()).await);
    if checks.iter().any(|check| check.code == Some("host_stopped")) {
        // That check names the cause, and this one would blame the network.
        checks.retain(|check| check.id != "relay");
    }
    match server_problems::missing_tau_data(&home) {
        Some((problem, remedy)) => checks.push(DoctorCheck::fail("tau_data", problem, remedy)),
        None => checks.extend(tau::run_tau_checks(&home).await),
    }
    if server_problems::is_disk_full(&home) {
        // The daemon disconnects while it cannot write, so the network is not at fault.
        checks.retain(|check| {
            check.state == DoctorCheckStatus::Ok || !matches!(check.id, "relay" | "host")
        });
    }
    for (id, key) in [("judge", "argv"), ("notify", "command")] {
        checks.extend(server_problems::unusable_program(&home, &[id, key]).map(|program| {
            let message = format!(
                "its program {program} is missing, not executable, or writable by another user"
            );
            DoctorCheck::fail(
                id,
                crate::terminal::render::safe_line(&message),
                format!("correct that, or change the setting {id}.{key}."),
            )
        }));
    }
    checks.extend(server_problems::scp_policy_error(&home).map(|error| {
        DoctorCheck::fail(
            "scp_policy",
            crate::terminal::render::safe_line(&error),
            "correct that file; SCP clients cannot send or receive until then.",
        )
    }));
    Ok(checks)
}

/// Gives a daemon that has just started, and the relay that it hosts, a moment to connect.
async fn await_startup(context: &CliContext, link: &DaemonLink<'_>) -> Result<(), CliError> {
    let status = crate::people::team::membership::fetch_daemon_status(link).await?;
    crate::people::team::relay::await_first_connection(context, link, &status).await;

    if probe::may_be_connecting(messaging_runtime::clock::wall().distance(status.started_at)) {
        // The route's own check reports a failure.
        let _ = probe::await_rendezvous(context).await;
    }
    Ok(())
}

/// Lists what keeps a new setup from working, each as the check's id, and the problem with its remedy.
pub(crate) async fn setup_problems(
    context: &CliContext,
    with_harnesses: bool,
) -> Result<Vec<(&'static str, String)>, CliError> {
    let is_obstacle = |check: &DoctorCheck| match Harness::parse(check.id) {
        Some(_) => {
            with_harnesses && check.code.is_some_and(|code| harnesses::BLOCKING.contains(&code))
        }
        None => check.state == DoctorCheckStatus::Fail,
    };
    let blocking_checks = run_checks(context).await?.into_iter().filter(is_obstacle);
    Ok(blocking_checks
        .map(|check| (check.id, format!("{}; {}", check.message, check.next.unwrap_or_default())))
        .collect())
}

/// Whether access to the socket was denied, so a daemon may still be running.
fn is_socket_denied(error: &ClientError) -> bool {
    *error == ClientError::DENIED
}

fn check_daemon(greeting: &Result<messaging_ipc::hello::Hello, ClientError>) -> DoctorCheck {
    let id = "daemon";
    match greeting {
        // Two builds of the same version send the same hello, so also check whether the running
        // binary was replaced.
        Ok(hello) if hello.clone().admit().is_ok() && is_replaced(hello.pid) => {
            let message =
                format!("process {} is running a binary that has since been replaced", hello.pid);
            DoctorCheck::warn(id, message, "run `messaging daemon restart`.")
                .with_code("program_replaced")
        }
        Ok(hello) if hello.clone().admit().is_ok() => {
            let daemon_version = messaging_core::peer_text::one_line(&hello.version, 40);
            DoctorCheck::ok(
                id,
                format!("version {daemon_version} is running, process {}", hello.pid),
            )
        }
        Ok(hello) => {
            let found = messaging_core::peer_text::one_line(&hello.version, 40);
            let message =
                format!("the daemon is version {found}, but this program is version {}", release());
            let code = messaging_core::code::Code::DaemonMismatch;
            DoctorCheck::fail(id, message, crate::remedy::for_code(code)).with_code(code.as_str())
        }
        Err(error) if is_socket_denied(error) => {
            let remedy = "run the command outside the sandbox, or allow the sandbox to use the sockets in run/; do not start a second daemon.";
            DoctorCheck::fail(id, error.message(), remedy).with_code("socket_unreachable")
        }
        Err(error) if matches!(error, ClientError::Untrusted(_)) => DoctorCheck::fail(
            id,
            error.message(),
            "first fix the problems reported for messaging's folder and its run/ folder.",
        )
        .with_code(error.code().as_str()),
        Err(error @ (ClientError::Silent | ClientError::Mismatch(Mismatch::NotAHello))) => {
            // The daemon is hung or suspended, and a restart would not stop it.
            let next = "run `messaging daemon stop`, which explains what to check.";
            DoctorCheck::fail(id, error.message(), next).with_code(error.code().as_str())
        }
        Err(error) => DoctorCheck::fail(id, error.message(), crate::remedy::for_code(error.code()))
            .with_code(error.code().as_str()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_one_line() {
        let check = DoctorCheck::warn("relay", "not reached", "wait.");
        assert_eq!(check.render_line(&OutputSettings::pipe()), "warn  relay: not reached\n");
        let coded = check.clone().with_code("clock_skew");
        assert_eq!(
            coded.render_line(&OutputSettings::pipe()),
            "warn  relay: clock_skew: not reached\n"
        );
        assert_eq!(coded.to_json()["code"], "clock_skew");
        assert_eq!(DoctorCheck::ok("relay", "welcomed").with_code("clock_skew").code, None);
        assert_eq!(
            check.to_json(),
            json!({"id": "relay", "state": "warn", "message": "not reached", "next": "wait."})
        );
    }
}
