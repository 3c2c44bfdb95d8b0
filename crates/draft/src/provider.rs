//! Keeps a draft from taking the person's work to another provider than it had.
//! Spec: §11 "Answers"

use messaging_client::Place;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::one_line;
use messaging_harness::provider::window::WindowProvider;
use messaging_harness::provider::{ProviderRoute, SettingsReader, Variables};
use messaging_harness::table::Harness;
use messaging_harness::table::codex::provider::CodexSettings;
use messaging_share::{RunnerSettings, ShareError};
use messaging_transcripts::{ChangeStory, SavedConversation};
use messaging_worktree::repository::Repository;

use crate::DraftError;

/// The provider and account that a draft would use.
pub(crate) struct DraftProvider {
    harness: Harness,
    pub(crate) route: ProviderRoute,
    variables: Variables,
    /// Its name in Codex's settings and transcripts. Claude Code has none.
    name: Option<String>,
}

impl DraftProvider {
    pub(crate) fn of(settings: &RunnerSettings, variables: Variables) -> Result<Self, ShareError> {
        let harness = settings.harness.table_entry();
        // The name is only compared, so any file may be read.
        let reader = SettingsReader { is_agent_writable: &|_| false };
        let codex =
            (harness == Harness::Codex).then(|| CodexSettings::read(&variables, &[], reader));
        let name = codex.transpose()?.map(|codex| codex.provider_id().to_owned());
        Ok(Self { harness, route: settings.route()?, variables, name })
    }

    /// Fails unless an agent's window uses this provider and account.
    pub(crate) fn check_agent(&self, place: &Place, agent: &SessionName) -> Result<(), DraftError> {
        let window = WindowProvider::of(place, agent)
            .ok_or_else(|| DraftError::UnknownProvider(agent.clone()))?;
        if window.is_same_as(self.harness, &self.route, &self.variables) {
            return Ok(());
        }
        Err(self.mismatch(format!("the agent {agent}"), Some(&window)))
    }

    /// Fails if a conversation names another provider. Returns whether it names this one.
    pub(crate) fn check_conversation(&self, saved: &SavedConversation) -> Result<bool, DraftError> {
        let Some(own) = &self.name else { return Ok(false) };
        match saved.providers().find(|name| name != own) {
            Some(other) => Err(DraftError::OtherProvider {
                own: format!("the provider {own}"),
                user: "that conversation".to_owned(),
                other: one_line(other, 60),
            }),
            None => Ok(saved.providers().next().is_some()),
        }
    }

    /// Fails if a window in the repository, with the same settings folder, may have used another provider or account.
    /// Returns whether any window there is known to have used this one.
    pub(crate) fn check_windows(
        &self,
        place: &Place,
        story: &ChangeStory,
    ) -> Result<bool, DraftError> {
        let mut is_confirmed = false;
        for (folder, window) in WindowProvider::all(place, self.harness) {
            // A worktree may have been removed since.
            let is_there = || {
                story.conversations.iter().any(|found| found.saved.folder == folder)
                    || Repository::root_of(&folder)
                        .is_some_and(|root| story.repository.shares_history_with(root))
            };
            match &window {
                Some(window) if !window.has_settings_of(self.harness, &self.variables) => {}
                Some(window) if window.is_same_as(self.harness, &self.route, &self.variables) => {
                    is_confirmed = is_confirmed || is_there();
                }
                _ if is_there() => {
                    let user = "a window in that repository".to_owned();
                    return Err(self.mismatch(user, window.as_ref()));
                }
                _ => {}
            }
        }
        Ok(is_confirmed)
    }

    fn mismatch(&self, user: String, window: Option<&WindowProvider>) -> DraftError {
        let own = self.route.to_string();
        let other = match window.map(|window| window.route.to_string()) {
            Some(route) if route == own => "another path, account or settings folder there".into(),
            Some(route) => one_line(&route, 200),
            None => "an unknown provider".to_owned(),
        };
        DraftError::OtherProvider { own, user, other }
    }
}
