//! Reads a checkout's settings and references once, for all the workers of a list.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::Worktree;
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::config::GitConfig;
use crate::merge::detection::BranchTips;

/// What git has said about each checkout. It does not see later changes, so use it for one list.
#[derive(Default)]
pub struct RepositoryCache {
    branches: BTreeMap<PathBuf, BranchTips>,
    configs: BTreeMap<PathBuf, Option<GitConfig>>,
}

impl RepositoryCache {
    pub(crate) fn branches(&mut self, checkout: &GitCheckout) -> &BranchTips {
        self.branches.entry(checkout.folder.clone()).or_insert_with(|| BranchTips::of(checkout))
    }

    pub(crate) fn config(&mut self, checkout: &GitCheckout) -> Option<&GitConfig> {
        let entry = self.configs.entry(checkout.folder.clone());
        entry.or_insert_with(|| GitConfig::read(checkout).ok()).as_ref()
    }
}

impl Worktree {
    /// Returns its branch, if it is on one, and its commit. Usually that starts no git.
    pub(crate) fn branch_and_tip(
        &self,
        cache: &mut RepositoryCache,
    ) -> Option<(Option<String>, String)> {
        let mut read_from_cache = || {
            let head = read_text(&self.git_dir().join("HEAD"))?;
            let branch = head.trim_end().strip_prefix("ref: refs/heads/")?;
            let tip = cache.branches(&self.checkout).commit_of(&format!("refs/heads/{branch}"))?;
            Some((Some(branch.to_owned()), tip.clone()))
        };
        let git = self.checkout.git();
        read_from_cache().or_else(|| {
            Some((git.branch_of(&self.head_reference()), git.resolve(&self.head_reference())?))
        })
    }
}
