//! Bundles a checkout's work, without changing its files, its index or its references.
//! Spec: §11 "Handoffs"

use std::collections::{BTreeSet, HashSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_core::secrets::is_env_file;

use super::{BundleContents, BundledCommits, BundledFile};
use crate::create::source_checkout;
use crate::git::attributes::TreeAttributes;
use crate::git::changes::{self, GitFileChange};
use crate::git::checkout::read_text;
use crate::git::target::MergeTarget;
use crate::git::{self, GitRunner};
use crate::merge::history::{self, WorkerCommit};
use crate::merge::snapshot::{self, UnstagedFiles};
use crate::merge::{conflicts, warnings};
use crate::push::leaks::{PublishedText, SearchGaps};
use crate::push::private_lines::PrivateLines;
use crate::{PushFinding, WorktreeRegistry};

/// What decides which files go into a bundle.
pub struct BundleOptions<'a> {
    /// The files that stay behind in any folder, unless they are committed.
    pub private_names: &'a [String],
    /// The files whose uncommitted changes the person has chosen to leave behind.
    pub left_files: &'a [PathBuf],
    /// The folders of the checkout that the recipient must learn nothing about.
    pub closed_folders: &'a [PathBuf],
    /// The files that the agent has edited, relative to the checkout.
    pub edited: &'a [String],
    /// The limit for the uncommitted files together.
    pub max_bytes: u64,
}

/// The work of a checkout, ready to be bundled.
pub struct OutgoingWork {
    /// The checkout's branch, if it is on one.
    pub branch: Option<String>,
    /// What the bundle will hold.
    pub contents: BundleContents,
    /// The changed files whose contents will not be in the bundle, apart from those that the person has chosen.
    pub left_behind: Vec<String>,
    /// The [closed folders](BundleOptions::closed_folders) that have changes. `left_behind` names none of their files.
    pub closed_folders: BTreeSet<PathBuf>,
    target: MergeTarget,
    bundled: BundledCommits,
    commits: Vec<WorkerCommit>,
    changes: Vec<GitFileChange>,
    private_files: Vec<PathBuf>,
}

impl OutgoingWork {
    /// Stores the uncommitted files of the checkout around `cwd` as a commit that no branch has.
    ///
    /// Errors: there is no repository or commit, a git command is unfinished, the files are too large, or an unpushed
    /// commit changes a closed folder.
    pub fn collect(
        all: &WorktreeRegistry,
        cwd: &Path,
        options: &BundleOptions<'_>,
    ) -> io::Result<Self> {
        let (source, worktree) = source_checkout(all, cwd)?;
        let target = MergeTarget::at(source, all)?;
        let git = target.git();
        let checkout = &target.checkout;
        let refuse = |why: &str| io::Error::other(format!("{} {why}", checkout.folder.display()));
        if let Some(command) = conflicts::open_command(&git, checkout) {
            return Err(refuse(&format!(
                "has an unfinished `git {command}`; finish or abort it first"
            )));
        }
        let head = git.resolve("HEAD^{commit}").ok_or_else(|| refuse("has no commit yet"))?;

        let (mut tree, mut left_behind) = match worktree {
            Some(worktree) => {
                let origin = worktree.origin()?;
                let git = worktree.private_git(&origin, None)?;
                check_size(&git, &head, &UnstagedFiles::find(&git)?, options.max_bytes)?;
                let snapshot = worktree.snapshot(&git, &origin)?;
                (snapshot.tree, snapshot.left_out.changes)
            }
            None => snapshot::with_copied_index(&git, checkout, |git| {
                let unstaged = UnstagedFiles::find(git)?;
                check_size(git, &head, &unstaged, options.max_bytes)?;
                unstaged.stage(git)?;
                let omitted = [unstaged.repositories, snapshot::hidden_edits(git)?].concat();
                Ok((git.run(["write-tree", "--missing-ok"])?, omitted))
            })?,
        };
        let closed_folder_of =
            |path: &Path| options.closed_folders.iter().find(|folder| path.starts_with(folder));
        let (private, shared): (Vec<_>, Vec<_>) =
            changes::between(&git, &head, &tree)?.into_iter().partition(|change| {
                options.left_files.contains(&change.path)
                    || closed_folder_of(&change.path).is_some()
                    || (change.old.is_absent() && is_private(&change.name(), options.private_names))
            });
        if !private.is_empty() {
            tree = changes::apply_to_tree(&git, &head, &shared)?;
        }

        let snapshot = git.commit(&tree, &[&head], "Uncommitted changes")?;
        let commits = history::read(&git, &[&snapshot, "--not", "--remotes"])?;
        let ids: HashSet<_> = commits.iter().map(|commit| &commit.id).collect();
        let parents = commits.iter().flat_map(|commit| &commit.parents);
        let bases: BTreeSet<_> = parents.filter(|id| !ids.contains(id)).cloned().collect();
        let bundled = BundledCommits { head, snapshot, bases: bases.into_iter().collect() };
        let changes = changes::of_listed_commits(&git, ids)?;
        if let Some(folder) = changes.iter().find_map(|change| closed_folder_of(&change.path)) {
            return Err(io::Error::other(format!(
                "an unpushed commit changes {}, which does not belong to this team, and a commit cannot stay behind",
                folder.display()
            )));
        }

        left_behind.extend(private.iter().map(GitFileChange::name));
        left_behind.extend(list_stored_elsewhere(&git, &tree, &changes)?);
        left_behind.extend(list_missing(&git, &tree, options.edited)?);
        let closed = left_behind.iter().filter_map(|name| closed_folder_of(Path::new(name)));
        let closed_folders = closed.cloned().collect();
        // The recipient gets this list, and a name can be as private as the contents.
        left_behind.retain(|name| {
            let path = Path::new(name);
            closed_folder_of(path).is_none() && !options.left_files.iter().any(|left| left == path)
        });
        let new_files = private.into_iter().filter(|change| change.old.is_absent());
        Ok(Self {
            closed_folders,
            branch: git.branch_of("HEAD"),
            contents: bundled.describe(&git, &commits)?,
            left_behind: BTreeSet::from_iter(left_behind).into_iter().collect(),
            private_files: new_files.map(|change| change.path).collect(),
            target,
            bundled,
            commits,
            changes,
        })
    }

    /// Returns the first commit of the history, by which the receiver finds their clone.
    pub fn root_commit(&self) -> io::Result<String> {
        let args = ["rev-list", "--first-parent", "--max-parents=0", &self.bundled.head, "--"];
        self.target.git().run(args)
    }

    /// Lists every file that any commit changes, new ones first.
    pub fn files(&self) -> io::Result<Vec<BundledFile>> {
        self.bundled.files(&self.target.git())
    }

    /// Returns each commit with its patch.
    pub fn patches(&self) -> io::Result<String> {
        self.bundled.patches(&self.target.git())
    }

    /// Writes the bundle to a new file.
    pub fn write_bundle(&self, file: &Path) -> io::Result<()> {
        // Git bundles only references. This git folder has one, so that the repository needs none.
        let BundledCommits { snapshot, bases, .. } = &self.bundled;
        let common = &self.target.checkout.common;
        let git_dir = tempfile::tempdir_in(messaging_runtime::files::folder_of(file))?;
        git::write_git_dir(git_dir.path(), snapshot, snapshot, [])?;
        if let Some(shallow) = read_text(&common.join("shallow")) {
            fs::write(git_dir.path().join("shallow"), shallow)?;
        }

        let git = GitRunner::at(git_dir.path())
            .isolated(git_dir.path())
            .with_variable("GIT_OBJECT_DIRECTORY", common.join("objects"));
        let args = ["bundle", "create", "--quiet"].map(OsStr::new).into_iter();
        let excluded: String = bases.iter().map(|id| format!("^{id}\n")).collect();
        let args = args.chain([file.as_os_str(), OsStr::new("HEAD"), OsStr::new("--stdin")]);
        git.run_with_input(args, excluded.as_bytes()).map(drop)
    }

    /// Searches every commit, and texts that travel with them, for credentials and for lines of ignored files.
    /// Each text comes after the name of its place.
    pub fn find_leaks(&self, texts: &[(&str, &str)]) -> io::Result<Vec<PushFinding>> {
        let git = self.target.git();
        let published = PublishedText::of(&git, texts, &self.commits, &self.changes)?;
        let checkout = &self.target.checkout;
        let gaps = &mut SearchGaps::default();

        let more = self.private_files.clone();
        let mut private = PrivateLines::of_ignored(checkout, &git, more, &published, gaps)?;

        let unknown =
            published.drop_public_text(&git, &self.bundled.bases, private.iter_mut().collect())?;
        let places = private.iter().flat_map(|lines| lines.places_with_copy(&published));
        let copies = (
            "text of your private files",
            "Text of your ignored or private files is in",
            places.collect(),
        );
        Ok(published.word_findings(&unknown, &private, [copies], gaps))
    }
}

/// Whether a file stays behind until it is committed: a harness's settings, or a file such as `prod.env`.
fn is_private(name: &str, private_names: &[String]) -> bool {
    let file_name = name.rsplit('/').next().unwrap_or(name);
    let is_template = ["example", "sample", "template"].iter().any(|word| file_name.contains(word));
    warnings::is_settings_path(name, private_names) || (is_env_file(name) && !is_template)
}

/// Refuses files that are too large, before git spends minutes on compressing them.
fn check_size(
    git: &GitRunner<'_>,
    head: &str,
    unstaged: &UnstagedFiles,
    max_bytes: u64,
) -> io::Result<()> {
    let size =
        |path: &Path| git.folder().join(path).symlink_metadata().map_or(0, |file| file.len());
    let is_too_large =
        |paths: &[&Path]| paths.iter().map(|path| size(path)).sum::<u64>() > max_bytes;
    let mut paths: Vec<_> = unstaged.files.iter().map(PathBuf::as_path).collect();
    if is_too_large(&paths) {
        let in_lfs = select_lfs_files(git, head, &paths)?;
        paths.retain(|path| !in_lfs.contains(*path));
    }

    match paths.iter().max_by_key(|path| size(path)) {
        Some(largest) if is_too_large(&paths) => Err(io::Error::other(format!(
            "the uncommitted files are over the limit of {} MiB; remove or ignore the largest, {}",
            max_bytes >> 20,
            largest.display()
        ))),
        _ => Ok(()),
    }
}

fn select_lfs_files(
    git: &GitRunner<'_>,
    tree: &str,
    paths: &[&Path],
) -> io::Result<BTreeSet<PathBuf>> {
    if paths.is_empty() {
        return Ok(BTreeSet::new());
    }
    let filters = TreeAttributes::of(git, tree, paths)?.values("filter")?;
    Ok(filters.into_iter().filter(|(_, filter)| filter == "lfs").map(|(path, _)| path).collect())
}

/// Names the changed submodules and files of Git LFS, of which a commit has only a pointer.
fn list_stored_elsewhere(
    git: &GitRunner<'_>,
    tree: &str,
    changes: &[GitFileChange],
) -> io::Result<Vec<String>> {
    let written = changes.iter().filter(|change| change.new.is_blob());
    let in_lfs =
        select_lfs_files(git, tree, &Vec::from_iter(written.map(|change| change.path.as_path())))?;
    let pointers =
        changes.iter().filter(|change| change.new.is_submodule() || in_lfs.contains(&change.path));
    Ok(pointers.map(GitFileChange::name).collect())
}

/// Selects the files that the checkout has and the tree lacks.
fn list_missing(git: &GitRunner<'_>, tree: &str, names: &[String]) -> io::Result<Vec<String>> {
    // A request ends at a line break.
    let is_file = |name: &&String| !name.contains('\n') && git.folder().join(name).is_file();
    let files: Vec<_> = names.iter().filter(is_file).collect();
    let requests: String = files.iter().map(|name| format!("{tree}:{name}\n")).collect();
    let types =
        git.run_with_input(["cat-file", "--batch-check=%(objecttype)"], requests.as_bytes())?;
    let missing = files.into_iter().zip(types.lines()).filter(|(_, kind)| *kind != "blob");
    Ok(missing.map(|(name, _)| name.clone()).collect())
}
