//! Finds what a person should know before a merge: credentials, large files, harness settings, and
//! content that the diff does not show.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use messaging_core::peer_text::one_line;
use messaging_core::secrets;

use crate::changes::GitFileChange;
use crate::git::GitRunner;
use crate::progress::WorktreeMergeProgress;
use crate::{abbreviate_list, blobs};

/// The start of the warning about files with a credential.
pub(crate) const CREDENTIAL: &str = "The work may add a credential to";

/// The start of the warning about files that are not read.
pub(crate) const LARGE: &str = "The work has files over 10 MB:";

/// Returns a terminal-safe sentence for each kind of finding.
pub(crate) fn merge_warnings(
    git: &GitRunner<'_>,
    changes: &[GitFileChange],
    progress: &WorktreeMergeProgress,
    harness_settings: &[String],
) -> io::Result<Vec<String>> {
    let mut with_secrets = BTreeSet::new();
    let mut large = BTreeSet::new();
    blobs::read_each(git, &written_files(changes), |change, text| {
        let Some(text) = text else { return large.extend([change.name()]) };
        if has_secret(text) && adds_secret(git, change, text) {
            with_secrets.insert(change.name());
        }
    })?;

    let unmarked = progress.handed_back.iter().filter(|(_, has_markers)| !**has_markers);
    let findings = [
        (CREDENTIAL, with_secrets),
        (LARGE, large),
        (
            "The work changes harness settings, which can run commands:",
            changes
                .iter()
                .map(GitFileChange::name)
                .filter(|name| is_setting(name, harness_settings))
                .collect(),
        ),
        (
            "These conflicts had no markers, so the worker's side may replace yours:",
            unmarked.map(|(name, _)| name.clone()).collect(),
        ),
    ];
    Ok(findings.iter().filter_map(|(start, names)| sentence(start, names)).collect())
}

/// Ends a sentence with some names, if there are any.
pub(crate) fn sentence(start: &str, names: &BTreeSet<String>) -> Option<String> {
    let listed = one_line(&abbreviate_list(&Vec::from_iter(names)), 400);
    (!names.is_empty()).then(|| format!("{start} {listed}."))
}

/// Names the content that would enter the history, and that a diff of `whole` does not show.
/// `history` has the changes of each commit, oldest first.
pub(crate) fn content_outside_diff(
    git: &GitRunner<'_>,
    whole: &[GitFileChange],
    history: &[GitFileChange],
) -> io::Result<Vec<String>> {
    const POINTER_BYTES: usize = 1_024;
    let mut opaque = BTreeSet::new();
    blobs::read_each(git, &written_files(whole), |change, text| {
        if text.is_some_and(|text| {
            text.starts_with(b"\0GITCRYPT\0")
                || (text.len() <= POINTER_BYTES
                    && String::from_utf8_lossy(text).contains("oid sha256:"))
        }) {
            opaque.insert(change.name());
        }
    })?;

    let earlier =
        "Earlier commits have content that the diff does not show, and that --squash leaves out:";
    let findings = [
        (
            "Git LFS or git-crypt stores these files, so the diff does not show their content:",
            opaque,
        ),
        (earlier, only_in_history(git, whole, history)?),
    ];
    Ok(findings.iter().filter_map(|(start, names)| sentence(start, names)).collect())
}

/// Names the files of which a commit has a line that is neither in the first version nor in the last.
fn only_in_history(
    git: &GitRunner<'_>,
    whole: &[GitFileChange],
    history: &[GitFileChange],
) -> io::Result<BTreeSet<String>> {
    let last = BTreeMap::from_iter(whole.iter().map(|change| (&change.path, &change.new)));
    let mut by_path = BTreeMap::<_, Vec<_>>::new();
    history.iter().for_each(|change| by_path.entry(&change.path).or_default().push(change));

    // Each file's shown versions come first, and then the others.
    let mut versions = Vec::new();
    for (path, changes) in by_path {
        let shown =
            changes.first().map(|first| &first.old).into_iter().chain(last.get(path).copied());
        let shown =
            Vec::from_iter(shown.filter(|entry| entry.is_blob()).map(|entry| entry.id.as_str()));
        let written = changes
            .iter()
            .filter(|change| change.new.is_blob())
            .map(|change| change.new.id.as_str());
        let others = Vec::from_iter(written.filter(|id| !shown.contains(id)));
        if !others.is_empty() {
            versions.extend(shown.into_iter().map(|id| ((path, true), id)));
            versions.extend(others.into_iter().map(|id| ((path, false), id)));
        }
    }

    let mut found = BTreeSet::new();
    let mut current = None;
    let mut shown_lines = BTreeSet::new();
    blobs::read_each(git, &versions, |&(path, is_shown), text| {
        if current.replace(path) != Some(path) {
            shown_lines.clear();
        }
        let mut lines = text.unwrap_or_default().split_inclusive(|byte| *byte == b'\n');
        if is_shown {
            shown_lines.extend(lines.map(<[u8]>::to_vec));
        } else if text.is_none() || lines.any(|line| !shown_lines.contains(line)) {
            found.insert(path.to_string_lossy().into_owned());
        }
    })?;
    Ok(found)
}

/// Lists the changes that write a file, each with its blob.
fn written_files(changes: &[GitFileChange]) -> Vec<(&GitFileChange, &str)> {
    changes
        .iter()
        .filter(|change| change.new.is_blob())
        .map(|change| (change, change.new.id.as_str()))
        .collect()
}

/// Whether a credential is on a line that the file did not have before.
fn adds_secret(git: &GitRunner<'_>, change: &GitFileChange, text: &[u8]) -> bool {
    let Ok(old) = git.bytes(["cat-file", "blob", &change.old.id], &[]) else { return true };
    let known = BTreeSet::from_iter(old.split(|byte| *byte == b'\n'));
    let added = text.split(|byte| *byte == b'\n').filter(|line| !known.contains(line));
    has_secret(&Vec::from_iter(added).join(&b'\n'))
}

/// Whether a text has a credential, also in UTF-16.
fn has_secret(text: &[u8]) -> bool {
    let narrowed = || Vec::from_iter(text.iter().copied().filter(|byte| *byte != 0));
    secrets::find_in_bytes(text).is_some()
        || (text.contains(&0) && secrets::find_in_bytes(&narrowed()).is_some())
}

/// Whether a path is one of these files or folders, or lies below one, at any depth and in any case.
pub(crate) fn is_setting(name: &str, settings: &[String]) -> bool {
    let name = format!("/{}/", name.to_lowercase());
    settings
        .iter()
        .any(|folder| name.contains(&format!("/{}/", folder.trim_end_matches('/').to_lowercase())))
}
