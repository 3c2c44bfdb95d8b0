//! Reads files and diffs of a repository, without running any program that the repository names.
//! Spec: §11 "Answers"

use std::fs;
use std::process::Command;

use messaging_runtime::files::IoResultExt as _;
use messaging_worktree::repository::{Repository, decode_text};

use crate::commit::CommitSummary;
use crate::diff::FileDiff;
use crate::error::PlaceError;

/// How much of a diff or a file is read.
pub(crate) const MAX_TEXT_BYTES: u64 = 4 << 20;
/// Makes a patch that no setting can change.
pub(crate) const PATCH_FLAGS: [&str; 8] = [
    "-U3",
    "-M",
    "--no-color",
    "--no-ext-diff",
    "--no-textconv",
    "--ignore-submodules",
    "--src-prefix=a/",
    "--dst-prefix=b/",
];

/// Prepares a git command that prints paths plainly.
pub(crate) fn git_command(repository: &Repository, args: &[&str]) -> Result<Command, PlaceError> {
    let settings = ["-c", "core.quotePath=false", "-c", "diff.suppressBlankEmpty=false"];
    Ok(repository.command(&[&settings, args].concat())?)
}

/// Prepares a git command that reads the checkout's files. It would run their filters, and an agent can set one.
pub(crate) fn git_command_without_filters(
    repository: &Repository,
    args: &[&str],
) -> Result<Command, PlaceError> {
    let mut command = git_command(repository, &[])?;
    command.env("MESSAGING_EMPTY", "");
    let keys = repository.run(&["config", "--list", "--name-only"])?;
    for key in keys.lines().filter(|key| key.starts_with("filter.")) {
        // The name was not UTF-8, so this would switch off another filter.
        if key.contains(char::REPLACEMENT_CHARACTER) {
            return Err(PlaceError::FilterName);
        }
        command.arg(format!("--config-env={key}=MESSAGING_EMPTY"));
    }
    command.args(args);
    Ok(command)
}

/// Returns the name of the filter through which git stores a file, if one is set up.
pub(crate) fn clean_filter(repository: &Repository, path: &str) -> Option<String> {
    let attribute = repository.run(&["check-attr", "-z", "filter", "--", path]).ok()?;
    let name = attribute.split('\0').nth(2).filter(|name| *name != "unspecified")?;
    let is_set = |key| repository.run(&["config", &format!("filter.{name}.{key}")]).is_ok();
    (is_set("clean") || is_set("process")).then(|| name.to_owned())
}

/// Reads a text file of a commit, or else of the checkout.
pub(crate) fn read_file(
    repository: &Repository,
    commit: Option<&str>,
    path: &str,
) -> Result<String, PlaceError> {
    let not_text = |problem| PlaceError::NotText { path: path.to_owned(), problem };
    let text = if let Some(id) = commit {
        let command = git_command(repository, &["cat-file", "blob", &format!("{id}:{path}")])?;
        repository.read_start(command, MAX_TEXT_BYTES + 1)?
    } else {
        let file = repository.root().join(path);
        let status = file.metadata().with_path("read", &file)?;
        if !status.is_file() {
            return Err(not_text(if status.is_dir() { "a folder" } else { "not a regular file" }));
        }
        if status.len() > MAX_TEXT_BYTES {
            return Err(not_text("larger than 4 MiB"));
        }
        decode_text(&fs::read(&file).with_path("read", &file)?)
    };

    if commit.is_some() && text.len() as u64 > MAX_TEXT_BYTES {
        return Err(not_text("larger than 4 MiB"));
    }
    Ok(text)
}

/// Returns the first 4 MiB of a commit's patch, or of the uncommitted changes. With `paths`, it has only those files.
pub(crate) fn read_patch(
    repository: &Repository,
    commit: Option<&CommitSummary>,
    paths: &[&str],
    flags: &[&str],
) -> Result<String, PlaceError> {
    let mut command = match commit {
        Some(commit) if commit.is_cut_off(repository) => return Ok(String::new()),
        Some(CommitSummary { id, parent, .. }) => {
            git_command(repository, &["diff-tree", parent.as_deref().unwrap_or("--root"), id])?
        }
        None => git_command_without_filters(repository, &["diff-index", "HEAD"])?,
    };
    if !paths.is_empty() {
        command.arg("--text");
    }
    command.args(PATCH_FLAGS).args(flags).arg("--").args(paths);
    Ok(repository.read_start(command, MAX_TEXT_BYTES)?)
}

/// Returns the first 4 MiB of the uncommitted changes of tracked files. With `paths`, it has only those.
pub fn uncommitted_patch(repository: &Repository, paths: &[String]) -> Result<String, PlaceError> {
    let mut command = git_command_without_filters(repository, &["diff-index", "HEAD"])?;
    command.args(PATCH_FLAGS).arg("--").args(paths);
    let patch = repository.read_start(command, MAX_TEXT_BYTES)?;

    // The checkout has a file in the clear that a filter such as git-crypt would encrypt.
    Ok(without_files(&patch, |path| clean_filter(repository, path).is_some()))
}

/// Returns a patch without the changes of some files. A renamed file is left out under either name.
pub fn without_files(patch: &str, is_left_out: impl Fn(&str) -> bool) -> String {
    let is_kept = |text: &&str| {
        let files = FileDiff::parse_all(text);
        !files.iter().any(|file| is_left_out(&file.path) || is_left_out(&file.old_path))
    };
    let mut starts: Vec<_> = patch.match_indices("\ndiff --git ").map(|(at, _)| at + 1).collect();
    starts.insert(0, 0);
    starts.push(patch.len());
    starts.windows(2).map(|range| &patch[range[0]..range[1]]).filter(is_kept).collect()
}

/// The files that a commit changed.
#[derive(Debug, Default)]
pub(crate) struct CommitDiff {
    pub(crate) files: Vec<FileDiff>,
    /// Whether git could not read the other files, as in a partial clone.
    pub(crate) is_partial: bool,
}

impl CommitDiff {
    /// Reads a commit's diff, or the uncommitted one. It has `path` even if the whole is too large, or cannot be read.
    pub(crate) fn read(
        repository: &Repository,
        commit: Option<&CommitSummary>,
        path: Option<&str>,
    ) -> Self {
        Self::read_with(repository, commit, path, &[])
    }

    /// Does the same, and counts a line as kept if only its white space has changed.
    pub(crate) fn read_ignoring_space(
        repository: &Repository,
        commit: Option<&CommitSummary>,
        path: &str,
    ) -> Self {
        Self::read_with(repository, commit, Some(path), &["-w"])
    }

    fn read_with(
        repository: &Repository,
        commit: Option<&CommitSummary>,
        path: Option<&str>,
        flags: &[&str],
    ) -> Self {
        let patch = read_patch(repository, commit, &[], flags).ok();
        let files = FileDiff::parse_all(patch.as_deref().unwrap_or_default());
        let mut diff = Self { files, is_partial: patch.is_none() };

        // The file may be the one that was cut off, or one that `.gitattributes` calls binary.
        let is_cut = patch.as_ref().is_none_or(|patch| patch.len() as u64 >= MAX_TEXT_BYTES);
        if is_cut && diff.files.last().is_some_and(|file| Some(file.path.as_str()) == path) {
            diff.files.pop();
        }
        if let Some(path) = path
            && diff.file(path).is_none()
            && (is_cut || patch.is_some_and(|patch| patch.contains("\nBinary files ")))
            && let Ok(patch) = read_patch(repository, commit, &[path], flags)
        {
            diff.files.extend(FileDiff::parse_all(&patch));
        }
        diff
    }

    pub(crate) fn file(&self, path: &str) -> Option<&FileDiff> {
        self.files.iter().find(|file| file.path == path)
    }
}
