//! Moves a home from its personal team to a key directory.
//! Spec: §15.8, §8.9
//!
//! A second daemon signs in, in `HOME/login`, and outlives a command with `--no-wait`. The home
//! [switches](switch) only when that device is in an account.

use std::fs;
use std::time::Duration;

use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Binding, LoginState};
use messaging_runtime::files;

use crate::computer::control;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::home::switch;
use crate::computer::home::team_archive::{
    delete_working_folder, ignore_not_found, invalid_state_error, move_error, move_to_archive,
};
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::mailbox::CliMailbox;
use crate::people::account::sign_in::{describe_identity, poll_params};
use crate::people::team::relay;
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_path;

const FOLDER: &str = "login";
/// An empty file in the staging folder, until the sign-in fails or is cancelled. The second daemon
/// cannot tell that, because it may be stopped.
pub(crate) const UNFINISHED_FILE: &str = "unfinished";

const PLAN: &str = "Once this device is in your account, your personal team is archived with its \
                    keys and messages, and your agents move to the directory.";

const UNFINISHED: &str = "Your personal team stays in use. Once this device is in your account, \
                          `messaging login status` switches to the directory. `messaging login \
                          cancel` gives up the sign-in.";

const APPROVED: &str =
    "This device is already in your account. `messaging login status` switches to the directory.";

/// What a command does to a staged sign-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignInStep {
    /// It names a directory, and so replaces an unfinished sign-in.
    Start,
    /// It signs in at the directory that an earlier command has named.
    Continue,
    Report,
    Cancel,
}

impl SignInStep {
    /// Runs `command` in the home, or in the staging folder if the home has a personal team.
    pub(crate) async fn run(
        self,
        context: &CliContext,
        command: impl AsyncFn(&CliContext) -> Result<CliOutput, CliError>,
    ) -> Result<CliOutput, CliError> {
        let Some(staging) = self.prepare(context).await? else { return command(context).await };

        let result = command(&staging).await;
        let is_pending = result
            .as_ref()
            .is_ok_and(|output| matches!(output.exit, CliExitCode::Done | CliExitCode::WaitEnded));
        if self == Self::Cancel || !is_pending {
            if is_in_account(&staging).await.unwrap_or(false) {
                context.print_note(APPROVED);
            }
            // The command's own outcome matters more, and the next run cleans up too.
            let _ = self.abandon(&staging).await;
            return result;
        }

        let mut output = result?;
        let note = if is_in_account(&staging).await? {
            if self == Self::Report && output.exit == CliExitCode::Done {
                // The daemon may have learned of the approval since that report.
                output = command(&staging).await?;
            }
            switch_home(context, &staging).await?
        } else if has_unfinished_file(&staging) {
            UNFINISHED.to_owned()
        } else {
            let _ = self.abandon(&staging).await;
            return Ok(output);
        };
        let notes: Vec<_> = [note].into_iter().chain(output.note.clone()).collect();
        Ok(output.with_note(notes.join("\n")))
    }

    /// Returns the staging folder's context with a running daemon, if the command belongs there.
    async fn prepare(self, context: &CliContext) -> Result<Option<CliContext>, CliError> {
        let Ok(staging) = staging_context(context) else { return Ok(None) };
        if switch::pending_switch_context(context)?.is_some() {
            let startup = DaemonStartupPlan::plan(context, false).await?;
            switch::finish(context).await?;
            startup.start(context).await?;
        }

        let is_staged = staging.home()?.join("config.json").exists();
        if (self != Self::Start && !is_staged) || !is_personal(context).await? {
            return Ok(None);
        }

        if !control::is_running(&staging).await? {
            switch::start_staging(context, &staging).await?;
        }
        if self == Self::Start && !is_in_account(&staging).await? {
            if is_staged {
                clear_staging(context, &staging).await?;
                switch::start_staging(context, &staging).await?;
            }
            context.print_note(&crate::computer::home::team_archive::with_workers_warning(
                context, PLAN,
            )?);
        }

        // The staged database will replace the home's, so it must give the mailbox's name to the
        // home's key.
        if self != Self::Cancel {
            CliMailbox::of(context, None)?.copy_key_to(&staging)?;
        }
        if matches!(self, Self::Start | Self::Continue) {
            files::replace(&staging.home()?.join(UNFINISHED_FILE), b"").map_err(move_error)?;
        }
        Ok(Some(staging))
    }

    /// Stops the second daemon, unless it may be waiting for an approval. Its keys stay, because an
    /// account may have them.
    async fn abandon(self, staging: &CliContext) -> Result<(), CliError> {
        let link = staging.connect().await?;
        match link.call::<call::DeviceLoginStatus>(&poll_params(Duration::ZERO)).await? {
            LoginState::Pending(_) => return Ok(()),
            // This is also the state of a device that waits for a link's approval.
            LoginState::Idle if self == Self::Report && has_unfinished_file(staging) => {
                return Ok(());
            }
            _ => {}
        }

        if !is_in_account(staging).await? {
            remove_unfinished_file(staging)?;
        }
        control::stop(staging).await.map(drop)
    }
}

/// Reminds the person of an unfinished sign-in.
pub(crate) async fn note_staged_sign_in(context: &CliContext) {
    if staging_context(context).is_ok_and(|staging| has_unfinished_file(&staging))
        && is_personal(context).await.unwrap_or(false)
    {
        context.print_note("A sign-in is unfinished. Next: run `messaging login status`.");
    }
}

fn has_unfinished_file(staging: &CliContext) -> bool {
    staging.home().is_ok_and(|folder| folder.join(UNFINISHED_FILE).exists())
}

fn remove_unfinished_file(staging: &CliContext) -> Result<(), CliError> {
    ignore_not_found(fs::remove_file(staging.home()?.join(UNFINISHED_FILE))).map_err(move_error)
}

/// Stops the second daemon of an unfinished sign-in.
pub(crate) async fn stop_staged_daemon(context: &CliContext) -> Result<(), CliError> {
    match staging_context(context) {
        Ok(staging) if staging.home()?.join("config.json").exists() => {
            control::stop(&staging).await.map(drop)
        }
        _ => Ok(()),
    }
}

/// Removes an unfinished sign-in. Its keys are archived, because it may have been approved while its daemon was stopped.
async fn clear_staging(context: &CliContext, staging: &CliContext) -> Result<(), CliError> {
    let home = context.home()?;
    let folder = staging.home()?;
    control::stop(staging).await?;
    remove_unfinished_file(staging)?;
    if !folder.join("identity.json").exists() {
        return delete_working_folder(&home, &[FOLDER]).map_err(move_error);
    }

    let archive = move_to_archive(&home, &folder).map_err(move_error)?;
    context.print_note(&format!(
        "An unfinished sign-in is archived in {}. If it was approved, `messaging device list` \
         shows a device that you can remove.",
        display_path(&archive)
    ));
    Ok(())
}

fn staging_context(context: &CliContext) -> Result<CliContext, CliError> {
    Ok(context.with_home(context.home()?.join(FOLDER)))
}

async fn is_personal(context: &CliContext) -> Result<bool, CliError> {
    Ok(context.connect().await?.call::<call::DaemonStatus>(&Nothing {}).await?.is_personal())
}

async fn is_in_account(staging: &CliContext) -> Result<bool, CliError> {
    let device = staging.connect().await?.call::<call::DeviceStatus>(&Nothing {}).await?;
    Ok(matches!(device.binding, Binding::Bound | Binding::AttestDue))
}

/// Archives the personal team, and restarts the daemon in the directory. Returns a note for the person.
async fn switch_home(context: &CliContext, staging: &CliContext) -> Result<String, CliError> {
    // This waits for the keys to be published, so that agents get their addresses at once.
    describe_identity(staging, &staging.connect().await?).await?;
    if !is_personal(context).await? {
        return Err(invalid_state_error(
            format!(
                "your team got a relay during the sign-in, so the account stays in {}",
                display_path(&staging.home()?)
            ),
            "use that folder with --home.",
        ));
    }

    let startup = DaemonStartupPlan::plan(context, false).await?;
    let archive = switch::commit(context, staging).await?;
    startup.start(context).await?;

    let link = context.connect().await?;
    relay::await_connection(&link).await;
    CliMailbox::of(context, None)?.open(&link).await?;
    Ok(format!("Your personal team is archived in {}.", display_path(&archive)))
}
