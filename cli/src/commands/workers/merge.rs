//! `messaging merge`.
//! Spec: §11 "Workers"

use clap_complete::ArgValueCompleter;
use messaging_actions::merge::{
    AfterMerge, PendingMerge, hand_back_to_worker, has_conflicting_request, has_failed_check,
    request_to_resolve,
};
use messaging_actions::workers::current_folder;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{one_line, terminal_safe};
use messaging_worker::{MergeError, MergeOptions, MergeOutcome, PushOptions, Worktree};

use super::check::{failed_check_remedy, run_with_check_observer};
use super::follow_up;
use super::review::{escape_worker_text, untrusted_cause_error};
use super::work::{FoundWork, WorkName};
use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::text::fence_worker_text;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::invocation::access;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

/// Commit a worker's work to your current branch
///
/// The commits are built outside your checkout, which then changes once, by a fast-forward. Your commit hooks and your
/// check run once you confirm, or with --yes. If either fails, after a conflict, or if your uncommitted work is in the way,
/// nothing changes. If the commits may add a credential, or an earlier one has a password that a later one removed, you
/// must confirm that in a terminal, even with --yes.
///
/// Examples:
///   messaging merge tests
///   messaging merge tests -m "Fix the tests"
///   messaging merge tests --resolve
///
/// See also: messaging diff, messaging check, messaging pr, messaging workers clean
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct MergeArgs {
    /// The worker, or an offer's address or task [default in a terminal: the only one with changes]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: Option<WorkName>,
    #[command(flatten)]
    commits: CommitArgs,
    /// Hand a conflict or a failed check back to the worker; merge its work again afterwards. Without either, merge as usual, unless the work is in review
    #[arg(long)]
    resolve: bool,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    pub(crate) mailbox: SessionName,
}

// How `merge` and `pr` make their commits. A doc comment would replace their help.
#[derive(Debug, clap::Args)]
pub(super) struct CommitArgs {
    /// Make one commit
    #[arg(long)]
    squash: bool,
    /// Make one commit, with this message
    #[arg(long, short, value_name = "TEXT")]
    message: Option<String>,
    /// Run neither your git hooks nor your check
    #[arg(long)]
    no_verify: bool,
}

impl CommitArgs {
    pub(super) fn into_merge_options(self, context: &CliContext) -> MergeOptions {
        let Self { squash, message, no_verify } = self;
        MergeOptions { squash, message, no_verify, is_agent: context.caller().is_agent() }
    }
}

impl MergeArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        let work = FoundWork::find(context, caller, "merge", self.name).await?;
        let FoundWork { name, worktree, worker, .. } = &work;
        let current_dir = current_folder();
        let options = self.commits.into_merge_options(context);
        let must_hand_back = || {
            self.resolve && has_failed_check(worktree, &current_dir, context.caller().is_agent())
        };
        recover_interrupted_merge(context, worktree);
        if (!options.no_verify && must_hand_back())
            || (self.resolve && has_conflicting_request(worktree))
        {
            let request = request_to_resolve(worktree, options.is_agent);
            return ask_worker_to_resolve(context, caller, &work, request.as_ref()).await;
        }

        let merge =
            match PendingMerge::plan(worktree, &current_dir, options, AfterMerge::KeepWorktree) {
                Err(MergeError::Conflict(what)) if self.resolve => {
                    let conflict_summary =
                        one_line(what.trim_end_matches("; nothing was changed"), 600);
                    context.print_note(&format!(
                        "Not merged yet: {}",
                        fence_worker_text(context, name.as_str(), &conflict_summary)
                    ));
                    return ask_worker_to_resolve(context, caller, &work, None).await;
                }
                planned => planned.map_err(|error| merge_error(context, &work, error))?,
            };
        if self.resolve && worktree.pushed_branch().is_some() {
            let error_message = format!(
                "{name} is in review, and has no known conflict or failed check; nothing was \
                 merged"
            );
            return Err(CliError::new(Code::InvalidState, error_message).with_remedy(format!(
                "`messaging pr {name} --resolve` looks at the remote. `messaging merge {name}` \
                 merges it into your branch anyway."
            )));
        }
        let Some(is_confirmed) = confirm_merge(context, name, &merge).await? else {
            return Ok(CliOutput::declined());
        };

        let (merged, _) = match run_with_check_observer(context, &work, |observer| {
            merge.run(is_confirmed, observer)
        }) {
            Err(_) if must_hand_back() => {
                return ask_worker_to_resolve(context, caller, &work, None).await;
            }
            merged => merged?,
        };
        work.print_warnings(context, &merged.warnings);
        if let Some(worker) = worker {
            caller.record_merged(worker).await;
        }

        let rebase_hint = merged
            .rebase
            .as_ref()
            .map(|command| format!("`{}` gives you its files, and ", one_line(command, 400)));
        let is_removable = merged.outside.is_empty()
            || worktree.changes_outside_branch().is_ok_and(|names| names.is_empty());
        let removal_hint = if is_removable {
            format!("`messaging workers clean {name}` removes its worktree and branch.")
        } else {
            let folder = one_line(&worktree.path().to_string_lossy(), 4_096);
            format!(
                "what was not merged is in {folder}. `messaging discard {name}` deletes that worktree."
            )
        };
        let next_step_hint = format!("Next: {}{removal_hint}", rebase_hint.unwrap_or_default());
        let source = if context.screen.tty {
            worktree.branch_display_name(&merged.branch)
        } else {
            merged.branch.clone()
        };
        let text = fence_worker_text(context, name.as_str(), summary(&merged, &source).trim_end());
        Ok(CliOutput::of(&merged, text + "\n").with_note(next_step_hint))
    }
}

/// Hands a conflict or a failed check back to the worker. That of a `request` is with the remote's branch.
pub(super) async fn ask_worker_to_resolve(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    work: &FoundWork,
    request: Option<&PushOptions>,
) -> Result<CliOutput, CliError> {
    let FoundWork { name, worktree, worker, .. } = work;
    let task =
        hand_back_to_worker(worktree, &current_folder(), context.caller().is_agent(), request);
    let task = task.map_err(|error| merge_error(context, work, error.into()))?;
    if let Some(worker) = worker {
        return follow_up::send(context, caller, worker, &task).await;
    }

    let folder = one_line(&worktree.path().to_string_lossy(), 4_096);
    let fault = CliError::new(
        Code::NotFound,
        format!(
            "{name} has no worker on this device, so the branch is only merged into its worktree"
        ),
    );
    Err(fault.with_remedy(format!(
        "edit the conflicting files in {folder}, and run `messaging {} {name}`.",
        task.verb
    )))
}

/// Finishes an interrupted merge, and says so. The step that follows reports a failure.
pub(super) fn recover_interrupted_merge(context: &CliContext, worktree: &Worktree) {
    if let Ok(Some(note)) = worktree.recover_interrupted_merge(&current_folder()) {
        context.print_to_stderr(&format!("{}\n", fence_worker_text(context, worktree.id(), &note)));
    }
}

/// Returns whether the check, hooks and changed scripts may run, or `None` if the person declines the merge.
///
/// Errors: `forbidden` if only `--yes` stands behind a script that the worker changed, or for a credential that the
/// person cannot confirm.
async fn confirm_merge(
    context: &CliContext,
    name: &SessionName,
    merge: &PendingMerge,
) -> Result<Option<bool>, CliError> {
    let has_yes_flag = context.globals.yes;
    let changed_scripts = merge.changed_scripts();
    let credential = merge.plan.credential_finding();
    if changed_scripts.is_none()
        && credential.is_none()
        && (has_yes_flag || merge.needs_no_confirmation())
    {
        return Ok(Some(has_yes_flag));
    }
    if prompt::can_ask() && access::require_person(context).is_ok() {
        return Ok(prompt::confirm(&merge.question()).await?.then_some(true));
    }
    if let Some(finding) = credential {
        let error_message = format!("{finding} The person must confirm the merge in a terminal");
        return Err(untrusted_cause_error(context, Code::Forbidden, name, &error_message).with_remedy(
            "run the command in your own terminal, or have the secret taken out. --squash leaves out \
             earlier commits, and -m replaces their messages.",
        ));
    }
    if !has_yes_flag || merge.plan.hooks.is_empty() {
        return Ok(Some(false));
    }

    let script_names = one_line(&changed_scripts.unwrap_or_default(), 400);
    let error_message = format!(
        "the merge would run scripts that the worker changed, so --yes is not enough: \
         {script_names}"
    );
    Err(untrusted_cause_error(context, Code::Forbidden, name, &error_message)
        .with_remedy("confirm it in your own terminal, or skip the hooks with --no-verify."))
}

/// Converts an error, and prints the output of the hook or the check that caused it.
pub(super) fn merge_error(context: &CliContext, work: &FoundWork, error: MergeError) -> CliError {
    let FoundWork { name, worker, .. } = work;
    let verb = work.resolving_verb();
    let remedy = match &error {
        MergeError::Conflict(_)
            if worker.as_ref().is_none_or(|worker| worker.harness.is_none()) =>
        {
            format!(
                "run `messaging {verb} {name} --resolve`, which marks the conflicts and prints \
                 their folder. Edit the files there, then run `messaging {verb} {name}` again."
            )
        }
        MergeError::Conflict(_) => {
            format!("hand it back with `messaging {verb} {name} --resolve`.")
        }
        MergeError::Hook(_) => "ask the worker for a fix, make one commit with --squash or -m, or \
                                skip the hooks with --no-verify. The hooks run in a separate \
                                folder: if a file is missing there, set `git config \
                                messaging.setup` or list it in .worktreeinclude."
            .to_owned(),
        MergeError::Check(_) => failed_check_remedy(work),
        // A check of the person's branch does not count for the remote's.
        MergeError::Unchecked if verb == "pr" => "run it in a terminal or with --yes, which runs \
                                                  the check. --no-verify skips it."
            .to_owned(),
        MergeError::Unchecked => format!(
            "run `messaging check {name}` first. --yes also runs it, and --no-verify skips it."
        ),
        _ => "fix the cause, and run the command again.".to_owned(),
    };
    let error = match error {
        MergeError::Hook(output) if !context.globals.json => {
            context.print_to_stderr(&escape_worker_text(
                context,
                name,
                &(terminal_safe(&output) + "\n"),
            ));
            MergeError::Hook("see its output above".to_owned())
        }
        // A person has seen the output as it came.
        MergeError::Check(output) if !context.globals.json && context.caller().is_agent() => {
            context.print_to_stderr(&escape_worker_text(context, name, &output));
            MergeError::Check(output)
        }
        other => other,
    };
    untrusted_cause_error(context, Code::InvalidState, name, &error.to_string()).with_remedy(remedy)
}

fn summary(
    MergeOutcome { into, commits, created, outside, .. }: &MergeOutcome,
    branch: &str,
) -> String {
    let headline = match commits {
        0 => format!("nothing to merge: {branch} has no new commits"),
        1 => format!("merged 1 commit of {branch} into {into}"),
        _ if *created == 1 => format!("merged {commits} commits of {branch} into {into}, as one"),
        _ => format!("merged {commits} commits of {branch} into {into}"),
    };
    let unmerged_notes =
        outside.iter().map(|path| format!("not merged: the changes to {}\n", one_line(path, 256)));
    one_line(&headline, 1_000) + "\n" + &unmerged_notes.into_iter().collect::<String>()
}
