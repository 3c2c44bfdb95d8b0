//! Keeps a draft from taking a conversation to another provider than it had.
//! Spec: §11 "Answers"

use std::path::PathBuf;

use messaging_client::Place;
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_harness::provider::window::WindowProvider;
use messaging_harness::provider::{SettingsReader, Variables};
use messaging_harness::table::codex::provider::CodexSettings;
use messaging_ipc::latest::AgentView;
use messaging_share::{RunnerSettings, ShareError, ShareHarness};
use messaging_transcripts::{ChangeStory, SavedConversation};
use messaging_worktree::repository::Repository;

use crate::error::CliError;

/// The name that the runner's provider has in Codex's settings and transcripts. Claude Code has none.
pub(super) struct ProviderName(Option<String>);

impl ProviderName {
    pub(super) fn of(harness: ShareHarness, variables: &Variables) -> Result<Self, ShareError> {
        if harness != ShareHarness::Codex {
            return Ok(Self(None));
        }
        // The name is only compared, so any file may be read.
        let reader = SettingsReader { is_agent_writable: &|_| false };
        Ok(Self(Some(CodexSettings::read(variables, &[], reader)?.provider_id().to_owned())))
    }

    /// Fails if a conversation names another provider. Returns whether it names this one.
    pub(super) fn check(&self, conversation: &SavedConversation) -> Result<bool, CliError> {
        let Some(own) = &self.0 else { return Ok(false) };
        match conversation.providers().find(|name| name != own) {
            Some(other) => Err(CliError::new(
                Code::Forbidden,
                format!(
                    "Codex now uses the provider {own}, but that conversation used {}",
                    one_line(other, 60)
                ),
            )),
            None => Ok(conversation.providers().next().is_some()),
        }
    }
}

/// Fails if a window in the repository, with the same settings folder, may have used another provider or account.
/// Returns whether any window there is known to have used this one.
pub(super) fn check_windows(
    place: &Place,
    agents: &[AgentView],
    story: &ChangeStory,
    settings: &RunnerSettings,
    variables: &Variables,
) -> Result<bool, CliError> {
    let harness = settings.harness.table_entry();
    let route = settings.route()?;
    // The records of 0.5.0 have no folder.
    let older = agents.iter().filter_map(|agent| {
        Some((
            PathBuf::from(agent.folder.as_ref()?.as_untrusted()),
            Some(WindowProvider::of(place, &agent.agent)?),
        ))
    });

    let mut is_confirmed = false;
    for (folder, provider) in WindowProvider::all(place, harness).into_iter().chain(older) {
        // A worktree may have been removed since.
        let is_there = || {
            story.conversations.iter().any(|found| found.saved.folder == folder)
                || Repository::root_of(&folder)
                    .is_some_and(|root| story.repository.shares_history_with(root))
        };
        let other = match provider {
            Some(window) if !window.has_settings_of(harness, variables) => continue,
            Some(window) if window.is_same_as(harness, &route, variables) => {
                is_confirmed = is_confirmed || is_there();
                continue;
            }
            Some(window) if window.route.to_string() != route.to_string() => {
                window.route.to_string()
            }
            Some(_) => "another account or path there".to_owned(),
            None => "an unknown provider".to_owned(),
        };
        if is_there() {
            return Err(CliError::new(
                Code::Forbidden,
                format!(
                    "this terminal's settings use {route}, but a window in that repository used {other}"
                ),
            ));
        }
    }
    Ok(is_confirmed)
}
