//! The options that say how the others reach a hosted relay.
//! Spec: §7 "TLS", "Routes"

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

use messaging_core::ids::RelayUrl;
use messaging_core::route::Rendezvous;
use messaging_runtime::hosting::{HostedRelayConfig, RendezvousToken};

use super::address;
use crate::computer::tailscale::{PendingTailscaleRoute, TailscaleCli, TailscaleRoute};
use crate::context::CliContext;
use crate::error::CliError;
use crate::invocation::access;
use crate::people::team::reach;
use crate::people::team::token::{self, RendezvousTokenArgs};
use crate::terminal::prompt;

/// The listener of a relay that only a route leads to.
const ANY_LOCAL_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// The default listener behind Tailscale Funnel.
const BEHIND_FUNNEL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9_443);

// The options that say how the others reach the relay. A doc comment would replace the command's help.
#[derive(Debug, clap::Args)]
pub(crate) struct RelayAddressArgs {
    /// Set the address that the others connect to; the default port is 8443, or the next for each further team [default: the present one, or ask]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = address::check)]
    address: Option<String>,
    /// Listen here, if this computer does not own that address
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// Open the relay to the internet through Tailscale Funnel; only this computer needs Tailscale
    #[arg(long, conflicts_with = "address")]
    funnel: bool,
    /// Let members connect from any network, through n0's public servers or your own iroh-relay
    #[arg(long, value_name = "n0|URL[,URL]|off")]
    rendezvous: Option<RendezvousChoice>,
    #[command(flatten)]
    token: RendezvousTokenArgs,
}

/// The value of `--rendezvous`, which is `None` for `off`.
#[derive(Clone, Debug)]
struct RendezvousChoice(Option<Rendezvous>);

impl FromStr for RendezvousChoice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_off = messaging_core::input::value(text).eq_ignore_ascii_case("off");
        Ok(Self(if is_off { None } else { Some(text.parse()?) }))
    }
}

/// The completed options.
pub(super) struct HostingOptions {
    /// `None` if only the route leads to the relay.
    pub(super) address: Option<RelayUrl>,
    pub(super) listen: SocketAddr,
    pub(super) funnel: bool,
    pub(super) funnel_opening: Option<PendingTailscaleRoute>,
    pub(super) rendezvous: Option<Rendezvous>,
    /// The access token for those servers, unless the home has it already.
    pub(super) new_token: Option<RendezvousToken>,
}

impl RelayAddressArgs {
    /// Whether the person gave any of the options.
    pub(crate) const fn has_any_option(&self) -> bool {
        self.names_a_way() || self.token.rendezvous_token_file.is_some()
    }

    const fn names_a_way(&self) -> bool {
        self.address.is_some() || self.listen.is_some() || self.funnel || self.rendezvous.is_some()
    }

    /// Turns the rendezvous server off, if the options name an address and no server.
    pub(crate) fn address_without_rendezvous(mut self) -> Self {
        if self.rendezvous.is_none() && (self.address.is_some() || self.funnel) {
            self.rendezvous = Some(RendezvousChoice(None));
        }
        self
    }

    /// Without any option, takes the servers from `MESSAGING_RENDEZVOUS`, or proposes n0 to a person who will be asked.
    pub(crate) fn or_default_rendezvous(self, context: &CliContext) -> Result<Self, CliError> {
        if self.names_a_way() {
            return Ok(self);
        }

        let choice = match &context.environment.rendezvous {
            Some(text) => text.to_string_lossy().parse().map_err(|expected| {
                CliError::usage(
                    format!("invalid MESSAGING_RENDEZVOUS: expected {expected}"),
                    "correct the variable, or give --rendezvous.",
                )
            })?,
            None if prompt::can_ask() && !context.globals.yes => {
                RendezvousChoice(Some(Rendezvous::N0))
            }
            None => {
                return Err(CliError::usage(
                    "your team has no relay yet, and you have not chosen how others reach this computer",
                    "add `--rendezvous n0` for n0's public servers, `--rendezvous URL` for your own iroh-relay, or `--address HOST` for one network.",
                ));
            }
        };
        Ok(Self { rendezvous: Some(choice), ..self })
    }

    /// Completes the options from the `last` settings, from Tailscale or by asking. `own` is the running relay's listener.
    pub(super) async fn complete(
        self,
        context: &CliContext,
        last: Option<&HostedRelayConfig>,
        own: Option<SocketAddr>,
    ) -> Result<HostingOptions, CliError> {
        let rendezvous =
            self.rendezvous.map_or_else(|| last?.rendezvous.clone(), |choice| choice.0);
        let home = context.home()?;
        let new_token = match rendezvous.as_ref().filter(|servers| servers.origins().is_some()) {
            Some(servers) => {
                self.token.read()?.filter(|given| token::is_new(&home, given, servers))
            }
            None => self.token.refuse_without_server().map(|()| None)?,
        };

        let kept = last.filter(|last| {
            self.address.is_none()
                && (last.funnel || !self.funnel)
                && !reach::has_no_address(&last.relay)
        });
        let funnel = self.funnel || kept.is_some_and(|kept| kept.funnel);
        let listen = self.listen.or(kept.map(|kept| kept.listen));
        if funnel || rendezvous.is_some() {
            access::require_person(context)?;
        }

        if funnel {
            let tailscale = TailscaleCli::find(context)?;
            let name = tailscale.name().await?;
            let relay = RelayUrl::parse(&format!(
                "wss://{name}:{}/v1/connect",
                TailscaleRoute::RELAY_PORT
            ))?;
            let listen =
                address::find_bindable_address(&relay, listen.or(Some(BEHIND_FUNNEL)), own)?;
            let previous_route = last.and_then(TailscaleRoute::of_relay);
            let funnel_opening = tailscale
                .plan_route(name, TailscaleRoute::Relay(listen), previous_route.as_ref())
                .await?;
            return Ok(HostingOptions {
                address: Some(relay),
                listen,
                funnel,
                funnel_opening,
                rendezvous,
                new_token,
            });
        }

        let is_route_enough = rendezvous.is_some() && self.listen.is_none();
        let port = address::default_port(context)?;
        let typed = self.address.and_then(|text| address::parse(&text, port).ok());
        let address = match typed.or(kept.map(|kept| kept.relay.clone())) {
            None if !is_route_enough => Some(address::prompt_for_address(port).await?),
            address => address,
        };
        let listen = match (&address, kept) {
            (None, _) => ANY_LOCAL_PORT,
            // With a route, the relay starts even if this computer has left the old network.
            (_, Some(kept)) if is_route_enough => kept.listen,
            (Some(relay), _) => address::find_bindable_address(relay, listen, own)?,
        };
        Ok(HostingOptions { address, listen, funnel, funnel_opening: None, rendezvous, new_token })
    }
}
