//! `messaging login`: signs a device in at the account service, through any browser.
//! Spec: §11, §15.9 "Signing in through the browser"
//!
//! A URL that contains the code is never shown or opened. The person types the code, so a link sent
//! by someone else can never complete a sign-in.

mod cancel;
mod status;

use messaging_core::code::Code;
use messaging_core::ids::RelayUrl;
use messaging_ipc::call;
use messaging_ipc::methods::device::Login as Params;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Binding, Cause, RealmKind};

use super::init::InitStepsArgs;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::health::harnesses;
use crate::computer::network::NetworkVariablesPlan;
use crate::computer::status_report::current_relay_error_cause;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::mailbox::CliMailbox;
use crate::people::account::realm::{self, ensure_joined};
use crate::people::account::sign_in::{self, POLL_TIMEOUT, describe_identity, wait_for_sign_in};
use crate::people::account::staging::SignInStep;
use crate::people::devices::{DeviceLabelArgs, history};
use crate::people::team::membership::InitTeamOptions;
use crate::teams::further::{FurtherTeamArgs, host_of};
use crate::terminal::prompt::plan::confirm;
use crate::terminal::render::CliOutput;

/// Sign in to a key directory through a browser
///
/// Get the directory's host name or URL from its operator. You confirm the directory once; a messaging folder cannot switch to
/// another. The command prints a URL, a code and this device's fingerprint. Open the URL on any device, type the code
/// yourself, and compare the fingerprint. Never enter a code that came from another person or a link.
///
/// `messaging status` reminds you to sign in again after 30 days, and by default a sign-in ends after 45. Until then this command
/// only prints the same as `messaging device status`, unless you pass --anew.
///
/// After success, a personal team from `messaging init` is archived, under archive/ in messaging's folder. In a terminal,
/// the first sign-in then offers to set up your coding agents, as `messaging init` does.
///
/// With --new-team or --folder, you keep your teams, and the directory is for the agents in one folder.
///
/// Examples:
///   messaging login relay.example
///   messaging login
///   messaging login --no-wait --json
///   messaging login status --wait 600
///
/// See also: messaging link, messaging device list, messaging team join
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment, args_conflicts_with_subcommands = true)]
pub(crate) struct LoginArgs {
    #[command(flatten)]
    begin: LoginStartArgs,
    #[command(subcommand)]
    verb: Option<LoginCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum LoginCommand {
    Status(status::LoginStatusArgs),
    Cancel(cancel::LoginCancelArgs),
}

#[derive(Debug, clap::Args)]
struct LoginStartArgs {
    /// Host name or URL of the key directory's relay, if this messaging folder has not joined one yet
    #[arg(value_name = "DIRECTORY", value_parser = messaging_core::input::relay_url)]
    directory: Option<RelayUrl>,
    #[command(flatten)]
    named: DeviceLabelArgs,
    #[command(flatten)]
    further: FurtherTeamArgs,
    /// Sign in again even if this device is already signed in
    #[arg(long)]
    anew: bool,
    /// Join the directory that has replaced yours at the same address, and archive the history
    #[arg(long)]
    rejoin: bool,
    /// Print the sign-in URL and code, then exit
    #[arg(long)]
    no_wait: bool,
}

impl LoginArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        if !self.begin.further.is_given() {
            crate::teams::require_team(context)?;
            return self.run_in_home(context).await;
        }
        crate::invocation::access::require_person(context)?;
        let directory = self.begin.directory.as_ref().ok_or_else(|| {
            CliError::usage(
                "no key directory was given",
                "name its relay, as in `messaging login relay.example`.",
            )
        })?;
        let further = self.begin.further.plan(context, Some(&host_of(directory.as_str()))).await?;
        let mut startup = DaemonStartupPlan::plan(&further.context, true).await?;
        if !confirm(context, &[further.introduce("join"), startup.steps()].concat()).await? {
            return Ok(CliOutput::declined());
        }
        let enter = async {
            NetworkVariablesPlan::new(&further.team.home(), &context.environment.network)
                .apply(&further.context)
                .await?;
            startup.apply(&further.context).await?;
            self.run_in_home(&further.context).await
        };
        further.apply(Box::pin(enter)).await
    }

    async fn run_in_home(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let step = match &self.verb {
            None if self.begin.directory.is_some() => SignInStep::Start,
            None => SignInStep::Continue,
            Some(LoginCommand::Status(_)) => SignInStep::Report,
            Some(LoginCommand::Cancel(_)) => SignInStep::Cancel,
        };
        let is_first_sign_in = self.verb.is_none() && !is_signed_in(context).await;
        let report = step
            .run(context, async |context| match &self.verb {
                None => self.begin.run(context).await,
                Some(LoginCommand::Status(command)) => command.run(context).await,
                Some(LoginCommand::Cancel(command)) => command.run(context).await,
            })
            .await?;
        if step == SignInStep::Cancel
            || report.exit != CliExitCode::Done
            || !is_signed_in(context).await
        {
            return Ok(report);
        }

        CliMailbox::create_default(context).await;
        // The sign-in has succeeded, so a failure is only a warning.
        if is_first_sign_in && let Err(fault) = offer_setup(context).await {
            context.print_note(&format!("Warning: the set-up is unfinished: {}", fault.message));
        }
        if !harnesses::is_any_set_up(context) {
            context.print_note(
                "No coding agent is connected yet. To set them up, run `messaging init`.",
            );
        }
        Ok(report)
    }
}

async fn is_signed_in(context: &CliContext) -> bool {
    let Ok(link) = context.connect().await else { return false };
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await;
    status
        .is_ok_and(|status| status.realm.kind == RealmKind::Directory && status.identity.is_some())
}

/// Offers the steps of `init`, and a link to each of the person's other devices.
async fn offer_setup(context: &CliContext) -> Result<(), CliError> {
    if history::may_offer(context) {
        crate::invocation::access::require_person(context)?;
        let mut plan = InitStepsArgs::default().plan(context, InitTeamOptions::default()).await?;
        plan.shows_identity = false;
        if !plan.steps.is_empty() {
            context.print_to_stderr(
                "You are signed in. The rest is optional, and `messaging init` can do it later.\n",
            );
            if confirm(context, &plan.steps).await? {
                context.print_note(&plan.apply(context, async || Ok(())).await?.text);
            }
        }
    }
    history::offer_links(context, &context.connect().await?, |_| true).await;
    Ok(())
}

impl LoginStartArgs {
    async fn run(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mut link = context.connect_for(POLL_TIMEOUT).await?;
        if let Some((url, found)) = realm::find_replacement_directory(&link).await? {
            if !self.rejoin {
                return Err(error_for_cause(Code::InvalidState, Cause::OtherDirectory));
            }
            if !realm::rejoin(context, url, &found).await? {
                return Ok(CliOutput::declined());
            }
            link = context.connect_for(POLL_TIMEOUT).await?;
        }
        if !ensure_joined(context, &link, self.directory.clone(), "login").await? {
            return Ok(CliOutput::declined());
        }
        let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
        if current_relay_error_cause(&status) == Some(Cause::Suspended) {
            return Err(error_for_cause(Code::Forbidden, Cause::Suspended));
        }
        let device = link.call::<call::DeviceStatus>(&Nothing {}).await?;
        if device.binding == Binding::Bound && !self.anew && self.named.is_unset() {
            let text = describe_identity(context, &link).await?;
            return Ok(CliOutput::of(&device, text)
                .with_note("This device is already signed in. Use --anew to sign in again."));
        }
        let (label, kind) = self.named.resolve_label_and_kind(&device)?;
        let login_params = Params { label, kind, remove: None };
        let login_start = link.call::<call::DeviceLogin>(&login_params).await?;
        if self.no_wait {
            // Colleagues can then ask as soon as the device has joined. `login status` tries again.
            let _ = CliMailbox::of(context, None)?.open(&link).await;
            let text = sign_in::sign_in_instructions(&context.screen, &login_start)
                .render(&context.screen);
            return Ok(CliOutput::of(&login_start, text).with_note(
                "Next: enter the code on that page, then run `messaging login status --wait 600`.",
            ));
        }
        let login_state = wait_for_sign_in(context, &link, &login_start).await?;
        let text = describe_identity(context, &link).await?;
        Ok(CliOutput::of(&login_state, text)
            .with_note("Next: find people with `messaging people search <name>`."))
    }
}

fn error_for_cause(code: Code, cause: Cause) -> CliError {
    let (_, meaning, next) = crate::remedy::explain_relay_failure(cause);
    CliError::new(code, meaning).with_remedy(next)
}
