//! Asks the remotes what they have, and chooses the branches of a push.
//! Spec: §11 "Workers"

use std::io;

use crate::git::target::MergeTarget;
use crate::git::{GitRunner, is_object_id};
use crate::push::pushed::{PushRecord, PushedWork};
use crate::push::remote::RemoteBranches;
use crate::push::remote_choice::RemoteChoice;
use crate::{GitRemote, LockedWorktree, PushOptions, Worktree};

/// Where a push and its request go.
pub(crate) struct PushDestination {
    pub(crate) remotes: PushRemotes,
    /// The worktree's record, with the chosen branches.
    pub(crate) record: PushRecord,
    /// The base of the last push.
    pub(crate) earlier_base: String,
    pub(crate) base_tip: String,
}

/// The two remotes of a push, which are usually the same, and what they have.
pub(crate) struct PushRemotes {
    /// The one that takes the branch.
    pub(crate) head: GitRemote,
    /// The one that has the base.
    pub(crate) base: GitRemote,
    at_head: RemoteBranches,
    at_base: RemoteBranches,
}

impl PushRemotes {
    /// Lists the commits up to which the history is public. The remotes have named them, because a
    /// worker can move the tracking references.
    pub(crate) fn public_tips(&self) -> impl Iterator<Item = &String> {
        self.at_head.tips.union(&self.at_base.tips)
    }
}

impl LockedWorktree {
    /// Fetches the base and our branch, for the work up to `tip`.
    ///
    /// Errors: a remote cannot be read, the base is missing, or the branch is not ours to write.
    pub(crate) fn read_destination(
        &self,
        target: &MergeTarget,
        tip: &str,
        options: &PushOptions,
    ) -> io::Result<PushDestination> {
        let worktree = &self.worktree;
        worktree.checkout.check_no_links()?;
        let git = with_prompt_policy(target.git(), options.can_prompt);
        let choice = RemoteChoice::of(target)?;
        let mut record = record_for_remote(worktree.push_record(), &choice, options)?;
        let remotes = self.read_remotes(target, &git, &choice, &record, options)?;
        record.base_remote = Some(remotes.base.name.clone()).filter(|name| *name != record.remote);

        if worktree.update_record(&mut record, &remotes, &git, options.merged_head.as_deref())? {
            worktree.record_push(&record)?;
        }
        let earlier_base = record.base.clone();
        self.choose_base(&mut record, options, &remotes)?;
        if record.done.is_none() {
            self.choose_branch(&mut record, options, &remotes, tip)?;
        }

        let base_tip = remotes.base.fetch_branch(&git, &remotes.base.name, &record.base)?;
        Ok(PushDestination { remotes, record, earlier_base, base_tip })
    }

    fn read_remotes(
        &self,
        target: &MergeTarget,
        git: &GitRunner<'_>,
        choice: &RemoteChoice<'_>,
        record: &PushRecord,
        options: &PushOptions,
    ) -> io::Result<PushRemotes> {
        let head_remote = GitRemote::from_name(target, &record.remote)?;
        if head_remote.push_source.contains('\n') {
            return Err(io::Error::other(format!(
                "{} pushes to several addresses, whose branches cannot be checked",
                head_remote.name
            )));
        }
        let at_head = head_remote.branches(git, &head_remote.push_source)?;

        let requested_base = options.base.as_ref().or(self.origin.requested_branch.as_ref());
        let is_at_head = requested_base.is_some_and(|base| at_head.names.contains(base));
        let prefix = options.base.as_ref().and_then(|base| Some(base.split_once('/')?.0));
        let name = match prefix.filter(|name| !is_at_head && choice.has(name)) {
            _ if record.done.is_some() && !options.names_other_branch(record) => {
                record.base_remote.clone().filter(|name| choice.has(name))
            }
            Some(name) => Some(name.to_owned()),
            None => choice.pull_request_remote(
                requested_base.or(at_head.default.as_ref()).map(String::as_str),
            )?,
        };

        if let Some(name) = name.filter(|name| *name != head_remote.name) {
            let base = GitRemote::from_name(target, &name)?;
            let at_base = base.branches(git, &name)?;
            // A request that is stacked on a fork's branch stays in the fork.
            let is_stacked =
                is_at_head && requested_base.is_some_and(|base| !at_base.names.contains(base));
            if !is_stacked || record.done.is_some() {
                return Ok(PushRemotes { head: head_remote, base, at_head, at_base });
            }
        }
        let at_base = if head_remote.push_source == head_remote.name {
            at_head.clone()
        } else {
            head_remote.branches(git, &head_remote.name)?
        };
        Ok(PushRemotes { base: head_remote.clone(), head: head_remote, at_head, at_base })
    }

    /// Sets the record's base. Another branch than the last starts another request.
    fn choose_base(
        &self,
        record: &mut PushRecord,
        options: &PushOptions,
        PushRemotes { base: remote, at_base, .. }: &PushRemotes,
    ) -> io::Result<()> {
        if options.names_other_branch(record) {
            *record = PushRecord {
                remote: record.remote.clone(),
                base_remote: record.base_remote.take(),
                base: record.base.clone(),
                merged: record.merged.take(),
                ..PushRecord::default()
            };
        }

        let remote = &remote.name;
        let exists = |branch: &String| at_base.names.contains(branch);
        let defaults = [
            Some(record.base.clone()),
            self.origin.requested_branch.clone(),
            at_base.default.clone(),
            self.origin.branch.clone(),
        ];
        let Some(base) =
            options.base.clone().or_else(|| defaults.into_iter().flatten().find(exists))
        else {
            return refuse(format!(
                "{remote} has no default branch; push one, or name one with --base"
            ));
        };

        let without_remote = base.strip_prefix(&format!("{remote}/")).map(str::to_owned);
        match [base.clone()].into_iter().chain(without_remote).find(exists) {
            Some(found) => record.base = found,
            None => return refuse(format!("{remote} has no branch {base}")),
        }
        Ok(())
    }

    /// Sets the record's branch to one that the remote lacks.
    fn choose_branch(
        &self,
        record: &mut PushRecord,
        options: &PushOptions,
        remotes: &PushRemotes,
        tip: &str,
    ) -> io::Result<()> {
        // One remote has one tracking reference for a name, whichever address has the branch.
        let is_taken = |branch: &String| {
            remotes.at_head.names.contains(branch)
                || (record.base_remote.is_none() && remotes.at_base.names.contains(branch))
        };
        let id = &self.worktree.id;
        let numbered_names = (2..).map(|number| format!("{id}-{number}"));
        let is_unused =
            |name: &String| !is_taken(name) && (record.merged.is_none() || *name != record.branch);
        let previous_name = Some(record.branch.clone()).filter(|name| !name.is_empty());
        let mut names = previous_name.into_iter().chain([id.clone()]).chain(numbered_names);
        let branch = options.branch.clone().or_else(|| names.find(is_unused)).unwrap_or_default();

        let git = self.worktree.checkout.git();
        let is_valid = git.run(["check-ref-format", &format!("refs/heads/{branch}")]).is_ok();
        if !is_valid || branch.starts_with('-') || branch.starts_with("refs/") || branch == "HEAD" {
            return refuse(format!("\"{branch}\" is not a valid name for a branch"));
        }
        if branch == record.base {
            return refuse(format!("{branch} is the base branch; name a new one with --branch"));
        }
        if is_taken(&branch) {
            return refuse(format!(
                "{} already has a branch {branch}, which is not for this work; name a new one with --branch",
                record.remote
            ));
        }

        if !record.is_merged_up_to(tip) {
            record.branch = branch;
            record.url = None;
        }
        Ok(())
    }
}

/// Returns the record for the remote that takes the push. Pushed work keeps its remote.
fn record_for_remote(
    recorded: Option<PushRecord>,
    choice: &RemoteChoice<'_>,
    options: &PushOptions,
) -> io::Result<PushRecord> {
    let recorded = recorded.unwrap_or_default();
    let is_pushed =
        (recorded.done.is_some() || recorded.merged.is_some()) && choice.has(&recorded.remote);
    let previous_remote = is_pushed.then_some(recorded.remote.as_str());
    let remote = choice.push_remote(options.remote.as_deref().or(previous_remote))?;

    if remote == recorded.remote {
        Ok(recorded)
    } else if is_pushed && recorded.done.is_some() && options.branch.is_none() {
        refuse(format!(
            "its work is pushed to {}/{}; to start another request at {remote}, also name a branch with --branch",
            recorded.remote, recorded.branch
        ))
    } else {
        Ok(PushRecord { remote, merged: recorded.merged, ..PushRecord::default() })
    }
}

fn refuse<T>(why: String) -> io::Result<T> {
    Err(io::Error::other(why))
}

impl Worktree {
    /// Fetches our branch, and finds out what became of it. Returns whether its request has ended,
    /// so that later work needs another.
    fn update_record(
        &self,
        record: &mut PushRecord,
        PushRemotes { head, base, at_head, at_base }: &PushRemotes,
        git: &GitRunner<'_>,
        merged_head: Option<&str>,
    ) -> io::Result<bool> {
        let fetch = |remote: &GitRemote, listed: &RemoteBranches, source: &str, branch: &str| {
            listed
                .names
                .contains(branch)
                .then(|| remote.fetch_branch(git, source, branch))
                .transpose()
        };
        let latest = fetch(head, at_head, &head.push_source, &record.branch)?;
        let is_on_remote = |work: &PushedWork| {
            latest.as_ref().is_some_and(|latest| git.is_ancestor(&work.commit, latest))
        };
        record.done = record.attempted.take().filter(is_on_remote).or(record.done.take());
        let Some(last_push) = record.done.clone() else { return Ok(false) };

        let work_ranges = [
            record.remote_work_ranges(&last_push.tip, git),
            vec![[last_push.start.clone(), last_push.tip.clone()]],
        ]
        .concat();
        let is_in_base = fetch(base, at_base, &base.name, &record.base)?.is_some_and(|base| {
            work_ranges.iter().any(|[before, after]| self.is_work_in([before, after], &base))
        });
        // A reviewer may have edited the work, and the branch may be deleted.
        let is_in_request = |head: &str| {
            let has_head = || {
                git.resolve(&format!("{head}^{{commit}}")).is_some()
                    || base.fetch(git, &base.name, head).is_ok()
            };
            is_object_id(head) && has_head() && git.is_ancestor(&last_push.commit, head)
        };
        // Somebody may have replaced the branch with other work.
        let is_on_branch = latest
            .is_some_and(|latest| self.is_work_in([&last_push.onto, &last_push.commit], &latest));
        if is_in_base || merged_head.is_some_and(is_in_request) {
            record.merged = Some(last_push);
        } else if merged_head.is_none() && is_on_branch {
            return Ok(false);
        }

        record.done = None;
        record.is_opened = false;
        Ok(true)
    }
}

/// Lets git ask for a password only if the person is at its terminal. Otherwise a stalled transfer ends.
pub(crate) fn with_prompt_policy(git: GitRunner<'static>, can_prompt: bool) -> GitRunner<'static> {
    if can_prompt {
        git.in_foreground().with_variable("GIT_TERMINAL_PROMPT", "1")
    } else {
        git.in_foreground()
            .with_variable("SSH_ASKPASS_REQUIRE", "force")
            .with_setting("http.lowSpeedLimit", "1")
            .with_setting("http.lowSpeedTime", "120")
    }
}
