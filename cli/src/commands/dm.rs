//! `messaging dm`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::input;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::address::suggest::suggest_teammate;
use crate::mail::chat_view::ChatViewArgs;
use crate::mail::sending::MessageArgs;
use crate::terminal::render::CliOutput;

/// Send or read direct messages
///
/// With a text, works like `messaging send`. Without one, works like `messaging chat`.
///
/// Examples:
///   messaging dm bob "Lunch?"
///   messaging dm bob --follow
///
/// See also: messaging chat, messaging send
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DmArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    person: String,
    /// Message text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true, conflicts_with = "view")]
    text: Option<String>,
    #[command(flatten)]
    view: ChatViewArgs,
}

impl DmArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let recipient = CliRecipient::parse(&self.person)?;
        if !recipient.is_person() {
            return Err(CliError::usage(
                "expected a person, but the address is an agent or a channel",
                "name a person, as in bob; use `messaging send` for agents and channels.",
            ));
        }
        let typed_address = input::address(&self.person);
        let command_result = match self.text {
            Some(text) => {
                MessageArgs::chat_message_to(self.person, text).send_line(context, recipient).await
            }
            None => self.view.show(context, recipient).await,
        };
        match command_result {
            Err(fault) if fault.code == Code::NotFound => match context.connect().await {
                Ok(link) => Err(suggest_teammate(&link, fault, &typed_address).await),
                Err(_) => Err(fault),
            },
            command_result => command_result,
        }
    }
}
