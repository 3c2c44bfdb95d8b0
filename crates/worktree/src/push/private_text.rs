//! Finds the text of the person's commits, and of the files that were only copied for the worker,
//! among the lines that a push would publish.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;
use std::{fs, io};

use messaging_core::secrets::is_env_file;

use crate::create::copies;
use crate::git::changes::{self, GitTreeEntry};
use crate::git::reflog;
use crate::git::target::MergeTarget;
use crate::merge::added_lines;
use crate::merge::history::{self, CommitText, WorkerCommit};
use crate::push::destination::PushRemotes;
use crate::push::leaks::{PublishedText, SearchGaps};
use crate::push::private_lines::{MatchRule, PrivateLines, significant_lines};
use crate::push::untracked_files::is_package;
use crate::records::WorktreeRecordFile;
use crate::{BRANCH_PREFIX, LockedWorktree, MergePlan, Worktree};

/// How many unpushed commits are searched.
const MOST_COMMITS: usize = 10_000;
/// The most copied files in a folder whose every line counts. More are a build's, with ordinary code.
const MOST_SETTINGS_FILES: usize = 100;
/// The largest copied file that is recorded at the spawn, and the limit of all together.
const RECORDED_BYTES: [usize; 2] = [65_536, 1 << 20];

impl Worktree {
    /// Records the text of the small files that were copied from `source`, which the person may change later.
    pub(crate) fn record_copied_text<'a>(
        &self,
        source: &Path,
        names: impl IntoIterator<Item = &'a String>,
    ) -> io::Result<()> {
        let [most, mut room] = RECORDED_BYTES;
        let mut texts = BTreeMap::new();
        for name in sort_by_folder_size(names) {
            if let Some(text) = read_copied(source, name, most.min(room)) {
                room -= text.len();
                texts.insert(name, String::from_utf8_lossy(&text).into_owned());
            }
        }
        if texts.is_empty() { Ok(()) } else { self.write(WorktreeRecordFile::Copied, &texts) }
    }
}

impl MergePlan {
    /// Finds the lines and passwords of the copied files, as they are now and as they were at the spawn.
    pub(crate) fn find_copied_text(
        &self,
        published: &PublishedText,
        gaps: &mut SearchGaps,
    ) -> io::Result<Vec<PrivateLines>> {
        let checkout = &self.target.main_checkout;
        let included_files = copies::included_files(&checkout.git())?;
        let names: BTreeSet<_> =
            included_files.iter().chain(self.claimed.origin.copied.keys()).collect();
        let counts = count_by_folder(names.iter().copied());

        let search = |name: &str, file: &mut dyn io::Read| {
            let is_settings =
                counts.get(top_folder(name)).is_none_or(|count| *count <= MOST_SETTINGS_FILES);
            PrivateLines::of_file(name, file, &[], is_settings, published)
        };

        let mut private_lines = Vec::new();
        for name in names {
            let path = checkout.folder.join(name);
            if is_package(Path::new(name)) || !path.is_file() {
                continue;
            }
            match fs::File::open(path).and_then(|mut file| search(name, &mut file)) {
                Ok(found) => private_lines.extend(found),
                Err(error) => gaps.add_unreadable(name.clone(), &error),
            }
        }
        let recorded: BTreeMap<String, String> =
            self.claimed.worktree.read(WorktreeRecordFile::Copied).unwrap_or_default();
        for (name, text) in recorded {
            private_lines.extend(search(&name, &mut text.as_bytes())?);
        }
        Ok(private_lines)
    }

    /// Finds the lines and subjects of the person's commits and stashes that the remotes lack, and
    /// the files that are changed in the same way. They include the files of `spawn --uncommitted`.
    pub(crate) fn find_unpushed_text(
        &self,
        published: &PublishedText,
        remotes: &PushRemotes,
        gaps: &mut SearchGaps,
    ) -> io::Result<(Vec<PrivateLines>, BTreeSet<String>)> {
        let git = self.target.git();
        let commits = self.unpushed_commits(remotes, gaps)?;
        let missing = missing_objects(&self.target, &commits)?;

        let worker_commits = history::read(&git, &self.range())?;
        let texts = commits.iter().map(|commit| &commit.text);
        let subjects =
            texts.filter(|text| !is_coincidental_subject(text, &worker_commits)).map(subject);
        let subjects = significant_lines(subjects.map(str::as_bytes));
        let mut private_lines: Vec<_> =
            PrivateLines::new_if_published(subjects, MatchRule::AnyLine, published)
                .into_iter()
                .collect();

        // A worker easily takes a part of a commit that its worktree has had.
        let mut visited = self.claimed.worktree.visited_commits();
        visited.extend([self.tip.clone(), self.claimed.origin.base.clone()]);
        let tips = visited.iter().map(String::as_str);
        let visited = history::read_between(&git, tips, remotes.public_tips(), Some(MOST_COMMITS))?;
        let visited: HashSet<_> = visited.iter().map(|commit| &commit.id).collect();

        let mut same_files = BTreeSet::new();
        for is_visited in [true, false] {
            let ids = commits.iter().map(|commit| &commit.id);
            let ids = ids.filter(|id| visited.contains(id) == is_visited);
            let mut changes = changes::of_listed_commits(&git, ids)?;
            changes.retain(|change| !missing.contains(&change.new.id));
            for change in changes.iter_mut().filter(|change| missing.contains(&change.old.id)) {
                change.old = GitTreeEntry::absent_like(&change.old);
            }

            added_lines::try_for_each(&git, &changes, |change, lines| {
                let name = change.name();
                let Some(lines) = lines else {
                    private_lines.extend(PrivateLines::of_large_blob(&git, change, published)?);
                    return Ok(());
                };
                private_lines.extend(PrivateLines::of_settings(
                    &name,
                    &lines,
                    is_env_file(&name),
                    published,
                ));

                let rule = if published.has_object(&change.new.id) {
                    MatchRule::AnyLine
                } else if is_visited {
                    MatchRule::AnyLineIn(name)
                } else {
                    MatchRule::MostLines
                };
                let lines = significant_lines(lines);
                private_lines.extend(PrivateLines::new_if_published(lines, rule, published));
                Ok(())
            })?;

            let identical_changes =
                changes.iter().filter(|change| published.has_same_result(change));
            same_files.extend(identical_changes.map(|change| change.name()));
        }
        Ok((private_lines, same_files))
    }

    /// Lists the person's commits that the remotes lack, also those that they have dropped since the spawn.
    fn unpushed_commits(
        &self,
        remotes: &PushRemotes,
        gaps: &mut SearchGaps,
    ) -> io::Result<Vec<WorkerCommit>> {
        let LockedWorktree { worktree, origin, .. } = &self.claimed;
        // What was fetched from these remotes was public, also if its branch has moved since.
        let fetched = [&remotes.head, &remotes.base].map(|remote| remote.tracking_reference(""));
        let mut tips = persons_tips(&self.target, Some(&self.branch), &fetched)?;
        let main_checkout = worktree.persons_commits(origin.spawned);
        tips.extend(main_checkout.recent);

        let tips = tips.iter().chain(&origin.tips).chain([&origin.base]).map(String::as_str);
        let excluded = remotes.public_tips();
        let mut commits =
            history::read_between(&self.target.git(), tips, excluded, Some(MOST_COMMITS + 1))?;
        gaps.has_excess_commits = commits.len() > MOST_COMMITS;

        // A branch of the person's may only be a look at the work.
        let worker_commits = &worktree.created_commits() - &main_checkout.created;
        commits.retain(|commit| !worker_commits.contains(&commit.id));
        Ok(commits)
    }
}

/// Lists the commits of the person's `HEAD`, stashes and references. It leaves out the workers'
/// branches, of which `except` is one, and the references that start with one of `skipped`.
pub(crate) fn persons_tips(
    target: &MergeTarget,
    except: Option<&str>,
    skipped: &[String],
) -> io::Result<BTreeSet<String>> {
    // Stashes are read from their log, and `git maintenance` only copies the remotes' branches.
    const ALWAYS_SKIPPED: [&str; 3] = ["refs/messaging/", "refs/prefetch/", "refs/stash"];
    let checkout = &target.main_checkout;
    let git = checkout.git();
    let pushed = reflog::pushed_references(checkout);
    let worktrees = target.worktrees.recorded_worktrees();
    let created: BTreeSet<_> = worktrees.flat_map(|worktree| worktree.created_branches()).collect();

    let is_persons = |(tip, reference): &(&str, &str)| match reference.strip_prefix("refs/heads/") {
        Some(branch) => {
            Some(branch) != except
                && !branch.starts_with(BRANCH_PREFIX)
                && !created.contains(&(branch.to_owned(), (*tip).to_owned()))
        }
        None => {
            let mut starts = skipped.iter().map(String::as_str).chain(ALWAYS_SKIPPED);
            !pushed.contains(*reference) && !starts.any(|start| reference.starts_with(start))
        }
    };
    let references = git.run(["for-each-ref", "--format=%(objectname) %(refname)"])?;
    let references = references.lines().filter_map(|line| line.split_once(' ')).filter(is_persons);

    let head_and_stashes =
        git.resolve("HEAD").into_iter().chain(reflog::persons_stashes(checkout, except));
    Ok(references.map(|(tip, _)| tip.to_owned()).chain(head_and_stashes).collect())
}

/// Lists the files of these commits that a partial clone has never downloaded.
fn missing_objects(target: &MergeTarget, commits: &[WorkerCommit]) -> io::Result<HashSet<String>> {
    if !target.config.0.iter().any(|setting| setting.key.ends_with(".promisor")) {
        return Ok(HashSet::new());
    }

    let ids = commits.iter().flat_map(|commit| commit.parents.iter().chain([&commit.id]));
    let input: String = ids.flat_map(|id| [id, "\n"]).collect();
    let rev_list_args =
        ["rev-list", "--objects", "--no-walk", "--quiet", "--missing=print", "--stdin"];
    let listed = target.git().run_with_input(rev_list_args, input.as_bytes())?;
    Ok(listed.lines().filter_map(|line| line.strip_prefix('?')).map(str::to_owned).collect())
}

fn subject(text: &CommitText) -> &str {
    text.message.trim().lines().next().unwrap_or_default()
}

/// Whether a worker's commit has the same subject without being a copy, which keeps the author's time.
fn is_coincidental_subject(text: &CommitText, work: &[WorkerCommit]) -> bool {
    let mut same_subject_commits =
        work.iter().filter(|commit| subject(&commit.text) == subject(text)).peekable();
    same_subject_commits.peek().is_some()
        && same_subject_commits.all(|commit| commit.text.author != text.author)
}

fn read_copied(folder: &Path, name: &str, most: usize) -> Option<Vec<u8>> {
    let path = folder.join(name);
    let is_small =
        || path.metadata().is_ok_and(|found| found.is_file() && found.len() <= most as u64);
    (!is_package(Path::new(name)) && is_small()).then(|| fs::read(&path).ok())?
}

/// Orders names so that those of small folders come first.
fn sort_by_folder_size<'a>(names: impl IntoIterator<Item = &'a String>) -> Vec<&'a String> {
    let mut names: Vec<_> = names.into_iter().collect();
    let counts = count_by_folder(names.iter().copied());
    names.sort_by_key(|name| counts.get(top_folder(name)));
    names
}

/// Counts the files below each folder at the top of a checkout.
fn count_by_folder<'a>(names: impl IntoIterator<Item = &'a String>) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    for name in names {
        *counts.entry(top_folder(name)).or_default() += 1;
    }
    counts
}

/// Returns the first part of a path. A file such as `web/.env` stands alone.
fn top_folder(name: &str) -> &str {
    if name.contains(".env") { name } else { name.split('/').next().unwrap_or(name) }
}
