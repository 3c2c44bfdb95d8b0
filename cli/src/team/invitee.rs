//! Creates an invite ticket for a person.
//! Spec: §11, §4 "Invites"

use clap_complete::ArgValueCompleter;
use messaging_core::ids::RosterPerson;
use messaging_core::input::{self, DurationError};
use messaging_core::ticket::{InviteTicket, Pinned, TextForm as _};
use messaging_core::url::is_loopback_url;
use messaging_ipc::current::call;
use messaging_ipc::params::team::Invite as Params;
use messaging_ipc::scalars::Count;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::render::{CliOutput, format_future_time};
use crate::team::reach;
use crate::{complete, team};

/// The first version that has `messaging join`, and follows a ticket's route.
pub(crate) const JOIN_VERSION: &str = "0.5.0";

// A doc comment would replace the command's help.
#[derive(Debug, clap::Args)]
pub(crate) struct InviteeArgs {
    /// Name that the person will have in the team
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    pub(crate) name: RosterPerson,
    /// Set how long the invite is valid, such as 30m or 12h; at most 7d
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = parse_ttl)]
    expires: InviteLifetimeMs,
}

type InviteLifetimeMs = Count<60_000, { messaging_core::limits::TTL_MS }, 86_400_000>;

fn parse_ttl(text: &str) -> Result<InviteLifetimeMs, DurationError> {
    let out_of_range_error = DurationError::Outside(60_000, messaging_core::limits::TTL_MS);
    InviteLifetimeMs::parse(input::duration(text, None)?).map_err(|_| out_of_range_error)
}

impl InviteeArgs {
    pub(crate) fn check_name(&self) -> Result<(), CliError> {
        team::check_name(&self.name).map_err(|fault| {
            fault.with_remedy("for another computer of yours, run `messaging device add`.")
        })
    }

    /// Creates the invite. The report's text is the ticket, and its note includes the `instruction`.
    pub(crate) async fn create_ticket(
        self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        instruction: &str,
    ) -> Result<CliOutput, CliError> {
        // This only affects the notes shown to the admin, so ignore a failure.
        let team = team::list(link).await.ok();
        let is_known =
            team.iter().flat_map(|team| &team.members).any(|member| member.person == self.name);
        let params = Params { person: self.name, ttl_ms: self.expires };
        let invite_result = link.call::<call::TeamInvite>(&params).await?;
        let has_route = Pinned::<InviteTicket>::decode(invite_result.ticket.expose())
            .is_ok_and(|ticket| ticket.route.is_some());
        let address = if has_route { None } else { team.and_then(|team| team.relay) };

        let mut note = format!(
            "Send this ticket to {} privately: anyone who has it can join as {}.\nIt works once, expires {}, and \
             is not shown again. To revoke it, run `messaging team revoke {}`.{instruction}",
            invite_result.person,
            invite_result.person,
            format_future_time(&context.screen, invite_result.expires),
            invite_result.invite_id,
        );
        if let Some(warning) = address.as_ref().and_then(reach::private_address_warning) {
            note += &format!(
                "\n{warning}. For somebody elsewhere, first run {} on the host.",
                reach::ADD_ROUTE
            );
        }
        if is_known {
            note += &format!(
                "\n{} is already in the team: this ticket adds another device for the same person, which \
                 receives the same chat messages. Use another name for a different person.",
                invite_result.person
            );
        }
        if address.is_some_and(|relay| is_loopback_url(relay.as_str())) {
            note += "\nThe team's relay has a localhost address, so the ticket works only on this computer.";
        }
        Ok(CliOutput::of(&invite_result, format!("{}\n", invite_result.ticket.expose()))
            .with_note(note))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_is_a_number_and_a_unit_within_limits() {
        for (text, ms) in
            [("60s", 60_000), ("90m", 5_400_000), ("2h", 7_200_000), ("7d", 604_800_000)]
        {
            assert_eq!(parse_ttl(text).unwrap().value(), ms);
        }
        for bad in ["", "1", "d", "59s", "8d", "2w", "-1d", "99999999999999999999d", "é"] {
            assert!(parse_ttl(bad).is_err(), "{bad}");
        }
    }
}
