//! Checks a bundle that another device wrote, and turns it into a worktree.
//! Spec: §11 "Handoffs"
//!
//! Its objects stay in a temporary folder, and no file is written, until the person has agreed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use messaging_core::ids::SessionName;
use tempfile::TempDir;

use super::{BundleContents, BundledCommits, BundledFile};
use crate::create::{base, setup};
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::hooks::CommitHooks;
use crate::git::target::MergeTarget;
use crate::git::{GitRunner, changes, is_object_id};
use crate::merge::history;
use crate::merge::scripts::{self, ChangedScripts};
use crate::push::destination::with_prompt_policy;
use crate::worktrees::list_folder;
use crate::{PlannedWorktree, WorktreeBase, WorktreeRegistry};

const HEADER_BYTES: u64 = 1 << 20;
/// The limit for the names of all files in a commit. A small bundle can nest its folders to make billions of them.
const NAME_BYTES: u64 = 128 << 20;

/// A bundle whose header has been read.
pub struct ReceivedBundle {
    file: Arc<File>,
    pack_start: u64,
    snapshot: String,
    bases: Vec<String>,
}

/// The work of a bundle, which fits one of the person's checkouts.
pub struct IncomingWork {
    /// What the bundle holds.
    pub contents: BundleContents,
    /// The changed files that choose what a harness or git runs, or that instruct an agent.
    pub changed_settings: Vec<String>,
    /// The person's setup command, which would run on the work.
    pub setup: Option<String>,
    target: MergeTarget,
    bundled: BundledCommits,
    /// The commit after which the history is the sender's work.
    start: String,
    objects: TempDir,
}

impl ReceivedBundle {
    /// Errors: the file is not the bundle of a handoff.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let mut header = BufReader::new((&file).take(HEADER_BYTES));
        let mut lines = Vec::new();
        let mut pack_start = 0;
        loop {
            let mut line = Vec::new();
            pack_start += header.read_until(b'\n', &mut line)? as u64;
            if line.len() <= 1 {
                break;
            }
            lines.push(String::from_utf8_lossy(&line).into_owned());
        }

        let id_of = |line: &str| line.split([' ', '\n']).next().map(str::to_owned);
        let bases: Vec<_> =
            lines.iter().filter_map(|line| id_of(line.strip_prefix('-')?)).collect();
        let snapshot = lines.last().and_then(|line| line.strip_suffix(" HEAD\n"));
        let is_bundle = lines.first().is_some_and(|line| line.ends_with(" git bundle\n"));
        match snapshot {
            Some(id)
                if is_bundle && is_object_id(id) && bases.iter().all(|id| is_object_id(id)) =>
            {
                Ok(Self { file: Arc::new(file), pack_start, snapshot: id.to_owned(), bases })
            }
            _ => Err(damage_error(&"it does not start as one")),
        }
    }

    /// Lists the commits that a clone needs in order to take it.
    #[must_use]
    pub fn bases(&self) -> &[String] {
        &self.bases
    }

    /// Checks its objects against the checkout at `folder`, which has all its [bases](Self::bases).
    /// `settings` are the paths whose changes the person should know of.
    ///
    /// Errors: it is damaged, or git refuses one of its objects.
    pub fn check(
        &self,
        all: &WorktreeRegistry,
        folder: &Path,
        settings: &[String],
    ) -> io::Result<IncomingWork> {
        let target = MergeTarget::at(GitCheckout::discover(folder)?, all)?;
        let known_objects = target.checkout.common.join("objects");
        // `git gc` deletes what a killed command leaves under this name.
        let objects = tempfile::Builder::new().prefix("tmp_objdir-").tempdir_in(&known_objects)?;
        fs::create_dir_all(objects.path().join("info"))?;
        fs::create_dir_all(objects.path().join("pack"))?;
        fs::write(objects.path().join("info/alternates"), "..\n")?;
        let git = with_objects(&target, &objects);

        // `git fetch` would not check a bundle's objects, whatever `transfer.fsckObjects` says.
        (&*self.file).seek(io::SeekFrom::Start(self.pack_start))?;
        git.clone()
            .with_input_file(self.file.clone())
            .run(["index-pack", "--stdin", "--fix-thin", "--strict"])
            .map_err(|error| damage_error(&error))?;
        let head = git.resolve(&format!("{}^1", self.snapshot));
        let head = head.ok_or_else(|| damage_error(&"it lacks the sender's last commit"))?;
        let bundled =
            BundledCommits { head, snapshot: self.snapshot.clone(), bases: self.bases.clone() };

        let own = git.resolve("HEAD^{commit}");
        let own = own.ok_or_else(|| io::Error::other("your branch has no commit yet"))?;
        for commit in [&bundled.head, &bundled.snapshot] {
            check_file_count(&git, commit)?;
        }
        // The commits that the person has yet to pull are not the sender's work.
        let upstream = git.resolve("HEAD@{upstream}");
        let start =
            git.run(["merge-base", &bundled.head, &own].into_iter().chain(upstream.as_deref()));
        let start = start.map_err(|_| {
            io::Error::other("your branch shares no commit with the work; switch to one that does")
        })?;

        let commits = history::read_between(&git, [&*self.snapshot], &self.bases, None)?;
        let changes = changes::between(&git, &own, &self.snapshot)?;
        let checkout = &target.checkout;
        let ChangedScripts { unasked, of_hooks } =
            ChangedScripts::find(&target, &git, &CommitHooks::of(&target), &changes);
        let mut names: BTreeSet<_> = base::changed_settings(checkout, &changes, settings)?;
        names.extend(unasked.into_iter().chain(of_hooks));
        names.extend(scripts::changes_to(checkout, &scripts_named_in(checkout, all), &changes));
        Ok(IncomingWork {
            contents: bundled.describe(&git, &commits)?,
            changed_settings: names.into_iter().collect(),
            setup: setup::configured_command(&target, setup::SETUP_KEY)?,
            target,
            bundled,
            start,
            objects,
        })
    }
}

impl IncomingWork {
    /// Lists every file that any commit changes, new ones first.
    pub fn files(&self) -> io::Result<Vec<BundledFile>> {
        self.bundled.files(&with_objects(&self.target, &self.objects))
    }

    /// Returns each commit with its patch.
    pub fn patches(&self) -> io::Result<String> {
        self.bundled.patches(&with_objects(&self.target, &self.objects))
    }

    /// Adds its objects to the repository, and plans a worktree that has the sender's commits and uncommitted files.
    /// The person must have agreed to its settings and to the setup command.
    pub fn accept(self, name: &SessionName) -> io::Result<PlannedWorktree> {
        let MergeTarget { checkout, worktrees, .. } = &self.target;
        let packs = checkout.common.join("objects/pack");
        fs::create_dir_all(&packs)?;
        let mut files: Vec<_> = list_folder(&self.objects.path().join("pack")).collect();
        // Git sees a pack as soon as it has an index.
        files.sort_by_key(|file| file.extension().is_some_and(|ending| ending == "idx"));
        for file in files {
            let place = packs.join(file.file_name().unwrap_or_default());
            if !place.exists() {
                fs::rename(file, place)?;
            }
        }

        let BundledCommits { head, snapshot, .. } = self.bundled;
        let base = WorktreeBase { commit: self.start, runs_setup: true, ..WorktreeBase::default() };
        let planned = PlannedWorktree::new(worktrees, &checkout.folder, name)?;
        Ok(planned.with_base(base).with_received(head, snapshot))
    }
}

/// Fetches all remotes of the checkout at `folder`. Git may ask for a password.
pub fn fetch_remotes(all: &WorktreeRegistry, folder: &Path) -> io::Result<()> {
    let target = MergeTarget::at(GitCheckout::discover(folder)?, all)?;
    target.checkout.check_no_links()?;
    let git = with_prompt_policy(target.git(), true);
    for remote in git.run(["remote"])?.lines() {
        let options = ["--quiet", "--no-write-fetch-head", "--no-recurse-submodules"];
        git.run_with_output_tail(["fetch"].into_iter().chain(options).chain(["--", remote]))?;
    }
    Ok(())
}

fn with_objects(target: &MergeTarget, objects: &TempDir) -> GitRunner<'static> {
    target.git().offline().with_variable("GIT_OBJECT_DIRECTORY", objects.path())
}

fn damage_error(cause: &dyn std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("its git bundle is damaged: {cause}"))
}

fn check_file_count(git: &GitRunner<'_>, commit: &str) -> io::Result<()> {
    git.stream(["ls-tree", "-r", "-t", "-z", "--name-only", commit], |names| {
        match io::copy(&mut names.take(NAME_BYTES), &mut io::sink())? {
            NAME_BYTES => Err(io::Error::other("it has too many files")),
            _ => Ok(()),
        }
    })
}

/// Lists the files that the harness settings of a checkout name, such as the script of a hook.
fn scripts_named_in(checkout: &GitCheckout, all: &WorktreeRegistry) -> Vec<PathBuf> {
    let roots = all.harness_settings.iter().map(|name| checkout.folder.join(name));
    let files = roots.flat_map(|root| list_folder(&root).chain([root]));
    // JSON escapes the quotes around a path.
    let texts = files.filter_map(|file| read_text(&file)).map(|text| text.replace("\\\"", "\""));
    let mut named = scripts::files_named_in(texts, &checkout.folder);
    named.retain(|file| file.is_file());
    named
}
