//! Scrolls the detail text. In a conversation it also keeps a cursor on one message.

use std::ops::Range;

use messaging_core::ids::Ulid;
use ratatui::text::Line;

/// Text that is wrapped to the pane's width.
#[derive(Debug, Default)]
pub(crate) struct DetailPaneText {
    pub(crate) title: String,
    pub(crate) lines: Vec<Line<'static>>,
    /// Each message of a conversation, with its lines.
    pub(crate) messages: Vec<(Ulid, Range<usize>)>,
}

/// A document and the visible part of it.
#[derive(Debug, Default)]
pub(crate) struct DetailPane {
    pub(crate) document: DetailPaneText,
    /// The first visible line.
    pub(crate) top: usize,
    /// A line of the selected message. `None` follows the newest message.
    cursor: Option<usize>,
    height: usize,
    /// Whether the last line has been on the screen.
    pub(crate) has_shown_end: bool,
}

impl DetailPane {
    /// Replaces the document. The selected message keeps its place on the screen.
    pub(crate) fn replace(&mut self, document: DetailPaneText) {
        let before = self.cursor.and(self.message().cloned());
        self.document = document;
        let Some((id, old)) = before else { return };
        let new = self.document.messages.iter().find(|(other, _)| *other == id);
        let moved = |line: usize| new.map(|(_, new)| (line + new.start).saturating_sub(old.start));
        self.top = moved(self.top).unwrap_or(0);
        self.cursor = self.cursor.and_then(moved);
    }

    /// Sets the height, and returns the visible lines.
    pub(crate) fn fit(&mut self, height: usize) -> Range<usize> {
        self.height = height.max(1);
        let last_top = self.document.lines.len().saturating_sub(self.height);
        self.top = match self.cursor {
            None if !self.document.messages.is_empty() => last_top,
            None => self.top,
            Some(cursor) => self.top.clamp((cursor + 1).saturating_sub(self.height), cursor),
        }
        .min(last_top);
        self.has_shown_end |= height > 0 && self.top == last_top;
        self.top..(self.top + height).min(self.document.lines.len())
    }

    /// Returns the selected message.
    pub(crate) fn message(&self) -> Option<&(Ulid, Range<usize>)> {
        let cursor = self.cursor.unwrap_or(usize::MAX);
        let messages = &self.document.messages;
        messages.iter().rfind(|(_, lines)| lines.start <= cursor).or(messages.first())
    }

    /// Whether the newest message is selected, and new ones scroll into view.
    pub(crate) fn follows(&self) -> bool {
        self.cursor.is_none()
    }

    /// Moves to the next or previous message. A long message takes several steps; other text moves by a line.
    pub(crate) fn step(&mut self, is_down: bool) {
        let stride = (self.height / 2).max(1);
        let stops =
            self.document.messages.iter().flat_map(|(_, lines)| lines.clone().step_by(stride));
        let stops: Vec<usize> = stops.collect();
        let Some(last) = stops.len().checked_sub(1) else {
            return self.scroll(if is_down { 1 } else { -1 });
        };
        let at = self
            .cursor
            .map_or(last, |cursor| stops.partition_point(|stop| *stop <= cursor).saturating_sub(1));
        let to = if is_down { at + 1 } else { at.saturating_sub(1) };
        self.cursor = if to < last || !is_down { stops.get(to).copied() } else { None };
        if let Some((cursor, (_, lines))) = self.cursor.zip(self.message()) {
            let end = lines.end.min(cursor + stride);
            self.top = if to == 0 { 0 } else { self.top.max(end.saturating_sub(self.height)) };
        }
    }

    /// Scrolls by lines. The cursor stays in view.
    pub(crate) fn scroll(&mut self, lines: isize) {
        let last_top = self.document.lines.len().saturating_sub(self.height);
        self.top = self.top.saturating_add_signed(lines).min(last_top);
        let bottom = (self.top + self.height).saturating_sub(1);
        let is_pinned = !self.document.messages.is_empty() && self.top < last_top;
        self.cursor =
            is_pinned.then(|| self.cursor.unwrap_or(bottom).clamp(self.top, bottom.max(self.top)));
    }

    /// Returns the number of lines that a page key scrolls.
    pub(crate) fn page(&self) -> isize {
        isize::try_from(self.height.saturating_sub(1).max(1)).unwrap_or(1)
    }
}
