//! Writes the detail text of the selected row.
//!
//! A peer's text is escaped, and always follows a label or a vertical bar. Only our own text starts
//! a line, so a peer cannot imitate a heading or another message.

mod agents;
mod chat;

use messaging_actions::content::{
    ConversationEntry, ConversationRef, DisplayedBody, DisplayedBodyKind, LoadedContent,
};
use messaging_actions::detail::{DetailBody, FactValue, ItemDetail};
use messaging_actions::needs::AttentionKind;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::text::{safe_line, truncate_to_width, width, wrap_with_prefix};
use messaging_actions::time::LocalTimeFormatter;
use messaging_actions::{spelling, wording};
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{ConvEntry, Direction, TaskRecord};
use ratatui::style::Style;
use ratatui::text::{Line, Span};

use crate::lists::TuiRowSubject;
use crate::pane::DetailPaneText;
use crate::theme::{self, ACCENT, BAD, DIM, PLAIN, STRONG, WARN};

/// The least width of the label column, including its gap.
const LABEL: usize = 10;
const BAR: &str = "│ ";

/// A document that is being written.
pub(crate) struct DetailPaneWriter<'a> {
    overview: &'a DeviceOverview,
    clock: &'a LocalTimeFormatter,
    width: usize,
    label_width: usize,
    document: DetailPaneText,
    /// The day of the last message.
    day: String,
    /// The chat message above which "New messages" is written.
    first_new: Option<Ulid>,
}

impl<'a> DetailPaneWriter<'a> {
    pub(crate) fn new(
        overview: &'a DeviceOverview,
        clock: &'a LocalTimeFormatter,
        width: usize,
        first_new: Option<Ulid>,
    ) -> Self {
        Self {
            overview,
            clock,
            width,
            label_width: LABEL,
            document: DetailPaneText::default(),
            day: String::new(),
            first_new,
        }
    }

    /// Describes a subject. `content` is `None` while it loads. With `is_alone` only the content is written.
    pub(crate) fn write(
        mut self,
        subject: &TuiRowSubject,
        content: Option<&Result<LoadedContent, String>>,
        is_alone: bool,
    ) -> DetailPaneText {
        let loaded = content.and_then(|content| content.as_ref().ok());
        let detail = subject.describe(self.overview, loaded).unwrap_or_default();
        self.write_detail(&detail);

        let title = match subject {
            TuiRowSubject::Alarm(text) => {
                self.write_prose(text, BAD);
                self.write_blank_line();
                self.write_prose("Run `messaging doctor` for the next step.", PLAIN);
                "Alarm".to_owned()
            }
            TuiRowSubject::Outcome(summary) => {
                self.write_field("Result", &summary.summary_line(), PLAIN);
                self.write_field("To read", &summary.short_command, PLAIN);
                "Result".to_owned()
            }
            TuiRowSubject::Undelivered(_, summary) => {
                self.write_prose(&summary.summary_line(), PLAIN);
                if summary.kind == AttentionKind::Denied {
                    "Denied".to_owned()
                } else {
                    self.write_field("The cause", &summary.short_command, PLAIN);
                    "Not delivered".to_owned()
                }
            }
            TuiRowSubject::Alert(id) => self.write_alert(id),
            TuiRowSubject::Request(_) | TuiRowSubject::Approval(_) | TuiRowSubject::Peer(_) => {
                detail.title
            }
            TuiRowSubject::Work(task) => self.write_worker_report(*task),
            TuiRowSubject::Tau(address) => self.write_tau_request(address),
            TuiRowSubject::Agent(name) => {
                self.write_turns(name);
                detail.title
            }
            TuiRowSubject::Thread(thread, _) | TuiRowSubject::Answer(thread, _) => {
                self.overview.conversation_title(thread)
            }
            TuiRowSubject::Task(_) => "Task".to_owned(),
        };

        if is_alone {
            self.document.lines.clear();
        }
        match (content, subject) {
            (Some(Ok(LoadedContent::Output(task, text))), _) => {
                self.write_output(*task, text, is_alone)
            }
            (Some(Ok(LoadedContent::Diff(changes))), _) => self.write_changed_files(changes),
            (Some(Err(why)), _) => self.write_prose(&format!("Cannot show this: {why}."), BAD),
            (Some(Ok(LoadedContent::Task(task))), _) => self.write_delivery_history(task),
            (Some(Ok(LoadedContent::Lines { lines, more, notes })), _) => {
                for note in notes {
                    self.write_prose(note, DIM);
                }
                self.write_conversation_start(lines.is_empty() && notes.is_empty(), *more);
                let mut previous_source = None;
                for line in lines {
                    self.write_chat_line(line, previous_source);
                    previous_source = line.copied_from.as_ref();
                }
            }
            (
                Some(Ok(LoadedContent::Mail { entries, more })),
                TuiRowSubject::Thread(ConversationRef::Mail { session, .. }, _)
                | TuiRowSubject::Answer(ConversationRef::Mail { session, .. }, _),
            ) => {
                self.write_conversation_start(entries.is_empty(), *more);
                for shown in entries {
                    self.write_mail(session, shown);
                }
                // A single answer scrolls like other text, so a long one is shown from its start.
                if matches!(subject, TuiRowSubject::Answer(..)) && entries.len() == 1 {
                    self.document.messages.clear();
                }
            }
            _ => {}
        }
        DetailPaneText { title: safe_line(&title), ..self.document }
    }

    fn write_alert(&mut self, id: &str) -> String {
        if let Some(alert) = self.overview.alerts.iter().find(|alert| alert.id == id) {
            self.write_field("Alert", alert.line.as_deref().unwrap_or_default(), WARN);
            self.write_time("When", alert.at);
        }
        "Alert".to_owned()
    }

    fn write_detail(&mut self, detail: &ItemDetail) {
        self.label_width =
            detail.shown_facts().map(|fact| fact.label.len() + 1).fold(LABEL, usize::max);
        for fact in detail.shown_facts() {
            match &fact.value {
                FactValue::Text(text) if *text == detail.subject => {
                    self.write_field(fact.label, text, STRONG)
                }
                FactValue::Text(text) => {
                    self.write_field(fact.label, text, theme::tone_style(fact.tone))
                }
                FactValue::Past(at) | FactValue::Future(at) => self.write_time(fact.label, *at),
            }
        }
        for text in &detail.warnings {
            self.write_prose(text, WARN);
        }

        for (index, (heading, body)) in detail.sections.iter().enumerate() {
            match body {
                DetailBody::Text(text) => {
                    self.write_heading(if heading.is_empty() { "It says:" } else { heading });
                    self.write_quote(text.as_untrusted());
                }
                DetailBody::Message(body) => {
                    self.write_heading(heading);
                    self.write_body(body);
                }
                DetailBody::Exact(text) => {
                    if index == 0 {
                        self.write_blank_line();
                    }
                    self.write_prose(&format!("{heading}:"), DIM);
                    self.write_quoted_rows(
                        text.wrap_rows(self.width.saturating_sub(width(BAR))),
                        STRONG,
                    );
                }
            }
        }
    }

    fn write_tau_request(&mut self, address: &messaging_tau::Address) -> String {
        if let Some(contact) =
            self.overview.tau_requests.iter().find(|contact| contact.address == *address)
        {
            self.write_field("From", address.as_str(), STRONG);
            self.write_optional_field("Name", Some(&contact.name));
            self.write_time("Arrived", contact.created_at);
            self.write_blank_line();
            self.write_quote(contact.note.as_untrusted());
        }
        "Tau contact request".to_owned()
    }

    fn write_delivery_history(&mut self, task: &TaskRecord) {
        self.write_heading("History");
        self.write_time("Created", task.created_at);
        for step in task.delivery_history.iter().flatten() {
            let code_suffix = step.code.map(|code| format!(" ({code})")).unwrap_or_default();
            let text = format!(
                "{}  {}{code_suffix}",
                self.clock.format_day_and_time(step.at),
                wording::stage_label(step.stage)
            );
            self.write_field("Request", &text, PLAIN);
        }
    }

    /// Writes the top of a conversation.
    fn write_conversation_start(&mut self, is_empty: bool, more: bool) {
        if is_empty {
            self.write_prose("No messages yet.", DIM);
        } else if more {
            self.write_prose("Scroll up for older messages.", DIM);
        }
    }

    fn write_mail(&mut self, session: &SessionName, shown: &ConversationEntry) {
        let ConversationEntry { entry, bodies, message } = shown;
        let (ConvEntry::Mail { id, at, direction, .. } | ConvEntry::Task { id, at, direction, .. }) =
            *entry;
        let author = spelling::format_entry_author(self.overview, session, shown);
        let stage = match entry {
            ConvEntry::Mail { stage, code, .. } => {
                Span::styled(wording::mail_state(*stage, *code), theme::stage_style(*stage))
            }
            ConvEntry::Task { state, .. } => Span::styled(
                format!("task {}", wording::task_state(*state)),
                theme::task_style(*state),
            ),
        };
        let style = author_style(direction, &entry.peer().person);
        let start_line = self.write_message_header(at, &author, style, stage);
        if let Some(earlier) = &message.earlier {
            self.write_earlier_message(&format!("Re: {}", earlier.summary()));
        }
        for body in bodies {
            match body.role {
                DisplayedBodyKind::Message => {}
                DisplayedBodyKind::Result => self.write_prose("Result:", DIM),
                DisplayedBodyKind::Status => {
                    self.write_prose(&(body.status_heading(&self.overview.names) + ":"), DIM)
                }
            }
            self.write_body(body);
        }
        if bodies.is_empty() {
            self.write_prose("No copy of the text was kept.", DIM);
        }
        self.document.messages.push((id, start_line..self.document.lines.len()));
    }

    /// Writes the first line of a message, preceded by the date if the day has changed. Returns the
    /// line's number.
    fn write_message_header(
        &mut self,
        at: Ms,
        author: &str,
        style: Style,
        stage: Span<'static>,
    ) -> usize {
        let day = self.clock.format_long_date(at);
        if day != self.day {
            self.document
                .lines
                .push(Line::styled(truncate_to_width(&day, self.width), DIM).centered());
            self.day = day;
        }
        let time = format!(" {} ", self.clock.format_hour_minute(at));
        let author_width =
            self.width.saturating_sub(width(&time) + stage.width()).max(self.width / 3);
        let author = Span::styled(truncate_to_width(&safe_line(author), author_width), style);
        self.document.lines.push(Line::from(vec![author, Span::styled(time, DIM), stage]));
        self.document.lines.len() - 1
    }

    fn write_time(&mut self, label: &str, at: Ms) {
        self.write_field(label, &self.clock.format_day_and_time(at), PLAIN);
    }

    fn write_optional_field(&mut self, label: &str, value: Option<&PeerText>) {
        self.write_field(label, value.map_or("", PeerText::as_untrusted), PLAIN);
    }

    /// Writes a labelled value, unless it is empty.
    fn write_field(&mut self, mut label: &str, value: &str, style: Style) {
        if value.is_empty() {
            return;
        }
        for row in
            wrap_with_prefix(self.width.saturating_sub(self.label_width), "", "", &safe_line(value))
        {
            let label =
                Span::styled(format!("{:1$}", std::mem::take(&mut label), self.label_width), DIM);
            self.document.lines.push(Line::from(vec![label, Span::styled(row, style)]));
        }
    }

    fn write_body(&mut self, body: &DisplayedBody) {
        if !body.text.is_empty() {
            self.write_quote(&body.text);
        }
        if body.is_cut {
            self.write_prose("The rest is not shown. Press s to save it all.", DIM);
        }
        for attachment in &body.attachments {
            // Further rows are indented, so that a file's name cannot imitate a header.
            let text = safe_line(attachment);
            let rows =
                messaging_actions::text::wrap_with_prefix(self.width, "Attached: ", "  ", &text);
            self.document.lines.extend(rows.into_iter().map(|row| Line::styled(row, ACCENT)));
        }
    }

    /// Writes one line of the message that the next text replies to.
    fn write_earlier_message(&mut self, excerpt: &str) {
        let excerpt = truncate_to_width(&safe_line(excerpt), self.width.saturating_sub(2));
        self.document
            .lines
            .push(Line::from(vec![Span::styled("┌ ", DIM), Span::styled(excerpt, DIM)]));
    }

    /// Writes a peer's text, with a vertical bar before each line.
    fn write_quote(&mut self, text: &str) {
        self.write_styled_quote(text, PLAIN);
    }

    fn write_styled_quote(&mut self, text: &str, style: Style) {
        self.write_quoted_rows(
            wrap_with_prefix(self.width.saturating_sub(width(BAR)), "", "", text),
            style,
        );
    }

    /// Writes safe rows, each behind a vertical bar.
    fn write_quoted_rows(&mut self, rows: Vec<String>, style: Style) {
        let lines = rows
            .into_iter()
            .map(|row| Line::from(vec![Span::styled(BAR, DIM), Span::styled(row, style)]));
        self.document.lines.extend(lines);
    }

    fn write_heading(&mut self, text: &str) {
        if !self.document.lines.is_empty() {
            self.write_blank_line();
        }
        self.document
            .lines
            .push(Line::styled(truncate_to_width(&safe_line(text), self.width), STRONG));
    }

    /// Writes a sentence of our own, as opposed to a peer's text.
    fn write_prose(&mut self, text: &str, style: Style) {
        let rows = wrap_with_prefix(self.width, "", "", &safe_line(text));
        self.document.lines.extend(rows.into_iter().map(|row| Line::styled(row, style)));
    }

    fn write_blank_line(&mut self) {
        self.document.lines.push(Line::default());
    }
}

fn author_style(direction: Direction, person: &PersonId) -> Style {
    if direction == Direction::Out { STRONG } else { theme::person_style(person) }
}
