//! Shows what the person is waiting for, and the conversations that they have allowed.
//! Spec: §11

use messaging_actions::needs::AwaitedExchange;
use messaging_actions::wording::count_with_noun;
use messaging_ipc::exchange::AllowedConversation;
use serde_json::{Value, json};

use super::StatusCommandData;
use crate::render::{format_future_time, safe_line, truncate_to_width, wrap_with_prefix};
use crate::screen::{OutputSettings, TextStyle};

impl StatusCommandData {
    pub(super) fn add_exchanges_to_json(&self, document: &mut Value) {
        if self.unsent > 0 {
            document["unsent"] = self.unsent.into();
        }
        if !self.backlogs.is_empty() {
            document["backlogs"] = json!(self.backlogs);
        }
        if !self.awaited.is_empty() {
            document["waitingFor"] = json!(self.awaited);
        }
        if !self.conversations.is_empty() {
            document["allowedConversations"] = json!(self.conversations);
        }
    }

    pub(crate) fn describe_unsent(&self) -> Option<String> {
        (self.unsent > 0).then(|| count_with_noun(self.unsent, "unsent message"))
    }

    pub(crate) fn describe_backlogs(&self) -> Option<String> {
        let senders = match &self.backlogs[..] {
            [] => return None,
            [only] => safe_line(&self.names.typeable_name(only)),
            several => format!("{} people", several.len()),
        };
        Some(format!("more messages are coming from {senders}"))
    }

    /// Renders the newest `limit` entries of both lists, for a terminal.
    pub(crate) fn render_exchanges(&self, screen: &OutputSettings, limit: usize) -> String {
        let awaited_row = |awaited: &AwaitedExchange| {
            truncate_to_width(&format!("  {}", safe_line(&awaited.line)), screen.width)
        };
        let conversation_row = |allowed: &AllowedConversation| {
            let text = format!(
                "{} → {}: {} left, ends {}  messaging deny {}",
                self.names.format_peer(&allowed.peer),
                allowed.agent,
                count_with_noun(allowed.remaining, "follow-up"),
                format_future_time(screen, allowed.until),
                allowed.id.as_str().get(22..).unwrap_or_default(),
            );
            wrap_with_prefix(screen.width, "  ", "    ", &text).join("\n")
        };

        let section = |title, mut rows: Vec<String>| {
            if rows.is_empty() {
                return String::new();
            }
            if let more @ 1.. = rows.len().saturating_sub(limit) {
                rows.truncate(limit);
                rows.push(format!("  {more} more: messaging status --verbose"));
            }
            format!("\n{}\n{}\n", screen.paint(TextStyle::Strong, title), rows.join("\n"))
        };
        section("Waiting for", self.awaited.iter().rev().map(awaited_row).collect())
            + &section(
                "Allowed conversations",
                self.conversations.iter().rev().map(conversation_row).collect(),
            )
    }
}
