//! `messaging team create`.
//! Spec: §11, §4

use messaging_core::code::Code;
use messaging_core::ids::{Hash, Label, RelayUrl, RosterPerson, TeamName};
use messaging_core::input::relay_url;
use messaging_ipc::call;
use messaging_ipc::methods::team::Create as Params;

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::people::team::{self, relay};
use crate::terminal::render::{CliOutput, KeyValueList};

/// Create a team on a relay, with this device as its first admin
///
/// The relay must allow this device to create teams (see the relay's --genesis-allow).
///
/// Examples:
///   messaging team create --relay wss://relay.example/v1/connect --name garden --person alice
///   messaging team create --relay ws://127.0.0.1:8080/v1/connect --name test --person alice --label desk
///
/// See also: messaging team invite, messaging team list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamCreateArgs {
    /// Use the relay at this host name or URL; ws:// and http:// work only for localhost
    #[arg(long, value_name = "URL", value_parser = relay_url)]
    relay: RelayUrl,
    /// Accept only the relay with this pin, instead of asking certificate authorities
    #[arg(long, value_name = "PIN", allow_hyphen_values = true, value_parser = relay::parse_pin)]
    key: Option<Hash>,
    /// Set the team's name
    #[arg(long, value_name = "TEAM")]
    name: TeamName,
    /// Set your name in the team: a letter, then letters, digits and dashes
    #[arg(long, value_name = "PERSON")]
    person: RosterPerson,
    /// Set this device's label [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
}

/// Suggests checking the typed address. There is no team yet, so `messaging status` would not help.
fn suggest_address_check(fault: CliError) -> CliError {
    fault.with_remedy_for_code(
        Code::RelayUnavailable,
        "check the --relay address, and that a relay is running there.",
    )
}

impl TeamCreateArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        team::check_name(&self.person)?;
        let label = team::label_or_default(self.label)?;
        let link = context.connect().await?;

        let relay = relay::with_tls_if_pinned(self.relay, self.key);
        let params = Params {
            relay: relay.clone(),
            team: self.name,
            person: self.person,
            label,
            relay_key: self.key,
        };
        let created = link.call::<call::TeamCreate>(&params).await;
        let created_team =
            created.map_err(|fault| suggest_address_check(fault).with_relay_address(&relay))?;
        CliMailbox::create_default(context).await;

        let mut facts = KeyValueList::default();
        facts.add("Team", created_team.team);
        facts.add("You", format!("{}@{}", created_team.person, created_team.label));
        // The team was created, so a failure to fetch its card is not an error.
        facts.add_optional("Card", team::list(&link).await.ok().and_then(|team| team.card));
        let report = CliOutput::of(&created_team, facts.render(&context.screen));
        Ok(report.with_note("Next: invite a teammate with `messaging team invite <person>`."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_relay_suggests_checking_the_relay_flag() {
        let next = |code| suggest_address_check(CliError::new(code, "x")).remedy;
        assert!(next(Code::RelayUnavailable).contains("--relay"));
        assert_eq!(next(Code::Forbidden), CliError::new(Code::Forbidden, "x").remedy);
    }
}
