//! The styles. Their colours are mid-tones of the 256-colour palette, because many of the 16 basic ones vanish on a light or on
//! a dark background.
//! Colour never carries a meaning alone.

use messaging_actions::chat_text::{PERSON_COLOURS, person_colour};
use messaging_actions::detail::task_tone;
use messaging_actions::worker_rows::StateTone;
use messaging_core::ids::PersonId;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use ratatui::style::{Color, Modifier, Style};

pub(crate) const BLUE: Color = Color::Indexed(32);
pub(crate) const GREEN: Color = Color::Indexed(28);
pub(crate) const MAGENTA: Color = Color::Indexed(163);
pub(crate) const RED: Color = Color::Indexed(160);

pub(crate) const PLAIN: Style = Style::new();
pub(crate) const DIM: Style = Style::new().add_modifier(Modifier::DIM);
pub(crate) const STRONG: Style = Style::new().add_modifier(Modifier::BOLD);
pub(crate) const SELECTED: Style = Style::new().add_modifier(Modifier::REVERSED);
pub(crate) const ACCENT: Style = Style::new().fg(BLUE);
pub(crate) const KEY: Style = STRONG.fg(BLUE);
pub(crate) const GOOD: Style = Style::new().fg(GREEN);
pub(crate) const WARN: Style = STRONG.fg(MAGENTA);
pub(crate) const BAD: Style = STRONG.fg(RED);

/// Returns the style of a person's name: blue, teal, olive, orange, purple or rose.
pub(crate) fn person_style(person: &PersonId) -> Style {
    const COLOURS: [u8; PERSON_COLOURS] = [32, 30, 64, 130, 98, 132];
    STRONG.fg(Color::Indexed(COLOURS[person_colour(person)]))
}

/// Returns the style of a worker's state.
pub(crate) const fn tone_style(tone: StateTone) -> Style {
    match tone {
        StateTone::Plain => PLAIN,
        StateTone::Busy => ACCENT,
        StateTone::Good => GOOD,
        StateTone::Warn => WARN,
        StateTone::Bad => BAD,
    }
}

/// Returns the style of a task's state.
pub(crate) const fn task_style(state: TaskState) -> Style {
    tone_style(task_tone(state))
}

/// Returns the style of a delivery stage.
pub(crate) const fn stage_style(stage: Stage) -> Style {
    match stage {
        Stage::Accepted | Stage::Relayed | Stage::Delivered | Stage::HandedToAgent => DIM,
        Stage::Held => WARN,
        Stage::Read | Stage::Replied => GOOD,
        Stage::Rejected | Stage::Expired => BAD,
    }
}
