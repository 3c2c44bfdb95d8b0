//! `messaging diff` and `merge`.
//! Spec: §11 "Workers"

use std::io::{self, Write as _};

use clap_complete::ArgValueCompleter;
use messaging_actions::merge::{AfterMerge, PendingMerge};
use messaging_actions::workers::current_folder;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{neutral, one_line, terminal_safe};
use messaging_ipc::shapes::Worker;
use messaging_worker::{
    MergeError, MergeOptions, MergeOutcome, WorkDiff, Worktree, failure, worktrees,
};
use serde_json::json;

use super::review::{
    ended_worktree, escape_worker_text, fenced, find, given_or_only_worker, untrusted_cause_error,
    worktree, worktree_error,
};
use super::{WorkerApiClient, follow_up};
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::CliOutput;
use crate::screen::{OutputSettings, TextStyle};
use crate::{access, complete, prompt};

/// Print the changes in a worker's worktree as a patch, also while it runs
///
/// Examples:
///   messaging diff tests
///   messaging diff tests --stat
///
/// See also: messaging merge
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DiffArgs {
    /// The worker [default in a terminal: the only one with changes]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: Option<SessionName>,
    /// Print only the changed files, with their numbers of lines
    #[arg(long)]
    stat: bool,
}

/// Commit a worker's work to your current branch
///
/// The commits are built outside your checkout, which then changes once, by a fast-forward. Your commit hooks run once
/// you confirm, or with --yes. After a conflict or a failed hook, or if your uncommitted work is in the way, nothing changes.
///
/// Examples:
///   messaging merge tests
///   messaging merge tests -m "Fix the tests"
///   messaging merge tests --resolve
///
/// See also: messaging diff, messaging workers clean
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct MergeArgs {
    /// The worker [default in a terminal: the only one with changes]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: Option<SessionName>,
    /// Make one commit
    #[arg(long)]
    squash: bool,
    /// Make one commit, with this message
    #[arg(long, short, value_name = "TEXT")]
    message: Option<String>,
    /// Run none of your git hooks
    #[arg(long)]
    no_verify: bool,
    /// Hand a conflict back to the worker; review and merge its work again afterwards. Without one, merge as usual
    #[arg(long)]
    resolve: bool,
}

impl DiffArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        let worker =
            find(caller, given_or_only_worker(context, caller, "diff", self.name).await?).await?;
        let worktree = worktree(&context.place()?, &worker)?;
        let (key, diff) = match self.stat {
            true => ("stat", worktree.stat(&current_folder(), context.screen.width)),
            false => ("diff", worktree.diff(&current_folder())),
        };
        let WorkDiff { bytes, unshown } =
            diff.map_err(|error| worktree_error(context, &worker, &error))?;
        let text = String::from_utf8_lossy(&bytes);
        warn_of_failure(context, &worker);
        let json = json!({key: text, "unshown": unshown});
        warn(context, &worker.name, &unshown);

        if context.screen.fences.is_some() && neutral(&text).as_bytes() != bytes {
            // Quote the patch, or git would apply it and write the escapes into the files.
            let quoted = text.lines().fold(String::new(), |all, line| all + "| " + line + "\n");
            let note = "Some text is escaped here, so this is not a patch to apply. Use `messaging merge`, or --json for the exact text.";
            return Ok(
                CliOutput::new(json, escape_worker_text(context, &worker, &quoted)).with_note(note)
            );
        }

        if !(context.screen.tty
            || context.screen.color
            || context.globals.json
            || context.caller().is_agent()
            || text.is_empty())
        {
            // A file in another encoding must reach `git apply` byte for byte.
            return match io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush()) {
                Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                    Err(worktree_error(context, &worker, &error))
                }
                _ => Ok(CliOutput::already_printed()),
            };
        }

        let mut safe = escape_worker_text(context, &worker, &text);
        if context.screen.color {
            safe = coloured(&context.screen, &safe);
        }
        let report = CliOutput::new(json, safe);
        Ok(match text.is_empty() {
            true => report.with_note("No changes."),
            false
                if !worktree.has_unmerged_commits(&current_folder())
                    && !worktree.has_uncommitted_files() =>
            {
                report.with_note("This work is already merged.")
            }
            false => report,
        })
    }
}

/// Colours the headers of a patch, and its added and removed lines.
fn coloured(screen: &OutputSettings, patch: &str) -> String {
    let mut is_header = false;
    let paint = |line: &str| {
        is_header = line.starts_with("diff ") || (is_header && !line.starts_with("@@"));
        let style = match line.chars().next() {
            _ if is_header => TextStyle::Strong,
            Some('+') => TextStyle::Good,
            Some('-') => TextStyle::Bad,
            Some('@') => TextStyle::Dim,
            _ => TextStyle::Plain,
        };
        screen.paint(style, line) + "\n"
    };
    patch.split_terminator('\n').map(paint).collect()
}

impl MergeArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        let Self { name, squash, message, no_verify, resolve } = self;
        let name = given_or_only_worker(context, caller, "merge", name).await?;
        let (worktree, worker) = locate(context, caller, &name).await?;
        let refused = |error| merge_error(context, worker.as_ref(), &name, error);

        worker.iter().for_each(|worker| warn_of_failure(context, worker));
        recover(context, &worktree);
        let options = MergeOptions { squash, message, no_verify };
        let merge = match PendingMerge::plan(
            &worktree,
            &current_folder(),
            options,
            AfterMerge::KeepWorktree,
        ) {
            Err(MergeError::Conflict(_)) if resolve => {
                let task = worktree
                    .start_resolving(&current_folder())
                    .map_err(|error| refused(error.into()))?;
                if let Some(worker) = &worker {
                    return follow_up::send(context, caller, worker, &task).await;
                }
                let folder = one_line(&worktree.path().to_string_lossy(), 4_096);
                let next = format!(
                    "edit the conflicting files in {folder}, and run `messaging merge {name}`."
                );
                return Err(CliError::new(
                    Code::NotFound,
                    format!("the worker of {name} is unknown"),
                )
                .next(next));
            }
            planned => planned.map_err(refused)?,
        };
        let Some(runs_hooks) = consent(context, &name, &merge).await? else {
            return Ok(CliOutput::declined());
        };

        // No signal ends the program before the merge is done.
        let _endings = messaging_runtime::stop::TerminationSignals::listen();
        let (merged, _) = merge.run(runs_hooks).map_err(refused)?;
        warn(context, &name, &merged.warnings);
        if let Some(worker) = &worker {
            caller.record_merged(worker).await;
        }

        let id = one_line(worktree.id(), 256);
        let first = merged
            .rebase
            .as_ref()
            .map(|command| format!("`{}` gives you its files, and ", one_line(command, 400)));
        let next = format!(
            "Next: {}`messaging workers clean {id}` removes its worktree and branch.",
            first.unwrap_or_default()
        );
        Ok(CliOutput::of(
            &merged,
            fenced(context, name.as_str(), summary(&merged).trim_end()) + "\n",
        )
        .with_note(next))
    }
}

fn warn_of_failure(context: &CliContext, worker: &Worker) {
    if let Some(failure) = failure(worker) {
        context.note(&format!("{}: {failure} Its work may be unfinished.", worker.name));
    }
}

/// Prints warnings that name the worker's files. JSON has them in its document.
fn warn(context: &CliContext, name: &SessionName, warnings: &[String]) {
    if !context.globals.json {
        warnings.iter().for_each(|warning| {
            context
                .print_to_stderr(&format!("Warning: {}\n", fenced(context, name.as_str(), warning)))
        });
    }
}

/// Finishes an interrupted merge, and says so. The step that follows reports a failure.
pub(super) fn recover(context: &CliContext, worktree: &Worktree) {
    if let Ok(Some(note)) = worktree.recover(&current_folder()) {
        context.print_to_stderr(&format!("{}\n", fenced(context, worktree.id(), &note)));
    }
}

/// Finds an ended worker's worktree. The person can also name one whose worker is forgotten.
async fn locate(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    name: &SessionName,
) -> Result<(Worktree, Option<Worker>), CliError> {
    match find(caller, name.clone()).await {
        Ok(worker) => Ok((ended_worktree(&context.place()?, &worker)?, Some(worker))),
        Err(fault) if fault.code == Code::NotFound && !context.caller().is_agent() => {
            let named = worktrees(&context.place()?)
                .all_near(&current_folder())
                .into_iter()
                .find(|worktree| worktree.id() == name.as_str());
            Ok((named.ok_or(fault)?, None))
        }
        Err(fault) => Err(fault),
    }
}

/// Returns whether hooks and changed scripts may run, or `None` if the person declines the merge.
///
/// Errors: `forbidden` if only `--yes` stands behind a script that the worker changed.
async fn consent(
    context: &CliContext,
    name: &SessionName,
    merge: &PendingMerge,
) -> Result<Option<bool>, CliError> {
    let yes = context.globals.yes;
    let scripts = merge.needs_terminal();
    if scripts.is_none() && (yes || merge.is_routine()) {
        return Ok(Some(yes));
    }
    if prompt::can_ask() && access::require_person(context).is_ok() {
        return Ok(prompt::confirm(&merge.question()).await?.then_some(true));
    }
    if !yes || merge.plan.hooks.is_empty() {
        return Ok(Some(false));
    }

    let names = one_line(&scripts.unwrap_or_default(), 400);
    let why = format!(
        "the merge would run scripts that the worker changed, so --yes is not enough: {names}"
    );
    Err(untrusted_cause_error(context, Code::Forbidden, name, &why)
        .next("confirm it in your own terminal, or skip the hooks with --no-verify."))
}

fn merge_error(
    context: &CliContext,
    worker: Option<&Worker>,
    name: &SessionName,
    error: MergeError,
) -> CliError {
    let next = match &error {
        MergeError::Conflict(_) if worker.is_none_or(|worker| worker.harness.is_none()) => {
            format!(
                "mark it in the worktree with `messaging merge {name} --resolve`, and edit the files there."
            )
        }
        MergeError::Conflict(_) => {
            format!("hand it back with `messaging merge {name} --resolve`.")
        }
        MergeError::Hook(_) => {
            "ask the worker for a fix, make one commit with --squash or -m, or skip the hooks with --no-verify. The hooks run in a separate \
             folder: if a file is missing there, set `git config messaging.setup` or list it in .worktreeinclude."
                .to_owned()
        }
        _ => "fix the cause, and run the command again.".to_owned(),
    };
    let error = match error {
        MergeError::Hook(output) if !context.globals.json => {
            let output = terminal_safe(&output) + "\n";
            context.print_to_stderr(
                &worker
                    .map(|worker| escape_worker_text(context, worker, &output))
                    .unwrap_or(output),
            );
            MergeError::Hook("see its output above".to_owned())
        }
        other => other,
    };
    untrusted_cause_error(context, Code::InvalidState, name, &error.to_string()).next(next)
}

fn summary(MergeOutcome { branch, into, commits, created, outside, .. }: &MergeOutcome) -> String {
    let first = match commits {
        0 => format!("nothing to merge: {branch} has no new commits"),
        1 => format!("merged 1 commit of {branch} into {into}"),
        _ if *created == 1 => format!("merged {commits} commits of {branch} into {into}, as one"),
        _ => format!("merged {commits} commits of {branch} into {into}"),
    };
    let left =
        outside.iter().map(|path| format!("not merged: the changes to {}\n", one_line(path, 256)));
    one_line(&first, 1_000) + "\n" + &String::from_iter(left)
}
