//! Writes a worker's changed files and the patch of one as lines.

use messaging_actions::patch_whitespace::reveal_whitespace;
use messaging_actions::text::{char_columns, safe_line, width, wrap_with_prefix};
use messaging_core::search::fold;
use messaging_worker::{ChangedFile, ChangesByFile};
use ratatui::style::{Modifier, Style};
use ratatui::text::{Line, Span};

use crate::theme::{ACCENT, BAD, DIM, GOOD, PLAIN, WARN};

/// The most lines of one file's patch that are shown. Each is kept wrapped in memory.
const MOST_LINES: usize = 200_000;
/// The starts of git's header lines that only repeat the file's name.
const REDUNDANT: [&str; 4] = ["index ", "--- ", "+++ ", "similarity "];

/// Names a file in one safe line.
pub(crate) fn name(file: &ChangedFile) -> String {
    let paths = file.old_path.iter().chain([&file.path]).map(|path| path.to_string_lossy());
    safe_line(&paths.into_iter().collect::<Vec<_>>().join(" → "))
}

/// Returns a file's row: its counts, and the end of its name.
pub(crate) fn file_row(file: &ChangedFile, room: usize) -> Line<'static> {
    let [added, removed] = match file.lines {
        Some([added, removed]) => [format!("+{added}"), format!("-{removed}")],
        None => ["bin".to_owned(), String::new()],
    };
    let counts =
        [Span::styled(format!("{added:>5} "), GOOD), Span::styled(format!("{removed:<5} "), BAD)];
    let name_width = room.saturating_sub(counts.iter().map(Span::width).sum());

    let mut name = safe_line(&file.path.to_string_lossy());
    if width(&name) > name_width {
        let mut used_width = 1;
        let visible_chars = name.chars().rev().take_while(|c| {
            used_width += char_columns(*c);
            used_width <= name_width
        });
        name = ['…']
            .into_iter()
            .chain(visible_chars.into_iter().collect::<Vec<_>>().into_iter().rev())
            .collect();
    }
    let style = if file.has_match { PLAIN.add_modifier(Modifier::UNDERLINED) } else { PLAIN };
    counts.into_iter().chain([Span::styled(name, style)]).collect()
}

/// Writes the warnings and the patch. Also returns the lines at which a changed line has `search`.
pub(crate) fn render_patch(
    changes: &ChangesByFile,
    search: &str,
    room: usize,
) -> (Vec<Line<'static>>, Vec<usize>) {
    let wrap_prose = |text: &str, style| {
        wrap_with_prefix(room, "", "", text)
            .into_iter()
            .map(|row| Line::styled(row, style))
            .collect::<Vec<_>>()
    };
    let mut lines: Vec<_> =
        changes.unshown.iter().flat_map(|text| wrap_prose(text, WARN)).collect();
    if changes.files.is_empty() {
        lines.extend(wrap_prose("No changes.", DIM));
    }

    let search = fold(search);
    let mut matches = Vec::new();
    let mut is_header = true;
    // One line more than is shown tells that the patch goes on.
    let shown_part: String = changes.patch.split_inclusive('\n').take(MOST_LINES + 2).collect();
    let patch = reveal_whitespace(&shown_part);
    let mut patch_lines = patch.split_terminator('\n').skip(1);
    for text in patch_lines.by_ref().take(MOST_LINES) {
        is_header = text.starts_with("diff ") || (is_header && !text.starts_with("@@"));
        let (sign, style) = match text.chars().next() {
            _ if is_header && REDUNDANT.iter().any(|start| text.starts_with(start)) => continue,
            _ if is_header => ("", DIM),
            Some('+') => ("+", GOOD),
            Some('-') => ("-", BAD),
            Some(' ') => (" ", PLAIN),
            _ => ("", ACCENT),
        };
        let text = text.strip_prefix(sign).unwrap_or(text);

        let is_match =
            !search.is_empty() && ["+", "-"].contains(&sign) && fold(text).contains(&search);
        matches.extend(is_match.then_some(lines.len()));
        let style = if is_match {
            style.add_modifier(Modifier::BOLD | Modifier::UNDERLINED)
        } else {
            style
        };
        lines.extend(wrap_patch_line(sign, text, style, room));
    }

    if patch_lines.next().is_some() {
        lines.extend(wrap_prose(
            "This file's patch is too long. `messaging diff NAME -- PATH` shows the rest.",
            WARN,
        ));
    }
    (lines, matches)
}

/// Wraps one line of a patch. Its sign has a column of its own, so that a wrapped row cannot pose as another line.
fn wrap_patch_line(
    sign: &'static str,
    text: &str,
    style: Style,
    room: usize,
) -> Vec<Line<'static>> {
    let text = text.strip_suffix('\r').unwrap_or(text);
    let rows = wrap_with_prefix(room.saturating_sub(2), "", "", text).into_iter().enumerate();
    let row = |(number, row)| {
        let margin = if number == 0 {
            Span::styled(format!("{sign:2}"), style)
        } else {
            Span::styled("↪ ", DIM)
        };
        Line::from(vec![margin, Span::styled(row, style)])
    };
    rows.map(row).collect()
}
