//! Draws the lists as framed tables whose columns fit the width.

use messaging_actions::text::{safe_line, truncate_to_width, width};
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::text::{Line, Span};

use super::panel;
use crate::lists::{TuiListRow, TuiListSection, TuiTabLists};
use crate::theme::{ACCENT, DIM, PLAIN, SELECTED, STRONG};

/// The gap between two cells, in terminal columns.
const GAP: usize = 2;
/// A column is dropped before it gets narrower than this, unless it is among the first [`KEPT`].
const LEAST: usize = 11;
const KEPT: usize = 3;

/// Draws each section in its area, scrolled so that the selected row is visible.
pub(super) fn draw_lists(
    lists: &mut TuiTabLists,
    has_focus: bool,
    frame: &mut Frame<'_>,
    areas: &[Rect],
) {
    let sections = lists.sections.iter().zip(&mut lists.offsets).zip(areas);
    for (at, ((section, offset), area)) in sections.enumerate() {
        let selected_row = lists.selected.filter(|(section, _)| *section == at).map(|(_, row)| row);
        let mut block = panel(
            &section.title,
            if has_focus && selected_row.is_some() { ACCENT } else { DIM },
            *area,
        );
        let inner = block.inner(*area);

        let available_width = usize::from(inner.width).saturating_sub(2);
        let widths = column_widths(section, available_width);
        let mut places = inner.rows();
        if let Some(place) =
            (!section.header.is_empty() && !section.rows.is_empty() && inner.height > 1)
                .then(|| places.next())
                .flatten()
        {
            let cells: Vec<_> =
                section.header.iter().map(|name| Span::styled(*name, DIM)).collect();
            frame.render_widget(render_row(" ", &cells, &widths, None), place);
        }

        let list_areas: Vec<Rect> = places.collect();
        let max_offset = first_fitting_row(&section.rows, list_areas.len());
        *offset = (*offset).min(max_offset);
        if let Some(row) = selected_row {
            *offset =
                (*offset).max(first_fitting_row(&section.rows[..=row], list_areas.len())).min(row);
        }

        let mut places = list_areas.iter();
        for (at, listed) in section.rows.iter().enumerate().skip(*offset) {
            let Some(place) = places.next() else { break };
            let (mark, style) = match (Some(at) == selected_row, has_focus) {
                (true, true) => ("›", Some(SELECTED)),
                (true, false) => ("›", Some(STRONG)),
                (false, _) => (" ", None),
            };
            frame.render_widget(render_row(mark, &listed.cells, &widths, style), *place);
            if let Some(note) = &listed.note
                && let Some(place) = places.next()
            {
                let text = truncate_to_width(&safe_line(note), available_width.saturating_sub(2));
                frame.render_widget(Line::styled(format!("   {text}"), DIM), *place);
            }
        }
        if let (true, Some(place)) = (section.rows.is_empty(), list_areas.first()) {
            frame.render_widget(
                Line::styled(
                    format!(" {}", truncate_to_width(section.empty, available_width)),
                    DIM,
                ),
                *place,
            );
        }

        if (max_offset > 0 || section.rows.len() > list_areas.len()) && area.height > 1 {
            let position_label =
                format!(" {} of {} ", selected_row.unwrap_or(*offset) + 1, section.rows.len());
            block = block.title_bottom(Line::styled(position_label, DIM).right_aligned());
        }
        frame.render_widget(block, *area);
    }
}

/// Returns the first row to draw so that the last one ends within `height` lines.
fn first_fitting_row(rows: &[TuiListRow], height: usize) -> usize {
    let mut used = 0;
    let overflowing = rows.iter().rposition(|row| {
        used += row.height();
        used > height
    });
    overflowing.map_or(0, |row| (row + 1).min(rows.len() - 1))
}

/// Gives each column the width of its content, drops the last ones that would be unreadable, and narrows the widest until all fit.
fn column_widths(section: &TuiListSection, room: usize) -> Vec<usize> {
    let mut widths: Vec<usize> = section.header.iter().map(|name| width(name)).collect();
    for row in &section.rows {
        widths.resize(widths.len().max(row.cells.len()), 0);
        for (most, cell) in widths.iter_mut().zip(&row.cells) {
            *most = cell.width().min(room).max(*most);
        }
    }
    let min_total_width =
        |widths: &[usize]| widths.iter().map(|width| (*width).min(LEAST) + GAP).sum::<usize>();
    while widths.len() > KEPT && min_total_width(&widths) > room + GAP {
        widths.pop();
    }
    let gaps = widths.iter().filter(|width| **width > 0).count().saturating_sub(1) * GAP;
    for _ in room.saturating_sub(gaps)..widths.iter().sum() {
        if let Some(widest) = widths.iter_mut().max() {
            *widest -= 1;
        }
    }
    widths
}

/// Joins cells into one line. `style` replaces the cells' own styles.
fn render_row(
    mark: &'static str,
    cells: &[Span<'_>],
    widths: &[usize],
    style: Option<Style>,
) -> Line<'static> {
    let padded = cells.iter().zip(widths).filter(|(_, room)| **room > 0).map(|(cell, room)| {
        let text = truncate_to_width(&cell.content, *room);
        let padding = " ".repeat((room + GAP).saturating_sub(width(&text)));
        Span::styled(text + &padding, style.unwrap_or(cell.style))
    });
    [Span::raw(mark)].into_iter().chain(padded).collect::<Line<'_>>().style(style.unwrap_or(PLAIN))
}
