//! Lists the keys for an agent, its permission prompt, and a worker's unmerged work.

use std::path::{Path, PathBuf};

use messaging_core::ids::SessionName;
use messaging_harness::worker::Preset;
use messaging_ipc::latest::Approval;
use messaging_ipc::shapes::Worker;

use super::{Act, Binding, Intent, Purpose, Recipient, bind, cancel, open_tasks, write_to_own};
use crate::content::Wanted;
use crate::overview::Overview;
use crate::{permission, words};

/// The environment that the interface runs in.
#[derive(Clone, Debug, Default)]
pub(crate) struct Surroundings {
    pub(crate) folder: PathBuf,
    /// The installed harnesses. A new worker runs the first.
    pub(crate) harnesses: Vec<Preset>,
    /// The socket of the tmux server that the interface runs in.
    pub(crate) tmux: Option<String>,
}

impl Surroundings {
    /// Returns the key that starts a worker: in the selected agent's folder, or else here.
    pub(crate) fn spawn(&self, folder: Option<&str>) -> Option<Binding> {
        let folder = folder.map_or(self.folder.clone(), PathBuf::from);
        let title = spawn_title(*self.harnesses.first()?, &folder);
        Some(bind('n', "new worker", Intent::Type(title, Purpose::Spawn(folder))))
    }
}

/// Returns the title of the input box for a new worker's prompt.
pub(crate) fn spawn_title(preset: Preset, folder: &Path) -> String {
    format!("Task for a new {} worker in {}", preset.harness().title(), folder.display())
}

pub(super) fn approval(
    overview: &Overview,
    approval: &Approval,
    around: &Surroundings,
) -> Vec<Binding> {
    let id = &approval.id;
    let agent = approval.asker();
    let caveats = String::from_iter(permission::caveats(approval).map(|text| format!(" {text}")));
    let question = format!("Allow this call of {agent}, once.{caveats}");
    let allow = match approval.questions().is_empty() {
        true => bind(
            'o',
            "allow once",
            Intent::Confirm(question, Act::Allow(*id, words::answered(approval, true))),
        ),
        false => bind(
            'o',
            "answer",
            Intent::Type(permission::HOW_TO_ANSWER.to_owned(), Purpose::Answers(*id)),
        ),
    };
    let deny = bind(
        'd',
        "deny",
        Intent::Type(
            format!("Deny the call of {agent}; the reason is optional"),
            Purpose::Deny(*id),
        ),
    );
    let answers = [approval.can_allow.then_some(allow), approval.can_deny.then_some(deny)];
    let pane = jump(overview, &approval.agent, around).filter(|_| approval.label.is_none());
    answers.into_iter().flatten().chain(pane).collect()
}

pub(super) fn agent(
    overview: &Overview,
    name: &SessionName,
    around: &Surroundings,
) -> Vec<Binding> {
    let mut keys = Vec::from_iter(write_to_own(overview, name));
    let session = overview.session(name);
    let is_worker = session.is_some_and(|agent| agent.worker.is_some());
    if is_worker {
        keys.extend(overview.worker(name).into_iter().flat_map(views));
        let question = format!("Stop the worker {name}, and every worker that it started.");
        keys.push(bind('x', "stop", Intent::Confirm(question, Act::Stop(name.clone()))));
    } else {
        keys.extend(
            overview.entry(name).map(|entry| give_task(name.as_str(), entry.address.as_str())),
        );
    }
    keys.extend(jump(overview, name, around));
    keys.extend(open_tasks(overview, name).next().map(|task| cancel(overview, task)));
    let folder = session.filter(|_| !is_worker).and_then(|agent| agent.folder.as_ref());
    keys.extend(around.spawn(folder.map(|folder| folder.as_untrusted())));
    let all = Purpose::Write(Recipient::All);
    keys.push(bind('B', "broadcast", Intent::Type("To all your running agents".to_owned(), all)));
    keys
}

pub(super) fn work(worker: &Worker) -> Vec<Binding> {
    let Worker { name, cwd: Some(cwd), .. } = worker else { return Vec::new() };
    let merge =
        format!("Merge the work of {name} into your current branch, and remove its worktree.");
    let discard = format!("Delete the worktree and the branch of {name}, with its unmerged work.");
    let mut keys = vec![bind('m', "merge", Intent::Confirm(merge, Act::Merge(cwd.clone())))];
    keys.extend(views(worker));
    keys.push(bind('x', "discard", Intent::Confirm(discard, Act::Discard(cwd.clone()))));
    keys
}

pub(super) fn give_task(name: &str, address: &str) -> Binding {
    bind(
        't',
        "task",
        Intent::Type(
            format!("Task for {name}"),
            Purpose::Write(Recipient::Task(address.to_owned())),
        ),
    )
}

fn views(worker: &Worker) -> Vec<Binding> {
    let mut keys = vec![bind('w', "output", Intent::Show(Wanted::Output(worker.task)))];
    let worktree = worker.cwd.clone().filter(|_| worker.branch.is_some());
    keys.extend(worktree.map(|cwd| bind('v', "diff", Intent::Show(Wanted::Diff(cwd)))));
    keys
}

fn jump(overview: &Overview, name: &SessionName, around: &Surroundings) -> Option<Binding> {
    let pane = overview.attention.panes.get(name)?;
    (around.tmux.as_deref() == Some(pane.socket.as_str()))
        .then(|| bind('p', "pane", Intent::Run(Act::Jump(pane.clone()))))
}
