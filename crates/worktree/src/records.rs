//! Stores what we know of a worktree in the state folder, and takes over the records of earlier versions.
//! Spec: §11 "Workers"
//!
//! Those lie in the repository, where a worker can write. So they supply commits and names, but no
//! program and no consent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::files::{self, IoResultExt as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::create::settings::hash;
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::config::GitConfig;
use crate::git::{GitProgramSettings, is_object_id};
use crate::merge::portable::TaskPatchRange;
use crate::merge::progress::WorktreeMergeProgress;
use crate::merge::scripts;
use crate::worktrees::WorktreeLocation;
use crate::{Worktree, WorktreeRegistry};

/// One of a worktree's records.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum WorktreeRecordFile {
    Location,
    Origin,
    Progress,
    /// The branches that the worker or its keeper created, each with the commit that we last gave it.
    Branches,
    /// The harness settings that the person has accepted.
    Settings,
    /// What an offer's last result covered.
    Sent,
    /// The last search for its work on the person's branches.
    Arrival,
    /// The person's last check.
    Check,
    /// The last check of an agent.
    AgentCheck,
    /// The branch that was pushed for it.
    Pushed,
    /// The other workers' work that it builds on.
    Prerequisites,
    /// The values of its worker's variables.
    Variables,
    /// The results of an offer that it holds.
    Imported,
    /// The stamps of its work's files, at the last search for uncommitted ones.
    Stamps,
    /// The last comparison of its pushed branch with the remote's.
    Request,
    /// The text of the small files that were copied into it.
    Copied,
    /// The title and the text that the person has edited for its request.
    Description,
    /// The stamps of the untracked files that the setup command left.
    SetupOutput,
}

/// Whether one of a worktree's records has this file name, before its `.json`.
#[must_use]
pub fn is_worktree_record(stem: &str) -> bool {
    serde_json::from_value::<WorktreeRecordFile>(stem.into()).is_ok()
}

impl WorktreeRecordFile {
    const fn name(self) -> &'static str {
        match self {
            Self::Location => "location.json",
            Self::Origin => "origin.json",
            Self::Progress => "progress.json",
            Self::Branches => "branches.json",
            Self::Settings => "settings.json",
            Self::Sent => "sent.json",
            Self::Arrival => "arrival.json",
            Self::Check => "check.json",
            Self::AgentCheck => "agent-check.json",
            Self::Pushed => "pushed.json",
            Self::Prerequisites => "prerequisites.json",
            Self::Variables => "variables.json",
            Self::Imported => "imported.json",
            Self::Copied => "copied.json",
            Self::Description => "description.json",
            Self::SetupOutput => "setup-output.json",
            Self::Stamps => "stamps.json",
            Self::Request => "request.json",
        }
    }
}

/// The state of the repository when a worktree was created.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WorktreeOrigin {
    /// The commit that the worktree started from.
    pub(crate) base: String,
    /// The branch that it started from.
    #[serde(default)]
    pub(crate) branch: Option<String>,
    /// The branch that `--base` named, without its remote.
    #[serde(default)]
    pub(crate) requested_branch: Option<String>,
    /// The person's commit, if `base` has work that it lacks.
    #[serde(default)]
    pub(crate) trusted: Option<String>,
    /// Whether `base` is a snapshot of the person's uncommitted files.
    #[serde(default)]
    pub(crate) has_uncommitted: bool,
    /// What has happened since, which has its own file.
    #[serde(skip)]
    pub(crate) progress: WorktreeMergeProgress,
    /// The branches that existed. The keeper neither moves nor deletes them.
    pub(crate) branches: BTreeSet<String>,
    /// The commits of the person's branches and stashes, which stay private if a worker deletes those.
    #[serde(default)]
    pub(crate) tips: BTreeSet<String>,
    /// When it was created.
    #[serde(default)]
    pub(crate) spawned: Option<std::time::SystemTime>,
    /// The git filters and merge drivers that the person had configured.
    pub(crate) programs: GitProgramSettings,
    /// The person's other settings for reading and writing files.
    #[serde(default)]
    pub(crate) file_settings: BTreeMap<String, String>,
    /// The text of the repository's `info/attributes`.
    #[serde(default)]
    pub(crate) attributes: String,
    /// The hash of each script in the git folder that those programs name, if it exists. A worker can write there.
    #[serde(default)]
    pub(crate) scripts: BTreeMap<PathBuf, Option<String>>,
    /// The files copied into the worktree, each with a stamp that changes on a write.
    pub(crate) copied: BTreeMap<String, [i64; 4]>,
}

impl WorktreeOrigin {
    pub(crate) fn read_now(
        checkout: &GitCheckout,
        config: &GitConfig,
        base: String,
    ) -> io::Result<Self> {
        let git = checkout.git();
        Ok(Self {
            scripts: scripts::scripts_in_git_folder(checkout, config)
                .into_iter()
                .map(|file| {
                    let hash = hash(&file);
                    (file, hash)
                })
                .collect(),
            progress: WorktreeMergeProgress::from_base(&base),
            base,
            branch: git.branch_of("HEAD"),
            requested_branch: None,
            trusted: None,
            has_uncommitted: false,
            branches: git.branches()?.into_keys().collect(),
            tips: BTreeSet::new(),
            spawned: None,
            programs: config.programs(),
            file_settings: config.file_settings(checkout),
            attributes: read_text(&checkout.common.join("info/attributes")).unwrap_or_default(),
            copied: BTreeMap::new(),
        })
    }
}

impl WorktreeRegistry {
    /// Errors: a script in a repository's git folder has changed since one of its workers started.
    pub(crate) fn check_scripts(&self, checkout: &GitCheckout) -> io::Result<()> {
        let repo_locations =
            self.locations().filter(|(_, location)| location.checkout.common == checkout.common);
        let origins = repo_locations.filter_map(|(records, _)| {
            read::<WorktreeOrigin>(&records, WorktreeRecordFile::Origin)
        });
        let mut scripts = origins.flat_map(|origin| origin.scripts);
        let Some((file, _)) = scripts.find(|(file, recorded)| hash(file) != *recorded) else {
            return Ok(());
        };
        Err(io::Error::other(format!(
            "your git runs {}, which has changed since a worker started; restore it, or review it, merge the workers' branches with git and clean them with --force",
            file.display()
        )))
    }
}

pub(crate) fn read<T: DeserializeOwned>(records: &Path, file: WorktreeRecordFile) -> Option<T> {
    serde_json::from_slice(&fs::read(records.join(file.name())).ok()?).ok()
}

impl Worktree {
    /// Returns the private folder of its records, which is removed with it.
    #[must_use]
    pub fn records_folder(&self) -> PathBuf {
        self.all.records_folder(&self.id)
    }

    pub(crate) fn read<T: DeserializeOwned>(&self, file: WorktreeRecordFile) -> Option<T> {
        read(&self.records_folder(), file)
    }

    pub(crate) fn write(&self, file: WorktreeRecordFile, value: &impl Serialize) -> io::Result<()> {
        files::create_private_folders(&self.records_folder())
            .with_path("create", self.records_folder())?;
        files::replace(&self.records_folder().join(file.name()), &serde_json::to_vec(value)?)
    }

    pub(crate) fn remove_record(&self, file: WorktreeRecordFile) -> io::Result<()> {
        match fs::remove_file(self.records_folder().join(file.name())) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    pub(crate) fn record_location(&self) -> io::Result<()> {
        let location =
            WorktreeLocation { path: self.path.clone(), checkout: self.checkout.clone() };
        self.write(WorktreeRecordFile::Location, &location)
    }

    /// Records a new worktree's origin. A copy marks its entry in the repository as ours, and
    /// gives a home without the record the worktree's base.
    pub(crate) fn record_origin(&self, origin: &WorktreeOrigin) -> io::Result<()> {
        self.write(WorktreeRecordFile::Progress, &origin.progress)?;
        self.write(WorktreeRecordFile::Origin, origin)?;
        files::replace(&self.git_dir().join(MARK), &serde_json::to_vec(origin)?)
    }

    /// Whether we have finished creating its entry in the repository.
    pub(crate) fn has_creation_marker(&self) -> bool {
        self.git_dir().join(MARK).exists()
    }

    /// Reads its origin and its progress.
    pub(crate) fn origin(&self) -> io::Result<WorktreeOrigin> {
        self.require_checkout()?;
        let mut origin = self
            .read(WorktreeRecordFile::Origin)
            .map_or_else(|| self.create_missing_records(), Ok)?;
        origin.progress = self
            .read(WorktreeRecordFile::Progress)
            .unwrap_or_else(|| WorktreeMergeProgress::from_base(&origin.base));
        self.update_base(&mut origin.progress);
        Ok(origin)
    }

    /// Creates the records of a worktree that has none in this home.
    fn create_missing_records(&self) -> io::Result<WorktreeOrigin> {
        let config = GitConfig::read(&self.checkout)?;
        let now = |base| WorktreeOrigin::read_now(&self.checkout, &config, base);
        let origin =
            match self.read_old::<WorktreeOrigin>(MARK).filter(|old| is_object_id(&old.base)) {
                Some(WorktreeOrigin {
                    base, branch, has_uncommitted, branches, copied, ..
                }) => WorktreeOrigin { branch, has_uncommitted, branches, copied, ..now(base)? },
                None => {
                    now(self.checkout.git().run(["merge-base", "HEAD", &self.head_reference()])?)?
                }
            };
        files::create_private_folders(&self.records_folder())
            .with_path("create", self.records_folder())?;
        // Its keeper may still be creating it, and then writes the true origin.
        if !self.has_creation_marker()
            && self.read::<WorktreeLocation>(WorktreeRecordFile::Location).is_some()
        {
            return Ok(origin);
        }

        if self.read::<WorktreeMergeProgress>(WorktreeRecordFile::Progress).is_none()
            && let Some(progress) =
                self.read_old("messaging.progress.json").filter(WorktreeMergeProgress::has_only_ids)
        {
            self.write(WorktreeRecordFile::Progress, &progress)?;
        }
        if let Some(branches) = self.read_old::<BTreeMap<String, String>>("messaging.branches.json")
        {
            self.write(WorktreeRecordFile::Branches, &branches)?;
        }
        if let Some(sent) = self.read_old::<TaskPatchRange>("messaging.sent.json") {
            self.write(WorktreeRecordFile::Sent, &sent)?;
        }
        self.write(WorktreeRecordFile::Origin, &origin)?;
        self.record_location()?;
        Ok(origin)
    }

    fn read_old<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_str(&read_text(&self.git_dir().join(name))?).ok()
    }
}

/// The file in the repository's entry that has a copy of the origin.
const MARK: &str = "messaging.json";
