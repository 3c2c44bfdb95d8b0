//! Finds the text of the person's checkouts that no commit has, on disk and in the index.
//! Spec: §11 "Workers"
//!
//! Every file counts, unless git knows that it is as committed, or it is a package or build output.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::changes::{self, GitFileChange, GitTreeEntry};
use crate::checkout::{GitCheckout, read_text};
use crate::config::GitConfig;
use crate::git::{GitRunner, path_from_bytes};
use crate::leaks::{PublishedText, SearchGaps};
use crate::private_lines::PrivateLines;
use crate::private_settings::is_env_file;
use crate::stage::LINKED;
use crate::worktrees::list_folder;
use crate::{MergePlan, added_lines, blobs, is_among_worktrees, pinned};

/// How many files of a checkout are searched.
const MOST_FILES: usize = 1_000;
const MOST_FILE_BYTES: u64 = 1 << 20;
/// How many entries of untracked folders are listed, to choose those files from.
const MOST_LISTED_ENTRIES: usize = 100_000;

/// The names of ignored folders that hold packages, build output or a tool's own data.
const GENERATED_FOLDERS: &[&str] = &[
    ".build",
    ".cache",
    ".dart_tool",
    ".direnv",
    ".git",
    ".gradle",
    ".jj",
    ".next",
    ".nuxt",
    ".pnpm-store",
    ".svelte-kit",
    ".terraform",
    ".tox",
    ".turbo",
    ".yarn",
    "Pods",
    "__pycache__",
    "_build",
    "build",
    "coverage",
    "deps",
    "dist",
    "obj",
    "out",
    "target",
    "vendor",
];
/// The entries by which tools mark such a folder, whatever its name.
const GENERATED_MARKERS: &[&str] = &["CACHEDIR.TAG", "CMakeCache.txt", "conda-meta", "pyvenv.cfg"];
const GENERATED_EXTENSIONS: &[&str] = &["a", "class", "dll", "dylib", "exe", "o", "pyc", "so"];

/// The search of one of the person's checkouts.
struct CheckoutSearch<'a> {
    checkout: &'a GitCheckout,
    git: GitRunner<'static>,
    published: &'a PublishedText,
    gaps: &'a mut SearchGaps,
    found: &'a mut Vec<PrivateLines>,
}

impl MergePlan {
    /// Finds the published lines that the person's checkouts have, and their `HEAD` lacks.
    pub(crate) fn find_uncommitted_text(
        &self,
        published: &PublishedText,
        gaps: &mut SearchGaps,
    ) -> io::Result<Vec<PrivateLines>> {
        let main_checkout = &self.target.main_checkout;
        // Comparing a file would run its filter, and a worker can write another worktree's settings.
        let mut config = GitConfig(self.target.config.0.clone());
        config.0.retain(|setting| {
            setting.key.starts_with("core.") || setting.key.starts_with("extensions.")
        });

        let mut found = Vec::new();
        for checkout in &persons_checkouts(main_checkout) {
            let git =
                pinned::pinned_git(checkout, &config, main_checkout, &self.target.worktrees.state)?;
            let search =
                CheckoutSearch { checkout, git: git.offline(), published, gaps, found: &mut found };
            search.run().map_err(|error| {
                let folder = checkout.folder.display();
                io::Error::other(format!("cannot search {folder} for private text: {error}"))
            })?;
        }
        Ok(found)
    }
}

/// Lists the checkouts of a repository, without those of workers.
fn persons_checkouts(own: &GitCheckout) -> Vec<GitCheckout> {
    let links = list_folder(&own.common.join("worktrees"))
        .filter_map(|entry| Some(entry.join(read_text(&entry.join("gitdir"))?.trim_end())));
    let checkouts =
        links.chain([own.common.clone()]).filter_map(|link| GitCheckout::at(link.parent()?));
    let others = checkouts.filter(|other| {
        other.common == own.common && other != own && !is_among_worktrees(&other.folder)
    });
    others.chain([own.clone()]).collect()
}

impl CheckoutSearch<'_> {
    fn run(mut self) -> io::Result<()> {
        let empty_tree = self.git.run(["hash-object", "-t", "tree", "--stdin"])?;
        let head = self.checkout.git().resolve("HEAD");
        let files = changes::between(&self.git, &empty_tree, head.as_ref().unwrap_or(&empty_tree))?;
        let committed: HashMap<_, _> =
            files.into_iter().map(|file| (file.path, file.new)).collect();

        let index = changes::index_entries(&self.git)?;
        self.search_index(&index, &committed)?;

        let submodules = index.into_iter().filter(|(_, entry)| entry.is_submodule());
        let paths = self.list_files(submodules.map(|(path, _)| path))?;
        let mut edited = Vec::new();
        for path in &paths {
            match committed.get(path).filter(|entry| entry.is_blob()) {
                Some(entry) => edited.push((path, entry.id.as_str())),
                None => self.search_file(path, &[]),
            }
        }
        blobs::read_each(&self.git.clone(), &edited, |path, committed_text| {
            self.search_file(path, committed_text.unwrap_or_default());
        })
    }

    /// Searches the staged files and each side of a conflict, which need not be on disk.
    fn search_index(
        &mut self,
        index: &[(PathBuf, GitTreeEntry)],
        committed: &HashMap<PathBuf, GitTreeEntry>,
    ) -> io::Result<()> {
        let committed_ids: HashSet<_> = committed.values().map(|entry| &entry.id).collect();
        let mut staged = Vec::new();
        for (path, entry) in index {
            if !committed_ids.contains(&entry.id) && !is_package(path) {
                let old = committed
                    .get(path)
                    .cloned()
                    .unwrap_or_else(|| GitTreeEntry::absent_like(entry));
                staged.push(GitFileChange { path: path.clone(), old, new: entry.clone() });
            }
        }
        staged.sort_by_cached_key(|change| !is_env_file(&change.name()));
        for change in staged.split_off(staged.len().min(MOST_FILES)) {
            self.gaps.excess_files.insert(change.name());
        }

        added_lines::for_each(&self.git.clone(), &staged, |change, lines| match lines {
            Some(lines) => self.search_lines(&change.name(), &lines),
            None => _ = self.gaps.large_files.insert(change.name()),
        })
    }

    fn search_file(&mut self, path: &Path, committed_text: &[u8]) {
        let name = path.to_string_lossy().into_owned();
        let file = self.checkout.folder.join(path);
        if file.metadata().is_ok_and(|metadata| metadata.len() > MOST_FILE_BYTES) {
            self.gaps.large_files.insert(name);
            return;
        }
        let Ok(text) = fs::read(file) else {
            self.gaps.unreadable_files.insert(name);
            return;
        };

        let committed_lines: HashSet<_> =
            added_lines::lines(committed_text).map(<[u8]>::trim_ascii_end).collect();
        let is_new = |line: &&[u8]| !committed_lines.contains(line.trim_ascii_end());
        self.search_lines(&name, &added_lines::lines(&text).filter(is_new).collect::<Vec<_>>());
    }

    fn search_lines(&mut self, name: &str, lines: &[&[u8]]) {
        let text = lines.join(&b'\n');
        self.found.extend(PrivateLines::of_file(name, &text, is_env_file(name), self.published));
    }

    /// Lists the files to search. Of too many, it prefers `.env` files, then those that git does not
    /// ignore, then those of small folders.
    fn list_files(
        &mut self,
        submodules: impl Iterator<Item = PathBuf>,
    ) -> io::Result<Vec<PathBuf>> {
        let list =
            |flags: &[&str]| self.git.run_for_paths(["ls-files", "-z"].iter().chain(flags), &[]);
        let mut unignored =
            BTreeSet::from_iter(list(&["--modified", "--others", "--exclude-standard"])?);
        // A filter such as git-crypt commits other text than the file has.
        unignored.extend(list(&["--", ":(exclude,attr:!filter)", ":(exclude,attr:filter=lfs)"])?);
        // Git does not compare a file that is marked `assume-unchanged` or `skip-worktree`.
        let tagged = self.git.run_for_bytes(["ls-files", "-z", "-v"], &[])?;
        let marked = tagged.split(|byte| *byte == 0).filter(|line| !line.starts_with(b"H"));
        unignored.extend(marked.filter_map(|line| line.get(2..)).map(path_from_bytes));

        let untracked = list(&["--others", "--directory"])?;
        let mut paths = Vec::from_iter(
            &self.files_below(untracked.into_iter().chain(submodules).collect()) | &unignored,
        );
        paths.retain(|path| !is_package(path) && self.checkout.folder.join(path).is_file());

        let top_folder = |path: &Path| path.iter().next().map(ToOwned::to_owned);
        let mut folder_sizes = HashMap::new();
        for path in &paths {
            *folder_sizes.entry(top_folder(path)).or_insert(0_usize) += 1;
        }
        paths.sort_by_cached_key(|path| {
            (
                !is_env_file(&path.to_string_lossy()),
                !unignored.contains(path),
                folder_sizes.get(&top_folder(path)),
            )
        });
        for path in paths.split_off(paths.len().min(MOST_FILES)) {
            self.gaps.excess_files.insert(path.to_string_lossy().into_owned());
        }
        Ok(paths)
    }

    /// Lists the files at or below some paths, without generated ones. It follows no link to a folder.
    fn files_below(&mut self, mut pending: VecDeque<PathBuf>) -> BTreeSet<PathBuf> {
        let mut files = BTreeSet::new();
        let mut room = MOST_LISTED_ENTRIES;
        while let Some(path) = pending.pop_front() {
            let full_path = self.checkout.folder.join(&path);
            if !full_path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
                if !is_one_of(path.extension(), GENERATED_EXTENSIONS) {
                    files.insert(path);
                }
                continue;
            }

            let is_worktree = GitCheckout::at(&full_path)
                .is_some_and(|inner| inner.common == self.checkout.common);
            if is_worktree
                || is_among_worktrees(&path)
                || is_package(&path)
                || is_generated_folder(&full_path)
            {
                continue;
            }
            let name = path.to_string_lossy().into_owned();
            let Ok(entries) = fs::read_dir(full_path) else {
                self.gaps.unreadable_files.insert(name);
                continue;
            };
            for entry in entries.flatten() {
                if room == 0 {
                    self.gaps.excess_files.insert(name);
                    break;
                }
                room -= 1;
                pending.push_back(path.join(entry.file_name()));
            }
        }
        files
    }
}

pub(crate) fn is_package(path: &Path) -> bool {
    path.iter().any(|part| is_one_of(Some(part), &LINKED))
}

fn is_generated_folder(folder: &Path) -> bool {
    is_one_of(folder.file_name(), GENERATED_FOLDERS)
        || GENERATED_MARKERS.iter().any(|marker| folder.join(marker).exists())
}

fn is_one_of(name: Option<&OsStr>, names: &[&str]) -> bool {
    name.and_then(OsStr::to_str).is_some_and(|name| names.contains(&name))
}
