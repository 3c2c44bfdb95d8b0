//! Changes of files as lines. A commit's diff and an agent's edit both take this form.
//! Spec: §11 "Answers"

/// The changed parts of one file.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileDiff {
    pub(crate) path: String,
    /// The path before the change.
    pub(crate) old_path: String,
    pub(crate) hunks: Vec<DiffHunk>,
}

/// Changed lines with their neighbours.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiffHunk {
    pub(crate) lines: Vec<DiffLine>,
}

#[derive(Clone, Debug)]
pub(crate) struct DiffLine {
    pub(crate) kind: LineKind,
    pub(crate) text: String,
    /// Its number before the change, or that of the next line if it was added.
    pub(crate) old_number: usize,
    /// Its number after the change, or that of the next line if it was removed.
    pub(crate) number: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LineKind {
    Kept,
    Added,
    Removed,
}

impl FileDiff {
    /// Reads a patch in git's format.
    pub(crate) fn parse_all(patch: &str) -> Vec<Self> {
        let starts: Vec<_> = patch
            .match_indices("diff --git ")
            .map(|(start, _)| start)
            .filter(|start| *start == 0 || patch[..*start].ends_with('\n'))
            .chain([patch.len()])
            .collect();
        starts.windows(2).filter_map(|ends| Self::parse(&patch[ends[0]..ends[1]])).collect()
    }

    fn parse(patch: &str) -> Option<Self> {
        let (header, hunks) = patch.split_at(patch.find("\n@@")?);
        let path_after = |label| {
            let name = header.lines().find_map(|line| line.strip_prefix(label))?;
            let name = unquote_path(name.trim_end_matches('\t'));
            Some(name.strip_prefix("a/").or(name.strip_prefix("b/"))?.to_owned())
        };

        let path = path_after("+++ ").or(path_after("--- "))?;
        let old_path = path_after("--- ").unwrap_or(path.clone());
        Some(Self { path, old_path, hunks: DiffHunk::parse_all(hunks.lines()) })
    }

    /// Describes a new file.
    pub(crate) fn creating(path: &str, text: &str) -> Self {
        let hunks = vec![DiffHunk::replacing("", text)];
        Self { path: path.to_owned(), old_path: path.to_owned(), hunks }
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = &DiffLine> {
        self.hunks.iter().flat_map(|hunk| &hunk.lines)
    }

    /// Lists each group of removed lines together with the lines that replaced them.
    pub(crate) fn runs(&self) -> impl Iterator<Item = &[DiffLine]> {
        self.hunks.iter().flat_map(DiffHunk::runs)
    }

    /// Returns the number that a line had before the change, or else that of its old neighbour.
    pub(crate) fn old_number_of(&self, number: usize) -> usize {
        let before = self.lines().filter(|line| line.kind != LineKind::Removed);
        before.take_while(|line| line.number <= number).last().map_or(number, |line| {
            let is_past_added = line.kind == LineKind::Added && line.number < number;
            line.old_number + (number - line.number) - usize::from(is_past_added)
        })
    }
}

impl DiffHunk {
    /// Reads lines that start with a space, `+` or `-`. A line that starts with `@@` begins a hunk, and need not have numbers.
    pub(crate) fn parse_all<'a>(lines: impl IntoIterator<Item = &'a str>) -> Vec<Self> {
        let mut hunks = Vec::new();
        let mut hunk = Self::default();
        let mut old_number = 1;
        let mut number = 1;
        for line in lines {
            let kind = match line.bytes().next() {
                Some(b' ') => LineKind::Kept,
                Some(b'+') => LineKind::Added,
                Some(b'-') => LineKind::Removed,
                Some(b'@') => {
                    hunks.push(std::mem::take(&mut hunk));
                    old_number = first_number(line, " -").unwrap_or(1);
                    number = first_number(line, " +").unwrap_or(1);
                    continue;
                }
                _ => continue,
            };

            hunk.lines.push(DiffLine { kind, text: line[1..].to_owned(), old_number, number });
            old_number += usize::from(kind != LineKind::Added);
            number += usize::from(kind != LineKind::Removed);
        }

        hunks.push(hunk);
        hunks.retain(|hunk| !hunk.lines.is_empty());
        hunks
    }

    /// Describes the replacement of one text by another. A line that both have counts as kept.
    pub(crate) fn replacing(old: &str, new: &str) -> Self {
        let old_lines: std::collections::BTreeSet<_> = old.lines().collect();
        let new_lines: std::collections::BTreeSet<_> = new.lines().collect();
        let to_line = |kind, number, text: &str| DiffLine {
            kind,
            text: text.to_owned(),
            old_number: 1,
            number,
        };

        let mut lines = Vec::new();
        for text in old.lines().filter(|text| !new_lines.contains(text)) {
            lines.push(to_line(LineKind::Removed, 1, text));
        }
        for (number, text) in (1..).zip(new.lines()) {
            let kind = if old_lines.contains(text) { LineKind::Kept } else { LineKind::Added };
            lines.push(to_line(kind, number, text));
        }
        Self { lines }
    }

    pub(crate) fn runs(&self) -> impl Iterator<Item = &[DiffLine]> {
        self.lines.split(|line| line.kind == LineKind::Kept).filter(|run| !run.is_empty())
    }
}

/// Lists the lines of one kind.
pub(crate) fn of_kind(lines: &[DiffLine], kind: LineKind) -> impl Iterator<Item = &DiffLine> {
    lines.iter().filter(move |line| line.kind == kind)
}

/// Undoes the quotes that git puts around a path with unusual characters.
pub(crate) fn unquote_path(name: &str) -> String {
    serde_json::from_str(name).unwrap_or_else(|_| name.to_owned())
}

/// Reads where a hunk starts. A side without lines names the line before.
fn first_number(header: &str, sign: &str) -> Option<usize> {
    let range = header.split_once(sign)?.1.split(' ').next()?;
    let (start, count) = range.split_once(',').unwrap_or((range, "1"));
    Some(usize::try_from(start.parse::<u32>().ok()?).ok()? + usize::from(count == "0"))
}
