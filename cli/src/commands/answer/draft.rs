//! Has the harness of the best conversation draft an answer, with the person's sign-in.
//! Spec: §11 "Answers"

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use messaging_actions::shares_file::{ShareEntry, SharesFile};
use messaging_client::Place;
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_daemon_engine::{ShareJob, ShareJobResult};
use messaging_harness::provider::window::WindowProvider;
use messaging_harness::provider::{Variables, own_variables};
use messaging_ipc::current::call;
use messaging_ipc::latest::{AgentView, ListAgents};
use messaging_share::{DraftSources, RunnerSettings, SharedFiles};
use messaging_transcripts::{
    ChangeStory, FoundConversation, MatchBasis, PassageSize, write_for_model,
};
use messaging_worktree::repository::Repository;
use tokio::io::AsyncWriteExt as _;

use super::question::WaitingQuestion;
use crate::address::own_person;
use crate::context::CliContext;
use crate::error::CliError;
use crate::passages::format_day;
use crate::render::safe_line;
use crate::shares::RunnerJob;

pub(super) struct DraftRunner<'a> {
    story: &'a ChangeStory,
    best: &'a FoundConversation,
    settings: RunnerSettings,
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
        check_provider(&Place::home(&context.home()?), &agents, story, &settings, &variables)?;

        let own = own_person(&link).await?;
        let owner = safe_line(&link.fetch_display_names(&own).await.typeable_name(&own));
        Ok(Self { story, best, settings, owner })
    }

    pub(super) fn describe(&self) -> String {
        let provider = self
            .settings
            .route()
            .map(|route| one_line(&route.to_string(), 200))
            .unwrap_or_default();
        format!("have {} draft one, at {provider}", self.settings.harness.table_entry().title())
    }

    /// Returns a draft, with a last line that says what it is based on.
    pub(super) async fn draft(
        &self,
        context: &CliContext,
        question: &WaitingQuestion,
    ) -> Result<String, CliError> {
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

    /// Lists the conversations of the runner's own account. Those of another must not reach its provider.
    fn conversations(&self) -> impl Iterator<Item = &FoundConversation> {
        self.story
            .conversations
            .iter()
            .filter(|found| found.saved.settings == self.best.saved.settings)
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

/// Fails if a window in the repository, with the same settings folder, may have used another provider or account.
fn check_provider(
    place: &Place,
    agents: &[AgentView],
    story: &ChangeStory,
    settings: &RunnerSettings,
    variables: &Variables,
) -> Result<(), CliError> {
    let harness = settings.harness.table_entry();
    let route = settings.route()?;
    // The records of 0.5.0 have no folder.
    let older = agents.iter().filter_map(|agent| {
        Some((
            PathBuf::from(agent.folder.as_ref()?.as_untrusted()),
            Some(WindowProvider::of(place, &agent.agent)?),
        ))
    });

    for (folder, provider) in WindowProvider::all(place, harness).into_iter().chain(older) {
        let other = match provider {
            Some(window)
                if !window.has_settings_of(harness, variables)
                    || window.is_same_as(harness, &route, variables) =>
            {
                continue;
            }
            Some(window) if window.route.to_string() != route.to_string() => {
                window.route.to_string()
            }
            Some(_) => "another account or path there".to_owned(),
            None => "an unknown provider".to_owned(),
        };
        // A worktree may have been removed since.
        if story.conversations.iter().any(|found| found.saved.folder == folder)
            || Repository::root_of(&folder)
                .is_some_and(|root| story.repository.shares_history_with(root))
        {
            return Err(CliError::new(
                Code::Forbidden,
                format!(
                    "this terminal's settings use {route}, but a window in that repository used {other}"
                ),
            ));
        }
    }
    Ok(())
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
