//! `messaging tau add`, `accept`, `block`, `remove`, `allow` and `contacts`.

use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_tau::contact::TauContactState;
use messaging_tau_hub::{TauContact, TauLogEntry, contact_actions, outbox};
use serde_json::json;

use super::{open, parse_address};
use crate::context::CliContext;
use crate::error::CliError;
use crate::input::body::{self, TextPurpose};
use crate::terminal::render::{CliOutput, OutputTable, TableCell};
use crate::terminal::untrusted;

#[derive(Debug, clap::Args)]
pub(crate) struct TauAddressArgs {
    /// Tau address, such as bob.example
    #[arg(value_name = "ADDRESS")]
    address: String,
}

#[derive(Debug, clap::Args)]
pub(crate) struct TauAddArgs {
    #[command(flatten)]
    one: TauAddressArgs,
    /// Introduction, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct TauAllowArgs {
    #[command(flatten)]
    one: TauAddressArgs,
    /// Stop allowing it
    #[arg(long)]
    off: bool,
}

impl TauAddArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = open(context)?;
        let address = parse_address(&self.one.address)?;
        let text = body::read_chat_text(
            context,
            Some(self.text.unwrap_or_default()),
            TextPurpose::TauMessage,
        )
        .await?;
        let (contact, entry) = context
            .with_progress("sending the request", contact_actions::add(&node, &address, &text))
            .await?;
        Ok(request_sent_output(&contact, &entry))
    }
}

impl TauAddressArgs {
    pub(super) async fn accept(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = open(context)?;
        let address = parse_address(&self.address)?;
        if contact_actions::find(&node, &address)?.state == TauContactState::PendingIn
            && !context.confirm(&contact_actions::accept_sentence(&address)).await?
        {
            return Ok(CliOutput::declined());
        }
        let (contact, entry) = contact_actions::accept(&node, &address)?;
        Ok(request_sent_output(
            &contact,
            &context
                .with_progress("sending the answer", outbox::try_send_now(&node, entry))
                .await?,
        ))
    }

    pub(super) fn block(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let contact = contact_actions::block(&open(context)?, &parse_address(&self.address)?)?;
        Ok(CliOutput::of(&contact, format!("blocked {}\n", contact.address)))
    }

    pub(super) fn remove(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = open(context)?;
        let address = parse_address(&self.address)?;
        let removed = contact_actions::remove(&node, &address)?;
        let text = if removed {
            format!("removed {address}\n")
        } else {
            format!("{address} was not among your contacts\n")
        };
        Ok(CliOutput::new(json!({"removed": removed}), text))
    }
}

impl TauAllowArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = open(context)?;
        let address = parse_address(&self.one.address)?;
        let confirm_prompt = format!(
            "Let all your agents write to {address} without asking you, up to five new threads an hour. Its answers go to the agent that wrote."
        );
        if !self.off && !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let contact = contact_actions::set_agents_allowed(&node, &address, !self.off)?;
        let text = if self.off {
            format!("agents can only reply to {address}\n")
        } else {
            format!("agents can write to {address} as me/{}\n", contact.session)
        };
        Ok(CliOutput::of(&contact, text))
    }
}

pub(super) fn list(context: &CliContext) -> Result<CliOutput, CliError> {
    let contacts = open(context)?.contacts()?;
    let mut table = OutputTable::new(
        &["ADDRESS", "STATE", "AGENTS", "NAME", "NOTE"],
        "No tau contacts. Add one with `messaging tau add ADDRESS`.",
    );
    for contact in &contacts {
        let peer_text_cell = |text: &PeerText| {
            if text.is_empty() {
                TableCell::empty()
            } else {
                TableCell::from_peer_text(
                    &untrusted::render_line(context, contact.address.as_str(), text).into(),
                )
            }
        };
        table.add_row([
            TableCell::id(&contact.address),
            TableCell::id(format!(
                "{}{}",
                contact.state.as_str(),
                if contact.key_changed { ", keys changed" } else { "" }
            )),
            TableCell::new(if contact.agents { "allowed" } else { "reply only" }),
            peer_text_cell(&contact.name),
            peer_text_cell(&contact.note),
        ]);
    }
    Ok(CliOutput::new(json!({"contacts": contacts}), table.render(&context.screen)))
}

fn request_sent_output(contact: &TauContact, entry: &TauLogEntry) -> CliOutput {
    let TauContact { address, session, .. } = contact;
    let text = match contact.state {
        TauContactState::Accepted => {
            format!("{address} is your contact, and me/{session} in your mail\n")
        }
        _ => format!("asked {address}; `messaging tau contacts` shows when it has accepted\n"),
    };
    let report = CliOutput::of(contact, text);
    if entry.stage == Some(Stage::Accepted) {
        report.with_note(super::messages::WAITING)
    } else {
        report
    }
}
