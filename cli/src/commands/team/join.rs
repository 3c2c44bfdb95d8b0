//! `messaging team join`.
//! Spec: §11, §4 "Invites"

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_core::ticket::{InviteTicket, Pinned};
use messaging_ipc::call;
use messaging_ipc::methods::team::Join as Params;

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::input::PastedInput;
use crate::mail::mailbox::CliMailbox;
use crate::people::devices::confirming::ConfirmDevicesArgs;
use crate::people::devices::history;
use crate::people::devices::inviter::{InvitingDevice, suggest_asking_inviter};
use crate::people::team;
use crate::terminal::render::{CliOutput, KeyValueList};

/// Join a team with an invite ticket
///
/// The ticket is secret, so it is read from standard input or a hidden prompt. It is never accepted as an argument,
/// which other programs could see.
///
/// Examples:
///   messaging team join < ticket
///   messaging team join --label laptop
///
/// See also: messaging team list, messaging status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamJoinArgs {
    /// Set this device's label [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
    #[command(flatten)]
    own_devices: ConfirmDevicesArgs,
}

impl TeamJoinArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let label = team::label_or_default(self.label)?;
        let pasted_ticket = PastedInput::read::<InviteTicket>("Ticket: ", true).await;
        // An invalid ticket is a failure. Input of an implausible size is a usage error.
        let exit_code = if pasted_ticket.has_plausible_size() {
            CliExitCode::Failed
        } else {
            CliExitCode::Usage
        };
        let ticket = pasted_ticket
            .extract_secret::<InviteTicket>()
            .map_err(|fault| CliError { exit: exit_code, ..fault })?;
        let link = context.connect().await?;
        let decoded = pasted_ticket.decode::<Pinned<InviteTicket>>();
        team::reach::note_route(
            context,
            decoded.as_ref().ok().and_then(|ticket| ticket.route.as_ref()),
        );
        team::token::save_from_ticket(context, ticket.expose())?;
        let joined = link.call::<call::TeamJoin>(&Params { ticket, label }).await;
        let join_result = joined.map_err(|fault| match decoded {
            Err(damaged) if fault.code == Code::InvalidRequest => {
                CliError { exit: fault.exit, ..damaged }
            }
            Ok(ticket) => suggest_asking_inviter(fault, &ticket.inner.relay, ticket.route.as_ref()),
            Err(_) => fault,
        })?;
        CliMailbox::create_default(context).await;
        self.own_devices.settle(context, &link).await?;
        InvitingDevice::of_ticket(&pasted_ticket).offer_as_approver(context, &link).await;
        history::offer_links(context, &link, |_| true).await;

        let mut facts = KeyValueList::default();
        facts.add("Team", join_result.team);
        facts.add("You", format!("{}@{}", join_result.person, join_result.label));
        let report = CliOutput::of(&join_result, facts.render(&context.screen));
        Ok(report.with_note(
            "Next: list the members with `messaging team list`, and their agents with `messaging \
             contact list`.",
        ))
    }
}
