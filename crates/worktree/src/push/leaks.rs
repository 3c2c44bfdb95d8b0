//! Searches exactly the commits that a push would publish, for credentials and the person's private text.
//! Spec: §11 "Workers"
//!
//! It guards against accidents. A worker that encodes a secret on purpose gets past it.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::io;

use messaging_core::secrets;

use crate::MergePlan;
use crate::git::GitRunner;
use crate::git::changes::{self, GitFileChange};
use crate::merge::added_lines::{self, normalized};
use crate::merge::history::{self, WorkerCommit};
use crate::merge::warnings::{self, CredentialScan, MESSAGE, NAME};
use crate::push::destination::PushRemotes;
use crate::push::private_lines::{MatchRule, PrivateLines};

/// The place of a request's title and description.
const REQUEST: &str = "the request's text";
/// The size of the table of [`fragment_hashes`], as a power of two.
const FRAGMENT_BITS: u32 = 25;

/// Something that the person may not want to publish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushFinding {
    /// Its kind, as a noun.
    pub what: &'static str,
    /// A terminal-safe sentence that says where it is.
    pub sentence: String,
}

/// The person's files and commits that the search has left out.
#[derive(Default)]
pub(crate) struct SearchGaps {
    pub(crate) excess_files: BTreeSet<String>,
    pub(crate) unreadable_files: BTreeSet<String>,
    pub(crate) has_excess_commits: bool,
}

impl SearchGaps {
    /// Records a file or a folder that cannot be read, unless it is gone.
    pub(crate) fn add_unreadable(&mut self, name: String, error: &io::Error) {
        if error.kind() != io::ErrorKind::NotFound {
            self.unreadable_files.insert(name);
        }
    }

    /// Returns a finding for each reason, because the push may have a copy of what was left out.
    fn findings(&self) -> impl Iterator<Item = PushFinding> {
        const START: &str = "The search for your private text";
        let files = [
            ("reached its limit of files in", &self.excess_files),
            ("could not read", &self.unreadable_files),
        ];
        let commits = self.has_excess_commits.then(|| {
            format!("{START} reached its limit of unpushed commits, and skipped the oldest.")
        });
        files
            .into_iter()
            .filter_map(|(reason, names)| {
                warnings::sentence_with_names(&format!("{START} {reason}"), names)
            })
            .chain(commits)
            .map(|sentence| PushFinding { what: "private text that was not searched", sentence })
    }
}

/// The text that a push adds to what the remotes have.
#[derive(Default)]
pub(crate) struct PublishedText {
    /// Each file, or other place, with text.
    places: Vec<String>,
    /// Each [normalized] line, with its positions in `places`.
    lines: HashMap<String, Vec<usize>>,
    /// Each object that a change leaves, with the names of those files.
    results: HashMap<String, HashSet<String>>,
    /// Which [`fragment_hashes`] the lines have. It spares a pass over all lines for nearly every password.
    fragments: OnceCell<Vec<bool>>,
    credentials: CredentialScan,
}

impl PublishedText {
    /// Reads commits with their changes, and other texts, each after the name of its place.
    pub(crate) fn of(
        git: &GitRunner<'_>,
        texts: &[(&str, &str)],
        commits: &[WorkerCommit],
        changes: &[GitFileChange],
    ) -> io::Result<Self> {
        let mut published = Self::default();
        for (place, text) in texts {
            published.add_text(place, text);
        }
        for text in commits.iter().map(|commit| &commit.text) {
            published.add_text(MESSAGE, &text.message);
            published.add_text(MESSAGE, &text.author.clone().unwrap_or_default().join(" "));
        }
        for change in changes {
            if change.old.is_absent() {
                published.add_text(NAME, &change.name());
            }
            published.results.entry(change.new.id.clone()).or_default().insert(change.name());
        }
        added_lines::try_for_each(git, changes, |change, lines| {
            published.add(&change.name(), lines.as_deref());
            Ok(())
        })?;
        Ok(published)
    }

    pub(crate) fn add(&mut self, place: &str, lines: Option<&[&[u8]]>) {
        self.credentials.add(place, lines);
        for line in lines.unwrap_or_default() {
            let positions = self.lines.entry(normalized(line)).or_default();
            if positions.last() != Some(&self.places.len()) {
                positions.push(self.places.len());
            }
        }
        self.places.push(place.to_owned());
    }

    fn add_text(&mut self, place: &str, text: &str) {
        self.add(place, Some(&added_lines::lines(text.as_bytes()).collect::<Vec<_>>()));
    }

    pub(crate) fn has_line(&self, line: &str) -> bool {
        self.lines.contains_key(line)
    }

    pub(crate) fn places_of(&self, line: &str) -> Option<BTreeSet<String>> {
        Some(self.lines.get(line)?.iter().filter_map(|at| self.places.get(*at)).cloned().collect())
    }

    pub(crate) fn places_containing(&self, text: &str) -> BTreeSet<String> {
        let fragments = self.fragments.get_or_init(|| {
            let mut table = vec![false; 1 << FRAGMENT_BITS];
            for hash in self.lines.keys().flat_map(|line| fragment_hashes(line)) {
                table[hash] = true;
            }
            table
        });
        if !fragment_hashes(text).all(|hash| fragments[hash]) {
            return BTreeSet::new();
        }

        let lines = self.lines.keys().filter(|line| line.contains(text));
        lines.filter_map(|line| self.places_of(line)).flatten().collect()
    }

    pub(crate) fn has_object(&self, id: &str) -> bool {
        self.results.contains_key(id)
    }

    /// Whether a change leaves the same file, or deletes it too. It need add no line.
    pub(crate) fn has_same_result(&self, change: &GitFileChange) -> bool {
        self.results.get(&change.new.id).is_some_and(|names| names.contains(&change.name()))
    }
}

/// Hashes each run of six bytes in a text.
fn fragment_hashes(text: &str) -> impl Iterator<Item = usize> {
    let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x9e37_79b1);
    let hashes = text.as_bytes().windows(6).map(move |bytes| bytes.iter().fold(0, mix));
    hashes.map(|hash| (hash >> (u32::BITS - FRAGMENT_BITS)) as usize)
}

impl MergePlan {
    /// Searches the history of `commit` that the remotes lack, and the text of its request.
    pub(crate) fn find_leaks(
        &self,
        commit: &str,
        remotes: &PushRemotes,
        request: &str,
    ) -> io::Result<Vec<PushFinding>> {
        let git = self.target.git();
        let commits = history::read_between(&git, [commit], remotes.public_tips(), None)?;
        let changes = changes::of_listed_commits(&git, commits.iter().map(|commit| &commit.id))?;

        let published = PublishedText::of(&git, &[(REQUEST, request)], &commits, &changes)?;

        let gaps = &mut SearchGaps::default();
        let (mut unpushed, same_files) = self.find_unpushed_text(&published, remotes, gaps)?;
        unpushed.extend(self.find_uncommitted_text(&published, gaps)?);
        let mut copied_text = self.find_copied_text(&published, gaps)?;

        // The parents that the remotes have show what is public already.
        let new_commit_ids: HashSet<_> = commits.iter().map(|commit| &commit.id).collect();
        let parents = commits
            .iter()
            .flat_map(|commit| &commit.parents)
            .filter(|id| !new_commit_ids.contains(id));
        let mut public_commits: Vec<_> = parents.cloned().collect();
        public_commits.extend(commits.is_empty().then(|| commit.to_owned()));
        let private = copied_text.iter_mut().chain(&mut unpushed).collect();
        let non_public_lines = published.drop_public_text(&git, &public_commits, private)?;

        let places_of = |private: &[PrivateLines]| -> BTreeSet<String> {
            private.iter().flat_map(|one| one.places_with_copy(&published)).collect()
        };
        let with_copied_text = places_of(&copied_text);
        // An included `.env` is also an uncommitted file.
        let with_unpushed_text = &(&places_of(&unpushed) | &same_files) - &with_copied_text;
        let copies = [
            (
                "your private files",
                "The work has lines of files that were only copied for the worker, in",
                with_copied_text,
            ),
            (
                "your unpushed work",
                "The work has copies of your unpushed commits or uncommitted files, in",
                with_unpushed_text,
            ),
        ];
        copied_text.extend(unpushed);
        Ok(published.word_findings(&non_public_lines, &copied_text, copies, gaps))
    }
}

impl PublishedText {
    /// Words the credentials on the `non_public_lines`, the `copies` of the `private` text, and the gaps. Each kind
    /// of copy has a noun, the start of a sentence, and its places.
    pub(crate) fn word_findings(
        &self,
        non_public_lines: &HashSet<String>,
        private: &[PrivateLines],
        copies: impl IntoIterator<Item = (&'static str, &'static str, BTreeSet<String>)>,
        gaps: &SearchGaps,
    ) -> Vec<PushFinding> {
        let substring_entries = private.iter().filter(|one| one.rule == MatchRule::AnyPart);
        let passwords: Vec<_> = substring_entries.flat_map(|one| &one.lines).collect();
        let credentials = [
            (
                "a credential",
                warnings::CREDENTIAL,
                self.credentials.with_credentials(non_public_lines),
            ),
            (
                "a file that is too large to search for credentials",
                warnings::LARGE,
                self.credentials.large.clone(),
            ),
        ];
        let format_finding = |(what, start, places_of): (_, _, BTreeSet<String>)| {
            let redact = |place: String| {
                passwords
                    .iter()
                    .fold(secrets::redact(&place), |place, word| place.replace(*word, "…"))
            };
            let sentence =
                warnings::sentence_with_names(start, &places_of.into_iter().map(redact).collect())?;
            Some(PushFinding { what, sentence })
        };
        let findings = credentials.into_iter().chain(copies).filter_map(format_finding);
        findings.chain(gaps.findings()).collect()
    }

    /// Drops the private text that the files of the `public` commits have. Returns the lines with a
    /// possible credential that they lack.
    pub(crate) fn drop_public_text(
        &self,
        git: &GitRunner<'_>,
        public: &[String],
        private: Vec<&mut PrivateLines>,
    ) -> io::Result<HashSet<String>> {
        let texts = |is_part: bool| {
            let matching_entries =
                private.iter().filter(move |one| (one.rule == MatchRule::AnyPart) == is_part);
            matching_entries.flat_map(|one| one.lines.iter().cloned())
        };
        let mut lines: HashSet<_> = self.credentials.suspect_lines().chain(texts(false)).collect();
        let mut passwords: HashSet<_> = texts(true).collect();

        if !lines.is_empty() || !passwords.is_empty() {
            added_lines::read_files_of(git, public, |text| {
                for line in added_lines::lines(text) {
                    lines.remove(&normalized(line));
                }
                let text = String::from_utf8_lossy(text);
                passwords.retain(|word| !text.contains(word));
            })?;
        }
        for one in private {
            let non_public_texts = if one.rule == MatchRule::AnyPart { &passwords } else { &lines };
            one.lines.retain(|line| non_public_texts.contains(line));
        }
        Ok(lines)
    }
}
