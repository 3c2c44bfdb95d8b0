//! Finds the lines that changes add, and the credentials among them.
//! Spec: §11 "Workers"

use std::collections::HashSet;
use std::io::{self, BufRead as _, BufReader, Read};

use messaging_core::secrets;

use crate::git::changes::GitFileChange;
use crate::git::{GitRunner, blobs};

/// Calls `visit` with each change that writes a file, and the lines that the file did not have
/// before. A file that is too large to read has none.
pub(crate) fn try_for_each(
    git: &GitRunner<'_>,
    changes: &[GitFileChange],
    mut visit: impl FnMut(&GitFileChange, Option<Vec<&[u8]>>) -> io::Result<()>,
) -> io::Result<()> {
    let mut versions = Vec::new();
    for change in changes.iter().filter(|change| change.new.is_blob()) {
        versions.extend(change.old.is_blob().then_some((None, change.old.id.as_str())));
        versions.push((Some(change), change.new.id.as_str()));
    }

    let mut old_text = Vec::new();
    let mut result = Ok(());
    blobs::read_each(git, &versions, |change, text| {
        let Some(change) = change else {
            return text.unwrap_or_default().clone_into(&mut old_text);
        };
        let old_lines: HashSet<_> = lines(&old_text).collect();
        if result.is_ok() {
            result = visit(
                change,
                text.map(|text| without_known(lines(text), |line| old_lines.contains(line))),
            );
        }
        old_text.clear();
    })?;
    result
}

/// Calls `visit` with each piece of a text of any size. A piece has whole lines, unless one is longer than a file
/// that we read whole.
pub(crate) fn for_each_piece(text: impl Read, mut visit: impl FnMut(&[u8])) -> io::Result<()> {
    const PIECE_BYTES: u64 = 1 << 20;
    let mut reader = BufReader::new(text);
    let mut piece = Vec::new();
    while reader.by_ref().take(PIECE_BYTES).read_to_end(&mut piece)? > 0 {
        reader.by_ref().take(blobs::LARGE_BYTES as u64).read_until(b'\n', &mut piece)?;
        visit(&piece);
        piece.clear();
    }
    Ok(())
}

/// Drops the known lines. The first line of a key stays, because a new key starts as an old one does.
pub(crate) fn without_known<'a>(
    lines: impl IntoIterator<Item = &'a [u8]>,
    is_known: impl Fn(&[u8]) -> bool,
) -> Vec<&'a [u8]> {
    const HEADER: &[u8] = b"-----BEGIN ";
    let is_header =
        |line: &[u8]| line.len() < 100 && line.windows(HEADER.len()).any(|word| word == HEADER);
    lines.into_iter().filter(|line| !is_known(line) || is_header(line)).collect()
}

pub(crate) fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| *byte == b'\n')
}

/// Whether lines have a credential, also in UTF-16.
pub(crate) fn have_credential(lines: &[&[u8]]) -> bool {
    secrets::find_in_bytes(&lines.join(&b'\n')).is_some()
}

/// Returns the form in which lines are compared: without indentation, a diff's sign, and the zeros of UTF-16.
pub(crate) fn normalized(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(line).replace('\0', "");
    let is_margin = |character: char| character.is_whitespace() || "+-\u{feff}".contains(character);
    text.trim_start_matches(is_margin).trim_end().to_owned()
}

/// Calls `visit` with the text of each file in these commits that the repository has.
/// The text of a large file is empty.
pub(crate) fn read_files_of(
    git: &GitRunner<'_>,
    commits: &[String],
    mut visit: impl FnMut(&[u8]),
) -> io::Result<()> {
    let trees: String = commits.iter().map(|commit| format!("{commit}^{{tree}}\n")).collect();
    let rev_list_args =
        ["rev-list", "--objects", "--no-object-names", "--missing=allow-any", "--stdin"];
    let ids = git.run_with_input(rev_list_args, trees.as_bytes())?;
    let objects: Vec<_> = ids.lines().map(|id| ((), id)).collect();
    blobs::read_each(git, &objects, |(), text| visit(text.unwrap_or_default()))
}
