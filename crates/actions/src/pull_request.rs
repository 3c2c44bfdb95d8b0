//! Sends a worker's work out as a pull request, for every view: a plan with its question, and a run once it is answered.
//! Spec: §11 "Workers"

use std::io;

use messaging_core::peer_text::one_line;
use messaging_worker::{
    CheckObserver, CommittedPush, MergeError, PushFinding, PushOptions, PushPlan, PushedBranch,
    RequestDescription, ShownCommit, Worktree, abbreviate_list,
};
use serde::Serialize;

use crate::forge::{ForgePullRequest, ForgeRepository, NewPullRequest};
use crate::request_text::{self, TEXT_BYTES};
use crate::wording::count_with_noun;

/// How much of the commits' messages a question on one screen has.
const QUESTION_MESSAGE_UNITS: usize = 500;

/// A pull request that applies, and waits for the person's answer.
pub struct PendingPullRequest {
    pub push: PushPlan,
    /// The title and the text, if a request has to be opened. Escape them for a terminal.
    pub description: Option<RequestDescription>,
    worktree: Worktree,
    forge: Option<ForgeRepository>,
    is_draft: bool,
}

/// A pull request whose commits are final.
pub struct CommittedPullRequest {
    push: CommittedPush,
    /// What to open, and where.
    opening: Option<(ForgeRepository, RequestDescription)>,
    worktree: Worktree,
    is_draft: bool,
    commits: u64,
    merged: bool,
    base: String,
    conflicts: Vec<String>,
}

/// What a pull request has become.
#[derive(Clone, Debug, Serialize)]
pub struct PullRequestOutcome {
    #[serde(flatten)]
    pub branch: PushedBranch,
    /// The number of commits that were pushed now.
    pub commits: u64,
    /// Whether an earlier request has brought all the work to its base.
    pub merged: bool,
    /// The files in which the request conflicts with its base.
    pub conflicts: Vec<String>,
    pub warnings: Vec<String>,
}

impl PendingPullRequest {
    /// Plans the push. `report` is the worker's. Errors: as [`Worktree::plan_push`].
    pub fn plan(
        worktree: &Worktree,
        report: &str,
        mut options: PushOptions,
        is_draft: bool,
    ) -> Result<Self, MergeError> {
        let link =
            worktree.pushed_branch().filter(|pushed| pushed.opened).and_then(|pushed| pushed.url);
        // Commits that are pushed to a merged request reach nobody, so its state must be known.
        let earlier = link.as_deref().and_then(ForgeRepository::of_link);
        let earlier_request =
            earlier.map(|(forge, number)| forge.fetch_pull_request(number)).transpose()?;
        options.merged_head = earlier_request
            .as_ref()
            .filter(|request| request.is_merged())
            .map(|request| request.head.clone());

        let mut push_plan = worktree.plan_push(&options)?;
        let forge = ForgeRepository::for_request(push_plan.remotes());
        let is_open = push_plan.branch().opened
            && earlier_request.as_ref().is_some_and(ForgePullRequest::is_open);
        let forge_for_new_request =
            if is_open || push_plan.is_merged() { None } else { forge.as_ref() };
        let description = forge_for_new_request.map(|forge| {
            worktree.edited_description().unwrap_or_else(|| {
                let title = push_plan.first_subject().filter(|title| !title.is_empty());
                let template = push_plan.request_template(forge.is_gitlab());
                RequestDescription {
                    title: title.unwrap_or_else(|| push_plan.branch().branch),
                    text: request_text::compose(report, template.as_deref(), forge.is_gitlab()),
                }
            })
        });
        Ok(Self { push: push_plan, description, worktree: worktree.clone(), forge, is_draft })
    }

    /// Lets the person edit the title and the text, if a request has to be opened.
    ///
    /// Errors: the editor failed, the title is empty, or the text is too long.
    pub fn edit_description(&mut self) -> io::Result<()> {
        if let Some(description) = &mut self.description {
            *description = self.worktree.edit_description(description)?;
            if description.text.len() > TEXT_BYTES {
                return Err(io::Error::other(format!(
                    "the text has more than {TEXT_BYTES} bytes; shorten it with --edit"
                )));
            }
        }
        Ok(())
    }

    /// Whether running it would change nothing at the remote.
    #[must_use]
    pub fn has_nothing_new(&self) -> bool {
        self.push.commit_count() == 0 && self.description.is_none()
    }

    /// Says why only an answer in a terminal confirms it, if that is so.
    #[must_use]
    pub fn needs_terminal(&self) -> Option<String> {
        let scripts = &self.push.commits.changed_scripts;
        (!scripts.is_empty()).then(|| {
            format!("it changes what git runs: {}", one_line(&abbreviate_list(scripts), 400))
        })
    }

    /// Says what would be done, in one sentence.
    #[must_use]
    pub fn describe_action(&self) -> String {
        let PushedBranch { remote, branch, base, .. } = self.push.branch();
        let [head, base_remote] = self.push.remotes();
        let commit_count_text = count_with_noun(self.push.commit_count(), "commit");
        let push_sentence = format!(
            "Push {commit_count_text} to the branch {branch} of {remote} ({})",
            head.push_urls[1]
        );
        let base_description = if head.name == base_remote.name {
            base.clone()
        } else {
            format!("{base} of {} ({})", base_remote.name, base_remote.fetch_urls[1])
        };

        let kind = if self.is_draft { "draft pull request" } else { "pull request" };
        let action = match (&self.forge, &self.description) {
            (Some(forge), Some(_)) => {
                format!(
                    "{push_sentence}, and open a {kind} into {base} of {} with {}.",
                    forge.name(),
                    forge.program()
                )
            }
            (None, _) if self.is_draft => {
                format!(
                    "{push_sentence}, for a pull request into {base_description}. Only gh or glab can make that a draft."
                )
            }
            _ => format!("{push_sentence}, for a pull request into {base_description}."),
        };
        one_line(&action, 2_000)
    }

    /// Returns the question for a view that shows the worker's report and diff beside it. It must fit on one screen.
    #[must_use]
    pub fn question(&self) -> String {
        let describe_commit = |ShownCommit { message, author }| match author {
            Some(author) => format!("(by {author}) {message}"),
            None => message,
        };
        let commits: Vec<_> = self.push.shown_commits().into_iter().map(describe_commit).collect();
        let full_commit_list = one_line(&commits.join(" · "), usize::MAX);
        let truncated_commit_list = one_line(&full_commit_list, QUESTION_MESSAGE_UNITS);
        let files = self.push.shown_files();

        let mut sentences = vec![self.describe_action()];
        sentences
            .extend((!commits.is_empty()).then(|| format!("Commits: {truncated_commit_list}.")));
        sentences.extend(
            (truncated_commit_list != full_commit_list)
                .then(|| "That is cut: `messaging pr` shows all.".to_owned()),
        );
        sentences.extend(
            (!files.is_empty())
                .then(|| format!("Files: {}.", one_line(&abbreviate_list(&files), 300))),
        );
        sentences.extend(self.description.iter().map(|RequestDescription { title, .. }| {
            let source = match self.worktree.edited_description() {
                Some(_) => "the one that you edited",
                None => "the worker's reports, with any template",
            };
            format!("Title: {}. The text is {source}.", one_line(title, 200))
        }));
        [sentences, self.push.risk_warnings()].concat().join(" ")
    }

    /// Runs the commit hooks, and searches the result. The person must have confirmed the plan.
    ///
    /// Errors: as [`PushPlan::commit`].
    pub fn commit(self) -> Result<CommittedPullRequest, MergeError> {
        let Self { push, description, worktree, forge, is_draft } = self;
        let text = description
            .as_ref()
            .map(|RequestDescription { title, text }| format!("{title}\n{text}"));
        Ok(CommittedPullRequest {
            commits: push.commit_count(),
            merged: push.is_merged(),
            base: push.branch().base,
            conflicts: push.conflicts.clone(),
            push: push.commit(&text.unwrap_or_default())?,
            opening: forge.zip(description),
            worktree,
            is_draft,
        })
    }
}

impl CommittedPullRequest {
    /// Returns what the person must confirm in a terminal before it runs.
    #[must_use]
    pub fn findings(&self) -> &[PushFinding] {
        &self.push.findings
    }

    /// Says why it needs that answer, if it does.
    #[must_use]
    pub fn needs_terminal(&self) -> Option<String> {
        self.findings().first().map(|finding| format!("it may publish {}", finding.what))
    }

    /// Returns the warnings that the person was not `shown` with the plan.
    #[must_use]
    pub fn new_warnings(&self, shown: &[String]) -> Vec<String> {
        let warnings = self.push.warnings().iter().filter(|warning| !shown.contains(warning));
        warnings.cloned().chain(self.conflict_warning()).collect()
    }

    /// Says that the request conflicts, if it does.
    fn conflict_warning(&self) -> Option<String> {
        let conflicting_files = abbreviate_list(&self.conflicts);
        let sentence = format!("The request conflicts with {} in {conflicting_files}.", self.base);
        (!conflicting_files.is_empty()).then(|| one_line(&sentence, 600))
    }

    /// Checks, pushes, and opens the request.
    ///
    /// Errors: as [`CommittedPush::run`], or the request was not opened. A repeat continues.
    pub fn run(self, observer: &CheckObserver<'_>) -> Result<PullRequestOutcome, MergeError> {
        let Self { push, opening, worktree, is_draft, commits, merged, conflicts, .. } = self;
        let commit = push.commit().to_owned();
        let (mut branch, warnings) = push.run(opening.is_some(), observer)?;

        if let Some((forge, RequestDescription { title, text })) = &opening {
            let request = NewPullRequest {
                branch: &branch.branch,
                commit: &commit,
                base: &branch.base,
                title,
                text,
                is_draft,
            };
            let url = forge.open(&request).map_err(|error| {
                MergeError::Other(format!(
                    "{} is pushed, but its request is not open: {error}",
                    branch.branch
                ))
            })?;
            worktree.record_pull_request(&url)?;
            branch = PushedBranch { url: Some(url), opened: true, ..branch };
        }
        Ok(PullRequestOutcome { branch, commits, merged, conflicts, warnings })
    }
}

impl PullRequestOutcome {
    /// Returns what was done, and then the link, each safe for a terminal.
    #[must_use]
    pub fn summary_lines(&self) -> Vec<String> {
        let PushedBranch { remote, branch, base, url, .. } = &self.branch;
        let action_summary = match self.commits {
            _ if self.merged => {
                format!("its pull request is merged into {base}, and nothing is new since")
            }
            0 => format!("{remote}/{branch} has all the work"),
            count => format!("pushed {} to {remote}/{branch}", count_with_noun(count, "commit")),
        };
        [Some(&action_summary), url.as_ref()]
            .into_iter()
            .flatten()
            .map(|line| one_line(line, 2_000))
            .collect()
    }
}
