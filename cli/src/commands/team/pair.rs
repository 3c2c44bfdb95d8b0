//! `messaging team pair`.
//! Spec: §11, §8.2 "Admitting a machine without a ticket"

use messaging_core::ids::{Label, RosterPerson};
use messaging_core::ticket::{Pinned, TeamCard};
use messaging_ipc::call;
use messaging_ipc::methods::team::Pair as Params;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team;
use crate::terminal::render::CliOutput;

/// Ask to join a team without a ticket, by printing a device card for an admin
///
/// Get the team card from an admin (`messaging team card`). Neither card is secret. The new keys stay on this device
/// until you run `messaging team claim` or `messaging team cancel`. Repeating the command prints the same card.
///
/// Examples:
///   messaging team pair --person bob < team-card
///   messaging team pair --person bob --label server < team-card
///
/// See also: messaging team add, messaging team claim, messaging team cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamPairArgs {
    /// Team card from `messaging team card` [default: read standard input]
    #[arg(value_name = "TEAM-CARD")]
    team: Vec<String>,
    /// Set your name in the team
    #[arg(long, value_name = "PERSON")]
    person: RosterPerson,
    /// Set this device's label [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
}

impl TeamPairArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        team::check_name(&self.person)?;
        let label = team::label_or_default(self.label)?;
        let Pinned { inner: TeamCard { relay, team, .. }, relay_key, route, .. } =
            crate::input::read_card(&self.team).await?;
        let link = context.connect().await?;
        team::reach::note_route(context, route.as_ref());
        let params = Params { relay, team, person: self.person, label, relay_key, route };
        let pair_result = link.call::<call::TeamPair>(&params).await?;
        let note = format!(
            "Give this card to an admin, who should see the device id {} when adding it.\nNext: once the device \
             is added, run `messaging team claim`.",
            pair_result.machine
        );
        Ok(CliOutput::of(&pair_result, format!("{}\n", pair_result.card)).with_note(note))
    }
}
