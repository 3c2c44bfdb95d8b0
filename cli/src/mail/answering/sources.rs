//! Searches the person's conversations for a colleague's question, and lets them choose among repositories.
//! Spec: §11 "Answers"

use std::path::{Path, PathBuf};

use messaging_draft::{DraftQuestion, StorySearch};
use messaging_harness::teams::TeamTable;
use messaging_ipc::call;
use messaging_ipc::methods::people::{AgentView, ListAgents};
use messaging_transcripts::ChangeStory;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::path::display_path;
use crate::why::passages;

/// Returns `None` if there is no repository to search.
pub(super) async fn find(
    context: &CliContext,
    question: DraftQuestion,
) -> Result<Option<ChangeStory>, CliError> {
    let catalog = passages::open_catalog(context).await?;
    let agents = context.connect().await?.call::<call::AgentsList>(&ListAgents::ALL).await?.agents;
    let folder_of = |agent: &AgentView| Some(PathBuf::from(agent.folder.as_ref()?.as_untrusted()));
    let folders = catalog.folders().map(Path::to_owned).chain(agents.iter().filter_map(folder_of));
    let home = context.home()?;
    let is_own =
        |folder: &PathBuf| TeamTable::is_foreign(&home, folder).is_ok_and(|is_foreign| !is_foreign);
    let search =
        StorySearch::begin(&question, folders.chain(std::env::current_dir()).filter(is_own));
    if search.lacks_commit {
        context.print_to_stderr(
            "That commit was not found. For a better match, run `git fetch` and `messaging answer` \
             in its repository.\n",
        );
    }

    let roots: Vec<_> =
        search.repositories.iter().map(|found| display_path(found.root())).collect();
    let index = match roots.len() {
        0 | 1 => Some(0),
        _ => prompt::pick("Which repository is it about?", &roots).await?,
    };
    let finish = move || Ok(index.and_then(|index| search.finish(index, &question, &catalog)));
    passages::run_with_progress(context, "searching your conversations", finish).await
}
