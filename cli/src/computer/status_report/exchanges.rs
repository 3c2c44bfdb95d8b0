//! Shows what the person is waiting for.
//! Spec: §11

use messaging_actions::needs::AwaitedExchange;
use messaging_actions::wording::count_with_noun;
use serde_json::{Value, json};

use super::StatusCommandData;
use crate::terminal::render::{safe_line, truncate_to_width};
use crate::terminal::screen::{OutputSettings, TextStyle};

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

    /// Renders the newest `limit` entries, for a terminal.
    pub(crate) fn render_exchanges(&self, screen: &OutputSettings, limit: usize) -> String {
        let awaited_row = |awaited: &AwaitedExchange| {
            truncate_to_width(&format!("  {}", safe_line(&awaited.line)), screen.width)
        };
        let mut rows: Vec<_> = self.awaited.iter().rev().map(awaited_row).collect();
        if rows.is_empty() {
            return String::new();
        }
        if let more @ 1.. = rows.len().saturating_sub(limit) {
            rows.truncate(limit);
            rows.push(format!("  {more} more: messaging status --verbose"));
        }
        format!("\n{}\n{}\n", screen.paint(TextStyle::Strong, "Waiting for"), rows.join("\n"))
    }
}
