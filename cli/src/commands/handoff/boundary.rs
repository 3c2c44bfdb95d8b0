//! Decides which folders a handoff must not take.
//! Spec: §11 "Handoffs"

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_harness::teams::{TeamTable, first_home, place_of};
use messaging_runtime::files;

use crate::context::CliContext;
use crate::error::CliError;
use crate::teams::table_error;
use crate::terminal::render::path::display_path;

/// Lists the folders in the checkout at `root` that are not this team's, and our own home if it is there.
///
/// Errors: the checkout is the person's whole home folder, or belongs to another team.
pub(super) fn find_closed_folders(
    context: &CliContext,
    root: &Path,
) -> Result<Vec<PathBuf>, CliError> {
    let refuse = |why: &str, remedy: &str| {
        let why = format!("the repository in {} {why}", display_path(root));
        Err(CliError::new(Code::InvalidState, why).with_remedy(remedy.to_owned()))
    };
    if std::env::home_dir().is_some_and(|user| files::destination(&user).starts_with(root)) {
        return refuse(
            "has your whole home folder, with your keys and passwords",
            "give the project a repository of its own, with `git init` in its folder.",
        );
    }

    let home = context.home()?;
    let mut closed = vec![files::destination(first_home(&home))];
    if let Some((table, own)) = TeamTable::around(&home).map_err(table_error)? {
        if *table.of_folder(root) != own && context.globals.in_team.is_none() {
            return refuse(
                "does not belong to this team",
                "add --in TEAM to hand all of it over anyway.",
            );
        }
        let others = table.rows().filter(|row| **row != own);
        closed.extend(others.flat_map(|row| row.folders()).map(Path::to_owned));
    }

    // A worktree has the same folders as its main checkout.
    let main = place_of(root).project;
    let relative = closed.iter().filter_map(|folder| {
        folder.strip_prefix(root).or_else(|_| folder.strip_prefix(&main)).ok()
    });
    Ok(relative.filter(|folder| folder.file_name().is_some()).map(Path::to_owned).collect())
}
