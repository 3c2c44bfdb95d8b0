//! Finds the repository and the conversations that a colleague's question is about. It never fetches.
//! Spec: §11 "Answers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_ipc::current::call;
use messaging_ipc::latest::{AgentView, ListAgents};
use messaging_transcripts::{
    ChangeStory, CodeChange, CodeQuestion, CodeReference, CommitSummary, SearchWords, StoryQuery,
};
use messaging_worktree::repository::Repository;

use super::question::WaitingQuestion;
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::path::display_path;
use crate::{passages, prompt};

/// Returns `None` if there is no repository to search.
pub(super) async fn find(
    context: &CliContext,
    question: &WaitingQuestion,
) -> Result<Option<ChangeStory>, CliError> {
    let catalog = passages::open_catalog(context).await?;
    let agents = context.connect().await?.call::<call::AgentsList>(&ListAgents::ALL).await?.agents;
    let folder_of = |agent: &AgentView| Some(PathBuf::from(agent.folder.as_ref()?.as_untrusted()));
    let asked_folder =
        agents.iter().find(|agent| agent.agent == question.exchange.session).and_then(folder_of);
    let folders = asked_folder
        .iter()
        .cloned()
        .chain(catalog.folders().map(Path::to_owned))
        .chain(agents.iter().filter_map(folder_of));
    let checkouts = open_checkouts(folders.chain(std::env::current_dir()));

    // The first question chooses the conversations, so that a follow-up gets the same ones.
    let CodeQuestion { words: first, quote, reference } =
        CodeQuestion::parse(question.texts().next().unwrap_or_default());
    let lines = reference.as_ref().and_then(|reference| reference.lines.as_ref());
    let (repository, change) = match question.texts().find_map(|text| find_commit(&checkouts, text))
    {
        Some((repository, commit)) => {
            (repository.clone(), Some(CodeChange::of_commit(repository, commit, lines)))
        }
        None => {
            if question
                .texts()
                .flat_map(CodeReference::commit_ids)
                .any(|id| id.contains(char::is_alphabetic) && id.contains(char::is_numeric))
            {
                context.print_to_stderr(
                    "That commit was not found. For a better match, run `git fetch` and \
                     `messaging answer` in its repository.\n",
                );
            }
            let asked = asked_folder.and_then(|folder| Repository::containing(&folder).ok());
            let chosen = match (&reference, asked) {
                (None, Some(asked)) => Some(asked),
                _ => choose_repository(checkouts, first, reference.as_ref()).await?,
            };
            let Some(repository) = chosen else { return Ok(None) };
            (repository, None)
        }
    };

    // Without the commit, the file's name and the quote are all that says what "Why?" is about.
    let file = lines.and_then(|lines| Path::new(&lines.path).file_stem()?.to_str());
    let hints = if change.is_none() { [file, quote] } else { [None; 2] };
    let words =
        [first].into_iter().chain(hints.into_iter().flatten()).collect::<Vec<_>>().join(" ");
    let window = question.content.conversation.clone();
    let query = StoryQuery { change, question: SearchWords::of(&words), window };
    let mut story = passages::find_story(context, catalog, repository, query).await?;
    if !question.content.earlier.is_empty() {
        story.words.question =
            SearchWords::of(&format!("{} {first}", question.content.text.as_untrusted()));
    }
    Ok(Some(story))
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

/// Returns the only repository that the question names, or else lets the person choose.
async fn choose_repository(
    checkouts: Vec<Repository>,
    words: &str,
    reference: Option<&CodeReference>,
) -> Result<Option<Repository>, CliError> {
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
        None => {
            repositories.len() == 1
                || words.split_whitespace().any(|word| {
                    word.trim_matches(|character: char| !character.is_alphanumeric())
                        .eq_ignore_ascii_case(name)
                })
        }
    };
    let named: Vec<_> =
        (0..repositories.len()).filter(|index| is_named(&repositories[*index].0)).collect();
    let index = match named[..] {
        [only] => Some(only),
        _ if repositories.is_empty() => None,
        _ => {
            let roots: Vec<_> = repositories
                .iter()
                .map(|(_, repository)| display_path(repository.root()))
                .collect();
            prompt::pick("Which repository is it about?", &roots).await?
        }
    };
    Ok(index.map(|index| repositories.swap_remove(index).1))
}
