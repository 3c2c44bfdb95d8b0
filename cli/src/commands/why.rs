//! `messaging why`.
//! Spec: §11 "Answers"

use std::path::Path;
use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::peer_text::one_line;
use messaging_runtime::files::{self, PathError};
use messaging_share::ShareError;
use messaging_transcripts::{
    CodeChange, CodeReference, CommitSummary, ConversationQuery, LineRange, QuestionWords, blame,
};
use messaging_worktree::repository::Repository;
use serde_json::json;

use super::ask::AskArgs;
use crate::address::CliRecipient;
use crate::address::person::mailbox_of;
use crate::asking::parse_wait_duration;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::passages::{self, Passages, format_day};
use crate::render::{CliOutput, safe_line};
use crate::{authors, complete};

/// Find out why a line was changed
///
/// If the change is yours, this shows the passage of your Claude Code or Codex conversation that made it. That needs no model
/// and no team, and works only in your own terminal. If it finds nothing, it exits with status 6.
///
/// If the change is a colleague's, this asks them and waits, like `messaging ask`. The first time, it asks you who the
/// commit's author is.
///
/// Examples:
///   messaging why src/price.py:42
///   messaging why src/price.py:40-48 "Why no cache?"
///   messaging why 3f2a9c1 "What else did you try?" --to bob
///
/// See also: messaging answer, messaging ask, messaging reply
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WhyArgs {
    /// FILE:LINE, FILE:FIRST-LAST or a commit
    #[arg(value_name = "PLACE", value_hint = clap::ValueHint::FilePath)]
    place: String,
    /// Your question [default: "Why was this changed?"]
    #[arg(value_name = "QUESTION")]
    question: Option<String>,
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

/// The change that an argument names.
struct NamedChange {
    repository: Repository,
    change: CodeChange,
    lines: Option<LineRange>,
    older_commits: usize,
}

impl WhyArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let to = self.to.as_deref().map(CliRecipient::parse).transpose()?;
        let question = self
            .question
            .filter(|text| !text.trim().is_empty())
            .unwrap_or("Why was this changed?".to_owned());
        let find = move || {
            NamedChange::find(&self.place).map_err(|error| {
                CliError::usage(safe_line(&error.to_string()), "see `messaging why --help`.")
            })
        };
        let named = passages::run_with_progress(context, "reading the history", find).await?;

        let Some(commit) = &named.change.commit else {
            if to.is_some_and(|to| to != CliRecipient::Me) {
                return Err(CliError::usage(
                    "that change is not committed, so nobody else has it",
                    "omit --to, or use `messaging ask`.",
                ));
            }
            return named.show_own(context, &question).await;
        };
        let address = match self.to {
            Some(address) if to.as_ref().is_some_and(CliRecipient::is_agent) => address,
            _ => match authors::find_colleague(context, &named.repository, commit, to).await? {
                Some(person) => {
                    mailbox_of(context, &context.connect().await?, person).await?.to_string()
                }
                None => return named.show_own(context, &question).await,
            },
        };

        context.print_note(&named.describe());
        let reference = CodeReference {
            repository: named.repository.name(),
            lines: named.lines,
            commit: commit.id.clone(),
        };
        AskArgs::new(address, format!("{}\n{reference}", question.trim()), self.wait, self.key)
            .run(context)
            .await
    }
}

impl NamedChange {
    fn find(place: &str) -> Result<Self, ShareError> {
        let Some(mut lines) = LineRange::parse(place) else {
            let repository = Repository::containing(Path::new("."))?;
            let commit =
                CommitSummary::read(&repository, place.trim()).map_err(|error| match Path::new(
                    place,
                )
                .exists()
                {
                    true => ShareError::Invalid(format!("{place} needs a line number.")),
                    false => error,
                })?;
            return Ok(Self {
                change: CodeChange::of_commit(&repository, commit, None),
                repository,
                lines: None,
                older_commits: 0,
            });
        };

        // A path that was copied from a forge starts at the repository's root.
        let from_root = || {
            files::real(Repository::containing(Path::new(".")).ok()?.root().join(&lines.path)).ok()
        };
        let file = files::real(&lines.path)
            .or_else(|error| from_root().ok_or(PathError::new("read", &lines.path, error)))?;
        let repository = Repository::containing(files::folder_of(&file))?;
        lines.path = file
            .strip_prefix(repository.root())
            .unwrap_or(&file)
            .to_string_lossy()
            .replace(std::path::MAIN_SEPARATOR, "/");

        let blamed = blame(&repository, &lines)?;
        Ok(Self {
            repository,
            change: blamed.change,
            lines: Some(blamed.lines),
            older_commits: blamed.older_commits,
        })
    }

    fn describe(&self) -> String {
        let verb = match &self.lines {
            None => "made that commit",
            Some(_) if self.older_commits > 0 => "made the latest of several changes there",
            Some(lines) if lines.first == lines.last => "changed that line",
            Some(_) => "changed those lines",
        };
        match &self.change.commit {
            Some(commit) => format!(
                "{} {verb} on {}: \"{}\".",
                one_line(&commit.author, 60),
                format_day(commit.authored_at),
                one_line(&commit.subject, 120)
            ),
            None => "That change is not committed.".to_owned(),
        }
    }

    async fn show_own(self, context: &CliContext, question: &str) -> Result<CliOutput, CliError> {
        let catalog = passages::open_catalog(context).await?;
        let mut text = self.describe() + "\n";
        let words = QuestionWords::about(question, &self.change, self.lines.as_ref());
        let query = ConversationQuery { change: self.change, words, window: None };
        let passages = Passages::find(context, catalog, self.repository, query).await?;

        text += &passages.render_limits();
        let mut conversations = Vec::new();
        for found in &passages.found.conversations {
            let resume = passages::resume_command(&found.saved);
            text += &format!("\n{}", passages.render(&context.screen, found, 0));
            text.extend(resume.iter().map(|command| format!("To continue it: {command}\n")));

            let entries: Vec<_> =
                found.dialogue.passage(&passages.query.words, 0).into_iter().flatten().collect();
            conversations.push(json!({"id": found.saved.id, "harness": found.saved.settings.harness, "basis": found.basis, "passage": entries, "resume": resume}));
        }

        let exit = if conversations.is_empty() { CliExitCode::NotFound } else { CliExitCode::Done };
        let commit = passages.query.change.commit.map(|commit| commit.id);
        let document = json!({"commit": commit, "conversations": conversations, "unreadable": passages.found.unreadable.len()});
        Ok(CliOutput { exit, ..CliOutput::new(document, text) })
    }
}
