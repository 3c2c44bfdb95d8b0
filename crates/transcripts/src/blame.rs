//! Finds the change that last wrote some lines of a checkout.
//! Spec: §11 "Answers"

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use messaging_runtime::files::IoResultExt as _;
use messaging_share::ShareError;
use messaging_worktree::repository::Repository;

use crate::change::{CodeChange, CommitSummary, MAX_TEXT_BYTES};
use crate::reference::LineRange;

/// The newest change among some lines.
#[derive(Debug)]
pub struct BlamedLines {
    /// That change.
    pub change: CodeChange,
    /// Where its commit has the lines.
    pub lines: LineRange,
    /// How many older commits wrote the other lines.
    pub older_commits: usize,
}

/// What one commit has to do with the lines.
#[derive(Default)]
struct BlamedCommit<'a> {
    seconds: u64,
    path: Option<&'a str>,
    lines: Vec<(usize, &'a str)>,
}

/// Blames lines whose path is relative to the repository's root. An untracked file counts as an uncommitted change.
///
/// Errors: the file lacks those lines, or a shallow clone lacks their commit.
pub fn blame(repository: &Repository, asked: &LineRange) -> Result<BlamedLines, ShareError> {
    let text = read_checked(repository, asked)?;
    let mut blamed =
        BlamedLines { change: CodeChange::default(), lines: asked.clone(), older_commits: 0 };
    if repository.run(&["ls-files", "--", &asked.path])?.is_empty()
        || repository.resolve("HEAD").is_err()
    {
        asked.select(&text).for_each(|line| blamed.change.asked.add(&asked.path, line, true));
        return Ok(blamed);
    }

    let output =
        repository.output_of(&mut blame_command(repository, asked)?).map_err(
            |error| match error.to_string() {
                words if words.contains("invalid object name") => ShareError::Io(format!(
                    "{words}. A list such as .git-blame-ignore-revs needs whole ids."
                )),
                _ => error.into(),
            },
        )?;
    let commits = parse_porcelain(&output);
    let is_uncommitted = |id: &str| id.bytes().all(|digit| digit == b'0');
    let Some((id, newest)) =
        commits.iter().max_by_key(|(id, commit)| (is_uncommitted(id), commit.seconds))
    else {
        return Ok(blamed);
    };

    let path = newest.path.filter(|path| !path.starts_with('"')).unwrap_or(&asked.path);
    let numbers = || newest.lines.iter().map(|(number, _)| *number);
    newest.lines.iter().for_each(|(_, line)| blamed.change.asked.add(path, line, true));
    blamed.lines = LineRange {
        path: path.to_owned(),
        first: numbers().min().unwrap_or(asked.first),
        last: numbers().max().unwrap_or(asked.last),
    };
    blamed.older_commits = commits.len() - 1;

    blamed.change.commit =
        (!is_uncommitted(id)).then(|| CommitSummary::read(repository, id)).transpose()?;
    if blamed.change.commit.as_ref().is_some_and(|commit| commit.is_cut_off(repository)) {
        return Err(ShareError::Invalid(format!(
            "This shallow clone cannot tell who wrote {asked}. `git fetch --unshallow` gets the \
             history."
        )));
    }
    Ok(blamed)
}

fn read_checked(repository: &Repository, asked: &LineRange) -> Result<String, ShareError> {
    let LineRange { path, first, last } = asked;
    let file = repository.root().join(path);
    let status = file.metadata().with_path("read", &file)?;
    if !status.is_file() || status.len() > MAX_TEXT_BYTES {
        return Err(ShareError::Invalid(format!(
            "Cannot look at {path}: expected a file of at most 4 MiB."
        )));
    }

    let text = String::from_utf8_lossy(&fs::read(&file).with_path("read", &file)?).into_owned();
    match text.lines().count() {
        0 => Err(ShareError::Invalid(format!("{path} is empty."))),
        count if *first == 0 || first > last || *last > count => Err(ShareError::Invalid(format!(
            "There is no {asked}: the file's lines go from 1 to {count}."
        ))),
        _ => Ok(text),
    }
}

fn blame_command(repository: &Repository, asked: &LineRange) -> Result<Command, ShareError> {
    let mut command = repository.command(&["-c", "core.quotePath=false"])?;
    // Blame would run a filter on the file, and an agent can set one.
    command.env("MESSAGING_EMPTY", "");
    for key in repository
        .run(&["config", "--list", "--name-only"])?
        .lines()
        .filter(|key| key.starts_with("filter."))
    {
        // The name was not UTF-8, so this would switch off another filter.
        if key.contains(char::REPLACEMENT_CHARACTER) {
            return Err(ShareError::Invalid(
                "This repository's settings have a filter whose name is not UTF-8, which git \
                 would run. Remove it from .git/config."
                    .to_owned(),
            ));
        }
        command.arg(format!("--config-env={key}=MESSAGING_EMPTY"));
    }

    // People name one list in their global settings, and git fails in each repository that lacks it.
    command.args([
        "blame",
        "--porcelain",
        "--no-textconv",
        "-w",
        "-M",
        "-C",
        "--no-ignore-revs-file",
    ]);
    let lists = repository
        .run(&["config", "--path", "--get-all", "blame.ignoreRevsFile"])
        .unwrap_or_default();
    for list in lists
        .lines()
        .chain([".git-blame-ignore-revs"])
        .filter(|list| repository.root().join(list).is_file())
    {
        command.arg(format!("--ignore-revs-file={list}"));
    }

    command.args([&format!("-L{},{}", asked.first, asked.last), "--", &asked.path]);
    Ok(command)
}

fn parse_porcelain(output: &str) -> BTreeMap<&str, BlamedCommit<'_>> {
    let mut commits = BTreeMap::<_, BlamedCommit<'_>>::new();
    let mut lines = output.lines();
    while let Some(header) = lines.next() {
        let mut fields = header.split(' ');
        let commit = commits.entry(fields.next().unwrap_or_default()).or_default();
        let number = fields.next().and_then(|number| number.parse().ok()).unwrap_or(1);
        for line in lines.by_ref() {
            if let Some(text) = line.strip_prefix('\t') {
                commit.lines.push((number, text));
                break;
            }
            commit.path = commit.path.or(line.strip_prefix("filename "));
            commit.seconds = line
                .strip_prefix("committer-time ")
                .and_then(|seconds| seconds.parse().ok())
                .unwrap_or(commit.seconds);
        }
    }
    commits
}
