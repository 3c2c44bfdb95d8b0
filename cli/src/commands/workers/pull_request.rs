//! `messaging pr`.
//! Spec: §11 "Workers"

use std::path::PathBuf;

use clap_complete::ArgValueCompleter;
use messaging_actions::merge::has_failed_check;
use messaging_actions::pull_request::{
    CommittedPullRequest, PendingPullRequest, PullRequestOutcome,
};
use messaging_actions::request_text::TEXT_BYTES;
use messaging_actions::workers::current_folder;
use messaging_core::code::Code;
use messaging_worker::{MergeError, PushOptions, ShownCommit};

use super::check::run_with_check_observer;
use super::merge::{CommitArgs, ask_worker_to_resolve, merge_error};
use super::review::untrusted_cause_error;
use super::work::{FoundWork, WorkName};
use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::text::fence_worker_text;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::body;
use crate::invocation::access;
use crate::terminal::render::{self, CliOutput};
use crate::terminal::{prompt, screen};

/// Push a worker's work to a new branch, and open a pull request
///
/// The commits are built on the remote's branch, so your checkout does not change and your unpushed commits stay private.
/// Your hooks and your check run once you confirm. If the final commits have a credential or your private text, or the
/// search for those cannot finish, you must confirm in a terminal, even with --yes. `gh` or `glab` opens the request;
/// without them, the remote's link is printed. Run it again to add the worker's later commits.
///
/// Examples:
///   messaging pr tax
///   messaging pr tax --branch add-tax --draft
///   messaging pr tax --remote fork --edit
///   messaging pr tax --resolve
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
    /// Push to this remote [default: where `git push` would]
    #[arg(long, value_name = "NAME")]
    remote: Option<String>,
    /// Open it as a draft
    #[arg(long)]
    draft: bool,
    /// Read the request's text from this file, or with - from standard input [default: the worker's reports, and the repository's template]
    #[arg(long, value_name = "FILE")]
    body_file: Option<PathBuf>,
    /// Edit the title and the text in git's editor first
    #[arg(long)]
    edit: bool,
    /// Hand a conflict with the remote, or a failed check, back to the worker. Without either, push as usual
    #[arg(long)]
    resolve: bool,
    #[command(flatten)]
    commits: CommitArgs,
}

impl PullRequestArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        if self.edit && !can_ask(context) {
            return Err(CliError::usage(
                "--edit needs your own terminal",
                "give the text with --body-file.",
            ));
        }
        let text = match &self.body_file {
            Some(path) => Some(body::read_text_file(context, path, TEXT_BYTES).await?),
            None => None,
        };
        let work = FoundWork::find(context, caller, "pr", self.name).await?;
        let normalize_input = |text: String| messaging_core::input::value(&text).to_owned();
        let options = PushOptions {
            branch: self.branch.map(normalize_input),
            base: self.base.map(normalize_input),
            remote: self.remote.map(normalize_input),
            commits: self.commits.into_merge_options(context),
            can_prompt: prompt::can_ask(),
            merged_head: None,
        };

        let hand_back = || ask_worker_to_resolve(context, caller, &work, Some(&options));
        let must_fix_check = || {
            self.resolve
                && !options.commits.no_verify
                && has_failed_check(&work.worktree, &current_folder(), options.commits.is_agent)
        };
        if must_fix_check() {
            return hand_back().await;
        }
        let plan_result =
            PendingPullRequest::plan(&work.worktree, &work.report, options.clone(), self.draft);
        let has_conflict = match &plan_result {
            Ok(request) => !request.push.conflicts.is_empty(),
            Err(error) => matches!(error, MergeError::Conflict(_)),
        };
        if self.resolve && has_conflict {
            // The plan has locked the worktree.
            drop(plan_result);
            return hand_back().await;
        }

        let mut request = plan_result.map_err(|error| merge_error(context, &work, error))?;
        set_description(context, &work, &mut request, text, self.edit)?;
        let publishes = !request.has_nothing_new();
        if publishes && !confirm_plan(context, &work, &request).await? {
            return Ok(CliOutput::declined());
        }
        let shown_risks = request.push.risk_warnings();
        let request = run_with_check_observer(context, &work, |_| request.commit())?;

        let warnings = request.new_warnings(&shown_risks);
        let asks_again = publishes && !warnings.is_empty() && !context.globals.yes;
        if context.globals.json && asks_again {
            print_rows(context, &work, &warnings);
        }
        work.print_warnings(context, &warnings);
        if !confirm_findings(context, &work, &request, asks_again).await? {
            return Ok(CliOutput::declined());
        }

        let outcome =
            match run_with_check_observer(context, &work, |observer| request.run(observer)) {
                Err(_) if must_fix_check() => return hand_back().await,
                outcome => outcome?,
            };
        let text =
            fence_worker_text(context, work.name.as_str(), &outcome.summary_lines().join("\n"));
        Ok(CliOutput::of(&outcome, text + "\n").with_note(next_step(&work, &outcome)))
    }
}

fn can_ask(context: &CliContext) -> bool {
    prompt::can_ask() && access::require_person(context).is_ok()
}

/// Applies `--body-file` and `--edit`, or says that there is nothing to apply them to.
fn set_description(
    context: &CliContext,
    work: &FoundWork,
    request: &mut PendingPullRequest,
    text: Option<String>,
    edits: bool,
) -> Result<(), CliError> {
    match (&mut request.description, text) {
        (None, text) if edits || text.is_some() => context.print_note(
            "Warning: your text is not used, because only a new request that `gh` or `glab` opens \
             takes one.",
        ),
        (Some(description), Some(text)) => description.text = text,
        _ => {}
    }
    if edits { request.edit_description() } else { Ok(()) }
        .map_err(|error| merge_error(context, work, error.into()))
}

fn next_step(work: &FoundWork, outcome: &PullRequestOutcome) -> String {
    let name = &work.name;
    let has_harness = work.worker.as_ref().is_some_and(|worker| worker.harness.is_some());
    match &outcome.branch {
        _ if outcome.merged => {
            format!("Next: `messaging workers clean {name}` removes its worktree.")
        }
        _ if !outcome.conflicts.is_empty() => {
            format!("Next: hand that back with `messaging pr {name} --resolve`.")
        }
        branch if branch.opened && work.worktree.is_imported() => {
            "Next: give it review comments with `messaging task reply TASK TEXT`, and push its \
             result again."
                .to_owned()
        }
        branch if branch.opened && !has_harness => {
            format!("Next: after a review, edit its worktree and run `messaging pr {name}` again.")
        }
        branch if branch.opened => format!(
            "Next: give it review comments with `messaging send {name} --stdin`, and run \
             `messaging pr {name}` again."
        ),
        branch if branch.url.is_some() => "Next: open that link for the pull request.".to_owned(),
        _ => "Next: open a pull request for that branch. The remote gave no link.".to_owned(),
    }
}

/// Shows what would be published, and returns whether the person agrees.
///
/// Errors: nobody can confirm it, or only `--yes` stands behind a changed hook.
async fn confirm_plan(
    context: &CliContext,
    work: &FoundWork,
    request: &PendingPullRequest,
) -> Result<bool, CliError> {
    print_rows(context, work, &describe(request));
    match request.needs_terminal() {
        None if context.globals.yes => Ok(true),
        _ if can_ask(context) => prompt::confirm("Nothing has been pushed yet.").await,
        Some(why) => Err(needs_terminal_error(context, work, &why)),
        None if request.push.commits.pending_check().is_some() => {
            Err(merge_error(context, work, MergeError::Unchecked))
        }
        None => Err(CliError::usage(
            "confirmation is required, but there is no terminal to prompt on; nothing was pushed",
            "run the command again with --yes to confirm.",
        )),
    }
}

/// Shows what the search of the final commits has found, if anything, and returns whether the person agrees.
///
/// Errors: there is a finding, and no terminal of the person's.
async fn confirm_findings(
    context: &CliContext,
    work: &FoundWork,
    request: &CommittedPullRequest,
    always_asks: bool,
) -> Result<bool, CliError> {
    let Some(terminal_reason) = request.needs_terminal() else {
        return Ok(!always_asks || prompt::confirm("Nothing has been pushed yet.").await?);
    };
    let rows: Vec<_> =
        request.findings().iter().flat_map(|finding| wrap_for_prompt(&finding.sentence)).collect();
    print_rows(context, work, &rows);

    if can_ask(context) {
        prompt::confirm(&format!("Nothing has been pushed yet, because {terminal_reason}.")).await
    } else {
        Err(needs_terminal_error(context, work, &terminal_reason))
    }
}

fn print_rows(context: &CliContext, work: &FoundWork, rows: &[String]) {
    if can_ask(context) || !context.globals.json {
        context.print_to_stderr(
            &(fence_worker_text(context, work.name.as_str(), &rows.join("\n")) + "\n"),
        );
    }
}

fn needs_terminal_error(context: &CliContext, work: &FoundWork, why: &str) -> CliError {
    let error_message = format!("the person must confirm this in a terminal, because {why}");
    untrusted_cause_error(context, Code::Forbidden, &work.name, &error_message)
        .with_remedy("run the command in your own terminal, or have that taken out.")
}

/// Lists the commits, the files, the title and the text. Each of their rows is indented, so that none can imitate ours.
fn describe(request: &PendingPullRequest) -> Vec<String> {
    let format_commit = |ShownCommit { message, author }| {
        let author = author.map(|author| format!("\nAuthor: {author}")).unwrap_or_default();
        let lines: Vec<_> = message.lines().chain(author.lines().skip(1)).collect();
        lines.join("\n  ")
    };
    let commits: Vec<_> = request.push.shown_commits().into_iter().map(format_commit).collect();
    let description = request.description.as_ref();
    let sections = [
        ("Commits:", commits.join("\n")),
        ("Files:", request.push.shown_files().join("\n")),
        ("Title:", description.map(|shown| shown.title.clone()).unwrap_or_default()),
        ("Text:", description.map(|shown| shown.text.clone()).unwrap_or_default()),
    ];

    let width = screen::prompt_terminal_width();
    let mut rows = wrap_for_prompt(&request.describe_action());
    for (label, text) in sections.into_iter().filter(|(_, text)| !text.is_empty()) {
        rows.push(label.to_owned());
        rows.extend(render::wrap_with_prefix(width, "  ", "  ", &text));
    }
    rows.extend(request.push.risk_warnings().iter().flat_map(|risk| wrap_for_prompt(risk)));
    rows
}

fn wrap_for_prompt(text: &str) -> Vec<String> {
    render::wrap_with_prefix(screen::prompt_terminal_width(), "", "  ", text)
}
