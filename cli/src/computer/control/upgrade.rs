//! Restarts a daemon that an upgrade has left running.
//! Spec: §8.2 "Hello"
//!
//! A daemon restarts into a new program by itself. It cannot if it is version 0.7.0 or older, if the new program is
//! at another path, or if its keyring is locked. The person's next command does it then.

use messaging_client::{Socket, hello};
use messaging_core::peer_text::one_line;
use messaging_ipc::hello::release;

use super::service::DaemonUserService;
use super::start::{own_socket_location, start_if_stopped};
use super::startup::{START_TIMEOUT, wait_for_daemon};
use crate::computer::config_file::check::check_file;
use crate::context::CliContext;
use crate::error::CliError;

/// Restarts the daemon if it is older than this program, through its service if it has one.
///
/// A newer daemon is left alone, or two installations would replace each other's. So is any daemon for an agent's
/// command, and one that a supervising host runs.
pub(crate) async fn restart_if_older(context: &CliContext) -> Result<(), CliError> {
    let Ok(place) = own_socket_location(context) else { return Ok(()) };
    let Ok(daemon) = hello(&place, Socket::Admin).await else { return Ok(()) };
    if !daemon.is_older() || daemon.deployment.is_some() || context.caller().is_agent() {
        return Ok(());
    }
    // With invalid settings, the daemon would not start again.
    check_file(&context.home()?.join("config.json"))?;

    super::stop(context).await?;
    if let Ok(service) = DaemonUserService::of(context, None)
        && service
            .read_installed_file()
            .is_ok_and(|file| file.is_some_and(|text| service.starts_this_program(&text)))
        && service.start().is_ok()
    {
        wait_for_daemon(&place).await?;
    }
    // If the service failed to start the daemon, this direct start fails too and reports why.
    context.with_progress("starting the daemon", start_if_stopped(context, START_TIMEOUT)).await?;
    context.print_note(&format!(
        "Restarted the daemon, to upgrade it from version {} to {}.",
        one_line(&daemon.version, 40),
        release()
    ));
    Ok(())
}
