//! Writes a chat message. Its marks are outside the vertical bar, where no message text can be.

use messaging_actions::chat_text;
use messaging_actions::content::DisplayedBody;
use messaging_actions::text::{safe_line, width};
use messaging_ipc::shapes::{ChatLine, CopySource, LineState};
use ratatui::style::Style;
use ratatui::text::{Line, Span};

use super::{DetailPaneWriter, author_style};
use crate::theme::{ACCENT, BAD, DIM, GOOD, WARN};

impl DetailPaneWriter<'_> {
    pub(super) fn write_chat_line(
        &mut self,
        line: &ChatLine,
        previous_source: Option<&CopySource>,
    ) {
        let names = &self.overview.names;
        if self.first_new.take_if(|id| *id == line.id).is_some() {
            let rule = format!("{:─^1$}", " New messages ", self.width);
            self.document.lines.push(Line::styled(rule, ACCENT));
        }

        if let Some(mark) = chat_text::copy_run_mark(previous_source, line) {
            let rule = format!("{:─^1$}", format!(" {mark} "), self.width);
            self.document.lines.push(Line::styled(rule, DIM));
        }

        let (mut author, style) = match line.notice {
            Some(_) => ("(note)".to_owned(), DIM),
            None => {
                (chat_text::shown_author(names, line), author_style(line.direction, &line.person))
            }
        };
        if line.quote.is_none() && line.thread.is_some_and(|first| first != line.id) {
            author += " (reply)";
        }
        let start_line = self.write_message_header(line.at, &author, style, Span::default());
        self.write_marks(line);

        if let Some(quote) = &line.quote {
            self.write_earlier_message(&chat_text::excerpt_line(names, quote));
        }
        self.write_quote(line.text.as_untrusted());
        self.write_body(&DisplayedBody::of_chat_files(line));
        self.document.messages.push((line.id, start_line..self.document.lines.len()));
    }

    fn write_marks(&mut self, line: &ChatLine) {
        if line.mentions_you {
            self.write_mark("@you", WARN);
        }
        match line.state {
            _ if line.waiting.is_some() => self.write_mark("waiting for the relay", WARN),
            Some(LineState::Sent) => self.write_mark("sending", DIM),
            Some(LineState::Held) => self.write_mark("waiting for approval", WARN),
            Some(LineState::Delivered) => self.write_mark("delivered", GOOD),
            Some(LineState::Refused) | None => {}
        }
        if line.late {
            self.write_mark(chat_text::LATE_MARK, WARN);
        }
        if let Some(note) = chat_text::failure_note(&self.overview.names, line) {
            self.write_mark(&note, BAD);
        }
    }

    /// Appends a mark to the message's header, or writes it below if it would be cut.
    fn write_mark(&mut self, text: &str, style: Style) {
        match self.document.lines.last_mut() {
            Some(header)
                if header.spans.len() > 1 && header.width() + width(text) <= self.width =>
            {
                header.push_span(Span::styled(safe_line(text) + " ", style));
            }
            _ => self.write_prose(text, style),
        }
    }
}
