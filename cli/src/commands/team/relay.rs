//! `messaging team relay`.
//! Spec: §11, §4

use messaging_core::ids::{Hash, RelayUrl};
use messaging_core::route::RelayRoute;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::relay::{parse_pin, set, with_tls_if_pinned};
use crate::people::team::token::RendezvousTokenArgs;
use crate::terminal::render::{self, CliOutput};

/// Put the team on a relay, or follow a relay that moved
///
/// Keys, mail, tasks and chats are kept. Nothing changes unless the relay accepts this device. A relay that does not have
/// the team yet gets it from the device that created the team; the other devices run this command afterwards.
///
/// Examples:
///   messaging team relay wss://relay.example
///   messaging team relay wss://100.64.0.7:8443 --key nCj0rQ3mYcF6kqT1xV8bZ2hLw5sA9dEoUiGp4R7tMyI
///   messaging team relay ws://127.0.0.1:8080
///
/// See also: messaging team invite, messaging status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamRelayArgs {
    /// Relay URL: wss://…, or ws://… for localhost
    #[arg(value_name = "URL", value_parser = messaging_core::input::relay_url)]
    url: RelayUrl,
    /// Accept only the relay with this pin, instead of asking certificate authorities
    #[arg(long, value_name = "PIN", allow_hyphen_values = true, value_parser = parse_pin)]
    key: Option<Hash>,
    /// Reach the relay only by this route, through the rendezvous server that it names
    #[arg(long, value_name = "ROUTE", requires = "key")]
    route: Option<RelayRoute>,
    #[command(flatten)]
    token: RendezvousTokenArgs,
}

impl TeamRelayArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let url = with_tls_if_pinned(self.url, self.key);
        let token = self.token.read_for_route(self.route.as_ref())?;
        let servers = self.route.as_ref().map(|route| &route.rendezvous);
        crate::people::team::token::save(context, token.as_ref(), servers)?;
        crate::people::team::reach::note_route(context, self.route.as_ref());
        let set_result = set(&context.connect().await?, url, self.key, self.route).await?;
        let next_step_hint = match &set_result.previous {
            None => "Next: invite a teammate with `messaging team invite <person>`.",
            Some(_) => "Next: run the same command on the team's other devices.",
        };
        let text =
            format!("The team's relay is {}\n", render::safe_line(set_result.relay.as_str()));
        Ok(CliOutput::of(&set_result, text).with_note(next_step_hint))
    }
}
