//! Has the harness of the best conversation draft an answer, with the person's sign-in.
//! Spec: §11 "Answers"

use std::io;
use std::path::Path;
use std::process::Stdio;

use messaging_actions::shares_file::{ShareEntry, SharesFile};
use messaging_client::Place;
use messaging_core::peer_text::one_line;
use messaging_daemon_engine::{ShareJob, ShareJobResult};
use messaging_harness::provider::own_variables;
use messaging_ipc::current::call;
use messaging_ipc::latest::ListAgents;
use messaging_share::{DraftSources, RunnerSettings, SharedFiles};
use messaging_transcripts::{
    ChangeStory, FoundConversation, MatchBasis, PassageSize, write_for_model,
};
use tokio::io::AsyncWriteExt as _;

use super::provider::{ProviderName, check_windows};
use super::question::WaitingQuestion;
use crate::address::own_person;
use crate::context::CliContext;
use crate::error::CliError;
use crate::passages::format_day;
use crate::prompt;
use crate::shares::RunnerJob;

pub(super) struct DraftRunner<'a> {
    story: &'a ChangeStory,
    best: &'a FoundConversation,
    settings: RunnerSettings,
    provider: ProviderName,
    /// Whether a record shows that the conversation had the same provider.
    is_provider_known: bool,
    owner: String,
}

impl<'a> DraftRunner<'a> {
    /// Finds the harness and its provider. Nothing is sent yet.
    pub(super) async fn prepare(
        context: &CliContext,
        story: &'a ChangeStory,
        best: &'a FoundConversation,
    ) -> Result<Self, CliError> {
        let mut variables = own_variables();
        variables.insert(
            "PATH".to_owned(),
            messaging_worker::path_without_checkouts().to_string_lossy().into_owned(),
        );
        match best.saved.settings.selecting_variable(&variables) {
            (name, Some(folder)) => variables.insert(name.to_owned(), folder),
            (name, None) => variables.remove(name),
        };
        let files = SharedFiles::select(story.repository.root(), Some("HEAD"), &[])?;
        let settings =
            RunnerSettings::capture(best.saved.settings.harness, files, None, None, &variables)?;

        let link = context.connect().await?;
        let agents = link.call::<call::AgentsList>(&ListAgents::ALL).await?.agents;
        let place = Place::home(&context.home()?);
        let has_window = check_windows(&place, &agents, story, &settings, &variables)?;
        let provider = ProviderName::of(settings.harness, &variables)?;
        let is_provider_known = provider.check(&best.saved)? || has_window;

        let owner = link.fetch_name(&own_person(&link).await?).await;
        Ok(Self { story, best, settings, provider, is_provider_known, owner })
    }

    pub(super) fn describe(&self) -> String {
        let provider = self
            .settings
            .route()
            .map(|route| one_line(&route.to_string(), 200))
            .unwrap_or_default();
        format!("have {} draft one, at {provider}", self.settings.harness.table_entry().title())
    }

    /// Returns a draft, with a last line that says what it is based on. It is empty if the person stops it.
    pub(super) async fn draft(
        &self,
        context: &CliContext,
        question: &WaitingQuestion,
    ) -> Result<String, CliError> {
        let warning = "There is no record of which provider that conversation used, so this one may not have seen it yet.";
        if !self.is_provider_known && !prompt::confirm(warning).await? {
            return Ok(String::new());
        }

        let home = context.home()?;
        let draft = Some(self.sources());
        let job = ShareJob {
            settings: SharesFile::add(
                &home,
                ShareEntry { name: None, runner: self.settings.clone() },
            )?,
            asker: question.asker.clone(),
            text: question.content.text.clone(),
            earlier: question
                .content
                .earlier
                .iter()
                .map(|earlier| (earlier.question.clone(), earlier.answer.clone()))
                .collect(),
        };
        let result =
            context.with_progress("drafting", run_job(&home, RunnerJob { job, draft })).await;
        let text = result
            .unwrap_or_else(|error| Err(error.to_string().into()))
            .map_err(|why| CliError::local_failure(why.into_untrusted(), "write the answer."))?;

        let others = if self.conversations().count() > 1 { " and others" } else { "" };
        let doubt = if self.best.basis.is_guess() || self.best.basis == MatchBasis::Committed {
            ", which may not have made the change"
        } else {
            ""
        };
        Ok(format!(
            "{}\n\n(Drafted from a conversation of {}{others}{doubt}. {} read this answer.)",
            text.as_untrusted(),
            format_day(self.best.at),
            self.owner
        ))
    }

    /// Lists the conversations of the runner's own account and provider. Those of another must not reach its provider.
    fn conversations(&self) -> impl Iterator<Item = &FoundConversation> {
        self.story
            .conversations
            .iter()
            .filter(|found| found.saved.settings == self.best.saved.settings)
            .filter(|found| self.provider.check(&found.saved).is_ok())
    }

    fn sources(&self) -> DraftSources {
        let ChangeStory { repository, change, words, .. } = self.story;
        let mut commit_text = None;
        if let Some(change) = change
            && let Some(commit) = &change.commit
        {
            // A partial clone may lack the diff, and the conversations are still worth a draft.
            let patch = change.patch(repository).unwrap_or_default();
            commit_text = Some(format!("{} {}\n\n{patch}", commit.id, commit.subject));
        }

        let passage = self.best.for_model().passage(words, PassageSize::default());
        let to_text = |found: &FoundConversation| {
            heading_for_model(found) + &found.for_model().to_text(&self.owner)
        };
        DraftSources {
            owner: self.owner.clone(),
            passage: heading_for_model(self.best) + &write_for_model(&passage, &self.owner),
            dialogues: self.conversations().map(to_text).collect(),
            commit: commit_text,
        }
    }
}

fn heading_for_model(found: &FoundConversation) -> String {
    let basis = match found.basis {
        MatchBasis::Line | MatchBasis::Commit => "made the change",
        MatchBasis::Committed => "committed the change, and may not have written it",
        MatchBasis::Words | MatchBasis::Window => {
            "is only a guess, and may be about something else"
        }
    };
    format!("[This conversation of {} {basis}.]\n", format_day(found.at))
}

/// Runs `share answer`. However this process ends, that one then stops the harness and deletes its files.
async fn run_job(home: &Path, job: RunnerJob) -> io::Result<ShareJobResult> {
    let mut command = tokio::process::Command::new(std::env::current_exe()?);
    let mut runner = command
        .arg("--home")
        .arg(home)
        .args(["share", "answer"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut input = runner.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
    input.write_all((serde_json::to_string(&job)? + "\n").as_bytes()).await?;

    let output = runner.wait_with_output().await?;
    serde_json::from_slice(&output.stdout)
        .or(Err(io::Error::other(format!("the runner ended without a result ({})", output.status))))
}
