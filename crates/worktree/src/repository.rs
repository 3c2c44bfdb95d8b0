//! Runs git's plumbing without hooks, and finds programs outside the repository.
//! Spec: §11 "Shares", §11 "Answers"

use std::ffi::{OsStr, OsString};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use messaging_runtime::files::{self, IoResultExt as _, PathError};
use messaging_runtime::program;
use serde::{Deserialize, Serialize};

use crate::git::{self, GitRunner};

/// How much of git's error is kept.
const ERROR_CHARS: usize = 300;
/// Keeps git from mapping whole pack files into memory.
const MEMORY_LIMITS: [&str; 3] =
    ["core.packedGitWindowSize=8m", "core.packedGitLimit=128m", "core.deltaBaseCacheLimit=64m"];

/// A checkout, and the git that reads it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Repository {
    root: PathBuf,
    git: PathBuf,
    #[serde(skip)]
    root_commit: OnceLock<Option<String>>,
    #[serde(skip)]
    is_isolated: bool,
}

/// Why a repository cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum RepositoryError {
    /// No checkout has this folder.
    #[error("{} is not in a git repository.", .0.display())]
    NotInRepository(PathBuf),
    /// The name is not that of a commit.
    #[error("{} has no commit at {name:?}.", root.display())]
    NoCommit {
        /// The checkout.
        root: PathBuf,
        /// The name, as it was given.
        name: String,
    },
    /// A program is missing, or only in a folder that an agent can write.
    #[error("Cannot find the program {name} on your PATH, outside {}.", root.display())]
    NoProgram {
        /// The checkout.
        root: PathBuf,
        /// The program's name.
        name: String,
    },
    /// Git failed.
    #[error("Git cannot read {}: {words}", root.display())]
    Git {
        /// The checkout.
        root: PathBuf,
        /// The start of git's own message.
        words: String,
    },
    /// A file or a process failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<PathError> for RepositoryError {
    fn from(error: PathError) -> Self {
        Self::Io(error.into())
    }
}

impl Repository {
    /// Opens the checkout at `root`, with the git in `search_path`.
    pub fn open(root: &Path, search_path: &OsStr) -> Result<Self, RepositoryError> {
        let root = files::real_folder(root)?;
        let git = find_program("git", search_path, &root)?;
        Ok(Self { root, git, root_commit: OnceLock::new(), is_isolated: false })
    }

    /// Opens a checkout with the git in `search_path`, and without the person's own git settings.
    pub fn isolated(root: &Path, search_path: &OsStr) -> Result<Self, RepositoryError> {
        Ok(Self { is_isolated: true, ..Self::open(root, search_path)? })
    }

    /// Opens the checkout that has a folder.
    pub fn containing(folder: &Path) -> Result<Self, RepositoryError> {
        let folder = files::real_folder(folder)?;
        let root = Self::root_of(&folder)
            .ok_or_else(|| RepositoryError::NotInRepository(folder.clone()))?;
        Self::open(root, &git::path_without_checkouts())
    }

    /// Returns the root of the checkout that has a folder. Git is not asked, because `core.worktree` could name any folder.
    #[must_use]
    pub fn root_of(folder: &Path) -> Option<&Path> {
        // A sandbox can leave an empty `.git` in a folder.
        folder.ancestors().find(|folder| {
            folder.join(".git").is_file()
                || [".git/HEAD", ".git/config"].iter().all(|name| folder.join(name).is_file())
        })
    }

    /// Returns the checkout's root.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the name of the main checkout's folder.
    pub fn name(&self) -> String {
        let git_folder = PathBuf::from(self.git_folder().unwrap_or_default());
        let root =
            if git_folder.ends_with(".git") { files::folder_of(&git_folder) } else { &self.root };
        root.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Whether the checkout at `root` is this one, a worktree or another clone.
    pub fn shares_history_with(&self, root: &Path) -> bool {
        let other =
            Self { root: files::destination(root), root_commit: OnceLock::new(), ..self.clone() };
        other.root == self.root
            || other.has_root_commit_of(self)
            || (root.join(".git/shallow").exists() && self.has_root_commit_of(&other))
    }

    fn has_root_commit_of(&self, other: &Self) -> bool {
        let find =
            || other.run(&["rev-list", "--first-parent", "--max-parents=0", "HEAD", "--"]).ok();
        other.root_commit.get_or_init(find).as_ref().is_some_and(|id| self.resolve(id).is_ok())
    }

    /// Runs a prepared command, and returns at most `bytes` of its output.
    pub fn read_start(&self, mut command: Command, bytes: u64) -> Result<String, RepositoryError> {
        // A pipe for the errors could fill up while the output is read.
        let mut errors = tempfile::tempfile()?;
        command.stdout(Stdio::piped()).stderr(errors.try_clone()?);
        let mut git = command.spawn().with_path("run", &self.git)?;
        let mut output = Vec::new();
        // Closing the pipe ends git.
        if let Some(pipe) = git.stdout.take() {
            pipe.take(bytes).read_to_end(&mut output)?;
        }

        if !git.wait()?.success() && (output.len() as u64) < bytes {
            let mut words = Vec::new();
            errors.rewind()?;
            errors.take(4_096).read_to_end(&mut words)?;
            return Err(self.git_error(&words));
        }
        Ok(decode_text(&output))
    }

    fn git_error(&self, words: &[u8]) -> RepositoryError {
        let words = String::from_utf8_lossy(words).trim().chars().take(ERROR_CHARS).collect();
        RepositoryError::Git { root: self.root.clone(), words }
    }

    /// Prepares a command that runs no hook and fetches nothing.
    pub fn command(&self, args: &[&str]) -> Result<Command, RepositoryError> {
        let limits = MEMORY_LIMITS.iter().flat_map(|limit| ["-c", limit]);
        let mut command = GitRunner::at(&self.root).offline().command_of(&self.git, limits)?;
        command.envs(self.is_isolated.then_some(("GIT_CONFIG_GLOBAL", "/dev/null")));
        // An explicit folder keeps git from using a repository further up.
        command.args(["--git-dir=.git", "--literal-pathspecs"]).args(args);
        Ok(command)
    }

    /// Runs git, and returns its output without the last line break.
    pub fn run(&self, args: &[&str]) -> Result<String, RepositoryError> {
        self.output_of(&mut self.command(args)?)
    }

    /// Runs a prepared command, and returns its output without the last line break.
    pub fn output_of(&self, command: &mut Command) -> Result<String, RepositoryError> {
        let output = command.output().with_path("run", &self.git)?;
        if !output.status.success() {
            return Err(self.git_error(&output.stderr));
        }
        Ok(String::from_utf8_lossy(&output.stdout).trim_end_matches('\n').to_owned())
    }

    /// Returns the current branch, or the commit if there is no branch.
    pub fn current_ref(&self) -> Result<String, RepositoryError> {
        self.run(&["symbolic-ref", "--quiet", "HEAD"]).or_else(|_| self.resolve("HEAD"))
    }

    /// Returns a branch's full name, so that no tag can take its place. Any other name stays.
    pub fn full_ref(&self, name: &str) -> String {
        let branch = format!("refs/heads/{name}");
        if name != "HEAD" && self.resolve(&branch).is_ok() { branch } else { name.to_owned() }
    }

    /// Returns the real path of the folder with the objects and branches.
    pub fn git_folder(&self) -> Result<String, RepositoryError> {
        let folder = self.root.join(self.run(&["rev-parse", "--git-common-dir"])?);
        Ok(files::real_folder(&folder)?.to_string_lossy().into_owned())
    }

    /// Makes git ignore files of this checkout, through `info/exclude`, so that no tracked file changes.
    ///
    /// Errors: git would still stage one, because it tracks that name or a `.gitignore` brings it back.
    pub fn ignore(&self, paths: &[PathBuf]) -> Result<(), RepositoryError> {
        let exclude = Path::new(&self.git_folder()?).join("info/exclude");
        for path in paths {
            let real = files::destination(path);
            let relative = real.strip_prefix(&self.root).map_err(io::Error::other)?;
            let name = relative.to_string_lossy().replace(std::path::MAIN_SEPARATOR, "/");
            let list = ["ls-files", "--cached", "--others", "--exclude-standard", "--", &name];
            if self.run(&list)?.is_empty() {
                continue;
            }

            let escape = |sign: char| match sign {
                '\n' | '\r' => "?".to_owned(),
                '*' | '?' | '[' | '\\' | ' ' => format!("\\{sign}"),
                _ => sign.to_string(),
            };
            let line = format!("\n/{}\n", String::from_iter(name.chars().map(escape)));
            std::fs::create_dir_all(files::folder_of(&exclude))
                .and_then(|()| std::fs::File::options().create(true).append(true).open(&exclude))
                .and_then(|mut file| file.write_all(line.as_bytes()))
                .with_path("write", &exclude)?;
            if !self.run(&list)?.is_empty() {
                return Err(io::Error::other(format!("git would still stage {name}")).into());
            }
        }
        Ok(())
    }

    /// Counts the fetched commits that a branch lacks. Without an upstream, its namesake at `origin` counts.
    pub fn count_behind(&self, git_ref: &str, id: &str) -> Option<usize> {
        let branch = if git_ref == "HEAD" { self.current_ref().ok()? } else { git_ref.to_owned() };
        let name = branch.strip_prefix("refs/heads/")?;
        let mut upstream = self.run(&["for-each-ref", "--format=%(upstream)", &branch]).ok()?;
        if !upstream.starts_with("refs/remotes/") {
            upstream = format!("refs/remotes/origin/{name}");
        }

        self.run(&["rev-list", "--count", &format!("{id}..{upstream}"), "--"]).ok()?.parse().ok()
    }

    /// Returns a commit's id.
    pub fn resolve(&self, git_ref: &str) -> Result<String, RepositoryError> {
        let id = if git_ref.starts_with("refs/heads/") {
            self.run(&["show-ref", "--verify", "--hash", git_ref])
        } else {
            self.run(&[
                "rev-parse",
                "--quiet",
                "--verify",
                "--end-of-options",
                &format!("{git_ref}^{{commit}}"),
            ])
        };

        id.ok().filter(|id| git::is_object_id(id)).ok_or_else(|| RepositoryError::NoCommit {
            root: self.root.clone(),
            name: git_ref.to_owned(),
        })
    }
}

/// Reads UTF-8, and any other byte as Latin-1, so that different texts stay different.
///
/// `input::lossy_text` would turn all such bytes into U+FFFD. `why` would then take a change from `é` to `è` for
/// formatting, and name the wrong author.
#[must_use]
pub fn decode_text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text
}

/// Whether a path is in the repository or a worker's worktree, or links there.
pub fn is_agent_writable(path: &Path, root: &Path) -> bool {
    let is_inside = |path: &Path| path.starts_with(root) || crate::is_among_worktrees(path);
    path.ancestors().any(|ancestor| is_inside(&files::destination(ancestor)))
}

/// Removes the folders of a `PATH` that are relative, or that an agent can write.
pub fn trusted_path(search_path: &OsStr, root: &Path) -> OsString {
    let search_path = git::trusted_folders(search_path);
    let folders =
        std::env::split_paths(&search_path).filter(|folder| !is_agent_writable(folder, root));
    std::env::join_paths(folders).unwrap_or_default()
}

/// Finds a program. Links stay unresolved, so that the path survives an upgrade.
pub fn find_program(
    name: &str,
    search_path: &OsStr,
    root: &Path,
) -> Result<PathBuf, RepositoryError> {
    let file = program::find_in(&trusted_path(search_path, root), name.as_ref(), Path::new("/"));
    file.filter(|file| !is_agent_writable(file, root))
        .ok_or_else(|| RepositoryError::NoProgram { root: root.to_owned(), name: name.to_owned() })
}
