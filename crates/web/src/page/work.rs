//! Shows an ended worker's work, and checks, merges, pushes or discards exactly what was shown.

use messaging_actions::ActionError;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::review::{
    CHANGED, WorkerReviewOutcome, WorkerReviewStep, WorkerReviewer, discard_question,
};
use messaging_actions::worker_rows::WorkerRowSource;
use messaging_actions::workers::run_blocking;
use messaging_client::{Client, Place};
use messaging_core::ids::Ulid;
use messaging_ipc::scalars::SessionKey;
use messaging_worker::{
    WorkDiff, WorkerAwaitingReview, WorkerChangesRevision, WorkerRunRecord, WorkerStage,
    abbreviate_list,
};
use serde::{Deserialize, Serialize};

use super::{
    WebAction, WebActionResponse, WebButton, WebCard, WebColorTone, WebDetailTarget, WebDetailView,
    diff, markdown, rows, spelling,
};

/// How much of a diff is shown.
const DIFF_BYTES: usize = 1_000_000;
const CUT: &str = "The diff is cut at 1 MB, so merge or discard this work on the computer";
/// How much of a report is shown in the list.
const REPORT_COLUMNS: usize = 280;

/// What a browser can do with an ended worker. Each revision is the one that the page showed.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum WebReviewAction {
    /// Continues the worker with the text.
    Change,
    /// Asks the question of a merge.
    PlanMerge(WorkerChangesRevision),
    /// Merges, with the commit and the question that were confirmed.
    Merge(WorkerChangesRevision, [String; 2]),
    /// Runs the person's own check. A browser cannot choose a command.
    Check(WorkerChangesRevision),
    /// Asks the question of a pull request.
    PlanPullRequest(WorkerChangesRevision),
    /// Pushes and opens it, with the commit and the question that were confirmed.
    PullRequest(WorkerChangesRevision, [String; 2]),
    /// Hands a conflict or a failed check back to the worker.
    Resolve,
    /// Deletes the work. A worker without a worktree has no revision.
    Discard(Option<WorkerChangesRevision>),
}

/// Builds a worker's card for "Needs you".
pub(super) fn summary_card(waiting: &WorkerAwaitingReview) -> WebCard {
    let detail_target = Some(WebDetailTarget::Review(waiting.record.worker.task));
    WebCard {
        open: detail_target,
        ..card(
            waiting,
            &messaging_actions::text::truncate_to_width(&waiting.report(), REPORT_COLUMNS),
        )
    }
}

fn card(waiting: &WorkerAwaitingReview, report: &str) -> WebCard {
    let WorkerAwaitingReview { record, facts, .. } = waiting;
    let unfinished = record.worker.result.as_ref().filter(|result| result.exit != Some(0));
    let unfinished_warning = unfinished
        .map(|result| format!("The worker {}, so its work may be unfinished.", result.summary()));
    // Only a model writes Markdown.
    let is_prose = record.worker.conversation.is_some();
    let (state, tone) = WorkerRowSource::from(waiting).state();

    WebCard {
        id: record.worker.task.to_string(),
        tag: rows::state_badge(state, tone),
        title: format!("{}: {}", record.handle(), record.worker.title.one_line(120)),
        at: record.worker.result.as_ref().map(|result| result.ended_at),
        texts: vec![(
            String::new(),
            if is_prose { markdown::parse(report) } else { report.into() },
        )],
        facts: [
            ("Check", facts.check.map(|check| check.as_str().to_owned())),
            ("Request", facts.request_link_or_branch()),
        ]
        .into_iter()
        .filter_map(|(label, value)| Some((label, value?)))
        .collect(),
        warnings: unfinished_warning.into_iter().collect::<Vec<_>>(),
        ..WebCard::default()
    }
}

/// Loads a worker's report and diff.
pub(super) async fn load(overview: &DeviceOverview, task: Ulid) -> WebDetailView {
    let mut detail = WebDetailView { title: "Review".to_owned(), ..WebDetailView::default() };
    let Some(pending_review) = overview.worker_awaiting_review(task) else {
        let title = "This work no longer waits for you.".to_owned();
        return WebDetailView { head: Some(WebCard { title, ..WebCard::default() }), ..detail };
    };
    let record = &pending_review.record;
    let mut header_card = card(pending_review, &pending_review.report());
    header_card.facts.extend(
        record
            .checkout
            .iter()
            .map(|path| ("Folder", spelling::abbreviate_home_paths(&path.to_string_lossy()))),
    );
    header_card.warnings.extend(warnings(record));
    for run in record.earlier.iter().rev().filter(|run| !run.report.is_empty()) {
        header_card.texts.push((
            "Report of an earlier run".to_owned(),
            markdown::parse(run.report.as_untrusted()),
        ));
    }
    if let Some((earlier, last)) = pending_review.facts.check_output_parts() {
        header_card.texts.insert(0, ("The check failed".to_owned(), last.into()));
        header_card.texts.extend(
            (!earlier.is_empty())
                .then(|| ("Earlier output of the check".to_owned(), earlier.into())),
        );
    }

    if record.resumable_folder().is_ok() {
        let change = button("Ask for a change", task, WebReviewAction::Change, WebColorTone::Plain);
        let change_button =
            change.with_confirmation(format!("What should {} change?", record.handle()));
        detail.verdicts.push(WebButton { input: Some("Your message"), ..change_button });
    }
    match preview(record).await {
        Err(failure) => {
            header_card.warnings.push(format!("The diff cannot be read: {}.", failure.why))
        }
        Ok(None) => detail.verdicts.insert(0, discard_button(record, None)),
        Ok(Some((revision, WorkDiff { bytes: patch, unshown }))) => {
            header_card.warnings.extend(unshown);
            let truncated_patch = patch.get(..DIFF_BYTES).unwrap_or(&patch);
            detail.files = diff::split_by_file(&String::from_utf8_lossy(truncated_patch));
            header_card.facts.push(("Commit", describe_revision(&revision)));

            if patch.len() > DIFF_BYTES {
                header_card.warnings.push(format!("{CUT}."));
            } else {
                detail.verdicts.insert(0, discard_button(record, Some(revision.clone())));
                detail.verdicts.extend(next_buttons(pending_review, revision).await);
            }
        }
    }
    WebDetailView { head: Some(header_card), ..detail }
}

/// Returns the buttons that move the work on. The main one is the last.
async fn next_buttons(
    waiting: &WorkerAwaitingReview,
    revision: WorkerChangesRevision,
) -> Vec<WebButton> {
    let WorkerAwaitingReview { record, stage, facts, .. } = waiting;
    let worktree = record.worktree();
    let check_and_remote = run_blocking(move || {
        Ok(worktree.map(|worktree| (worktree.has_check(), worktree.has_remote())))
    });
    let (has_check, has_remote) = check_and_remote.await.ok().flatten().unwrap_or_default();
    let is_resumable = record.resumable_folder().is_ok();
    let needs_fix = facts.check_output.is_some() || facts.request_conflicts;

    // A plan finds out whether the conflict still exists, and asks accordingly.
    let merge_label =
        if *stage == WorkerStage::Conflict && is_resumable { "Resolve" } else { "Merge" };
    let merge_tone = if needs_fix { WebColorTone::Plain } else { WebColorTone::Good };
    let candidate_buttons = [
        (has_check, "Check", WebReviewAction::Check(revision.clone()), WebColorTone::Plain),
        (
            has_remote,
            "Pull request",
            WebReviewAction::PlanPullRequest(revision.clone()),
            WebColorTone::Plain,
        ),
        (true, merge_label, WebReviewAction::PlanMerge(revision), merge_tone),
        (needs_fix && is_resumable, "Hand back", WebReviewAction::Resolve, WebColorTone::Good),
    ];
    let offered_buttons = candidate_buttons.into_iter().filter(|(is_offered, ..)| *is_offered);
    offered_buttons
        .map(|(_, label, action, tone)| button(label, record.worker.task, action, tone))
        .collect()
}

/// Lists what the report or the diff leaves out.
fn warnings(
    WorkerRunRecord { worker, observed, .. }: &WorkerRunRecord,
) -> impl Iterator<Item = String> {
    let outside: Vec<_> = observed.outside.items.iter().map(|name| name.as_str()).collect();
    let outside = format!(
        "These changes are not on the branch, so they are neither shown nor merged: {}.",
        abbreviate_list(&outside)
    );
    let candidate_warnings = [
        (worker.result.as_ref().is_some_and(|result| result.cut), "The report is cut."),
        (observed.outside.total > 0, &outside),
        (observed.error.is_some(), "Git failed when the worker ended, so work may be missing."),
    ];
    candidate_warnings.map(|(applies, text)| applies.then(|| text.to_owned())).into_iter().flatten()
}

fn button(
    label: &'static str,
    task: Ulid,
    verdict: WebReviewAction,
    tone: WebColorTone,
) -> WebButton {
    WebButton::new(label, WebAction::Review(task, Box::new(verdict)), tone)
}

fn discard_button(record: &WorkerRunRecord, revision: Option<WorkerChangesRevision>) -> WebButton {
    let commit_note =
        revision.as_ref().map(|revision| format!("\nCommit {}.", describe_revision(revision)));
    button("Discard", record.worker.task, WebReviewAction::Discard(revision), WebColorTone::Bad)
        .with_confirmation(discard_question(record) + &commit_note.unwrap_or_default())
}

fn describe_revision(WorkerChangesRevision { commit, into, .. }: &WorkerChangesRevision) -> String {
    format!("{commit:.10}, for {}", into.as_deref().unwrap_or("no branch"))
}

async fn preview(
    record: &WorkerRunRecord,
) -> Result<Option<(WorkerChangesRevision, WorkDiff)>, ActionError> {
    let record = record.clone();
    Ok(run_blocking(move || record.worktree().map(|worktree| worktree.preview()).transpose())
        .await?)
}

/// Refuses work that differs from what was shown, or that cannot have been shown whole.
async fn require_unchanged(
    record: &WorkerRunRecord,
    shown: Option<&WorkerChangesRevision>,
) -> Result<(), ActionError> {
    match preview(record).await? {
        now if now.as_ref().map(|(revision, _)| revision) != shown => {
            Err(ActionError::new(CHANGED))
        }
        Some((_, diff)) if diff.bytes.len() > DIFF_BYTES => Err(ActionError::new(CUT)),
        _ => Ok(()),
    }
}

impl WebReviewAction {
    /// Performs it in the checkout that the worker was started from.
    pub(super) async fn run(
        self,
        client: &Client,
        key: SessionKey,
        place: Place,
        task: Ulid,
        text: String,
    ) -> Result<WebActionResponse, ActionError> {
        let mut reviewer =
            WorkerReviewer { client, key, place, here: Default::default(), is_terminal: false };
        let record = reviewer.last_run(task).await?;
        let name = record.handle();
        reviewer.here =
            record.worktree().map(|worktree| worktree.checkout().to_owned()).unwrap_or_default();

        match &self {
            Self::Change | Self::Resolve => {}
            Self::Discard(revision) => require_unchanged(&record, revision.as_ref()).await?,
            Self::PlanMerge(revision)
            | Self::Merge(revision, _)
            | Self::Check(revision)
            | Self::PlanPullRequest(revision)
            | Self::PullRequest(revision, _) => require_unchanged(&record, Some(revision)).await?,
        }
        let step = match &self {
            Self::Change if text.trim().is_empty() => {
                return Err(ActionError::new("the text is empty"));
            }
            Self::Change => WorkerReviewStep::Write(name.clone(), text),
            Self::Resolve => WorkerReviewStep::Resolve(task),
            Self::PlanMerge(_) => WorkerReviewStep::PlanMerge(task),
            Self::Merge(_, shown) => WorkerReviewStep::Merge { task, shown: shown.clone() },
            Self::Check(_) => WorkerReviewStep::Check(task),
            Self::PlanPullRequest(_) => WorkerReviewStep::PlanPullRequest(task),
            Self::PullRequest(_, shown) => WorkerReviewStep::PullRequest {
                task,
                shown: shown.clone(),
                accepted: String::new(),
            },
            Self::Discard(_) => WorkerReviewStep::Discard(task),
        };

        let next_action = match (reviewer.run(step).await?, self) {
            (WorkerReviewOutcome::Done(text), _) => {
                return Ok(WebActionResponse::Done(spelling::abbreviate_home_paths(&text)));
            }
            (
                WorkerReviewOutcome::Ask(question, WorkerReviewStep::Merge { shown, .. }),
                Self::PlanMerge(mut revision),
            ) => {
                // The plan has committed any files that were shown uncommitted.
                revision.commit.clone_from(&shown[0]);
                let question = format!("{question}\nCommit {}.", describe_revision(&revision));
                button("Merge", task, Self::Merge(revision, shown), WebColorTone::Good)
                    .with_confirmation(question)
            }
            (
                WorkerReviewOutcome::Ask(question, WorkerReviewStep::PullRequest { shown, .. }),
                Self::PlanPullRequest(mut revision),
            ) => {
                revision.commit.clone_from(&shown[0]);
                button("Push", task, Self::PullRequest(revision, shown), WebColorTone::Good)
                    .with_confirmation(question)
            }
            (WorkerReviewOutcome::Ask(_, WorkerReviewStep::Resolve(_)), _)
                if record.resumable_folder().is_err() =>
            {
                return Err(ActionError::new(format!(
                    "the work conflicts with yours, and {name} cannot be continued: run `messaging merge {name} --resolve` on the computer"
                )));
            }
            (WorkerReviewOutcome::Ask(question, WorkerReviewStep::Resolve(_)), _) => {
                button("Resolve", task, Self::Resolve, WebColorTone::Good)
                    .with_confirmation(question)
            }
            // A restart would run a recorded command, with the daemon's environment.
            (WorkerReviewOutcome::Ask(..), verdict) => {
                let command = match verdict {
                    Self::Resolve => format!("merge {name} --resolve"),
                    _ => format!("send me/{name} TEXT"),
                };
                return Err(ActionError::new(format!(
                    "only the computer can start {name} again: run `messaging {command}` there"
                )));
            }
        };
        Ok(WebActionResponse::Ask(next_action))
    }
}
