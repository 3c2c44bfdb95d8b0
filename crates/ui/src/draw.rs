//! Lays out and draws one frame.

mod files;
mod table;

use messaging_actions::text::{safe_line, truncate_to_width, width, wrap_with_prefix};
use messaging_ipc::shapes::RelayState;
use ratatui::Frame;
use ratatui::layout::Constraint::{Fill, Length};
use ratatui::layout::{Layout, Position, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, BorderType, Clear, Padding, Paragraph};

use crate::app::{TuiApp, TuiInputMode};
use crate::bindings::{self, InputBoxPurpose};
use crate::lists::{TuiListRow, TuiListSection, TuiTab, TuiTabLists};
use crate::theme::{ACCENT, BAD, DIM, GOOD, KEY, PLAIN, SELECTED, STRONG, WARN};

/// The smallest terminal that is usable.
const SMALLEST: (u16, u16) = (40, 12);
/// The minimum terminal width at which the first view gives its lists half of the screen.
const WIDE: u16 = 110;
/// The most rows that the input box grows to.
pub(crate) const INPUT_ROWS: usize = 6;

const HELP: [(&str, &str); 20] = [
    ("1-4  Tab", "Change the view"),
    ("↑ ↓  j k", "Move; PgUp PgDn or Ctrl-U Ctrl-D by pages, g G to the ends"),
    ("Enter  →  l", "Open the selection, to scroll or read it"),
    ("Esc  ←  h", "Go back; Esc also ends a search"),
    ("o", "Allow a tool call or a request once"),
    ("O", "Allow a request, and tell your agent to do it"),
    ("a", "Allow always, or accept a contact"),
    ("d", "Deny a tool call or a request, or dismiss an alert"),
    ("b", "Block the sender of a request"),
    ("i", "Write; Alt-Enter or Ctrl-O starts a new line"),
    ("r  B", "Reply, or hand work back; broadcast to your agents"),
    ("t  c", "Give an agent a task; cancel it, or check work"),
    ("n N  x", "Start a worker, or a named one; stop it, or discard its work"),
    ("w  v  m  P", "A worker's output; review; merge; pull request"),
    ("← → [ ]  Space", "In a review: the file; scroll"),
    ("p", "Go to the agent's tmux pane"),
    ("s", "Save attachments or a task's artifacts"),
    ("/  n N", "Search; in a review, the next or previous match"),
    ("Mouse wheel", "Scroll; hold Shift to select text"),
    ("q  Ctrl-C", "Quit"),
];

/// Draws the whole screen.
pub(crate) fn draw_screen(app: &mut TuiApp, frame: &mut Frame<'_>) {
    let area = frame.area();
    if area.width < SMALLEST.0 || area.height < SMALLEST.1 {
        return frame.render_widget("The terminal is too small.", area);
    }
    let notes = status_lines(app, usize::from(area.width));
    let prompt = prompt_height(&app.mode, usize::from(area.width) - 4);
    let rows = [Length(1), Fill(1), Length(prompt), Length(saturating_u16(notes.len())), Length(1)];
    let [top, body, prompt, below, bottom] = Layout::vertical(rows).areas(area);
    draw_header(app, frame, top);
    let detail_area = if app.is_reviewing() {
        files::list(app, frame, body)
    } else {
        let (lists, rest) = split_body(app.view, app.lists(), body);
        let has_focus = !app.is_open && matches!(app.mode, TuiInputMode::Browse);
        table::draw_lists(app.lists_mut(), has_focus, frame, &lists);
        rest
    };
    if app.overview.is_some() {
        draw_detail(app, frame, detail_area);
    }
    draw_prompt(&mut app.mode, frame, prompt);
    frame.render_widget(Paragraph::new(notes), below);
    frame.render_widget(key_hints(app, usize::from(area.width)), bottom);
    if matches!(app.mode, TuiInputMode::Help) {
        draw_help(frame, body);
    }
    if !app.color {
        for cell in &mut frame.buffer_mut().content {
            cell.fg = Color::Reset;
        }
    }
}

/// Divides the body among the lists and the detail pane.
fn split_body(
    view: TuiTab,
    TuiTabLists { sections, selected, .. }: &TuiTabLists,
    body: Rect,
) -> (Vec<Rect>, Rect) {
    let needed = |section: &TuiListSection| {
        let height: usize = section.rows.iter().map(TuiListRow::height).sum();
        saturating_u16(height.max(1) + usize::from(!section.header.is_empty()) + 2)
    };
    let needed_heights: Vec<u16> = sections.iter().map(needed).collect();
    let [lists, detail] = match view {
        TuiTab::NeedsYou if body.width >= WIDE => {
            Layout::horizontal([Fill(1), Fill(1)]).areas(body)
        }
        TuiTab::NeedsYou | TuiTab::Conversations => {
            Layout::horizontal([Length((body.width * 9 / 20).min(48)), Fill(1)]).areas(body)
        }
        TuiTab::Agents | TuiTab::Tasks => {
            let total_rows =
                needed_heights.iter().fold(0, |sum: u16, rows| sum.saturating_add(*rows));
            let max_height =
                if view == TuiTab::Agents { body.height * 7 / 10 } else { body.height * 2 / 5 };
            Layout::vertical([Length(total_rows.min(max_height)), Fill(1)]).areas(body)
        }
    };
    // Distribute rows round-robin, so that a long list cannot crowd out a short one. The last list
    // gets the rest.
    let mut heights = vec![0; needed_heights.len()];
    // The selected list gets its frame and a row first. Among the agents it leaves the others only their titles.
    let selected_section = selected.map_or(0, |(section, _)| section);
    let most = if view == TuiTab::Agents {
        lists.height.saturating_sub(saturating_u16(needed_heights.len()).saturating_sub(1))
    } else {
        0
    };
    let selected_height = needed_heights
        .get(selected_section)
        .map_or(0, |needs| most.min(*needs).max(3).min(lists.height));
    if let Some(height) = heights.get_mut(selected_section) {
        *height = selected_height;
    }
    for _ in selected_height..lists.height {
        let growable_sections =
            heights.iter_mut().zip(&needed_heights).filter(|(has, needs)| **has < **needs);
        match growable_sections.map(|(has, _)| has).min() {
            Some(height) => *height += 1,
            None => {
                if let Some(height) = heights.last_mut() {
                    *height += 1;
                }
            }
        }
    }
    (Layout::vertical(heights.into_iter().map(Length)).split(lists).to_vec(), detail)
}

fn draw_header(app: &TuiApp, frame: &mut Frame<'_>, area: Rect) {
    let overview = app.overview.as_ref();
    let (link, style) = match overview.map(|overview| &overview.status) {
        _ if app.away.is_some() => ("daemon away", BAD),
        None => ("connecting", DIM),
        Some(status) if status.relay.url.is_none() => ("no relay", DIM),
        Some(status) if status.relay.state == RelayState::Connected => ("online", GOOD),
        Some(_) => ("relay away", BAD),
    };

    let mut tabs = Line::default();
    for (view, number) in TuiTab::ALL.into_iter().zip(1..) {
        let count = overview.map_or(0, |overview| match view {
            TuiTab::NeedsYou => overview.attention_items().len() as u64,
            TuiTab::Conversations => overview.counts.unread + overview.counts.mail,
            TuiTab::Agents | TuiTab::Tasks => 0,
        });
        let name = if area.width < 72 && view != app.view {
            String::new()
        } else {
            format!(" {}", view.name())
        };
        let text = format!(
            " {number}{name}{} ",
            if count == 0 { String::new() } else { format!(" ({count})") }
        );
        let inactive_style = if count > 0 && view == TuiTab::NeedsYou { WARN } else { PLAIN };
        tabs.push_span(Span::styled(
            text,
            if view == app.view { SELECTED.patch(STRONG) } else { inactive_style },
        ));
    }

    let who = overview.and_then(|overview| {
        let identity = overview.status.identity.as_ref()?;
        let away_label = if overview.approvals.away { "you are away  " } else { "" };
        Some(format!(
            "{away_label}{}@{}  ",
            overview.names.typeable_name(&identity.person),
            identity.label
        ))
    });
    let identity_label =
        who.filter(|who| tabs.width() + width(who) + width(link) + 2 <= usize::from(area.width));
    let right_spans = vec![
        Span::styled(identity_label.unwrap_or_default(), DIM),
        Span::styled(link, style),
        Span::raw(" "),
    ];

    frame.render_widget(tabs, area);
    frame.render_widget(Line::from(right_spans).right_aligned(), area);
}

fn draw_detail(app: &mut TuiApp, frame: &mut Frame<'_>, area: Rect) {
    app.detail_area = area;
    let inner = panel("", PLAIN, area).padding(Padding::horizontal(1)).inner(area);
    app.wrap_detail(usize::from(inner.width));
    let visible_lines = app.pane.fit_to_height(usize::from(inner.height));
    let document = &app.pane.document;
    let has_focus = app.is_open && matches!(app.mode, TuiInputMode::Browse);
    let mut block = panel(&document.title, if has_focus { ACCENT } else { DIM }, area);
    if visible_lines.end < document.lines.len() {
        block = block.title_bottom(Line::styled(" more ↓ ", DIM).right_aligned());
    }
    frame.render_widget(block, area);
    let message =
        if app.is_open { app.pane.message().map(|(_, lines)| lines.clone()) } else { None };
    let highlighted_lines = app.review.current_match.map(|line| line..line + 1).or(message);
    for (at, row) in visible_lines.zip(inner.rows()) {
        frame.render_widget(&document.lines[at], row);
        if highlighted_lines.as_ref().is_some_and(|lines| lines.contains(&at)) {
            frame.render_widget(Span::styled("▌", ACCENT), Rect { x: row.x - 1, width: 1, ..row });
        }
    }
}

/// Returns a frame with a title that fits it.
fn panel(title: &str, border: Style, area: Rect) -> Block<'static> {
    let block = Block::bordered().border_type(BorderType::Rounded).border_style(border);
    if title.is_empty() {
        return block;
    }
    let title = truncate_to_width(&safe_line(title), usize::from(area.width).saturating_sub(4));
    block.title(Span::styled(format!(" {title} "), STRONG.remove_modifier(DIM.add_modifier)))
}

fn prompt_height(mode: &TuiInputMode, room: usize) -> u16 {
    match mode {
        TuiInputMode::Confirm { question, .. } => {
            saturating_u16(wrap_with_prefix(room, "", "", question).len() + 2)
        }
        TuiInputMode::Input { editor, .. } => {
            let lines = editor.widget().lines().iter().take(INPUT_ROWS);
            let wrapped_rows: usize =
                lines.map(|text| wrap_with_prefix(room - 1, "", "", text).len()).sum();
            saturating_u16(wrapped_rows.min(INPUT_ROWS) + 2)
        }
        _ => 0,
    }
}

/// Draws the question or the input box. Both span the full width of the screen, which no peer's
/// text can do.
fn draw_prompt(mode: &mut TuiInputMode, frame: &mut Frame<'_>, area: Rect) {
    let padding = Padding::horizontal(1);
    match mode {
        TuiInputMode::Confirm { question, is_drawn, .. } => {
            let block =
                panel("Continue?", WARN, area).border_type(BorderType::Double).padding(padding);
            let lines = wrap_with_prefix(usize::from(block.inner(area).width), "", "", question);
            *is_drawn = lines.len() <= usize::from(block.inner(area).height);
            frame.render_widget(
                Paragraph::new(lines.into_iter().map(Line::raw).collect::<Vec<_>>()).block(block),
                area,
            );
        }
        TuiInputMode::Input { title, editor, .. } => {
            let block = panel(title, ACCENT, area).padding(padding);
            let inner = block.inner(area);
            frame.render_widget(editor.widget(), inner);
            // Move the terminal's own cursor to the editor's, because an input method (IME) draws
            // there.
            let is_cursor =
                |at: &Position| frame.buffer_mut()[*at].modifier.contains(Modifier::REVERSED);
            if let Some(at) = inner.positions().find(is_cursor) {
                frame.set_cursor_position(at);
            }
            frame.render_widget(block, area);
        }
        _ => {}
    }
}

/// Returns the lines above the hints: an unreachable daemon or relay, and the outcome of the last
/// action.
fn status_lines(app: &TuiApp, room: usize) -> Vec<Line<'static>> {
    let status = app.overview.as_ref().map(|overview| &overview.status);
    let is_offline = status.is_some_and(|status| status.is_offline() && status.relay.url.is_some());
    let relay_warning = is_offline
        .then_some("The relay is away. Messages to other devices wait here until it is back.");
    let offline_note = app.away.as_deref().or(relay_warning).map(|text| (text, BAD));
    let flash = app.flash.as_ref().map(|(text, style)| (text.as_str(), *style));
    let wrap = |(text, style): (&str, Style)| {
        wrap_with_prefix(room, " ", " ", &safe_line(text))
            .into_iter()
            .take(3)
            .map(move |row| Line::styled(row, style))
    };
    let teams = app
        .teams
        .needs()
        .take(3)
        .map(|text| (text, WARN))
        .chain(app.teams.heading().map(|text| (text, DIM)));
    let teams = teams.map(|(text, style)| {
        Line::styled(truncate_to_width(&format!(" {}", safe_line(&text)), room), style)
    });
    offline_note.into_iter().chain(flash).flat_map(wrap).chain(teams).collect()
}

/// Lists the currently available keys. Help and quit are always shown, and other keys are dropped
/// if space runs out.
fn key_hints(app: &TuiApp, room: usize) -> Line<'static> {
    let mut keys: Vec<(String, &str)> = Vec::new();
    let fixed_hints: &[(&str, &str)] = match &app.mode {
        TuiInputMode::Confirm { .. } => &[("y", "yes"), ("n", "no")],
        TuiInputMode::Awaiting(_) => &[("Esc", "back")],
        TuiInputMode::Input {
            purpose: InputBoxPurpose::Write(_) | InputBoxPurpose::Continue(_),
            ..
        } => &[("Enter", "send"), ("Alt-Enter", "new line"), ("Esc", "close")],
        TuiInputMode::Input { purpose: InputBoxPurpose::Spawn(_), .. } => {
            &[("Enter", "start"), ("Tab", "other harness"), ("Esc", "close")]
        }
        TuiInputMode::Input { purpose: InputBoxPurpose::Deny(_), .. } => {
            &[("Enter", "deny"), ("Esc", "cancel")]
        }
        TuiInputMode::Input { .. } => &[("Enter", "go"), ("Esc", "cancel")],
        TuiInputMode::Help | TuiInputMode::Quit => &[("Any key", "close")],
        TuiInputMode::Browse if app.is_reviewing() => {
            let review_hints = [("←→", "file"), ("/", "search"), ("n", "next")];
            keys.extend(review_hints.map(|(key, label)| (key.to_owned(), label)));
            keys.extend(
                app.bindings().into_iter().map(|binding| (binding.key.to_string(), binding.label)),
            );
            &[("Esc", "back"), ("?", "keys")]
        }
        TuiInputMode::Browse => {
            keys.extend(
                app.bindings().into_iter().map(|binding| (binding.key.to_string(), binding.label)),
            );
            if app.selected_conversation().is_some() {
                // Starting a worker is possible everywhere, but is no part of a conversation.
                keys.retain(|(key, _)| !key.eq_ignore_ascii_case("n"));
            }
            keys.push(if app.is_open {
                ("Esc".to_owned(), "back")
            } else {
                ("Enter".to_owned(), "open")
            });
            if app.found.is_some() && !app.is_open {
                keys.push(("Esc".to_owned(), "end search"));
            }
            let search = bindings::search_binding();
            keys.push((search.key.to_string(), search.label));
            &[("?", "keys"), ("q", "quit")]
        }
    };

    let hint_width = |key: &str, label: &str| width(key) + width(label) + 3;
    let mut used_width: usize = fixed_hints.iter().map(|(key, label)| hint_width(key, label)).sum();
    let fitting_hints =
        keys.iter().map(|(key, label)| (key.as_str(), *label)).take_while(|(key, label)| {
            used_width += hint_width(key, label);
            used_width <= room + 1
        });

    let spans = fitting_hints.chain(fixed_hints.iter().copied()).flat_map(|(key, label)| {
        [Span::styled(format!(" {key}"), KEY), Span::raw(format!(" {label} "))]
    });
    spans.collect()
}

fn draw_help(frame: &mut Frame<'_>, area: Rect) {
    let lines = HELP.map(|(keys, text)| {
        Line::from(vec![Span::styled(format!("{keys:16}"), KEY), Span::raw(text)])
    });
    frame.render_widget(Clear, area);
    let block = panel("Keys", ACCENT, area).padding(Padding::horizontal(1));
    frame.render_widget(Paragraph::new(lines.to_vec()).block(block), area);
}

fn saturating_u16(count: usize) -> u16 {
    u16::try_from(count).unwrap_or(u16::MAX)
}
