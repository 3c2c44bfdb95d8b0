//! `messaging team join`.
//! Spec: D6.4, §4 "Invites"

use messaging_core::ids::Label;
use messaging_core::limits::TICKET_CHARS;
use messaging_core::ticket::InviteTicket;
use messaging_ipc::call;
use messaging_ipc::params::team::Join as Params;
use messaging_ipc::scalars::Secret;

use crate::context::Context;
use crate::exit::Exit;
use crate::fault::Fault;
use crate::input::Pasted;
use crate::render::{Facts, Report};

/// Join a team with the ticket of an invite
///
/// The ticket is a secret: it is read from standard input, or asked for without being shown, and never from the
/// command line, which other programs of this machine can see.
///
/// Examples:
///   messaging team join < ticket
///   messaging team join --label laptop
///
/// See also: messaging team list, messaging status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Join {
    /// This machine's name among yours [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
}

impl Join {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let label = super::label(self.label)?;
        let ticket = ticket().await?;
        let link = context.connect().await?;
        let joined = link.call::<call::TeamJoin>(&Params { ticket, label }).await?;
        let mut facts = Facts::default();
        facts.add("Team", joined.team);
        facts.add("You", format!("{}@{}", joined.person, joined.label));
        let report = Report::of(&joined, facts.render(&context.screen));
        Ok(report.noting(
            "Next: see who is in the team with `messaging team list`, and every agent with \
             `messaging contact list`.",
        ))
    }
}

/// Reads a ticket from standard input, without showing it on a terminal.
async fn ticket() -> Result<Secret<TICKET_CHARS>, Fault> {
    let pasted = Pasted::read::<InviteTicket>("Ticket: ", true).await;
    // A bad ticket is a failure; only a missing one is a usage error.
    let exit = if pasted.is_blank() { Exit::Usage } else { Exit::Failed };
    let ticket = pasted.decode::<InviteTicket>().and_then(|_| pasted.secret::<InviteTicket>());
    ticket.map_err(|fault| Fault { exit, ..fault })
}
