//! The styles. They use the terminal's own palette, without yellow and blue, which vanish on light or dark backgrounds.
//! Colour never carries a meaning alone.

use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use ratatui::style::{Color, Modifier, Style};

pub(crate) const PLAIN: Style = Style::new();
pub(crate) const DIM: Style = Style::new().add_modifier(Modifier::DIM);
pub(crate) const STRONG: Style = Style::new().add_modifier(Modifier::BOLD);
pub(crate) const SELECTED: Style = Style::new().add_modifier(Modifier::REVERSED);
pub(crate) const ACCENT: Style = Style::new().fg(Color::Cyan);
pub(crate) const KEY: Style = STRONG.fg(Color::Cyan);
pub(crate) const GOOD: Style = Style::new().fg(Color::Green);
pub(crate) const WARN: Style = STRONG.fg(Color::Magenta);
pub(crate) const BAD: Style = STRONG.fg(Color::Red);

/// Returns the style of a task's state.
pub(crate) const fn task(state: TaskState) -> Style {
    match state {
        TaskState::Submitted | TaskState::Working => ACCENT,
        TaskState::InputRequired | TaskState::AuthRequired => WARN,
        TaskState::Completed => GOOD,
        TaskState::Failed | TaskState::Rejected => BAD,
        TaskState::Canceled => DIM,
    }
}

/// Returns the style of a delivery stage.
pub(crate) const fn stage(stage: Stage) -> Style {
    match stage {
        Stage::Accepted | Stage::Relayed | Stage::Delivered | Stage::HandedToAgent => DIM,
        Stage::Held => WARN,
        Stage::Read | Stage::Replied => GOOD,
        Stage::Rejected | Stage::Expired => BAD,
    }
}
