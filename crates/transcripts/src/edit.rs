//! An agent's change of one file, in whatever form its harness has recorded it.
//! Spec: §11 "Answers"

mod script;
mod shell;

pub(crate) use self::shell::{edits_of_command, runs_git_commit};
use crate::code_text::{WORD_END, without_layout, without_layout_in_string};
use crate::diff::DiffHunk;

/// How long a line may become by a replacement.
const MAX_LINE_BYTES: usize = 4_096;
/// How many lines one command may write in all, if it names several files.
const MAX_COPIED_LINES: usize = 20_000;
const MAX_FILES: usize = 32;

/// A change of one file. Its text serves only the matching, and is never shown.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileEdit {
    /// It may be relative to the conversation's folder.
    pub(crate) path: String,
    pub(crate) hunks: Vec<DiffHunk>,
    /// The changes within a line, where the record lacks the rest of that line.
    pub(crate) replacements: Vec<TextReplacement>,
    /// Whether it wrote the whole file anew, and so may only have kept some of its lines.
    pub(crate) overwrites: bool,
}

/// A part of a line, and what took its place. Both are without layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TextReplacement {
    pub(crate) old: String,
    pub(crate) new: String,
}

impl FileEdit {
    pub(crate) fn of_hunks(path: &str, hunks: Vec<DiffHunk>) -> Self {
        Self { path: path.to_owned(), hunks, ..Self::default() }
    }

    pub(crate) fn writing(path: &str, text: &str) -> Self {
        Self::of_hunks(path, vec![DiffHunk::replacing("", text)])
    }

    /// Makes the same change in several files.
    fn in_files<'a>(&self, paths: impl IntoIterator<Item = &'a String>) -> Vec<Self> {
        let lines =
            self.hunks.iter().map(|hunk| hunk.lines.len()).sum::<usize>() + self.replacements.len();
        let count = (MAX_COPIED_LINES / lines.max(1)).clamp(1, MAX_FILES);
        paths
            .into_iter()
            .take(count)
            .map(|path| Self { path: path.clone(), ..self.clone() })
            .collect()
    }

    /// Describes the replacement of a text that may start and end in the middle of a line.
    pub(crate) fn replacing_part(path: &str, old: &str, new: &str) -> Self {
        let ends =
            [(old.lines().next(), new.lines().next()), (old.lines().last(), new.lines().last())];
        let mut replacements: Vec<_> = ends
            .into_iter()
            .filter_map(|(old, new)| Some(TextReplacement::readings(old?, new.unwrap_or_default())))
            .flatten()
            .collect();
        replacements.dedup();
        Self { replacements, ..Self::of_hunks(path, vec![DiffHunk::replacing(old, new)]) }
    }

    /// Describes a cell in both forms that a notebook's JSON can give it: as a list of lines, and as one text.
    pub(crate) fn of_notebook_cell(path: &str, old: &str, new: &str) -> Self {
        let quote = |text: &str| serde_json::Value::from(text).to_string();
        let as_list =
            |source: &str| source.split_inclusive('\n').map(quote).collect::<Vec<_>>().join("\n");
        let as_text = |source: &str| format!("\"source\": {}", quote(source));
        let hunks = vec![
            DiffHunk::replacing(&as_list(old), &as_list(new)),
            DiffHunk::replacing(&as_text(old), &as_text(new)),
        ];
        Self::of_hunks(path, hunks)
    }

    /// Reads the format of Codex's `apply_patch`.
    pub(crate) fn parse_codex_patch(patch: &str) -> Vec<Self> {
        let mut files = Vec::<(&str, Vec<&str>)>::new();
        for line in patch.lines() {
            let header = line.strip_prefix("*** ").and_then(|header| header.split_once(": "));
            match (header, files.last_mut()) {
                (Some(("Move to", new_path)), Some((path, _))) => *path = new_path,
                (Some((_, path)), _) => files.push((path, Vec::new())),
                (None, Some((_, lines))) => lines.push(line),
                (None, None) => {}
            }
        }
        files
            .into_iter()
            .map(|(path, lines)| Self::of_hunks(path, DiffHunk::parse_all(lines)))
            .collect()
    }
}

impl TextReplacement {
    /// Reads it both as code and as a part of a string, because the rest of its line is unknown. A reading in which it
    /// changes only the layout is left out.
    pub(crate) fn readings(old: &str, new: &str) -> Vec<Self> {
        let read = |normalize: fn(&str) -> String| {
            // A part of a line can end in the middle of a word.
            let to_part = |text: &str| normalize(text).trim_end_matches(WORD_END).to_owned();
            Self { old: to_part(old), new: to_part(new) }
        };
        let mut readings = vec![read(without_layout), read(without_layout_in_string)];
        readings.dedup();
        readings.retain(|reading| reading.old != reading.new);
        readings
    }

    /// Returns what it makes of a line without layout, if it changes that.
    pub(crate) fn apply_to(&self, line: &str) -> Option<String> {
        let count = if self.old.is_empty() { 0 } else { line.matches(&self.old).count() };
        let bytes = line.len().saturating_add(count.saturating_mul(self.new.len()));
        (count > 0 && bytes <= MAX_LINE_BYTES).then(|| line.replace(&self.old, &self.new))
    }

    /// Whether it can have turned one line into another. Both are without layout.
    pub(crate) fn explains(&self, old_line: &str, new_line: &str) -> bool {
        // A pattern such as `.*` has no fixed text, so the new text must be the whole line.
        if self.old.is_empty() {
            return new_line.trim_end_matches(WORD_END) == self.new;
        }
        if !old_line.contains(&self.old) {
            return false;
        }

        // Another edit may have changed the rest of the line. Then the new text must be whole, because `200` is not `2000`.
        let is_result = |line: &str| {
            line.split(WORD_END)
                .flat_map(str::bytes)
                .eq(new_line.split(WORD_END).flat_map(str::bytes))
        };
        self.apply_to(old_line).is_some_and(|line| is_result(&line))
            || is_result(&old_line.replacen(&self.old, &self.new, 1))
            || count_whole(new_line, &self.new) > count_whole(old_line, &self.new)
    }
}

/// Counts the places where a line has a text that neither starts nor ends within a word.
fn count_whole(line: &str, text: &str) -> usize {
    let is_joined = |before: &str, after: &str| {
        before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric)
    };
    let is_whole = |start: &usize| {
        !is_joined(&line[..*start], text) && !is_joined(text, &line[start + text.len()..])
    };
    if text.is_empty() {
        0
    } else {
        line.match_indices(text).map(|(start, _)| start).filter(is_whole).count()
    }
}
