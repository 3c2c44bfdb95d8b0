//! Records how much of a worktree's work is merged, and finds where the rest starts.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::git::checkout::GitCheckout;
use crate::git::is_object_id;
use crate::merge::conflicts;
use crate::records::WorktreeRecordFile;
use crate::{BRANCH_PREFIX, RepositoryCache, Worktree, WorktreeOrigin};

/// The state of a worktree's committed work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorktreeMergeStatus {
    /// The worker changed nothing.
    Nothing,
    /// It waits for a merge.
    Unmerged,
    /// A merge conflicted, or the worker left a conflict open.
    Conflict,
    /// It is on one of the person's branches.
    Merged,
    /// Its checkout was moved or deleted.
    Unreachable,
}

/// What has happened to a worktree's work since its creation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WorktreeMergeProgress {
    /// The commit after which the work is the worker's own, and unmerged.
    pub(crate) base: String,
    /// The bases that a resolved conflict replaced. They are still in the worker's history.
    earlier: Vec<String>,
    /// Our merges, oldest first.
    pub(crate) merges: Vec<RecordedMerge>,
    /// The person's commit that is being merged into the worktree, and will be the next base.
    pub(crate) resolving: Option<String>,
    /// The conflicting files that were handed back, each with whether it had markers.
    pub(crate) handed_back: BTreeMap<String, bool>,
    /// The worker's commit that could not be merged.
    pub(crate) conflict: Option<String>,
}

/// A merge of ours.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RecordedMerge {
    pub(crate) into: String,
    /// The branch's commit before the merge.
    pub(crate) before: String,
    /// The branch's commit after the merge.
    pub(crate) after: String,
    /// The base to return to if the person undoes the merge.
    pub(crate) base: String,
}

impl WorktreeMergeProgress {
    pub(crate) fn from_base(base: &str) -> Self {
        Self { base: base.to_owned(), ..Self::default() }
    }

    /// Whether every commit is named by its id, so that git takes none for an option.
    pub(crate) fn has_only_ids(&self) -> bool {
        let merge_ids =
            self.merges.iter().flat_map(|merge| [&merge.before, &merge.after, &merge.base]);
        let other_ids = self.earlier.iter().chain(&self.resolving).chain([&self.base]);
        merge_ids.chain(other_ids).all(|id| is_object_id(id))
    }

    /// Records that the work up to `tip` is merged.
    pub(crate) fn record_merge(&mut self, tip: &str, landing: RecordedMerge) {
        self.base = tip.to_owned();
        self.merges.push(landing);
        self.resolving = None;
        self.conflict = None;
        self.handed_back.clear();
    }

    /// Returns the arguments of `rev-list` for the worker's own commits, from `start` to `tip`.
    pub(crate) fn rev_list_range<'a>(&'a self, start: &'a str, tip: &'a str) -> Vec<&'a str> {
        let earlier_commits = self.earlier.iter().map(String::as_str);
        ["--ignore-missing", tip, "--not", start].into_iter().chain(earlier_commits).collect()
    }
}

impl WorktreeOrigin {
    /// Returns the commit after which the history of `tip` is the worker's own, as seen from a
    /// checkout. There is none for an unrelated history.
    pub(crate) fn start_commit(&self, checkout: &GitCheckout, tip: &str) -> Option<String> {
        let git = checkout.git();
        let base = self.progress.base.as_str();
        let branch =
            self.branch.as_ref().and_then(|branch| git.resolve(&format!("refs/heads/{branch}")));
        let base_candidates =
            checkout.head_if_persistent().into_iter().chain([base]).chain(branch.as_deref());
        let merge_bases =
            git.run(["merge-base", "--all", tip].into_iter().chain(base_candidates)).ok()?;
        merge_bases
            .lines()
            .find(|line| *line == base)
            .or(merge_bases.lines().next())
            .map(str::to_owned)
    }
}

impl Worktree {
    /// Returns the state of each worktree's commits; uncommitted files do not count. It usually
    /// starts git twice for each checkout.
    #[must_use]
    pub fn merge_statuses(worktrees: &[Self]) -> Vec<WorktreeMergeStatus> {
        let mut cache = RepositoryCache::default();
        let states: Vec<_> =
            worktrees.iter().map(|worktree| worktree.branch_state(&mut cache)).collect();
        let mut checkouts = BTreeMap::<&Path, (&GitCheckout, Vec<&WorktreeBranchState>)>::new();
        for (worktree, state) in worktrees.iter().zip(&states) {
            let states_with_work = state.iter().filter(|state| state.work_commit().is_some());
            checkouts
                .entry(&worktree.checkout.folder)
                .or_insert((&worktree.checkout, Vec::new()))
                .1
                .extend(states_with_work);
        }
        let unmerged = checkouts.iter().map(|(folder, (checkout, states))| {
            (*folder, list_commits_on_no_branch(checkout, states))
        });
        let unmerged: BTreeMap<_, _> = unmerged.into_iter().collect();

        let mut is_work_merged = |worktree: &Self, state: &WorktreeBranchState| {
            let branches = cache.branches(&worktree.checkout);
            let own_branches: Vec<_> = state.branch.clone().into_iter().collect();
            let origin = worktree.read::<WorktreeOrigin>(WorktreeRecordFile::Origin);
            let origin =
                origin.map(|origin| WorktreeOrigin { progress: state.progress.clone(), ..origin });
            origin.is_some_and(|origin| {
                worktree.has_arrived(&origin, &state.tip, &own_branches, branches)
            })
        };
        let status_of = |(worktree, state): (&Self, &Option<WorktreeBranchState>)| {
            if !worktree.has_checkout() {
                return WorktreeMergeStatus::Unreachable;
            }
            let Some(state) = state else { return WorktreeMergeStatus::Unmerged };
            let unmerged_commits =
                unmerged.get(&*worktree.checkout.folder).and_then(Option::as_ref);
            let is_merged = |commit| {
                unmerged_commits.is_some_and(|commits| !commits.contains(commit))
                    || state.current_merge().is_some_and(|merge| worktree.is_merge_on_branch(merge))
            };
            match state.work_commit() {
                _ if worktree.has_open_conflict(&state.progress) => WorktreeMergeStatus::Conflict,
                Some(commit) if is_merged(commit) || is_work_merged(worktree, state) => {
                    WorktreeMergeStatus::Merged
                }
                _ if state.progress.conflict.as_ref() == Some(&state.tip) => {
                    WorktreeMergeStatus::Conflict
                }
                Some(_) => WorktreeMergeStatus::Unmerged,
                None => WorktreeMergeStatus::Nothing,
            }
        };
        worktrees.iter().zip(&states).map(status_of).collect()
    }

    /// Whether a git command is unfinished in it. Our merge for a failed check may have no conflict.
    fn has_open_conflict(&self, progress: &WorktreeMergeProgress) -> bool {
        match conflicts::open_command(&self.checkout.git(), &self.as_checkout()) {
            Some("merge") => {
                self.merge_head() != progress.resolving || !progress.handed_back.is_empty()
            }
            other => other.is_some(),
        }
    }

    fn branch_state(&self, cache: &mut RepositoryCache) -> Option<WorktreeBranchState> {
        let (branch, tip) = self.branch_and_tip(cache)?;
        let progress = self.recorded_progress().or_else(|| Some(self.origin().ok()?.progress))?;
        Some(WorktreeBranchState { branch, tip, progress })
    }

    pub(crate) fn recorded_progress(&self) -> Option<WorktreeMergeProgress> {
        self.read(WorktreeRecordFile::Progress)
    }

    pub(crate) fn record_progress(&self, progress: &WorktreeMergeProgress) -> io::Result<()> {
        self.write(WorktreeRecordFile::Progress, progress)
    }

    /// Moves the base forward after a resolved conflict, and back after a merge that the person undid.
    pub(crate) fn update_base(&self, progress: &mut WorktreeMergeProgress) {
        let git = self.checkout.git();
        if let Some(target) =
            progress.resolving.take_if(|target| git.is_ancestor(target, &self.head_reference()))
        {
            progress.earlier.push(std::mem::replace(&mut progress.base, target));
            progress.merges.clear();
        }
        while let Some(undone) = progress.merges.pop_if(|merge| !self.is_merge_on_branch(merge)) {
            progress.base = undone.base;
        }
    }

    /// Whether a merge is still on a branch, perhaps rebased.
    fn is_merge_on_branch(
        &self,
        RecordedMerge { into, before, after, .. }: &RecordedMerge,
    ) -> bool {
        let git = self.checkout.git();
        let has_copies = |branch: &str| {
            let symmetric_range = format!("{branch}...{after}");
            let rev_list_args =
                ["rev-list", "--cherry-pick", "--right-only", &symmetric_range, "--not", before];
            before != after && git.run(rev_list_args).is_ok_and(|commits| commits.is_empty())
        };
        let target_ref = format!("refs/heads/{into}");
        git.is_ancestor(after, &target_ref)
            || is_on_a_branch(
                &self.checkout,
                after,
                &git.branch_of(&self.head_reference()).into_iter().collect::<Vec<_>>(),
            )
            || [target_ref.as_str()]
                .into_iter()
                .chain(self.checkout.head_if_persistent())
                .any(has_copies)
    }
}

/// What [`Worktree::merge_statuses`] reads of one worktree.
struct WorktreeBranchState {
    branch: Option<String>,
    tip: String,
    progress: WorktreeMergeProgress,
}

impl WorktreeBranchState {
    /// Returns our last merge, unless there is newer work.
    fn current_merge(&self) -> Option<&RecordedMerge> {
        if self.tip == self.progress.base { self.progress.merges.last() } else { None }
    }

    /// Returns the commit that must be on a branch of the person's, if there is any work.
    fn work_commit(&self) -> Option<&String> {
        let own_tip = (self.tip != self.progress.base).then_some(&self.tip);
        own_tip.or(self.current_merge().map(|merge| &merge.after))
    }
}

/// Lists the commits of these worktrees that none of the person's branches has.
fn list_commits_on_no_branch(
    checkout: &GitCheckout,
    states: &[&WorktreeBranchState],
) -> Option<BTreeSet<String>> {
    states.first()?;
    let own = states.iter().filter_map(|state| state.branch.clone());
    let work_branches: Vec<_> = own.filter(|branch| !branch.starts_with(BRANCH_PREFIX)).collect();
    let commits: Vec<_> =
        states.iter().filter_map(|state| state.work_commit()).map(String::as_str).collect();
    let commit_list = commits_outside_branches(checkout, &commits, &work_branches).ok()?;
    Some(commit_list.lines().map(str::to_owned).collect())
}

/// Whether the checkout's branch, or one that is neither a worker's nor among `own`, has a commit.
pub(crate) fn is_on_a_branch(checkout: &GitCheckout, commit: &str, own: &[String]) -> bool {
    commits_outside_branches(checkout, &[commit], own).is_ok_and(|outside| outside.is_empty())
}

fn commits_outside_branches(
    checkout: &GitCheckout,
    commits: &[&str],
    own: &[String],
) -> io::Result<String> {
    let worker_branch_glob = format!("{BRANCH_PREFIX}*");
    let excluded: Vec<_> =
        own.iter().chain([&worker_branch_glob]).map(|name| format!("--exclude={name}")).collect();
    let list = ["rev-list", "--stdin", "--not"].into_iter().chain(checkout.head_if_persistent());
    let rev_list_args = list.chain(excluded.iter().map(String::as_str)).chain(["--branches", "--"]);
    checkout.git().run_with_input(rev_list_args, (commits.join("\n") + "\n").as_bytes())
}
