//! Reads a worker's changes one file at a time.
//! Spec: §11 "Workers"

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use messaging_core::search::fold;

use crate::Worktree;
use crate::git::{GitRunner, path_from_bytes};
use crate::merge::review::COMPARE;

/// A file that a worker has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedFile {
    /// Its path from the top of the checkout.
    pub path: PathBuf,
    /// Its earlier path, if it was renamed.
    pub old_path: Option<PathBuf>,
    /// The numbers of added and removed lines, unless it is binary.
    pub lines: Option<[u64; 2]>,
    /// Whether one of those lines has the searched text.
    pub has_match: bool,
}

/// All changed files, with the patch of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangesByFile {
    /// The files, in git's order.
    pub files: Vec<ChangedFile>,
    /// The position of the file whose patch this is.
    pub current: usize,
    /// That patch, without the content of a binary file.
    pub patch: String,
    /// As [`WorkDiff::unshown`](crate::WorkDiff::unshown).
    pub unshown: Vec<String>,
}

impl Worktree {
    /// Lists the files of [`diff`](Self::diff), with the patch of `file`, or else of the first. `search`
    /// is a text to look for, in any spelling.
    ///
    /// Errors: git's message.
    pub fn changes_by_file(
        &self,
        cwd: &Path,
        file: Option<&Path>,
        search: &str,
    ) -> io::Result<ChangesByFile> {
        let (git, range) = self.diff_range(cwd)?;
        let git = git.with_setting("core.quotePath", "false");
        let mut files = list(&git, &range)?;
        if !search.is_empty() {
            let [start, now] = &range;
            let patch = git.run_for_bytes(
                [&COMPARE[..], &["--patch", "-U0", start, now, "--"]].concat(),
                &[],
            )?;
            for (file, has_match) in files.iter_mut().zip(match_each_file(&patch, &fold(search))) {
                file.has_match = has_match;
            }
        }

        let current_index =
            files.iter().position(|changed| Some(&*changed.path) == file).unwrap_or(0);
        let patch =
            files.get(current_index).map(|file| patch_of(&git, &range, file)).transpose()?;
        let [start, now] = &range;
        let changes_outside_diff = self.changes_outside_diff(&git, start, now)?;
        Ok(ChangesByFile {
            files,
            current: current_index,
            patch: patch.unwrap_or_default(),
            unshown: changes_outside_diff,
        })
    }
}

fn list(git: &GitRunner<'_>, [start, now]: &[String; 2]) -> io::Result<Vec<ChangedFile>> {
    let output =
        git.run_for_bytes([&COMPARE[..], &["--numstat", "-z", start, now, "--"]].concat(), &[])?;
    let mut fields = output.split(|byte| *byte == 0);

    let next_file = || {
        let mut columns = fields.next()?.splitn(3, |byte| *byte == b'\t');
        let mut next_count = || std::str::from_utf8(columns.next()?).ok()?.parse().ok();
        let lines = next_count().zip(next_count()).map(<[u64; 2]>::from);
        // A rename has its two paths in the next fields.
        let (old_path, path) = match columns.next()? {
            [] => (Some(path_from_bytes(fields.next()?)), path_from_bytes(fields.next()?)),
            name => (None, path_from_bytes(name)),
        };
        Some(ChangedFile { path, old_path, lines, has_match: false })
    };
    Ok(std::iter::from_fn(next_file).collect())
}

fn patch_of(
    git: &GitRunner<'_>,
    [start, now]: &[String; 2],
    file: &ChangedFile,
) -> io::Result<String> {
    let options =
        ["--literal-pathspecs"].into_iter().chain(COMPARE).chain(["--patch", start, now, "--"]);
    let paths = file.old_path.iter().chain([&file.path]).map(OsString::from);
    git.run_with_input(options.map(OsString::from).chain(paths), &[])
}

/// Returns, for each file of a patch, whether an added or removed line has the folded query.
fn match_each_file(patch: &[u8], query: &str) -> Vec<bool> {
    let mut matches = Vec::new();
    let mut header: &[u8] = &[];
    let mut is_in_hunk = false;
    for line in patch.split(|byte| *byte == b'\n') {
        match (line, matches.last_mut()) {
            _ if line.starts_with(b"diff --git ") => {
                // A file that became a link has the same header twice.
                matches.extend((line != header).then_some(false));
                header = line;
                is_in_hunk = false;
            }
            ([b'@', ..], _) => is_in_hunk = true,
            ([b'+' | b'-', text @ ..], Some(has_match)) if is_in_hunk && !*has_match => {
                *has_match = fold(&String::from_utf8_lossy(text)).contains(query);
            }
            _ => {}
        }
    }
    matches
}
