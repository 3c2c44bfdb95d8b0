//! `messaging diff`.
//! Spec: §11 "Workers"

use std::ffi::OsString;
use std::io::{self, IsTerminal as _, Write as _};

use clap_complete::ArgValueCompleter;
use messaging_actions::patch_whitespace::reveal_whitespace;
use messaging_actions::workers::current_folder;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{neutral, one_line};
use messaging_worker::{WorkDiff, Worktree};
use serde_json::json;

use super::review::{escape_worker_text, worktree_error};
use super::work::{FoundWork, WorkName};
use crate::agents::workers::caller::WorkerApiClient;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::terminal::pager;
use crate::terminal::render::CliOutput;
use crate::terminal::screen::{OutputSettings, TextStyle};

/// Print the changes in a worker's worktree as a patch, also while it runs
///
/// In a terminal it uses git's pager.
///
/// Examples:
///   messaging diff tests
///   messaging diff tests --stat
///   messaging diff tests -- src ':!*.lock'
///
/// See also: messaging merge
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DiffArgs {
    /// The worker, or an offer's address or task [default in a terminal: the only one with changes]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: Option<WorkName>,
    /// Print only the changed files, with their numbers of lines
    #[arg(long)]
    stat: bool,
    /// Print to the terminal without a pager
    #[arg(long)]
    no_pager: bool,
    /// Show only these files, folders or patterns, as for `git diff`
    #[arg(value_name = "PATH", last = true)]
    paths: Vec<OsString>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    pub(crate) mailbox: SessionName,
}

impl DiffArgs {
    pub(in crate::commands) async fn run(
        mut self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        // `diff -- tax` names a worker. Only a terminal may omit the name, so only there can it be a path.
        if let (None, [word]) = (&self.name, &self.paths[..])
            && let Some(Ok(WorkName::Local(name))) = word.to_str().map(str::parse)
            && (!io::stdin().is_terminal() || caller.find_record(name.clone()).await.is_ok())
        {
            self.name = Some(WorkName::Local(name));
            self.paths.clear();
        }

        let work = FoundWork::find(context, caller, "diff", self.name).await?;
        let FoundWork { name, worktree, .. } = &work;
        let (key, diff) = if self.stat {
            ("stat", worktree.diff_stat(&current_folder(), &self.paths, context.screen.width))
        } else {
            ("diff", worktree.diff(&current_folder(), &self.paths))
        };
        let WorkDiff { bytes, unshown } =
            diff.map_err(|error| worktree_error(context, name, &error))?;
        let text = String::from_utf8_lossy(&bytes);
        let json = json!({key: text, "unshown": unshown});
        work.print_warnings(context, &unshown);

        if context.screen.fences.is_some() && neutral(&text).as_bytes() != bytes {
            // Quote the patch, or git would apply it and write the escapes into the files.
            let quoted_diff =
                text.lines().fold(String::new(), |all, line| all + "| " + line + "\n");
            let note = "Some text is escaped here, so this is not a patch to apply. Use `messaging merge`, or --json for the exact text.";
            return Ok(CliOutput::new(json, escape_worker_text(context, name, &quoted_diff))
                .with_note(note));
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
                    Err(worktree_error(context, name, &error))
                }
                _ => Ok(CliOutput::already_printed()),
            };
        }

        // Escaping would turn a tab into one space, and hide the indentation.
        let display_text =
            if context.screen.tty { reveal_whitespace(&text).into() } else { text.clone() };
        let mut escaped_text = escape_worker_text(context, name, &display_text);
        if context.screen.color {
            escaped_text = colour_patch(&context.screen, &escaped_text);
        }
        if !self.no_pager && show_in_pager(context, worktree, &escaped_text) {
            escaped_text.clear();
        }

        let report = CliOutput::new(json, escaped_text);
        Ok(if text.is_empty() {
            if !self.paths.is_empty() {
                report.with_note("No changes in those paths.")
            } else {
                report.with_note("No changes.")
            }
        } else if !worktree.has_unmerged_commits(&current_folder())
            && !worktree.has_uncommitted_files()
        {
            report.with_note("This work is already merged.")
        } else {
            report
        })
    }
}

/// Returns whether git's pager has shown the text.
fn show_in_pager(context: &CliContext, worktree: &Worktree, text: &str) -> bool {
    if !context.screen.tty || context.environment.dumb || context.globals.json || text.is_empty() {
        return false;
    }
    match worktree.pager() {
        Ok(chosen) => chosen.is_some_and(|chosen| pager::run(chosen, text)),
        Err(why) => {
            context.print_note(&format!("No pager is used: {}.", one_line(&why.to_string(), 400)));
            false
        }
    }
}

/// Colours the headers of a patch, and its added and removed lines.
fn colour_patch(screen: &OutputSettings, patch: &str) -> String {
    let mut is_header = false;
    let paint_line = |line: &str| {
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
    patch.split_terminator('\n').map(paint_line).collect()
}
