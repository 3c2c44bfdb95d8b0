//! Decides when published lines are a copy of private ones. Independent work shares single lines too.
//! Spec: §11 "Workers"

use std::collections::{BTreeSet, HashSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use messaging_core::secrets::{self, PrivateSettings, is_env_file};

use crate::git::GitRunner;
use crate::git::changes::GitFileChange;
use crate::git::checkout::GitCheckout;
use crate::merge::added_lines::{self, normalized};
use crate::push::leaks::{PublishedText, SearchGaps};
use crate::push::untracked_files;

/// The least text that counts as a copy of most lines.
const LEAST_COPIED_BYTES: usize = 12;
/// How many lines, or how much text, count as a copy from a file of any size.
const MANY_LINES: usize = 8;
const MANY_BYTES: usize = 160;
/// How much unpublished text of a file is kept in memory, to tell whether most of the file is copied.
const KEPT_BYTES: usize = 1 << 16;

/// What must be published for private lines to count as copied.
#[derive(PartialEq, Eq)]
pub(crate) enum MatchRule {
    /// One of them, as a part of any line.
    AnyPart,
    AnyLine,
    /// One of them in this file, or else as for `MostLines`.
    AnyLineIn(String),
    /// More than half of their text, or else as for `ManyLines`.
    MostLines,
    /// More lines or text than independent work shares.
    ManyLines,
}

/// Private lines, of which a push would publish at least one.
pub(crate) struct PrivateLines {
    pub(crate) lines: BTreeSet<String>,
    pub(crate) rule: MatchRule,
}

impl PrivateLines {
    /// Returns `None` if none of the lines is published.
    pub(crate) fn new_if_published(
        mut lines: BTreeSet<String>,
        rule: MatchRule,
        published: &PublishedText,
    ) -> Option<Self> {
        let is_published = |line: &String| published.has_line(line);
        match rule {
            MatchRule::AnyPart => {
                lines.retain(|part| !published.places_containing(part).is_empty())
            }
            MatchRule::AnyLine | MatchRule::ManyLines => lines.retain(is_published),
            _ if !lines.iter().any(is_published) => lines.clear(),
            _ => {}
        }
        (!lines.is_empty()).then_some(Self { lines, rule })
    }

    /// Reads a private file of any size, without the lines of its `committed` version. In a file of settings, each line
    /// and each password counts.
    pub(crate) fn of_file(
        name: &str,
        file: impl Read,
        committed: &[u8],
        is_settings: bool,
        published: &PublishedText,
    ) -> io::Result<Vec<Self>> {
        let committed: HashSet<_> =
            added_lines::lines(committed).map(<[u8]>::trim_ascii_end).collect();
        let mut found = Vec::new();
        let mut lines = BTreeSet::new();
        let mut unpublished_bytes = 0;
        added_lines::for_each_piece(file, |piece| {
            let is_new = |line: &&[u8]| !committed.contains(line.trim_ascii_end());
            let new_lines: Vec<_> = added_lines::lines(piece).filter(is_new).collect();
            found.extend(Self::of_settings(name, &new_lines, is_settings, published));
            if is_settings {
                return;
            }

            for line in new_lines.into_iter().map(normalized).filter(|line| is_significant(line)) {
                if published.has_line(&line) {
                    lines.insert(line);
                } else if unpublished_bytes <= KEPT_BYTES && !lines.contains(&line) {
                    unpublished_bytes += line.len();
                    lines.insert(line);
                }
            }
        })?;

        let rule = if unpublished_bytes > KEPT_BYTES {
            MatchRule::ManyLines
        } else {
            MatchRule::MostLines
        };
        found.extend(Self::new_if_published(lines, rule, published));
        Ok(found)
    }

    /// Reads the ignored files of a checkout, and `more` of its files.
    pub(crate) fn of_ignored(
        checkout: &GitCheckout,
        git: &GitRunner<'_>,
        more: impl IntoIterator<Item = PathBuf>,
        published: &PublishedText,
        gaps: &mut SearchGaps,
    ) -> io::Result<Vec<Self>> {
        let args = ["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"];
        let ignored = git.run_for_paths(args, &[])?.into_iter().chain(more);
        let mut private = Vec::new();
        for path in untracked_files::list(checkout, git, ignored, gaps)? {
            let name = path.to_string_lossy().into_owned();
            let search = |file| Self::of_file(&name, file, &[], is_env_file(&name), published);
            let path = checkout.folder.join(path);
            match path.is_file().then(|| File::open(path).and_then(search)) {
                Some(Ok(found)) => private.extend(found),
                Some(Err(error)) => gaps.add_unreadable(name, &error),
                None => {}
            }
        }
        Ok(private)
    }

    /// Reads the file that a change leaves, which is too large to compare with its old version.
    pub(crate) fn of_large_blob(
        git: &GitRunner<'_>,
        change: &GitFileChange,
        published: &PublishedText,
    ) -> io::Result<Vec<Self>> {
        let name = change.name();
        git.stream(["cat-file", "blob", &change.new.id], |blob| {
            Self::of_file(&name, blob, &[], is_env_file(&name), published)
        })
    }

    /// Reads the passwords in a format such as JSON or YAML. With `counts_each_line`, it reads every setting too.
    pub(crate) fn of_settings(
        name: &str,
        lines: &[&[u8]],
        counts_each_line: bool,
        published: &PublishedText,
    ) -> Vec<Self> {
        let mut groups = Vec::new();
        if secrets::is_settings_file(name) {
            groups.push((
                secrets::passwords_in_settings(name, &lines.join(&b'\n')),
                MatchRule::AnyPart,
            ));
        }
        if counts_each_line {
            let PrivateSettings { lines, parts } = read_settings(name, &lines.join(&b'\n'));
            groups.extend([(parts, MatchRule::AnyPart), (lines, MatchRule::AnyLine)]);
        }
        groups
            .into_iter()
            .filter_map(|(lines, rule)| Self::new_if_published(lines, rule, published))
            .collect()
    }

    /// Lists the places that have a copy. First remove the lines that are public already.
    pub(crate) fn places_with_copy(&self, published: &PublishedText) -> BTreeSet<String> {
        if self.rule == MatchRule::AnyPart {
            return self.lines.iter().flat_map(|part| published.places_containing(part)).collect();
        }

        let mut places = BTreeSet::new();
        let mut copied_lines = 0;
        let mut copied_bytes = 0;
        for line in &self.lines {
            if let Some(found) = published.places_of(line) {
                places.extend(found);
                copied_lines += 1;
                copied_bytes += line.len();
            }
        }
        let total_bytes: usize = self.lines.iter().map(String::len).sum();
        let has_many = copied_lines >= MANY_LINES || copied_bytes >= MANY_BYTES;
        let has_most = copied_bytes * 2 > total_bytes && copied_bytes >= LEAST_COPIED_BYTES;

        places.retain(|place| match &self.rule {
            MatchRule::AnyLineIn(name) => has_many || has_most || place == name,
            MatchRule::MostLines => has_many || has_most,
            MatchRule::ManyLines => has_many,
            MatchRule::AnyPart | MatchRule::AnyLine => true,
        });
        places
    }
}

fn read_settings(path: &str, bytes: &[u8]) -> PrivateSettings {
    if is_env_file(path) {
        let text = secrets::searchable_text(bytes);
        PrivateSettings::of_env_lines(significant_lines(
            text.split(['\n', '\r']).map(str::as_bytes),
        ))
    } else {
        PrivateSettings::of_lines(significant_lines(added_lines::lines(bytes)))
    }
}

/// Normalizes lines, and keeps those that [say something](is_significant).
pub(crate) fn significant_lines<'a>(lines: impl IntoIterator<Item = &'a [u8]>) -> BTreeSet<String> {
    lines.into_iter().map(normalized).filter(|line| is_significant(line)).collect()
}

/// Whether a line says more than `}`, `fi` or `#!/bin/sh`.
fn is_significant(line: &str) -> bool {
    let is_shebang = line.strip_prefix("#!").is_some_and(|rest| rest.trim_start().starts_with('/'));
    !is_shebang && line.chars().filter(|character| character.is_alphanumeric()).nth(2).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_env_file_is_read_however_it_was_saved() {
        let text = "# Database\nDB_PASSWORD=größer22\nPORT=3000\n";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.into_bytes(),
        ] {
            let settings = read_settings(".env", &bytes);
            assert_eq!(Vec::from_iter(settings.lines), ["DB_PASSWORD=größer22"]);
        }
    }
}
