//! Formats a question with its place, and the texts of an exchange.
//! Spec: §11 "Answers"

pub(crate) use messaging_actions::question::describe_place;
use messaging_transcripts::CodeReference;

use super::{safe_line, wrap_with_prefix};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// Renders a heading, and below it a text that is indented so that it cannot imitate ours.
pub(crate) fn render_section(screen: &OutputSettings, heading: &str, text: &str) -> String {
    let heading = wrap_with_prefix(screen.columns(), "", "    ", &safe_line(heading));
    let heading = heading.iter().map(|row| screen.paint(TextStyle::Strong, row));
    let body = wrap_with_prefix(screen.columns(), "  ", "  ", text.trim_end());
    heading.chain(body).map(|row| row + "\n").collect()
}

/// Renders a question with its place. `start` begins the heading, as in "You asked".
pub(crate) fn render_question(screen: &OutputSettings, start: &str, text: &str) -> String {
    let (words, reference) = CodeReference::split_off(text);
    let place = reference.map(|reference| format!(" about {}", describe_place(&reference)));
    render_section(screen, &format!("{start}{}:", place.unwrap_or_default()), words)
}
