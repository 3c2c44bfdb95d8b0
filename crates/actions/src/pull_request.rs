//! Sends a worker's work out as a pull request, for every view: a plan with its question, and a run once it is answered.
//! Spec: §11 "Workers"

use messaging_core::peer_text::{one_line, terminal_safe};
use messaging_core::{output, secrets};
use messaging_worker::{
    CheckObserver, MergeError, PushOptions, PushPlan, PushedBranch, Worktree, abbreviate_list,
    suggested_subject,
};
use serde::Serialize;

use crate::forge::{ForgePullRequest, ForgeRepository, NewPullRequest};
use crate::wording::count_with_noun;

/// The most bytes of a report that become the text. GitHub accepts 65,536 characters.
const TEXT_BYTES: usize = 60_000;
/// What a report has in the place of a credential.
const REDACTED: &str = "[redacted";

/// A pull request that applies, and waits for the person's answer.
pub struct PendingPullRequest {
    pub push: PushPlan,
    /// The title, and the text in a form that is safe for a terminal, if a request has to be opened.
    pub description: Option<(String, String)>,
    worktree: Worktree,
    forge: Option<ForgeRepository>,
    is_draft: bool,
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
    pub warnings: Vec<String>,
}

impl PendingPullRequest {
    /// Plans the push. `report` is the worker's. Errors: as [`Worktree::remote`] and [`Worktree::plan_push`].
    pub fn plan(
        worktree: &Worktree,
        report: &str,
        mut options: PushOptions,
        is_draft: bool,
    ) -> Result<Self, MergeError> {
        let remote = worktree.remote()?;
        let forge = ForgeRepository::find(&remote);
        let earlier =
            worktree.pushed_branch().map(|(pushed, _)| pushed).filter(|pushed| pushed.opened);
        let number = earlier.as_ref().and_then(|pushed| pushed.url.as_ref()?.rsplit('/').next());
        // Commits that are pushed to a merged request reach nobody, so its state must be known.
        let earlier =
            forge.as_ref().zip(number).map(|(forge, number)| forge.view(number)).transpose()?;
        options.merged_head = earlier
            .as_ref()
            .filter(|request| request.is_merged())
            .map(|request| request.head.clone());

        let push = worktree.plan_push(remote, options)?;
        let is_open =
            push.branch().opened && earlier.as_ref().is_some_and(ForgePullRequest::is_open);
        let needs_opening = forge.is_some() && !is_open && !push.is_merged();
        let description = needs_opening.then(|| {
            let title = push.first_pushed_subject().or_else(|| push.subjects().into_iter().next());
            let title =
                title.filter(|title| !title.is_empty()).unwrap_or_else(|| push.branch().branch);
            (title, text_of(report))
        });
        Ok(Self { push, description, worktree: worktree.clone(), forge, is_draft })
    }

    /// Whether running it would change nothing at the remote.
    #[must_use]
    pub fn has_nothing_new(&self) -> bool {
        self.push.subjects().is_empty() && self.description.is_none()
    }

    /// Says why only an answer in a terminal confirms it, if that is so.
    #[must_use]
    pub fn needs_terminal(&self) -> Option<String> {
        let commits = &self.push.commits;
        if let Some(what) =
            commits.private_content.or(self.report_has_credential().then_some("a credential"))
        {
            return Some(format!("it may publish {what}"));
        }
        let scripts = &commits.changed_scripts;
        (!scripts.is_empty()).then(|| {
            format!("it changes what git runs: {}", one_line(&abbreviate_list(scripts), 400))
        })
    }

    fn report_has_credential(&self) -> bool {
        // A redaction may have missed a part, such as a key's other lines.
        let is_suspect = |text: &str| secrets::find(text).is_some() || text.contains(REDACTED);
        self.description.as_ref().is_some_and(|(title, text)| is_suspect(title) || is_suspect(text))
    }

    /// Says what would be done, in one sentence.
    #[must_use]
    pub fn action(&self) -> String {
        let PushedBranch { remote, branch, base, .. } = self.push.branch();
        let commits = count_with_noun(self.push.subjects().len() as u64, "commit");
        let push = format!(
            "Push {commits} to the branch {branch} of {remote} ({})",
            self.push.remote.urls[1]
        );
        let kind = if self.is_draft { "draft pull request" } else { "pull request" };
        let action = match (&self.forge, &self.description) {
            (Some(forge), Some(_)) => {
                format!("{push}, and open a {kind} into {base} with {}.", forge.program())
            }
            (None, _) if self.is_draft => format!(
                "{push}, for a pull request into {base}. Only gh or glab can make that a draft."
            ),
            _ => format!("{push}, for a pull request into {base}."),
        };
        one_line(&action, 2_000)
    }

    /// Returns terminal-safe sentences about the programs that would run, and then the warnings.
    #[must_use]
    pub fn risks(&self) -> Vec<String> {
        let report =
            self.report_has_credential().then(|| "The report may contain a credential.".to_owned());
        self.push.risks().into_iter().chain(report).collect()
    }

    /// Returns the question for a view that shows the worker's report beside it.
    #[must_use]
    pub fn question(&self) -> String {
        let subjects = self.push.subjects();
        let mut sentences = vec![self.action()];
        sentences.extend(
            (!subjects.is_empty()).then(|| format!("Commits: {}.", abbreviate_list(&subjects))),
        );
        sentences.extend(
            self.description
                .iter()
                .map(|(title, _)| format!("Title: {title}. The text is the worker's report.")),
        );
        [sentences, self.risks()].concat().join(" ")
    }

    /// Pushes, and opens the request. The person must have confirmed it.
    ///
    /// Errors: as [`PushPlan::run`], or the request was not opened. A repeat continues.
    pub fn run(self, observer: &CheckObserver<'_>) -> Result<PullRequestOutcome, MergeError> {
        let commits = self.push.subjects().len() as u64;
        let merged = self.push.is_merged();
        let (mut branch, warnings) = self.push.run(self.description.is_some(), observer)?;

        if let (Some(forge), Some((title, text))) = (&self.forge, &self.description) {
            let request = NewPullRequest {
                branch: &branch.branch,
                base: &branch.base,
                title,
                text,
                is_draft: self.is_draft,
            };
            let url = forge.open(&request).map_err(|error| {
                MergeError::Other(format!(
                    "{} is pushed, but its request is not open: {error}",
                    branch.branch
                ))
            })?;
            self.worktree.record_pull_request(&url)?;
            branch = PushedBranch { url: Some(url), opened: true, ..branch };
        }
        Ok(PullRequestOutcome { branch, commits, merged, warnings })
    }
}

impl PullRequestOutcome {
    /// Returns what was done, and then the link, each safe for a terminal.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let PushedBranch { remote, branch, base, url, .. } = &self.branch;
        let done = match self.commits {
            _ if self.merged => {
                format!("its pull request is merged into {base}, and nothing is new since")
            }
            0 => format!("{remote}/{branch} has all the work"),
            count => format!("pushed {} to {remote}/{branch}", count_with_noun(count, "commit")),
        };
        [Some(&done), url.as_ref()]
            .into_iter()
            .flatten()
            .map(|line| one_line(line, 2_000))
            .collect()
    }
}

/// Returns a report without the lines that were meant for us.
fn text_of(report: &str) -> String {
    let lines = report
        .lines()
        .filter(|line| suggested_subject(line).is_none() && !line.starts_with("[messaging: "));
    terminal_safe(output::tail(Vec::from_iter(lines).join("\n").trim(), TEXT_BYTES))
}
