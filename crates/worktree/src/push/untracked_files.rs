//! Lists the files in untracked and linked folders. Of packages and build output, only `.env` files count.
//! Spec: §11 "Workers"

use std::collections::{BTreeSet, HashSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_core::secrets::is_env_file;

use crate::git::checkout::GitCheckout;
use crate::git::{GitRunner, nul_terminated, path_from_bytes};
use crate::is_among_worktrees;
use crate::merge::stage::LINKED;
use crate::push::leaks::SearchGaps;

/// How many entries of untracked folders are listed.
const MOST_LISTED_ENTRIES: usize = 100_000;

/// The names of ignored folders that hold packages, build output or a tool's own data.
const GENERATED_FOLDERS: &[&str] = &[
    ".build",
    ".cache",
    ".dart_tool",
    ".direnv",
    ".gradle",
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

struct FolderWalk<'a> {
    checkout: &'a GitCheckout,
    /// The checkout's folder, with its links resolved.
    root: PathBuf,
    gaps: &'a mut SearchGaps,
    visited: HashSet<PathBuf>,
    entries_left: usize,
}

/// Lists the files at or below some paths of a checkout, one level of folders at a time.
pub(crate) fn list(
    checkout: &GitCheckout,
    git: &GitRunner<'_>,
    paths: impl Iterator<Item = PathBuf>,
    gaps: &mut SearchGaps,
) -> io::Result<BTreeSet<PathBuf>> {
    let root = checkout.folder.canonicalize()?;
    let mut walk = FolderWalk {
        checkout,
        root,
        gaps,
        visited: HashSet::new(),
        entries_left: MOST_LISTED_ENTRIES,
    };
    let mut files = BTreeSet::new();
    let mut generated = BTreeSet::new();

    let mut level = Vec::from_iter(paths);
    while !level.is_empty() {
        let (mut folders, others): (Vec<_>, Vec<_>) =
            level.into_iter().partition(|path| checkout.folder.join(path).is_dir());
        files.extend(others.into_iter().filter(|path| {
            !is_package(path) && !is_one_of(path.extension(), GENERATED_EXTENSIONS)
        }));

        generated.extend(walk.select_generated(git, &folders)?);
        folders.retain(|folder| !generated.contains(folder));
        level = folders.iter().flat_map(|folder| walk.enter(folder)).collect();
    }

    // These come last, so that they cannot use up the limit.
    let top: Vec<_> = generated.iter().flat_map(|folder| walk.enter(folder)).collect();
    let subfolders =
        top.iter().filter(|path| !is_package(path) && checkout.folder.join(path).is_dir());
    let below: Vec<_> = subfolders.flat_map(|folder| walk.enter(folder)).collect();
    files.extend(top.into_iter().chain(below).filter(|path| {
        is_env_file(&path.to_string_lossy()) && !is_one_of(path.extension(), &["example", "sample"])
    }));
    Ok(files)
}

impl FolderWalk<'_> {
    /// Returns a folder's entries, unless it is a worker's or is searched under another name.
    fn enter(&mut self, folder: &Path) -> Vec<PathBuf> {
        let name = folder.to_string_lossy().into_owned();
        let path = self.checkout.folder.join(folder);
        let (target, entries) =
            match path.canonicalize().and_then(|target| Ok((target, fs::read_dir(&path)?))) {
                Ok(opened) => opened,
                Err(error) => {
                    self.gaps.add_unreadable(name, &error);
                    return Vec::new();
                }
            };

        let inner_path = target.strip_prefix(&self.root).ok();
        if inner_path.is_some_and(|inner| inner != folder && path.is_symlink())
            || is_among_worktrees(inner_path.unwrap_or(&target))
            || is_one_of(folder.file_name(), &[".git", ".jj"])
            || GitCheckout::at(&path).is_some_and(|inner| inner.common == self.checkout.common)
            || !self.visited.insert(target.clone())
        {
            return Vec::new();
        }

        // A link to a folder above the checkout may lead to the whole disk.
        let limit = if self.root.starts_with(&target) { 0 } else { self.entries_left };
        let mut entries = entries.flatten().map(|entry| folder.join(entry.file_name()));
        let listed: Vec<_> = entries.by_ref().take(limit).collect();
        self.entries_left -= listed.len();
        if entries.next().is_some() {
            self.gaps.excess_files.insert(name);
        }
        listed
    }

    /// Selects the packages, and the folders that look generated and whose content git ignores.
    fn select_generated(
        &self,
        git: &GitRunner<'_>,
        folders: &[PathBuf],
    ) -> io::Result<Vec<PathBuf>> {
        let root = &self.checkout.folder;
        // Git has no rules for the paths behind a link.
        let is_linked = |folder: &Path| {
            folder
                .ancestors()
                .any(|part| part.file_name().is_some() && root.join(part).is_symlink())
        };
        let (mut generated, candidates): (Vec<_>, Vec<_>) = folders
            .iter()
            .filter(|folder| is_package(folder) || looks_generated(&root.join(folder)))
            .cloned()
            .partition(|folder| is_package(folder) || is_linked(folder));
        if candidates.is_empty() {
            return Ok(generated);
        }

        // Asking about a file inside also covers `build/*`, and a folder with its own `.gitignore`.
        let probe = |folder: &PathBuf| Path::new(".").join(folder).join("any-file");
        let probes: Vec<_> = candidates.iter().map(probe).collect();
        let input = nul_terminated(&probes.iter().map(PathBuf::as_path).collect::<Vec<_>>());
        // If git fails, it names fewer folders, and so more are searched.
        let output = git.output(["check-ignore", "--no-index", "--stdin", "-z"], &input)?;
        let ignored: HashSet<_> =
            output.stdout.split(|byte| *byte == 0).map(path_from_bytes).collect();

        generated.extend(candidates.into_iter().filter(|folder| ignored.contains(&probe(folder))));
        Ok(generated)
    }
}

pub(crate) fn is_package(path: &Path) -> bool {
    path.iter().any(|part| is_one_of(Some(part), &LINKED))
}

fn looks_generated(folder: &Path) -> bool {
    is_one_of(folder.file_name(), GENERATED_FOLDERS)
        || is_one_of(folder.extension(), &["dist-info", "egg", "egg-info"])
        || folder.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"bazel-"))
        || folder.ends_with(".husky/_")
        || GENERATED_MARKERS.iter().any(|marker| folder.join(marker).exists())
}

fn is_one_of(name: Option<&OsStr>, names: &[&str]) -> bool {
    name.and_then(OsStr::to_str).is_some_and(|name| names.contains(&name))
}
