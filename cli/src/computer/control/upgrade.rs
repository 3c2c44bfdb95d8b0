//! Restarts a daemon that an upgrade has left running.
//! Spec: §8.2 "Hello"
//!
//! A daemon restarts into a new program by itself. It cannot if it is version 0.7.0 or older, if the new program is
//! at another path, or if its keyring is locked. The person's next command does it then.

use messaging_client::{Socket, hello};
use messaging_core::peer_text::one_line;
use messaging_ipc::hello::release;

use super::service::DaemonUserService;
use super::start::{own_socket_location, run_daemon_program, start_if_stopped};
use super::startup::{START_TIMEOUT, wait_for_daemon};
use crate::context::CliContext;
use crate::error::CliError;

/// Restarts the daemon if it is older than this program, through its service if it has one.
///
/// Two installations must not replace each other's daemon, so a newer one is left alone, and so is one whose service
/// starts another program. An agent's command restarts nothing, and a supervising host's daemon is never restarted.
///
/// Errors: this program could not start on the home, in which case the daemon keeps running.
pub(crate) async fn restart_if_older(context: &CliContext) -> Result<(), CliError> {
    let Ok(place) = own_socket_location(context) else { return Ok(()) };
    let Ok(daemon) = hello(&place, Socket::Admin).await else { return Ok(()) };
    if !daemon.is_older() || daemon.deployment.is_some() || context.caller().is_agent() {
        return Ok(());
    }
    let installed_service = DaemonUserService::of(context, None)
        .ok()
        .and_then(|service| Some((service.read_installed_file().ok()??, service)));
    if installed_service.as_ref().is_some_and(|(text, service)| !service.starts_this_program(text))
    {
        return Ok(());
    }
    let old_version = one_line(&daemon.version, 40);
    if let Err(fault) = run_daemon_program(&context.home()?, &["--check-start".to_owned()]).await {
        let message = format!(
            "the daemon still runs version {old_version}, because this version could not start: {}",
            fault.message
        );
        return Err(CliError { message: message.into(), ..fault });
    }

    super::stop(context).await?;
    if installed_service.is_some_and(|(_, service)| service.start().is_ok()) {
        wait_for_daemon(context).await?;
    }
    // If the service failed to start the daemon, this direct start fails too and reports why.
    context.with_progress("starting the daemon", start_if_stopped(context, START_TIMEOUT)).await?;
    context.print_note(&format!(
        "Restarted the daemon, to upgrade it from version {old_version} to {}.",
        release()
    ));
    Ok(())
}
