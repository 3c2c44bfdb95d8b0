//! Takes a rendezvous server's access token from the person or from a ticket, and puts it into tickets.
//! Spec: §7 "Routes"

use std::path::{Path, PathBuf};

use messaging_core::route::{RelayRoute, Rendezvous};
use messaging_core::ticket::{InviteTicket, Pinned, TextForm};
use messaging_runtime::files::IoResultExt as _;
use messaging_runtime::hosting::RendezvousToken;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::context::CliContext;
use crate::error::CliError;

// A doc comment would replace the command's help.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct RendezvousTokenArgs {
    /// Read the rendezvous server's access token from this file [default: the last one; a host also reads MESSAGING_RENDEZVOUS_TOKEN]
    #[arg(long, value_name = "FILE")]
    pub(crate) rendezvous_token_file: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TicketWithToken {
    rendezvous_token: Option<RendezvousToken>,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

impl TextForm for TicketWithToken {
    const PREFIX: &'static str = InviteTicket::PREFIX;
}

impl RendezvousTokenArgs {
    pub(crate) fn read(&self) -> Result<Option<RendezvousToken>, CliError> {
        RendezvousToken::given(self.rendezvous_token_file.as_deref()).map_err(|why| {
            CliError::usage(why, "give the token that the server's operator has set.")
        })
    }

    /// Reads the file's token for a route. The variable is ignored, because somebody else's line may name any server.
    pub(crate) fn read_for_route(
        &self,
        route: Option<&RelayRoute>,
    ) -> Result<Option<RendezvousToken>, CliError> {
        match route {
            Some(_) if self.rendezvous_token_file.is_some() => self.read(),
            _ => self.refuse_without_server().map(|()| None),
        }
    }

    pub(crate) fn refuse_without_server(&self) -> Result<(), CliError> {
        if self.rendezvous_token_file.is_none() {
            return Ok(());
        }
        Err(CliError::usage(
            "--rendezvous-token-file needs a rendezvous server of your own",
            "name that server too, or omit the option.",
        ))
    }
}

pub(crate) fn save(
    context: &CliContext,
    token: Option<&RendezvousToken>,
    servers: Option<&Rendezvous>,
) -> Result<(), CliError> {
    let home = context.home()?;
    let Some((token, servers)) = token.zip(servers) else { return Ok(()) };
    if !is_new(&home, token, servers) {
        return Ok(());
    }
    Ok(token.save(&home, servers).with_path("write", home.join(RendezvousToken::FILE))?)
}

/// Whether saving a token would change anything. n0's servers get none.
pub(crate) fn is_new(home: &Path, token: &RendezvousToken, servers: &Rendezvous) -> bool {
    servers.origins().is_some() && RendezvousToken::saved(home, servers).as_ref() != Some(token)
}

pub(crate) fn is_new_in_ticket(home: &Path, ticket: &str) -> bool {
    of_ticket(ticket)
        .zip(servers_of(ticket))
        .is_some_and(|(token, servers)| is_new(home, &token, &servers))
}

fn of_ticket(ticket: &str) -> Option<RendezvousToken> {
    TicketWithToken::decode(ticket).ok()?.rendezvous_token
}

/// Saves a ticket's token, if it has one.
pub(crate) fn save_from_ticket(context: &CliContext, ticket: &str) -> Result<(), CliError> {
    save(context, of_ticket(ticket).as_ref(), servers_of(ticket).as_ref())
}

/// Returns a ticket with the token of its servers, if this home has one.
pub(crate) fn add_to_ticket(context: &CliContext, ticket: &str) -> Result<String, CliError> {
    match servers_of(ticket)
        .and_then(|servers| RendezvousToken::saved(&context.home().ok()?, &servers))
    {
        None => Ok(ticket.to_owned()),
        rendezvous_token => {
            Ok(TicketWithToken { rendezvous_token, ..TicketWithToken::decode(ticket)? }.encode()?)
        }
    }
}

fn servers_of(ticket: &str) -> Option<Rendezvous> {
    Some(Pinned::<InviteTicket>::decode(ticket).ok()?.route?.rendezvous)
}
