//! Opens and searches the person's saved conversations, for `why` and `answer`.
//! Spec: §11 "Answers"

use std::io::{IsTerminal as _, stderr, stdin, stdout};

use messaging_actions::time::LocalTimeFormatter;
use messaging_core::code::Code;
use messaging_core::time::Ms;
use messaging_harness::provider::own_variables;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_runtime::ancestry::ProcessAncestry;
use messaging_runtime::clock;
use messaging_runtime::program::quoted;
use messaging_share::ShareHarness;
use messaging_transcripts::{
    ChangeStory, PlaceError, SavedConversation, SettingsFolder, StoryQuery, TranscriptCatalog,
};
use messaging_worktree::repository::Repository;

use crate::context::CliContext;
use crate::error::CliError;
use crate::invocation::access;
use crate::terminal::render::safe_line;

/// Lists the transcripts, if the person is asking in a terminal. No daemon takes part, so this is the only check.
pub(crate) async fn open_catalog(context: &CliContext) -> Result<TranscriptCatalog, CliError> {
    const REMEDY: &str = "run it in your own terminal. In Claude Code or Codex, ask the agent, which has the tool messaging_why.";
    access::require_person(context).map_err(|fault| {
        if context.caller().is_agent() { fault.with_remedy(REMEDY) } else { fault }
    })?;
    // An editor's extension shares the editor's terminal, but gives its commands only pipes.
    let has_terminal = stdin().is_terminal() || stdout().is_terminal() || stderr().is_terminal();
    let is_typed = context.evidence.has_answered()
        || ProcessAncestry::current().is_some_and(|family| family.is_part_of_typed_line());
    if !is_typed || !has_terminal {
        let why = "your conversations are shown only in a terminal that no agent has started";
        return Err(CliError::new(Code::Forbidden, why).with_remedy(REMEDY));
    }

    let home = context.home()?;
    run_with_progress(context, "listing your conversations", move || read_catalog(&home)).await
}

/// Lists the conversations of a home's team.
pub(crate) fn read_catalog(home: &std::path::Path) -> Result<TranscriptCatalog, CliError> {
    let folders = SettingsFolder::all(&own_variables(), home);
    TranscriptCatalog::read_for_team(&folders, home).map_err(crate::teams::table_error)
}

/// Does slow work in a thread, so that Ctrl-C still ends the command.
pub(crate) async fn run_with_progress<T: Send + 'static>(
    context: &CliContext,
    label: &str,
    work: impl FnOnce() -> Result<T, CliError> + Send + 'static,
) -> Result<T, CliError> {
    let outcome = context.with_progress(label, tokio::task::spawn_blocking(work)).await;
    outcome.map_err(|error| CliError::new(Code::Internal, error.to_string()))?
}

/// Names the person's other computers if a search has found nothing, because the conversation may be on one of them.
pub(crate) async fn other_computers(context: &CliContext, story: &ChangeStory) -> Vec<String> {
    let list = async {
        let link = context.connect().await.ok()?;
        link.call::<call::DeviceList>(&Nothing {}).await.ok()
    };
    let list = if story.conversations.is_empty() { list.await } else { None };
    let devices = list.into_iter().flat_map(|list| list.devices);
    devices
        .filter(|device| device.current && device.own.is_none())
        .map(|device| safe_line(device.label.as_str()))
        .collect()
}

pub(crate) fn format_day(at: Ms) -> String {
    LocalTimeFormatter::local().format_recent_date(at, clock::wall())
}

pub(crate) async fn find_story(
    context: &CliContext,
    catalog: TranscriptCatalog,
    repository: Repository,
    query: StoryQuery,
) -> Result<ChangeStory, CliError> {
    let search = move || Ok(ChangeStory::find(&catalog, &repository, query));
    run_with_progress(context, "searching your conversations", search).await
}

impl From<PlaceError> for CliError {
    fn from(error: PlaceError) -> Self {
        Self::usage(safe_line(error.to_string().trim_end_matches('.')), error.remedy())
    }
}

/// Returns the command that continues a conversation, unless its id or its folder would not be safe to paste.
pub(crate) fn resume_command(saved: &SavedConversation) -> Option<String> {
    let mut command = String::new();
    if saved.folder.is_dir() && std::env::current_dir().is_ok_and(|current| current != saved.folder)
    {
        command += &format!("cd {} && ", quoted(saved.folder.to_str()?));
    }
    if let (variable, Some(folder)) = saved.settings.selecting_variable(&own_variables()) {
        command += &format!("{variable}={} ", quoted(&folder));
    }
    command += match saved.settings.harness {
        ShareHarness::ClaudeCode => "claude --resume ",
        ShareHarness::Codex => "codex resume ",
    };

    let is_uuid = saved
        .id
        .split('-')
        .all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_hexdigit()));
    (is_uuid && safe_line(&command).trim() == command.trim()).then(|| command + &saved.id)
}
