//! Chooses up to three conversations for a question: by the lines that they wrote, or else by their words.
//! Spec: §11 "Answers"

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::ControlFlow;
use std::path::PathBuf;

use messaging_core::time::Ms;
use messaging_share::ShareError;
use messaging_worktree::repository::Repository;
use serde::Serialize;

use crate::catalog::{SavedConversation, TranscriptCatalog};
use crate::change::{ChangedLines, CodeChange};
use crate::dialogue::{Dialogue, DialogueEntry};
use crate::matching::{LineWriters, WrittenLines};
use crate::records::{RecordFilter, TranscriptEvent, read_events};
use crate::words::{QuestionWords, WordCounts, rank_by_bm25};

const MAX_CONVERSATIONS: usize = 3;
/// How long after a commit an edit still counts, because one command can edit and commit.
const COMMIT_SLACK_MS: u64 = 60_000;

/// What to look for.
#[derive(Debug, Default)]
pub struct ConversationQuery {
    /// The change, if the question names one.
    pub change: CodeChange,
    /// The question's words.
    pub words: QuestionWords,
    /// The id of the conversation in the window that was asked.
    pub window: Option<String>,
}

/// Why a conversation was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum MatchBasis {
    /// It wrote a line that was asked about.
    Line,
    /// It wrote a part of the commit.
    Commit,
    /// It has words of the question, which makes it a guess.
    Words,
    /// Its window was asked, which makes it a guess too.
    Window,
}

/// A chosen conversation.
#[derive(Debug)]
pub struct FoundConversation {
    /// Where it is.
    pub saved: SavedConversation,
    /// Why it was chosen.
    pub basis: MatchBasis,
    /// What was said.
    pub dialogue: Dialogue,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct FoundConversations {
    /// The best comes first.
    pub conversations: Vec<FoundConversation>,
    /// How many conversations the repository has.
    pub searched: usize,
    /// The files that could not be read, or not whole.
    pub unreadable: BTreeSet<PathBuf>,
}

struct ConversationSearch {
    candidates: Vec<SavedConversation>,
    found: FoundConversations,
}

/// Searches the conversations of a repository.
///
/// Errors: git cannot read the commit.
pub fn find_conversations(
    catalog: &TranscriptCatalog,
    repository: &Repository,
    query: &ConversationQuery,
) -> Result<FoundConversations, ShareError> {
    let candidates = catalog.conversations_in(repository);
    let searched = candidates.iter().filter(|saved| !saved.is_unplaced).count();
    let found = FoundConversations {
        conversations: Vec::new(),
        searched,
        unreadable: catalog.unreadable.clone(),
    };
    let mut search = ConversationSearch { candidates, found };

    let commit = query.change.commit.as_ref();
    let until = commit.map(|commit| commit.committed_at.plus(COMMIT_SLACK_MS));
    let mut basis = MatchBasis::Line;
    let mut writers = search.find_writers(&query.change.asked, until);
    if writers.is_empty()
        && let Some(commit) = commit
    {
        let lines = ChangedLines::of_diff(&commit.diff(repository)?);
        basis = MatchBasis::Commit;
        writers = search.find_writers(&lines, until);
        if writers.iter().map(|writer| writer.count * 2).sum::<usize>() < lines.count() {
            writers.clear();
        }
    }

    if writers.is_empty() {
        search.guess(query);
    }
    for writer in writers {
        search.choose(writer.conversation, basis, writer.edits);
    }
    Ok(search.found)
}

impl MatchBasis {
    /// Whether no edit ties the conversation to the question.
    #[must_use]
    pub const fn is_guess(self) -> bool {
        matches!(self, Self::Words | Self::Window)
    }
}

impl FoundConversation {
    /// Returns the time of its edit, or else of its end.
    #[must_use]
    pub fn time(&self) -> Ms {
        self.dialogue.time().unwrap_or(Ms(0))
    }
}

impl ConversationSearch {
    fn find_writers(&mut self, lines: &ChangedLines, until: Option<Ms>) -> Vec<WrittenLines> {
        if lines.count() == 0 {
            return Vec::new();
        }

        let mut writers = LineWriters::new(lines);
        let filter = writers.filter();
        for (index, saved) in self.candidates.iter().enumerate() {
            visit_events(saved, &filter, &mut self.found.unreadable, |at, event, _| {
                if until.is_none_or(|until| at <= until) {
                    writers.add(index, saved, at, &event);
                }
            });
        }
        writers.finish().into_iter().take(MAX_CONVERSATIONS).collect()
    }

    fn guess(&mut self, query: &ConversationQuery) {
        self.candidates.retain(|saved| !saved.is_unplaced);
        let mut counts = Vec::new();
        for saved in &self.candidates {
            let mut total = WordCounts::default();
            visit_events(
                saved,
                &RecordFilter::default(),
                &mut self.found.unreadable,
                |at, event, is_subagent| {
                    if let Some(entry) = DialogueEntry::of(at, event, is_subagent) {
                        // Every path has the repository's name.
                        query.words.add_counts(
                            entry.text.trim_start_matches(&*saved.folder.to_string_lossy()),
                            &mut total,
                        );
                    }
                },
            );
            counts.push(total);
        }

        let mut best = rank_by_bm25(&counts);
        best.truncate(MAX_CONVERSATIONS);
        let window = self
            .candidates
            .iter()
            .position(|saved| Some(&saved.id) == query.window.as_ref())
            .filter(|window| !best.contains(window));
        best.truncate(MAX_CONVERSATIONS - usize::from(window.is_some()));

        best.into_iter().for_each(|index| self.choose(index, MatchBasis::Words, Vec::new()));
        window.into_iter().for_each(|index| self.choose(index, MatchBasis::Window, Vec::new()));
    }

    fn choose(&mut self, index: usize, basis: MatchBasis, edits: Vec<Ms>) {
        let saved = self.candidates[index].clone();
        let mut dialogue = Dialogue::around(edits);
        for file in &saved.files {
            if File::open(&file.path)
                .and_then(|input| dialogue.read(saved.settings.harness, input, file.is_subagent))
                .is_err()
            {
                self.found.unreadable.insert(file.path.clone());
            }
        }
        if dialogue.time().is_some() {
            self.found.conversations.push(FoundConversation { saved, basis, dialogue });
        }
    }
}

/// Calls `visit` with each selected event, and whether it is a subagent's.
fn visit_events(
    saved: &SavedConversation,
    filter: &RecordFilter,
    unreadable: &mut BTreeSet<PathBuf>,
    mut visit: impl FnMut(Ms, TranscriptEvent, bool),
) {
    for file in &saved.files {
        let visit_one = |at, event| {
            visit(at, event, file.is_subagent);
            ControlFlow::Continue(())
        };
        let is_whole = File::open(&file.path)
            .and_then(|input| read_events(saved.settings.harness, input, filter, visit_one));
        if !is_whole.unwrap_or(false) {
            unreadable.insert(file.path.clone());
        }
    }
}
