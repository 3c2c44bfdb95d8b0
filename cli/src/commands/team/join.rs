//! `messaging team join`.
//! Spec: §11, §4 "Invites"

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_core::ticket::InviteTicket;
use messaging_ipc::latest::call;
use messaging_ipc::params::team::Join as Params;

use crate::commands::inviter::Inviter;
use crate::context::Context;
use crate::exit::Exit;
use crate::fault::Fault;
use crate::input::Pasted;
use crate::render::{Facts, Report};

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
pub(crate) struct Join {
    /// Set this device's label [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
}

impl Join {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let label = super::label(self.label)?;
        let pasted = Pasted::read::<InviteTicket>("Ticket: ", true).await;
        // An invalid ticket is a failure. Input of an implausible size is a usage error.
        let exit = if pasted.has_plausible_size() { Exit::Failed } else { Exit::Usage };
        let ticket = pasted.secret::<InviteTicket>().map_err(|fault| Fault { exit, ..fault })?;
        let link = context.connect().await?;
        let joined = link.call::<call::TeamJoin>(&Params { ticket, label }).await;
        let joined = joined.map_err(|fault| match pasted.decode::<InviteTicket>() {
            Err(damaged) if fault.code == Code::InvalidRequest => {
                Fault { exit: fault.exit, ..damaged }
            }
            _ => fault,
        })?;
        if let Some(inviter) = Inviter::of_ticket(&pasted) {
            inviter.offer(context, &link).await;
        }

        let mut facts = Facts::default();
        facts.add("Team", joined.team);
        facts.add("You", format!("{}@{}", joined.person, joined.label));
        let report = Report::of(&joined, facts.render(&context.screen));
        Ok(report.noting(
            "Next: list the members with `messaging team list`, and their agents with `messaging contact list`.",
        ))
    }
}
