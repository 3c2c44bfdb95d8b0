//! The sign-in flow: shows the URL, the code and the fingerprint, and reports the result.
//! Spec: §15.9 "Signing in through the browser"

use std::time::{Duration, Instant};

use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::device::Wait;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{HealthAlarm, LoginPurpose, LoginStart, LoginState};

use crate::context::{AGAIN, CliContext, DaemonLink};
use crate::error::CliError;
use crate::remedy;
use crate::terminal::render::{KeyValueList, format_future_time};
use crate::terminal::screen::OutputSettings;

/// The maximum wait of one poll for a sign-in's result.
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(30);

/// Shows the sign-in instructions, and waits until the person has signed in.
///
/// Errors: the sign-in's own error; `invalid_state` if it was cancelled, or lost in a daemon
/// restart.
pub(crate) async fn wait_for_sign_in(
    context: &CliContext,
    link: &DaemonLink<'_>,
    start: &LoginStart,
) -> Result<LoginState, CliError> {
    context.print_required_facts(|screen| sign_in_instructions(screen, start));
    let sign_in_ended_error =
        |words| CliError::new(Code::InvalidState, words).with_remedy("run the command again.");
    let wait_params = poll_params(POLL_TIMEOUT);
    loop {
        match link
            .call_with_progress::<call::DeviceLoginStatus>(
                "waiting for you to sign in",
                &wait_params,
            )
            .await?
        {
            LoginState::Pending(now) if now.user_code == start.user_code => {}
            LoginState::Pending(_) => {
                return Err(sign_in_ended_error("the sign-in was replaced by a newer one"));
            }
            LoginState::Idle => {
                return Err(sign_in_ended_error("the daemon restarted during the sign-in"));
            }
            LoginState::Cancelled { .. } => {
                return Err(sign_in_ended_error("the sign-in was cancelled"));
            }
            LoginState::Failed { code, message, .. } => {
                let remedy = failure_remedy(link, code).await;
                return Err(CliError::new(code, message).with_remedy(remedy));
            }
            done @ LoginState::Done { .. } => return Ok(done),
        }
    }
}

/// Returns the next step after a failed sign-in.
pub(crate) async fn failure_remedy(link: &DaemonLink<'_>, code: Code) -> &'static str {
    let health = link.call::<call::DaemonHealth>(&Nothing {}).await;
    let is_restored = health.is_ok_and(|health| health.alarm.0 == Some(HealthAlarm::Restored));

    match code {
        Code::InvalidState if is_restored => {
            "run `messaging replace`, which gives this device new keys."
        }
        Code::RateLimited => "wait a minute, then run the command again.",
        Code::Expired => "run the command again: a code is valid for ten minutes.",
        // This device cannot list the other devices yet, so one must be removed from a signed-in
        // device.
        Code::DeviceLimit => {
            "run `messaging device remove DEVICE` on a signed-in device, then try again."
        }
        code => remedy::for_code(code),
    }
}

/// Returns the parameters of a poll that waits for a change for the remaining time `left`, but at
/// most [`POLL_TIMEOUT`].
pub(crate) fn poll_params(left: Duration) -> Wait {
    let ms = u64::try_from(left.min(POLL_TIMEOUT).as_millis()).unwrap_or(0);
    Wait { wait_ms: Count::clamped(ms) }
}

/// Describes the URL to open, the code to enter, and the fingerprint to compare.
pub(crate) fn sign_in_instructions(screen: &OutputSettings, start: &LoginStart) -> KeyValueList {
    let mut facts = KeyValueList::default();
    facts.add("Sign in", format!("to {}", purpose_phrase(start.purpose)));
    facts.add("Open", start.verification_uri.as_untrusted());
    facts.add("Enter code", start.user_code.as_untrusted());
    facts.add("Compare", format!("the fingerprint {}, which the page shows", start.fingerprint));
    facts.add("Ends", format_future_time(screen, start.expires));
    facts
}

/// Describes a sign-in's purpose, as a phrase that follows `to`.
pub(crate) const fn purpose_phrase(of: LoginPurpose) -> &'static str {
    match of {
        LoginPurpose::Bind => "add this device to your account",
        LoginPurpose::Attest => "renew this device's sign-in",
        LoginPurpose::Remove => "remove another of your devices",
        LoginPurpose::Replace => "replace this device's keys",
        LoginPurpose::Erase => "erase your account from this directory",
    }
}

/// Waits until this device's keys are published in the directory, then describes its identity.
/// Publishing takes one directory epoch, and nothing can be sent until then.
pub(crate) async fn describe_identity(
    context: &CliContext,
    link: &DaemonLink<'_>,
) -> Result<String, CliError> {
    let deadline = Instant::now() + context.timeout();
    let identity = context
        .with_progress("publishing this device's keys", async {
            loop {
                let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
                if status.identity.is_some() || Instant::now() >= deadline {
                    return Ok::<_, CliError>(status.identity);
                }
                tokio::time::sleep(AGAIN).await;
            }
        })
        .await?;
    let mut facts = KeyValueList::default();
    match identity {
        Some(identity) => {
            let names = DisplayNames::of(link, &identity).await;
            facts.add("You", names.full_name(&identity.person));
            facts.add("Device", format!("{} ({})", identity.label, identity.device));
        }
        None => {
            facts.add("You", "signed in; `messaging status` shows when the keys are published");
        }
    }
    Ok(facts.render(&context.screen))
}
