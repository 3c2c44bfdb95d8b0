//! Finds how far each worker is from being merged or discarded.
//! Spec: §11 "Workers"

use std::path::Path;

use messaging_client::Place;
use messaging_ipc::shapes::{EndReason, Worker, WorkerResult, WorkerState};
use serde::{Deserialize, Serialize};

use super::{
    CheckState, PushedBranch, RepositoryCache, WorkerRecordFolder, WorkerRunRecord, Worktree,
    WorktreeMergeStatus,
};

/// A step in a worker's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkerStage {
    /// It runs.
    Working,
    /// A permission prompt waits.
    NeedsYou,
    /// It has ended with unmerged work.
    ToReview,
    /// A merge conflicted, or it left a conflict open.
    Conflict,
    /// Its keeper was lost.
    Interrupted,
    /// It has ended with nothing to merge.
    Done,
    /// Its work is on one of the person's branches.
    Merged,
    /// Its unmerged work was deleted.
    Discarded,
}

/// What the person does next with a worker that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkerNextStep {
    /// Merge its branch.
    Merge,
    /// Let it repair a conflict or a failed check, and then merge.
    ResolveMerge,
    /// Open or update its pull request.
    PullRequest,
    /// Let it repair its pull request.
    ResolvePullRequest,
    /// Resume its conversation.
    Continue,
    /// Remove it, because it has no branch.
    Clean,
}

impl WorkerStage {
    /// Returns the words that every view shows.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Working => "working",
            Self::NeedsYou => "needs you",
            Self::ToReview => "to review",
            Self::Conflict => "conflict",
            Self::Interrupted => "interrupted",
            Self::Done => "done",
            Self::Merged => "merged",
            Self::Discarded => "discarded",
        }
    }

    /// Returns those words for a worker, and says so if it failed with work left.
    #[must_use]
    pub fn label(self, worker: &Worker) -> String {
        match failure_description(worker) {
            Some(_) if matches!(self, Self::ToReview | Self::Conflict) => {
                format!("failed, {}", self.as_str())
            }
            _ => self.as_str().to_owned(),
        }
    }

    /// Returns the stage of each run. A running one is `Working`, because only the daemon knows its prompts.
    #[must_use]
    pub fn of(records: &[WorkerRunRecord]) -> Vec<Self> {
        // A run that was continued shares its worktree with the next.
        let is_last = |record: &WorkerRunRecord| {
            record.worker.result.is_some() && record.outcome != Some(Self::Done)
        };
        let worktrees: Vec<_> =
            records.iter().map(|record| is_last(record).then(|| record.worktree())?).collect();
        let existing_worktrees: Vec<_> = worktrees.iter().flatten().cloned().collect();
        let mut merge_statuses = Worktree::merge_statuses(&existing_worktrees).into_iter();

        let stage_of = |(record, worktree): (&WorkerRunRecord, Option<Worktree>)| {
            let Some(result) = &record.worker.result else { return Self::Working };
            let has_work_left = worktree.is_some() || record.worker.branch.is_none();
            let is_lost = result.reason == EndReason::Lost && has_work_left;
            match (worktree.and_then(|_| merge_statuses.next()), record.outcome) {
                (Some(WorktreeMergeStatus::Conflict), _) => Self::Conflict,
                (_, None) if is_lost => Self::Interrupted,
                (Some(WorktreeMergeStatus::Unmerged), _) => Self::ToReview,
                (Some(WorktreeMergeStatus::Unreachable), None)
                    if record.observed.files.total > 0 =>
                {
                    Self::ToReview
                }
                (None, None) if record.has_moved_checkout() => Self::ToReview,
                // The branch does not show this work.
                (Some(WorktreeMergeStatus::Nothing), None) if record.observed.outside.total > 0 => {
                    Self::ToReview
                }
                (Some(_), None) if record.observed.error.is_some() => Self::ToReview,
                (Some(WorktreeMergeStatus::Merged), _) => Self::Merged,
                (_, outcome) => outcome.unwrap_or(Self::Done),
            }
        };
        records.iter().zip(worktrees).map(stage_of).collect()
    }
}

/// Says how a worker failed, unless it runs, succeeded, was stopped or was lost.
#[must_use]
pub fn failure_description(worker: &Worker) -> Option<String> {
    let result = worker.result.as_ref()?;
    let has_failed =
        result.exit != Some(0) && !matches!(result.reason, EndReason::Stopped | EndReason::Lost);
    (has_failed || result.reason == EndReason::Limit)
        .then(|| format!("Failed: it {}.", result.summary()))
}

/// What is known of unmerged work, besides its stage.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkReviewFacts {
    /// The state of its last check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<CheckState>,
    /// The end of that check's output, if it has failed.
    #[serde(skip)]
    pub check_output: Option<String>,
    /// The branch that was pushed for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pull_request: Option<PushedBranch>,
    /// Whether that branch has all the work, so that it waits for its reviewers and not for the person.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub in_review: bool,
    /// Whether that branch conflicts with its base, as of the last fetch.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub request_conflicts: bool,
}

impl WorkReviewFacts {
    /// Reads them for a run in this stage, as they count for the person or for an agent.
    #[must_use]
    pub fn of(
        record: &WorkerRunRecord,
        stage: WorkerStage,
        is_agent: bool,
        cache: &mut RepositoryCache,
    ) -> Self {
        let is_unmerged = matches!(stage, WorkerStage::ToReview | WorkerStage::Conflict);
        let Some(worktree) = is_unmerged.then(|| record.worktree()).flatten() else {
            return Self::default();
        };

        let current_dir = std::env::current_dir().unwrap_or_default();
        let (check, outcome) = worktree.last_check_cached(&current_dir, is_agent, cache).unzip();
        let has_failed = check == Some(CheckState::Failed);
        let pushed = worktree.pushed_state(cache);
        let is_current = stage == WorkerStage::ToReview
            && pushed.as_ref().is_some_and(|pushed| pushed.is_current);
        let request_conflicts = pushed.as_ref().is_some_and(|pushed| pushed.has_conflict);
        Self {
            check_output: if has_failed { outcome.map(|failed| failed.output) } else { None },
            // A request's check ran on the remote's branch, which the person's may trail.
            check: check.filter(|state| !is_current || *state != CheckState::OutOfDate),
            in_review: is_current && !has_failed && !request_conflicts,
            request_conflicts,
            pull_request: pushed.map(|pushed| pushed.branch),
        }
    }

    /// Splits a failed check's output into its earlier lines, and the last ones, which usually name the cause.
    #[must_use]
    pub fn check_output_parts(&self) -> Option<(&str, &str)> {
        // They must fit a small terminal's pane, also if they wrap.
        const ROWS: usize = 10;
        const COLUMNS: usize = 60;
        let output = self.check_output.as_ref()?.trim_end();

        let mut start = output.len();
        let mut rows = 0;
        for line in output.split_inclusive('\n').rev() {
            rows += line.chars().count().div_ceil(COLUMNS);
            if rows > ROWS && start < output.len() {
                break;
            }
            start -= line.len();
        }
        output.split_at_checked(start)
    }

    /// Returns the link of its pull request, or else the name of its pushed branch.
    #[must_use]
    pub fn request_link_or_branch(&self) -> Option<String> {
        let PushedBranch { remote, branch, url, .. } = self.pull_request.as_ref()?;
        Some(url.clone().unwrap_or_else(|| format!("{remote}/{branch}")))
    }
}

/// A worker that has ended, and waits for the person or for the reviewers of its pull request.
#[derive(Clone, Debug)]
pub struct WorkerAwaitingReview {
    /// Its last run.
    pub record: WorkerRunRecord,
    /// `ToReview`, `Conflict` or `Interrupted`.
    pub stage: WorkerStage,
    /// Whether a part of its work may be in the checkout.
    pub is_half_merged: bool,
    /// Its check and its pull request, as they count for the person.
    pub facts: WorkReviewFacts,
}

impl WorkerAwaitingReview {
    /// Lists them, oldest first. `known` are the daemon's workers, with all that run.
    #[must_use]
    pub fn all(place: &Place, known: &[Worker]) -> Vec<Self> {
        let mut records: Vec<_> = WorkerRecordFolder::Open
            .records(place)
            .into_iter()
            .map(|record| match known.iter().find(|worker| worker.task == record.worker.task) {
                Some(worker) => record.updated_from_daemon(worker.clone()),
                None => record.mark_lost_if_orphaned(),
            })
            .collect();
        records.extend(reconstruct_records(place, known, &records));

        // A new run exists a moment before its record.
        let is_continued = |old: &Worker| {
            known
                .iter()
                .any(|new| new.task > old.task && new.name == old.name && new.cwd == old.cwd)
        };
        records.retain(|record| record.worker.result.is_some() && !is_continued(&record.worker));

        let mut cache = RepositoryCache::default();
        let stages_and_records = WorkerStage::of(&records).into_iter().zip(records);
        stages_and_records
            .filter(|(stage, _)| {
                matches!(
                    stage,
                    WorkerStage::ToReview | WorkerStage::Conflict | WorkerStage::Interrupted
                )
            })
            .map(|(stage, record)| {
                let is_half_merged =
                    record.worktree().is_some_and(|worktree| worktree.is_half_merged());
                Self {
                    facts: WorkReviewFacts::of(&record, stage, false, &mut cache),
                    record,
                    stage,
                    is_half_merged,
                }
            })
            .collect()
    }

    /// Returns its record's report, unless its merge has stopped halfway.
    #[must_use]
    pub fn report(&self) -> String {
        if self.is_half_merged {
            return "Its merge has not finished. Merge again before you commit.".to_owned();
        }
        self.record.report()
    }

    /// Returns its stage in words, with the state of its check.
    #[must_use]
    pub fn label(&self) -> String {
        let stage = if self.facts.in_review {
            "in review".to_owned()
        } else if self.facts.request_conflicts {
            "its request conflicts".to_owned()
        } else {
            self.stage.label(&self.record.worker)
        };
        self.facts
            .check
            .iter()
            .fold(stage, |stage, check| format!("{stage}, check {}", check.as_str()))
    }

    /// Returns the arguments of the `messaging` command that moves it on.
    #[must_use]
    pub fn next_command(&self) -> String {
        let name = self.record.handle();
        match self.next_step() {
            WorkerNextStep::Merge => format!("merge {name}"),
            WorkerNextStep::ResolveMerge => format!("merge {name} --resolve"),
            WorkerNextStep::PullRequest => format!("pr {name}"),
            WorkerNextStep::ResolvePullRequest => format!("pr {name} --resolve"),
            WorkerNextStep::Continue => format!("send me/{name} \"Continue.\""),
            WorkerNextStep::Clean => format!("workers clean {name}"),
        }
    }

    /// Chooses what moves it on.
    #[must_use]
    pub fn next_step(&self) -> WorkerNextStep {
        let worker = &self.record.worker;
        let has_open_merge =
            || self.record.worktree().is_some_and(|tree| tree.merge_head().is_some());
        let failed_on_remote = || self.record.worktree()?.remote_of_failed_check(false);
        let is_for_request = self.facts.pull_request.is_some()
            || (self.facts.check.is_some() && failed_on_remote().is_some());
        let (deliver, resolve) = if is_for_request {
            (WorkerNextStep::PullRequest, WorkerNextStep::ResolvePullRequest)
        } else {
            (WorkerNextStep::Merge, WorkerNextStep::ResolveMerge)
        };

        match self.stage {
            // Only the person can resolve the marked conflict of a plain command.
            WorkerStage::Conflict if worker.harness.is_none() && has_open_merge() => deliver,
            _ if self.facts.request_conflicts => WorkerNextStep::ResolvePullRequest,
            WorkerStage::Conflict => WorkerNextStep::ResolveMerge,
            WorkerStage::Interrupted if worker.conversation.is_some() => WorkerNextStep::Continue,
            _ if self.facts.check == Some(CheckState::Failed) => resolve,
            _ if is_for_request || worker.branch.is_some() => deliver,
            _ => WorkerNextStep::Clean,
        }
    }
}

impl WorkerRunRecord {
    /// Returns its last report, or else its title. That of a failed worker says so first.
    #[must_use]
    pub fn report(&self) -> String {
        let worker = &self.worker;
        let texts = worker.result.iter().flat_map(|result| [&result.output, &result.stderr]);
        let text = texts
            .chain([&worker.title])
            .map(|text| text.as_untrusted().trim())
            .find(|text| !text.is_empty());
        failure_description(worker).as_deref().into_iter().chain(text).collect::<Vec<_>>().join(" ")
    }

    /// Whether it has work in a checkout that has moved together with its worktree.
    #[must_use]
    pub fn has_moved_checkout(&self) -> bool {
        let has_moved = self.checkout.as_deref().is_some_and(messaging_runtime::files::is_gone);
        has_moved
            && self.outcome.is_none()
            && self.observed.files.total > 0
            && self.worktree().is_none()
    }

    /// Gives a run the result `lost` if its keeper has ended without one.
    pub(super) fn mark_lost_if_orphaned(mut self) -> Self {
        if self.worker.result.is_none() && !self.keeper.is_some_and(|keeper| keeper.is_running()) {
            self.worker.state = WorkerState::Ended;
            self.worker.result = Some(WorkerResult {
                held: Vec::new(),
                reason: EndReason::Lost,
                exit: None,
                signal: None,
                output: "".into(),
                stderr: "".into(),
                cut: false,
                unread: Vec::new(),
                ended_at: self.worker.started_at,
                branch: self.worker.branch.clone(),
            });
        }
        self
    }
}

/// Records the last run in each worktree that has none, such as an earlier version's.
fn reconstruct_records(
    place: &Place,
    known: &[Worker],
    open: &[WorkerRunRecord],
) -> Vec<WorkerRunRecord> {
    let record = |worker: &Worker| {
        let later_runs = || known.iter().filter(|other| other.task > worker.task);
        let is_last = later_runs().all(|other| other.cwd != worker.cwd)
            && !open
                .iter()
                .any(|run| run.worker.cwd == worker.cwd && run.worker.task >= worker.task);
        if !is_last || !Path::new(worker.cwd.as_ref()?).exists() {
            return None;
        }

        let mut record = WorkerRunRecord::of(place, worker.clone());
        record.checkout = Some(record.worktree()?.checkout().to_owned());
        record.is_shadowed = later_runs().any(|other| other.name == worker.name);
        // The worker is listed even if the home is read-only.
        let _ = record.record_start(place);
        Some(record)
    };
    known
        .iter()
        .filter(|worker| worker.result.is_some() && worker.branch.is_some())
        .filter_map(record)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_checks_output_is_shorter_if_its_lines_wrap() {
        for (width, lines) in [(10, 10), (110, 5), (2_000, 1)] {
            let output = format!("{}\n", "é".repeat(width)).repeat(20);
            let facts =
                WorkReviewFacts { check_output: Some(output), ..WorkReviewFacts::default() };

            let (earlier, last) = facts.check_output_parts().unwrap();
            assert_eq!([earlier.lines().count(), last.lines().count()], [20 - lines, lines]);
        }
    }
}
