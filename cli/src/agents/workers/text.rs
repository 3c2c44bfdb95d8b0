//! Shows workers and their results as text.
//! Spec: §11 "Workers"

use messaging_actions::worker_rows::in_tree_order;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{FenceKind, PeerText, one_line};
use messaging_ipc::methods::activity::Activities;
use messaging_ipc::shapes::{ActivityState, EndReason, Observed, Worker};
use messaging_worker::{CheckState, WorkerRunRecord, WorkerStage};

use crate::agents::workers::caller::{self, WorkerObservation};
use crate::context::CliContext;
use crate::terminal::render::{self, CliOutput, KeyValueList, OutputTable, TableCell};
use crate::terminal::screen::OutputSettings;

/// The note for an empty list.
pub(crate) const NONE: &str = "No workers are running. Start one with `messaging spawn`.";

/// Says that a worker has a pending permission prompt, and how the person answers it.
pub(super) fn pending_prompt_note(name: &SessionName) -> String {
    format!(
        "{name} is waiting for approval. The person answers in their own terminal, with `messaging allow {name}` or `messaging deny {name}`."
    )
}

/// Returns the rows that a pipe gets, in which each worker follows its parent.
pub(crate) fn piped_table(screen: &OutputSettings, workers: &[Worker]) -> String {
    let mut table =
        OutputTable::new(&["NAME", "PARENT", "STATE", "SCOPE", "STARTED", "TITLE"], NONE);
    for (worker, _) in in_tree_order(workers.iter().collect(), |worker| *worker) {
        table.add_row([
            TableCell::id(&worker.name),
            TableCell::id(&worker.parent),
            TableCell::id(describe_state(worker)),
            TableCell::id(worker.scope.as_str()),
            TableCell::id(render::format_past_time(screen, worker.started_at)),
            TableCell::new(fenced_title(screen, worker, worker.title.as_untrusted())),
        ]);
    }
    table.render(screen)
}

/// Fences a title for a model, because the worker's parent may be another agent.
fn fenced_title(screen: &OutputSettings, worker: &Worker, text: &str) -> String {
    screen.fence_for_model(text, &format!("me/{}", worker.parent), FenceKind::Task)
}

fn describe_state(worker: &Worker) -> String {
    let Some(result) = &worker.result else { return "running".to_owned() };
    match result.reason {
        EndReason::Exited => format!("exit {}", result.exit.unwrap_or_default()),
        EndReason::Signaled => format!("signal {}", result.signal.unwrap_or_default()),
        EndReason::Stopped => "stopped".to_owned(),
        EndReason::Limit => "time limit".to_owned(),
        EndReason::Lost => "lost".to_owned(),
    }
}

/// Renders the details of one worker.
pub(crate) fn render_details(context: &CliContext, observation: &WorkerObservation) -> String {
    let worker = &observation.worker;
    let mut facts = KeyValueList::default();
    facts
        .add("Name", &worker.name)
        .add("Title", fenced_title(&context.screen, worker, &worker.title.one_line(64)))
        .add("State", describe_state(worker));
    facts
        .add("Parent", &worker.parent)
        .add("Scope", worker.scope.as_str())
        .add("Task", worker.task);
    facts
        .add("Started", render::format_past_time(&context.screen, worker.started_at))
        .add_optional("Process", worker.pid);
    let sanitize = |text: &Option<String>| text.as_deref().map(|text| one_line(text, 4_096));
    let branch = sanitize(&worker.branch)
        .map(|branch| fence_worker_text(context, worker.name.as_str(), &branch));
    facts.add_optional("Folder", sanitize(&worker.cwd)).add_optional("Branch", branch);
    facts.add("Stage", observation.stage.label(worker));
    let link = observation
        .facts
        .request_link_or_branch()
        .map(|link| fence_worker_text(context, worker.name.as_str(), &one_line(&link, 2_000)));
    facts
        .add_optional("Check", observation.facts.check.map(CheckState::as_str))
        .add_optional("Request", link);
    let result = (worker.result.is_some() || observation.answer.is_some())
        .then(|| format!("\n{}", render_results(context, std::slice::from_ref(observation))));
    facts.render(&context.screen) + &result.unwrap_or_default()
}

/// Renders the reports of a worker's earlier runs, oldest first.
pub(crate) fn earlier_reports(context: &CliContext, record: &WorkerRunRecord) -> String {
    let runs = record.earlier.iter().filter(|run| !run.report.is_empty());
    runs.map(|run| {
        let report = mark_untrusted(context, &record.worker, &run.report);
        format!("\nReport of an earlier run, task {}:\n{report}", run.task)
    })
    .collect()
}

/// Says why a worker that has answered is still running, and shows the answer.
fn still_running_note(context: &CliContext, worker: &Worker, answer: &PeerText) -> String {
    let name = &worker.name;
    format!(
        "{name} has answered, but a background command keeps it running. `messaging stop {name}` ends both, and keeps its work.\n{}",
        mark_untrusted(context, worker, answer)
    )
}

/// Adds the answers of [`still_running_note`] workers to a list. A pipe gets them on standard error.
pub(crate) fn with_answers(
    context: &CliContext,
    mut report: CliOutput,
    workers: &[Worker],
    Activities { answers, .. }: Activities,
) -> CliOutput {
    for worker in workers.iter().filter(|worker| worker.result.is_none()) {
        let Some(answer) = answers.get(&worker.name) else { continue };
        report.json["answers"][worker.name.as_str()] = answer.as_untrusted().into();
        let text = still_running_note(context, worker, answer);
        if context.screen.tty {
            report.text += &format!("\n{text}")
        } else {
            context.print_note(text.trim_end())
        }
    }
    report
}

/// Returns how each worker ended, with its output.
pub(crate) fn render_results(context: &CliContext, workers: &[WorkerObservation]) -> String {
    let render_result =
        |WorkerObservation { worker, observed, activity, answer, .. }: &WorkerObservation| {
            let name = &worker.name;
            if let Some(answer) = answer {
                return still_running_note(context, worker, answer);
            }
            let Some(result) = &worker.result else {
                return match activity {
                    Some(activity) if activity.state == ActivityState::Approval => {
                        let tool_call_text =
                            activity.call().map(|call| mark_untrusted(context, worker, &call));
                        format!(
                            "{}\n{}",
                            pending_prompt_note(name),
                            tool_call_text.unwrap_or_default()
                        )
                    }
                    _ => format!("{name} is still running\n"),
                };
            };
            let mut text = format!("{name} {}\n", result.summary());
            let facts = observed.as_ref().map(|observed| describe(&context.screen, observed));
            let facts = facts.unwrap_or_default();
            if observed.as_ref().is_none_or(|observed| observed.branch.is_none()) {
                text.extend(result.branch.as_ref().map(|branch| {
                    format!(
                        "Branch: {}\n",
                        fence_worker_text(context, name.as_str(), &one_line(branch, 256))
                    )
                }));
            }
            // This text is untrusted: the worker chose the names of its files and commits.
            text += &if context.caller().is_agent() {
                mark_untrusted(context, worker, &facts.as_str().into())
            } else {
                facts.clone()
            };
            text.extend(
                result.unread.iter().map(|id| format!("It never got your message {id}.\n")),
            );
            text.extend(result.describe_held().map(|sentence| sentence + "\n"));
            if result.cut {
                text.push_str("Only the end of its output was kept.\n");
            }
            if !facts.is_empty() && !result.output.is_empty() {
                text.push_str("Output:\n");
            }
            text += &mark_untrusted(context, worker, &result.output);
            if !result.stderr.is_empty() {
                text += &format!(
                    "Standard error:\n{}",
                    mark_untrusted(context, worker, &result.stderr)
                );
            }
            text
        };
    workers.iter().map(render_result).collect::<Vec<_>>().join("\n")
}

/// Describes what a worker did. A terminal does not get its folder and branch, which `workers show` has.
fn describe(screen: &OutputSettings, observed: &Observed) -> String {
    let is_location_line =
        |line: &str| line.starts_with("Folder: ") || line.starts_with("Branch: ");
    let text = observed.describe(10);
    text.split_inclusive('\n').filter(|line| !screen.tty || !is_location_line(line)).collect()
}

/// Adds the next step for a single worker with a worktree: review its work, or clean up if it left
/// none.
pub(crate) async fn with_next_step(
    caller: &caller::WorkerApiClient<'_>,
    report: CliOutput,
    workers: &[WorkerObservation],
) -> CliOutput {
    let [WorkerObservation { worker, stage, facts, observed: Some(observed), .. }] = workers else {
        return report;
    };
    let Some(name) = caller.name_in_current_folder(worker).await else { return report };
    if *stage == WorkerStage::Interrupted && worker.conversation.is_some() {
        report.with_note(format!("Next: `messaging send me/{name} \"Continue.\"` continues it."))
    } else if worker.branch.is_none()
        || matches!(stage, WorkerStage::Merged | WorkerStage::Discarded)
    {
        report
    } else if *stage == WorkerStage::Conflict {
        report
            .with_note(format!("Next: `messaging merge {name} --resolve` hands its conflict back."))
    } else if observed.folder.is_some()
        && observed.error.is_none()
        && observed.files.total + observed.outside.total == 0
    {
        report.with_note(format!("Next: `messaging workers clean {name}` removes its worktree."))
    } else if observed.folder.is_some() && observed.error.is_none() && observed.files.total == 0 {
        report.with_note(format!(
            "Next: copy what you need from {}. `messaging discard {name}` then deletes that worktree.",
            one_line(observed.folder.as_deref().unwrap_or_default(), 4_096)
        ))
    } else if facts.in_review {
        report
    } else if facts.request_conflicts {
        report.with_note(format!(
            "Next: `messaging pr {name} --resolve` hands its request's conflict back."
        ))
    } else {
        let verb = if facts.pull_request.is_some() { "pr" } else { "merge" };
        report.with_note(format!("Next: `messaging diff {name}`, then `messaging {verb} {name}`."))
    }
}

/// Marks a worker's text as untrusted: wrapped in tags for a model, indented for a person.
fn mark_untrusted(context: &CliContext, worker: &Worker, text: &PeerText) -> String {
    let author = worker.address.as_ref().map_or(worker.name.as_str(), |address| address.as_str());
    crate::terminal::untrusted::render_block(context, author, FenceKind::Artifact, text)
}

/// Marks a text that names a worker's files or branches as untrusted, if a model reads it.
pub(crate) fn fence_worker_text(context: &CliContext, worker: &str, text: &str) -> String {
    context.screen.fence_for_model(text, worker, FenceKind::Artifact)
}
