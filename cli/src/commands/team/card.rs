//! `messaging team card`.
//! Spec: §11, §8.2 "Founding keys"

use messaging_core::code::Code;
use messaging_ipc::error::NO_RELAY;
use serde_json::json;

use crate::context::CliContext;
use crate::error::{ADD_A_RELAY, CliError};
use crate::people::team;
use crate::terminal::render::CliOutput;

/// Print the team card, which identifies the team and its relay and is not secret
///
/// Examples:
///   messaging team card
///   messaging team card --json
///
/// See also: messaging team list, messaging team invite
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamCardArgs {}

impl TeamCardArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let team = team::list(&link).await?;
        let no_relay_error =
            || CliError::new(Code::InvalidState, NO_RELAY).with_remedy(ADD_A_RELAY);
        let card = team.card.as_ref().ok_or_else(no_relay_error)?;
        let text = format!("{}\n", messaging_core::peer_text::terminal_safe(card));
        Ok(CliOutput::new(json!({"card": team.card, "team": team.team, "relay": team.relay}), text))
    }
}
