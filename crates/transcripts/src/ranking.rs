//! Chooses the changes of a place that fit a question, for an agent, which has nobody to choose from a list.
//! Spec: §11 "Answers"

use messaging_worktree::repository::Repository;

use crate::catalog::TranscriptCatalog;
use crate::change::CodeChange;
use crate::dialogue::PassageSize;
use crate::search::ConversationSearch;
use crate::story::{ChangeStory, FoundConversation};
use crate::words::SearchWords;

/// How many changes are searched for. Each may cost a pass over its conversation.
const MAX_SEARCHED: usize = 12;

/// The changes of a place, starting with the one that fits a question best, or else with the newest.
#[derive(Debug)]
pub struct RankedChanges {
    /// Those whose conversations were searched for.
    pub stories: Vec<ChangeStory>,
    /// How many of those have a word of the question, in their code, commit or passage.
    pub matching_count: usize,
    /// The others.
    pub unsearched: Vec<CodeChange>,
}

impl RankedChanges {
    /// Searches for the most likely changes. A conversation for which `may_show` is false is dropped before it has any effect.
    #[must_use]
    pub fn find(
        catalog: &TranscriptCatalog,
        repository: &Repository,
        changes: Vec<CodeChange>,
        question: &SearchWords,
        may_show: impl Fn(&FoundConversation) -> bool,
    ) -> Self {
        let (mut changes, _) = sort_by_fit(changes, question, describe_change);
        let unsearched = changes.split_off(changes.len().min(MAX_SEARCHED));

        let mut search = ConversationSearch::new(catalog, repository);
        let evidence = search.find_evidence(&changes);
        let mut stories = Vec::new();
        for (change, evidence) in changes.into_iter().zip(evidence) {
            let mut story = ChangeStory::of_evidence(&search, change, evidence, question.clone());
            story.conversations.retain(&may_show);
            stories.push(story);
        }

        let (stories, matching_count) = sort_by_fit(stories, question, describe_story);
        Self { stories, matching_count, unsearched }
    }
}

/// Keeps the order of equal items. Also returns how many have any of the words.
fn sort_by_fit<T>(
    items: Vec<T>,
    question: &SearchWords,
    describe: fn(&T) -> String,
) -> (Vec<T>, usize) {
    let texts: Vec<_> = items.iter().map(describe).collect();
    let scores = question.score_texts(texts.iter().map(String::as_str));
    let matching_count = scores.iter().filter(|score| **score > 0.0).count();

    let mut scored: Vec<_> = scores.into_iter().zip(items).collect();
    scored.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    (scored.into_iter().map(|(_, item)| item).collect(), matching_count)
}

fn describe_change(change: &CodeChange) -> String {
    let mut text = change
        .commit
        .as_ref()
        .map_or_else(String::new, |commit| format!("{}\n{}", commit.subject, commit.body));
    for line in change.lines.iter().flat_map(|changed| &changed.lines) {
        text += &format!("\n{}", line.text);
    }
    text
}

fn describe_story(story: &ChangeStory) -> String {
    let mut text = story.change.as_ref().map(describe_change).unwrap_or_default();
    if let Some(found) = story.conversations.first() {
        let passage = found.for_model().passage(&story.words, PassageSize::default());
        text.extend(
            passage
                .iter()
                .filter(|entry| !entry.kind.is_work())
                .map(|entry| format!("\n{}", entry.text)),
        );
    }
    text
}
