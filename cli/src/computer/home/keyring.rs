//! Keeps this device's keys in the desktop's keyring, where a sandboxed agent cannot read them.
//! Spec: §12 "Key storage"
//!
//! `messagingd` does every move, so that this process never holds the keys.

use std::path::Path;

use messaging_harness::settings::SetupScope;
use messaging_harness::setup::InstalledHarnessSetup;
use messaging_harness::table::Harness;
use messaging_harness::teams::first_home;
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::secret_service::{DefaultCollection, is_plain_text};
use serde::Deserialize;
use tempfile::TempDir;

use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::harness_setup::user_settings_dirs;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;

pub(crate) const IDENTITY: &str = "identity.json";

pub(crate) const PLAIN_TEXT: &str = "Your default keyring has no password, so it stores keys as \
                                     plain text, which Codex and other programs can read. Give it \
                                     a password, for example in Passwords and Keys.";

/// The member of `identity.json` that only a pointer to a keychain has.
#[derive(Deserialize)]
struct KeyLocation {
    store: Option<String>,
}

/// Returns the advice if Codex is set up and can read the keys, and the Secret Service answers.
pub(crate) fn advice(context: &CliContext) -> Option<&'static str> {
    let codex_setup = InstalledHarnessSetup::read(
        Harness::Codex,
        &SetupScope::User,
        &user_settings_dirs(context).ok()?,
    )
    .ok()??;
    if cfg!(target_os = "linux") && !codex_setup.hides_home && is_plain_text() {
        return Some(PLAIN_TEXT);
    }
    let is_exposed = !is_in_keyring(context)? && !codex_setup.hides_home;
    (is_exposed
        && matches!(
            DefaultCollection::find(),
            DefaultCollection::Locked | DefaultCollection::Unlocked
        ))
    .then_some(
        "Codex can read this device's keys. To move them to your keyring, stop the daemon and run \
         `messaging identity migrate --to keychain`.",
    )
}

/// Whether the keys are in a keyring that is locked, or does not answer.
pub(crate) fn is_closed(context: &CliContext) -> bool {
    is_in_keyring(context) == Some(true) && DefaultCollection::find() != DefaultCollection::Unlocked
}

/// Returns `None` on other systems than Linux, and for a home without keys.
fn is_in_keyring(context: &CliContext) -> Option<bool> {
    let identity = context.home().ok()?.join(IDENTITY);
    (cfg!(target_os = "linux") && identity.exists()).then(|| is_pointer(&identity))
}

/// Whether a file is an `identity.json` that only names a keyring's item.
pub(crate) fn is_pointer(path: &Path) -> bool {
    let read = || serde_json::from_reader::<_, KeyLocation>(std::fs::File::open(path).ok()?).ok();
    path.ends_with(IDENTITY) && read().is_some_and(|location| location.store.is_some())
}

/// Whether set-up should keep the keys in the keyring. It does where the daemon will run in a desktop session, as far
/// as we can tell, and the person has not chosen a store.
pub(crate) fn is_default_store(
    context: &CliContext,
    startup: &DaemonStartupPlan,
) -> Result<bool, CliError> {
    let home = context.home()?;
    let environment = &context.environment;
    let is_default_home =
        environment.user.as_ref().is_some_and(|user| user.join(".messaging") == first_home(&home));
    Ok(is_default_home
        && prompt::can_ask()
        && environment.desktop
        && !environment.is_over_ssh
        && !startup.starts_before_login(context)
        && ConfigFile::read(&home)?.get(&["identity", "store"])?.is_none()
        && (cfg!(target_os = "macos")
            || (DefaultCollection::find() == DefaultCollection::Unlocked && !is_plain_text())))
}

/// Moves the keys to the keyring, and restarts the daemon. They stay in the file unless the keyring stores them, and
/// returns them to the daemon as its service starts it.
pub(crate) async fn move_keys(
    context: &CliContext,
    startup: &DaemonStartupPlan,
) -> Result<(), CliError> {
    let identity = context.home()?.join(IDENTITY);
    if !identity.exists() || is_pointer(&identity) {
        return Ok(());
    }

    control::stop(context).await?;
    let mut outcome = run_daemon(context, "--keys-to-keychain").await;
    if outcome.is_ok() {
        outcome = startup.start_as_at_login(context).await;
        if outcome.is_err() {
            control::stop(context).await?;
            run_daemon(context, "--keys-to-file").await?;
        }
    }
    if let Err(fault) = outcome {
        context.print_note(&format!("Your keys stay in a file, because {}.", fault.message));
    }
    startup.start(context).await
}

/// Reads the keys that a pointer names into the `identity.json` of a temporary folder. The item stays, as it does for any
/// copy of a home.
pub(crate) async fn export(context: &CliContext, pointer: &Path) -> Result<TempDir, CliError> {
    // A home's path must be short enough for its sockets.
    let base = files::short_temp_dir();
    let folder = files::private_temporary_folder("messaging-", &base).with_path("create", &base)?;
    std::fs::copy(pointer, folder.path().join(IDENTITY)).with_path("copy", pointer)?;
    run_daemon(&context.with_home(folder.path().to_owned()), "--keys-to-file").await?;
    Ok(folder)
}

/// Deletes the items of this home and of its archived teams. The daemon must be stopped.
pub(crate) async fn delete_items(context: &CliContext) -> Result<(), CliError> {
    let home = context.home()?;
    let archives = std::fs::read_dir(home.join("archive")).into_iter().flatten().flatten();
    if archives
        .map(|archive| archive.path())
        .chain([home])
        .any(|folder| is_pointer(&folder.join(IDENTITY)))
    {
        run_daemon(context, "--delete-keychain-items").await?;
    }
    Ok(())
}

async fn run_daemon(context: &CliContext, flag: &str) -> Result<(), CliError> {
    control::run_offline_maintenance(context, &[flag.to_owned()]).await.map(drop)
}
