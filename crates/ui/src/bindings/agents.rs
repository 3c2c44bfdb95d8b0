//! Lists the keys for an agent and a worker's unmerged work.

use std::path::{Path, PathBuf};

use messaging_actions::content::{ContentRequest, DiffRequest};
use messaging_actions::overview::DeviceOverview;
use messaging_actions::review::{WorkerReviewStep, discard_question};
use messaging_core::ids::SessionName;
use messaging_ipc::shapes::Worker;
use messaging_worker::{CheckState, WorkerAwaitingReview, WorkerHarness, WorkerStage};

use super::{InputBoxPurpose, KeyAction, KeyBinding, MessageDestination, UserAction, bind};

/// The environment that the interface runs in.
#[derive(Clone, Debug, Default)]
pub(crate) struct TuiEnvironment {
    pub(crate) folder: PathBuf,
    /// The installed harnesses. A new worker runs the first.
    pub(crate) harnesses: Vec<WorkerHarness>,
    /// The socket of the tmux server that the interface runs in.
    pub(crate) tmux: Option<String>,
}

impl TuiEnvironment {
    /// Returns the keys that start a worker: in the selected agent's folder, or else here.
    pub(crate) fn spawn_bindings(&self, folder: Option<&str>) -> Vec<KeyBinding> {
        let folder = folder.map_or(self.folder.clone(), PathBuf::from);
        let Some(title) = self.spawn_title(&folder, None) else { return Vec::new() };
        let name = KeyAction::Type(
            "Name of the new worker".to_owned(),
            InputBoxPurpose::Name(folder.clone()),
        );
        vec![
            bind('n', "new worker", KeyAction::Type(title, InputBoxPurpose::Spawn(folder))),
            bind('N', "named worker", name),
        ]
    }

    /// Returns the title of the input box for a new worker's prompt.
    pub(crate) fn spawn_title(&self, folder: &Path, name: Option<&SessionName>) -> Option<String> {
        let harness = self.harnesses.first()?.harness().title();
        let name = name.map(|name| format!("{name}, ")).unwrap_or_default();
        Some(format!("Task for {name}a new {harness} worker in {}", folder.display()))
    }
}

pub(super) fn agent_bindings(
    overview: &DeviceOverview,
    name: &SessionName,
    around: &TuiEnvironment,
) -> Vec<KeyBinding> {
    let mut keys: Vec<_> =
        overview.worker(name).into_iter().flat_map(worker_view_bindings).collect();
    let session = overview.session(name);
    let is_worker = session.is_some_and(|agent| agent.worker.is_some());
    keys.extend(tmux_pane_binding(overview, name, around));
    let folder = if is_worker { None } else { session.and_then(|agent| agent.folder.as_ref()) };
    keys.extend(around.spawn_bindings(folder.map(|folder| folder.as_untrusted())));
    let broadcast_purpose = InputBoxPurpose::Write(MessageDestination::All);
    keys.push(bind(
        'B',
        "broadcast",
        KeyAction::Type("To all your running agents".to_owned(), broadcast_purpose),
    ));
    keys
}

pub(super) fn review_bindings(
    WorkerAwaitingReview { record, stage, facts, .. }: &WorkerAwaitingReview,
) -> Vec<KeyBinding> {
    let worker = &record.worker;
    let name = record.handle();
    let review_action = |step| KeyAction::Run(UserAction::Review(step));

    let mut keys = worker_view_bindings(worker);
    let output_binding = keys.pop();
    if *stage == WorkerStage::Conflict
        || facts.request_conflicts
        || facts.check == Some(CheckState::Failed)
    {
        keys.push(bind('r', "hand back", review_action(WorkerReviewStep::Resolve(worker.task))));
    }
    if worker.branch.is_some() {
        keys.push(bind('m', "merge", review_action(WorkerReviewStep::PlanMerge(worker.task))));
        keys.push(bind('c', "check", review_action(WorkerReviewStep::Check(worker.task))));
        keys.push(bind('P', "pr", review_action(WorkerReviewStep::PlanPullRequest(worker.task))));
    }
    if worker.harness.is_some() {
        keys.push(follow_up_binding(name));
    }

    keys.push(bind(
        'x',
        "discard",
        KeyAction::Confirm(
            discard_question(record),
            UserAction::Review(WorkerReviewStep::Discard(worker.task)),
        ),
    ));
    keys.extend(output_binding);
    keys
}

pub(super) fn follow_up_binding(name: SessionName) -> KeyBinding {
    bind(
        'i',
        "write",
        KeyAction::Type(
            format!("To {name}, which then continues"),
            InputBoxPurpose::Continue(name),
        ),
    )
}

fn worker_view_bindings(worker: &Worker) -> Vec<KeyBinding> {
    let mut keys = vec![bind('w', "output", KeyAction::Show(ContentRequest::Output(worker.task)))];
    if let Some(request) = DiffRequest::of(worker) {
        keys.insert(0, bind('v', "review", KeyAction::Show(ContentRequest::Diff(request))));
    }
    keys
}

pub(super) fn tmux_pane_binding(
    overview: &DeviceOverview,
    name: &SessionName,
    around: &TuiEnvironment,
) -> Option<KeyBinding> {
    let pane = overview.attention.panes.get(name)?;
    (around.tmux.as_deref() == Some(pane.socket.as_str()))
        .then(|| bind('p', "pane", KeyAction::Run(UserAction::Jump(pane.clone()))))
}
