//! Records the result of a check, and says whether it still counts.
//! Spec: §11 "Workers"

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::check::CHECK_KEY;
use crate::check::stage::{self, KEEP_KEY};
use crate::create::setup::SETUP_KEY;
use crate::git::config::GitConfig;
use crate::records::WorktreeRecordFile;
use crate::{RepositoryCache, Worktree};

/// How the last check relates to the work as it is now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckState {
    /// It passed for what a merge would produce now.
    Passed,
    /// It failed, and neither the work nor its destination has changed.
    Failed,
    /// The work, the branch or the command has changed since.
    OutOfDate,
}

impl CheckState {
    /// Returns the words that every view shows.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::OutOfDate => "out of date",
        }
    }
}

/// The result of one check.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckOutcome {
    /// Whether the setup command and the check both exited with 0.
    pub passed: bool,
    /// The command line.
    pub command: String,
    /// The tree that it ran on.
    pub tree: String,
    /// The end of the output. The worker's code wrote it.
    pub output: String,
    /// Whether the command was that of `messaging.check`, so that a merge takes this result.
    pub counts: bool,
}

/// What a check is about.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CheckSubject {
    pub(crate) setup: Option<String>,
    /// The folders that stayed from earlier checks.
    #[serde(default)]
    pub(crate) keep: Vec<String>,
    /// The worker's commit.
    pub(crate) tip: String,
    /// The commit that the work was put on.
    pub(crate) onto: String,
    /// The reference at which `onto` was found.
    pub(crate) reference: String,
    /// Whether the work was on a branch of its own. Earlier versions put it on the destination,
    /// where a tool that tests only what differs from that branch tested nothing.
    #[serde(default)]
    pub(crate) is_on_own_branch: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct CheckRecord {
    pub(crate) subject: CheckSubject,
    pub(crate) outcome: CheckOutcome,
}

impl CheckRecord {
    /// Whether it ran as a check with these settings would now.
    pub(crate) fn has_same_settings(
        &self,
        command: &str,
        setup: Option<&String>,
        keep: &[String],
    ) -> bool {
        let Self { subject, outcome } = self;
        outcome.command == command
            && subject.setup.as_ref() == setup
            && subject.keep == keep
            && (subject.is_on_own_branch || !outcome.passed)
    }
}

impl Worktree {
    /// Returns the state of the last check that counts for the caller, with its result. It reads every file.
    #[must_use]
    pub fn last_check(&self, cwd: &Path, is_agent: bool) -> Option<(CheckState, CheckOutcome)> {
        self.forget_file_stamps();
        self.last_check_cached(cwd, is_agent, &mut RepositoryCache::default())
    }

    /// Does the same as [`last_check`](Self::last_check) for a list. It looks for edits only in the work's own files.
    pub fn last_check_cached(
        &self,
        cwd: &Path,
        is_agent: bool,
        cache: &mut RepositoryCache,
    ) -> Option<(CheckState, CheckOutcome)> {
        let mut records = self.check_records(is_agent).peekable();
        records.peek()?;
        let config = cache.config(&self.checkout)?;
        let command = configured_command(config, CHECK_KEY)?;
        let setup = configured_command(config, SETUP_KEY);
        let kept_folders = stage::folder_names(config.values(KEEP_KEY));

        let checkout = self.target_checkout(cwd);
        let tip = self.branch_and_tip(cache).map(|(_, tip)| tip);
        let evaluate_record = |record: CheckRecord| {
            let CheckRecord { subject, outcome } = &record;
            // A pass on a remote's branch says nothing about a merge into another commit.
            let reference = if outcome.passed { "HEAD" } else { &subject.reference };
            let is_current = record.has_same_settings(&command, setup.as_ref(), &kept_folders)
                && tip.as_ref() == Some(&subject.tip)
                && cache.branches(&checkout).commit_of(reference) == Some(&subject.onto)
                && !self.has_edited_work(&subject.tip);
            match (is_current, outcome.passed) {
                (false, _) => (CheckState::OutOfDate, record.outcome),
                (true, true) => (CheckState::Passed, record.outcome),
                (true, false) => (CheckState::Failed, record.outcome),
            }
        };
        records.map(evaluate_record).min_by_key(|(state, _)| *state == CheckState::OutOfDate)
    }

    /// Returns the remote's branch, as `REMOTE/BRANCH`, if the last check ran on one and failed.
    #[must_use]
    pub fn remote_of_failed_check(&self, is_agent: bool) -> Option<String> {
        let record = self.check_records(is_agent).next().filter(|last| !last.outcome.passed)?;
        record.subject.reference.strip_prefix("refs/remotes/").map(str::to_owned)
    }

    /// Whether the person has set a check.
    #[must_use]
    pub fn has_check(&self) -> bool {
        GitConfig::read(&self.checkout)
            .is_ok_and(|config| configured_command(&config, CHECK_KEY).is_some())
    }

    /// Reads the results that count for a caller. An agent's own comes first.
    pub(crate) fn check_records(&self, is_agent: bool) -> impl Iterator<Item = CheckRecord> {
        let files = is_agent.then_some(WorktreeRecordFile::AgentCheck).into_iter();
        files.chain([WorktreeRecordFile::Check]).filter_map(|file| self.read(file))
    }

    /// Replaces a caller's last result, or with `None` removes it.
    pub(crate) fn record_check(
        &self,
        is_agent: bool,
        record: Option<CheckRecord>,
    ) -> io::Result<()> {
        let file =
            if is_agent { WorktreeRecordFile::AgentCheck } else { WorktreeRecordFile::Check };
        match record {
            // The work may have been discarded meanwhile.
            _ if !self.records_folder().exists() => Ok(()),
            Some(record) => self.write(file, &record),
            None => self.remove_record(file),
        }
    }
}

fn configured_command(config: &GitConfig, key: &str) -> Option<String> {
    config.find(key).map(|setting| setting.value.clone()).filter(|line| !line.trim().is_empty())
}
