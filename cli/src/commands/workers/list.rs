//! `messaging workers list`.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;

use messaging_actions::namesakes::WorkerNamesakes;
use messaging_actions::worker_rows::{WorkerRow, WorkerRowSource};
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::methods::activity::Activities;
use messaging_ipc::methods::worker::{ListWorkers, Workers};
use messaging_ipc::shapes::Worker;
use messaging_worker::{
    RepositoryCache, WorkReviewFacts, WorkerAwaitingReview, WorkerRunRecord, WorkerStage,
};
use serde::Serialize;
use serde_json::json;

use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::text::{self, fence_worker_text};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{self, CliOutput};

/// A worker in the JSON list.
#[derive(Serialize)]
struct WorkerListJsonRow<'a> {
    #[serde(flatten)]
    worker: &'a Worker,
    stage: WorkerStage,
    /// The command that moves an ended worker on.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    #[serde(flatten)]
    facts: Option<&'a WorkReviewFacts>,
}

/// Lists the running workers or all, and then the ended ones that wait.
pub(super) async fn run(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    all: bool,
) -> Result<CliOutput, CliError> {
    let list_params = ListWorkers { key: caller.key.clone(), all: true };
    let Workers { mut workers, omitted, .. } =
        caller.link.call::<call::WorkerList>(&list_params).await?;
    let omitted = if all { omitted } else { None };
    let mut awaiting_review = WorkerAwaitingReview::all(&context.socket_location()?, &workers);
    let is_agent = context.caller().is_agent();
    awaiting_review.retain(|ended| {
        !is_agent || workers.iter().any(|own| own.task == ended.record.worker.task)
    });
    if is_agent {
        let mut cache = RepositoryCache::default();
        for ended in &mut awaiting_review {
            ended.facts = WorkReviewFacts::of(&ended.record, ended.stage, true, &mut cache);
        }
    }
    // JSON keeps each worker's own name.
    let ended_workers: Vec<_> =
        awaiting_review.iter().map(|ended| ended.record.worker.clone()).collect();
    let namesakes = WorkerNamesakes::new(context.socket_location()?, workers.clone(), !is_agent);
    for ended in &mut awaiting_review {
        namesakes.rename_for_display(&mut ended.record);
    }
    workers.retain(|worker| all || worker.result.is_none());

    let activities = caller.activities().await;
    let stages = caller.stages(&workers, &activities);
    let json_rows = workers.iter().zip(&stages).map(|(worker, &stage)| WorkerListJsonRow {
        worker,
        stage,
        next: None,
        facts: None,
    });
    let ended =
        awaiting_review.iter().zip(&ended_workers).map(|(ended, worker)| WorkerListJsonRow {
            worker,
            stage: ended.stage,
            next: Some(next_command(ended)),
            facts: Some(&ended.facts),
        });
    let mut json = json!({"workers": json_rows.into_iter().collect::<Vec<_>>(), "waiting": ended.into_iter().collect::<Vec<_>>()});
    if let Some(omitted) = omitted {
        json["omitted"] = omitted.into();
    }

    let report = if context.screen.tty && !(workers.is_empty() && awaiting_review.is_empty()) {
        let socket_location = context.socket_location()?;
        let records =
            workers.iter().map(|worker| WorkerRunRecord::of(&socket_location, worker.clone()));
        let records: Vec<_> = records.zip(stages).collect();
        let table = render::workers::table_with_usage(
            &context.screen,
            &rows(&records, &awaiting_review, &activities),
        );
        match awaiting_review.iter().find(|ended| !ended.facts.in_review) {
            Some(first) => {
                CliOutput::new(json, table).with_note(format!("Next: {}", next_command(first)))
            }
            None => CliOutput::new(json, table),
        }
    } else {
        let report = CliOutput::new(json, text::piped_table(&context.screen, &workers));
        let lines: Vec<_> =
            awaiting_review.iter().map(|ended| describe_waiting_worker(context, ended)).collect();
        if lines.is_empty() { report } else { report.with_note(lines.join("\n")) }
    };

    let mut report = text::with_answers(context, report, &workers, activities);
    if let Some(omitted) = omitted {
        let shown_count = workers.len() as u64;
        let note =
            format!("These are the latest {shown_count} of {} workers.", shown_count + omitted);
        report.note = Some(report.note.map_or(note.clone(), |other| format!("{other}\n{note}")));
    }
    Ok(report)
}

/// Builds one row for each worker, from its last run.
fn rows(
    listed: &[(WorkerRunRecord, WorkerStage)],
    waiting: &[WorkerAwaitingReview],
    reported: &Activities,
) -> Vec<WorkerRow> {
    let records =
        listed.iter().map(|(record, _)| record).chain(waiting.iter().map(|ended| &ended.record));
    let continued_tasks = records.flat_map(|record| &record.earlier).map(|run| run.task);
    let covered_tasks: BTreeSet<_> =
        continued_tasks.chain(waiting.iter().map(|ended| ended.record.worker.task)).collect();

    let others = listed.iter().filter(|(record, _)| !covered_tasks.contains(&record.worker.task));
    let other_rows = others.map(|(record, stage)| {
        let activity = reported.activities.get(&record.worker.name);
        let activity = if record.worker.result.is_none() { activity } else { None };
        WorkerRowSource { record, stage: *stage, activity, waiting: None }
    });
    WorkerRow::build_rows(other_rows.chain(waiting.iter().map(WorkerRowSource::from)).collect())
}

fn next_command(ended: &WorkerAwaitingReview) -> String {
    format!("messaging {}", ended.next_command())
}

/// Describes a waiting worker for a script or a model.
fn describe_waiting_worker(context: &CliContext, ended: &WorkerAwaitingReview) -> String {
    // A model gets a report only inside a fence, from `workers show`.
    let report = if context.caller().is_agent() {
        String::new()
    } else {
        format!(": {}", one_line(&ended.report(), 200))
    };
    let name = ended.record.handle();
    let step = match ended.facts.request_link_or_branch() {
        Some(link) if ended.facts.in_review => {
            fence_worker_text(context, name.as_str(), &one_line(&link, 2_000))
        }
        _ => format!("Next: {}", next_command(ended)),
    };
    format!("{name} ({}){report}\n  {step}", ended.label())
}
