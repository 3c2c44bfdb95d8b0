//! Draws a request, a permission prompt, a task or an agent.
//! Spec: §11

use messaging_actions::detail::{DetailBody, FactAudience, FactValue, ItemDetail};

use super::{KeyValueList, format_future_time, format_past_time, safe_line, wrap_with_prefix};
use crate::terminal::screen::{OutputSettings, TextStyle};

const BAR: &str = "  | ";

/// Renders everything but the choices. A peer's text is indented, so that it cannot imitate a fact.
pub(crate) fn render_detail(screen: &OutputSettings, detail: &ItemDetail) -> String {
    let indent = |text: &str| wrap_with_prefix(screen.columns(), "  ", "  ", text);
    let mut lines = Vec::new();
    for (heading, body) in &detail.sections {
        if !heading.is_empty() && !matches!(body, DetailBody::Exact(_)) {
            lines.push(safe_line(heading));
        }
        match body {
            DetailBody::Text(text) => lines.extend(indent(text.as_untrusted())),
            DetailBody::Message(body) => lines.extend(indent(&body.text)),
            DetailBody::Exact(text) => {
                lines.extend(indent(&format!("{heading}:")));
                let rows = text.wrap_rows(screen.columns().saturating_sub(BAR.len()));
                lines.extend(rows.iter().map(|row| format!("{BAR}{row}")));
            }
        }
    }
    lines.extend(detail.warnings.iter().map(ToString::to_string));

    let facts = render_facts(screen, detail);
    if lines.is_empty() { facts } else { format!("{facts}\n{}\n", lines.join("\n")) }
}

/// Renders the facts, in a terminal below the title.
pub(crate) fn render_facts(screen: &OutputSettings, detail: &ItemDetail) -> String {
    let hidden = if screen.tty { FactAudience::Script } else { FactAudience::Person };
    let mut facts = KeyValueList::default();
    for fact in detail.facts.iter().filter(|fact| fact.audience != hidden) {
        let label = fact.label;
        match &fact.value {
            FactValue::Text(text) => facts.add(label, text),
            FactValue::Past(at) => facts.add(label, format_past_time(screen, *at)),
            FactValue::Future(at) => facts.add(label, format_future_time(screen, *at)),
        };
    }

    let title =
        screen.tty.then(|| screen.paint(TextStyle::Strong, &safe_line(&detail.title)) + "\n");
    title.unwrap_or_default() + &facts.render(screen)
}

/// Lists each choice with its command, for the person in a terminal.
pub(crate) fn render_choices(screen: &OutputSettings, detail: &ItemDetail) -> String {
    if !screen.tty || screen.fences.is_some() || detail.choices.is_empty() {
        return String::new();
    }

    let mut choices = KeyValueList::default();
    for choice in &detail.choices {
        choices.add(choice.label, format!("messaging {}", choice.command));
    }
    format!("\n{}", choices.render(screen))
}
