//! `messaging team add`.
//! Spec: §11, §8.2 "Admitting a machine without a ticket"

use messaging_core::ticket::AdmitCard;
use messaging_ipc::call;
use messaging_ipc::methods::team::Add as Params;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team;
use crate::terminal::render::CliOutput;

/// Add a device to the team as a member, using its device card
///
/// The device's owner gets the card from `messaging team pair`. Confirm the device id with the owner, because an
/// attacker who alters the card in transit could substitute other keys.
///
/// Examples:
///   messaging team add --yes < card
///   messaging team add --yes --json < card
///
/// See also: messaging team pair, messaging team card, messaging team list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamAddArgs {
    /// Device card from `messaging team pair` [default: read standard input]
    #[arg(value_name = "ADMIT-CARD")]
    card: Vec<String>,
}

impl TeamAddArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let card: AdmitCard = crate::input::read_card(&self.card).await?;
        let link = context.connect().await?;
        if !team::host_wait::confirm_change(context, &link).await? {
            return Ok(CliOutput::declined());
        }

        let AdmitCard { machine, enc, person, label, .. } = card;
        let confirm_prompt = format!(
            "Add {person}@{label} (device {machine}) to the team. It will be able to write to every member as {person}."
        );
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let add_result =
            link.call::<call::TeamAdd>(&Params { machine, enc, person, label }).await?;
        let text = format!("added {}\n", team::member_name(&add_result.member));
        let report = CliOutput::of(&add_result, text);
        Ok(report.with_note("Next: on that device, run `messaging team claim`."))
    }
}
