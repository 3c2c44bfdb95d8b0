//! `messaging why`.
//! Spec: §11 "Answers"

mod choice;
mod own;

use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::peer_text::one_line;
use messaging_runtime::files::IoResultExt as _;
use messaging_transcripts::{
    ChangedLines, CodeChange, CodePlace, CodeReference, CommitSummary, FilePlace, PlaceError,
    PlaceHistory,
};
use messaging_worktree::repository::Repository;
use serde_json::{Value, json};

use self::choice::ChosenChange;
use super::ask::AskArgs;
use crate::address::CliRecipient;
use crate::address::person::mailbox_of;
use crate::asking::parse_wait_duration;
use crate::context::CliContext;
use crate::error::CliError;
use crate::passages::{self, format_day};
use crate::render::CliOutput;
use crate::why_page::wording::history_limit;
use crate::{authors, complete, prompt};

/// Find out why a line was changed
///
/// If the change is yours, this shows its commit, and the passage of your Claude Code or Codex conversation that made it.
/// That needs no model and no team, and works only in your own terminal. If it finds no conversation, it exits with status 6.
///
/// If the change is a colleague's, this asks them and waits, like `messaging ask`. The first time, it asks you who the
/// commit's author is.
///
/// A range, a file or several commits usually have several changes, and you choose one from a list. A script gets the latest.
///
/// Examples:
///   messaging why src/price.py:42
///   messaging why src/price.py:40-48 "Why no cache?"
///   messaging why main..HEAD
///   messaging why 3f2a9c1 "What else did you try?" --to bob
///
/// See also: messaging answer, messaging ask, messaging reply
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WhyArgs {
    /// FILE:LINE, FILE:FIRST-LAST, a file, a commit, A..B, or a link to a line or a commit
    #[arg(value_name = "PLACE", value_hint = clap::ValueHint::FilePath)]
    place: String,
    /// Your question [default: "Why was this changed?"]
    #[arg(value_name = "QUESTION")]
    question: Option<String>,
    /// Show your whole conversation in a pager, with its edits and commands; this asks nobody
    #[arg(long, conflicts_with_all = ["wait", "key"])]
    full: bool,
    /// Choose this one of the place's changes: its number in the list, or its commit
    #[arg(long, value_name = "CHANGE")]
    change: Option<String>,
    /// Ask this person instead of the commit's author; `me` searches your own conversations
    #[arg(long, value_name = "PERSON", add = ArgValueCompleter::new(complete::recipients))]
    to: Option<String>,
    /// Wait this long for the answer [default: no limit in a terminal, 50s in a script]
    #[arg(long, value_name = "TIME", value_parser = parse_wait_duration)]
    wait: Option<Duration>,
    /// Name this question, so that repeating the command keeps waiting instead of asking again
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

/// A place with its changes.
struct TracedPlace {
    repository: Repository,
    place: CodePlace,
    history: PlaceHistory,
}

impl WhyArgs {
    pub(crate) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        let to = self.to.as_deref().map(CliRecipient::parse).transpose()?;
        if self.full && to.as_ref().is_some_and(|to| *to != CliRecipient::Me) {
            return Err(CliError::usage(
                "--full shows only your own conversations",
                "leave out --full to ask that person, or leave out --to.",
            ));
        }
        self.question.take_if(|text| text.trim().is_empty());
        let typed = self.place.clone();
        let read = move || Ok(TracedPlace::read(&typed)?);
        let traced = passages::run_with_progress(context, "reading the history", read).await?;

        if let (CodePlace::File(FilePlace { path, lines: None, .. }), Some(number)) =
            (&traced.place, &self.question)
            && number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
        {
            return Err(CliError::usage(
                format!("\"{number}\" would be the question"),
                format!("for that line, type {path}:{number}."),
            ));
        }

        let can_choose =
            traced.history.changes.len() > 1 && context.is_typed_command() && prompt::can_ask();
        let unmarked = |index| Some(ChosenChange { index, is_marked: false });
        let chosen = match &self.change {
            Some(name) => unmarked(choice::find_named(&traced, name)?),
            None if can_choose => choice::ask(context, &traced).await?,
            None => unmarked(traced.history.latest()),
        };
        let Some(chosen) = chosen else { return Ok(CliOutput::already_printed()) };

        let change = &traced.history.changes[chosen.index];
        let mut output = match self
            .find_recipient(context, &traced.repository, change, to, chosen.is_marked)
            .await?
        {
            Some((address, commit)) => self.ask(context, &traced, change, commit, address).await?,
            None => {
                own::show(
                    context,
                    &self,
                    &traced,
                    chosen.index,
                    can_choose || self.change.is_some(),
                )
                .await?
            }
        };
        if let Some(document) = output.json.as_object_mut() {
            document
                .insert("changes".to_owned(), traced.history.changes.iter().map(to_json).collect());
        }
        Ok(output)
    }

    /// Returns the address to ask about a commit, or `None` if the person's own conversations are searched.
    async fn find_recipient<'a>(
        &self,
        context: &CliContext,
        repository: &Repository,
        change: &'a CodeChange,
        to: Option<CliRecipient>,
        is_marked: bool,
    ) -> Result<Option<(String, &'a CommitSummary)>, CliError> {
        let Some(commit) = &change.commit else {
            if to.is_some_and(|to| to != CliRecipient::Me) {
                return Err(CliError::usage(
                    "that change is not committed, so nobody else has it",
                    "omit --to, or use `messaging ask`.",
                ));
            }
            return Ok(None);
        };
        if self.full || (is_marked && to.is_none() && self.question.is_none()) {
            return Ok(None);
        }
        if to.as_ref().is_some_and(CliRecipient::is_agent) {
            return Ok(self.to.clone().map(|address| (address, commit)));
        }

        let Some(person) = authors::find_colleague(context, repository, commit, to).await? else {
            return Ok(None);
        };
        let mailbox = mailbox_of(context, &context.connect().await?, person).await?;
        Ok(Some((mailbox.to_string(), commit)))
    }

    async fn ask(
        &self,
        context: &CliContext,
        traced: &TracedPlace,
        change: &CodeChange,
        commit: &CommitSummary,
        address: String,
    ) -> Result<CliOutput, CliError> {
        context.print_note(&describe(commit, change.lines.as_ref()));
        for limit in &traced.history.limits {
            context.print_note(&history_limit(limit));
        }

        let reference = CodeReference {
            repository: traced.repository.name(),
            lines: change.lines.as_ref().map(ChangedLines::range),
            commit: commit.id.clone(),
        };
        let question = self.question.as_deref().unwrap_or("Why was this changed?").trim();
        AskArgs::new(address, format!("{question}\n{reference}"), self.wait, self.key.clone())
            .run(context)
            .await
    }
}

impl TracedPlace {
    fn read(typed: &str) -> Result<Self, PlaceError> {
        let folder = std::env::current_dir().with_path("open the folder", ".")?;
        let (repository, place) = CodePlace::find(typed, &folder)?;
        let history = PlaceHistory::read(&repository, &place)?;
        Ok(Self { repository, place, history })
    }
}

fn describe(commit: &CommitSummary, lines: Option<&ChangedLines>) -> String {
    let verb = match lines {
        None => "made that commit",
        Some(changed) if changed.is_filtered => "last changed that file",
        Some(changed) if changed.are_removed => "removed lines there",
        Some(changed) if changed.lines.len() == 1 => "changed that line",
        Some(_) => "changed those lines",
    };
    let author = one_line(&commit.author, 60);
    format!(
        "{author} {verb} on {}: \"{}\".",
        format_day(commit.authored_at),
        one_line(&commit.subject, 120)
    )
}

fn to_json(change: &CodeChange) -> Value {
    let commit = change.commit.as_ref();
    let count = |are_removed| {
        let changed = change.lines.as_ref()?;
        Some(if changed.are_removed == are_removed { changed.lines.len() } else { 0 })
    };
    json!({
        "commit": commit.map(|commit| &commit.id),
        "author": commit.map(|commit| &commit.author),
        "email": commit.map(|commit| &commit.email),
        "at": commit.map(|commit| commit.authored_at),
        "subject": commit.map(|commit| &commit.subject),
        "lines": count(false),
        "removed": count(true),
    })
}
