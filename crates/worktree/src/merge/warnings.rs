//! Finds what a person should know before a merge: credentials, large files, harness settings, and
//! content that the diff does not show.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;

use messaging_core::peer_text::one_line;
use messaging_core::secrets;

use crate::abbreviate_list;
use crate::git::changes::GitFileChange;
use crate::git::{GitRunner, blobs};
use crate::merge::added_lines;
use crate::merge::history::CommitText;
use crate::merge::progress::WorktreeMergeProgress;

/// The start of the warning about files with a credential.
pub(crate) const CREDENTIAL: &str = "The work may add a credential to";

/// The start of the warning about large files.
pub(crate) const LARGE: &str = "The work has files over 10 MB:";

/// The places of text that is in no file.
pub(crate) const MESSAGE: &str = "a commit's message or author";
pub(crate) const NAME: &str = "a file's name";

/// What a search for credentials has found.
pub(crate) struct CredentialReport {
    /// The files, and other places, that may have one.
    pub(crate) places: BTreeSet<String>,
    large_files: BTreeSet<String>,
}

impl CredentialReport {
    /// Searches changes to the commit `start`, and the texts of their commits.
    pub(crate) fn find<'a>(
        git: &GitRunner<'_>,
        start: &str,
        changes: &[GitFileChange],
        texts: impl IntoIterator<Item = &'a CommitText>,
    ) -> io::Result<Self> {
        let mut scan = CredentialScan::default();
        added_lines::try_for_each(git, changes, |change, lines| {
            let name = change.name();
            scan.add(&name, lines.as_deref());
            if lines.is_some() {
                return Ok(());
            }
            git.stream(["cat-file", "blob", &change.new.id], |blob| {
                added_lines::for_each_piece(blob, |piece| {
                    scan.add(&name, Some(&added_lines::lines(piece).collect::<Vec<_>>()));
                })
            })
        })?;

        let mut suspect_lines: HashSet<_> = scan.suspect_lines().collect();
        if !suspect_lines.is_empty() {
            added_lines::read_files_of(git, &[start.to_owned()], |text| {
                for line in added_lines::lines(text) {
                    suspect_lines.remove(&added_lines::normalized(line));
                }
            })?;
        }

        let mut places = scan.with_credentials(&suspect_lines);
        let has_credential = |text: &String| secrets::find_in_bytes(text.as_bytes()).is_some();
        let mut texts =
            texts.into_iter().flat_map(|text| text.author.iter().flatten().chain([&text.message]));
        places.extend(texts.any(has_credential).then(|| MESSAGE.to_owned()));
        let mut new_files = changes.iter().filter(|change| change.old.is_absent());
        places.extend(
            new_files.any(|change| has_credential(&change.name())).then(|| NAME.to_owned()),
        );
        Ok(Self { places, large_files: scan.large })
    }

    /// Returns a terminal-safe sentence about the credentials, and one about large files.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let findings = [(CREDENTIAL, &self.places), (LARGE, &self.large_files)];
        findings.iter().filter_map(|(start, names)| sentence_with_names(start, names)).collect()
    }
}

/// The added lines that may have a credential, until it is known which of them the repository has already.
#[derive(Default)]
pub(crate) struct CredentialScan {
    suspects: Vec<(String, Vec<Vec<u8>>)>,
    /// The files that were too large to read.
    pub(crate) large: BTreeSet<String>,
}

impl CredentialScan {
    pub(crate) fn add(&mut self, name: &str, lines: Option<&[&[u8]]>) {
        match lines {
            None => _ = self.large.insert(name.to_owned()),
            Some(lines) if added_lines::have_credential(lines) => {
                self.suspects
                    .push((name.to_owned(), lines.iter().map(|line| line.to_vec()).collect()));
            }
            Some(_) => {}
        }
    }

    /// Lists those lines, [normalized](added_lines::normalized).
    pub(crate) fn suspect_lines(&self) -> impl Iterator<Item = String> {
        self.suspects.iter().flat_map(|(_, lines)| lines).map(|line| added_lines::normalized(line))
    }

    /// Names the files with a credential on the `unknown` lines. So a moved fixture is none.
    pub(crate) fn with_credentials(&self, unknown: &HashSet<String>) -> BTreeSet<String> {
        let is_known = |line: &[u8]| !unknown.contains(&added_lines::normalized(line));
        let files_with_credentials = self.suspects.iter().filter(|(_, lines)| {
            added_lines::have_credential(&added_lines::without_known(
                lines.iter().map(Vec::as_slice),
                is_known,
            ))
        });
        files_with_credentials.map(|(name, _)| name.clone()).collect()
    }
}

/// Returns a terminal-safe sentence about changed harness settings, and one about conflicts without markers.
pub(crate) fn merge_warnings(
    changes: &[GitFileChange],
    progress: &WorktreeMergeProgress,
    harness_settings: &[String],
) -> Vec<String> {
    let unmarked_conflicts = progress.handed_back.iter().filter(|(_, has_markers)| !**has_markers);
    let findings = [
        (
            "The work changes harness settings, which can run commands:",
            changes
                .iter()
                .map(GitFileChange::name)
                .filter(|name| is_settings_path(name, harness_settings))
                .collect(),
        ),
        (
            "These conflicts had no markers, so the worker's side may replace yours:",
            unmarked_conflicts.map(|(name, _)| name.clone()).collect(),
        ),
    ];
    findings.iter().filter_map(|(start, names)| sentence_with_names(start, names)).collect()
}

/// Ends a sentence with some names, if there are any.
pub(crate) fn sentence_with_names(start: &str, names: &BTreeSet<String>) -> Option<String> {
    let name_list =
        one_line(&secrets::redact(&abbreviate_list(&names.iter().collect::<Vec<_>>())), 400);
    (!names.is_empty()).then(|| format!("{start} {name_list}."))
}

/// Names the content that would enter the history, and that a diff of `whole` does not show.
/// `hidden_files` have lines that only an earlier commit has.
pub(crate) fn content_outside_diff(
    git: &GitRunner<'_>,
    whole: &[GitFileChange],
    hidden_files: &BTreeSet<String>,
) -> io::Result<Vec<String>> {
    const POINTER_BYTES: usize = 1_024;
    let mut opaque_files = BTreeSet::new();
    blobs::read_each(git, &written_files(whole), |change, text| {
        if text.is_some_and(|text| {
            text.starts_with(b"\0GITCRYPT\0")
                || (text.len() <= POINTER_BYTES
                    && String::from_utf8_lossy(text).contains("oid sha256:"))
        }) {
            opaque_files.insert(change.name());
        }
    })?;

    let history_warning =
        "Earlier commits have content that the diff does not show, and that --squash leaves out:";
    let findings = [
        (
            "Git LFS or git-crypt stores these files, so the diff does not show their content:",
            &opaque_files,
        ),
        (history_warning, hidden_files),
    ];
    Ok(findings.iter().filter_map(|(start, names)| sentence_with_names(start, names)).collect())
}

/// Calls `visit` for each version of a file with lines that are neither in its first version nor in its last. It gets
/// the file's name, those lines unless the version is too large to read, and the text of the first and last versions.
pub(crate) fn for_each_hidden_version(
    git: &GitRunner<'_>,
    whole: &[GitFileChange],
    history: &[GitFileChange],
    mut visit: impl FnMut(&str, Option<&[&[u8]]>, &[u8]),
) -> io::Result<()> {
    let final_entries: BTreeMap<_, _> =
        whole.iter().map(|change| (&change.path, &change.new)).collect();
    let mut changes_by_path = BTreeMap::<_, Vec<_>>::new();
    for change in history {
        changes_by_path.entry(&change.path).or_default().push(change);
    }

    // Each file's shown versions come first, and then the others.
    let mut versions = Vec::new();
    for (path, changes) in changes_by_path {
        let shown = changes
            .first()
            .map(|first| &first.old)
            .into_iter()
            .chain(final_entries.get(path).copied());
        let shown_blob_ids: Vec<_> =
            shown.filter(|entry| entry.is_blob()).map(|entry| entry.id.as_str()).collect();
        let written_blobs = changes
            .iter()
            .filter(|change| change.new.is_blob())
            .map(|change| change.new.id.as_str());
        let hidden_blobs: Vec<_> =
            written_blobs.filter(|id| !shown_blob_ids.contains(id)).collect();
        if !hidden_blobs.is_empty() {
            versions.extend(shown_blob_ids.into_iter().map(|id| ((path, true), id)));
            versions.extend(hidden_blobs.into_iter().map(|id| ((path, false), id)));
        }
    }

    let mut current_path = None;
    let mut shown = Vec::new();
    blobs::read_each(git, &versions, |&(path, is_shown), text| {
        if current_path.replace(path) != Some(path) {
            shown.clear();
        }
        if is_shown {
            shown.extend(text.unwrap_or_default());
            return shown.push(b'\n');
        }

        let shown_lines: HashSet<_> = added_lines::lines(&shown).collect();
        let is_hidden = |line: &&[u8]| !line.is_empty() && !shown_lines.contains(line);
        let lines = text.map(|text| Vec::from_iter(added_lines::lines(text).filter(is_hidden)));
        if lines.as_ref().is_none_or(|lines| !lines.is_empty()) {
            visit(&path.to_string_lossy(), lines.as_deref(), &shown);
        }
    })
}

/// Lists the changes that write a file, each with its blob.
pub(crate) fn written_files(changes: &[GitFileChange]) -> Vec<(&GitFileChange, &str)> {
    changes
        .iter()
        .filter(|change| change.new.is_blob())
        .map(|change| (change, change.new.id.as_str()))
        .collect()
}

/// Whether a path is one of these files or folders, or lies below one, at any depth and in any case.
pub(crate) fn is_settings_path(name: &str, settings: &[String]) -> bool {
    let name = format!("/{}/", name.to_lowercase());
    settings
        .iter()
        .any(|folder| name.contains(&format!("/{}/", folder.trim_end_matches('/').to_lowercase())))
}
