//! Draws the list of changed files in a review.

use messaging_actions::wording::count_with_noun;
use ratatui::Frame;
use ratatui::layout::Constraint::{Fill, Length};
use ratatui::layout::{Layout, Rect};
use ratatui::text::{Line, Span};

use super::{WIDE, panel, saturating_u16};
use crate::app::TuiApp;
use crate::patch;
use crate::theme::{DIM, PLAIN, STRONG};

/// Draws the list beside the patch, or above it on a narrow screen. Returns the patch's area.
pub(super) fn list(app: &TuiApp, frame: &mut Frame<'_>, body: Rect) -> Rect {
    let (files, selected) = app.reviewed_files();
    let layout = if body.width >= WIDE {
        Layout::horizontal([Length((body.width * 3 / 10).min(56)), Fill(1)])
    } else {
        Layout::vertical([
            Length(saturating_u16(files.len() + 2).min(body.height / 3).max(3)),
            Fill(1),
        ])
    };
    let [area, rest] = layout.areas(body);

    let sum_changed_lines = |side: usize| {
        files.iter().filter_map(|file| file.lines).map(|lines| lines[side]).sum::<u64>()
    };
    let name = app.reviewed_name().unwrap_or_default();
    let title = format!(
        "{name}: {}, +{} -{}",
        count_with_noun(files.len() as u64, "file"),
        sum_changed_lines(0),
        sum_changed_lines(1)
    );
    let block = panel(if files.is_empty() { &name } else { &title }, DIM, area);
    let inner = block.inner(area);
    frame.render_widget(block, area);

    let height = usize::from(inner.height);
    let first_visible = selected.saturating_sub(height / 2).min(files.len().saturating_sub(height));
    for ((position, file), place) in files.iter().enumerate().skip(first_visible).zip(inner.rows())
    {
        let (mark, style) = if position == selected { ("›", STRONG) } else { (" ", PLAIN) };
        let row = patch::file_row(file, usize::from(inner.width).saturating_sub(2));
        frame.render_widget(
            [Span::raw(mark)].into_iter().chain(row.spans).collect::<Line<'_>>().style(style),
            place,
        );
    }
    rest
}
