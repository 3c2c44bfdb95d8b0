//! Renders chat messages: a date separator, then time, delivery mark, author and text.
//! Spec: §11
//!
//! Every terminal row starts with a time or a continuation margin that this module writes, so no
//! text can imitate another person's message.

use messaging_actions::chat_text::{
    LATE_MARK, copy_mark, copy_run_mark, excerpt_line, failure_note, file_expiry_suffix,
    person_colour, shown_author,
};
use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_ipc::shapes::{ChatLine, CopySource, Delay, Direction, LineState};

use crate::context::DaemonLink;
use crate::mail::waiting;
use crate::terminal::render::{
    LocalTimeFormatter, safe_line, timestamp, truncate_to_width, wrap_with_prefix,
};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// The column of the delivery mark.
pub(super) const MARK: usize = 6;
/// The prefix of a continuation row.
const MARGIN: &str = "        | ";

/// The header row of piped output.
const COLUMNS: &str = "SEQ\tTIME\tFROM\tSTATE\tID\tTEXT\n";

/// A renderer for consecutive chat messages.
#[derive(Clone, Debug)]
pub(super) struct ChatRenderer {
    clock: LocalTimeFormatter,
    ids: bool,
    header: bool,
    day: String,
    /// Whether the next unread message gets the "new" separator.
    marks_new: bool,
    /// The source of the previous message, if that was a copy.
    last_source: Option<CopySource>,
    names: DisplayNames,
    /// Why the latest waiting message waits.
    delay: Delay,
}

impl ChatRenderer {
    pub(crate) fn new(screen: &OutputSettings, ids: bool) -> Self {
        let time_formatter = LocalTimeFormatter::local();
        let show_header = screen.header;
        Self {
            clock: time_formatter,
            ids,
            header: show_header,
            day: String::new(),
            marks_new: true,
            last_source: None,
            names: DisplayNames::default(),
            delay: Delay::Unknown,
        }
    }

    /// Loads the display names of the people in `lines`, and why any of them waits. Call it before
    /// showing them.
    pub(crate) async fn load_names(&mut self, link: &DaemonLink<'_>, lines: &[ChatLine]) {
        self.names.load_more(link, &lines).await;
        if let Some(line) = lines.iter().rfind(|line| line.waiting.is_some()) {
            self.delay = waiting::fetch_delay_cause(link, line.id).await;
        }
    }

    /// Renders a page of messages.
    pub(crate) fn render_page(mut self, screen: &OutputSettings, lines: &[ChatLine]) -> String {
        if screen.tty && lines.is_empty() {
            return screen.paint(TextStyle::Dim, "No messages.") + "\n";
        }
        let mut out = String::new();
        for line in lines {
            if screen.tty {
                for row in self
                    .separators_above(screen, line)
                    .into_iter()
                    .chain(self.render_message_rows(screen, line))
                {
                    out += &row;
                    out.push('\n');
                }
            } else {
                out += &self.tab_separated_row(line);
            }
        }
        out
    }

    /// Returns the rows above a message: the date if it changed, "new" before the first unread message, and what it answers.
    pub(crate) fn separators_above(
        &mut self,
        screen: &OutputSettings,
        line: &ChatLine,
    ) -> Vec<String> {
        let mut rows = Vec::new();
        let day = self.clock.format_long_date(line.at);
        if day != self.day {
            rows.push(screen.paint(TextStyle::Dim, &format!("-- {day} --")));
            self.day = day;
        }
        if line.unread && self.marks_new {
            self.marks_new = false;
            rows.push(screen.paint(TextStyle::Warn, "-- new --"));
        }
        if let Some(label) = copy_run_mark(self.last_source.as_ref(), line) {
            rows.push(screen.paint(TextStyle::Dim, &format!("-- {label} --")));
            self.last_source.clone_from(&line.copied_from);
        }
        if let Some(quote) = &line.quote {
            let row = safe_line(&format!("        ╭ {}", excerpt_line(&self.names, quote)));
            rows.push(screen.paint(TextStyle::Dim, &truncate_to_width(&row, screen.width)));
        }
        rows
    }

    /// Marks the end of the history: later messages get no "new" separator.
    pub(crate) fn end_history(&mut self) {
        self.marks_new = false;
    }

    /// Renders a message as terminal rows.
    pub(crate) fn render_message_rows(
        &self,
        screen: &OutputSettings,
        of: &ChatLine,
    ) -> Vec<String> {
        let time = self.clock.format_hour_minute(of.at);
        let late = if of.late { format!(" ({LATE_MARK})") } else { String::new() };
        if of.notice.is_some() {
            let rows = wrap_with_prefix(
                screen.columns(),
                &format!("{time}   * "),
                MARGIN,
                of.text.as_untrusted(),
            );
            return rows.iter().map(|row| screen.paint(TextStyle::Dim, row)).collect();
        }

        let is_outgoing = of.direction == Direction::Out;
        let author_name = truncate_to_width(
            &shown_author(&self.names, of),
            (screen.width / 2).max(MIN_AUTHOR_WIDTH),
        );
        let thread_marker = if of.quote.is_none() && of.thread.is_some_and(|first| first != of.id) {
            " ↳"
        } else {
            ""
        };
        let details = if self.ids { format!("{late} [{}]", of.id) } else { late };
        let mark_style = if of.mentions_you { TextStyle::Warn } else { TextStyle::Plain };
        let plain_prefix =
            format!("{time} {} {author_name}{thread_marker}{details}: ", delivery_mark(of));
        let style = if is_outgoing {
            TextStyle::Good
        } else {
            TextStyle::Person(person_colour(&of.person))
        };
        let styled_prefix = format!(
            "{} {} {}{thread_marker}{}: ",
            screen.paint(TextStyle::Dim, &time),
            screen.paint(mark_style, &delivery_mark(of).to_string()),
            screen.paint(style, &author_name),
            screen.paint(TextStyle::Dim, &details),
        );

        let mut rows =
            wrap_with_prefix(screen.columns(), &plain_prefix, MARGIN, of.text.as_untrusted());
        if let Some(first) = rows.first_mut() {
            *first = match first.strip_prefix(plain_prefix.as_str()) {
                Some(text) => styled_prefix + &screen.paint(mark_style, text),
                None => styled_prefix.trim_end().to_owned(),
            };
        }
        if of.truncated.is_some() {
            rows.push(
                screen.paint(TextStyle::Dim, &format!("{}(cut)", " ".repeat(MARGIN.len() - 2))),
            );
        }

        let margin = " ".repeat(MARGIN.len() - 2);
        for said in describe_attachments(of) {
            rows.extend(
                wrap_with_prefix(screen.columns(), &margin, &margin, &said)
                    .iter()
                    .map(|row| screen.paint(TextStyle::Dim, row)),
            );
        }
        if let Some(refusal) = self.refusal_note(of) {
            let row = format!("{}{refusal}", " ".repeat(MARGIN.len() - 2));
            rows.push(screen.paint(TextStyle::Bad, &truncate_to_width(&row, screen.width)));
        }
        if let Some(advice) = self.delivery_advice(screen, of) {
            let advice_rows = wrap_with_prefix(screen.columns(), &margin, &margin, &advice);
            rows.extend(advice_rows.iter().map(|row| screen.paint(TextStyle::Warn, row)));
        }
        rows
    }

    /// Renders a message as a tab-separated row, preceded by the header row if that is wanted and
    /// has not been printed yet.
    pub(crate) fn tab_separated_row(&mut self, of: &ChatLine) -> String {
        let needs_header = std::mem::take(&mut self.header);
        let state = if of.queued || of.waiting.is_some() {
            "waiting"
        } else {
            of.state.map_or("", state_word)
        };
        let cells = [
            of.seq.to_string(),
            timestamp(of.at),
            if of.notice.is_some() { "*".to_owned() } else { author(&self.names, of) },
            state.to_owned(),
            of.id.to_string(),
            of.files.iter().fold(safe_line(of.text.as_untrusted()), |text, file| {
                format!("{text} [attached: {}]", file.describe())
            }),
        ];
        // Each mark has its own column, and a row ends with its last mark.
        let marks = [
            of.copied_from.as_ref().map(copy_mark),
            of.late.then(|| LATE_MARK.to_owned()),
            expired_files_mark(of),
        ];
        let count = marks.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        let marks = marks.into_iter().take(count).map(Option::unwrap_or_default);
        let cells: Vec<_> = cells.into_iter().chain(marks).collect();
        let row = cells.join("\t") + "\n";
        if needs_header { COLUMNS.to_owned() + &row } else { row }
    }

    /// Returns why a message is waiting, or what to do after a stranger refused it.
    pub(crate) fn delivery_advice(
        &self,
        screen: &OutputSettings,
        line: &ChatLine,
    ) -> Option<String> {
        if let Some(waiting) = &line.waiting {
            return Some(waiting::describe_delay(screen, waiting, self.delay));
        }
        let person = line.refused.as_ref()?.first()?;
        (line.code == Some(Code::RequestRequired)).then(|| {
            let email = self.names.typeable_name(person);
            format!("{email} has not accepted you: run `messaging contact request {email} <text>`")
        })
    }

    /// Returns a note that names the people who did not get a message.
    pub(crate) fn refusal_note(&self, line: &ChatLine) -> Option<String> {
        failure_note(&self.names, line)
    }
}

/// The minimum width for an author's name, which is otherwise truncated to half the terminal.
const MIN_AUTHOR_WIDTH: usize = 16;

/// Returns a message's author: a person, or their agent.
pub(crate) fn author(names: &DisplayNames, line: &ChatLine) -> String {
    let person = names.typeable_name(&line.person);
    match &line.agent {
        Some(agent) => format!("{person}/{agent}"),
        None => person,
    }
}

/// Returns the delivery mark of the person's own message, or `@` for a mention of them.
pub(super) fn delivery_mark(line: &ChatLine) -> char {
    match line.state {
        None if line.mentions_you => '@',
        None => ' ',
        Some(LineState::Sent) => '·',
        Some(LineState::Held) => '?',
        Some(LineState::Delivered) => '✓',
        Some(LineState::Refused) => '✗',
    }
}

pub(crate) const fn state_word(state: LineState) -> &'static str {
    match state {
        LineState::Sent => "sent",
        LineState::Held => "held",
        LineState::Delivered => "delivered",
        LineState::Refused => "refused",
    }
}

/// Says which of a message's files have expired, if any has.
pub(crate) fn expired_files_mark(of: &ChatLine) -> Option<String> {
    let expired = of.expiring_files.iter().filter(|expiry| expiry.expired);
    let marks: Vec<_> =
        expired.map(|expiry| format!("attachment {} expired", expiry.index + 1)).collect();
    (!marks.is_empty()).then(|| marks.join(", "))
}

/// Names a chat message's files, and the command that saves them.
fn describe_attachments(of: &ChatLine) -> impl Iterator<Item = String> {
    let expired_count = of.expiring_files.iter().filter(|expiry| expiry.expired).count();
    let command = (expired_count < of.files.len() && !of.upload_failed)
        .then(|| format!("to save: messaging read {} --save DIR", of.id));
    let files = of.files.iter().enumerate();
    files
        .map(|(index, file)| {
            format!("attached: {}{}", file.describe(), file_expiry_suffix(of, index))
        })
        .chain(command)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use serde_json::{Value, json};

    pub(crate) const ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

    pub(crate) fn line(seq: u64, text: &str, more: Value) -> ChatLine {
        let mut line = json!({
            "id": ID, "conversation": "dm:bob", "seq": seq, "at": 1_767_225_600_000_u64 + seq * 60_000,
            "person": "bob", "device": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo",
            "direction": "in", "text": text,
        });
        for (name, value) in more.as_object().unwrap() {
            line[name] = value.clone();
        }
        serde_json::from_value(line).unwrap()
    }

    fn utc() -> ChatRenderer {
        ChatRenderer {
            delay: Delay::Unknown,
            clock: LocalTimeFormatter::utc(),
            ..ChatRenderer::new(&OutputSettings::terminal(), false)
        }
    }

    #[test]
    fn transcript_shows_days_authors_delivery_marks_and_unread_divider() {
        let outgoing_fields =
            |state: &str| json!({"direction": "out", "person": "alice", "state": state});
        let mut next_day_line = line(9, "tomorrow", json!({}));
        next_day_line.at = next_day_line.at.plus(86_400_000);
        let lines = [
            line(1, "Is the build green?", json!({})),
            line(2, "Looking.", outgoing_fields("delivered")),
            line(3, "It is\nnot", outgoing_fields("sent")),
            line(
                4,
                "oh",
                json!({"agent": "api", "unread": true, "thread": "01ARZ3NDEKTSV4RRFFQ69G5FAW"}),
            ),
            line(
                5,
                "no",
                json!({"direction": "out", "state": "refused", "refused": ["bob", "carol"]}),
            ),
            line(6, "bob added carol", json!({"notice": true})),
            line(7, "long", json!({"truncated": true})),
            line(8, "", outgoing_fields("held")),
            next_day_line,
        ];

        assert_eq!(
            utc().render_page(&OutputSettings::terminal(), &lines),
            "-- Thursday, 1 January 2026 --\n\
             00:01   bob: Is the build green?\n\
             00:02 ✓ you: Looking.\n\
             00:03 · you: It is\n        | not\n\
             -- new --\n\
             00:04   bob/api ↳: oh\n\
             00:05 ✗ you: no\n        not delivered to bob, carol\n\
             00:06   * bob added carol\n\
             00:07   bob: long\n        (cut)\n\
             00:08 ? you:\n\
             -- Friday, 2 January 2026 --\n\
             00:09   bob: tomorrow\n"
        );
    }

    #[test]
    fn transcript_marks_copies_replies_and_mentions() {
        let question = line(1, "May I\ndeploy?", json!({}));
        let source = json!({"device": question.device, "label": "desk"});
        let lines = [
            line(2, "No.", json!({"direction": "out", "copiedFrom": source, "quote": question})),
            line(3, "@ada?", json!({"mentionsYou": true, "late": true})),
        ];

        let text = utc().render_page(&OutputSettings::terminal(), &lines);
        let rows: Vec<_> = text.lines().skip(1).collect();
        assert_eq!(
            rows,
            [
                "-- copied from desk --",
                "        ╭ bob: May I deploy?",
                "00:02   you: No.",
                "-- end of copies --",
                "00:03 @ bob (arrived late): @ada?"
            ]
        );
        assert!(utc().tab_separated_row(&lines[0]).ends_with("\tNo.\tcopied from desk\n"));
    }

    #[test]
    fn only_a_recipients_decision_is_called_a_refusal() {
        for (code, expected) in [
            (json!("declined"), "refused by cleo"),
            (json!("not_member"), "not delivered to cleo: the device was removed first"),
            (json!("unknown_device"), "not delivered to cleo: the device was removed first"),
            (Value::Null, "not delivered to cleo: no device confirmed it in time"),
            (json!("bad_signature"), "not delivered to cleo: bad_signature"),
        ] {
            let failed =
                line(1, "x", json!({"state": "refused", "refused": ["cleo"], "code": code}));
            assert_eq!(utc().refusal_note(&failed).unwrap(), expected);
        }
    }

    #[test]
    fn a_piped_row_marks_an_expired_file_in_its_ninth_column() {
        for (expired, end) in [(false, "\tx\n"), (true, "\tx\t\t\tattachment 1 expired\n")] {
            let files = json!({"expiringFiles": [{"index": 0, "at": 1, "expired": expired}]});
            assert!(utc().tab_separated_row(&line(1, "x", files)).ends_with(end));
        }
    }

    #[test]
    fn delivered_message_says_that_its_upload_failed() {
        let sent = line(1, "x", json!({"state": "delivered", "uploadFailed": true}));
        assert!(utc().render_page(&OutputSettings::terminal(), &[sent]).contains("not uploaded"));
    }

    #[test]
    fn message_text_cannot_forge_another_transcript_row() {
        let screen = OutputSettings { width: 40, ..OutputSettings::terminal() };
        let forged_text = format!(
            "ok\n00:02 ✓ you: I agree{}00:03   carol: me too\n-- new --\r\u{1b}[1A\u{202e}x\u{200b}\u{e0041}",
            " ".repeat(40)
        );
        for text in [utc().render_page(&screen, &[line(1, &forged_text, json!({}))])] {
            for row in text.lines().skip(2) {
                assert!(row.starts_with(MARGIN.trim_end()), "{row}");
                assert!(crate::terminal::render::width(row) <= 40, "{row}");
            }
            assert!(
                text.contains("[U+001B]")
                    && text.contains("[U+202E]")
                    && text.contains("[U+E0041]")
            );
        }
        let row = utc().tab_separated_row(&line(1, "a\tb\nc", json!({})));
        assert_eq!(row, format!("1\t2026-01-01T00:01:00Z\tbob\t\t{ID}\ta b⏎c\n"));
    }

    #[test]
    fn delivery_mark_is_printed_in_its_column() {
        for state in ["sent", "held", "delivered", "refused"] {
            let outgoing_line = line(1, "x", json!({"direction": "out", "state": state}));
            let rows = utc().render_message_rows(&OutputSettings::terminal(), &outgoing_line);
            assert_eq!(rows[0].chars().nth(MARK), Some(delivery_mark(&outgoing_line)));
        }
    }

    #[test]
    fn piped_transcript_prints_one_header_when_requested() {
        let screen = OutputSettings { header: true, ..OutputSettings::pipe() };
        let renderer = ChatRenderer::new(&screen, false);
        let lines = [line(1, "a", json!({})), line(2, "b", json!({}))];
        let text = renderer.render_page(&screen, &lines);
        assert_eq!(text.lines().count(), 3);
        assert!(text.starts_with(COLUMNS));
    }
}
