//! `messaging invite`.
//! Spec: §11, §4 "Invites", §7 "Routes"

use messaging_core::code::Code;
use messaging_core::ids::{Label, RosterPerson, TeamName};
use messaging_runtime::hosting::HostedRelayConfig;

use super::init::InitStepsArgs;
use crate::computer::control::logout;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::hosted_relay::{HostingPlan, RelayAddressArgs, probe};
use crate::people::team::invitee::InviteeArgs;
use crate::people::team::membership::{InitTeamOptions, InitTeamPlan, fetch_daemon_status};
use crate::teams::folders::JoiningRepository;
use crate::teams::further::FurtherTeamArgs;
use crate::terminal::prompt::plan::{confirm_briefly, explain};
use crate::terminal::render::CliOutput;

/// Invite a colleague on any network, with one line that you send them
///
/// On a new device, this first does everything that `messaging init` does. If your team has no relay, it offers to host
/// one here, which the others reach through a rendezvous server. It shows the plan and asks once.
///
/// With --new-team or --folder, it starts a further team, for the agents in one folder.
///
/// MESSAGING_RENDEZVOUS is the default of --rendezvous. Without either, the plan proposes the public servers of the
/// company n0, which --yes alone never accepts.
///
/// Anyone who has the line can join as that person, once, so send it privately. If the name is in the team already, it
/// asks first.
///
/// Examples:
///   messaging invite bob
///   messaging invite bob --person ada --rendezvous https://iroh.example --yes
///   messaging invite bob --address 100.64.0.7
///   messaging invite carol --new-team globex
///
/// See also: messaging join, messaging team host, messaging team revoke, messaging device add
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct InviteArgs {
    #[command(flatten)]
    invitee: InviteeArgs,
    #[command(flatten)]
    reach: RelayAddressArgs,
    /// Set your own name, on a new device [default: your login name]
    #[arg(long, value_name = "NAME")]
    person: Option<RosterPerson>,
    /// Set the label of a new device [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
    #[command(flatten)]
    further: FurtherTeamArgs,
    #[command(flatten)]
    steps: InitStepsArgs,
}

impl InviteArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        self.invitee.check_name()?;
        let further = if self.further.is_given() {
            Some(self.further.plan(context, None).await?)
        } else {
            None
        };
        let context = further.as_ref().map_or(context, |further| &further.context);
        crate::teams::require_team(context)?;
        let team_name = further
            .as_ref()
            .map(|further| TeamName::parse(further.team.row.name.as_str()))
            .transpose()?;
        let options = || InitTeamOptions {
            team_name: team_name.clone(),
            person: self.person.clone(),
            label: self.label.clone().or_else(|| further.as_ref()?.first_label()),
            ..InitTeamOptions::default()
        };
        let (hosting_plan, init_plan) =
            if InitTeamPlan::plan(context, options()).await?.is_new_home() {
                let reach = self.reach.or_default_rendezvous(context)?;
                (
                    Some(HostingPlan::plan(context, None, reach).await?),
                    Some(self.steps.plan(context, options()).await?),
                )
            } else {
                (plan_hosting(context, self.reach).await?, None)
            };

        let mut setup_report = None;
        if let Some(hosting_plan) = hosting_plan {
            let mut startup_plan = DaemonStartupPlan::plan(context, false).await?;
            let mut steps =
                init_plan.as_ref().map_or_else(|| startup_plan.steps(), |plan| plan.steps.clone());
            steps.splice(..0, further.iter().flat_map(|further| further.introduce("start")));
            steps.extend(hosting_plan.steps());
            let repository =
                if further.is_none() { JoiningRepository::current(context) } else { None };
            steps.extend(repository.as_ref().map(JoiningRepository::step));
            steps.push(format!("Print an invitation for {}", self.invitee.name));
            if self.steps.explain {
                return Ok(explain(context, &steps));
            }
            if !confirm_briefly(context, &steps, &format!("messaging invite {}", self.invitee.name))
                .await?
            {
                return Ok(CliOutput::declined());
            }

            let host = async || {
                if let Some(repository) = &repository {
                    repository.apply(context).await?;
                }
                apply_hosting(context, hosting_plan).await
            };
            match init_plan {
                Some(plan) => {
                    let enter = plan.apply(context, host);
                    setup_report = Some(match &further {
                        Some(further) => further.apply(enter).await?,
                        None => enter.await?,
                    });
                }
                None => {
                    startup_plan.apply(context).await?;
                    host().await?;
                }
            }
        } else if self.steps.explain {
            return Ok(explain(
                context,
                &[format!("Print an invitation for {}", self.invitee.name)],
            ));
        } else {
            probe::await_rendezvous(context).await.map_err(suggest_address)?;
        }
        if let Some(report) = &setup_report {
            context.print_note(&report.text);
        }

        probe::check_rendezvous(&context.home()?).map_err(suggest_address)?;
        let next = "\n`messaging team list` shows who has joined.";
        let mut report =
            self.invitee.create_ticket(context, &context.connect().await?, next).await?;
        if report.json.get("ticket").is_none() {
            return Ok(report);
        }

        report
            .text
            .insert_str(0, "Install messaging, run \"messaging join -\" and paste this line: ");
        if let Some(document) = report.json.as_object_mut() {
            document.insert("line".to_owned(), report.text.trim_end().into());
            document.insert("setup".to_owned(), setup_report.map(|report| report.json).into());
        }
        Ok(report)
    }
}

fn suggest_address(fault: CliError) -> CliError {
    let remedy = format!(
        "no invitation was made. On one network or VPN you need no server: run `messaging invite NAME --address HOST`, with this computer's address. Otherwise {}",
        fault.remedy
    );
    fault.with_remedy_for_code(Code::RelayUnavailable, remedy)
}

/// Plans the relay of an existing team, if it has none or the options change it.
async fn plan_hosting(
    context: &CliContext,
    reach: RelayAddressArgs,
) -> Result<Option<HostingPlan>, CliError> {
    let link = context.connect().await?;
    if link.is_in_directory().await {
        return Err(CliError::new(Code::InvalidState, "a key directory needs no invitations")
            .with_remedy(
                "ask your colleague to run `messaging login`, then run `messaging contact request \
                 EMAIL`.",
            ));
    }

    let hosted_relay = HostedRelayConfig::read(&context.home()?).map(|hosting| hosting.relay);
    let reach = match fetch_daemon_status(&link).await?.relay.url {
        None => reach.or_default_rendezvous(context)?,
        Some(_) if !reach.has_any_option() => return Ok(None),
        // An invitation with a route leads only through its server, so one that is down must give way to the address.
        relay if relay == hosted_relay && probe::check_rendezvous(&context.home()?).is_err() => {
            reach.address_without_rendezvous()
        }
        relay if relay == hosted_relay => reach,
        Some(_) => {
            return Err(CliError::usage(
                "your team already has a relay, which this computer is not hosting",
                "omit the options for hosting, or move the team here with `messaging team host`.",
            ));
        }
    };
    Ok(Some(HostingPlan::plan(context, Some(&link), reach).await?).filter(HostingPlan::has_changes))
}

async fn apply_hosting(context: &CliContext, plan: HostingPlan) -> Result<(), CliError> {
    let affects_members = plan.affects_members();
    let report = plan.apply(context, &context.connect().await?).await?;
    if affects_members {
        context.print_to_stderr(&report.text);
    }
    logout::warn_of_logout(context);

    // A failure is reported later, so that the report of the set-up is not lost.
    let _ = probe::await_rendezvous(context).await;
    Ok(())
}
