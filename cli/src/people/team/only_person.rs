//! Lets a team's only person archive that team, which nobody could take over.
//! Spec: §4, §8.9

use std::path::Path;

use messaging_core::ids::Label;
use messaging_core::roster::Role;
use messaging_ipc::methods::team::TeamView;
use messaging_ipc::shapes::RelayState;
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::hosting::HostedRelayConfig;

use crate::computer::tailscale::{self, TailscaleRoute};
use crate::context::CliContext;
use crate::error::CliError;

/// A team in which every device is this person's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OnePersonTeam {
    other_devices: Vec<Label>,
    pub(crate) has_other_admin: bool,
    is_hosted_here: bool,
    has_open_invites: bool,
    /// Whether the roster may lack people, because its relay is elsewhere and not connected.
    pub(crate) may_be_outdated: bool,
}

impl OnePersonTeam {
    /// Returns `None` if the team has another person.
    pub(crate) fn of(team: &TeamView, relay: RelayState, home: &Path) -> Option<Self> {
        let me = team.members.iter().find(|member| member.own.is_some())?;
        let others = team.members.iter().filter(|member| member.own.is_none());
        let hosted_relay = HostedRelayConfig::read(home).map(|hosting| hosting.relay);
        let is_hosted_here = hosted_relay.is_some() && hosted_relay == team.relay;

        others.clone().all(|member| member.person == me.person).then(|| Self {
            has_other_admin: others.clone().any(|member| member.role == Role::Admin),
            other_devices: others.map(|member| member.label.clone()).collect(),
            is_hosted_here,
            has_open_invites: !team.invites.is_empty(),
            may_be_outdated: team.relay.is_some()
                && !is_hosted_here
                && relay != RelayState::Connected,
        })
    }

    /// Says what archiving the team does to its relay, and to the person's other devices.
    pub(crate) fn consequences(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.may_be_outdated {
            lines.push(
                "Its relay does not answer, so somebody may have joined it unnoticed".to_owned(),
            );
        }
        if self.is_hosted_here {
            lines.push("Stop that team's relay; its open invitations no longer work".to_owned());
        } else if self.has_open_invites {
            lines.push(
                "That team's open invitations stay valid, unless you first run `messaging team \
                 revoke INVITE`"
                    .to_owned(),
            );
        }
        if !self.other_devices.is_empty() {
            let labels: Vec<_> = self.other_devices.iter().map(Label::as_str).collect();
            lines.push(format!(
                "Your other devices ({}) stay in the old team. To move one, run `messaging join \
                 -` there with an invitation of its own.",
                labels.join(", ")
            ));
        }
        lines
    }

    /// Moves the hosted relay into the team's `archive`, while the daemon is stopped. A later team then gets a relay with new keys.
    pub(crate) async fn archive_relay(
        &self,
        context: &CliContext,
        archive: &Path,
    ) -> Result<(), CliError> {
        if !self.is_hosted_here {
            return Ok(());
        }

        let home = context.home()?;
        let Some(hosting) = HostedRelayConfig::read(&home) else { return Ok(()) };
        tailscale::close_route(context, TailscaleRoute::of_relay(&hosting)).await;

        // A daemon that is started to read the archive must not host the old team.
        let folder = home.join("relay");
        HostedRelayConfig::write(&home, None).with_path("stop the relay in", &folder)?;
        Ok(files::rename(&folder, archive.join("relay")).with_path("move", &folder)?)
    }
}
