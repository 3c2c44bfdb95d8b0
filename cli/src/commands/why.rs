//! `messaging why`.
//! Spec: §11 "Answers"

mod choice;
mod colleague;
mod own;

use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_runtime::files::IoResultExt as _;
use messaging_transcripts::{CodeChange, CodePlace, FilePlace, PlaceError, PlaceHistory};
use messaging_worktree::repository::Repository;
use serde_json::{Value, json};

use self::choice::ChosenChange;
use self::colleague::ColleagueQuestion;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::body::{self, TextPurpose};
use crate::mail::asking::parse_wait_duration;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;
use crate::why::passages;

/// Find out why a line was changed
///
/// If the change is yours, this shows its commit, and the passage of your Claude Code or Codex conversation that made it.
/// That needs no model and no team, and works only in your own terminal. If it finds no conversation, it exits with status 6.
///
/// If the change is a colleague's, this shows the answers that you already have for it. Then it asks them and waits, like
/// `messaging ask`. The first time, it asks you who the commit's author is.
///
/// A range, a file or several commits usually have several changes, and you choose one from a list. A script gets the latest.
///
/// Examples:
///   messaging why src/price.py:42
///   messaging why src/price.py:40-48 "Why no cache?"
///   messaging why main..HEAD --no-wait
///   messaging why 3f2a9c1 "What else did you try?" --to bob
///
/// See also: messaging answer, messaging ask, messaging reply
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WhyArgs {
    /// FILE:LINE, FILE:FIRST-LAST, a file, a commit, A..B, or a link to a line or a commit
    #[arg(value_name = "PLACE", value_hint = clap::ValueHint::FilePath)]
    place: String,
    /// Your question, or `-` to read standard input [default: you type it after seeing the commit; in a script, "Why was this changed?"]
    #[arg(value_name = "QUESTION")]
    question: Option<String>,
    /// Show your whole conversation in a pager, with its edits and commands; this asks nobody
    #[arg(long, conflicts_with_all = ["wait", "no_wait", "key"])]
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
    /// Send the question and return; the answer will appear in `messaging status`
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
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
        if self.question.as_deref() == Some("-") {
            let text = body::read_chat_text(context, None, TextPurpose::AgentMessage).await?;
            self.question = Some(text.trim().to_owned());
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
        let shows_own = self.full || (chosen.is_marked && to.is_none() && self.question.is_none());
        let mut asked = None;
        if change.commit.is_none() && to.as_ref().is_some_and(|to| *to != CliRecipient::Me) {
            return Err(CliError::usage(
                "that change is not committed, so nobody else has it",
                "omit --to, or use `messaging ask`.",
            ));
        } else if !shows_own {
            asked = ColleagueQuestion::new(context, &self, &traced, change).run(to).await?;
        }

        let is_listed = can_choose || self.change.is_some();
        let mut output = match asked {
            Some(output) => output,
            None => own::show(context, &self, &traced, chosen.index, is_listed).await?,
        };
        if let Some(document) = output.json.as_object_mut() {
            document
                .insert("changes".to_owned(), traced.history.changes.iter().map(to_json).collect());
        }
        Ok(output)
    }
}

impl TracedPlace {
    fn read(typed: &str) -> Result<Self, PlaceError> {
        let mut folder = std::env::current_dir().with_path("open the folder", ".")?;
        // An alias of git runs at the top of the checkout, and this names the folder where it was typed.
        if let Some(prefix) = std::env::var_os("GIT_PREFIX")
            && folder.join(".git").exists()
        {
            folder.push(prefix);
        }
        let (repository, place) = CodePlace::find(typed, &folder)?;
        let history = PlaceHistory::read(&repository, &place)?;
        Ok(Self { repository, place, history })
    }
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
