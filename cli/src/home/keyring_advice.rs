//! Says when the desktop's keyring would keep this device's keys from Codex.
//! Spec: §12 "Key storage"

use messaging_harness::settings::SetupScope;
use messaging_harness::setup::InstalledHarnessSetup;
use messaging_harness::table::Harness;
use messaging_runtime::secret_service::{DefaultCollection, is_plain_text};
use serde::Deserialize;

use crate::context::CliContext;
use crate::harness_setup::user_settings_dirs;

pub(crate) const PLAIN_TEXT: &str = "Your default keyring has no password, so it stores keys as \
                                     plain text, which Codex and other programs can read. Give it \
                                     a password, for example in Passwords and Keys.";

/// The member of `identity.json` that only a pointer to a keychain has.
#[derive(Deserialize)]
struct KeyLocation {
    store: Option<String>,
}

/// Returns the advice if Codex is set up and can read the keys, and the Secret Service answers.
pub(crate) fn keyring_advice(context: &CliContext) -> Option<&'static str> {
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
pub(crate) fn is_keyring_closed(context: &CliContext) -> bool {
    is_in_keyring(context) == Some(true) && DefaultCollection::find() != DefaultCollection::Unlocked
}

/// Returns `None` on other systems than Linux, and for a home without keys.
fn is_in_keyring(context: &CliContext) -> Option<bool> {
    let identity = std::fs::File::open(context.home().ok()?.join("identity.json")).ok()?;
    let KeyLocation { store } = serde_json::from_reader(identity).ok()?;
    cfg!(target_os = "linux").then_some(store.is_some())
}
