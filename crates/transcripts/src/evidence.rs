//! Decides which conversations made a change, from their edits and their `git commit` commands.
//! Spec: §11 "Answers"
//!
//! The same line is often written more than once: in an attempt that was thrown away, in another file, or in another
//! project. So an edit counts by itself only if it has the file's path, and came after the file's previous commit. Any
//! other edit counts only if its conversation wrote much of the commit's change to that file. An edit under another
//! path also needs that file to be gone, and never wins over one under the file's own path.
//!
//! The *asked lines* are the lines that the question is about.

mod asked;
mod commit_command;
mod commit_file;

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use messaging_core::time::Ms;
use messaging_runtime::files;
use messaging_worktree::repository::Repository;
use serde::Serialize;

use self::asked::AskedLines;
use self::commit_command::CommitClaim;
use self::commit_file::{CommitFile, FileShare};
use crate::change::CodeChange;
use crate::checkouts::{CheckoutFinder, FolderRelation, PathMatch};
use crate::contents::CommitDiff;
use crate::edit::FileEdit;
use crate::records::CommandRun;

/// How long after a commit an edit still counts, because git's times have whole seconds and clocks differ.
const COMMIT_SLACK_MS: u64 = 60_000;

/// Why a conversation was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum MatchBasis {
    /// It wrote a line that was asked about.
    Line,
    /// It wrote a part of the commit.
    Commit,
    /// It ran the `git commit`, and may not have written anything.
    Committed,
    /// It contains words of the question. This is only a guess.
    Words,
    /// It is open in the window that received the question. This is only a guess.
    Window,
}

/// An edit or a command in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WorkStep {
    pub(crate) certainty: StepCertainty,
    pub(crate) at: Ms,
    /// When the agent asked for it. One command can edit, commit, and then run the tests.
    pub(crate) started_at: Ms,
    /// The index of the conversation, and of its file.
    pub(crate) conversation: Reverse<usize>,
    pub(crate) file: usize,
}

/// How certain it is that a step changed a line. A more certain step wins over a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StepCertainty {
    /// It changed a file that may have been renamed to this one.
    OtherPath,
    /// It came just after the commit.
    Doubtful,
    /// It wrote the whole file, which may already have had the line.
    Overwrite,
    Exact,
}

/// A conversation that belongs to a change.
pub(crate) struct Evidence {
    pub(crate) basis: MatchBasis,
    /// Its edits, starting with the one that matters most.
    pub(crate) steps: Vec<WorkStep>,
    /// Whether it wrote every asked line that is long enough to be distinctive.
    pub(crate) has_every_line: bool,
}

/// Collects the evidence for one change, from one conversation after another.
pub(crate) struct EvidenceCollector<'a> {
    change: &'a CodeChange,
    repository: &'a Repository,
    asked: Option<AskedLines>,
    /// The asked file comes first.
    files: Vec<CommitFile>,
    /// The paths of all files that the repository had after the change.
    kept_paths: OnceCell<Vec<String>>,
    current: ConversationWork,
    /// The latest writer of each asked line, and of each line of each file.
    asked_writers: BTreeMap<usize, WorkStep>,
    commit_writers: BTreeMap<(usize, usize), WorkStep>,
    committer: Option<(CommitClaim, WorkStep)>,
}

/// What the conversation that is being read has done. It is judged at its end.
#[derive(Default)]
struct ConversationWork {
    asked_lines: Vec<(usize, PathMatch, WorkStep)>,
    /// By the index of their file.
    commit_lines: BTreeMap<usize, Vec<(usize, PathMatch, WorkStep)>>,
    commits: Vec<(CommitClaim, WorkStep)>,
    has_touched_file: bool,
    /// Earlier forms of the asked lines.
    drafts: BTreeSet<String>,
}

impl MatchBasis {
    /// Whether nothing but words or a window ties the conversation to the question.
    #[must_use]
    pub const fn is_guess(self) -> bool {
        matches!(self, Self::Words | Self::Window)
    }
}

impl<'a> EvidenceCollector<'a> {
    pub(crate) fn new(repository: &'a Repository, change: &'a CodeChange) -> Self {
        let path = change.lines.as_ref().map(|lines| lines.path.as_str());
        let diff = CommitDiff::read(repository, change.commit.as_ref(), path);
        let asked =
            change.lines.as_ref().map(|lines| AskedLines::read(repository, change, lines, &diff));
        let files = CommitFile::list(diff, change, asked.as_ref());
        Self {
            change,
            repository,
            asked,
            files,
            kept_paths: OnceCell::new(),
            current: ConversationWork::default(),
            asked_writers: BTreeMap::new(),
            commit_writers: BTreeMap::new(),
            committer: None,
        }
    }

    /// Returns the texts for skipping irrelevant records. A record can matter only if it contains every text of at
    /// least one group.
    pub(crate) fn filter_texts(&self) -> Vec<Vec<String>> {
        let names = self
            .files
            .iter()
            .flat_map(CommitFile::names)
            .chain(self.change.commit.as_ref().map(|_| "commit"));
        let words = self.asked.iter().flat_map(AskedLines::moved_words).map(<[String]>::to_vec);
        names.map(|name| vec![name.to_owned()]).chain(words).collect()
    }

    /// Lists the longest words of each asked line, if all have some.
    pub(crate) fn asked_words(&self) -> Option<Vec<Vec<String>>> {
        self.asked.as_ref()?.all_words()
    }

    pub(crate) fn forget_conversations(&mut self) {
        self.asked_writers.clear();
        self.commit_writers.clear();
        self.committer = None;
    }

    /// Returns the latest time at which an edit can belong to the change.
    pub(crate) fn until(&self) -> Ms {
        let is_filtered = self.change.lines.as_ref().is_some_and(|lines| lines.is_filtered);
        match &self.change.commit {
            Some(commit) if !is_filtered => commit.committed_at.plus(COMMIT_SLACK_MS),
            _ => Ms(u64::MAX),
        }
    }

    /// Whether a conversation that ended at this time could still change the result.
    pub(crate) fn needs_conversations_ending(&self, ended_at: Ms) -> bool {
        let is_settled =
            |step: &WorkStep| step.certainty == StepCertainty::Exact && step.at > ended_at;
        let settled = self.asked_writers.values().filter(|step| is_settled(step)).count();
        settled == 0 || self.asked.as_ref().is_none_or(|asked| settled < asked.count())
    }

    pub(crate) fn add_edit(
        &mut self,
        edit: &FileEdit,
        edited: &Path,
        checkouts: &CheckoutFinder<'_>,
        start: FolderRelation,
        mut step: WorkStep,
    ) {
        if step.started_at > self.until() {
            return;
        }
        if step.started_at > self.until().minus(COMMIT_SLACK_MS - 1_000) {
            step.certainty = StepCertainty::Doubtful;
        } else if edit.overwrites {
            step.certainty = step.certainty.min(StepCertainty::Overwrite);
        }

        let same_path = self.files.iter().enumerate().find_map(|(index, file)| {
            let found =
                file.paths().find_map(|path| checkouts.match_same_path(edited, path, start));
            Some((index, found?))
        });

        // An edit of another file may have been moved into the asked one.
        let is_asked_file = same_path.is_some_and(|(index, _)| index == 0);
        let is_moved = || self.asked.as_ref().is_some_and(|asked| asked.may_be_in(edit));
        if !is_asked_file
            && is_moved()
            && checkouts.may_have_moved(edited, start)
            && self.is_gone(edited, checkouts, start)
        {
            let step = WorkStep { certainty: StepCertainty::OtherPath, ..step };
            self.add_lines(edit, 0, PathMatch::OtherPath, step);
        }
        if let Some((index, path_match)) = same_path {
            self.current.has_touched_file |= is_asked_file || self.asked.is_none();
            self.add_lines(edit, index, path_match, step);
        }
    }

    /// Whether an edited file is neither on disk nor in the commit. The disk alone cannot tell, because the file or its
    /// worktree may have been deleted later.
    fn is_gone(
        &self,
        edited: &Path,
        checkouts: &CheckoutFinder<'_>,
        start: FolderRelation,
    ) -> bool {
        let list_paths = || {
            let listed = match &self.change.commit {
                Some(commit) => self.repository.run(&["ls-tree", "-rz", "--name-only", &commit.id]),
                None => self.repository.run(&["ls-files", "-z", "-co", "--exclude-standard"]),
            };
            let is_kept = |path: &&str| {
                self.change.commit.is_some() || self.repository.root().join(path).exists()
            };
            let listed = listed.unwrap_or_default();
            listed.split_terminator('\0').filter(is_kept).map(str::to_owned).collect()
        };
        let is_edited = |path: &String| checkouts.match_same_path(edited, path, start).is_some();
        files::is_gone(edited) && !self.kept_paths.get_or_init(list_paths).iter().any(is_edited)
    }

    fn add_lines(&mut self, edit: &FileEdit, file: usize, path_match: PathMatch, step: WorkStep) {
        let to_entry = |line| (line, path_match, step);
        let lines = self.files[file].written_by(edit).into_iter().map(to_entry);
        self.current.commit_lines.entry(file).or_default().extend(lines);
        if let Some(asked) = &self.asked
            && file == 0
        {
            let written = asked.written_by(edit, &self.current.drafts);
            self.current.asked_lines.extend(written.into_iter().map(to_entry));
            asked.add_drafts(edit, &mut self.current.drafts);
        }
    }

    /// Adds a command that runs `git commit` in a folder.
    pub(crate) fn add_commit_command(
        &mut self,
        run: &CommandRun,
        folder: FolderRelation,
        step: WorkStep,
    ) {
        let Some(commit) = &self.change.commit else { return };
        if step.started_at <= self.until()
            && let Some(claim) = CommitClaim::of(run, folder, step, commit)
        {
            self.current.has_touched_file |=
                self.files.first().is_some_and(|file| file.is_named_in(run));
            self.current.commits.push((claim, step));
        }
    }

    /// Finishes the current conversation, and keeps only those of its edits and commits that count as evidence.
    pub(crate) fn end_conversation(&mut self) {
        let work = std::mem::take(&mut self.current);
        for (index, lines) in &work.commit_lines {
            let file = &self.files[*index];
            let share = file.share_of(lines.iter().map(|(line, ..)| *line));
            let is_believed = |(_, path_match, step): &&(usize, PathMatch, WorkStep)| {
                is_believed(*path_match, &share, || {
                    step.at >= file.previous_commit_time(self.repository)
                })
            };

            for (line, _, step) in lines.iter().filter(is_believed) {
                keep_latest(&mut self.commit_writers, (*index, *line), *step);
            }
            if let (0, Some(asked)) = (index, &self.asked) {
                for (line, _, step) in work.asked_lines.iter().filter(is_believed) {
                    let is_used_up =
                        |parent| asked.is_used_up(*line, step.at, self.repository, parent);
                    if step.at >= file.previous_commit_time(self.repository)
                        || !file.parent.as_deref().is_some_and(is_used_up)
                    {
                        keep_latest(&mut self.asked_writers, *line, *step);
                    }
                }
            }
        }

        let is_sound =
            |(claim, _): &(_, _)| *claim != CommitClaim::SquashedSubject || work.has_touched_file;
        self.committer = work.commits.iter().copied().filter(is_sound).chain(self.committer).max();
    }

    /// Returns the conversations with the strongest kind of evidence, best first. Writing an asked line is strongest,
    /// then writing much of the commit, then running `git commit`.
    pub(crate) fn finish(self) -> Vec<Evidence> {
        if !self.asked_writers.is_empty() {
            let steps = self.asked_writers.values().map(|step| (*step, 0));
            let mut found = group_by_conversation(MatchBasis::Line, steps);
            if let ([only], Some(asked)) = (&mut found[..], &self.asked) {
                only.has_every_line =
                    asked.distinctive().all(|line| self.asked_writers.contains_key(&line));
            }
            return found;
        }

        let mut written = Vec::new();
        for (&(file, line), step) in &self.commit_writers {
            if self.files[file].is_distinctive(line) {
                let distance = match &self.asked {
                    Some(asked) if file == 0 => asked.distance_to(self.files[0].number_of(line)),
                    _ => usize::MAX,
                };
                written.push((*step, distance));
            }
        }
        let total: usize = self.files.iter().map(CommitFile::distinctive_count).sum();
        if self.change.commit.is_some() && total > 0 && written.len() * 2 >= total {
            return group_by_conversation(MatchBasis::Commit, written);
        }
        group_by_conversation(MatchBasis::Committed, self.committer.map(|(_, step)| (step, 0)))
    }
}

fn is_believed(path_match: PathMatch, share: &FileShare, is_recent: impl FnOnce() -> bool) -> bool {
    match path_match {
        // An edit from before the file's previous commit needs more evidence. For example, an old edit that set a value
        // to 500 did not make a later commit that changed it from 200 back to 500.
        PathMatch::SamePath => {
            (share.has_half && (share.has_half_of_removed || share.has_three_lines)) || is_recent()
        }
        PathMatch::GoneCheckout => {
            share.has_half && (share.has_three_lines || share.has_removed_line)
        }
        PathMatch::OtherPath => share.has_half && share.has_three_lines,
    }
}

fn keep_latest<K: Ord>(writers: &mut BTreeMap<K, WorkStep>, line: K, step: WorkStep) {
    let latest = writers.entry(line).or_insert(step);
    *latest = step.max(*latest);
}

/// Ranks conversations by how many lines they wrote. Each line comes with its distance from the asked ones.
fn group_by_conversation(
    basis: MatchBasis,
    lines: impl IntoIterator<Item = (WorkStep, usize)>,
) -> Vec<Evidence> {
    let mut conversations = BTreeMap::<_, BTreeMap<WorkStep, (usize, Reverse<usize>)>>::new();
    let mut total = 0;
    for (step, distance) in lines {
        let steps = conversations.entry(step.conversation).or_default();
        let (nearest, Reverse(count)) = steps.entry(step).or_insert((distance, Reverse(0)));
        *nearest = distance.min(*nearest);
        *count += 1;
        total += 1;
    }

    let mut ranked = Vec::new();
    for steps in conversations.into_values() {
        let count: usize = steps.values().map(|(_, Reverse(count))| count).sum();
        let mut steps: Vec<_> = steps.into_iter().collect();
        steps.sort_by_key(|(_, rank)| *rank);
        ranked.push((
            count,
            Evidence {
                basis,
                steps: steps.into_iter().map(|(step, _)| step).collect(),
                has_every_line: false,
            },
        ));
    }
    ranked.sort_by_key(|(count, evidence)| Reverse((*count, evidence.steps[0])));

    // When matching a whole commit, keep the best conversation and those that wrote at least a fifth of the matched
    // lines.
    let is_worth_showing =
        |index, count| basis != MatchBasis::Commit || index == 0 || count * 5 >= total;
    let kept = ranked
        .into_iter()
        .enumerate()
        .filter(|(index, (count, _))| is_worth_showing(*index, *count));
    kept.map(|(_, (_, evidence))| evidence).collect()
}
