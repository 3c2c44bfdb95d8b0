//! `messaging tau send` and `log`.

use messaging_core::input;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_tau::{Address, Id, Sub};
use messaging_tau_hub::{TauEnvelopeDirection, TauLogEntry, contact_actions, outbox};
use serde_json::json;

use super::{open, parse_address};
use crate::context::CliContext;
use crate::error::CliError;
use crate::input::body::{self, TextPurpose};
use crate::terminal::render::{CliOutput, format_past_time, wrap_with_prefix};
use crate::terminal::screen::TextStyle;

pub(super) const WAITING: &str =
    "Their spine has not taken it yet. The hub keeps trying for 24 hours.";

#[derive(Debug, clap::Args)]
pub(crate) struct TauSendArgs {
    /// Contact's address, optionally with /SUB for one of its sub-taus
    #[arg(value_name = "ADDRESS")]
    to: String,
    /// Message text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: String,
    /// Reply to this message, by its id in `messaging tau log`
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = |text: &str| Id::parse(input::value(text)))]
    reply: Option<Id>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct TauLogArgs {
    /// Show only this contact
    #[arg(value_name = "ADDRESS")]
    address: Option<String>,
    /// Show the last N entries; 500 are kept
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50)]
    limit: u32,
}

impl TauSendArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = open(context)?;
        let (address, sub) = parse_target(&self.to)?;
        let text = body::read_chat_text(context, Some(self.text), TextPurpose::TauMessage).await?;
        if text.trim().is_empty() {
            return Err(CliError::usage(
                "the message is empty",
                "give a text, or `-` to read standard input.",
            ));
        }
        let entry = contact_actions::send(&node, &address, sub, &text, self.reply.as_ref())?;
        let TauLogEntry { id, thread, hops, stage, .. } =
            context.with_progress("sending", outbox::try_send_now(&node, entry)).await?;
        // Report any stage past `accepted` as `relayed`, because an answer can arrive before this
        // command reads the log again.
        let stage = if stage == Some(Stage::Accepted) { Stage::Accepted } else { Stage::Relayed };
        let text = format!("{} {id} to {address}\n", stage.as_str());
        let report =
            CliOutput::new(json!({"id": id, "thread": thread, "hops": hops, "stage": stage}), text);
        Ok(if stage == Stage::Accepted { report.with_note(WAITING) } else { report })
    }
}

impl TauLogArgs {
    pub(super) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let entries = open(context)?.recent_log_entries(
            self.address.as_deref().map(parse_address).transpose()?.as_ref(),
            self.limit,
        )?;
        let text = entries
            .iter()
            .map(|entry| render_log_entry(context, entry))
            .reduce(|all, next| all + &next);
        Ok(CliOutput::new(
            json!({"entries": entries}),
            text.unwrap_or_else(|| "No tau messages yet.\n".to_owned()),
        ))
    }
}

/// Parses `ADDRESS` or `ADDRESS/SUB`.
fn parse_target(text: &str) -> Result<(Address, Option<Sub>), CliError> {
    match (parse_address(text), input::value(text).rsplit_once('/')) {
        (Err(_), Some((host, sub))) if Address::from_user_input(host).is_ok() => {
            Ok((parse_address(host)?, Some(super::responders::parse_sub_name(sub)?)))
        }
        (whole, _) => Ok((whole?, None)),
    }
}

/// Renders a log entry with its text indented, so that the text cannot imitate an entry's header.
/// It needs no fence, because an agent may not run this command.
fn render_log_entry(context: &CliContext, entry: &TauLogEntry) -> String {
    let screen = &context.screen;
    let direction_label = if entry.direction == TauEnvelopeDirection::In { "from" } else { "to" };
    let sub_suffix = match (&entry.own_sub, &entry.peer_sub) {
        (Some(own), _) => format!(" (your /{own})"),
        (None, peer) => peer.as_ref().map(|peer| format!("/{peer}")).unwrap_or_default(),
    };
    let stage_suffix = entry.stage.map(|stage| format!("  {}", stage.as_str())).unwrap_or_default();
    let time_text = format_past_time(screen, Ms::from_i64(entry.ts.saturating_mul(1_000)));
    let header_line = format!(
        "{time_text}  {} {direction_label} {}{sub_suffix}  {}{stage_suffix}",
        entry.kind.as_str(),
        entry.address,
        entry.id
    );
    let body = if entry.text.is_empty() {
        String::new()
    } else {
        wrap_with_prefix(screen.columns(), "  ", "  ", entry.text.as_untrusted()).join("\n") + "\n"
    };
    screen.paint(TextStyle::Strong, &header_line) + "\n" + &body
}
