//! Finds the files that only a worktree has because git ignores them, such as a worker's `results.csv`.
//! Spec: §11 "Workers"
//!
//! Removing the worktree would lose them. Only what a tool makes again is left out, so an unknown file counts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::git::GitRunner;
use crate::git::checkout::GitCheckout;
use crate::records::WorktreeRecordFile;
use crate::{FOLDER, Worktree, WorktreeOrigin};

/// A folder with more files is named as a whole.
const MOST_NAMED_FILES: usize = 10;

/// The ends of the paths of packages, of caches, and of the files that tools and harnesses keep for themselves.
const CACHES: &str = ".DS_Store .angular .build .cache .claude/settings.local.json .coverage .dart_tool .direnv \
    .eslintcache .gradle .husky/_ .hypothesis .messaging-files .mypy_cache .next .nox .nuxt .nyc_output .opencode/.gitignore \
    .opencode/bun.lock .opencode/package-lock.json .opencode/package.json .parcel-cache .phpunit.result.cache \
    .pnpm-store .pytest_cache .ruff_cache .svelte-kit .terraform .tox .turbo .venv .yarn .zig-cache Cargo.lock Pods \
    Thumbs.db __pycache__ htmlcov node_modules package-lock.json uv.lock";
const CACHE_EXTENSIONS: &str = "class egg-info o pyc tsbuildinfo";
/// The entries by which tools mark their own folder, whatever its name.
const CACHE_MARKERS: &str = "CACHEDIR.TAG CMakeCache.txt conda-meta pyvenv.cfg";
/// The folders of each build tool, by the file beside them. Elsewhere such a name may hold anything.
const BUILD_FOLDERS: [(&str, &str); 6] = [
    ("package.json", "build coverage dist"),
    ("pyproject.toml setup.py", "build dist"),
    ("Cargo.toml build.sbt pom.xml", "target"),
    ("build.gradle build.gradle.kts pubspec.yaml", "build"),
    ("Gemfile composer.json go.mod", "vendor"),
    ("mix.exs", "_build deps"),
];

type FileStamps = BTreeMap<String, Option<[i64; 4]>>;

impl Worktree {
    /// Names the files in the folder of `git` that its index lacks, unless we or the setup command put them there.
    /// Stage the files that git does not ignore first.
    pub(crate) fn ignored_files(
        &self,
        git: &GitRunner<'_>,
        origin: &WorktreeOrigin,
    ) -> io::Result<Vec<String>> {
        let setup_output: FileStamps =
            self.read(WorktreeRecordFile::SetupOutput).unwrap_or_default();
        // The snapshot itself names a copy that the worker has edited.
        let is_new = |name: &String| {
            !origin.copied.contains_key(name)
                && setup_output.get(name) != Some(&self.file_stamp(name))
        };

        let mut names = Vec::new();
        for path in untracked_paths(git)? {
            let files = files_below(path.clone()).map(|file| self.name_of(&file));
            let files: Vec<_> = files.filter(is_new).take(MOST_NAMED_FILES + 1).collect();
            if files.len() > MOST_NAMED_FILES {
                names.push(self.name_of(&path) + "/");
            } else {
                names.extend(files);
            }
        }
        names.sort();
        Ok(names)
    }

    /// Records the untracked files that the setup command has left, also in submodules.
    pub(crate) fn record_setup_output(&self, git: &GitRunner<'_>) -> io::Result<()> {
        let mut stamps = FileStamps::new();
        let mut checkouts = vec![git.clone()];
        while let Some(git) = checkouts.pop() {
            let files = untracked_paths(&git)?.into_iter().flat_map(files_below);
            let names = files.map(|file| self.name_of(&file));
            stamps.extend(names.map(|name| (name.clone(), self.file_stamp(&name))));

            let folders = git.submodules()?.into_iter().map(|(name, _)| git.folder().join(name));
            let submodules =
                folders.filter(|folder| !folder.is_symlink() && GitCheckout::at(folder).is_some());
            checkouts.extend(submodules.map(|folder| git.for_folder(&folder)));
        }
        self.write(WorktreeRecordFile::SetupOutput, &stamps)
    }

    fn name_of(&self, path: &Path) -> String {
        let parts = path.strip_prefix(&self.path).unwrap_or(path).iter();
        parts.map(|part| part.to_string_lossy()).collect::<Vec<_>>().join("/")
    }
}

/// Lists the whole paths of what the index lacks. A folder without any tracked file is one entry.
fn untracked_paths(git: &GitRunner<'_>) -> io::Result<Vec<PathBuf>> {
    let paths = git.run_for_paths(["ls-files", "-z", "--others", "--directory"], &[])?;
    // The snapshot itself names the worktrees that earlier versions put inside each other.
    let is_wanted =
        |path: &&PathBuf| !path.starts_with(FOLDER) && !path.ancestors().any(has_cache_name);
    // A slash at the end would make the system follow a link.
    Ok(paths
        .iter()
        .filter(is_wanted)
        .map(|path| git.folder().iter().chain(path).collect())
        .collect())
}

/// Lists the files at or below a path that have contents. A folder that cannot be read counts as one.
fn files_below(path: PathBuf) -> impl Iterator<Item = PathBuf> {
    let mut pending = vec![path];
    std::iter::from_fn(move || {
        while let Some(path) = pending.pop() {
            match path.symlink_metadata() {
                _ if has_cache_name(&path) => {}
                Ok(found) if found.is_dir() && is_generated_folder(&path) => {}
                Ok(found) if found.is_dir() => match fs::read_dir(&path) {
                    Ok(entries) => pending.extend(entries.flatten().map(|entry| entry.path())),
                    Err(_) => return Some(path),
                },
                Ok(found) if found.is_file() && found.len() > 0 => return Some(path),
                _ => {}
            }
        }
        None
    })
}

fn has_cache_name(path: &Path) -> bool {
    CACHES.split(' ').any(|end| path.ends_with(end))
        || path
            .extension()
            .is_some_and(|own| CACHE_EXTENSIONS.split(' ').any(|extension| own == extension))
}

fn is_generated_folder(folder: &Path) -> bool {
    let is_built = |(manifests, names): &(&str, &str)| {
        names.split(' ').any(|name| folder.ends_with(name))
            && manifests.split(' ').any(|manifest| folder.with_file_name(manifest).exists())
    };
    BUILD_FOLDERS.iter().any(is_built)
        || CACHE_MARKERS.split(' ').any(|marker| folder.join(marker).exists())
}
