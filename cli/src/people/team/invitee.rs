//! Creates an invite ticket for a person.
//! Spec: §11, §4 "Invites"

use std::collections::BTreeSet;

use clap_complete::ArgValueCompleter;
use messaging_core::ids::RosterPerson;
use messaging_core::input::{self, DurationError};
use messaging_core::ticket::{InviteTicket, Pinned, TextForm as _};
use messaging_core::url::is_loopback_url;
use messaging_ipc::call;
use messaging_ipc::methods::team::{Invite as Params, TeamView};
use messaging_ipc::scalars::Count;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::people::team;
use crate::people::team::membership::fetch_daemon_status;
use crate::people::team::{reach, token};
use crate::terminal::render::{CliOutput, format_future_time};

const THIRD_PERSON: &str = "While the computer that hosts your team's relay sleeps, the others cannot reach each other either. To move the relay to a computer that stays on, follow docs/teams/always-on.md.";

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
        if !team::host_wait::confirm_change(context, link).await? {
            return Ok(CliOutput::declined());
        }

        let team = team::list(link).await?;
        let name = &self.name;
        let reuse = format!(
            "{name} is already in the team. This invites another computer of the same person, which gets their messages. \
             For a different person, use another name."
        );
        if team.members.iter().any(|member| member.person == *name)
            && !context.confirm(&reuse).await.map_err(|fault| CliError { message: format!("{name} is already in the team").into(), ..fault }
                .with_remedy("for another computer of the same person, add --yes. For a different person, use another name."))?
        {
            return Ok(CliOutput::declined());
        }

        let earlier_invites: Vec<_> = team
            .invites
            .iter()
            .filter(|invite| invite.person == self.name)
            .map(|invite| invite.invite_id)
            .collect();
        let is_third_person = is_third_person(&team, &self.name);

        let params = Params { person: self.name, ttl_ms: self.expires };
        let invite_result = link.call::<call::TeamInvite>(&params).await?;
        let ticket = token::add_to_ticket(context, invite_result.ticket.expose())?;
        let has_route =
            Pinned::<InviteTicket>::decode(&ticket).is_ok_and(|ticket| ticket.route.is_some());
        let address = if has_route { None } else { team.relay };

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
        for id in earlier_invites {
            note += &format!(
                "\nAn earlier ticket for {} is still valid. To revoke it, run `messaging team revoke {id}`.",
                invite_result.person
            );
        }
        if is_third_person
            && fetch_daemon_status(link)
                .await
                .is_ok_and(|status| status.hosts_relay.is_some() || status.relay_host.is_some())
        {
            note += &format!("\n{THIRD_PERSON}");
        }
        if address.is_some_and(|relay| is_loopback_url(relay.as_str())) {
            note += "\nThe team's relay has a localhost address, so the ticket works only on this computer.";
        }

        let mut report = CliOutput::of(&invite_result, format!("{ticket}\n")).with_note(note);
        report.json["ticket"] = ticket.into();
        Ok(report)
    }
}

/// Whether two other people are in the team or invited.
fn is_third_person(team: &TeamView, invitee: &RosterPerson) -> bool {
    let members = team.members.iter().map(|member| &member.person);
    let people: BTreeSet<_> =
        members.chain(team.invites.iter().map(|invite| &invite.person)).collect();
    people.len() == 2 && !people.contains(invitee)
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
