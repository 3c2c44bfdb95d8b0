//! Finds what a person should know before a merge: credentials, large files and harness settings.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;

use messaging_core::peer_text::one_line;
use messaging_core::secrets;

use crate::changes::Change;
use crate::git::Git;
use crate::progress::Progress;
use crate::some_of;

/// The size above which a file is named, and not scanned.
const LARGE_BYTES: usize = 10_000_000;

/// Returns a terminal-safe sentence for each kind of finding.
pub(crate) fn about(
    git: &Git<'_>,
    changes: &[Change],
    progress: &Progress,
    harness_settings: &[String],
) -> io::Result<Vec<String>> {
    let written = Vec::from_iter(changes.iter().filter(|it| it.new.is_blob()));
    let sizes =
        git.feed(["cat-file", "--batch-check=%(objectsize)"], &ids(written.iter().copied()))?;
    let sizes: Result<Vec<usize>, _> = sizes.lines().map(str::parse).collect();
    let sizes = sizes.map_err(|_| io::Error::other("the repository lacks a file of the work"))?;
    let sized = written.into_iter().zip(sizes);
    let (large, small): (Vec<_>, Vec<_>) = sized.partition(|(_, size)| *size > LARGE_BYTES);

    let unmarked = progress.handed_back.iter().filter(|(_, has_markers)| !**has_markers);
    let findings = [
        ("The work may add a credential to", with_secrets(git, &small)?),
        ("The work has files over 10 MB:", large.iter().map(|(it, _)| it.name()).collect()),
        (
            "The work changes harness settings, which can run commands:",
            changes
                .iter()
                .map(Change::name)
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
    let listed = one_line(&some_of(&Vec::from_iter(names)), 400);
    (!names.is_empty()).then(|| format!("{start} {listed}."))
}

fn ids<'a>(changes: impl Iterator<Item = &'a Change>) -> Vec<u8> {
    changes.flat_map(|it| it.new.id.bytes().chain(*b"\n")).collect()
}

/// Names the files, each given with its size, that gain a credential.
fn with_secrets(git: &Git<'_>, mut files: &[(&Change, usize)]) -> io::Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    while !files.is_empty() {
        // Read in batches, to limit both the memory and the number of processes.
        let mut total = 0;
        let fits = files.iter().take_while(|(_, size)| {
            total += size;
            total <= LARGE_BYTES
        });
        let (batch, later) = files.split_at(fits.count());
        files = later;

        // Each file has an empty line before it, and a line break after it.
        let output = git.bytes(["cat-file", "--batch="], &ids(batch.iter().map(|(it, _)| *it)))?;
        let mut rest = &output[..];
        for (change, size) in batch {
            let text = rest.split_off(..size + 2).unwrap_or_default();
            if secrets::find_in_bytes(text).is_some() && adds_secret(git, change, text) {
                found.insert(change.name());
            }
        }
    }
    Ok(found)
}

/// Whether a credential is on a line that the file did not have before.
fn adds_secret(git: &Git<'_>, change: &Change, text: &[u8]) -> bool {
    let Ok(old) = git.bytes(["cat-file", "blob", &change.old.id], &[]) else { return true };
    let known = BTreeSet::from_iter(old.split(|byte| *byte == b'\n'));
    let added = text.split(|byte| *byte == b'\n').filter(|line| !known.contains(line));
    secrets::find_in_bytes(&Vec::from_iter(added).join(&b'\n')).is_some()
}

fn is_setting(name: &str, settings: &[String]) -> bool {
    let name = format!("/{}/", name.to_lowercase());
    settings
        .iter()
        .any(|it| name.contains(&format!("/{}/", it.trim_end_matches('/').to_lowercase())))
}
