//! Finds the folder, repository and branch that an agent works in.
//! Spec: §8.2 "Sessions"

use std::io::Read as _;
use std::path::{Path, PathBuf};

use messaging_core::ids::SessionName;
use messaging_git::is_object_id;
use messaging_runtime::files::real;

/// Where an agent works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentWorkspace {
    /// The root of the git worktree, else the working directory.
    pub folder: PathBuf,
    /// The name of the repository's main folder.
    pub repo: Option<String>,
    /// The branch that is checked out.
    pub branch: Option<String>,
}

impl AgentWorkspace {
    /// Reads git's files at and above `cwd`. It starts no process, because every hook calls it.
    #[must_use]
    pub fn of(cwd: &Path) -> Self {
        let Some(checkout) = GitCheckoutInfo::containing(cwd) else {
            return Self { folder: cwd.to_owned(), repo: None, branch: None };
        };
        let main_checkout = match &checkout.main_git_dir {
            Some(common) if common.ends_with(".git") => common.parent(),
            Some(bare) => Some(bare.as_path()),
            None => Some(checkout.root.as_path()),
        };
        let repo =
            main_checkout.and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned());
        Self { repo, branch: checkout.branch().map(str::to_owned), folder: checkout.root }
    }

    /// Returns the folder's name as a session name, or `None` if it has no ASCII letter or digit.
    #[must_use]
    pub fn name(&self) -> Option<SessionName> {
        SessionName::after_folder(&self.folder.file_name()?.to_string_lossy())
    }
}

/// Returns the git folder that identifies a folder's repository, in all its worktrees.
#[must_use]
pub fn repository_of(folder: &Path) -> Option<PathBuf> {
    GitCheckoutInfo::containing(folder)?.common_dir()
}

/// A git worktree, as its files describe it.
#[derive(Debug)]
pub(crate) struct GitCheckoutInfo {
    pub(crate) root: PathBuf,
    git_dir: PathBuf,
    /// The main repository's git folder, which only a linked worktree names.
    main_git_dir: Option<PathBuf>,
    /// The first line of `HEAD`.
    head: String,
}

impl GitCheckoutInfo {
    pub(crate) fn containing(path: &Path) -> Option<Self> {
        path.ancestors().find_map(|root| {
            let git_dir = git_dir(root);
            let head = first_line(&git_dir.join("HEAD"))?;
            let main_git_dir =
                first_line(&git_dir.join("commondir")).and_then(|to| real(git_dir.join(to)).ok());
            Some(Self { root: root.to_owned(), git_dir, main_git_dir, head })
        })
    }

    /// Returns the git folder that all worktrees of the repository share.
    pub(crate) fn common_dir(&self) -> Option<PathBuf> {
        self.main_git_dir.clone().or_else(|| real(&self.git_dir).ok())
    }

    /// Returns the main checkout or bare repository of a linked worktree. That repository must name this worktree too,
    /// because any folder can have a file `.git`.
    pub(crate) fn main_checkout(&self) -> Option<PathBuf> {
        let common = self.main_git_dir.as_ref()?;
        let git_dir = real(&self.git_dir).ok()?;
        let named = real(git_dir.join(first_line(&git_dir.join("gitdir"))?)).ok()?;
        let is_linked =
            git_dir.parent()? == common.join("worktrees") && named == self.root.join(".git");
        let main = if common.ends_with(".git") { common.parent()? } else { common };
        is_linked.then(|| main.to_owned())
    }

    pub(crate) fn branch(&self) -> Option<&str> {
        // A repository in reftable format keeps this placeholder in HEAD.
        self.head.strip_prefix("ref: refs/heads/").filter(|name| *name != ".invalid")
    }

    /// Reads the checked-out commit without running git. Returns `None` if the branch is packed or
    /// has no commit.
    pub(crate) fn read_head_commit(&self) -> Option<String> {
        let id = match self.head.strip_prefix("ref: ") {
            Some(name) => first_line(&self.common_dir()?.join(name))?,
            None => self.head.clone(),
        };
        is_object_id(&id).then_some(id)
    }
}

/// The git folder of a worktree: `.git`, or the folder that a `.git` file names.
fn git_dir(folder: &Path) -> PathBuf {
    let git = folder.join(".git");
    match first_line(&git).as_deref().and_then(|line| line.strip_prefix("gitdir: ")) {
        Some(linked) => folder.join(linked),
        None => git,
    }
}

fn first_line(path: &Path) -> Option<String> {
    let mut text = String::new();
    // Opening a FIFO would block.
    let file = path.is_file().then(|| std::fs::File::open(path).ok())??;
    file.take(4_096).read_to_string(&mut text).ok()?;
    text.lines().next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    fn git(folder: &Path, args: &[&str]) {
        let mut command = std::process::Command::new("git");
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).current_dir(folder);
        let done = command.args(["-c", "user.name=t", "-c", "user.email=t@t"]).args(args).output();
        assert!(done.unwrap().status.success(), "git {args:?}");
    }

    #[test]
    #[cfg(unix)]
    fn repositories_and_worktrees_are_read_as_git_writes_them() {
        let root = tempfile::tempdir().unwrap();
        let root = messaging_runtime::files::real(root.path()).unwrap();
        let shop = root.join("shop");
        let fix = root.join("shop-fix");
        std::fs::create_dir_all(shop.join("src/deep")).unwrap();
        git(&shop, &["init", "-q", "-b", "trunk"]);
        git(&shop, &["commit", "-q", "--allow-empty", "-m", "x"]);
        git(&shop, &["worktree", "add", "-q", "-b", "fix/login", "../shop-fix"]);
        let workspace = |folder: &Path, branch: Option<&str>| AgentWorkspace {
            folder: folder.to_owned(),
            repo: Some("shop".into()),
            branch: branch.map(Into::into),
        };
        assert_eq!(AgentWorkspace::of(&shop.join("src/deep")), workspace(&shop, Some("trunk")));
        assert_eq!(AgentWorkspace::of(&fix), workspace(&fix, Some("fix/login")));
        git(&fix, &["checkout", "-q", "--detach"]);
        assert_eq!(AgentWorkspace::of(&fix), workspace(&fix, None));
    }

    #[test]
    fn any_folder_name_gives_a_session_name_or_none() {
        for (folder, name) in [
            ("/x/api", Some("api")),
            ("/x/My Shop (v2)", Some("my-shop-v2")),
            ("/x/.dotfiles", Some("dotfiles")),
            ("/x/café", Some("caf")),
            ("/x/cli", Some("cli-agent")),
            ("/x/日本", None),
            ("/", None),
        ] {
            let workspace = AgentWorkspace { folder: folder.into(), repo: None, branch: None };
            assert_eq!(workspace.name().as_ref().map(SessionName::as_str), name, "{folder}");
        }
        let long = AgentWorkspace { folder: "a".repeat(99).into(), repo: None, branch: None };
        assert_eq!(long.name().unwrap().as_str().len(), 64);
    }
}
