//! Finds work that has reached the person's branch under other commits, as through a squashed or
//! rebased pull request.
//! Spec: §11 "Workers"
//!
//! Work has arrived if merging it changes nothing at some commit of the branch. Later edits of the
//! same lines, and a revert, do not take that back.

use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};

use crate::git::checkout::GitCheckout;
use crate::git::{changes, trial_merge};
use crate::records::WorktreeRecordFile;
use crate::{Worktree, WorktreeOrigin};

/// The most commits that one search tries, which bounds its time.
const MOST_COMMITS: usize = 200;
/// The most paths that narrow a search. Git compares each with every change.
const MOST_PATHS: usize = 200;

/// A checkout's local and remote branches, each as whether it is checked out, its full name and its commit.
pub(crate) struct BranchTips(Vec<(bool, String, String)>);

impl BranchTips {
    pub(crate) fn of(checkout: &GitCheckout) -> Self {
        let list_args = [
            "for-each-ref",
            "--format=%(HEAD)%(refname) %(objectname)",
            "refs/heads",
            "refs/remotes",
        ];
        let lines = checkout.git().run(list_args).unwrap_or_default();
        let parse_tip = |line: &str| {
            let (name, commit) = line.get(1..)?.split_once(' ')?;
            Some((line.starts_with('*'), name.to_owned(), commit.to_owned()))
        };
        let mut tips: Vec<_> = lines.lines().filter_map(parse_tip).collect();
        let current_branch = tips.iter().find(|(is_current, ..)| *is_current);
        let head = current_branch.map(|(.., commit)| commit.clone());
        let head = head.or_else(|| checkout.git().resolve("HEAD"));
        tips.extend(head.map(|commit| (false, "HEAD".to_owned(), commit)));
        Self(tips)
    }

    /// Returns the commit of `HEAD`, or of a branch with this full name.
    pub(crate) fn commit_of(&self, reference: &str) -> Option<&String> {
        self.0.iter().find(|(_, name, _)| name == reference).map(|(.., commit)| commit)
    }

    /// Returns the commits of the branches that may take a worker's work: the current one, the one
    /// that it started from, the base of its pull request, theirs at each remote, and each remote's default.
    fn destination_commits(
        &self,
        origin: &WorktreeOrigin,
        base: Option<&str>,
        own: &[String],
    ) -> BTreeSet<String> {
        let current = self.0.iter().find(|(is_current, ..)| *is_current);
        let current_branch = current.and_then(|(_, name, _)| name.strip_prefix("refs/heads/"));
        let names: Vec<_> = [current_branch, origin.branch.as_deref(), base, Some("HEAD")]
            .into_iter()
            .flatten()
            .collect();

        let is_destination = |reference: &str| {
            let remote_branch =
                || Some(reference.strip_prefix("refs/remotes/")?.split_once('/')?.1);
            let name =
                reference.strip_prefix("refs/heads/").or_else(remote_branch).unwrap_or_default();
            names.contains(&name) && !own.iter().any(|own| own == name)
        };
        self.0
            .iter()
            .filter(|(_, name, _)| is_destination(name))
            .map(|(.., commit)| commit.clone())
            .collect()
    }
}

/// The last search of a worktree, which `status` would otherwise repeat.
#[derive(Serialize, Deserialize)]
struct MergedWorkSearch {
    tip: String,
    destinations: BTreeSet<String>,
    has_arrived: bool,
}

impl Worktree {
    /// Whether the work up to `tip` has arrived on a branch. `own` are the worker's branches.
    pub(crate) fn has_arrived(
        &self,
        origin: &WorktreeOrigin,
        tip: &str,
        own: &[String],
        branches: &BranchTips,
    ) -> bool {
        let pushed = self.push_record();
        if pushed.as_ref().is_some_and(|pushed| pushed.is_merged_up_to(tip)) {
            return true;
        }
        // The pushed branch only holds the work for its review.
        let own_branches =
            [own, &pushed.iter().map(|pushed| pushed.branch.clone()).collect::<Vec<_>>()].concat();
        let destinations = branches.destination_commits(
            origin,
            pushed.as_ref().map(|pushed| &*pushed.base),
            &own_branches,
        );
        let searched_commits = match self
            .read::<MergedWorkSearch>(WorktreeRecordFile::Arrival)
            .filter(|last| last.tip == tip)
        {
            Some(last) if last.destinations == destinations => return last.has_arrived,
            Some(last) if !last.has_arrived => last.destinations,
            _ => BTreeSet::new(),
        };

        let Some(start) = origin.start_commit(&self.checkout, tip) else { return false };
        let mut work_ranges = vec![[start, tip.to_owned()]];
        work_ranges.extend(
            pushed.iter().flat_map(|pushed| pushed.remote_work_ranges(tip, &self.checkout.git())),
        );
        let found = work_ranges.iter().map(|[before, after]| {
            self.search_arrival(before, after, &destinations, &searched_commits)
        });
        let search_results: Vec<_> = found.into_iter().collect();
        let has_arrived = search_results.iter().any(|search| matches!(search, Ok(true)));
        if !has_arrived && search_results.iter().any(Result::is_err) {
            return false;
        }
        // Without the record the next search only takes longer.
        let _ = self.write(
            WorktreeRecordFile::Arrival,
            &MergedWorkSearch { tip: tip.to_owned(), destinations, has_arrived },
        );
        has_arrived
    }

    /// Whether `commit` has the work between two commits, perhaps under other ids.
    pub(crate) fn is_work_in(&self, [before, after]: [&str; 2], commit: &str) -> bool {
        let destinations = BTreeSet::from([commit.to_owned()]);
        self.checkout.git().is_ancestor(after, commit)
            || self
                .search_arrival(before, after, &destinations, &BTreeSet::new())
                .unwrap_or_default()
    }

    /// Whether merging the work from `start` to `tip` changes nothing at a commit of `destinations`
    /// that `searched` lacks.
    pub(crate) fn search_arrival(
        &self,
        start: &str,
        tip: &str,
        destinations: &BTreeSet<String>,
        searched: &BTreeSet<String>,
    ) -> io::Result<bool> {
        let git = self.checkout.git();
        let changes = changes::between(&git, start, tip)?;
        if changes.is_empty() || destinations.is_empty() {
            return Ok(false);
        }

        let excluded: Vec<_> =
            searched.iter().map(String::as_str).chain([start]).map(|id| format!("^{id}")).collect();
        let list = [
            "--literal-pathspecs",
            "rev-list",
            "--ignore-missing",
            "--first-parent",
            "--reverse",
            "--no-commit-header",
            "--format=%H %T %P",
        ];
        let rev_list_args = list
            .into_iter()
            .chain(destinations.iter().chain(&excluded).map(String::as_str))
            .chain(["--"]);
        let paths = if changes.len() <= MOST_PATHS { &changes[..] } else { &[] };
        let paths = paths.iter().map(|change| change.path.as_os_str());
        let candidates = git.run(rev_list_args.map(AsRef::as_ref).chain(paths))?;
        if candidates.is_empty() {
            return Ok(false);
        }

        let git = self.git_without_drivers(start)?;
        let has_work = |commit: &str, tree: &str| {
            trial_merge::merge_trees(&git, start, commit, tip)
                .map(|merged| merged.is_ok_and(|merged| merged == tree))
        };
        for line in candidates.lines().take(MOST_COMMITS) {
            let [commit, tree, ref parents @ ..] = line.split_whitespace().collect::<Vec<_>>()[..]
            else {
                continue;
            };
            if !has_work(commit, tree)? {
                continue;
            }

            // On a branch from before `start`, undoing a later commit changes nothing either.
            let parent = parents
                .first()
                .and_then(|parent| Some((parent, git.resolve(&format!("{parent}^{{tree}}"))?)));
            if git.is_ancestor(start, commit)
                || parent
                    .map_or(Ok(false), |(parent, tree)| has_work(parent, &tree).map(|had| !had))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
