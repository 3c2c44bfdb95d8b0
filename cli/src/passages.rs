//! Searches the person's saved conversations, and shows what fits a question.
//! Spec: §11 "Answers"

use messaging_actions::time::LocalTimeFormatter;
use messaging_actions::wording::count_with_noun;
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_core::time::Ms;
use messaging_harness::caller::may_run_below_harness;
use messaging_harness::provider::own_variables;
use messaging_runtime::program::quoted;
use messaging_runtime::{clock, files};
use messaging_share::ShareHarness;
use messaging_transcripts::{
    ConversationQuery, FoundConversation, FoundConversations, MatchBasis, SavedConversation,
    SettingsFolder, Speaker, TranscriptCatalog, find_conversations,
};
use messaging_worktree::repository::Repository;

use crate::context::CliContext;
use crate::error::CliError;
use crate::render::{safe_line, wrap_with_prefix};
use crate::screen::{OutputSettings, TextStyle};
use crate::{access, prompt};

/// How long Claude Code keeps a conversation by default.
const KEPT_MS: u64 = 30 * 86_400_000;

/// The conversations of one repository that fit a question.
pub(crate) struct Passages {
    pub(crate) repository: Repository,
    pub(crate) query: ConversationQuery,
    pub(crate) found: FoundConversations,
}

/// Lists the transcripts, if the person is asking in a terminal. No daemon takes part, so this is the only check.
pub(crate) async fn open_catalog(context: &CliContext) -> Result<TranscriptCatalog, CliError> {
    access::require_person(context)?;
    if may_run_below_harness() || !prompt::can_ask() {
        let why = "your conversations are shown only in a terminal that no agent has started";
        return Err(CliError::new(Code::Forbidden, why).with_remedy(access::OWN_TERMINAL));
    }

    let folders = SettingsFolder::all(&own_variables(), &context.home()?);
    run_with_progress(context, "listing your conversations", move || {
        Ok(TranscriptCatalog::read(&folders))
    })
    .await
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

pub(crate) fn format_day(at: Ms) -> String {
    LocalTimeFormatter::local().format_recent_date(at, clock::wall())
}

impl Passages {
    pub(crate) async fn find(
        context: &CliContext,
        catalog: TranscriptCatalog,
        repository: Repository,
        query: ConversationQuery,
    ) -> Result<Self, CliError> {
        let search = move || {
            Ok(Self {
                found: find_conversations(&catalog, &repository, &query)?,
                repository,
                query,
            })
        };
        run_with_progress(context, "searching your conversations", search).await
    }

    /// Says that nothing was found or that it is a guess, and what may be missing.
    pub(crate) fn render_limits(&self) -> String {
        let FoundConversations { conversations, searched, unreadable } = &self.found;
        let among = format!(
            "your {} of Claude Code and Codex in {}",
            count_with_noun(*searched as u64, "saved conversation"),
            safe_line(&self.repository.name())
        );
        let mut text = match conversations.first() {
            None => format!("Found nothing in {among}.\n"),
            Some(best) if best.basis.is_guess() => {
                format!("This is only a guess among {among}: no edit ties it to the question.\n")
            }
            Some(_) => String::new(),
        };

        if !text.is_empty()
            && self
                .query
                .change
                .commit
                .as_ref()
                .is_some_and(|commit| clock::wall().since(commit.authored_at) > KEPT_MS)
        {
            text += "The commit is over 30 days old. Claude Code deletes conversations after that, unless you raise its setting cleanupPeriodDays.\n";
        }
        if let Some(first) = unreadable.first() {
            text += &format!(
                "{} could not be read in full, such as {}.\n",
                count_with_noun(unreadable.len() as u64, "file"),
                safe_line(&first.to_string_lossy())
            );
        }
        text
    }

    /// Renders one conversation's passage. Its text is indented, so that it cannot imitate ours.
    pub(crate) fn render(
        &self,
        screen: &OutputSettings,
        conversation: &FoundConversation,
        depth: usize,
    ) -> String {
        let FoundConversation { saved, basis, dialogue } = conversation;
        let mut heading = format!(
            "From your {} conversation of {}",
            saved.settings.harness.table_entry().title(),
            format_day(conversation.time())
        );
        if !files::destination(&saved.folder).starts_with(self.repository.root()) {
            heading += &format!(" in {}", one_line(&saved.folder.to_string_lossy(), 120));
        }
        heading += match basis {
            MatchBasis::Line => ":",
            MatchBasis::Commit => ", which wrote lines of that commit:",
            MatchBasis::Words => ", which has some of the same words:",
            MatchBasis::Window => ", in the window that was asked:",
        };

        let mut rows = vec![screen.paint(TextStyle::Strong, &heading)];
        for entry in dialogue.passage(&self.query.words, depth) {
            let label = entry.as_ref().map_or("…", |entry| match entry.speaker {
                Speaker::Person => "You:",
                Speaker::Agent => "Agent:",
                Speaker::Edit => "Edited",
                Speaker::Command => "Ran",
            });
            let text = entry.map(|entry| entry.text).unwrap_or_default();
            rows.extend(wrap_with_prefix(
                screen.columns(),
                &format!("  {label:8}"),
                &" ".repeat(10),
                &text,
            ));
        }
        if dialogue.is_cut {
            rows.push("Only a part of this long conversation was used.".to_owned());
        }
        rows.join("\n") + "\n"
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
