//! Builds a worker's work on a remote's branch, and pushes it to a branch of its own.
//! Spec: §11 "Workers"
//!
//! The commits start from what the remote has, so the person's unpushed commits stay private.

use std::collections::BTreeSet;
use std::io;

use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use messaging_runtime::files;

use crate::attributes::TreeAttributes;
use crate::changes::{self, GitFileChange};
use crate::check::CheckObserver;
use crate::fast_forward::MergeLock;
use crate::git::{GitRunner, is_object_id};
use crate::plan::PlanPurpose;
use crate::pushed::{PushRecord, PushedWork};
use crate::remote::RemoteBranches;
use crate::stage::StageCheckout;
use crate::{
    GitRemote, MergeError, MergeOptions, MergePlan, PushedBranch, Worktree, abbreviate_list, mirror,
};

/// Where and how to push.
#[derive(Clone, Debug, Default)]
pub struct PushOptions {
    /// The branch to create. By default it has the worktree's name.
    pub branch: Option<String>,
    /// The branch that the work is meant for. By default it is the remote's own default.
    pub base: Option<String>,
    /// How to make the commits.
    pub commits: MergeOptions,
    /// Whether git may ask for a password on the terminal.
    pub can_prompt: bool,
    /// The last commit of the earlier pull request, if the forge says that it is merged.
    pub merged_head: Option<String>,
}

/// A push that is known to apply. The worktree is locked until this is dropped.
pub struct PushPlan {
    /// The new commits, with their warnings and programs.
    pub commits: MergePlan,
    /// The remote.
    pub remote: GitRemote,
    record: PushRecord,
    /// What the branch will have. Its commit is still that of the branch.
    work: PushedWork,
    can_prompt: bool,
}

impl Worktree {
    /// Commits the worktree's files, fetches from the remote, and plans the commits that its branch lacks.
    ///
    /// Errors: the remote cannot be read, the branch is not ours, there is no work, or a conflict.
    pub fn plan_push(
        &self,
        remote: GitRemote,
        options: PushOptions,
    ) -> Result<PushPlan, MergeError> {
        let mut plan =
            self.begin_plan(self.checkout.clone(), options.commits.clone(), PlanPurpose::Push)?;
        self.checkout.check_no_links()?;
        let git = for_network(plan.target.git(), options.can_prompt);
        let branches = remote.branches(&git)?;
        let mut record =
            self.push_record().filter(|record| record.remote == remote.name).unwrap_or_default();
        record.remote.clone_from(&remote.name);
        let has_ended = self.update_record(
            &mut record,
            &remote,
            &git,
            &branches,
            options.merged_head.as_deref(),
        )?;
        if has_ended {
            self.record_push(&record)?;
        }
        let earlier_base = record.base.clone();
        choose_branches(&mut record, &options, &plan, &branches)?;

        let base_tip = remote.fetch_branch(&git, &remote.name, &record.base)?;
        plan.require_prerequisites(&base_tip)?;
        plan.into.clone_from(&record.branch);
        let start = plan.start.clone();
        // An earlier request has brought the first part of the work.
        if let Some(merged) = record.merged.as_ref().filter(|merged| merged.start == start) {
            plan.start.clone_from(&merged.tip);
        }

        let (branch, onto) = match &record.done {
            None => (&record.base, base_tip),
            // A stacked request moves on only after the one below it is merged.
            Some(done)
                if record.base != earlier_base
                    && !self.is_work_in(
                        [&git.fork_point(&done.onto, &base_tip), &done.onto],
                        &base_tip,
                    ) =>
            {
                let why = format!(
                    "{} was built on {earlier_base}, whose work {} lacks; name a new branch with --branch",
                    record.branch, record.base
                );
                return Err(MergeError::Other(why));
            }
            Some(done) if done.start == start && record.base == earlier_base => {
                (&record.branch, done.onto.clone())
            }
            Some(done)
                if self.is_work_in([&done.start, &done.tip], &start)
                    || !plan.claimed.origin.progress.merges.is_empty() =>
            {
                return Err(MergeError::Other(
                    "its work is also merged into your own branch; push that branch instead"
                        .to_owned(),
                ));
            }
            Some(_) => (&record.branch, base_tip),
        };
        plan.reference = remote.tracking_reference(branch);
        plan.ours = git.run(["rev-parse", "--verify", &plan.reference])?;
        let mut work = PushedWork {
            tree: plan.trial_merge_all(&onto)?,
            tip: plan.tip.clone(),
            commit: plan.ours.clone(),
            foreign: BTreeSet::new(),
            start,
            onto,
        };

        let tree = match &record.done {
            Some(done) => updated_tree(&mut plan, done, &mut work)?,
            None => work.tree.clone(),
        };
        plan.choose_commits(tree)?;
        if plan.steps.is_empty() && record.done.is_none() && record.merged.is_none() {
            let why = format!(
                "it has no work to push: none at all, or all of it is in {} or your own branch",
                record.base
            );
            return Err(MergeError::Other(why));
        }
        if !plan.steps.is_empty() {
            plan.warn_of_missing_start(&work.onto);
            plan.find_push_warnings()?;
        }
        Ok(PushPlan { commits: plan, remote, record, work, can_prompt: options.can_prompt })
    }

    /// Fetches our branch, and finds out what became of it. Returns whether its request has ended,
    /// so that later work needs another.
    fn update_record(
        &self,
        record: &mut PushRecord,
        remote: &GitRemote,
        git: &GitRunner<'_>,
        branches: &RemoteBranches,
        merged_head: Option<&str>,
    ) -> io::Result<bool> {
        let fetch = |names: &BTreeSet<String>, source: &str, branch: &str| {
            names.contains(branch).then(|| remote.fetch_branch(git, source, branch)).transpose()
        };
        let latest = fetch(&branches.at_push_url, remote.push_source(), &record.branch)?;
        let is_there = |work: &PushedWork| {
            latest.as_ref().is_some_and(|latest| git.is_ancestor(&work.commit, latest))
        };
        record.done = record.attempted.take().filter(is_there).or(record.done.take());
        let Some(done) = record.done.clone() else { return Ok(false) };

        let forms = [record.forms_of(&done.tip, git), vec![[done.start.clone(), done.tip.clone()]]]
            .concat();
        let is_in_base = fetch(&branches.names, &remote.name, &record.base)?.is_some_and(|base| {
            forms.iter().any(|[before, after]| self.is_work_in([before, after], &base))
        });
        // A reviewer may have edited the work, and the branch may be deleted.
        let is_in_request = |head: &str| {
            let has_head = || {
                git.resolve(&format!("{head}^{{commit}}")).is_some()
                    || remote.fetch(git, &remote.name, head).is_ok()
            };
            is_object_id(head) && has_head() && git.is_ancestor(&done.commit, head)
        };
        // Somebody may have replaced the branch with other work.
        let is_on_branch =
            latest.is_some_and(|latest| self.is_work_in([&done.onto, &done.commit], &latest));
        if is_in_base || merged_head.is_some_and(is_in_request) {
            record.merged = Some(done);
        } else if merged_head.is_none() && is_on_branch {
            return Ok(false);
        }

        record.done = None;
        record.is_opened = false;
        Ok(true)
    }
}

/// Lets git ask for a password only if the person is at its terminal. Otherwise a stalled transfer ends.
fn for_network(git: GitRunner<'static>, can_prompt: bool) -> GitRunner<'static> {
    match can_prompt {
        true => git.in_foreground().with_variable("GIT_TERMINAL_PROMPT", "1"),
        false => git
            .in_foreground()
            .with_variable("SSH_ASKPASS_REQUIRE", "force")
            .with_setting("http.lowSpeedLimit", "1")
            .with_setting("http.lowSpeedTime", "120"),
    }
}

/// Sets the record's branch and base. Errors: the base is missing, or the branch is not ours to write.
fn choose_branches(
    record: &mut PushRecord,
    options: &PushOptions,
    plan: &MergePlan,
    branches: &RemoteBranches,
) -> io::Result<()> {
    let refuse = |why: String| Err(io::Error::other(why));
    let remote = record.remote.clone();
    let origin = &plan.claimed.origin;
    let exists = |branch: &String| branches.names.contains(branch);
    let is_taken = |branch: &String| exists(branch) || branches.at_push_url.contains(branch);
    if options.branch.as_ref().is_some_and(|branch| *branch != record.branch) {
        *record = PushRecord {
            remote: remote.clone(),
            base: record.base.clone(),
            merged: record.merged.take(),
            ..PushRecord::default()
        };
    }

    let defaults = [
        Some(record.base.clone()),
        origin.requested_branch.clone(),
        branches.default.clone(),
        origin.branch.clone(),
    ];
    let base = match options.base.clone().or_else(|| defaults.into_iter().flatten().find(exists)) {
        Some(base) if exists(&base) => base,
        Some(base) => {
            match base.strip_prefix(&format!("{remote}/")).map(str::to_owned).filter(exists) {
                Some(base) => base,
                None => return refuse(format!("{remote} has no branch {base}")),
            }
        }
        None => {
            return refuse(format!(
                "{remote} has no default branch; push one, or name one with --base"
            ));
        }
    };
    if record.done.is_some() {
        record.base = base;
        return Ok(());
    }

    let id = &plan.claimed.worktree.id;
    let numbered = (2..).map(|number| format!("{id}-{number}"));
    let is_unused =
        |name: &String| !is_taken(name) && (record.merged.is_none() || *name != record.branch);
    let names =
        Some(record.branch.clone()).filter(|name| !name.is_empty()).into_iter().chain([id.clone()]);
    let branch = options
        .branch
        .clone()
        .or_else(|| names.chain(numbered).find(is_unused))
        .unwrap_or_default();

    let is_valid =
        plan.target.git().run(["check-ref-format", &format!("refs/heads/{branch}")]).is_ok();
    if !is_valid || branch.starts_with('-') || branch.starts_with("refs/") || branch == "HEAD" {
        return refuse(format!("\"{branch}\" is not a valid name for a branch"));
    }
    if branch == base {
        return refuse(format!("{branch} is the base branch; name a new one with --branch"));
    }
    if is_taken(&branch) {
        return refuse(format!(
            "{remote} already has a branch {branch}, which is not for this work; name a new one with --branch"
        ));
    }
    if !record.is_merged_up_to(&plan.tip) {
        record.branch = branch;
        record.url = None;
    }
    record.base = base;
    Ok(())
}

/// Returns the tree of the pushed branch with the changes since the last push, and with those of its reviewers.
fn updated_tree(
    plan: &mut MergePlan,
    done: &PushedWork,
    work: &mut PushedWork,
) -> Result<String, MergeError> {
    let git = plan.target.git();
    plan.included = Some(done.tip.clone());
    plan.merged_parent = (work.onto != done.onto && !git.is_ancestor(&work.onto, &plan.ours))
        .then(|| work.onto.clone());
    work.foreign.clone_from(&done.foreign);
    work.foreign
        .extend(changes::between(&git, &done.commit, &plan.ours)?.iter().map(GitFileChange::name));

    // A file that only hooks have changed is replaced whole, because merging a reformatted file conflicts.
    let edited = BTreeSet::from_iter(
        changes::between(&git, &done.tree, &work.tree)?.into_iter().map(|change| change.path),
    );
    let mut fixes = changes::between(&git, &done.tree, &plan.ours)?;
    fixes.retain(|fix| edited.contains(&fix.path) && !work.foreign.contains(&fix.name()));
    let earlier = changes::overlay(&git, &done.tree, &fixes)?;

    plan.target.try_merge(&earlier, &plan.ours, &work.tree)?.map_err(|names| {
        MergeError::Other(format!(
            "its new work conflicts with other people's commits on {} in {}; ask the worker for the same change, or start another request with --branch",
            plan.into,
            abbreviate_list(&names)
        ))
    })
}

impl PushPlan {
    /// Returns the branch, and its request if it has one.
    #[must_use]
    pub fn branch(&self) -> PushedBranch {
        self.record.summary()
    }

    /// Whether a request of this work was merged, and nothing is new since.
    #[must_use]
    pub fn is_merged(&self) -> bool {
        self.record.done.is_none() && self.commits.steps.is_empty()
    }

    /// Returns the subject of each new commit, safe for a terminal.
    #[must_use]
    pub fn subjects(&self) -> Vec<String> {
        let subject = |message: &str| {
            one_line(&secrets::redact(message.trim().lines().next().unwrap_or_default()), 200)
        };
        self.commits.steps.iter().map(|step| subject(&step.text.message)).collect()
    }

    /// Returns the subject of the first commit on the branch, if it was pushed before.
    #[must_use]
    pub fn first_pushed_subject(&self) -> Option<String> {
        let done = self.record.done.as_ref()?;
        let list = [
            "rev-list",
            "--first-parent",
            "--no-commit-header",
            "--format=%s",
            &done.commit,
            "--not",
            &done.onto,
        ];
        self.commits
            .target
            .git()
            .run(list)
            .ok()?
            .lines()
            .last()
            .map(|subject| one_line(&secrets::redact(subject), 200))
    }

    /// Returns terminal-safe sentences about the programs that would run, and then the warnings.
    #[must_use]
    pub fn risks(&self) -> Vec<String> {
        self.commits.risks()
    }

    /// Creates the commits, checks them, and pushes them. The person must have confirmed the [risks](Self::risks).
    /// With `needs_opening` the work waits for the person until its [request is recorded](Worktree::record_pull_request).
    /// Returns the branch and the warnings.
    ///
    /// Errors: a hook, the check or the remote refused.
    pub fn run(
        mut self,
        needs_opening: bool,
        observer: &CheckObserver<'_>,
    ) -> Result<(PushedBranch, Vec<String>), MergeError> {
        let worktree = self.commits.claimed.worktree.clone();
        let lock = || MergeLock::acquire(&worktree.all, &worktree.checkout);
        if !self.commits.steps.is_empty() {
            self.commits.run_commit_hooks(&lock()?)?;
            self.work.commit = self.commits.create_checked_commits(observer)?;
        }

        self.record.needs_opening = needs_opening;
        self.record.is_opened &= !needs_opening;
        if self.work.commit != self.commits.ours {
            self.record.attempted = Some(self.work.clone());
            worktree.record_push(&self.record)?;
            let link = self.push(&lock()?)?;
            if !self.record.is_opened {
                self.record.url = link.or(self.record.url);
            }
            worktree.tell_dependents(&self.work.tip, [&self.work.onto, &self.work.commit])?;
        } else if self.record.done.is_none() {
            return Ok((self.record.summary(), self.commits.warnings));
        }

        self.record.attempted = None;
        self.record.done = Some(self.work);
        worktree.record_push(&self.record)?;
        Ok((self.record.summary(), self.commits.warnings))
    }

    /// Pushes the commit, from the stage if a hook may test its files. Returns the remote's link.
    fn push(&self, _lock: &MergeLock) -> io::Result<Option<String>> {
        let Self { commits: plan, remote, .. } = self;
        let MergePlan { target, into: branch, .. } = plan;
        let commit = &self.work.commit;
        // With the variables of our own git, Git LFS would take another folder for a local remote's.
        let folder = files::private_temporary_folder(
            crate::SCRATCH_PREFIX,
            &plan.claimed.worktree.records(),
        )?;
        mirror::write(&folder.path().join(".git"), target, branch, commit)?;
        let own = for_network(GitRunner::at(folder.path()), self.can_prompt);

        // Git LFS sends its files from a hook, which may be skipped or missing.
        let paths = Vec::from_iter(plan.changes.iter().map(|change| change.path.as_path()));
        if target.programs.keys().any(|key| key.starts_with("filter.lfs."))
            && TreeAttributes::of(&own, commit, &paths)?
                .values("filter")?
                .values()
                .any(|filter| filter == "lfs")
        {
            let sent = own.capture(["lfs", "push", &remote.name, commit]);
            sent.map_err(|error| remote.error("send the Git LFS files to", &error))?;
        }

        let hooks = plan.own_hooks();
        let git = match !plan.hooks.is_empty() && hooks.guard_push() {
            true => {
                let stage = StageCheckout::prepare(&plan.claimed.worktree, target, branch, commit)?;
                for_network(stage.git_with_hooks(&hooks)?, self.can_prompt)
            }
            false => own,
        };
        let link = remote.push(&git, commit, branch)?;
        target.checkout.reference_git()?.run([
            "update-ref",
            "--no-deref",
            &remote.tracking_reference(branch),
            commit,
        ])?;
        Ok(link)
    }
}
