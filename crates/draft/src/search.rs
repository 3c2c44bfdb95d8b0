//! Finds the repository and the conversations that a colleague's question is about. It never fetches.
//! Spec: §11 "Answers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_transcripts::{
    ChangeStory, CodeChange, CodeQuestion, CodeReference, CommitSummary, SearchWords, StoryQuery,
    TranscriptCatalog,
};
use messaging_worktree::repository::Repository;

use crate::DraftQuestion;

/// The repositories that a question may be about.
#[derive(Debug)]
pub struct StorySearch {
    /// With more than one, the person has to choose.
    pub repositories: Vec<Repository>,
    /// Whether the question names a commit that no repository has.
    pub lacks_commit: bool,
    commit: Option<CommitSummary>,
}

impl StorySearch {
    /// Looks in the asked agent's folder, and then in `folders`.
    #[must_use]
    pub fn begin(question: &DraftQuestion, folders: impl Iterator<Item = PathBuf>) -> Self {
        let asked_folder = question.agent.as_ref().map(|agent| &agent.folder);
        let checkouts = open_checkouts(asked_folder.cloned().into_iter().chain(folders));
        if let Some((repository, commit)) =
            question.texts().find_map(|text| find_commit(&checkouts, text))
        {
            let repositories = vec![repository.clone()];
            return Self { repositories, lacks_commit: false, commit: Some(commit) };
        }

        let lacks_commit = question
            .texts()
            .flat_map(CodeReference::commit_ids)
            .any(|id| id.contains(char::is_alphabetic) && id.contains(char::is_numeric));
        let CodeQuestion { words, reference, .. } = parse_first(question);
        let asked = asked_folder.and_then(|folder| Repository::containing(folder).ok());
        let repositories = match (&reference, asked) {
            (None, Some(asked)) => vec![asked],
            _ => narrow_by_name(checkouts, words, reference.as_ref()),
        };
        Self { repositories, lacks_commit, commit: None }
    }

    /// Searches the conversations of the repository with this index.
    #[must_use]
    pub fn finish(
        self,
        index: usize,
        question: &DraftQuestion,
        catalog: &TranscriptCatalog,
    ) -> Option<ChangeStory> {
        let repository = self.repositories.get(index)?;
        let CodeQuestion { words: first, quote, reference } = parse_first(question);
        let lines = reference.as_ref().and_then(|reference| reference.lines.as_ref());
        let change = self.commit.map(|commit| CodeChange::of_commit(repository, commit, lines));

        // Without the commit, the file's name and the quote are all that says what "Why?" is about.
        let file = lines.and_then(|lines| Path::new(&lines.path).file_stem()?.to_str());
        let hints = if change.is_none() { [file, quote] } else { [None; 2] };
        let words =
            [first].into_iter().chain(hints.into_iter().flatten()).collect::<Vec<_>>().join(" ");
        let window = question.conversation.clone();
        let query = StoryQuery { change, question: SearchWords::of(&words), window };

        let mut story = ChangeStory::find(catalog, repository, query);
        if !question.earlier.is_empty() {
            story.words.question =
                SearchWords::of(&format!("{} {first}", question.text.as_untrusted()));
        }
        Some(story)
    }
}

/// Splits the first question, which chooses the conversations so that a follow-up gets the same ones.
fn parse_first(question: &DraftQuestion) -> CodeQuestion<'_> {
    CodeQuestion::parse(question.texts().next().unwrap_or_default())
}

fn open_checkouts(folders: impl Iterator<Item = PathBuf>) -> Vec<Repository> {
    let mut roots = BTreeSet::new();
    let checkouts =
        folders.filter_map(|folder| Repository::containing(Repository::root_of(&folder)?).ok());
    checkouts.filter(|checkout| roots.insert(checkout.root().to_owned())).collect()
}

fn find_commit<'a>(
    checkouts: &'a [Repository],
    question: &str,
) -> Option<(&'a Repository, CommitSummary)> {
    CodeReference::commit_ids(question).find_map(|id| {
        checkouts
            .iter()
            .find_map(|checkout| Some((checkout, CommitSummary::read(checkout, id).ok()?)))
    })
}

/// Returns the only repository that the question names, or else one checkout of each.
fn narrow_by_name(
    checkouts: Vec<Repository>,
    words: &str,
    reference: Option<&CodeReference>,
) -> Vec<Repository> {
    let mut repositories = Vec::<(String, Repository)>::new();
    for checkout in checkouts {
        let name = checkout.name();
        if !repositories
            .iter()
            .any(|(other, known)| *other == name && known.shares_history_with(checkout.root()))
        {
            repositories.push((name, checkout));
        }
    }

    let is_named = |name: &str| match reference {
        Some(reference) => reference.repository.eq_ignore_ascii_case(name),
        None => words.split_whitespace().any(|word| {
            word.trim_matches(|character: char| !character.is_alphanumeric())
                .eq_ignore_ascii_case(name)
        }),
    };
    if repositories.iter().filter(|(name, _)| is_named(name)).count() == 1 {
        repositories.retain(|(name, _)| is_named(name));
    }
    repositories.into_iter().map(|(_, repository)| repository).collect()
}
