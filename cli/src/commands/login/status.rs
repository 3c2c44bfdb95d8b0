//! `messaging login status`.
//! Spec: §11, §8.2

use std::time::{Duration, Instant};

use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Binding, LoginPurpose, LoginState};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::people::account::sign_in::{
    POLL_TIMEOUT, describe_identity, failure_remedy, poll_params, purpose_phrase,
    sign_in_instructions,
};
use crate::terminal::render::{CliOutput, KeyValueList};
use crate::terminal::screen::TextStyle;

const NO_ACCOUNT: &str = "Next: run `messaging login`, or approve the link from `messaging link` \
                          and wait up to a minute. After a restart or `messaging login cancel`, \
                          get a new link first. If you have approved the old one, run `messaging \
                          login`.";

/// Show the status of the latest sign-in
///
/// With --wait, exit status 8 means that the sign-in is still pending. A failed sign-in exits with the status of its
/// error code. Stopping the daemon ends a pending sign-in. A link from `messaging link` is not shown or waited for.
///
/// Examples:
///   messaging login status
///   messaging login status --wait 600
///
/// See also: messaging login, messaging login cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct LoginStatusArgs {
    /// Wait this long for the sign-in to finish: seconds, or a duration such as 10m
    #[arg(long, value_name = "TIME", value_parser = messaging_core::input::seconds(0, 86_400))]
    wait: Option<u64>,
}

impl LoginStatusArgs {
    pub(super) async fn run(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let start = Instant::now();
        let total_wait = Duration::from_secs(self.wait.unwrap_or(0));
        let link = context.connect_for(POLL_TIMEOUT).await?;
        let state = loop {
            let time_left = total_wait.saturating_sub(start.elapsed());
            let state = link
                .call_with_progress::<call::DeviceLoginStatus>(
                    "waiting for the sign-in",
                    &poll_params(time_left),
                )
                .await?;
            if !matches!(state, LoginState::Pending(_)) || start.elapsed() >= total_wait {
                break state;
            }
        };
        // Nothing can be sent before the directory has published this device's keys.
        if self.wait.is_some()
            && matches!(state, LoginState::Done { purpose: LoginPurpose::Bind, .. })
        {
            describe_identity(context, &link).await?;
        }
        Ok(report_login_state(context, &link, &state, self.wait.is_some()).await)
    }
}

/// Builds the report of a sign-in's state, with an exit status for scripts.
async fn report_login_state(
    context: &CliContext,
    link: &DaemonLink<'_>,
    state: &LoginState,
    waited: bool,
) -> CliOutput {
    let mut summary_rows = KeyValueList::default();
    let mut exit_code = CliExitCode::Done;
    let mut note = None;
    match state {
        LoginState::Idle => {
            // A link is no sign-in, and a restart forgets one, so only the device tells the outcome.
            match link.call::<call::DeviceStatus>(&Nothing {}).await.map(|device| device.binding) {
                Ok(Binding::Bound | Binding::AttestDue) => {
                    summary_rows.add("Sign-in", "none is pending");
                    summary_rows.add_styled("Device", "in your account", TextStyle::Good);
                }
                Ok(Binding::None) => {
                    summary_rows.add("Sign-in", "no code is waiting");
                    summary_rows.add_styled("Device", "in no account yet", TextStyle::Warn);
                    note = Some(NO_ACCOUNT.to_owned());
                }
                _ => {
                    summary_rows.add("Sign-in", "none since the daemon started");
                }
            }
            exit_code = if waited { CliExitCode::Failed } else { CliExitCode::Done };
        }
        LoginState::Pending(start) => {
            summary_rows = sign_in_instructions(&context.screen, start);
            exit_code = if waited { CliExitCode::WaitEnded } else { CliExitCode::Done };
        }
        LoginState::Done { purpose: of, device, .. } => {
            summary_rows.add_styled(
                "Sign-in",
                format!("done, to {}", purpose_phrase(*of)),
                TextStyle::Good,
            );
            summary_rows.add("Device", device);
        }
        LoginState::Failed { purpose: of, code, message } => {
            let text = format!("failed, to {}: {code}: {message}", purpose_phrase(*of));
            summary_rows.add_styled("Sign-in", text, TextStyle::Bad);
            note = Some(format!("Next: {}", failure_remedy(link, *code).await));
            exit_code = CliExitCode::of(*code);
        }
        LoginState::Cancelled { purpose: of } => {
            summary_rows.add_styled(
                "Sign-in",
                format!("cancelled, to {}", purpose_phrase(*of)),
                TextStyle::Warn,
            );
            exit_code = if waited { CliExitCode::Failed } else { CliExitCode::Done };
        }
    }
    let report =
        CliOutput { exit: exit_code, ..CliOutput::of(state, summary_rows.render(&context.screen)) };
    match note {
        Some(note) => report.with_note(note),
        None => report,
    }
}
