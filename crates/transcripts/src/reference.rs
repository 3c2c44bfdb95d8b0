//! Writes and reads the end of a question, as in `(shop, src/price.py:42, commit HASH)`.
//! Spec: §11 "Answers"

use std::fmt;

/// Lines of one file. They count from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LineRange {
    /// The file.
    pub path: String,
    /// The first line.
    pub first: usize,
    /// The last line.
    pub last: usize,
}

/// The code that a question is about. A colleague chooses it, so it is untrusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodeReference {
    /// The name of the repository's folder.
    pub repository: String,
    /// The lines, as that commit has them.
    pub lines: Option<LineRange>,
    /// The commit's hexadecimal id.
    pub commit: String,
}

impl LineRange {
    /// Reads `FILE:7` or `FILE:7-9`.
    fn parse(text: &str) -> Option<Self> {
        let (path, numbers) = text.rsplit_once(':').filter(|(path, _)| !path.is_empty())?;
        let (first, last) = numbers.split_once('-').unwrap_or((numbers, numbers));
        Some(Self { path: path.to_owned(), first: first.parse().ok()?, last: last.parse().ok()? })
    }

    pub(crate) fn has(&self, number: usize) -> bool {
        (self.first..=self.last).contains(&number)
    }
}

impl CodeReference {
    /// Splits a question into its words and the reference at its end, if it has one.
    #[must_use]
    pub fn split_off(question: &str) -> (&str, Option<Self>) {
        let parse = || {
            let (before, commit) =
                question.trim_end().strip_suffix(')')?.rsplit_once(", commit ")?;
            let (words, place) = before.rsplit_once("\n(").or(before.rsplit_once(" ("))?;
            let (repository, lines) = place.split_once(", ").unwrap_or((place, ""));
            let reference = Self {
                repository: repository.to_owned(),
                lines: LineRange::parse(lines),
                commit: commit.to_owned(),
            };
            // Only an exact one is split off, so that showing its parts hides nothing.
            let is_exact = question.trim_end().ends_with(&reference.to_string());
            (is_exact && is_commit_id(commit)).then_some((words, Some(reference)))
        };
        parse().unwrap_or((question, None))
    }

    /// Lists the last four words of a question that could be a commit's id, starting at its end.
    pub fn commit_ids(question: &str) -> impl Iterator<Item = &str> {
        question
            .rsplit(|character: char| !character.is_ascii_alphanumeric())
            .filter(|word| is_commit_id(word))
            .take(4)
    }
}

fn is_commit_id(word: &str) -> bool {
    (7..=64).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl fmt::Display for LineRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.path, self.first)?;
        if self.last == self.first { Ok(()) } else { write!(f, "-{}", self.last) }
    }
}

impl fmt::Display for CodeReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({}, ", self.repository)?;
        if let Some(lines) = &self.lines {
            write!(f, "{lines}, ")?;
        }
        write!(f, "commit {})", self.commit)
    }
}
