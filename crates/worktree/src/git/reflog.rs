//! Reads git's logs of references, which tell a worker's commits and branches from the person's.
//! Spec: §11 "Workers"
//!
//! A worker can write these logs, so they help only against accidents. Without a log, nothing is the worker's.

use std::collections::BTreeSet;

use crate::git::checkout::GitCheckout;
use crate::{BRANCH_PREFIX, Worktree};

/// The log's message for a tracking reference that our push has moved.
pub(crate) const PUSH_MESSAGE: &str = "messaging: push";

pub(crate) struct ReflogEntry {
    pub(crate) commit: String,
    pub(crate) seconds: u64,
    pub(crate) message: String,
}

impl ReflogEntry {
    pub(crate) fn creates_commit(&self) -> bool {
        const STEPS: [&str; 5] = ["(continue)", "(fixup)", "(pick)", "(reword)", "(squash)"];
        let (action, detail) = self.message.split_once(": ").unwrap_or_default();
        action.starts_with("commit")
            || STEPS.iter().any(|step| action.ends_with(step))
            || (["am", "cherry-pick", "revert"].contains(&action) && detail != "fast-forward")
            || detail.starts_with("Merge made by")
            || (action, detail) == ("messaging", "commit")
    }
}

/// Reads a reference's log, newest first.
pub(crate) fn read(checkout: &GitCheckout, reference: &str) -> Vec<ReflogEntry> {
    let log_args =
        ["log", "--walk-reflogs", "--no-show-signature", "--date=unix", "--format=%H %gd %gs"];
    let lines =
        checkout.git().run(log_args.into_iter().chain([reference, "--"])).unwrap_or_default();
    let parse_entry = |line: &str| {
        let (commit, rest) = line.split_once(' ')?;
        let (selector, message) = rest.split_once("} ")?;
        let seconds = selector.rsplit_once('{')?.1.parse().ok()?;
        Some(ReflogEntry { commit: commit.to_owned(), seconds, message: message.to_owned() })
    };
    lines.lines().filter_map(parse_entry).collect()
}

/// Lists the stashes that were made neither on a branch that we named, nor on `except`.
pub(crate) fn persons_stashes(checkout: &GitCheckout, except: Option<&str>) -> Vec<String> {
    let is_user_stash = |entry: &ReflogEntry| {
        let branch = branch_of_stash(&entry.message);
        branch != except && !branch.is_some_and(|branch| branch.starts_with(BRANCH_PREFIX))
    };
    read(checkout, "refs/stash")
        .into_iter()
        .filter(is_user_stash)
        .map(|entry| entry.commit)
        .collect()
}

/// Lists the tracking references of the branches that we have pushed for workers.
pub(crate) fn pushed_references(checkout: &GitCheckout) -> BTreeSet<String> {
    let log_args =
        ["log", "--walk-reflogs", "--no-show-signature", "--format=%gD", "--glob=refs/remotes"];
    let filter = ["--grep-reflog", PUSH_MESSAGE, "--"];
    let lines = checkout.git().run(log_args.into_iter().chain(filter)).unwrap_or_default();
    lines.lines().filter_map(|line| Some(line.split_once("@{")?.0.to_owned())).collect()
}

/// Reads the branch in `WIP on main: …` or `On main: …`.
pub(crate) fn branch_of_stash(subject: &str) -> Option<&str> {
    let after_prefix = subject.strip_prefix("WIP on ").or_else(|| subject.strip_prefix("On "))?;
    Some(after_prefix.split_once(':')?.0)
}

impl Worktree {
    /// Whether a branch was created from its own `HEAD`, as it switched there. A branch that the
    /// person has created has another log, also if the worker checks it out.
    pub(crate) fn has_created_branch(&self, branch: &str) -> bool {
        // Creating a branch and switching to it are two steps of one command.
        const SAME_COMMAND_SECONDS: u64 = 2;
        let log = read(&self.checkout, &format!("refs/heads/{branch}"));
        let Some(oldest_entry) = log.last() else { return false };
        let is_switch = |entry: &ReflogEntry| {
            entry.message.starts_with("checkout: ")
                && entry.message.ends_with(&format!(" to {branch}"))
        };
        if read(&self.checkout, "HEAD").iter().any(is_switch) {
            return false;
        }

        let head_reflog = read(&self.checkout, &self.head_reference());
        let first_switch = head_reflog
            .iter()
            .rposition(is_switch)
            .and_then(|at| Some((head_reflog.get(at)?, head_reflog.get(at + 1)?)));
        first_switch.is_some_and(|(visit, before)| {
            before.commit == oldest_entry.commit
                && oldest_entry.message == "branch: Created from HEAD"
                && visit.seconds.abs_diff(oldest_entry.seconds) <= SAME_COMMAND_SECONDS
        })
    }

    /// Whether a branch is its first one under a new name. The log does not say who renamed it.
    pub(crate) fn is_renamed_to(&self, branch: &str) -> bool {
        let rename_message = format!("renamed refs/heads/{} to ", self.own_branch());
        let log = read(&self.checkout, &format!("refs/heads/{branch}"));
        log.iter().any(|entry| entry.message.contains(&rename_message))
    }

    /// Lists the commits that were created in it.
    pub(crate) fn created_commits(&self) -> BTreeSet<String> {
        let log = read(&self.checkout, &self.head_reference());
        log.into_iter().filter(ReflogEntry::creates_commit).map(|entry| entry.commit).collect()
    }

    /// Lists the commits that were checked out in it.
    pub(crate) fn visited_commits(&self) -> BTreeSet<String> {
        read(&self.checkout, &self.head_reference()).into_iter().map(|entry| entry.commit).collect()
    }
}
