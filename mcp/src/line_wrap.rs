//! Wraps text for a harness's form, which cuts off what does not fit.
//! Spec: §11 "Requests in the window"

use unicode_width::UnicodeWidthChar as _;

/// Breaks a line after spaces, or inside a word that is too long. It drops no character, whereas `textwrap` drops the
/// spaces at a break, and it counts columns with [`width`].
pub(crate) fn wrap(mut rest: &str, line_width: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    loop {
        let mut used = 0;
        let overflow = rest.find(|character| {
            used += width(character);
            used > line_width
        });
        let Some(overflow) = overflow else { break };

        let end = rest[..overflow].rfind(' ').map_or(overflow, |space| space + 1);
        lines.push(&rest[..end]);
        rest = &rest[end..];
    }
    lines.push(rest);
    lines
}

/// Returns the most columns that a character may take. Programs disagree about symbols and marks.
pub(crate) fn width(character: char) -> usize {
    let least = if character.is_ascii() || character.is_alphabetic() { 1 } else { 2 };
    character.width().unwrap_or_default().max(least)
}

/// Returns the columns and rows of the window's terminal, which is this process's too. Both are 0 without one.
pub(crate) fn terminal_size() -> (usize, usize) {
    #[cfg(unix)]
    if let Ok(terminal) = std::fs::File::open("/dev/tty")
        && let Ok(size) = rustix::termios::tcgetwinsize(terminal)
    {
        return (size.ws_col.into(), size.ws_row.into());
    }
    (0, 0)
}
