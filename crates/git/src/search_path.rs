//! Keeps a worker's files out of the folders in which programs and libraries are looked up.
//! Spec: §11 "Workers"
//!
//! A relative entry, such as `./node_modules/.bin` or an empty one, names a worker's files in any
//! process that runs in its worktree.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::{env, io};

use messaging_runtime::{files, program};

use crate::is_among_worktrees;

/// The variables besides `PATH` that list folders with code.
const LIBRARY_PATHS: [&str; 7] = [
    "DYLD_FALLBACK_LIBRARY_PATH",
    "DYLD_FRAMEWORK_PATH",
    "DYLD_LIBRARY_PATH",
    "GCONV_PATH",
    "GIT_EXEC_PATH",
    "LD_LIBRARY_PATH",
    "NODE_PATH",
];

static PATH: OnceLock<OsString> = OnceLock::new();

/// Sets the `PATH` of every later git command of this process. Only the first call counts.
pub fn set_git_path(path: OsString) {
    PATH.get_or_init(|| path);
}

/// Returns the person's whole `PATH`, for the programs that they have confirmed.
pub fn user_search_path() -> OsString {
    PATH.get().cloned().or_else(|| env::var_os("PATH")).unwrap_or_else(|| "/usr/bin:/bin".into())
}

/// Makes a command search only absolute folders outside the worktrees.
pub fn confine_search_paths(command: &mut Command) {
    let libraries = LIBRARY_PATHS.into_iter().filter_map(|name| Some((name, env::var_os(name)?)));
    for (name, value) in libraries.chain([("PATH", user_search_path())]) {
        match trusted_folders(&value) {
            // An empty value would name the working folder.
            folders if folders.is_empty() => command.env_remove(name),
            folders => command.env(name, folders),
        };
    }
}

/// Finds a program in a folder that no worker can write.
///
/// Errors: `NotFound`.
pub fn find_trusted(name: &str) -> io::Result<PathBuf> {
    let folders = trusted_folders(&user_search_path());
    let program_path = program::find_in(&folders, name.as_ref(), Path::new("/"));
    program_path.ok_or_else(|| {
        io::Error::new(io::ErrorKind::NotFound, format!("{name} is not on your PATH"))
    })
}

/// Keeps the folders of a search path that are absolute and outside the worktrees.
#[must_use]
pub fn trusted_folders(list: &OsStr) -> OsString {
    let is_trusted = |folder: &PathBuf| {
        folder.is_absolute()
            && !folder.starts_with("/proc")
            && !is_among_worktrees(folder)
            && !is_among_worktrees(&files::destination(folder))
    };
    env::join_paths(env::split_paths(list).filter(is_trusted)).unwrap_or_default()
}

/// Returns the trusted `PATH` without the folders in any checkout, such as a `.venv/bin` that an agent can write.
#[must_use]
pub fn path_without_checkouts() -> OsString {
    // Homebrew is a checkout, and so are a home folder with dotfiles and tools such as `~/.nvm`.
    let is_persons = |root: &Path, home: PathBuf| {
        let is_hidden =
            root.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        root == home || (is_hidden && root.parent() == Some(&home))
    };
    let is_project = |root: &Path| {
        // Codex's sandbox leaves an empty `.git` in `/tmp`.
        (root.join(".git/HEAD").exists() || root.join(".git").is_file())
            && !root.ends_with("homebrew")
            && env::home_dir().is_none_or(|home| !is_persons(root, home))
    };
    let mut folders: Vec<_> = env::split_paths(&trusted_folders(&user_search_path())).collect();
    folders.retain(|folder| {
        !folder.ancestors().chain(files::destination(folder).ancestors()).any(is_project)
    });
    env::join_paths(folders).unwrap_or_default()
}
