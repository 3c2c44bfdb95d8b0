//! Finds the person's clone of the repository that a handoff is about, and checks the work against it.
//! Spec: §11 "Handoffs"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_actions::workers::{current_folder, run_blocking};
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_harness::teams::TeamTable;
use messaging_ipc::call;
use messaging_ipc::methods::people::ListAgents;
use messaging_transcripts::TranscriptCatalog;
use messaging_worker::{handoff, worktrees};
use messaging_worktree::git::is_object_id;
use messaging_worktree::repository::Repository;
use messaging_worktree::{IncomingWork, WorktreeRegistry, fetch_remotes};

use super::files::HandoffFiles;
use super::step_error;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::path::display_path;

/// Looks in the current folder, and then where agents have worked. Returns `None` if the person chooses none of several.
pub(crate) async fn find(
    context: &CliContext,
    files: &HandoffFiles,
    catalog: &TranscriptCatalog,
) -> Result<Option<Repository>, CliError> {
    let registry = worktrees(&context.socket_location()?);
    let commits = files.bundle.bases().iter().take(1).chain([&files.manifest.root_commit]);
    let has_history = |clone: &Repository| {
        commits.clone().any(|id| is_object_id(id) && clone.resolve(id).is_ok())
    };
    // The agent that continues the work will belong to its clone's team.
    let home = context.home()?;
    let is_own =
        |root: &PathBuf| TeamTable::is_foreign(&home, root).is_ok_and(|is_foreign| !is_foreign);
    let current = checkout_of(&registry, &current_folder()).filter(is_own);
    let current = current.and_then(|root| Repository::containing(&root).ok());
    if current.as_ref().is_some_and(has_history) {
        return Ok(current);
    }

    let agents = context.connect().await?.call::<call::AgentsList>(&ListAgents::ALL).await?.agents;
    let agents_folders =
        agents.iter().filter_map(|agent| Some(Path::new(agent.folder.as_ref()?.as_untrusted())));
    let folders = catalog.folders().chain(agents_folders);
    let roots: BTreeSet<_> =
        folders.filter_map(|folder| checkout_of(&registry, folder)).filter(is_own).collect();
    let opened = roots.iter().filter_map(|root| Repository::containing(root).ok());
    let mut clones: Vec<_> = opened.filter(has_history).collect();
    // The worktrees of one clone are one choice, and its main checkout comes first.
    clones.sort_by_key(|clone| !clone.root().join(".git").is_dir());
    let mut git_folders = BTreeSet::new();
    clones.retain(|clone| git_folders.insert(clone.git_folder().ok()));

    let name = one_line(&files.manifest.repository, 60);
    match clones.len() {
        // A shallow clone may share no commit with the sender's until it has fetched.
        0 => current
            .filter(|clone| clone.name() == files.manifest.repository)
            .map(Some)
            .ok_or_else(|| {
                CliError::new(
                    Code::NotFound,
                    format!("no clone of the repository \"{name}\" was found"),
                )
                .with_remedy(match crate::teams::own_name(context) {
                    Some(team) => format!("clone it. In its folder, run `messaging teams assign {team}` and `messaging continue`."),
                    None => "clone it, and run `messaging continue` in its folder.".to_owned(),
                })
            }),
        1 => Ok(clones.pop()),
        _ if prompt::can_ask() && !context.globals.yes => {
            let options: Vec<_> = clones.iter().map(|clone| display_path(clone.root())).collect();
            let index = prompt::pick(&format!("Which clone of {name}?"), &options).await?;
            Ok(index.map(|index| clones.swap_remove(index)))
        }
        _ => Err(CliError::usage(
            format!("you have several clones of \"{name}\""),
            "run the command in the folder of one of them.",
        )),
    }
}

/// Returns the checkout that has a folder. A worker's worktree stands for its person's checkout.
fn checkout_of(registry: &WorktreeRegistry, folder: &Path) -> Option<PathBuf> {
    match registry.containing(folder) {
        Some(worktree) => Some(worktree.checkout().to_owned()),
        None => Repository::root_of(folder).map(Path::to_owned),
    }
}

/// Offers `git fetch` if the clone lacks a commit that the work builds on. Returns false if the person declines.
pub(crate) async fn fetch_bases(
    context: &CliContext,
    files: &HandoffFiles,
    clone: &Repository,
    sender: &str,
) -> Result<bool, CliError> {
    let find_missing = || files.bundle.bases().iter().find(|id| clone.resolve(id).is_err());
    if find_missing().is_none() {
        return Ok(true);
    }
    let folder = display_path(clone.root());
    let question =
        format!("{folder} lacks commits that the work builds on. Run `git fetch` there.");
    if !context.confirm(&question).await? {
        return Ok(false);
    }

    let registry = worktrees(&context.socket_location()?);
    let root = clone.root().to_owned();
    let fetched = run_blocking(move || fetch_remotes(&registry, &root)).await;
    let Some(id) = find_missing() else { return Ok(true) };
    fetched.map_err(step_error("fetch"))?;
    Err(CliError::new(Code::NotFound, format!("no remote of {folder} has the commit {id:.12}"))
        .with_remedy(format!(
            "ask {sender} where it was pushed, fetch it, and run the command again."
        )))
}

/// Checks the bundle's objects, and finds the settings that the work changes.
pub(crate) fn check_work(
    context: &CliContext,
    files: &HandoffFiles,
    clone: &Repository,
) -> Result<IncomingWork, CliError> {
    let registry = worktrees(&context.socket_location()?);
    let checked = files.bundle.check(&registry, clone.root(), &handoff::reviewed_paths());
    checked.map_err(step_error("use the handoff"))
}
