//! Commits the files that a worker left, and reports what its branch contains.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use std::{fs, io};

use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::Observed;
use messaging_runtime::files;
use tempfile::TempPath;

use super::{BRANCH_PREFIX, Claimed, FOLDER, Origin, Worktree, conflicts, links};
use crate::git::Git;

/// How long the keeper's commit may take. A named pipe in the place of a file would block git for ever.
const COMMIT_TIME: Duration = Duration::from_secs(300);

/// A worktree's current files, in a separate index.
pub(super) struct Snapshot {
    index: TempPath,
    pub(super) tree: String,
    left_out: LeftOut,
}

/// What a snapshot's tree does not hold.
#[derive(Default)]
pub(super) struct LeftOut {
    /// Changed repositories inside the worktree, and ignored files that we copied and the worker edited.
    pub(super) changes: Vec<String>,
    /// Links that only served the worker. They are named, but are no work to keep.
    links: Vec<String>,
}

impl LeftOut {
    pub(super) fn all(self) -> Vec<String> {
        [self.changes, self.links].concat()
    }
}

impl Worktree {
    /// Whether the worktree's files are checked out. A keeper may have been killed before the
    /// checkout.
    pub(super) fn is_filled(&self) -> bool {
        self.git_dir().join("index").exists() && self.path.exists()
    }

    /// Stores the worktree's files as a tree, without changing its index or branch.
    pub(super) fn snapshot(&self, git: &Git<'_>, origin: &Origin) -> io::Result<Snapshot> {
        let real = self.git_dir().join("index");
        let index = tempfile::NamedTempFile::new_in(self.git_dir())?;
        fs::copy(&real, &index)?;
        // Keep the index's modification time. Git compares it with a file's to detect a write made
        // in the same instant.
        index.as_file().set_modified(real.metadata()?.modified()?)?;
        let index = index.into_temp_path();
        let git = git.clone().with_variable("GIT_INDEX_FILE", &index);

        // Exclude nested repositories, because `git add` would run git in each of them with the
        // worker's settings.
        let mut outside = git.list(["ls-files", "-z", "--others", "--exclude-standard"])?;
        outside.retain(|name| name.ends_with('/'));
        let submodules = Vec::from_iter(git.submodules()?.into_iter().map(|(name, _)| name));
        let skipped =
            outside.iter().chain(&submodules).map(|name| format!(":(exclude,literal){name}\0"));
        let paths = String::from_iter([".\0".to_owned()].into_iter().chain(skipped));
        git.feed(
            ["add", "--all", "--sparse", "--pathspec-from-file=-", "--pathspec-file-nul"],
            paths.as_bytes(),
        )?;
        self.unstage_copies(&git, origin)?;
        let links = links::scaffolding(&git, &origin.base, &self.checkout)?;
        unstage(&git, &origin.base, &links)?;

        for name in submodules {
            let started_at = git.resolve(&format!("{}:{name}", origin.base));
            if self.has_changes(&git, &name, started_at, origin)? {
                outside.push(name);
            }
        }
        let is_edited = |(name, stamp): &(&String, &[i64; 4])| {
            self.stamp(name).is_some_and(|now| now != **stamp)
        };
        let edited = origin.copied.iter().filter(is_edited).map(|(name, _)| name);
        let tracked = BTreeSet::from_iter(git.list(["ls-files", "-z"])?);
        outside.extend(edited.filter(|name| !tracked.contains(*name)).cloned());
        // Earlier versions put worktrees inside each other.
        let inner = fs::read_dir(self.path.join(FOLDER)).into_iter().flatten().flatten();
        outside.extend(
            inner
                .filter(|it| it.path().is_dir())
                .map(|it| format!("{FOLDER}/{}", it.file_name().display())),
        );
        let left_out = LeftOut { changes: outside, links };
        Ok(Snapshot { tree: git.run(["write-tree"])?, index, left_out })
    }

    fn stamp(&self, name: &str) -> Option<[i64; 4]> {
        self.path.join(name).symlink_metadata().ok().map(|it| files::stamp(&it))
    }

    /// Unstages the files that we copied from the person's checkout, unless the worker has changed
    /// them.
    fn unstage_copies(&self, git: &Git<'_>, origin: &Origin) -> io::Result<()> {
        let mut staged = git.list(["diff-index", "--cached", "--name-only", "-z", &origin.base])?;
        staged.retain(|name| {
            origin.copied.get(name).is_some_and(|copied| Some(*copied) == self.stamp(name))
        });
        unstage(git, &origin.base, &staged)
    }

    /// Whether a submodule is no longer a clean checkout of the commit that it started at.
    fn has_changes(
        &self,
        outer: &Git<'_>,
        name: &str,
        started_at: Option<String>,
        origin: &Origin,
    ) -> io::Result<bool> {
        let folder = outer.folder().join(name);
        if !folder.join(".git").exists() {
            return Ok(fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some()));
        }
        // A symlink could form a cycle.
        if files::real(&folder)? != folder {
            return Ok(true);
        }
        let git = outer.beside(&folder).trusting(&origin.programs, &self.checkout)?;
        let status = git.run([
            "status",
            "--porcelain",
            "--untracked-files=normal",
            "--ignore-submodules=all",
        ]);
        let mut is_changed =
            git.resolve("HEAD") != started_at || !status.is_ok_and(|it| it.is_empty());
        for (inner, commit) in git.submodules().unwrap_or_default() {
            is_changed = is_changed || self.has_changes(&git, &inner, Some(commit), origin)?;
        }
        Ok(is_changed)
    }

    /// Restores the worktree's `.git` file, so that the person's git does not follow one that the
    /// worker wrote.
    fn restore_link(&self) -> io::Result<()> {
        let link = self.path.join(".git");
        if link.symlink_metadata().is_ok_and(|it| it.is_dir()) {
            fs::rename(
                &link,
                self.git_dir().join(format!("replaced-{}", crate::worker::suffix())),
            )?;
        }
        files::replace(&link, format!("gitdir: {}\n", self.git_dir().display()).as_bytes())
    }
}

/// Resets these paths in the index to their state in `base`.
fn unstage(git: &Git<'_>, base: &str, names: &[String]) -> io::Result<()> {
    let paths = String::from_iter(names.iter().map(|name| format!(":(literal){name}\0")));
    if !paths.is_empty() {
        let reset = ["reset", "--quiet", base, "--pathspec-from-file=-", "--pathspec-file-nul"];
        git.feed(reset, paths.as_bytes())?;
    }
    Ok(())
}

impl Claimed {
    /// Commits what is uncommitted, and records the result in `observed`.
    pub(in crate::worker) fn hand_back(self, message: &str, observed: &mut Observed) {
        let deadline = Instant::now() + COMMIT_TIME;
        let is_late = || Instant::now() > deadline;
        let git = self.worktree.git(&self.origin, Some(&is_late));
        let committed = git.and_then(|git| self.commit(&git, message)).map(LeftOut::all);
        observed.outside = committed.iter().flatten().collect();
        let listed = self.list_work(observed);
        observed.error = committed.and(listed).err().and_then(|error| Str::cut(&error.to_string()));
    }

    fn list_work(&self, observed: &mut Observed) -> io::Result<()> {
        let Self { worktree, origin, .. } = self;
        let git = Git::at(&worktree.checkout).with_variable("GIT_ALLOW_PROTOCOL", "none");
        // An unfinished rebase has detached `HEAD`, and the work is still on the branch.
        let head = Some(worktree.head()).filter(|head| git.branch_of(head).is_some());
        let head = head.unwrap_or_else(|| format!("refs/heads/{}", worktree.own_branch()));
        observed.folder = Str::cut(&worktree.path.to_string_lossy());
        observed.branch = Str::cut(&git.branch_of(&head).unwrap_or_else(|| worktree.own_branch()));
        let range = format!("{}..{head}", origin.base);
        observed.commits = git
            .run(["rev-list", "--no-commit-header", "--format=%h %s", &range, "--"])?
            .lines()
            .collect();
        let files = git.list([
            "diff-tree",
            "-r",
            "-z",
            "--name-status",
            &git.fork_point(&origin.base, &head),
            &head,
            "--",
        ])?;
        observed.files = files.chunks(2).map(|pair| pair.join(" ")).collect();
        let visited = git.run(["rev-list", "--walk-reflogs", &head, "--"]).unwrap_or_default();
        let others = git.run([
            "for-each-ref",
            "--format=%(objectname) %(refname:lstrip=2)",
            "--no-merged",
            &head,
            "refs/heads",
        ])?;
        for (tip, branch) in others.lines().filter_map(|line| line.split_once(' ')) {
            if self.owns(branch) && tip != origin.base && visited.contains(tip) {
                observed.outside.push(&format!("the branch {branch}"));
            }
        }
        let stash = git.run(["for-each-ref", "--format=%(subject)", "refs/stash"])?;
        if observed
            .branch
            .as_ref()
            .is_some_and(|branch| stash.contains(&format!(" {}: ", branch.as_str())))
        {
            observed.outside.push("stash@{0}");
        }
        Ok(())
    }

    /// Commits the worktree's files to a branch of the worker's, and checks that branch out.
    /// That completes a merge whose conflicts were resolved by editing.
    ///
    /// Errors: a conflict is unresolved, or git's message.
    pub(super) fn commit(&self, git: &Git<'_>, message: &str) -> io::Result<LeftOut> {
        let Self { worktree, origin, .. } = self;
        worktree.restore_link()?;
        conflicts::check_resolved(git, &worktree.git_dir())?;

        let Snapshot { index, tree, left_out } = worktree.snapshot(git, origin)?;
        let merging = git.resolve("MERGE_HEAD^{commit}");
        let is_same = merging.is_none() && git.resolve("HEAD^{tree}").as_ref() == Some(&tree);
        let tip = match git.resolve("HEAD") {
            Some(head) if is_same => head,
            head => {
                let parents = Vec::from_iter(head.iter().chain(&merging).map(String::as_str));
                git.commit(&tree, &parents, message)?
            }
        };

        let name = self.branch_for(git, &tip);
        let branch = format!("refs/heads/{name}");
        // The worker's processes are gone, so any lock file was left by a git process that was
        // killed.
        for locked in [
            worktree.git_dir().join("index"),
            worktree.git_dir().join("HEAD"),
            worktree.common.join(&branch),
        ] {
            let _ = fs::remove_file(format!("{}.lock", locked.display()));
        }
        git.run(["update-ref", "--no-deref", "-m", message, &branch, &tip])?;
        git.run(["symbolic-ref", "HEAD", &branch])?;
        index.persist(worktree.git_dir().join("index"))?;
        if merging.is_some() {
            git.run(["merge", "--quit"])?;
        }
        self.record_branch(name, tip)?;
        Ok(left_out)
    }

    /// Records a branch for `workers clean`, if it appeared while we held the worktree or is
    /// recorded and nobody else has moved it.
    fn record_branch(&self, name: String, tip: String) -> io::Result<()> {
        let mut created = self.worktree.created_branches();
        let is_created = self.existing.get(&name).is_none_or(|was| created.get(&name) == Some(was));
        if !is_created || name == self.worktree.own_branch() {
            return Ok(());
        }
        created.insert(name, tip);
        files::replace(&self.worktree.branches_file(), &serde_json::to_vec(&created)?)
    }

    /// Chooses the branch for `tip`: the current one if the worker created it, or else one of ours.
    fn branch_for(&self, git: &Git<'_>, tip: &str) -> String {
        git.branch_of("HEAD").filter(|branch| self.owns(branch)).unwrap_or_else(|| {
            let own = self.worktree.own_branch();
            let keeps_commits = git
                .resolve(&format!("refs/heads/{own}"))
                .is_none_or(|it| it == self.origin.base || git.is_ancestor(&it, tip));
            if keeps_commits { own } else { format!("{own}-{}", crate::worker::suffix()) }
        })
    }

    /// Whether a branch may have been created for this worker or by it, and so may take its commits.
    pub(super) fn owns(&self, branch: &str) -> bool {
        branch.starts_with(&self.worktree.own_branch())
            || !(branch.starts_with(BRANCH_PREFIX) || self.origin.branches.contains(branch))
    }
}
