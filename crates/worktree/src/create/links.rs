//! Copies links into a worktree, and keeps those that reach the person's files out of its commits.
//! Spec: §11 "Workers"
//!
//! Git replaces an ignored folder with a link of the same name, so merging such a link would delete
//! the person's folder.

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::{fs, io};

use messaging_runtime::files;

use crate::git::GitRunner;
use crate::git::changes::{self, GitFileChange};
use crate::git::checkout::GitCheckout;

/// Lists the staged links that are new since `base`, and that leave the worktree or have a path that
/// the checkout ignores. A link that the checkout's `HEAD` has too is the person's.
pub(crate) fn local_only_links(
    git: &GitRunner<'_>,
    base: &str,
    checkout: &GitCheckout,
) -> io::Result<Vec<String>> {
    let mut links = new_since(git, base)?;
    if links.is_empty() {
        return Ok(links);
    }

    let person = checkout.git();
    if let Some(head) = person.resolve("HEAD") {
        let new_since_head = new_since(git, &head)?;
        links.retain(|name| new_since_head.contains(name));
    }
    links.retain(|name| {
        let path = format!("./{name}");
        let link = git.folder().join(name);
        fs::read_link(&link).is_ok_and(|target| points_outside(name, &target))
            // A target such as `a/../b` leaves too, if `a` is another link.
            || !files::destination(&link).starts_with(git.folder())
            || person.run(["check-ignore", "--quiet", "--no-index", "--", &path]).is_ok()
    });
    Ok(links)
}

/// Returns the target for a copy of the link `name`. A link into the checkout points into the worktree,
/// and any other to the same file as before.
#[cfg(unix)]
pub(crate) fn copied_target(
    name: &str,
    checkout: &Path,
    worktree: &Path,
) -> io::Result<std::path::PathBuf> {
    let link = checkout.join(name);
    let target = fs::read_link(&link)?;
    Ok(match target.strip_prefix(checkout) {
        Ok(inside) => worktree.join(inside),
        Err(_) if points_outside(name, &target) => files::folder_of(&link).join(target),
        Err(_) => target,
    })
}

/// Lists the links in the index that a commit lacks, or has with another target.
fn new_since(git: &GitRunner<'_>, commit: &str) -> io::Result<Vec<String>> {
    Ok(changes::staged(git, commit)?
        .iter()
        .filter(|change| change.new.is_link())
        .map(GitFileChange::name)
        .collect())
}

/// Whether a commit adds a link that a later one removes. A rebase would check it out.
pub(crate) fn has_transient_link(history: &[GitFileChange]) -> bool {
    let ends_as_link: BTreeMap<_, _> =
        history.iter().map(|change| (&change.path, change.new.is_link())).collect();
    history
        .iter()
        .any(|change| change.new.is_link() && ends_as_link.get(&change.path) == Some(&false))
}

/// Whether the target of the link `name` lies outside the repository, or is an absolute path.
fn points_outside(name: &str, target: &Path) -> bool {
    let track_depth = |depth: usize, component| match component {
        Component::Normal(_) => Some(depth + 1),
        Component::CurDir => Some(depth),
        Component::ParentDir => depth.checked_sub(1),
        Component::RootDir | Component::Prefix(_) => None,
    };
    target.components().try_fold(name.matches('/').count(), track_depth).is_none()
}
