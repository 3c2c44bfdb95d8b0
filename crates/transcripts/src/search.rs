//! Reads the conversations that may have made some changes, or that have a question's words.
//! Spec: §11 "Answers"

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::PathBuf;

use messaging_core::time::Ms;
use messaging_worktree::repository::Repository;

use crate::catalog::{SavedConversation, TranscriptCatalog, TranscriptFile};
use crate::change::CodeChange;
use crate::checkouts::{CheckoutFinder, FolderRelation, absolute};
use crate::dialogue::DialogueEntry;
use crate::edit::{FileEdit, edits_of_command, runs_git_commit};
use crate::evidence::{Evidence, EvidenceCollector, StepCertainty, WorkStep};
use crate::records::{CallFilter, RecordSelection, TranscriptEvent, TurnId, TurnTree, read_events};
use crate::words::{SearchWords, WordCounts};

/// The quick first search reads only conversations that ended at most this long before the change, or after it.
const RECENT_MS: u64 = 2 * 86_400_000;
/// How far past a change a transcript is still read, for a command that began before the change and ended later.
const COMMAND_MS: u64 = 3_600_000;
/// A conversation of another project is read only if it ended at most this long before the change, or after it.
const OTHER_PROJECTS_MS: u64 = 30 * 86_400_000;

pub(crate) struct ConversationSearch<'a> {
    pub(crate) catalog: &'a TranscriptCatalog,
    pub(crate) repository: &'a Repository,
    pub(crate) checkouts: CheckoutFinder<'a>,
    /// The transcript files that could not be read completely.
    pub(crate) unreadable: BTreeSet<PathBuf>,
}

/// A conversation that is being read for edits.
#[derive(Clone, Copy)]
struct ReadConversation<'a> {
    saved: &'a SavedConversation,
    /// How the folder in which it began relates to the repository.
    start: FolderRelation,
}

impl<'a> ConversationSearch<'a> {
    pub(crate) fn new(catalog: &'a TranscriptCatalog, repository: &'a Repository) -> Self {
        let unreadable = catalog.unreadable.clone();
        Self { catalog, repository, checkouts: CheckoutFinder::new(repository), unreadable }
    }

    /// Lists the conversations that began in a checkout of the repository, with their indices.
    pub(crate) fn own_conversations(&self) -> Vec<(usize, &'a SavedConversation)> {
        let all = self.catalog.conversations.iter().enumerate();
        all.filter(|(_, saved)| self.checkouts.relation_of(&saved.folder) == FolderRelation::Inside)
            .collect()
    }

    /// Finds the conversations of each change.
    pub(crate) fn find_evidence(&mut self, changes: &[CodeChange]) -> Vec<Vec<Evidence>> {
        let mut collectors: Vec<_> =
            changes.iter().map(|change| EvidenceCollector::new(self.repository, change)).collect();
        let until = collectors.iter().map(EvidenceCollector::until).max().unwrap_or(Ms(0));
        let earlier = self
            .catalog
            .conversations
            .iter()
            .enumerate()
            .filter(|(_, saved)| saved.started_at() <= until);
        let mut candidates: Vec<_> =
            earlier.map(|(index, saved)| (saved.ended_at(), index)).collect();
        candidates.sort_by_key(|(ended_at, _)| Reverse(*ended_at));

        let newest = candidates.first().map_or(Ms(0), |(ended_at, _)| *ended_at);
        let made_at = |change: &CodeChange| {
            change.commit.as_ref().map_or(newest, |commit| commit.authored_at)
        };
        let made_at = changes.iter().map(made_at).min().unwrap_or(newest);

        // Try a quick search first. Most lines were written in one edit shortly before their commit, and few records
        // contain their words.
        if let [collector] = &collectors[..]
            && let Some(words) = collector.asked_words()
        {
            let recent =
                candidates.partition_point(|(ended_at, _)| *ended_at >= made_at.minus(RECENT_MS));
            self.read_newest_first(
                &candidates[..recent],
                made_at,
                &CallFilter::new(words),
                &mut collectors,
            );
            if !collectors[0].needs_conversations_ending(Ms(0)) {
                return collectors.into_iter().map(EvidenceCollector::finish).collect();
            }
            collectors[0].forget_conversations();
        }

        let filter =
            CallFilter::new(collectors.iter().flat_map(EvidenceCollector::filter_texts).collect());
        self.read_newest_first(&candidates, made_at, &filter, &mut collectors);
        collectors.into_iter().map(EvidenceCollector::finish).collect()
    }

    /// Reads the candidates (end time and index), newest first. Skips those that can no longer change any collector's
    /// result.
    fn read_newest_first(
        &mut self,
        candidates: &[(Ms, usize)],
        made_at: Ms,
        filter: &CallFilter,
        collectors: &mut [EvidenceCollector<'_>],
    ) {
        for &(ended_at, index) in candidates {
            let saved = &self.catalog.conversations[index];
            let is_open = |collector: &&mut EvidenceCollector<'_>| {
                saved.started_at() <= collector.until()
                    && collector.needs_conversations_ending(ended_at)
            };
            let mut open: Vec<_> = collectors.iter_mut().filter(is_open).collect();
            if open.is_empty() {
                continue;
            }

            let start = self.checkouts.relation_of(&saved.folder);
            if start != FolderRelation::Unrelated || ended_at >= made_at.minus(OTHER_PROJECTS_MS) {
                self.read_work(index, ReadConversation { saved, start }, filter, &mut open);
            }
        }
    }

    fn read_work(
        &mut self,
        index: usize,
        conversation: ReadConversation<'_>,
        filter: &CallFilter,
        collectors: &mut [&mut EvidenceCollector<'_>],
    ) {
        // A command that began in time can end much later.
        let until = collectors
            .iter()
            .map(|collector| collector.until())
            .max()
            .unwrap_or(Ms(0))
            .plus(COMMAND_MS);
        for (file_index, file) in conversation.saved.files.iter().enumerate() {
            let is_whole = visit_events(conversation.saved, file, Some(filter), |at, _, event| {
                if at > until {
                    return ControlFlow::Break(());
                }
                let step = WorkStep {
                    certainty: StepCertainty::Exact,
                    at,
                    started_at: at,
                    conversation: Reverse(index),
                    file: file_index,
                };
                conversation.add_event(event, file, step, &self.checkouts, collectors);
                ControlFlow::Continue(())
            });
            if !is_whole {
                self.unreadable.insert(file.path.clone());
            }
        }
        for collector in collectors {
            collector.end_conversation();
        }
    }

    /// Returns the indices of the repository's conversations that have any of the words, best first.
    pub(crate) fn rank_by_words(&mut self, words: &SearchWords) -> Vec<usize> {
        let conversations = self.own_conversations();
        let mut counts = Vec::new();
        for (_, saved) in &conversations {
            let mut total = WordCounts::default();
            for file in &saved.files {
                let mut before_turn = (0, total.clone());
                let mut retelling_turn = None;
                let is_whole = visit_events(saved, file, None, |at, turn, event| {
                    if turn != before_turn.0 {
                        before_turn = (turn, total.clone());
                    }
                    if matches!(event, TranscriptEvent::WhyCall) {
                        retelling_turn = Some(turn);
                        total = before_turn.1.clone();
                    } else if retelling_turn != Some(turn)
                        && let Some(entry) = DialogueEntry::of(at, event, file.is_subagent)
                    {
                        // Strip the conversation's folder from a path, or the repository's name would match in every
                        // conversation.
                        words.add_counts(
                            entry.text.trim_start_matches(&*saved.folder.to_string_lossy()),
                            &mut total,
                        );
                    }
                    ControlFlow::Continue(())
                });
                if !is_whole {
                    self.unreadable.insert(file.path.clone());
                }
            }
            counts.push(total);
        }

        let mut scores: Vec<_> = words.score(&counts).into_iter().zip(conversations).collect();
        scores.retain(|(score, _)| *score > 0.0);
        scores.sort_by(|(one, _), (other, _)| other.total_cmp(one));
        scores.into_iter().map(|(_, (index, _))| index).collect()
    }
}

impl ReadConversation<'_> {
    fn add_event(
        self,
        event: TranscriptEvent,
        file: &TranscriptFile,
        mut step: WorkStep,
        checkouts: &CheckoutFinder<'_>,
        collectors: &mut [&mut EvidenceCollector<'_>],
    ) {
        let mut edits: Vec<FileEdit> = Vec::new();
        match event {
            TranscriptEvent::Edit(edit) => edits.push(edit),
            TranscriptEvent::Command(run) => {
                step.started_at = run.started_at.unwrap_or(step.at).min(step.at);
                edits = edits_of_command(&run);
                if runs_git_commit(&run) {
                    let folder = checkouts.relation_of(&absolute(&file.folder, &run.folder));
                    for collector in &mut *collectors {
                        collector.add_commit_command(&run, folder, step);
                    }
                }
            }
            _ => {}
        }

        for edit in &edits {
            let edited = absolute(&file.folder, &edit.path);
            for collector in &mut *collectors {
                collector.add_edit(edit, &edited, checkouts, self.start, step);
            }
        }
    }
}

/// Calls `visit` with each selected event. Returns whether the whole file could be read.
fn visit_events(
    saved: &SavedConversation,
    file: &TranscriptFile,
    calls: Option<&CallFilter>,
    visit: impl FnMut(Ms, TurnId, TranscriptEvent) -> ControlFlow<()>,
) -> bool {
    let selection = RecordSelection { calls, copied: file.copied };
    let mut turns = TurnTree::default();
    let read = file
        .open()
        .and_then(|input| read_events(saved.settings.harness, input, selection, &mut turns, visit));
    read.unwrap_or(false)
}
