//! Tables: aligned and truncated on a terminal, or tab-separated and complete in a pipe.
//! Spec: §11

#[cfg(test)]
mod piped;

use messaging_core::peer_text::PeerText;
use unicode_width::UnicodeWidthStr as _;

use super::{safe_line, truncate_to_width};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// A table cell: one line of sanitized text.
#[derive(Clone, Debug)]
pub(crate) struct TableCell {
    text: String,
    style: TextStyle,
    truncation: CellTruncation,
}

/// When a cell is truncated, if its row does not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CellTruncation {
    First,
    Last,
    Never,
}

impl TableCell {
    /// Creates a cell of trusted text, which is sanitized anyway.
    pub(crate) fn new(text: impl AsRef<str>) -> Self {
        Self {
            text: safe_line(text.as_ref()),
            style: TextStyle::Plain,
            truncation: CellTruncation::First,
        }
    }

    /// Creates a cell for an id, which is never truncated.
    pub(crate) fn id(text: impl ToString) -> Self {
        Self { truncation: CellTruncation::Never, ..Self::new(text.to_string()) }
    }

    /// Creates a cell for a name, which is truncated only after all other text.
    pub(crate) fn name(text: impl AsRef<str>) -> Self {
        Self { truncation: CellTruncation::Last, ..Self::new(text) }
    }

    /// Creates a cell of untrusted text from a peer.
    pub(crate) fn from_peer_text(text: &PeerText) -> Self {
        Self::new(text.as_untrusted())
    }

    /// Creates an empty cell.
    pub(crate) fn empty() -> Self {
        Self::new("")
    }

    /// Sets the cell's style.
    pub(crate) fn styled(self, style: TextStyle) -> Self {
        Self { style, ..self }
    }
}

/// Rows under named columns.
#[derive(Clone, Debug)]
pub(crate) struct OutputTable {
    names: Vec<&'static str>,
    rows: Vec<Vec<TableCell>>,
    when_empty: &'static str,
}

/// The number of spaces between two columns.
const GAP: usize = 2;
/// The minimum width of a truncated column.
const LEAST: usize = 8;

impl OutputTable {
    /// Creates a table with these uppercase column names, and the text to show if it has no rows.
    pub(crate) fn new(names: &[&'static str], when_empty: &'static str) -> Self {
        Self { names: names.to_vec(), rows: Vec::new(), when_empty }
    }

    /// Renders rows under column names, for output that only a terminal gets.
    pub(crate) fn render_for_terminal(
        screen: &OutputSettings,
        names: &[&'static str],
        rows: Vec<Vec<TableCell>>,
    ) -> String {
        let table = Self { names: names.to_vec(), rows, when_empty: "" };
        table.without_empty_columns().render_aligned(screen)
    }

    /// Adds a row, which must have one cell per column.
    pub(crate) fn add_row(&mut self, cells: impl IntoIterator<Item = TableCell>) {
        self.rows.push(cells.into_iter().collect());
    }

    /// Appends a column with one cell for each row, unless no row has a value for it.
    pub(crate) fn add_optional_column<'a>(
        &mut self,
        name: &'static str,
        values: impl Iterator<Item = Option<&'a PeerText>> + Clone,
    ) {
        if values.clone().any(|value| value.is_some()) {
            self.names.push(name);
            for (row, value) in self.rows.iter_mut().zip(values) {
                row.push(value.map_or_else(TableCell::empty, TableCell::from_peer_text));
            }
        }
    }

    /// Gives a column a clearer name in a terminal. A pipe keeps the one that scripts know.
    pub(crate) fn rename_for_terminal(
        &mut self,
        screen: &OutputSettings,
        piped: &str,
        name: &'static str,
    ) {
        if screen.tty
            && let Some(column) = self.names.iter_mut().find(|column| **column == piped)
        {
            *column = name;
        }
    }

    /// Renders the table as lines.
    pub(crate) fn render(&self, screen: &OutputSettings) -> String {
        match (screen.tty, self.rows.is_empty()) {
            (true, true) => screen.paint(TextStyle::Dim, self.when_empty) + "\n",
            (true, false) => self.without_empty_columns().render_aligned(screen),
            (false, _) => self.render_tab_separated(screen),
        }
    }

    /// Returns the table without its empty columns, to save width. The first column always stays,
    /// so that a row starts with trusted text.
    fn without_empty_columns(&self) -> Self {
        let should_keep_column = |at: &usize| {
            let mut cells = self.rows.iter().filter_map(|row| row.get(*at));
            *at == 0 || cells.any(|cell| !cell.text.is_empty())
        };
        let kept_columns: Vec<usize> = (0..self.names.len()).filter(should_keep_column).collect();
        let cells = |row: &Vec<TableCell>| -> Vec<TableCell> {
            kept_columns.iter().filter_map(|at| row.get(*at).cloned()).collect()
        };
        Self {
            names: kept_columns.iter().filter_map(|at| self.names.get(*at).copied()).collect(),
            rows: self.rows.iter().map(cells).collect(),
            when_empty: self.when_empty,
        }
    }

    fn render_tab_separated(&self, screen: &OutputSettings) -> String {
        let mut out = String::new();
        if screen.header {
            // In a pipe, an age is printed as a timestamp.
            let names = self.names.iter().map(|name| if *name == "AGE" { "AT" } else { *name });
            out += &(names.collect::<Vec<_>>().join("\t") + "\n");
        }
        for row in &self.rows {
            let texts: Vec<&str> = row.iter().map(|cell| cell.text.as_str()).collect();
            out += &(texts.join("\t") + "\n");
        }
        out
    }

    fn render_aligned(&self, screen: &OutputSettings) -> String {
        let widths = self.column_widths(screen.width);
        let header = self.names.iter().map(|name| TableCell::new(*name).styled(TextStyle::Dim));
        let mut out = String::new();
        for row in std::iter::once(header.collect::<Vec<_>>()).chain(self.rows.iter().cloned()) {
            let mut text = String::new();
            let last_column = row.len().saturating_sub(1);
            for (at, (cell, width)) in row.iter().zip(&widths).enumerate() {
                let truncated_text = truncate_to_width(&cell.text, *width);
                let pad = width.saturating_sub(truncated_text.width()) + GAP;
                text += &screen.paint(cell.style, &truncated_text);
                if at < last_column {
                    text += &" ".repeat(pad);
                }
            }
            out += text.trim_end();
            out.push('\n');
        }
        out
    }

    /// Returns each column's width, shrinking the widest truncatable columns until the table fits.
    fn column_widths(&self, screen: usize) -> Vec<usize> {
        let cells_in_column = |at: usize| self.rows.iter().filter_map(move |row| row.get(at));
        let mut widths: Vec<usize> = self
            .names
            .iter()
            .enumerate()
            .map(|(at, name)| {
                cells_in_column(at).map(|cell| cell.text.width()).max().unwrap_or(0).max(name.len())
            })
            .collect();
        let available_width = screen.saturating_sub(GAP * self.names.len().saturating_sub(1));
        for turn in [CellTruncation::First, CellTruncation::Last] {
            let least = |at| {
                let untruncated_cells = cells_in_column(at).filter(|cell| cell.truncation > turn);
                untruncated_cells.map(|cell| cell.text.width()).max().unwrap_or(0).max(LEAST)
            };
            let min_widths: Vec<_> = (0..self.names.len()).map(least).collect();

            for _ in available_width..widths.iter().sum() {
                let shrinkable_columns = widths
                    .iter_mut()
                    .zip(&min_widths)
                    .filter(|(width, min_widths)| **width > **min_widths);
                if let Some(widest) = shrinkable_columns.map(|(width, _)| width).max() {
                    *widest -= 1;
                }
            }
        }
        widths
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> OutputTable {
        let mut table = OutputTable::new(&["ID", "FROM", "PREVIEW"], "No messages.");
        table.add_row([
            TableCell::id("01ARZ3NDEKTSV4RRFFQ69G5FAV"),
            TableCell::new("bob/api"),
            TableCell::new("short"),
        ]);
        table.add_row([
            TableCell::id("01ARZ3NDEKTSV4RRFFQ69G5FAW"),
            TableCell::new("eve"),
            TableCell::from_peer_text(&PeerText::new(format!(
                "two\nlines \u{1b}[2J {}",
                "long ".repeat(30)
            ))),
        ]);
        table
    }

    #[test]
    fn a_terminal_gets_columns_within_its_width() {
        let text = table().render(&OutputSettings::terminal());
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "ID                          FROM     PREVIEW");
        assert_eq!(lines[1], "01ARZ3NDEKTSV4RRFFQ69G5FAV  bob/api  short");
        assert!(
            lines[2].starts_with("01ARZ3NDEKTSV4RRFFQ69G5FAW  eve      two⏎lines [U+001B][2J long")
        );
        assert!(lines[2].ends_with('…'));
        assert!(lines.iter().all(|line| line.width() <= 80));
    }

    #[test]
    fn a_narrow_terminal_keeps_ids_whole() {
        let screen = OutputSettings { width: 20, ..OutputSettings::terminal() };
        let text = table().render(&screen);
        assert!(
            text.contains("01ARZ3NDEKTSV4RRFFQ69G5FAV")
                && text.contains("01ARZ3NDEKTSV4RRFFQ69G5FAW")
        );
    }

    #[test]
    fn a_cell_beside_whole_ones_is_cut_to_them() {
        let mut table = OutputTable::new(&["FROM", "TEXT"], "");
        table.add_row([TableCell::id("bob/api@laptop"), TableCell::new("x")]);
        table.add_row([TableCell::new("name ".repeat(40)), TableCell::new("y")]);
        let text = table.render(&OutputSettings::terminal());
        assert!(text.lines().all(|line| line.width() <= 80), "{text}");
        assert!(text.contains("bob/api@laptop"), "{text}");
    }

    #[test]
    fn empty_column_is_omitted_only_on_a_terminal() {
        let mut table = OutputTable::new(&["WITH", "NAME", "AGE"], "");
        table.add_row([TableCell::id("bob"), TableCell::empty(), TableCell::new("now")]);
        assert_eq!(table.render(&OutputSettings::terminal()), "WITH  AGE\nbob   now\n");
        assert_eq!(table.render(&OutputSettings::pipe()), "bob\t\tnow\n");
    }

    #[test]
    fn a_pipe_gets_whole_values_between_tabs() {
        let text = table().render(&OutputSettings::pipe());
        assert_eq!(text.lines().next(), Some("01ARZ3NDEKTSV4RRFFQ69G5FAV\tbob/api\tshort"));
        assert!(!text.contains('…') && !text.contains('\u{1b}'));
        let screen = OutputSettings { header: true, ..OutputSettings::pipe() };
        assert_eq!(table().render(&screen).lines().next(), Some("ID\tFROM\tPREVIEW"));
    }

    #[test]
    fn empty_table_message_is_printed_only_on_a_terminal() {
        let table = OutputTable::new(&["ID"], "No messages.");
        assert_eq!(table.render(&OutputSettings::terminal()), "No messages.\n");
        assert_eq!(table.render(&OutputSettings::pipe()), "");
    }
}
