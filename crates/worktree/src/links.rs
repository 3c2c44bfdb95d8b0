//! Copies links into a worktree, and keeps those that reach the person's files out of its commits.
//! Spec: §11 "Workers"
//!
//! Git replaces an ignored folder with a link of the same name, so merging such a link would delete
//! the person's folder.

use std::path::{Component, Path};
use std::{fs, io};

use crate::checkout::Checkout;
use crate::git::Git;

/// The mode that git gives a symbolic link.
const LINK_MODE: &str = "120000";

/// Lists the staged links that are new since `base`, and that leave the worktree or have a path that
/// the checkout ignores. A link that the checkout's `HEAD` has too is the person's.
pub(crate) fn scaffolding(
    git: &Git<'_>,
    base: &str,
    checkout: &Checkout,
) -> io::Result<Vec<String>> {
    let mut links = new_since(git, base)?;
    if links.is_empty() {
        return Ok(links);
    }

    let person = checkout.git();
    if let Some(head) = person.resolve("HEAD") {
        let also_new = new_since(git, &head)?;
        links.retain(|name| also_new.contains(name));
    }
    links.retain(|name| {
        let path = format!("./{name}");
        fs::read_link(git.folder().join(name)).is_ok_and(|target| leaves(name, &target))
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
        Err(_) if leaves(name, &target) => messaging_runtime::files::folder_of(&link).join(target),
        Err(_) => target,
    })
}

/// Lists the links in the index that a commit lacks, or has with another target.
fn new_since(git: &Git<'_>, commit: &str) -> io::Result<Vec<String>> {
    Ok(in_raw_diff(&git.list(["diff-index", "--cached", "--raw", "-z", commit, "--"])?))
}

/// Whether a commit of a range adds a link that `tip` no longer has. A later rebase would check it out.
pub(crate) fn is_in_history(git: &Git<'_>, range: &[&str], tip: &str) -> io::Result<bool> {
    let commits = git.bytes(["rev-list"].iter().chain(range), &[])?;
    let diff = ["diff-tree", "--stdin", "--no-commit-id", "-m", "-r", "--raw", "-z"];
    let fields = git.feed(diff, &commits)?;
    let fields = Vec::from_iter(fields.split_terminator('\0').map(str::to_owned));

    let is_link = |name: &String| {
        git.run(["ls-tree", tip, "--", &format!(":(literal){name}")])
            .is_ok_and(|it| it.starts_with(LINK_MODE))
    };
    Ok(!in_raw_diff(&fields).iter().all(is_link))
}

/// Lists the paths that are links on the new side of a diff.
fn in_raw_diff(fields: &[String]) -> Vec<String> {
    let link = |entry: &[String]| match entry {
        [head, name] if head.split(' ').nth(1) == Some(LINK_MODE) => Some(name.clone()),
        _ => None,
    };
    fields.chunks(2).filter_map(link).collect()
}

/// Whether the target of the link `name` lies outside the repository, or is an absolute path.
fn leaves(name: &str, target: &Path) -> bool {
    let step = |depth: usize, component| match component {
        Component::Normal(_) => Some(depth + 1),
        Component::CurDir => Some(depth),
        Component::ParentDir => depth.checked_sub(1),
        Component::RootDir | Component::Prefix(_) => None,
    };
    target.components().try_fold(name.matches('/').count(), step).is_none()
}
