//! Commits planned trees in the person's checkout, with their own `git commit`.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use crate::changes::{self, Change};
use crate::journal::{Journal, REFLOG_ACTION};
use crate::{MergeError, some_of};

/// A commit to make.
#[derive(Debug)]
pub(crate) struct Step {
    /// The commit whose message and author it takes.
    pub(crate) source: String,
    /// The tree that it was planned on.
    pub(crate) onto: String,
    pub(crate) tree: String,
}

/// Makes the commits, and returns the last. After an error the checkout is as it was.
pub(crate) fn run(
    mut journal: Journal<'_>,
    steps: &[Step],
    runs_hooks: bool,
) -> Result<String, MergeError> {
    let git = journal.target.git();
    let status = ["status", "--porcelain", "-z", "--no-renames", "--untracked-files=all"];
    let uncommitted = if runs_hooks { git.list(status)? } else { Vec::new() };
    let Err(mut error) = commit_all(&mut journal, steps, runs_hooks, &uncommitted) else {
        return Ok(journal.finish()?);
    };

    let note = journal.undo(runs_hooks).unwrap_or_else(|cause| {
        Some(format!(
            "Your checkout is not restored yet; the next merge or clean tries again: {cause}"
        ))
    });
    let (MergeError::Conflict(text) | MergeError::Commit(text) | MergeError::Other(text)) =
        &mut error;
    text.extend(note.map(|note| format!("\n{note}")));

    // A hook that stashes the person's files may have been stopped before it put them back.
    let now = BTreeSet::from_iter(git.list(status).unwrap_or_default());
    let changed = uncommitted.iter().filter(|line| !now.contains(*line));
    let changed = Vec::from_iter(changed.filter_map(|line| line.get(3..)));
    if !changed.is_empty() {
        *text += &format!(
            "\nA hook changed your uncommitted work in {}; see `git stash list`.",
            some_of(&changed)
        );
    }
    Err(error)
}

fn commit_all(
    journal: &mut Journal<'_>,
    steps: &[Step],
    runs_hooks: bool,
    uncommitted: &[String],
) -> Result<(), MergeError> {
    let target = journal.target;
    let git = journal.git();

    for (at, step) in steps.iter().enumerate() {
        let head = journal.check_head()?;
        // A hook may have reformatted the previous commit.
        let tree = target.try_merge(&step.onto, &head, &step.tree)?.map_err(|names| {
            io::Error::other(format!(
                "a hook changed {}, so the next commit does not apply; merge with --squash",
                some_of(&names)
            ))
        })?;
        let changes = changes::between(&git, &head, &tree)?;
        if changes.is_empty() {
            continue;
        }
        let staged = changes::staged(&git, &head)?;
        target.check_clear(&changes, &staged)?;

        journal.will_check_out(&head, &tree)?;
        changes::check_out(&git, &head, &tree)?;
        journal.will_commit(at + 1 == steps.len())?;

        // A separate index keeps the person's staged changes out of the commit.
        let index = journal.folder().join("index");
        crate::private_git::copy_index(&target.checkout.git_dir.join("index"), &index)?;
        let apart = git.clone().with_variable("GIT_INDEX_FILE", &index);
        if !staged.is_empty() {
            apart.run(["read-tree", "-m", "-i", &tree])?;
        }
        let apart = if runs_hooks { apart.with_hooks() } else { apart };
        let apart = apart.with_identity().with_variable("GIT_REFLOG_ACTION", REFLOG_ACTION);
        let command =
            ["commit", "--quiet", "--allow-empty-message", "--reuse-message", &step.source];
        apart.in_foreground(command).map_err(|output| match output.kind() {
            io::ErrorKind::Interrupted => MergeError::Other("the merge was stopped and undone".to_owned()),
            _ if staged.is_empty() => MergeError::Commit(output.to_string()),
            _ => MergeError::Commit(format!("{output}\nYour staged changes are not in this commit, so hooks see them as unstaged.")),
        })?;

        let made = journal.committed()?;
        let by_hooks = changes::between(&git, &tree, &made)?;
        if !by_hooks.is_empty() {
            check_not_swept(&by_hooks, uncommitted)?;
            journal.will_check_out(&tree, &made)?;
            git.run(["read-tree", "-m", "-i", &tree, &made])?;
            git.run(["update-index", "-q", "--refresh"])?;
        }
    }
    Ok(())
}

/// Refuses a commit to which a hook added the person's own changes, given as lines of `git status`.
fn check_not_swept(by_hooks: &[Change], status: &[String]) -> io::Result<()> {
    let names = status.iter().filter_map(|line| line.get(3..));
    let swept =
        names.filter(|name| by_hooks.iter().any(|it| Path::new(&it.name()) == Path::new(name)));
    match &Vec::from_iter(swept)[..] {
        [] => Ok(()),
        swept => Err(io::Error::other(format!(
            "a hook added your uncommitted work in {} to the commit; commit or stash it first",
            some_of(swept)
        ))),
    }
}
