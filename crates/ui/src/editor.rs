//! The text input of the interface and of `chat --follow`: Enter sends, Alt-Enter or Ctrl-O starts a new line.

use messaging_actions::text::{safe_line, truncate_to_width, width};
use ratatui::crossterm::event::{Event, KeyCode, KeyEventKind, KeyModifiers};
use ratatui::style::Style;
use ratatui_textarea::{CursorMove, TextArea, WrapMode};

/// The result of a key that ends the input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LineEditorOutcome {
    /// Enter, with the text. The editor is now empty.
    Line(String),
    /// Ctrl-D in an empty editor.
    End,
}

/// The text that is being typed.
#[derive(Clone, Debug)]
pub struct LineEditor {
    area: TextArea<'static>,
}

impl Default for LineEditor {
    fn default() -> Self {
        let mut area = TextArea::default();
        area.set_cursor_line_style(Style::new());
        // A terminal that does not mark a paste sends its tabs as keys.
        area.set_hard_tab_indent(true);
        area.set_wrap_mode(WrapMode::WordOrGlyph);
        Self { area }
    }
}

impl LineEditor {
    /// Applies a key or a paste. A pasted line break never sends.
    pub fn handle_event(&mut self, event: &Event) -> Option<LineEditorOutcome> {
        let key = match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => *key,
            Event::Paste(text) => {
                self.insert(text);
                return None;
            }
            _ => return None,
        };
        match (key.code, key.modifiers) {
            // A terminal reports a line feed as Ctrl-J.
            (KeyCode::Enter, KeyModifiers::NONE) | (KeyCode::Char('j'), KeyModifiers::CONTROL) => {
                let text = std::mem::take(self).text();
                return Some(LineEditorOutcome::Line(text.trim_end_matches('\n').to_owned()));
            }
            (KeyCode::Enter, _) | (KeyCode::Char('o'), KeyModifiers::CONTROL) => {
                self.area.insert_newline()
            }
            (KeyCode::Char('d'), KeyModifiers::CONTROL) if self.is_empty() => {
                return Some(LineEditorOutcome::End);
            }
            // Delete to the start of the line, as in a shell. The library binds this key to undo.
            (KeyCode::Char('u'), KeyModifiers::CONTROL) => _ = self.area.delete_line_by_head(),
            (KeyCode::Left, KeyModifiers::ALT) => self.area.move_cursor(CursorMove::WordBack),
            (KeyCode::Right, KeyModifiers::ALT) => self.area.move_cursor(CursorMove::WordForward),
            _ => _ = self.area.input(key),
        }
        None
    }

    /// Puts back a text that could not be sent, above anything that was typed since.
    pub fn restore_text(&mut self, text: &str) {
        let typed_text = std::mem::take(self).text();
        self.insert(text);
        if !typed_text.is_empty() {
            self.insert(&format!("\n{typed_text}"));
        }
    }

    /// Renders the text as one row of at most `room` columns: the part before the cursor, and the part from there on.
    pub fn split_at_cursor(&self, room: usize) -> (String, String) {
        let cursor = self.area.cursor();
        let preceding_line_lengths =
            self.area.lines().iter().take(cursor.0).map(|row| row.chars().count() + 1);
        let cursor_offset = preceding_line_lengths.sum::<usize>() + cursor.1;
        let text = self.text();
        let (before, after) = text.split_at(
            text.char_indices()
                .nth(cursor_offset)
                .map_or(text.len(), |(cursor_offset, _)| cursor_offset),
        );
        let before = safe_line(before);
        let suffixes =
            before.char_indices().rev().map(|(cursor_offset, _)| &before[cursor_offset..]);
        let before = suffixes.take_while(|tail| width(tail) < room).last().unwrap_or_default();
        (
            before.to_owned(),
            truncate_to_width(&safe_line(after), room.saturating_sub(width(before))),
        )
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.area.is_empty()
    }

    pub(crate) fn text(&self) -> String {
        self.area.lines().join("\n")
    }

    pub(crate) fn widget(&self) -> &TextArea<'static> {
        &self.area
    }

    /// Inserts text without its control characters. Terminals paste a line break as a carriage return.
    fn insert(&mut self, text: &str) {
        let mut text = text.replace("\r\n", "\n").replace('\r', "\n");
        text.retain(|c| !c.is_control() || c == '\n' || c == '\t');
        self.area.insert_str(text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::keys;

    fn typed(script: &str) -> (LineEditor, Vec<LineEditorOutcome>) {
        let mut editor = LineEditor::default();
        let typed = keys(script).iter().filter_map(|event| editor.handle_event(event)).collect();
        (editor, typed)
    }

    #[test]
    fn enter_sends_and_the_shells_keys_edit() {
        for (script, sent) in [
            ("Grüße, 世界 👍<enter>", "Grüße, 世界 👍"),
            ("a<tab>b<enter>", "a\tb"),
            ("helo<left>l<c-j>", "hello"),
            ("one two<c-w>three<enter>", "one three"),
            ("abc<left><c-u><c-e>d<enter>", "cd"),
            ("one<a-enter>two<c-o>three<enter>", "one\ntwo\nthree"),
            ("one two<a-left>x <enter>", "one x two"),
        ] {
            let (editor, typed) = typed(script);
            assert_eq!(
                (typed, editor.is_empty()),
                (vec![LineEditorOutcome::Line(sent.to_owned())], true),
                "{script}"
            );
        }
    }

    #[test]
    fn a_paste_keeps_its_lines_and_sends_nothing() {
        let mut editor = LineEditor::default();
        assert_eq!(editor.handle_event(&Event::Paste("a\r\n\tb\rc\u{1b}[2J\n".to_owned())), None);
        assert_eq!(editor.text(), "a\n\tb\nc[2J\n");
    }

    #[test]
    fn ctrl_d_ends_only_an_empty_input() {
        assert_eq!(typed("<c-d>").1, [LineEditorOutcome::End]);
        assert_eq!(typed("a<c-d>").1, []);
    }

    #[test]
    fn an_unsent_text_does_not_replace_a_newer_one() {
        let (mut editor, _) = typed("newer");
        editor.restore_text("unsent");
        assert_eq!(editor.text(), "unsent\nnewer");
    }

    #[test]
    fn one_row_shows_the_text_around_the_cursor() {
        for (script, room, expected) in [
            ("0123456789", 20, "0123456789|"),
            ("0123456789", 5, "6789|"),
            ("0123456789<c-a>", 5, "|0123…"),
            ("a<a-enter>世界<left>", 20, "a⏎世|界"),
            ("\u{2764}\u{fe0f}\u{202e}", 20, "\u{2764}\u{fe0f}[U+202E]|"),
        ] {
            let (before, after) = typed(script).0.split_at_cursor(room);
            assert_eq!(format!("{before}|{after}"), expected);
        }
    }
}
