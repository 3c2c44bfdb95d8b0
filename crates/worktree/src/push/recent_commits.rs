//! Finds the commits that the person has made since a spawn, also those that no reference has any more.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::git::checkout::GitCheckout;
use crate::git::is_object_id;
use crate::git::reflog::{self, ReflogEntry};
use crate::{BRANCH_PREFIX, FOLDER, Worktree};

/// What the logs of the person's checkouts, and the repository's new objects, show.
#[derive(Default)]
pub(crate) struct PersonsCommits {
    /// The commits and stashes since the spawn, and the commits that are checked out.
    pub(crate) recent: BTreeSet<String>,
    /// The commits that were created in those checkouts at any time.
    pub(crate) created: BTreeSet<String>,
}

impl Worktree {
    /// Without the time of the spawn, which earlier versions did not record, it takes that of now.
    pub(crate) fn persons_commits(&self, spawned: Option<SystemTime>) -> PersonsCommits {
        let spawned_at = spawned.unwrap_or_else(SystemTime::now);
        let spawn_seconds = spawned_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let new_objects = loose_objects_since(&self.checkout, spawned_at);

        let mut user_commits = PersonsCommits::default();
        for head in persons_heads(&self.checkout) {
            user_commits.recent.extend(self.checkout.git().resolve(&head));
            let log = reflog::read(&self.checkout, &head).into_iter();
            for ReflogEntry { commit, seconds, .. } in log.filter(ReflogEntry::creates_commit) {
                if seconds > spawn_seconds || new_objects.contains(&commit) {
                    user_commits.recent.insert(commit.clone());
                }
                user_commits.created.insert(commit);
            }
        }
        user_commits.recent.extend(persons_stashes_among(&self.checkout, &new_objects));
        user_commits
    }
}

/// Names the `HEAD` of each checkout that is not a worker's.
fn persons_heads(checkout: &GitCheckout) -> impl Iterator<Item = String> {
    let linked = fs::read_dir(checkout.common.join("worktrees")).into_iter().flatten().flatten();
    let linked_worktrees = linked.filter(|entry| {
        fs::read_to_string(entry.path().join("gitdir")).is_ok_and(|path| !path.contains(FOLDER))
    });
    let heads =
        linked_worktrees.map(|entry| format!("worktrees/{}/HEAD", entry.file_name().display()));
    heads.chain(["main-worktree/HEAD".to_owned()])
}

fn loose_objects_since(checkout: &GitCheckout, since: SystemTime) -> BTreeSet<String> {
    let is_new = |file: &fs::DirEntry| {
        file.metadata().and_then(|found| found.modified()).is_ok_and(|time| time >= since)
    };
    let ids = (0..=u8::MAX).flat_map(|byte| {
        let folder = checkout.common.join(format!("objects/{byte:02x}"));
        let files = fs::read_dir(folder).into_iter().flatten().flatten().filter(is_new);
        files.map(move |file| format!("{byte:02x}{}", file.file_name().display()))
    });
    ids.filter(|id| is_object_id(id)).collect()
}

/// Picks the stashes that were made on the checkout's branches. A worker's `git stash pop` takes one out of every log.
fn persons_stashes_among(checkout: &GitCheckout, objects: &BTreeSet<String>) -> Vec<String> {
    let git = checkout.git().offline();
    let ids: String = objects.iter().flat_map(|id| [id, "\n"]).collect();
    let rev_list_args = ["rev-list", "--no-walk", "--min-parents=2", "--ignore-missing", "--stdin"];
    let format = ["--no-commit-header", "--format=%H %s"];
    let merges = git
        .run_with_input(rev_list_args.into_iter().chain(format), ids.as_bytes())
        .unwrap_or_default();

    let log = reflog::read(checkout, "HEAD");
    let branch_switches =
        log.iter().filter_map(|entry| entry.message.strip_prefix("checkout: moving from "));
    let previous_branches =
        branch_switches.filter_map(|rest| Some(rest.split_once(' ')?.0.to_owned()));
    let branches: BTreeSet<_> = previous_branches.chain(git.branch_of("HEAD")).collect();

    let is_user_stash = |subject: &str| {
        reflog::branch_of_stash(subject)
            .is_some_and(|name| branches.contains(name) && !name.starts_with(BRANCH_PREFIX))
    };
    let commits = merges.lines().filter_map(|line| line.split_once(' '));
    commits.filter(|(_, subject)| is_user_stash(subject)).map(|(id, _)| id.to_owned()).collect()
}
