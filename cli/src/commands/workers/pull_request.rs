//! `messaging pr`.
//! Spec: §11 "Workers"

use clap_complete::ArgValueCompleter;
use messaging_actions::pull_request::PendingPullRequest;
use messaging_core::code::Code;
use messaging_worker::{MergeError, PushOptions};

use super::WorkerApiClient;
use super::check::observed;
use super::merge::{CommitArgs, merge_error};
use super::review::{fenced, untrusted_cause_error};
use super::work::{FoundWork, WorkName};
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::{self, CliOutput};
use crate::{access, complete, prompt, screen};

/// Push a worker's work to a new branch, and open a pull request
///
/// The commits are built on the remote's branch, so your checkout does not change and your unpushed commits stay private.
/// Your check and your hooks run once you confirm. `gh` or `glab` opens the request; without them, the remote's link is
/// printed. Run it again to add the worker's later commits.
///
/// Examples:
///   messaging pr tax
///   messaging pr tax --branch add-tax --draft
///
/// See also: messaging check, messaging merge
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct PullRequestArgs {
    /// The worker, or an offer's address or task [default in a terminal: the only one with changes]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: Option<WorkName>,
    /// Name the new branch [default: the worktree's name]
    #[arg(long, value_name = "NAME")]
    branch: Option<String>,
    /// Ask to merge into this branch [default: the remote's default]
    #[arg(long, value_name = "BRANCH")]
    base: Option<String>,
    /// Open it as a draft
    #[arg(long)]
    draft: bool,
    #[command(flatten)]
    commits: CommitArgs,
}

impl PullRequestArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        let work = FoundWork::find(context, caller, "pr", self.name).await?;
        let name = &work.name;
        let typed = |text: String| messaging_core::input::value(&text).to_owned();
        let options = PushOptions {
            branch: self.branch.map(typed),
            base: self.base.map(typed),
            commits: self.commits.options(context),
            can_prompt: prompt::can_ask(),
            merged_head: None,
        };
        let request = PendingPullRequest::plan(&work.worktree, &work.report, options, self.draft).map_err(|error| match error {
            MergeError::Conflict(_) => merge_error(context, &work, error).next(format!(
                "pull, and push your own commits if the work builds on them. If it still conflicts, run `messaging merge {name} --resolve`."
            )),
            _ => merge_error(context, &work, error),
        })?;
        if !request.has_nothing_new() && !confirm(context, &work, &request).await? {
            return Ok(CliOutput::declined());
        }

        let shown = request.risks();
        let outcome = observed(context, &work, |observer| request.run(observer))?;
        work.warn(
            context,
            &Vec::from_iter(
                outcome.warnings.iter().filter(|warning| !shown.contains(warning)).cloned(),
            ),
        );
        let next = match &outcome.branch {
            _ if outcome.merged => {
                format!("Next: `messaging workers clean {name}` removes its worktree.")
            }
            branch if branch.opened => format!(
                "Next: give it review comments with `messaging send {name} --stdin`, and run `messaging pr {name}` again."
            ),
            branch if branch.url.is_some() => {
                "Next: open that link for the pull request.".to_owned()
            }
            _ => "Next: open a pull request for that branch. The remote gave no link.".to_owned(),
        };
        Ok(CliOutput::of(
            &outcome,
            fenced(context, name.as_str(), &outcome.lines().join("\n")) + "\n",
        )
        .with_note(next))
    }
}

/// Shows what would be published, and returns whether the person agrees.
///
/// Errors: nobody can confirm it, or only `--yes` stands behind a credential or a changed hook.
async fn confirm(
    context: &CliContext,
    work: &FoundWork,
    request: &PendingPullRequest,
) -> Result<bool, CliError> {
    let can_ask = prompt::can_ask() && access::require_person(context).is_ok();
    if can_ask || !context.globals.json {
        context.print_to_stderr(&(fenced(context, work.name.as_str(), &describe(request)) + "\n"));
    }

    match request.needs_terminal() {
        None if context.globals.yes => Ok(true),
        _ if can_ask => prompt::confirm("Nothing has been pushed yet.").await,
        Some(why) => Err(untrusted_cause_error(
            context,
            Code::Forbidden,
            &work.name,
            &format!("the person must confirm this in a terminal, because {why}"),
        )
        .next("run the command in your own terminal, or ask the worker to take that out.")),
        None if request.push.commits.pending_check().is_some() => {
            Err(merge_error(context, work, MergeError::Unchecked))
        }
        None => Err(CliError::usage(
            "confirmation is required, but there is no terminal to prompt on; nothing was pushed",
            "run the command again with --yes to confirm.",
        )),
    }
}

/// Lists the commits, the title and the text. Each of their rows is indented, so that none can imitate ours.
fn describe(request: &PendingPullRequest) -> String {
    let width = screen::width_for_questions();
    let quoted = |text: &str| {
        Vec::from_iter(
            text.lines().flat_map(|line| render::wrap_with_prefix(width, "  ", "  ", line)),
        )
    };
    let sentence = |text: &String| render::wrap_with_prefix(width, "", "  ", text);

    let mut rows = sentence(&request.action());
    let (title, text) = request.description.clone().unwrap_or_default();
    for (label, value) in
        [("Commits:", request.push.subjects().join("\n")), ("Title:", title), ("Text:", text)]
    {
        if !value.is_empty() {
            rows.push(label.to_owned());
            rows.extend(quoted(&value));
        }
    }
    rows.extend(request.risks().iter().flat_map(sentence));
    rows.join("\n")
}
