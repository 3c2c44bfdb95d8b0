//! The live terminal view of a conversation: messages above, the input line below, and delivery
//! marks updated in place.
//! Spec: §11
//!
//! This module only builds text for the terminal and has no side effects.

use std::collections::BTreeMap;

use messaging_core::ids::Ulid;
use messaging_ipc::shapes::{ChatLine, LineState};
use messaging_ui::editor::LineEditor;

use crate::context::DaemonLink;
use crate::mail::chat_view::transcript::{ChatRenderer, MARK, delivery_mark};
use crate::terminal::render::{safe_line, truncate_to_width, width};
use crate::terminal::screen::{self, OutputSettings, TextStyle};

/// Moves the cursor to the start of the row and clears the row.
pub(super) const CLEAR: &str = "\r\u{1b}[K";
/// Escape codes that save and restore the cursor position. The position cannot be computed instead,
/// because only the terminal knows the width of a multi-character emoji.
const SAVE_CURSOR: &str = "\u{1b}7";
const RESTORE_CURSOR: &str = "\u{1b}8";

/// The state of the terminal view.
#[derive(Debug)]
pub(super) struct LiveChatView {
    screen: OutputSettings,
    transcript: ChatRenderer,
    /// The prompt before the input line, which names the conversation. `None` if the terminal
    /// cannot be redrawn.
    prompt: Option<String>,
    /// Rows printed so far.
    rows: u64,
    /// The first row of each of the person's own messages whose delivery is pending.
    open: BTreeMap<Ulid, u64>,
    /// The first row of every message.
    shown: BTreeMap<Ulid, u64>,
}

impl LiveChatView {
    /// Creates an empty view. Without a prompt, rows are only appended.
    pub(crate) fn new(
        screen: OutputSettings,
        transcript: ChatRenderer,
        prompt: Option<String>,
    ) -> Self {
        Self { screen, transcript, prompt, rows: 0, open: BTreeMap::new(), shown: BTreeMap::new() }
    }

    /// Loads the display names of the people in `lines`. Call it before showing them.
    pub(crate) async fn load_names(&mut self, link: &DaemonLink<'_>, lines: &[ChatLine]) {
        self.transcript.load_names(link, lines).await;
    }

    /// Sets the terminal's width. A change invalidates the recorded row positions.
    pub(crate) fn set_width(&mut self, width: usize) {
        if width != self.screen.width {
            self.screen.width = width;
            self.open.clear();
            self.shown.clear();
        }
    }

    /// Marks the end of the history: later messages get no "new" separator.
    pub(crate) fn end_history(&mut self) {
        self.transcript.end_history();
    }

    /// Renders a message or a note, and marks the message that it withdraws.
    pub(crate) fn render_arrival(&mut self, line: &ChatLine, editor: &LineEditor) -> String {
        self.mark_withdrawn(line, terminal_height()) + &self.render_message(line, editor)
    }

    /// Renders a chat message, and redraws the input line below it.
    pub(crate) fn render_message(&mut self, line: &ChatLine, editor: &LineEditor) -> String {
        let separators = self.transcript.separators_above(&self.screen, line);
        let rows = self.transcript.render_message_rows(&self.screen, line);
        let first_row = self.rows + u64::try_from(separators.len()).unwrap_or(0);
        if line.notice.is_none() {
            self.shown.insert(line.id, first_row);
        }
        if line.state.is_some_and(is_delivery_pending) {
            self.open.insert(line.id, first_row);
        }
        self.render_rows(separators.into_iter().chain(rows), editor)
    }

    /// If `note` takes the place of a message that is on the screen, marks that message in place of its time.
    fn mark_withdrawn(&mut self, note: &ChatLine, height: u64) -> String {
        if note.notice.is_none() || self.prompt.is_none() {
            return String::new();
        }
        let up = self.shown.remove(&note.id).map(|row| self.rows - row).filter(|up| *up < height);
        let mark = self.screen.paint(TextStyle::Warn, "removed");
        up.map(|up| format!("{CLEAR}\u{1b}[{up}A{mark}\r\u{1b}[{up}B")).unwrap_or_default()
    }

    /// Updates the delivery mark of the person's own message in place, and prints a refusal below.
    pub(crate) fn render_delivery_state(
        &mut self,
        of: &ChatLine,
        height: u64,
        editor: &LineEditor,
    ) -> String {
        let row = if of.state.is_some_and(is_delivery_pending) {
            self.open.get(&of.id).copied()
        } else {
            self.open.remove(&of.id)
        };
        let up = row.map(|row| self.rows - row).filter(|up| *up < height && self.prompt.is_some());
        let mut out = String::new();
        if let Some(up) = up {
            let input_line = self.render_input_line(editor);
            out += &format!(
                "{CLEAR}\u{1b}[{up}A\u{1b}[{MARK}C{}\r\u{1b}[{up}B{input_line}",
                delivery_mark(of)
            );
        }
        if let Some(refusal) = self.transcript.refusal_note(of) {
            let message_preview = safe_line(of.text.as_untrusted());
            let text = format!("{} {refusal}: {message_preview}", delivery_mark(of));
            out += &self.render_status(&text, TextStyle::Bad, editor);
        }
        if let Some(advice) = self.transcript.delivery_advice(&self.screen, of) {
            out += &self.render_note(&advice, editor);
        }
        out
    }

    /// Renders a warning in as many rows as it needs.
    pub(crate) fn render_note(&mut self, text: &str, editor: &LineEditor) -> String {
        let rows =
            crate::terminal::render::wrap_with_prefix(self.screen.columns(), "-- ", "   ", text);
        let rows: Vec<_> = rows.iter().map(|row| self.screen.paint(TextStyle::Warn, row)).collect();
        self.render_rows(rows, editor)
    }

    /// Renders a status message in one row.
    pub(crate) fn render_status(
        &mut self,
        text: &str,
        style: TextStyle,
        editor: &LineEditor,
    ) -> String {
        let row = truncate_to_width(&safe_line(&format!("-- {text} --")), self.screen.width);
        let row = self.screen.paint(style, &row);
        self.render_rows([row], editor)
    }

    /// Redraws the input line.
    pub(crate) fn render_input_line(&self, editor: &LineEditor) -> String {
        let Some(prompt) = &self.prompt else { return String::new() };
        let head = format!("{prompt}> ");
        let columns_left = self.screen.width.saturating_sub(width(&head)).max(1);
        let (before, after) = editor.split_at_cursor(columns_left);
        let prompt_prefix = self.screen.paint(TextStyle::Dim, &head);
        format!("{CLEAR}{prompt_prefix}{before}{SAVE_CURSOR}{after}{RESTORE_CURSOR}")
    }

    fn render_rows(
        &mut self,
        rows: impl IntoIterator<Item = String>,
        editor: &LineEditor,
    ) -> String {
        let mut out = String::new();
        if self.prompt.is_some() {
            out += CLEAR;
        }
        for row in rows {
            out += &row;
            // In raw mode, a newline does not imply a carriage return.
            out += if self.prompt.is_some() { "\r\n" } else { "\n" };
            self.rows += 1;
        }
        out + &self.render_input_line(editor)
    }
}

pub(super) fn terminal_height() -> u64 {
    screen::size().and_then(|(_, height)| u64::try_from(height).ok()).unwrap_or(0)
}

const fn is_delivery_pending(state: LineState) -> bool {
    matches!(state, LineState::Sent | LineState::Held)
}

#[cfg(test)]
mod tests {
    use super::super::transcript::tests::line;
    use super::*;
    use serde_json::json;

    fn live(prompt: Option<&str>) -> LiveChatView {
        let screen = OutputSettings::terminal();
        let transcript = ChatRenderer::new(&screen, false);
        LiveChatView::new(screen, transcript, prompt.map(str::to_owned))
    }

    #[test]
    fn incoming_chat_messages_print_above_the_input_prompt() {
        let mut live = live(Some("bob"));
        let mut editor = LineEditor::default();
        editor.restore_text("half a li");
        let shown = live.render_message(&line(1, "hello", json!({})), &editor);
        let rows: Vec<&str> = shown.split("\r\n").collect();
        assert!(
            rows[0].starts_with("\r\u{1b}[K-- ") && rows[1].ends_with("bob: hello"),
            "{shown:?}"
        );
        assert_eq!(rows[2], "\r\u{1b}[Kbob> half a li\u{1b}7\u{1b}8");
    }

    #[test]
    fn a_withdrawn_message_is_marked_while_it_is_on_the_screen() {
        for (height, expected) in [(24, "\r\u{1b}[K\u{1b}[2Aremoved\r\u{1b}[2B"), (2, "")] {
            let mut live = live(Some("bob"));
            live.render_message(&line(1, "two\nrows", json!({})), &LineEditor::default());
            let note = line(1, "bob withdrew a message", json!({"notice": true}));
            assert_eq!(live.mark_withdrawn(&note, height), expected);
        }
    }

    #[test]
    fn delivery_mark_is_updated_in_place_on_its_message_row() {
        let mut live = live(Some("bob"));
        let editor = LineEditor::default();
        let own = |state: &str| line(2, "two\nrows", json!({"direction": "out", "state": state}));
        live.render_message(&line(1, "hello", json!({})), &editor);
        live.render_message(&own("sent"), &editor);
        live.render_message(&line(3, "and\nmore", json!({})), &editor);
        // The message has two rows, and two more rows follow it.
        let set = live.render_delivery_state(&own("delivered"), 24, &editor);
        assert!(
            set.starts_with("\r\u{1b}[K\u{1b}[4A\u{1b}[6C✓\r\u{1b}[4B\r\u{1b}[Kbob> "),
            "{set:?}"
        );
        assert_eq!(
            live.render_delivery_state(&own("delivered"), 24, &editor),
            "",
            "it is settled once"
        );
    }

    #[test]
    fn offscreen_delivery_mark_is_skipped_but_a_refusal_is_still_printed() {
        let editor = LineEditor::default();
        let own =
            |state: &str| line(2, "a\u{1b}[2Jb\nc", json!({"direction": "out", "state": state}));
        let mut small = live(Some("bob"));
        small.render_message(&own("sent"), &editor);
        assert_eq!(small.render_delivery_state(&own("held"), 2, &editor), "");
        let told = small.render_delivery_state(&own("refused"), 2, &editor);
        assert!(told.contains("-- ✗ not delivered: a[U+001B][2Jb⏎c --\r\n"), "{told:?}");
        let mut resized = live(Some("bob"));
        resized.render_message(&own("sent"), &editor);
        resized.set_width(40);
        assert_eq!(resized.render_delivery_state(&own("delivered"), 24, &editor), "");
    }

    #[test]
    fn rows_are_only_appended_when_there_is_no_prompt() {
        let mut live = live(None);
        let editor = LineEditor::default();
        let own = |state: &str| line(2, "a", json!({"direction": "out", "state": state}));
        let shown = live.render_message(&own("sent"), &editor)
            + &live.render_delivery_state(&own("delivered"), 24, &editor);
        assert!(!shown.contains('\r') && !shown.contains('\u{1b}'), "{shown:?}");
        assert!(live.render_delivery_state(&own("delivered"), 24, &editor).is_empty());
    }
}
