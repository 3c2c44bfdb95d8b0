//! Formats an agent's permission prompt.
//! Spec: §11 "Activity and approvals"

use messaging_actions::permission;
use messaging_ipc::latest::Approval;

use crate::render::{KeyValueList, format_future_time, format_past_time, wrap_with_prefix};
use crate::screen::{self, OutputSettings};

const BAR: &str = "  | ";
/// The rows that the question below a prompt may take.
const QUESTION_ROWS: usize = 4;

/// Renders a permission prompt with its full input. Each line of the model's text is prefixed with
/// a bar.
pub(crate) fn render_approval(screen: &OutputSettings, approval: &Approval) -> String {
    let mut facts = KeyValueList::default();
    facts.add("Id", approval.id).add("Kind", "permission prompt").add("Agent", approval.asker());
    for (label, value) in permission::prompt_context_rows(approval) {
        facts.add(label, value);
    }
    facts.add("Came", format_past_time(screen, approval.since));
    facts.add_optional(
        "Ends",
        permission::deadline(approval).map(|at| format_future_time(screen, at)),
    );

    let mut lines = Vec::new();
    for field in permission::input_fields(approval) {
        lines.extend(wrap_with_prefix(screen.columns(), "  ", "  ", &format!("{}:", field.label)));
        let rows = field.text.wrap_rows(screen.columns().saturating_sub(BAR.len()));
        lines.extend(rows.iter().map(|row| format!("{BAR}{row}")));
    }
    lines.extend(permission::caveats(approval).map(str::to_owned));
    format!("{}\n{}\n", facts.render(screen), lines.join("\n"))
}

/// Renders a prompt for its question. If the start scrolls away, it is repeated at the end.
pub(crate) fn render_for_confirmation(approval: &Approval) -> String {
    let screen = OutputSettings::for_questions();
    let approval_text = render_approval(&screen, approval) + "\n";
    let height = screen::prompt_terminal_size().map_or(0, |(_, rows)| rows);
    if approval_text.lines().count() + QUESTION_ROWS <= height {
        return approval_text;
    }

    let reminder =
        wrap_with_prefix(screen.columns(), "", "  ", &permission::input_reminder(approval));
    format!("{approval_text}{}\n", reminder.join("\n"))
}

pub(crate) fn allow_once_question(approval: &Approval) -> String {
    let sender_suffix = approval.sender_name().map(|sender| format!(" for {sender}"));
    format!("Allow this call of {}{}, once.", approval.asker(), sender_suffix.unwrap_or_default())
}
