//! Draws the changes of a place as a numbered list.
//! Spec: §11 "Answers"

use messaging_actions::wording::count_with_noun;
use messaging_core::peer_text::one_line;
use messaging_transcripts::{CodeChange, GitIdentity, HistoryLimit};

use super::{PageStyle, wording};
use crate::terminal::render::{truncate_to_width, width};
use crate::terminal::screen::TextStyle;

/// How many changes are listed at a time.
pub(crate) const PAGE_LENGTH: usize = 10;
const AUTHOR_COLUMNS: usize = 10;

pub(crate) struct ChangeList<'a> {
    pub(crate) changes: &'a [CodeChange],
    pub(crate) identity: &'a GitIdentity,
    pub(crate) style: &'a PageStyle,
}

impl ChangeList<'_> {
    /// Draws ten changes from the index `start` on. `marks` says which of those have a conversation.
    pub(crate) fn render(&self, start: usize, marks: &[bool]) -> String {
        let screen = &self.style.screen;
        let changes = &self.changes[start..self.changes.len().min(start + PAGE_LENGTH)];
        let cells: Vec<_> = changes.iter().map(|change| self.cells_of(change)).collect();
        let columns =
            [0, 1, 2].map(|column| cells.iter().map(|row| width(&row[column])).max().unwrap_or(0));
        let digits = (start + changes.len()).to_string().len();

        let mut text = String::new();
        for (index, (change, [day, author, size])) in changes.iter().zip(&cells).enumerate() {
            let has_conversation = marks.get(index).is_some_and(|mark| *mark);
            let mark = if has_conversation {
                screen.paint(TextStyle::Good, "●")
            } else {
                " ".to_owned()
            };
            let padding = " ".repeat(columns[1] - width(author));
            let size =
                if columns[2] == 0 { String::new() } else { format!("{size:>0$}  ", columns[2]) };
            let details = format!(" {day:>0$}  {author}{padding}  {size}", columns[0]);

            let subject =
                change.commit.as_ref().map_or("Not committed yet", |commit| &commit.subject);
            let room = self.style.columns().saturating_sub(digits + 4 + width(&details));
            let subject = truncate_to_width(&one_line(subject, 200), room);
            text += &format!(
                "  {:>digits$} {mark}{}{subject}\n",
                start + index + 1,
                screen.paint(TextStyle::Dim, &details)
            );
        }
        text
    }

    pub(crate) fn render_notes(&self, limits: &[HistoryLimit], has_marks: bool) -> String {
        let legend = has_marks.then(|| "● has a conversation on this computer.".to_owned());
        let notes = legend.into_iter().chain(limits.iter().map(wording::history_limit));
        notes
            .flat_map(|note| self.style.wrap(TextStyle::Dim, &note))
            .map(|row| row + "\n")
            .collect()
    }

    fn cells_of(&self, change: &CodeChange) -> [String; 3] {
        let size = change.lines.as_ref().map_or(String::new(), |changed| {
            let count = changed.lines.len() as u64;
            if changed.are_removed {
                format!("removed {count}")
            } else {
                count_with_noun(count, "line")
            }
        });
        let Some(commit) = &change.commit else {
            return ["now".to_owned(), "you".to_owned(), size];
        };

        let first_name = commit.author.split_whitespace().next().unwrap_or_default();
        let author = self.identity.label_author(commit, first_name);
        let day = self.style.clock.format_short_date(commit.authored_at, self.style.screen.now);
        [day, truncate_to_width(&author, AUTHOR_COLUMNS), size]
    }
}
