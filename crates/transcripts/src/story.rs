//! Finds the conversations behind one change, or the likely reason why there is none.
//! Spec: §11 "Answers"

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_core::time::Ms;
use messaging_worktree::repository::Repository;

use crate::catalog::{SavedConversation, TranscriptCatalog};
use crate::change::CodeChange;
use crate::checkouts::FolderRelation;
use crate::contents::read_file;
use crate::dialogue::{Dialogue, PassageWords, read_dialogue};
use crate::evidence::{Evidence, MatchBasis};
use crate::search::ConversationSearch;
use crate::words::SearchWords;

const MAX_CONVERSATIONS: usize = 3;
/// How long Claude Code keeps a conversation by default.
const KEPT_MS: u64 = 30 * 86_400_000;
/// How many lines on each side of the asked lines also supply identifiers for choosing paragraphs.
const NEARBY_LINES: usize = 6;

/// What to look for.
#[derive(Debug, Default)]
pub struct StoryQuery {
    /// The change, if the question names one. Otherwise the conversations are guessed from the question's words.
    pub change: Option<CodeChange>,
    /// The question's words.
    pub question: SearchWords,
    /// The id of the conversation in the window that was asked.
    pub window: Option<String>,
}

/// A change, and the conversations that belong to it.
#[derive(Debug)]
pub struct ChangeStory {
    /// The repository that was searched.
    pub repository: Repository,
    /// The change, if the question names one.
    pub change: Option<CodeChange>,
    /// The matching conversations, best first.
    pub conversations: Vec<FoundConversation>,
    /// The conversation of the window that was asked, whether it matches or not.
    pub window: Option<FoundConversation>,
    /// The words by which the paragraphs of those conversations are scored.
    pub words: PassageWords,
    /// How many conversations began in the repository.
    pub conversation_count: usize,
    /// The transcript files that could not be read completely.
    pub unreadable: BTreeSet<PathBuf>,
    /// When the oldest of those conversations began.
    pub(crate) oldest: Option<Ms>,
}

/// A chosen conversation.
#[derive(Debug)]
pub struct FoundConversation {
    /// Where the conversation is saved.
    pub saved: SavedConversation,
    /// Why it was chosen.
    pub basis: MatchBasis,
    /// Whether it wrote all of the asked lines.
    pub has_every_line: bool,
    /// What was said.
    pub dialogue: Dialogue,
    /// The time of its edit or its commit, or else of its end.
    pub at: Ms,
    /// Whether it began in another project, so that most of it is about something else.
    pub is_from_other_project: bool,
}

/// Why a change probably has no conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingCause {
    /// The commit is older than Claude Code's default retention, and than every saved conversation of the repository.
    Deleted,
    /// No saved conversation began in this repository.
    NoConversations,
    /// The change was made by hand, on another computer or with another tool.
    MadeElsewhere,
}

impl ChangeStory {
    /// Describes a change whose conversations are on somebody else's computer.
    #[must_use]
    pub fn unsearched(repository: Repository, change: CodeChange) -> Self {
        Self {
            repository,
            change: Some(change),
            conversations: Vec::new(),
            window: None,
            words: PassageWords::default(),
            conversation_count: 0,
            unreadable: BTreeSet::new(),
            oldest: None,
        }
    }

    /// Searches the saved conversations.
    #[must_use]
    pub fn find(catalog: &TranscriptCatalog, repository: &Repository, query: StoryQuery) -> Self {
        let mut search = ConversationSearch::new(catalog, repository);
        let StoryQuery { change, question, window } = query;
        let story = match change {
            Some(change) => {
                let evidence = search.find_evidence(std::slice::from_ref(&change)).pop();
                Self::of_evidence(&search, change, evidence.unwrap_or_default(), question)
            }
            None => {
                let chosen = guess(&mut search, &question, window.as_ref());
                Self::of_conversations(&search, None, chosen, question)
            }
        };

        let saved = catalog.conversations.iter().find(|saved| Some(&saved.id) == window.as_ref());
        let window = saved.and_then(|saved| {
            let dialogue = read_dialogue(catalog, saved, &[]);
            Some(FoundConversation {
                saved: saved.clone(),
                basis: MatchBasis::Window,
                has_every_line: false,
                at: dialogue.time()?,
                dialogue,
                is_from_other_project: false,
            })
        });
        Self { window, ..story }
    }

    pub(crate) fn of_evidence(
        search: &ConversationSearch<'_>,
        change: CodeChange,
        evidence: Vec<Evidence>,
        question: SearchWords,
    ) -> Self {
        let chosen =
            evidence.into_iter().map(|found| (found.steps[0].conversation.0, found)).collect();
        Self::of_conversations(search, Some(change), chosen, question)
    }

    /// Reads the chosen conversations, each of which is given by its index.
    fn of_conversations(
        search: &ConversationSearch<'_>,
        change: Option<CodeChange>,
        chosen: Vec<(usize, Evidence)>,
        question: SearchWords,
    ) -> Self {
        let ConversationSearch { catalog, repository, .. } = *search;
        let mut conversations = Vec::new();
        for (index, Evidence { basis, steps, has_every_line }) in
            chosen.into_iter().take(MAX_CONVERSATIONS)
        {
            let saved = catalog.conversations[index].clone();
            let dialogue = read_dialogue(catalog, &saved, &steps);
            let is_from_other_project =
                search.checkouts.relation_of(&saved.folder) == FolderRelation::Unrelated;
            if let Some(at) = steps.first().map(|step| step.at).or(dialogue.time()) {
                conversations.push(FoundConversation {
                    saved,
                    basis,
                    has_every_line,
                    dialogue,
                    at,
                    is_from_other_project,
                });
            }
        }

        let own = search.own_conversations();
        let words =
            change.as_ref().map(|change| code_words(repository, change)).unwrap_or_default();
        Self {
            repository: repository.clone(),
            change,
            conversations,
            window: None,
            words: PassageWords { question, ..words },
            conversation_count: own.len(),
            oldest: own.iter().map(|(_, saved)| saved.started_at()).min(),
            unreadable: search.unreadable.clone(),
        }
    }

    /// Says for each change whether it has a conversation. All are searched for at once.
    #[must_use]
    pub fn find_marks(
        catalog: &TranscriptCatalog,
        repository: &Repository,
        changes: &[CodeChange],
    ) -> Vec<bool> {
        let evidence = ConversationSearch::new(catalog, repository).find_evidence(changes);
        evidence.iter().map(|found| !found.is_empty()).collect()
    }

    /// Returns the likely reason if no conversation was found.
    #[must_use]
    pub fn missing_cause(&self, now: Ms) -> MissingCause {
        let commit = self.change.as_ref().and_then(|change| change.commit.as_ref());
        let is_too_old =
            |at| now.since(at) > KEPT_MS && self.oldest.is_none_or(|oldest| oldest > at);
        if commit.is_some_and(|commit| is_too_old(commit.authored_at)) {
            MissingCause::Deleted
        } else if self.conversation_count == 0 {
            MissingCause::NoConversations
        } else {
            MissingCause::MadeElsewhere
        }
    }
}

impl FoundConversation {
    /// Returns the dialogue that a model may read. If the conversation began in another project, that is only the turn
    /// that made the edit.
    #[must_use]
    pub fn for_model(&self) -> Cow<'_, Dialogue> {
        if self.is_from_other_project {
            Cow::Owned(self.dialogue.edit_turn())
        } else {
            Cow::Borrowed(&self.dialogue)
        }
    }
}

/// Chooses the conversations with most of the question's words, and that of the window which was asked.
fn guess(
    search: &mut ConversationSearch<'_>,
    question: &SearchWords,
    window: Option<&String>,
) -> Vec<(usize, Evidence)> {
    let mut best = search.rank_by_words(question);
    best.truncate(MAX_CONVERSATIONS);
    let window =
        search.own_conversations().into_iter().find(|(_, saved)| Some(&saved.id) == window);
    let window = window.map(|(index, _)| index).filter(|index| !best.contains(index));
    best.truncate(MAX_CONVERSATIONS - usize::from(window.is_some()));

    let to_guess = |basis| Evidence { basis, steps: Vec::new(), has_every_line: false };
    let mut chosen: Vec<_> =
        best.into_iter().map(|index| (index, to_guess(MatchBasis::Words))).collect();
    chosen.extend(window.map(|index| (index, to_guess(MatchBasis::Window))));
    chosen
}

/// Collects the words for scoring paragraphs. Identifiers in the asked lines count most. Nearby identifiers, the file's
/// name and the commit's subject count less.
fn code_words(repository: &Repository, change: &CodeChange) -> PassageWords {
    let mut words = SearchWords::default();
    let subject = change.commit.as_ref().map_or("", |commit| &commit.subject);
    let Some(changed) = &change.lines else {
        let words = SearchWords::of(subject);
        return PassageWords { line: words.clone(), code: words, ..PassageWords::default() };
    };
    for line in &changed.lines {
        words.add_code(&line.text, 1.0);
    }
    let line = words.clone();
    words.add_prose(subject, 0.3);
    words
        .add_code(&Path::new(&changed.path).file_stem().unwrap_or_default().to_string_lossy(), 0.3);

    let id = change.commit.as_ref().map(|commit| commit.id.as_str());
    let text = read_file(repository, id, &changed.path).unwrap_or_default();
    let range = changed.range();
    let distance =
        |number: usize| range.first.saturating_sub(number) + number.saturating_sub(range.last);
    let mut nearby: Vec<_> =
        (1..).zip(text.lines()).filter(|(number, _)| distance(*number) <= NEARBY_LINES).collect();
    nearby.sort_by_key(|(number, _)| distance(*number));
    for (_, line) in nearby {
        words.add_code(line, 0.5);
    }
    PassageWords { line, code: words, ..PassageWords::default() }
}
