//! `messaging device add`.
//! Spec: §11, §4 "Invites"

use messaging_core::code::{Code, Failure};
use messaging_core::ids::MachineId;
use messaging_core::keys::fingerprint;
use messaging_core::roster::Role;
use messaging_core::url::is_loopback_url;
use messaging_ipc::call;
use messaging_ipc::methods::team::{Invite, SetRole};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::Member;
use messaging_runtime::program::quoted;
use serde_json::json;

use crate::commands::approve::ApproveArgs;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::people::devices::{history, inviter};
use crate::people::team;
use crate::people::team::hosted_relay::{HostingPlan, RelayAddressArgs, host_relay};
use crate::terminal::prompt;
use crate::terminal::render::{self, CliOutput};

const MINUTES: u64 = 15;
const JOIN: &str = "messaging join -";

/// Connect another computer of yours
///
/// Prints a command for the other computer, and a secret ticket that is valid for 15 minutes. If your team has no relay
/// yet, it offers to host one here; the options are those of `messaging team host`. In a key directory, it approves the
/// other computer's link instead.
///
/// Examples:
///   messaging device add
///   messaging device add --funnel
///
/// See also: messaging device approver, messaging team host, messaging team invite
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DeviceAddArgs {
    #[command(flatten)]
    reach: RelayAddressArgs,
}

impl DeviceAddArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if link.is_in_directory().await {
            return self.guide_device_linking(context, &link).await;
        }

        let team = team::list(&link).await;
        let team = team.map_err(|fault| {
            fault.with_remedy_for_code(Code::NoIdentity, "run `messaging init` first.")
        })?;
        let own_member = require_own_admin(&team.members)?;

        if team.relay.is_none() || self.reach.has_any_option() {
            if team.relay.is_none() {
                context.print_note(
                    "Your computers need a relay between them, which this one can host.",
                );
            }
            let plan = HostingPlan::plan(context, Some(&link), self.reach).await?;
            // An invite on a roster that is out of date would split the team.
            if plan.is_takeover {
                return Err(CliError::usage(
                    "another computer hosts your team's relay",
                    "omit the options for hosting, or move the team here with `messaging team \
                     host`.",
                ));
            }
            let hosting_result = host_relay(context, &link, plan).await?;
            if hosting_result.exit != CliExitCode::Done {
                return Ok(hosting_result);
            }
            context.print_note(&hosting_result.text);
        }
        let earlier_devices = history::other_devices(&link).await;
        let report = invite(context, &link, own_member).await?;
        let (Some(earlier_devices), true) =
            (earlier_devices, context.screen.tty && history::may_offer(context))
        else {
            return Ok(report);
        };

        let _ = context.print_event(&report.json, &report.text);
        context.print_note(report.note.as_deref().unwrap_or_default());
        if prompt::confirm(
            "Optional: Wait here until it has joined, and then choose whether to sync your chats \
             with it and make it an admin.",
        )
        .await?
        {
            let deadline = messaging_runtime::clock::wall().plus(MINUTES * 60_000);
            let is_new =
                |id: &MachineId| earlier_devices.iter().all(|earlier| earlier.device != *id);
            history::offer_when_joined(context, &link, deadline, is_new).await;
            for member in team::list(&link).await?.members {
                let is_known = team.members.iter().any(|known| known.machine == member.machine);
                if !is_known && member.person == own_member.person && member.role != Role::Admin {
                    offer_admin_role(context, &link, &member).await?;
                }
            }
        }
        Ok(CliOutput::already_printed())
    }

    /// Leads through `messaging link` and its approval.
    async fn guide_device_linking(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<CliOutput, CliError> {
        if self.reach.has_any_option() {
            return Err(CliError::usage("a key directory has its own relay", "omit the options."));
        }

        let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
        let relay = status.relay.url.as_ref().map_or("DIRECTORY", |url| url.as_str());
        context.print_to_stderr(&format!(
            "On your other computer, run:\n  messaging daemon start\n  messaging link {}\nThen \
             paste its link here.\n",
            quoted(&render::safe_line(relay))
        ));

        let approval_output = ApproveArgs::default().run(context).await?;
        Ok(approval_output.with_note("Next: run `messaging init` there, to set up its agents."))
    }
}

async fn offer_admin_role(
    context: &CliContext,
    link: &DaemonLink<'_>,
    member: &Member,
) -> Result<(), CliError> {
    let label = &member.label;
    let question = format!(
        "Optional: Make {label}, with the fingerprint {}, an admin too. It can then invite and \
         remove anybody, and host the team if you lose this device. Say no for a server that runs \
         other people's work. `messaging identity show` on {label} must show the same fingerprint.",
        fingerprint(&member.machine)
    );
    if prompt::confirm(&question).await? {
        link.call::<call::TeamRole>(&SetRole { machine: member.machine, role: Role::Admin })
            .await?;
        context.print_note(&format!("{label} is now an admin."));
    }
    Ok(())
}

/// Returns this device, if it may invite. The error names the devices that may.
fn require_own_admin(members: &[Member]) -> Result<&Member, CliError> {
    let me = members.iter().find(|member| member.own.is_some());
    let own_member =
        me.ok_or_else(|| CliError::new(Code::NotMember, "this device is not in the team"))?;
    if own_member.role == Role::Admin {
        return Ok(own_member);
    }

    let admins = members.iter().filter(|member| member.role == Role::Admin);
    let remedy = match admins.clone().find(|admin| admin.person == own_member.person) {
        Some(own) => format!("run this on your device {}.", own.label),
        None => format!(
            "ask {} to run `messaging invite {}`. Give that line to `{JOIN}` on your other \
             computer.",
            admins.map(team::member_name).collect::<Vec<_>>().join(" or "),
            own_member.person
        ),
    };
    Err(CliError::new(Code::Forbidden, "only an admin of the team can add a device")
        .with_remedy(remedy))
}

async fn invite(
    context: &CliContext,
    link: &DaemonLink<'_>,
    me: &Member,
) -> Result<CliOutput, CliError> {
    if !team::host_wait::confirm_change(context, link).await? {
        return Ok(CliOutput::declined());
    }

    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    let ttl_ms = Count::parse(MINUTES * 60_000).map_err(|_| Failure::invalid("ticket lifetime"))?;
    let params = Invite { person: me.person.clone(), ttl_ms };
    let invite_result = link.call::<call::TeamInvite>(&params).await?;
    let ticket = inviter::add_inviter_to_ticket(invite_result.ticket.expose(), me.machine)?;
    let ticket = team::token::add_to_ticket(context, &ticket)?;
    let fingerprint = fingerprint(&me.machine);

    context
        .print_note(&format!("On your other computer, run:\n  {JOIN}\nThen paste this ticket:\n"));
    let mut note = format!(
        "\nIt works once, within {MINUTES} minutes. Keep it private: anyone who has it can join as you.\n\
         This device is {0}, with the fingerprint {fingerprint}.\n\
         For the same chats on both, run `messaging device history add {0}` there, and `messaging device history add LABEL` here.\n\
         So that the team can go on if you lose this device, run `messaging team role {1}@LABEL admin` here.",
        me.label, me.person
    );
    if status.relay_route.is_none()
        && status.relay.url.as_ref().is_some_and(|relay| is_loopback_url(relay.as_str()))
    {
        note += "\nThe team's relay has a localhost address, so the other computer needs a tunnel \
                 to it.";
    }

    let document = json!({
        "command": JOIN, "ticket": ticket, "inviteId": invite_result.invite_id, "expires": invite_result.expires, "fingerprint": fingerprint,
    });
    Ok(CliOutput::new(document, format!("{ticket}\n")).with_note(note))
}
