//! `messaging workers list`.
//! Spec: §11 "Workers"

use messaging_core::peer_text::one_line;
use messaging_ipc::latest::{Workers, call};
use messaging_ipc::params::worker::ListWorkers;
use messaging_ipc::shapes::Worker;
use messaging_worker::{WorkReviewFacts, WorkerAwaitingReview, WorkerStage};
use serde::Serialize;
use serde_json::json;

use super::review::fenced;
use super::{WorkerApiClient, text};
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::CliOutput;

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
    let list = ListWorkers { key: caller.key.clone(), all: true };
    let Workers { mut workers, omitted, .. } = caller.link.call::<call::WorkerList>(&list).await?;
    let omitted = if all { omitted } else { None };
    let mut waiting = WorkerAwaitingReview::all(&context.place()?, &workers);
    let is_agent = context.caller().is_agent();
    waiting.retain(|ended| {
        !is_agent || workers.iter().any(|own| own.task == ended.record.worker.task)
    });
    if is_agent {
        waiting
            .iter_mut()
            .for_each(|ended| ended.facts = WorkReviewFacts::of(&ended.record, ended.stage, true));
    }
    workers.retain(|worker| all || worker.result.is_none());

    let activities = caller.activities().await;
    let stages = caller.stages(&workers, &activities);
    let next = |ended: &WorkerAwaitingReview| format!("messaging {}", ended.next_step());
    let listed = workers.iter().zip(&stages).map(|(worker, &stage)| WorkerListJsonRow {
        worker,
        stage,
        next: None,
        facts: None,
    });
    let ended = waiting.iter().map(|ended| WorkerListJsonRow {
        worker: &ended.record.worker,
        stage: ended.stage,
        next: Some(next(ended)),
        facts: Some(&ended.facts),
    });
    let mut json = json!({"workers": Vec::from_iter(listed), "waiting": Vec::from_iter(ended)});
    if let Some(omitted) = omitted {
        json["omitted"] = omitted.into();
    }

    let lines = waiting.iter().map(|ended| {
        // A model gets a report only inside a fence, from `workers show`.
        let report =
            if is_agent { String::new() } else { format!(": {}", one_line(&ended.report(), 200)) };
        let name = ended.record.handle();
        let step = match ended.facts.link() {
            Some(link) if ended.facts.in_review => {
                fenced(context, name.as_str(), &one_line(&link, 2_000))
            }
            _ => format!("Next: {}", next(ended)),
        };
        format!("{name} ({}){report}\n  {step}\n", ended.label())
    });
    let lines = String::from_iter(lines);

    let table = text::tree(&context.screen, &workers, &stages);
    let report = match (lines.is_empty(), context.screen.tty) {
        (true, _) => CliOutput::new(json, table),
        (_, false) => CliOutput::new(json, table).with_note(lines.trim_end()),
        _ if workers.is_empty() => CliOutput::new(json, lines),
        _ => CliOutput::new(json, format!("{table}\n{lines}")),
    };
    let mut report = text::with_answers(context, report, &workers, activities);
    if let Some(omitted) = omitted {
        let shown = workers.len() as u64;
        let note = format!("These are the latest {shown} of {} workers.", shown + omitted);
        report.note = Some(report.note.map_or(note.clone(), |other| format!("{other}\n{note}")));
    }
    Ok(report)
}
