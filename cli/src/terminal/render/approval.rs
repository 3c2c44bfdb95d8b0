//! Formats an agent's permission prompt.
//! Spec: §11 "Activity and approvals"

use messaging_actions::detail::ItemDetail;
use messaging_actions::permission;
use messaging_ipc::shapes::Approval;

use crate::terminal::render::detail::render_detail;
use crate::terminal::render::wrap_with_prefix;
use crate::terminal::screen::{self, OutputSettings};

/// The rows that the question below a prompt may take.
const QUESTION_ROWS: usize = 4;

/// Renders a prompt for its question. If the start scrolls away, it is repeated at the end.
pub(crate) fn render_for_confirmation(approval: &Approval) -> String {
    let screen = OutputSettings::for_questions();
    let approval_text = render_detail(&screen, &ItemDetail::of_prompt(approval)) + "\n";
    let height = screen::prompt_terminal_size().map_or(0, |(_, rows)| rows);
    if approval_text.lines().count() + QUESTION_ROWS <= height {
        return approval_text;
    }

    let reminder =
        wrap_with_prefix(screen.columns(), "", "  ", &permission::input_reminder(approval));
    format!("{approval_text}{}\n", reminder.join("\n"))
}
