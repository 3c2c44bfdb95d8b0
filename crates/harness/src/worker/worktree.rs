//! Creates a git worktree and a branch for a worker. Nothing here deletes either.
//! Spec: §11 "Workers"

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use serde::{Deserialize, Serialize};

use super::Refused;

/// The folder for worktrees, inside the repository so that a harness's trust and sandbox cover it.
const FOLDER: &str = ".messaging-worktrees";

/// A worktree that is about to be created.
#[derive(Serialize, Deserialize)]
pub(super) struct Worktree {
    repository: PathBuf,
    path: PathBuf,
    /// The caller's folder, within the new worktree.
    pub(super) cwd: PathBuf,
    pub(super) branch: String,
}

impl Worktree {
    /// Chooses the folder and the branch, and creates nothing.
    ///
    /// Errors: `invalid_request` unless `cwd` is in a repository with a commit.
    pub(super) fn plan(cwd: &Path, name: &SessionName) -> Result<Self, Refused> {
        let found = git(cwd).args(["rev-parse", "--show-toplevel", "--verify", "HEAD"]).output();
        let text = found
            .ok()
            .filter(|it| it.status.success())
            .and_then(|it| String::from_utf8(it.stdout).ok());
        let Some((top, _)) = text.as_deref().and_then(|text| text.trim_end().rsplit_once('\n'))
        else {
            let words = format!(
                "a worktree needs git, and a repository with a commit in {}",
                cwd.display()
            );
            return Err(Refused::new(Code::InvalidRequest, words));
        };
        // A name is used again after its worker has ended, and its dots may not suit a branch.
        let id = format!("{}-{}", name.as_str().replace('.', "-"), super::suffix());
        let path = Path::new(top).join(FOLDER).join(&id);
        let cwd = path.iter().chain(cwd.strip_prefix(top).unwrap_or(Path::new(""))).collect();
        Ok(Self { repository: top.into(), path, cwd, branch: format!("worker-{id}") })
    }

    /// Creates the worktree at the repository's `HEAD`.
    ///
    /// Errors: git's message.
    pub(super) fn create(&self) -> std::io::Result<()> {
        let folder = self.repository.join(FOLDER);
        std::fs::create_dir_all(&folder)?;
        std::fs::write(folder.join(".gitignore"), "*\n")?;
        let mut add = git(&self.repository);
        let added = add
            .args(["worktree", "add", "--quiet", "-b", &self.branch])
            .arg(&self.path)
            .output()?;
        if !added.status.success() {
            return Err(std::io::Error::other(String::from_utf8_lossy(&added.stderr)));
        }
        // The caller's folder may hold no tracked file.
        std::fs::create_dir_all(&self.cwd)
    }
}

/// Whether a new worktree will have a program. One that is named by a relative path must be committed.
pub(super) fn has_program(cwd: &Path, program: &OsStr) -> bool {
    let path = Path::new(program);
    let object = OsString::from_iter([OsStr::new("HEAD:./"), program]);
    let is_committed = || {
        git(cwd).args(["cat-file", "-e"]).arg(object).output().is_ok_and(|it| it.status.success())
    };
    path.is_absolute() || path.components().count() == 1 || is_committed()
}

fn git(folder: &Path) -> Command {
    let mut git = Command::new("git");
    git.current_dir(folder).stdin(Stdio::null());
    git
}
