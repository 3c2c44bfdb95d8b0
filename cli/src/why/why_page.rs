//! Draws the page of one change: its lines, its commit, and the passage that explains it.
//! Spec: §11 "Answers"
//!
//! Every text from a commit or a conversation is indented, so that it cannot imitate ours.

mod dialogue;
pub(crate) mod list;
#[cfg(test)]
mod tests;
pub(crate) mod wording;

use messaging_actions::text::expand_tabs;
use messaging_actions::time::LocalTimeFormatter;
use messaging_actions::wording::count_with_noun;
use messaging_core::peer_text::one_line;
use messaging_transcripts::{
    ChangeStory, ChangedLines, CommitSummary, FoundConversation, GitIdentity, HistoryLimit,
    LineRange, PassageSize,
};

use crate::terminal::render::{safe_line, truncate_to_width, width, wrap_with_prefix};
use crate::terminal::screen::{self, OutputSettings, TextStyle};

/// The height for which a page is made. A taller terminal gets no longer passage, which would only be harder to read.
const PAGE_ROWS: usize = 24;
/// The rows that the typed command and the next prompt take.
const PROMPT_ROWS: usize = 2;
const CODE_ROWS: usize = 3;
/// The rows of the commit's body, beside a passage and without one.
const BODY_ROWS: usize = 4;
const BODY_ROWS_ALONE: usize = 12;
/// Prose is hard to read in longer rows.
const MAX_COLUMNS: usize = 100;

/// Where and when a page is shown.
#[derive(Clone, Debug)]
pub(crate) struct PageStyle {
    pub(crate) screen: OutputSettings,
    pub(crate) height: usize,
    pub(crate) clock: LocalTimeFormatter,
}

/// How much of a commit's body is shown.
#[derive(Clone, Copy)]
enum BodyLength {
    Sentences,
    Paragraph,
    /// Without a conversation, the message is all that explains the change.
    Whole,
}

pub(crate) struct StoryPage<'a> {
    story: &'a ChangeStory,
    style: PageStyle,
    identity: GitIdentity,
    /// What may be wrong with the choice of the commit.
    pub(crate) limits: &'a [HistoryLimit],
    /// The file's name today, if the commit may have had another.
    pub(crate) path: Option<&'a str>,
    /// The names of the person's other computers.
    pub(crate) other_computers: Vec<String>,
    /// Whether the person has said that they are the commit's author, whatever git says.
    pub(crate) is_claimed: bool,
}

impl PageStyle {
    pub(crate) fn for_screen(screen: OutputSettings) -> Self {
        let rows =
            screen::prompt_terminal_size().map_or(PAGE_ROWS, |(_, rows)| rows.min(PAGE_ROWS));
        Self {
            screen,
            height: rows.saturating_sub(PROMPT_ROWS),
            clock: LocalTimeFormatter::local(),
        }
    }

    fn columns(&self) -> usize {
        if self.screen.tty { self.screen.width.min(MAX_COLUMNS) } else { usize::MAX }
    }

    /// Wraps a sentence of ours.
    fn wrap(&self, style: TextStyle, sentence: &str) -> Vec<String> {
        let rows = wrap_with_prefix(self.columns(), "", "", &safe_line(sentence));
        rows.iter().map(|row| self.screen.paint(style, row)).collect()
    }

    /// Returns the room for a text that is indented by `indent`. A pipe gets the same paragraphs as 80 columns.
    fn room(&self, indent: usize, rows: usize) -> PassageSize {
        let columns = if self.screen.tty { self.columns() } else { 80 };
        PassageSize { columns: columns.saturating_sub(indent), rows }
    }
}

impl<'a> StoryPage<'a> {
    pub(crate) fn new(story: &'a ChangeStory, style: PageStyle) -> Self {
        let identity = GitIdentity::of(&story.repository);
        Self {
            story,
            style,
            identity,
            limits: &[],
            path: None,
            other_computers: Vec::new(),
            is_claimed: false,
        }
    }

    /// Draws the page. Each hint is a label and a command.
    pub(crate) fn render(&self, hints: &[(&str, String)]) -> String {
        let best = self.story.conversations.first();
        let ending = [self.note_rows(), self.hint_rows(hints)];
        let Some(best) = best else {
            let is_own = self.is_claimed
                || self.commit().is_none_or(|commit| self.identity.is_author_of(commit));
            let mut verdict = wording::nothing_found(self.story, is_own, self.style.screen.now);
            if is_own && !self.other_computers.is_empty() {
                let names = self.other_computers.join(" or ");
                verdict += &format!(" If you did this work on {names}, run the command there.");
            }
            let verdict = vec![self.style.wrap(TextStyle::Plain, &verdict)];
            return join_sections(
                &[self.change_sections(BodyLength::Whole), verdict, ending.into()].concat(),
            );
        };

        // The passage matters more than the commit's body, which gives way first.
        let mut sections = Vec::new();
        for length in [BodyLength::Paragraph, BodyLength::Sentences] {
            sections = self.change_sections(length);
            let rows_with_gap =
                |rows: &Vec<String>| if rows.is_empty() { 0 } else { rows.len() + 1 };
            let room = self
                .style
                .height
                .saturating_sub(sections.iter().chain(&ending).map(rows_with_gap).sum());
            let conversation = self.conversation_rows(best, room);
            let fits = conversation.len() <= room;
            sections.push(conversation);
            if fits {
                break;
            }
        }
        sections.extend(ending);
        join_sections(&sections)
    }

    /// Draws only the lines and the commit.
    pub(crate) fn render_change(&self) -> String {
        join_sections(&[self.change_sections(BodyLength::Whole), vec![self.note_rows()]].concat())
    }

    /// Draws each conversation whole, with its edits and commands.
    pub(crate) fn render_full(&self) -> String {
        let mut sections = self.change_sections(BodyLength::Whole);
        for found in &self.story.conversations {
            let mut heading = self.heading_rows(found);
            if !found.basis.is_guess() {
                let hint = format!(
                    "The edit has the mark {}. In a pager, type /^{0} to go there.",
                    dialogue::EDIT_MARK
                );
                heading.extend(self.style.wrap(TextStyle::Dim, &hint));
            }
            if found.dialogue.is_cut {
                heading.extend(
                    self.style
                        .wrap(TextStyle::Dim, "Parts of this long conversation are left out."),
                );
            }
            sections.push(heading);
            sections.push(dialogue::full_rows(found, &self.style));
        }
        join_sections(&sections)
    }

    /// Draws what a conversation has to do with the change, and its passage, in about this many rows.
    pub(crate) fn conversation_rows(
        &self,
        found: &FoundConversation,
        height: usize,
    ) -> Vec<String> {
        let mut rows = self.heading_rows(found);
        let size = self.style.room(dialogue::LABEL_COLUMNS, height.saturating_sub(rows.len()));
        let passage = found.dialogue.passage(&self.story.words, size);
        if passage.is_empty() {
            rows.push("  Nobody said anything in that turn.".to_owned());
        }
        rows.extend(passage.iter().flat_map(|entry| dialogue::entry_rows(entry, &self.style)));
        rows
    }

    fn heading_rows(&self, found: &FoundConversation) -> Vec<String> {
        self.style.wrap(TextStyle::Strong, &wording::evidence(self.story, found, &self.style))
    }

    fn commit(&self) -> Option<&CommitSummary> {
        self.story.change.as_ref()?.commit.as_ref()
    }

    fn change_sections(&self, length: BodyLength) -> Vec<Vec<String>> {
        let Some(change) = &self.story.change else { return Vec::new() };
        let code = change.lines.as_ref().map(|lines| self.code_rows(lines));
        let commit = match &change.commit {
            Some(commit) => self.commit_rows(commit, length),
            None => vec![self.style.screen.paint(TextStyle::Warn, "Not committed yet")],
        };
        code.into_iter().chain([commit]).collect()
    }

    fn code_rows(&self, changed: &ChangedLines) -> Vec<String> {
        let screen = &self.style.screen;
        let numbers = || changed.lines.iter().map(|line| line.asked_number);
        let first = numbers().min().unwrap_or(1);
        let last = numbers().max().unwrap_or(first);
        let path = self.path.unwrap_or(&changed.path).to_owned();
        let place = if changed.are_removed {
            format!("Removed from {path}")
        } else {
            LineRange { path, first, last }.to_string()
        };
        let mut rows = self.style.wrap(TextStyle::Strong, &place);

        let mut lines: Vec<_> = changed.lines.iter().collect();
        if lines.len() > 1 {
            lines.retain(|line| !line.text.trim().is_empty());
        }
        let shown = if lines.len() > CODE_ROWS { CODE_ROWS - 1 } else { CODE_ROWS };
        let texts: Vec<_> = lines
            .iter()
            .take(shown)
            .map(|line| safe_line(expand_tabs(&line.text).trim_end()))
            .collect();
        let indent = texts
            .iter()
            .map(|text| text.len() - text.trim_start_matches(' ').len())
            .min()
            .unwrap_or(0);
        for (line, text) in lines.iter().zip(&texts) {
            let number =
                if changed.are_removed { "-".to_owned() } else { line.asked_number.to_string() };
            let margin = format!("  {number:>0$} │ ", last.to_string().len());
            // Deep indentation would push the code off the screen.
            let room = self.style.columns().saturating_sub(width(&margin));
            let code = truncate_to_width(&text[indent.saturating_sub(4)..], room);
            let style = if changed.are_removed { TextStyle::Bad } else { TextStyle::Plain };
            rows.push(screen.paint(TextStyle::Dim, &margin) + &screen.paint(style, &code));
        }

        if lines.len() > shown {
            let more = count_with_noun((changed.lines.len() - shown) as u64, "more line");
            rows.push(screen.paint(TextStyle::Dim, &format!("  and {more}")));
        }
        rows
    }

    fn commit_rows(&self, commit: &CommitSummary, length: BodyLength) -> Vec<String> {
        let style = &self.style;
        let author = self.identity.label_author(commit, &commit.author);
        let day = style.clock.format_recent_date(commit.authored_at, style.screen.now);
        let mut rows = vec![format!(
            "{}  {author}, {day}",
            style.screen.paint(TextStyle::Warn, commit.short_id())
        )];
        rows.extend(wrap_with_prefix(style.columns(), "  ", "  ", &one_line(&commit.subject, 200)));

        let body = match length {
            BodyLength::Sentences => commit.body_start(1, style.room(2, 0)),
            BodyLength::Paragraph => commit.body_start(1, style.room(2, BODY_ROWS)),
            BodyLength::Whole => {
                commit.body_start(usize::MAX, style.room(2, BODY_ROWS_ALONE.min(style.height / 2)))
            }
        };
        let body_rows = dialogue::wrap_paragraphs(&body, "  ", style.columns());
        rows.extend(body_rows.iter().map(|row| style.screen.paint(TextStyle::Dim, row)));
        rows
    }

    fn note_rows(&self) -> Vec<String> {
        let mut notes: Vec<_> = self.limits.iter().map(wording::history_limit).collect();
        let question = &self.story.words.question;
        if !question.is_empty()
            && self
                .story
                .conversations
                .first()
                .is_some_and(|best| !best.dialogue.mentions(question))
        {
            notes.push("Nobody in that conversation used the words of the question.".to_owned());
        }
        let others = self.story.conversations.len().saturating_sub(1);
        if others > 0 {
            let part =
                if self.story.change.is_some() { "wrote other lines of it" } else { "may fit too" };
            notes.push(format!("{} {part}.", count_with_noun(others as u64, "more conversation")));
        }
        if let Some(first) = self.story.unreadable.first() {
            let count = count_with_noun(self.story.unreadable.len() as u64, "file");
            notes.push(format!(
                "{count} could not be read in full, such as {}.",
                crate::terminal::render::path::display_path(first)
            ));
        }
        notes.iter().flat_map(|note| self.style.wrap(TextStyle::Dim, note)).collect()
    }

    /// People copy a command, so it is never wrapped. If one does not fit beside its label, each gets a row of its own.
    fn hint_rows(&self, hints: &[(&str, String)]) -> Vec<String> {
        let label_columns = hints.iter().map(|(label, _)| label.len() + 2).max().unwrap_or(0);
        let fits = hints
            .iter()
            .all(|(_, command)| label_columns + width(command) <= self.style.screen.columns());
        let mut rows = Vec::new();
        for (label, command) in hints {
            if fits {
                rows.push(
                    self.style.screen.paint(TextStyle::Dim, &format!("{label:label_columns$}"))
                        + command,
                );
            } else {
                rows.extend([
                    self.style.screen.paint(TextStyle::Dim, label),
                    format!("  {command}"),
                ]);
            }
        }
        rows
    }
}

fn join_sections(sections: &[Vec<String>]) -> String {
    let texts = sections.iter().filter(|rows| !rows.is_empty()).map(|rows| rows.join("\n") + "\n");
    texts.collect::<Vec<_>>().join("\n")
}
