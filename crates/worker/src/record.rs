//! Records each run of a worker in the home, so that unmerged work outlasts the daemon's tasks.
//! Spec: §11 "Workers"
//!
//! A worker without a sandbox can write these files. So a recorded command runs only after the person
//! has seen it, and a recorded folder counts only if git knows it as our worktree.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, mem};

use messaging_client::Place;
use messaging_core::ids::{ChannelName, GroupName, SessionName, Ulid};
use messaging_core::json::utf16_cut;
use messaging_core::output;
use messaging_core::peer_text::PeerText;
use messaging_harness::folder;
use messaging_ipc::methods::worker::Finish;
use messaging_ipc::shapes::{Observed, Worker, WorkerResult, WorkerState};
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::files::{self, IoResultExt as _};
use serde::{Deserialize, Serialize};

use super::usage::UsageByConversation;
use super::{WorkerJob, WorkerLaunchPlan, WorkerStage, Worktree, WorktreeRegistry, worktrees};

/// The size limit of a record.
const RECORD_BYTES: u64 = 4 << 20;
/// How much of a report is kept.
const REPORT_BYTES: usize = 32_768;
/// How much of the first prompt is kept, in UTF-16 units.
const PROMPT_UNITS: usize = 32_768;
/// How many earlier runs a record lists, and how much of the first one's report and of each other's.
const EARLIER_RUNS: usize = 100;
const FIRST_REPORT_BYTES: usize = 60_000;
const EARLIER_REPORT_BYTES: usize = 16_000;
/// The first line of a report whose start is missing.
const CUT_MARK: &str = "[The start of this report is cut.]\n";
/// How long a closed record is kept.
const KEPT: Duration = Duration::from_secs(30 * 86_400);

/// One run of a worker.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkerRunRecord {
    /// The worker, with its result once its keeper has one.
    pub worker: Worker,
    /// What its keeper observed.
    pub observed: Observed,
    /// The checkout that its worktree belongs to.
    pub checkout: Option<PathBuf>,
    /// How its work ended, once it is merged or removed.
    pub outcome: Option<WorkerStage>,
    /// How it was started. Unknown for a plain command, an offer, and an earlier version's worker.
    pub(super) options: Option<WorkerRestartOptions>,
    pub(super) keeper: Option<ProcessIdentity>,
    /// Whether a later worker has taken its name.
    pub(super) is_shadowed: bool,
    /// The runs that it continues, oldest first.
    #[serde(default)]
    pub earlier: Vec<EarlierWorkerRun>,
    /// What those runs have used.
    #[serde(default)]
    pub(super) earlier_usage: UsageByConversation,
    /// The start of its first run's prompt, in case the harness loses the conversation.
    pub(super) first_prompt: Option<String>,
    /// The worktrees of the home that it was read from.
    #[serde(skip)]
    pub(super) worktrees: Option<WorktreeRegistry>,
}

/// A run that a later one has continued.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EarlierWorkerRun {
    /// Its task, which also names its log.
    pub task: Ulid,
    /// The end of its report.
    pub report: PeerText,
}

/// What a restart repeats.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct WorkerRestartOptions {
    /// The command, without its prompt.
    pub(super) job: WorkerJob,
    pub(super) limit_seconds: Option<u64>,
    pub(super) no_ask: bool,
    pub(super) peek: bool,
    pub(super) groups: Vec<GroupName>,
    pub(super) channels: Vec<ChannelName>,
}

/// A folder of records. `status` reads only the first, so old workers cost it nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkerRecordFolder {
    /// The worker runs, was interrupted, or has a worktree.
    Open,
    /// Only its branch is left.
    Branch,
    /// Nothing is left to do.
    Closed,
}

impl WorkerRecordFolder {
    const ALL: [Self; 3] = [Self::Open, Self::Branch, Self::Closed];

    fn folder(self, place: &Place) -> Option<PathBuf> {
        let name = match self {
            Self::Open => "open",
            Self::Branch => "branch",
            Self::Closed => "closed",
        };
        Some(folder::state_dir(place)?.join("workers").join(name))
    }

    fn file(self, place: &Place, task: &Ulid) -> Option<PathBuf> {
        Some(self.folder(place)?.join(format!("{task}.json")))
    }

    fn files(self, place: &Place) -> impl Iterator<Item = PathBuf> + use<> {
        let entries =
            self.folder(place).and_then(|folder| fs::read_dir(folder).ok()).into_iter().flatten();
        entries
            .flatten()
            .map(|entry| entry.path())
            .filter(|path| path.extension() == Some("json".as_ref()))
    }

    /// Reads its records, oldest first.
    #[must_use]
    pub fn records(self, place: &Place) -> Vec<WorkerRunRecord> {
        let mut records: Vec<_> = self.files(place).filter_map(|path| read(place, &path)).collect();
        records.sort_by_key(|record| record.worker.task);
        records
    }
}

impl From<Worker> for WorkerRunRecord {
    fn from(worker: Worker) -> Self {
        Self {
            worker,
            observed: Observed::default(),
            checkout: None,
            outcome: None,
            options: None,
            keeper: None,
            is_shadowed: false,
            earlier: Vec::new(),
            earlier_usage: UsageByConversation::new(),
            first_prompt: None,
            worktrees: None,
        }
    }
}

impl WorkerRunRecord {
    /// Reads every record that is not closed.
    #[must_use]
    pub fn all_unclosed(place: &Place) -> Vec<Self> {
        let records = [WorkerRecordFolder::Branch, WorkerRecordFolder::Open]
            .into_iter()
            .flat_map(|shelf| shelf.records(place));
        records.map(Self::mark_lost_if_orphaned).collect()
    }

    /// Reads the record of a task.
    #[must_use]
    pub fn of_task(place: &Place, task: &Ulid) -> Option<Self> {
        WorkerRecordFolder::ALL.into_iter().find_map(|shelf| read(place, &shelf.file(place, task)?))
    }

    /// Returns the record of a worker that the daemon knows, with the daemon's facts.
    #[must_use]
    pub fn of(place: &Place, worker: Worker) -> Self {
        match Self::of_task(place, &worker.task) {
            Some(record) => record.updated_from_daemon(worker),
            None => Self { worktrees: Some(worktrees(place)), ..worker.into() },
        }
    }

    /// Finds the newest record with this name or this worktree, for a worker that the daemon does not know by it.
    #[must_use]
    pub fn find_by_name(place: &Place, name: &SessionName) -> Option<Self> {
        let is_named = |record: &Self| {
            record.worker.name == *name
                || record.worktree().is_some_and(|tree| tree.id() == name.as_str())
        };
        Self::all_unclosed(place).into_iter().rfind(is_named)
    }

    /// Whether a worker had this name or this worktree, including one that is over.
    #[must_use]
    pub fn exists(place: &Place, name: &SessionName) -> bool {
        Self::find_by_name(place, name).is_some()
            || WorkerRecordFolder::Closed
                .records(place)
                .into_iter()
                .any(|record| record.worker.name == *name)
    }

    /// Takes the daemon's facts, and keeps those that it lacks.
    pub(super) fn updated_from_daemon(mut self, worker: Worker) -> Self {
        let recorded = mem::replace(&mut self.worker, worker);
        self.worker.conversation = self.worker.conversation.or(recorded.conversation);
        if let (Some(result), Some(recorded)) = (&mut self.worker.result, recorded.result)
            && result.output.is_empty()
        {
            result.output = recorded.output;
            result.cut = recorded.cut;
        }
        self
    }

    /// Returns the reports of all its runs, oldest first.
    #[must_use]
    pub fn reports(&self) -> String {
        let earlier_reports = self.earlier.iter().map(|run| run.report.as_untrusted().to_owned());
        let all = earlier_reports.chain([self.last_report()]);
        let all = all.map(|report| report.trim_start_matches('\n').trim_end().to_owned());
        all.filter(|report| !report.is_empty()).collect::<Vec<_>>().join("\n\n")
    }

    /// Returns this run's output, with a mark if its start is missing.
    #[must_use]
    pub fn last_report(&self) -> String {
        let Some(result) = &self.worker.result else { return String::new() };
        [if result.cut { CUT_MARK } else { "" }, result.output.as_untrusted()].concat()
    }

    /// Lists its earlier runs and this one, for the run that continues it.
    fn into_runs(self) -> Vec<EarlierWorkerRun> {
        let max_report_bytes =
            if self.earlier.is_empty() { FIRST_REPORT_BYTES } else { EARLIER_REPORT_BYTES };
        let report = tail_with_mark(&self.last_report(), max_report_bytes).into();
        let mut runs = self.earlier;
        if runs.len() >= EARLIER_RUNS {
            // The first run says what the work is.
            runs.remove(1);
        }
        runs.push(EarlierWorkerRun { task: self.worker.task, report });
        runs
    }

    /// Finds its worktree.
    #[must_use]
    pub fn worktree(&self) -> Option<Worktree> {
        let (Some(cwd), Some(_)) = (&self.worker.cwd, &self.worker.branch) else { return None };
        self.worktrees.as_ref()?.containing(Path::new(cwd))
    }

    /// Returns the name by which commands find it: its own, or its worktree's if that was taken.
    #[must_use]
    pub fn handle(&self) -> SessionName {
        let id = || SessionName::parse(self.worktree()?.id()).ok();
        self.is_shadowed.then(id).flatten().unwrap_or_else(|| self.worker.name.clone())
    }

    /// Writes the record to a shelf, and removes it from the others.
    ///
    /// Errors: the home cannot be written.
    pub fn save(&self, place: &Place, shelf: WorkerRecordFolder) -> io::Result<()> {
        // The record would otherwise go to the user's state folder, and outlast the deletion.
        if place.home_folder().is_some_and(files::is_gone) {
            return Err(io::ErrorKind::NotFound.into());
        }

        let mut trimmed_record = self.clone();
        if let Some(result) = &mut trimmed_record.worker.result {
            result.cut |= result.output.as_untrusted().len() > REPORT_BYTES;
            result.output = output::tail(result.output.as_untrusted(), REPORT_BYTES).into();
        }

        let task = &self.worker.task;
        let path = shelf.file(place, task).ok_or(io::ErrorKind::NotFound)?;
        folder::create(files::folder_of(&path))?;
        files::replace(&path, &serde_json::to_vec(&trimmed_record)?).with_path("write", &path)?;

        let other_folders = WorkerRecordFolder::ALL.into_iter().filter(|other| *other != shelf);
        for file in other_folders.filter_map(|other| other.file(place, task)) {
            drop(fs::remove_file(file));
        }
        Ok(())
    }

    /// Records how its work ended. The record is closed unless the worktree remains.
    ///
    /// Errors: the home cannot be written.
    pub fn record_outcome(mut self, place: &Place, outcome: WorkerStage) -> io::Result<()> {
        self.outcome = Some(outcome);
        self.save(
            place,
            if self.worktree().is_some() {
                WorkerRecordFolder::Open
            } else {
                WorkerRecordFolder::Closed
            },
        )
    }

    /// Deletes the branch that remains of its worktree, if we named it and nobody has moved it.
    /// Returns a note if it stays.
    ///
    /// Errors: the branch is unmerged and `force` is false, or git's message.
    pub fn delete_branch(&self, force: bool) -> io::Result<Option<String>> {
        let last_commit =
            self.observed.commits.items.first().and_then(|line| line.split(' ').next());
        match (&self.checkout, &self.worker.branch, last_commit) {
            (Some(checkout), Some(branch), Some(last_commit)) => {
                messaging_worktree::remove_branch(checkout, branch, last_commit, force)
            }
            _ => Ok(None),
        }
    }

    /// Describes the run that this process keeps.
    pub(super) fn of_run(plan: &WorkerLaunchPlan, worker: &Worker) -> Self {
        let is_restartable = plan.offered.is_none() && plan.spawn.harness.is_some();
        let options = is_restartable.then(|| WorkerRestartOptions {
            job: plan.job.clone().with_continuation(String::new(), None),
            limit_seconds: plan.limit_seconds,
            no_ask: plan.no_ask,
            peek: plan.spawn.peek,
            groups: plan.spawn.groups.to_vec(),
            channels: plan.channels.clone(),
        });

        let worker = Worker { conversation: plan.job.conversation(), ..worker.clone() };
        let worktrees = Some(worktrees(&plan.daemon.place()));
        let continued_record =
            plan.continues.and_then(|task| Self::of_task(&plan.daemon.place(), &task));
        let first_prompt = match &continued_record {
            Some(record) => record.first_prompt.clone(),
            None if is_restartable && plan.continues.is_none() => {
                plan.job.prompt().map(|prompt| utf16_cut(prompt, PROMPT_UNITS).to_owned())
            }
            None => None,
        };
        Self {
            options,
            earlier_usage: continued_record
                .as_ref()
                .map(Self::usage_by_conversation)
                .unwrap_or_default(),
            first_prompt,
            earlier: continued_record.map(Self::into_runs).unwrap_or_default(),
            keeper: Some(messaging_harness::session_file::worker::this_process()),
            worktrees,
            ..worker.into()
        }
    }

    /// Records the end of the run.
    pub(super) fn record_end(
        mut self,
        place: &Place,
        Finish { output, cut, end, observed, .. }: &Finish,
        conversation: Option<String>,
    ) -> io::Result<()> {
        self.observed = observed.clone();
        self.worker.conversation = conversation;
        self.worker.branch = observed.branch.as_deref().map(str::to_owned);
        self.worker.state = WorkerState::Ended;
        self.worker.result = Some(WorkerResult {
            held: Vec::new(),
            reason: end.reason,
            exit: end.exit,
            signal: end.signal,
            output: output.as_str().into(),
            stderr: if end.exit == Some(0) { "" } else { end.stderr.as_str() }.into(),
            cut: *cut,
            unread: Vec::new(),
            ended_at: messaging_runtime::clock::wall(),
            branch: self.worker.branch.clone(),
        });

        self.checkout = self.worktree().map(|worktree| worktree.checkout().to_owned());
        self.save(
            place,
            if self.checkout.is_some() {
                WorkerRecordFolder::Open
            } else {
                WorkerRecordFolder::Closed
            },
        )
    }

    /// Records a new run, which replaces the runs that it continues. Also deletes old records.
    pub(super) fn record_start(&self, place: &Place) -> io::Result<()> {
        let open_records = WorkerRecordFolder::Open.records(place);
        self.save(place, WorkerRecordFolder::Open)?;

        let new_worker = &self.worker;
        let has_ended =
            |record: &Self| record.clone().mark_lost_if_orphaned().worker.result.is_some();
        for mut old in open_records
            .into_iter()
            .filter(|old| old.worker.task < new_worker.task && has_ended(old))
        {
            let has_same_name = old.worker.name == new_worker.name;
            let is_replaced = match old.worker.branch {
                Some(_) => new_worker.branch.is_some() && old.worker.cwd == new_worker.cwd,
                None => has_same_name,
            };
            if is_replaced {
                old.outcome = old.outcome.or(Some(WorkerStage::Done));
                old.save(place, WorkerRecordFolder::Closed)?;
            } else if has_same_name && !mem::replace(&mut old.is_shadowed, true) {
                old.save(place, WorkerRecordFolder::Open)?;
            }
        }

        let age = |path: &Path| path.metadata().ok()?.modified().ok()?.elapsed().ok();
        let expired = WorkerRecordFolder::Closed.files(place).filter(|path| age(path) > Some(KEPT));
        for path in expired {
            drop(fs::remove_file(path));
        }
        Ok(())
    }
}

/// Shortens a report to `bytes`. A cut one starts with a mark, and then if possible with a whole line.
#[must_use]
pub fn tail_with_mark(report: &str, bytes: usize) -> String {
    if report.len() <= bytes {
        return report.to_owned();
    }
    let report_tail = output::tail(report, bytes.saturating_sub(CUT_MARK.len()));
    let whole_lines = report_tail
        .split_once('\n')
        .map(|(_, rest)| rest)
        .filter(|rest| rest.len() > report_tail.len() / 2);
    [CUT_MARK, whole_lines.unwrap_or(report_tail)].concat()
}

fn read(place: &Place, path: &Path) -> Option<WorkerRunRecord> {
    let mut bytes = Vec::new();
    folder::open(path, false)?.take(RECORD_BYTES).read_to_end(&mut bytes).ok()?;
    Some(WorkerRunRecord {
        worktrees: Some(worktrees(place)),
        ..serde_json::from_slice(&bytes).ok()?
    })
}
