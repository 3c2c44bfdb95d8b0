//! Chooses the harness that drafts an answer, and what its model can read.
//! Spec: §11 "Answers"

use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{one_line, terminal_safe};
use messaging_core::time::Ms;
use messaging_harness::provider::Variables;
use messaging_ipc::methods::answer::AnswerText;
use messaging_ipc::methods::held::DraftBasis;
use messaging_share::{DraftSources, RunnerSettings, ShareError, ShareHarness, SharedFiles};
use messaging_transcripts::{
    ChangeStory, FoundConversation, MatchBasis, PassageSize, SettingsFolder, TranscriptCatalog,
    uncommitted_patch, without_files, write_for_model,
};
use messaging_worktree::git::path_without_checkouts;
use messaging_worktree::repository::Repository;

use crate::provider::DraftProvider;
use crate::{DraftAgent, DraftError, DraftJob, DraftQuestion, StorySearch};

/// What a draft takes from the device, and from the process that asks for it.
#[derive(Clone)]
pub struct DraftEnvironment {
    /// The daemon's home.
    pub(crate) home: PathBuf,
    /// The variables that choose the provider and the key.
    pub(crate) variables: Variables,
    /// The agents whose copies can answer a question that is for the person.
    pub(crate) agents: Vec<DraftAgent>,
}

impl DraftEnvironment {
    /// Takes `PATH` from this process, without the folders that an agent can write.
    #[must_use]
    pub fn new(home: PathBuf, mut variables: Variables, agents: Vec<DraftAgent>) -> Self {
        variables
            .insert("PATH".to_owned(), path_without_checkouts().to_string_lossy().into_owned());
        Self { home, variables, agents }
    }

    /// Errors: an agent's folder has no commit, or its harness would reach another provider from this process.
    pub fn check_provider(&self, agent: &DraftAgent) -> Result<(), DraftError> {
        let (_, provider) = self.capture_settings(agent.harness, &agent.folder)?;
        provider.check_agent(&Place::home(&self.home), &agent.name)
    }

    fn capture_settings(
        &self,
        harness: ShareHarness,
        folder: &Path,
    ) -> Result<(RunnerSettings, DraftProvider), ShareError> {
        let files = SharedFiles::select(folder, Some("HEAD"), &[])?;
        let settings = RunnerSettings::capture(harness, files, None, None, &self.variables)?;
        let provider = DraftProvider::of(&settings, self.variables.clone())?;
        Ok((settings, provider))
    }
}

/// A draft that is ready to run. No provider has got anything yet.
#[derive(Debug)]
pub struct DraftPlan {
    pub(crate) job: DraftJob,
    home: PathBuf,
    /// The agent whose copy drafts. Otherwise it is the harness of a saved conversation.
    agent: Option<SessionName>,
    provider: String,
    /// The draft's last line, which tells the asker what it is based on.
    footer: Option<String>,
    is_provider_known: bool,
}

impl DraftPlan {
    /// Plans a draft that can read only the last commit in the asked agent's folder.
    ///
    /// Errors: as for [`prepare`](Self::prepare).
    pub fn from_commits(
        environment: &DraftEnvironment,
        question: &DraftQuestion,
    ) -> Result<Self, DraftError> {
        let agent = question.agent.as_ref().ok_or(DraftError::NoHarness)?;
        Ok(Self::for_agent(environment, question, agent)?.0)
    }

    /// Searches the saved conversations, and plans a draft with them. This can take seconds.
    ///
    /// Errors: as for [`prepare`](Self::prepare), or the person has to choose the repository.
    pub fn search(
        environment: &DraftEnvironment,
        question: &DraftQuestion,
    ) -> Result<Self, DraftError> {
        let folders = SettingsFolder::all(&environment.variables, &environment.home);
        let catalog = TranscriptCatalog::read_for_team(&folders, &environment.home)
            .map_err(|error| DraftError::TeamTable(error.0))?;
        let agents = environment.agents.iter().map(|agent| agent.folder.clone());
        let search =
            StorySearch::begin(question, agents.chain(catalog.folders().map(Path::to_owned)));
        if search.repositories.len() > 1 {
            return Err(DraftError::NoRepository);
        }
        let story = search.finish(0, question, &catalog).ok_or(DraftError::NoHarness)?;
        Self::prepare(environment, question, &story)
    }

    /// Plans a draft with a story's conversations and the uncommitted changes. The asked agent's copy drafts it if that
    /// works in the story's repository, or else the harness of the best conversation, or else of any agent there.
    ///
    /// Errors: there is no such harness, it cannot be run, or it would use another provider than the work had.
    pub fn prepare(
        environment: &DraftEnvironment,
        question: &DraftQuestion,
        story: &ChangeStory,
    ) -> Result<Self, DraftError> {
        let works_there = |agent: &&DraftAgent| {
            Repository::root_of(&agent.folder)
                .is_some_and(|root| story.repository.shares_history_with(root))
        };
        let agent = match (question.agent.as_ref().filter(works_there), story.conversations.first())
        {
            (Some(asked), _) => asked,
            (None, Some(best)) => {
                return Self::for_conversation(environment, question, story, best);
            }
            (None, None) => {
                environment.agents.iter().find(works_there).ok_or(DraftError::NoHarness)?
            }
        };
        let (plan, provider) = Self::for_agent(environment, question, agent)?;

        // The window's own conversation has been to this provider, whatever other windows have used.
        let place = Place::home(&environment.home);
        let may_read_others = provider.check_windows(&place, story).is_ok();
        let (own, others): (Vec<_>, Vec<_>) = story
            .conversations
            .iter()
            .partition(|found| question.conversation.as_ref() == Some(&found.saved.id));
        let own = own.into_iter().find(|found| !found.basis.is_guess()).or(story.window.as_ref());
        let others = if may_read_others { others } else { Vec::new() };
        let conversations = own.into_iter().chain(others).filter(|found| {
            let settings = &found.saved.settings;
            let (name, folder) = settings.selecting_variable(&environment.variables);
            settings.harness == agent.harness
                && environment.variables.get(name) == folder.as_ref()
                && provider.check_conversation(&found.saved).is_ok()
        });
        plan.with_private_work(question, story, &conversations.collect::<Vec<_>>())
    }

    fn for_agent(
        environment: &DraftEnvironment,
        question: &DraftQuestion,
        agent: &DraftAgent,
    ) -> Result<(Self, DraftProvider), DraftError> {
        let DraftAgent { name, harness, folder } = agent;
        let (plan, provider) = Self::capture(environment.clone(), question, *harness, folder)?;
        provider.check_agent(&Place::home(&environment.home), name)?;
        Ok((Self { agent: Some(name.clone()), ..plan }, provider))
    }

    fn for_conversation(
        environment: &DraftEnvironment,
        question: &DraftQuestion,
        story: &ChangeStory,
        best: &FoundConversation,
    ) -> Result<Self, DraftError> {
        let place = Place::home(&environment.home);
        let settings = &best.saved.settings;
        let mut environment = environment.clone();
        match settings.selecting_variable(&environment.variables) {
            (name, Some(folder)) => environment.variables.insert(name.to_owned(), folder),
            (name, None) => environment.variables.remove(name),
        };
        let (plan, provider) =
            Self::capture(environment, question, settings.harness, story.repository.root())?;
        let has_window = provider.check_windows(&place, story)?;
        let is_provider_known = provider.check_conversation(&best.saved)? || has_window;

        let conversations = story.conversations.iter().filter(|found| {
            found.saved.settings == *settings && provider.check_conversation(&found.saved).is_ok()
        });
        Self { is_provider_known, ..plan }.with_private_work(
            question,
            story,
            &conversations.collect::<Vec<_>>(),
        )
    }

    fn capture(
        environment: DraftEnvironment,
        question: &DraftQuestion,
        harness: ShareHarness,
        folder: &Path,
    ) -> Result<(Self, DraftProvider), ShareError> {
        let (settings, provider) = environment.capture_settings(harness, folder)?;
        let plan = Self {
            job: DraftJob { settings, question: question.for_model(), sources: None },
            home: environment.home,
            agent: None,
            provider: one_line(&provider.route.to_string(), 200),
            footer: None,
            is_provider_known: true,
        };
        Ok((plan, provider))
    }

    fn with_private_work(
        mut self,
        DraftQuestion { owner, .. }: &DraftQuestion,
        story: &ChangeStory,
        conversations: &[&FoundConversation],
    ) -> Result<Self, DraftError> {
        let files = &self.job.settings.files;
        let checkout = Repository::containing(&files.repository).map_err(ShareError::from)?;
        // A partial clone may lack a diff, and the conversations are still worth a draft.
        let uncommitted = uncommitted_patch(&checkout, &files.paths).unwrap_or_default();
        let is_denied = self.job.settings.denied_files()?.matcher();
        let uncommitted = without_files(&uncommitted, &is_denied);
        let commit = story.change.as_ref().and_then(|change| {
            let commit = change.commit.as_ref()?;
            let patch =
                without_files(&change.patch(&story.repository).unwrap_or_default(), &is_denied);
            Some(format!("{} {}\n\n{patch}", commit.id, commit.subject))
        });

        let is_guess = |found: &FoundConversation| found.basis.is_guess();
        let best = conversations.iter().find(|found| !is_guess(found)).or(conversations.first());
        let passage = best.map(|best| {
            let passage = best.for_model().passage(&story.words, PassageSize::default());
            heading_for_model(best) + &write_for_model(&passage, owner)
        });
        let to_text = |found: &&FoundConversation| {
            heading_for_model(found) + &found.for_model().to_text(owner)
        };
        self.job.sources = Some(DraftSources {
            owner: owner.clone(),
            passage: passage.unwrap_or_default(),
            dialogues: conversations.iter().map(to_text).collect(),
            commit,
            uncommitted,
        });

        // Unless the question is about a change, a guessed conversation may have nothing to do with the answer.
        let source = best.filter(|best| story.change.is_some() || !is_guess(best));
        let basis = source.map_or("the repository".to_owned(), |best| {
            let others = if conversations.len() > 1 { " and others" } else { "" };
            let is_doubtful = is_guess(best) || best.basis == MatchBasis::Committed;
            let doubt = if is_doubtful && story.change.is_some() {
                ", which may not have made the change"
            } else {
                ""
            };
            format!("a conversation of {}{others}{doubt}", format_day(best.at))
        });
        self.footer = Some(format!("(Drafted from {basis}. {owner} read this answer.)"));
        Ok(self)
    }

    /// Describes it, as in "have a copy of shop draft the answer, at api.anthropic.com".
    #[must_use]
    pub fn describe(&self) -> String {
        let harness = self.job.settings.harness.table_entry().title();
        let author =
            self.agent.as_ref().map_or(harness.to_owned(), |name| format!("a copy of {name}"));
        format!("have {author} draft the answer, at {}", self.provider)
    }

    /// Whether an agent's copy drafts it.
    #[must_use]
    pub const fn is_by_agent(&self) -> bool {
        self.agent.is_some()
    }

    /// Returns what the person must agree to besides, if anything.
    #[must_use]
    pub fn warning(&self) -> Option<&'static str> {
        (!self.is_provider_known).then_some(
            "There is no record of which provider that conversation used, so this one may not have seen it yet.",
        )
    }

    /// Returns what its model can read.
    #[must_use]
    pub const fn basis(&self) -> DraftBasis {
        if self.job.sources.is_some() { DraftBasis::PrivateWork } else { DraftBasis::Commits }
    }

    /// Runs the model on the person's quota, for up to five minutes. Dropping the future stops it.
    ///
    /// Errors: the harness gave no answer.
    pub async fn run(&self) -> Result<AnswerText, DraftError> {
        let text = self.job.run(&self.home).await?;
        let text =
            visible_text(&format!("{text}\n\n{}", self.footer.as_deref().unwrap_or_default()));
        AnswerText::new(text).or(Err(DraftError::Run("the draft is too long".to_owned())))
    }
}

/// Removes or escapes whatever a terminal would not show, because a model could hide text there.
#[must_use]
fn visible_text(text: &str) -> String {
    let text = terminal_safe(text);
    let mut lines: Vec<_> = text.trim().lines().map(str::trim_end).collect();
    lines.dedup_by(|line, previous| line.is_empty() && previous.is_empty());
    lines.join("\n")
}

fn heading_for_model(found: &FoundConversation) -> String {
    let basis = match found.basis {
        MatchBasis::Line | MatchBasis::Commit => "made the change",
        MatchBasis::Committed => "committed the change, and may not have written it",
        MatchBasis::Window => {
            "is that of the agent that was asked, and may be about something else"
        }
        MatchBasis::Words => "is only a guess, and may be about something else",
    };
    format!("[This conversation of {} {basis}.]\n", format_day(found.at))
}

fn format_day(at: Ms) -> String {
    let time = jiff::Timestamp::from_millisecond(at.as_i64()).unwrap_or_default();
    time.to_zoned_datetime(jiff::tz::TimeZone::system()).strftime("%-d %B %Y").to_string()
}
